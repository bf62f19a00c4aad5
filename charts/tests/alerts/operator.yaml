# Tests when each alert of charts/etcd-operator/rules/operator.yaml fires and when it does not. Run by e2e/operator/charts.
rule_files: [../../etcd-operator/rules/operator.yaml]
evaluation_interval: 1m
tests:
  - name: TaffrailOperatorAbsent
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_build_info{job="taffrail-operator",pod="1",namespace="sys"}', values: '1x10 _x30' }
    promql_expr_test:
      - { expr: &TaffrailOperatorAbsent 'count by (alertname) (ALERTS{alertname="TaffrailOperatorAbsent", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailOperatorAbsent, eval_time: 20m, exp_samples: [] }
      - { expr: *TaffrailOperatorAbsent, eval_time: 35m, exp_samples: [{ labels: '{alertname="TaffrailOperatorAbsent"}', value: 1 }] }
  - name: TaffrailOperatorNotLeading
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_is_leader{job="taffrail-operator",pod="1",namespace="sick"}', values: '0x10' }
      - { series: 'taffrail_operator_is_leader{job="taffrail-operator",pod="1",namespace="well"}', values: '0x10' }
      - { series: 'taffrail_operator_is_leader{job="taffrail-operator",pod="2",namespace="well"}', values: '1x10' }
    promql_expr_test:
      - { expr: &TaffrailOperatorNotLeading 'count by (namespace) (ALERTS{alertname="TaffrailOperatorNotLeading", alertstate="firing"})', eval_time: 4m, exp_samples: [] }
      - { expr: *TaffrailOperatorNotLeading, eval_time: 6m, exp_samples: [{ labels: '{namespace="sick"}', value: 1 }] }
  - name: TaffrailReconcileFailures
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_reconcile_failures_total{job="taffrail-operator",pod="1",error="kubernetes"}', values: '0+1x60' }
      - { series: 'taffrail_operator_reconcile_failures_total{job="taffrail-operator",pod="1",error="conflict"}', values: '0+1x60' }
      - { series: 'taffrail_operator_reconcile_failures_total{job="taffrail-operator",pod="1",error="etcd"}', values: '0 1 2 3x60' }
    promql_expr_test:
      - { expr: &TaffrailReconcileFailures 'count by (error) (ALERTS{alertname="TaffrailReconcileFailures", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailReconcileFailures, eval_time: 50m, exp_samples: [{ labels: '{error="kubernetes"}', value: 1 }] }
  - name: TaffrailReconcileSlow
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_reconcile_duration_seconds_bucket{job="taffrail-operator",pod="1",outcome="ok",le="5"}', values: '0+1x60' }
      - { series: 'taffrail_operator_reconcile_duration_seconds_bucket{job="taffrail-operator",pod="1",outcome="ok",le="15"}', values: '0+100x60' }
      - { series: 'taffrail_operator_reconcile_duration_seconds_bucket{job="taffrail-operator",pod="1",outcome="ok",le="+Inf"}', values: '0+100x60' }
    promql_expr_test:
      - { expr: &TaffrailReconcileSlow 'count by (alertname) (ALERTS{alertname="TaffrailReconcileSlow", alertstate="firing"})', eval_time: 20m, exp_samples: [] }
      - { expr: *TaffrailReconcileSlow, eval_time: 45m, exp_samples: [{ labels: '{alertname="TaffrailReconcileSlow"}', value: 1 }] }
  - name: TaffrailReconcileSlow
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_reconcile_duration_seconds_bucket{job="taffrail-operator",pod="1",outcome="ok",le="5"}', values: '0+100x60' }
      - { series: 'taffrail_operator_reconcile_duration_seconds_bucket{job="taffrail-operator",pod="1",outcome="ok",le="15"}', values: '0+100x60' }
      - { series: 'taffrail_operator_reconcile_duration_seconds_bucket{job="taffrail-operator",pod="1",outcome="ok",le="+Inf"}', values: '0+100x60' }
    promql_expr_test:
      - { expr: *TaffrailReconcileSlow, eval_time: 45m, exp_samples: [] }
  - name: TaffrailObjectUnreadable
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_unreadable_objects_total{job="taffrail-operator",pod="1",kind="EtcdBackup"}', values: '0 0 1x4 2x4 3x4 4x4 5x40' }
      - { series: 'taffrail_operator_unreadable_objects_total{job="taffrail-operator",pod="1",kind="EtcdCluster"}', values: '3x60' }
    promql_expr_test:
      - { expr: &TaffrailObjectUnreadable 'count by (kind) (ALERTS{alertname="TaffrailObjectUnreadable", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *TaffrailObjectUnreadable, eval_time: 20m, exp_samples: [{ labels: '{kind="EtcdBackup"}', value: 1 }] }
      - { expr: *TaffrailObjectUnreadable, eval_time: 60m, exp_samples: [] }
  - name: TaffrailMembersNotScraped
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_ready_members{namespace="ns",cluster="sick"}', values: '3x30' }
      - { series: 'taffrail_operator_cluster_ready_members{namespace="ns",cluster="well"}', values: '3x30' }
      - { series: 'taffrail_operator_cluster_ready_members{namespace="ns",cluster="asleep"}', values: '0x30' }
      - { series: 'etcd_server_has_leader{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '1x30' }
    promql_expr_test:
      - { expr: &TaffrailMembersNotScraped 'count by (cluster) (ALERTS{alertname="TaffrailMembersNotScraped", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailMembersNotScraped, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
