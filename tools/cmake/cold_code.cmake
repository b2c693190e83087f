# The sources of the core that no call over grid's protocol runs: they set up a manager or a connection, read
# settings, or report. They are compiled with -O1, which takes a fifth less time. A source that is not named here
# is fully optimized.
set(grid_cold_code
    grid/rpc/authenticator
    grid/base/env_file
    grid/base/standard_error_log
    grid/base/text_cursor
    grid/base/text_file
    grid/base/uninherited_signals
    grid/rpc/beast_accept
    grid/rpc/jwt_authenticator
    grid/rpc/metrics
    grid/runtime/manager/acceptor
    grid/runtime/manager/build_flags
    grid/runtime/manager/check_options
    grid/runtime/manager/setting
    grid/runtime/access/credentials
    grid/runtime/manager/dialer
    grid/runtime/manager/handshake
    grid/runtime/manager/incoming
    grid/runtime/manager/loop_placement
    grid/runtime/manager/peer_events
    grid/runtime/manager/peer_revocation
    grid/runtime/manager/peer_successor
    grid/runtime/manager/waiting_calls
    grid/runtime/access/secret_file
    grid/runtime/io/service_manager
    grid/runtime/access/settings_watch
    grid/runtime/link/call_list
    grid/runtime/link/stats_sum
    grid/rpc/serve
    grid/rpc/shared_listener
    grid/rpc/stats
    grid/transport/adopter
    grid/transport/beast_network
    grid/transport/certificates
    grid/transport/dns_records
    grid/transport/http_client
    grid/transport/http_io
    grid/transport/listener
    grid/transport/name_lookup
    grid/transport/server_handshake
    grid/loop/spawn
    grid/transport/tcp_connector
    grid/transport/tls_client
    grid/transport/unix_socket
    grid/transport/upgrade
    serialization/train_dictionary
)
list(TRANSFORM grid_cold_code APPEND .cc OUTPUT_VARIABLE grid_cold_files)
grid_existing(grid_cold_files ${grid_cold_files})
list(JOIN grid_cold_code "|" grid_cold_code)
set(grid_cold_code "/(${grid_cold_code})\\.cc$")
