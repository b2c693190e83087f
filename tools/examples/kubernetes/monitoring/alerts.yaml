# Prometheus' alert rules for the nodes that the job "grid" scrapes.
groups:
  - name: grid
    rules:
      - alert: GridNodeDown
        expr: 'up{job="grid"} == 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: Check the process and its admin port.
      - alert: GridNodesMissing
        expr: 'absent(up{job="grid"})'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The job grid has no targets."
          description: Check the pods and the scrape configuration.
      - alert: GridPeerDisconnected
        expr: 'grid_connected{job="grid", peer!="http #all"} == 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $labels.peer }}."
          description: gridctl status shows the cause.
      - alert: GridDirectoryUnavailable
        expr: 'grid_directory_ready{job="grid"} == 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no lease from the directory."
          description: Check that a majority of the voters runs, or that etcd responds.
      - alert: GridHandlerStuck
        expr: 'grid_stuck_handlers{job="grid"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Handlers on {{ $labels.instance }} still run well past their deadline or cancellation."
          description: gridctl status names the handler and its subroute.
      - alert: GridActorStuck
        expr: 'grid_actor_stuck{job="grid"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Actors on {{ $labels.instance }} still handle calls well past their deadline."
          description: gridctl status names the actors.
      - alert: GridIoThreadBlocked
        expr: 'grid_blocked_io_threads{job="grid"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "An I/O thread of {{ $labels.instance }} is blocked."
          description: Look for a handler, coroutine or completion that blocks there.
      # With the median, one quiet sample does not restart the wait.
      - alert: GridIoThreadSaturated
        expr: 'quantile_over_time(0.5, grid_saturated_io_threads{job="grid"}[2m]) >= 1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "An I/O thread of {{ $labels.instance }} uses at least 90 % of a core."
          description: If it serves several peers, raise io_threads (--io-threads), or set it to 0 for one per core.
      # The ids 224 to 252 are the library's. Add those of your long polls that expire by design.
      - alert: GridCallsTimingOut
        expr: >-
          rate(rpc_server_errors_total{job="grid", error_type="DEADLINE_EXCEEDED", rpc_method!~"22[4-9]|2[34].|25[0-2]"}[2m])
          > 0.1 > ignoring (error_type) rate(rpc_server_calls_total{job="grid"}[2m]) / 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Most calls of handler {{ $labels.rpc_method }} {{ $labels.subroute }} on {{ $labels.instance }} time out."
          description: Check the disk, lock or service that the handler waits for.
      # Exclude your long polls here too.
      - alert: GridActorCallsTimingOut
        expr: >-
          rate(grid_actor_letter_errors_total{job="grid", error_type="DEADLINE_EXCEEDED"}[2m])
          > 0.1 > ignoring (error_type) rate(grid_actor_letters_total{job="grid"}[2m]) / 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Most calls of {{ $labels.kind }} {{ $labels.message_type }} on {{ $labels.instance }} time out."
          description: The console shows the fullest mailboxes.
      # Lower the 14 days for short-lived certificates.
      - alert: GridCertificateExpiring
        expr: 'grid_certificate_days{job="grid"} < 14'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A certificate of {{ $labels.instance }} has {{ $value }} days left."
          description: Renew the certificate, its chain or its CA.
      - alert: GridSettingsNotApplied
        expr: 'grid_settings_not_applied{job="grid"} > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A changed file of settings is not in force on {{ $labels.instance }}."
          description: gridctl status names the file and the error.
      - alert: GridStopHookFailed
        expr: 'increase(grid_actor_stop_hooks_failed_total{job="grid"}[15m]) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An actor on {{ $labels.instance }} may have lost its state."
          description: Look for failed stop hooks in the node's log.
      # The gauge drops during each attempt. With the maximum, that does not restart the wait.
      - alert: GridRevivalsFailing
        expr: 'max_over_time(grid_actor_revivals_waiting{job="grid"}[2m]) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} knows of lost actors that do not start again."
          description: Look for failed starts in the logs of the kind's hosts.
      - alert: GridActorStartsFailing
        expr: 'grid_actor_kinds_failing{job="grid"} > 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Actors keep failing to start on {{ $labels.instance }}."
          description: gridctl status names the kind and the last error.
