rule_files: [alerts.yml]
tests:
  - name: discarded jobs
    interval: 1m
    input_series:
      - series: corelog_share_discarded_records_total{instance="a", cause="exhausted"}
        values: 0x4 20x30
      - series: corelog_share_discarded_records_total{instance="a", cause="rejected"}
        values: 0x35
    alert_rule_test:
      - {eval_time: 4m, alertname: CorelogJobsDiscarded}
      - eval_time: 6m
        alertname: CorelogJobsDiscarded
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, cause: exhausted}
            exp_annotations:
              summary: A queue on a has discarded exhausted jobs
              description: Its log names the share group, the offsets and the remedy.
      - {eval_time: 25m, alertname: CorelogJobsDiscarded}
  - name: jobs that are counted before the first scrape
    interval: 1m
    input_series:
      - series: corelog_share_discarded_records_total{instance="a", cause="deleted"}
        values: 20x30
      - series: corelog_uptime_seconds{instance="a"}
        values: 10+60x30
    alert_rule_test:
      - eval_time: 2m
        alertname: CorelogJobsDiscarded
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, cause: deleted}
            exp_annotations:
              summary: A queue on a has discarded deleted jobs
              description: Its log names the share group, the offsets and the remedy.
      - {eval_time: 20m, alertname: CorelogJobsDiscarded}
