# Unit tests of the alerts about the object store, for `promtool test rules`.
# test_single_node.py runs them.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a lasting upload lag alerts, and a burst does not
    interval: 1m
    input_series:
      - series: corelog_upload_lag_seconds{instance="a"}
        values: 600+60x6 0
      - series: corelog_upload_lag_seconds{instance="b"}
        values: 600 660 720 0 60 120 180 240
    alert_rule_test:
      - {alertname: CorelogUploadLags, eval_time: 5m, exp_alerts: []}
      - alertname: CorelogUploadLags
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: Uploads of a are 16m 0s behind
              description: Its disks keep what is not uploaded. Run `corelog cluster status`.
      - {alertname: CorelogUploadLags, eval_time: 7m, exp_alerts: []}

  - name: a backup is late only by its own broker's interval
    interval: 1m
    input_series:
      - series: corelog_backup_unsaved_seconds{instance="a"}
        values: 600 660 720 0
      - series: corelog_findings{instance="a",kind="backup_late",severity="fault"}
        values: _ 3 3 stale
      - series: corelog_backup_unsaved_seconds{instance="hourly"}
        values: 3000+60x3
    alert_rule_test:
      - {alertname: CorelogBackupLate, eval_time: 1m, exp_alerts: []}
      - alertname: CorelogBackupLate
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: The backup of a is 12m 0s behind
              description: A restore would lose that much. Run `corelog cluster status`.
      - {alertname: CorelogBackupLate, eval_time: 3m, exp_alerts: []}

  - name: repeated errors alert once for each cause, and a single error does not
    interval: 1m
    input_series:
      - series: corelog_store_errors_total{instance="a",operation="put",cause="denied"}
        values: 1+5x12 61x8
      - series: corelog_store_errors_total{instance="a",operation="get",cause="denied"}
        values: 1+5x12 61x8
      - series: corelog_store_errors_total{instance="a",operation="put",cause="slow"}
        values: 1x9 2x11
    alert_rule_test:
      - {alertname: CorelogStoreFails, eval_time: 10m, exp_alerts: []}
      - alertname: CorelogStoreFails
        eval_time: 12m
        exp_alerts:
          - exp_labels: {instance: a, cause: denied, severity: warning}
            exp_annotations:
              summary: 'Requests of a to the store fail: denied'
              description: Its log has the error, and `corelog cluster status` the remedy.
      - {alertname: CorelogStoreFails, eval_time: 19m, exp_alerts: []}
