# Unit tests of the alerts about certificates, for `promtool test rules`.
# test_single_node.py runs them.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a certificate alerts in its last 14 days, until it is replaced
    interval: 1m
    input_series:
      - series: corelog_tls_expiry_seconds{instance="a"}
        values: 1209600 1209540 -60 31536000
      - series: corelog_tls_expiry_seconds{instance="without-tls"}
        values: Inf Inf Inf Inf
    alert_rule_test:
      - {alertname: CorelogCertificateExpires, eval_time: 0m, exp_alerts: []}
      - alertname: CorelogCertificateExpires
        eval_time: 1m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: A certificate of a expires in 13d 23h 59m 0s
              description: Its metrics name the certificate. Replace the file; it is reloaded.
      - {alertname: CorelogCertificateExpires, eval_time: 3m, exp_alerts: []}
    promql_expr_test:
      - expr: count(ALERTS{alertname="CorelogCertificateExpires", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 1}]

  - name: a refused store alerts after five minutes, until a good one is loaded
    interval: 1m
    input_series:
      - series: corelog_tls_refused_listeners{instance="a"}
        values: 0 1 1 1 1 1 1 0
      - series: corelog_tls_refused_listeners{instance="caught-in-mid-write"}
        values: 0 1 0 0 0 1 1 0
    alert_rule_test:
      - {alertname: CorelogCertificateRefused, eval_time: 5m, exp_alerts: []}
      - alertname: CorelogCertificateRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: a has refused a new keystore or truststore
              description: Its log says why. It keeps the old one until it restarts.
      - {alertname: CorelogCertificateRefused, eval_time: 7m, exp_alerts: []}

  - name: a revocation list alerts six hours before it expires, until it is replaced
    interval: 1m
    input_series:
      - series: corelog_tls_certificate_expiry_timestamp_seconds{instance="a", store="crl"}
        values: 21630 21630 90000
      - series: corelog_tls_certificate_expiry_timestamp_seconds{instance="b", store="truststore"}
        values: 0 0 0
    alert_rule_test:
      - {alertname: CorelogRevocationListExpires, eval_time: 0m, exp_alerts: []}
      - alertname: CorelogRevocationListExpires
        eval_time: 1m
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations:
              summary: A revocation list of a expires within six hours, or has expired
              description: An expired list refuses new connections. Replace the file; it is reloaded.
      - {alertname: CorelogRevocationListExpires, eval_time: 2m, exp_alerts: []}
