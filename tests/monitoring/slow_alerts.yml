rule_files: [alerts.yml]
tests:
  - name: a slow broker, across a failover of the controller
    interval: 1m
    input_series:
      - series: corelog_slow_brokers{job="corelog", instance="a"}
        values: 0 0 1 1 0x10
      - series: corelog_slow_brokers{job="corelog", instance="b"}
        values: 0 0 0 0 1 1 1 0x7
    alert_rule_test:
      - {eval_time: 3m, alertname: CorelogBrokerSlow}
      - eval_time: 5m
        alertname: CorelogBrokerSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: corelog}
            exp_annotations:
              summary: 1 brokers are slow or sidelined
              description: '`corelog cluster status` names them, with the figures and a remedy.'
      - {eval_time: 9m, alertname: CorelogBrokerSlow}
