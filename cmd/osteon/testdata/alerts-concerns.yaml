# Read by promtool test rules. At a1, the backup check warns throughout, the copy check fails until
# minute 40, and the rule check warns only briefly.
rule_files: [../../../deploy/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'osteon_node_concern{instance="a1", check="backup"}', values: '1x60'}
      - {series: 'osteon_node_concern{instance="a1", check="copy"}', values: '2x40 0x19'}
      - {series: 'osteon_node_concern{instance="a1", check="rules"}', values: '1x10 0x49'}
      - {series: 'osteon_node_concern{instance="b1", check="copy"}', values: '0x60'}
    promql_expr_test:
      - expr: &firing sum by (alertname, severity, instance, check) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - &copy {labels: '{alertname="OsteonCheckFails", severity="critical", instance="a1", check="copy"}', value: 1}
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - *copy
          - {labels: '{alertname="OsteonCheckWarns", severity="warning", instance="a1", check="copy"}', value: 1}
          - &backup {labels: '{alertname="OsteonCheckWarns", severity="warning", instance="a1", check="backup"}', value: 1}
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - *backup
  # A destination raises one alert, though two nodes and the older metrics report it too.
  - interval: 1m
    input_series:
      - {series: 'osteon_queue_needs_attention{instance="a1", kind="hl7", destination="RIS"}', values: '1x40'}
      - {series: 'osteon_queue_needs_attention{instance="b1", kind="hl7", destination="RIS"}', values: '1x40'}
      - {series: 'osteon_queue_needs_attention{instance="a1", kind="send", destination="AI"}', values: '0x40'}
      - {series: 'osteon_node_concern{instance="a1", check="send queue"}', values: '1x40'}
      - {series: 'osteon_node_concern{instance="a1", check="HL7 queue"}', values: '1x40'}
      - {series: 'osteon_job_failing_since_seconds{instance="a1", name="seal"}', values: '1x40'}
      - {series: 'osteon_job_failing_since_seconds{instance="b1", name="seal"}', values: '0x32 1980x7'}
    promql_expr_test:
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="OsteonQueueNeedsAttention", severity="warning"}', value: 1}
          - {labels: '{alertname="OsteonJobFails", severity="warning", instance="a1"}', value: 1}
