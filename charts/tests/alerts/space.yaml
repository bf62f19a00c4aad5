# Tests when each alert of charts/etcd-operator/rules/space.yaml fires and when it does not. Run by e2e/operator/charts.
rule_files: [../../etcd-operator/rules/space.yaml]
evaluation_interval: 1m
tests:
  - name: TaffrailNoSpace
    interval: 1m
    input_series:
      - { series: 'taffrail_cluster_nospace{namespace="ns",cluster="sick"}', values: '1x10' }
      - { series: 'taffrail_cluster_nospace{namespace="ns",cluster="well"}', values: '0x10' }
    promql_expr_test:
      - { expr: &TaffrailNoSpace 'count by (cluster) (ALERTS{alertname="TaffrailNoSpace", alertstate="firing"})', eval_time: 0m, exp_samples: [] }
      - { expr: *TaffrailNoSpace, eval_time: 2m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailSpaceLow
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="SpaceLow"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="SpaceLow"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '1x3000' }
    promql_expr_test:
      - { expr: &TaffrailSpaceLow 'count by (cluster) (ALERTS{alertname="TaffrailSpaceLow", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailSpaceLow, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailDefragmentationFailed
    interval: 1m
    input_series:
      - { series: 'taffrail_defragmentations_total{namespace="ns",cluster="sick",outcome="failed"}', values: '0x70 1x100' }
      - { series: 'taffrail_defragmentations_total{namespace="ns",cluster="born",outcome="failed"}', values: '_x70 1x100' }
      - { series: 'taffrail_defragmentations_total{namespace="ns",cluster="well",outcome="failed"}', values: '4x170' }
      - { series: 'taffrail_defragmentations_total{namespace="ns",cluster="well",outcome="succeeded"}', values: '0+1x170' }
    promql_expr_test:
      - { expr: &TaffrailDefragmentationFailed 'count by (cluster) (ALERTS{alertname="TaffrailDefragmentationFailed", alertstate="firing"})', eval_time: 68m, exp_samples: [] }
      - { expr: *TaffrailDefragmentationFailed, eval_time: 80m, exp_samples: [{ labels: '{cluster="born"}', value: 1 }, { labels: '{cluster="sick"}', value: 1 }] }
      - { expr: *TaffrailDefragmentationFailed, eval_time: 160m, exp_samples: [] }
  - name: TaffrailDefragmentationNotScheduled
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="DefragmentationScheduled"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="DefragmentationScheduled"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '0x3000' }
    promql_expr_test:
      - { expr: &TaffrailDefragmentationNotScheduled 'count by (cluster) (ALERTS{alertname="TaffrailDefragmentationNotScheduled", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailDefragmentationNotScheduled, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
