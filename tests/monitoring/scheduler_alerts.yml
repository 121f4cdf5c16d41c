# Unit tests of the alert about scheduled delivery, for `promtool test rules`.
# test_single_node.py runs them.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: overdue records alert once for a topic, also while its leaders move, and a burst does not
    interval: 1m
    input_series:
      - series: corelog_scheduled_overdue_seconds{instance="a",topic="later"}
        values: 0 120 stale
      - series: corelog_scheduled_overdue_seconds{instance="b",topic="later"}
        values: _ _ 180 0
      - series: corelog_scheduled_overdue_seconds{instance="a",topic="bursts"}
        values: 0 30 90 0
    alert_rule_test:
      - {alertname: CorelogScheduledRecordsOverdue, eval_time: 1m, exp_alerts: []}
      - alertname: CorelogScheduledRecordsOverdue
        eval_time: 2m
        exp_alerts:
          - exp_labels: {topic: later, severity: warning}
            exp_annotations:
              summary: Records of the holding topic later are 3m 0s late
              description: '`corelog cluster status` has the cause and the remedy.'
      - {alertname: CorelogScheduledRecordsOverdue, eval_time: 3m, exp_alerts: []}
