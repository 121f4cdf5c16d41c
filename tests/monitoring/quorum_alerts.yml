rule_files: [alerts.yml]
tests:
  - name: one of three voters is gone, and a sole voter is not at risk
    interval: 1m
    input_series:
      - series: corelog_quorum_tolerated_failures{job="corelog", instance="a"}
        values: 1 1 0x7 1x5
      - series: corelog_quorum_voters{job="corelog", instance="a"}
        values: 3x15
      - series: corelog_quorum_tolerated_failures{job="corelog", instance="sole"}
        values: 0x15
      - series: corelog_quorum_voters{job="corelog", instance="sole"}
        values: 1x15
    alert_rule_test:
      - {eval_time: 6m, alertname: CorelogQuorumAtRisk}
      - eval_time: 8m
        alertname: CorelogQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: warning, job: corelog, instance: a}
            exp_annotations:
              summary: No further voter of the quorum that a leads may fail
              description: Start the missing voter, or a new controller. See `corelog cluster status`.
      - {eval_time: 11m, alertname: CorelogQuorumAtRisk}
