# Scrapes the admin port of each pod. The headless service lists their addresses, even while they are not ready.
rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: grid
    scrape_interval: 15s
    dns_sd_configs:
      - names: [grid.shop.svc]
        type: A  # AAAA in a cluster with IPv6
        port: 7421
