# Unit tests of the alerts about mirrors, for `promtool test rules`.
# test_single_node.py runs them.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: lag alerts once for a mirror, also while its leaders move
    interval: 1m
    input_series:
      - series: corelog_mirror_lag_seconds{instance="a",mirror="m",topic="t"}
        values: 0 120 120 120 stale
      - series: corelog_mirror_lag_seconds{instance="b",mirror="m",topic="t"}
        values: _ _ _ _ 120 120 120 0
      - series: corelog_mirror_lag_seconds{instance="a",mirror="bursts",topic="u"}
        values: 0 90 90 0 90 90 90 90
    alert_rule_test:
      - {alertname: CorelogMirrorLags, eval_time: 5m, exp_alerts: []}
      - alertname: CorelogMirrorLags
        eval_time: 6m
        exp_alerts:
          - exp_labels: {mirror: m, severity: warning}
            exp_annotations:
              summary: Mirror m is 2m 0s behind its source
              description: A failover would lose that much. `corelog mirror status` shows where.
      - {alertname: CorelogMirrorLags, eval_time: 7m, exp_alerts: []}

  - name: offsets that are held for long alert, and a transaction of ten minutes does not
    interval: 1m
    input_series:
      - series: corelog_mirror_sync_age_seconds{instance="a",mirror="m"}
        values: 0+60x16 5
      - series: corelog_mirror_sync_age_seconds{instance="a",mirror="transaction"}
        values: 0+60x11 5x5
    alert_rule_test:
      - {alertname: CorelogMirrorSyncLate, eval_time: 15m, exp_alerts: []}
      - alertname: CorelogMirrorSyncLate
        eval_time: 16m
        exp_alerts:
          - exp_labels: {mirror: m, severity: warning}
            exp_annotations:
              summary: The offsets of mirror m are 16m 0s old
              description: A failover would repeat that much work. `corelog mirror status` has the cause.
      - {alertname: CorelogMirrorSyncLate, eval_time: 17m, exp_alerts: []}

  - name: partitions that do not follow alert, and paused ones do not
    interval: 1m
    input_series:
      - series: corelog_mirror_partitions{instance="a",mirror="m",state="stopped"}
        values: 0 1 1 0
      - series: corelog_mirror_partitions{instance="b",mirror="m",state="stopped"}
        values: 0 2 2 0
      - series: corelog_mirror_partitions{instance="a",mirror="n",state="paused"}
        values: 4 4 4 4
    alert_rule_test:
      - {alertname: CorelogMirrorStopped, eval_time: 1m, exp_alerts: []}
      - alertname: CorelogMirrorStopped
        eval_time: 2m
        exp_alerts:
          - exp_labels: {mirror: m, state: stopped, severity: critical}
            exp_annotations:
              summary: 3 partitions of mirror m are stopped
              description: '`corelog mirror status` has the cause and the remedy.'
      - {alertname: CorelogMirrorStopped, eval_time: 3m, exp_alerts: []}
