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
          summary: "Handlers on {{ $labels.instance }} still run well past their deadline."
          description: gridctl status names the handler and its subroute.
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
