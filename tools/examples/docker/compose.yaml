# Three members on one machine. GRID_TOKEN in the environment is the auth token that they share.
# GRID_ADMIN_TOKEN permits `gridctl calls` and opens the console. Its default is GRID_TOKEN.
name: grid

x-member: &member
  build:
    context: ../../..
    dockerfile: tools/examples/docker/Dockerfile
  secrets: [token, admin-token]
  # For `docker compose exec grid-1 gridctl status`.
  environment:
    GRIDCTL_CLUSTER: shop
    GRIDCTL_REMOTE: http://grid-1:7420
    GRIDCTL_TOKEN_FILE: /run/secrets/token
    GRIDCTL_ADMIN_TOKEN_FILE: /run/secrets/admin-token
  restart: unless-stopped
  # A member drains for up to 30 s, and then hands over its names.
  stop_grace_period: 45s

services:
  grid-1:
    <<: *member
    ports: ["127.0.0.1:7421:7421"]
    healthcheck:
      test: [CMD, gridctl, health, "grid-1:7421"]
    command:
      - --cluster=shop
      - --local=grid-1:7420
      - --admin=grid-1:7421
      - --peer=grid-2:7420
      - --peer=grid-3:7420
      - --token-file=/run/secrets/token
      - --admin-token-file=/run/secrets/admin-token
  grid-2:
    <<: *member
    ports: ["127.0.0.1:7422:7421"]
    healthcheck:
      test: [CMD, gridctl, health, "grid-2:7421"]
    command:
      - --cluster=shop
      - --local=grid-2:7420
      - --admin=grid-2:7421
      - --peer=grid-1:7420
      - --peer=grid-3:7420
      - --token-file=/run/secrets/token
      - --admin-token-file=/run/secrets/admin-token
  grid-3:
    <<: *member
    ports: ["127.0.0.1:7423:7421"]
    healthcheck:
      test: [CMD, gridctl, health, "grid-3:7421"]
    command:
      - --cluster=shop
      - --local=grid-3:7420
      - --admin=grid-3:7421
      - --peer=grid-1:7420
      - --peer=grid-2:7420
      - --token-file=/run/secrets/token
      - --admin-token-file=/run/secrets/admin-token

secrets:
  token:
    environment: GRID_TOKEN
  admin-token:
    environment: GRID_${GRID_ADMIN_TOKEN:+ADMIN_}TOKEN
