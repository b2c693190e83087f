# Tests of alert rules on given samples. check_monitoring.py runs them with "promtool test rules".
rule_files:
  - ../examples/kubernetes/monitoring/alerts.yaml
tests:
  - interval: 1m
    input_series:
      - series: 'grid_actor_revivals_waiting{job="grid", instance="failing"}'
        values: 1 1 0 1 1 0 1 1 0 1 1 1 0 0 0 0
      - series: 'grid_actor_revivals_waiting{job="grid", instance="recovering"}'
        values: 900 500 100 0+0x12
    alert_rule_test:
      - alertname: GridRevivalsFailing
        eval_time: 3m
        exp_alerts: []
      - alertname: GridRevivalsFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: grid, instance: failing, severity: warning}
            exp_annotations:
              summary: failing knows of lost actors that do not start again.
              description: Look for failed starts in the logs of the kind's hosts.
      - alertname: GridRevivalsFailing
        eval_time: 15m
        exp_alerts: []
  - interval: 1m
    input_series:
      - series: 'grid_actor_kinds_failing{job="grid", instance="failing"}'
        values: 0 1 1 1 1 0
      - series: 'grid_actor_kinds_failing{job="grid", instance="recovered"}'
        values: 0 1 1 0 0 0
    alert_rule_test:
      - alertname: GridActorStartsFailing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: grid, instance: failing, severity: critical}
            exp_annotations:
              summary: Actors keep failing to start on failing.
              description: gridctl status names the kind and the last error.
      - alertname: GridActorStartsFailing
        eval_time: 5m
        exp_alerts: []
