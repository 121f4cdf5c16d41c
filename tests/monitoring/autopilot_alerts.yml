# Unit tests of the alert about a paused autopilot, for `promtool test rules`.
# test_single_node.py runs them.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a pause alerts only while a broker stays fenced
    interval: 1m
    input_series:
      - series: corelog_autopilot_mode{instance="paused", mode="on"}
        values: 0x40
      - series: kafka_controller_kafkacontroller_fencedbrokercount{instance="paused"}
        values: 0x19 1x16 0x3
      - series: corelog_autopilot_mode{instance="on", mode="on"}
        values: 1x40
      - series: kafka_controller_kafkacontroller_fencedbrokercount{instance="on"}
        values: 1x40
    alert_rule_test:
      - {alertname: CorelogAutopilotPaused, eval_time: 34m, exp_alerts: []}
      - alertname: CorelogAutopilotPaused
        eval_time: 35m
        exp_alerts:
          - exp_labels: {instance: paused, mode: "on", severity: warning}
            exp_annotations:
              summary: A broker is fenced, and the autopilot will not rebuild its replicas
              description: Start or decommission it, or run `corelog cluster autopilot resume`.
      - {alertname: CorelogAutopilotPaused, eval_time: 37m, exp_alerts: []}
