# Tests when each alert of charts/etcd-operator/rules/clusters.yaml fires and when it does not. Run by e2e/operator/charts.
rule_files: [../../etcd-operator/rules/clusters.yaml]
evaluation_interval: 1m
tests:
  - name: TaffrailClusterUnavailable
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_has_quorum{namespace="ns",cluster="sick"}', values: '0x20' }
      - { series: 'taffrail_operator_cluster_has_quorum{namespace="ns",cluster="well"}', values: '1x20' }
      - { series: 'taffrail_operator_cluster_has_quorum{namespace="ns",cluster="asleep"}', values: '0x20' }
      - { series: 'taffrail_operator_cluster_has_quorum{namespace="ns",cluster="new"}', values: '0x20' }
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="sick"}', values: '3x20' }
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="well"}', values: '3x20' }
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="asleep"}', values: '0x20' }
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="new"}', values: '3x20' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="new",phase="Creating"}', values: '1x20' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="sick",phase="Unavailable"}', values: '1x20' }
    promql_expr_test:
      - { expr: &TaffrailClusterUnavailable 'count by (cluster) (ALERTS{alertname="TaffrailClusterUnavailable", alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: *TaffrailClusterUnavailable, eval_time: 5m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailQuorumLost
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="QuorumLost"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="QuorumLost"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '1x3000' }
    promql_expr_test:
      - { expr: &TaffrailQuorumLost 'count by (cluster) (ALERTS{alertname="TaffrailQuorumLost", alertstate="firing"})', eval_time: 0m, exp_samples: [] }
      - { expr: *TaffrailQuorumLost, eval_time: 2m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailClusterDegraded
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="Degraded"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="Degraded"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '1x3000' }
    promql_expr_test:
      - { expr: &TaffrailClusterDegraded 'count by (cluster) (ALERTS{alertname="TaffrailClusterDegraded", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailClusterDegraded, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailClusterInvalid
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="sick",phase="Invalid"}', values: '1x20' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="well",phase="Running"}', values: '1x20' }
    promql_expr_test:
      - { expr: &TaffrailClusterInvalid 'count by (cluster) (ALERTS{alertname="TaffrailClusterInvalid", alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: *TaffrailClusterInvalid, eval_time: 10m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailClusterStuck
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="sick",phase="Updating"}', values: '1x90' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="well",phase="Running"}', values: '1x90' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="asleep",phase="Hibernated"}', values: '1x90' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="well",phase="Scaling"}', values: '1x20 _x70' }
    promql_expr_test:
      - { expr: &TaffrailClusterStuck 'count by (cluster) (ALERTS{alertname="TaffrailClusterStuck", alertstate="firing"})', eval_time: 50m, exp_samples: [] }
      - { expr: *TaffrailClusterStuck, eval_time: 65m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailClusterPaused
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="Paused"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="Paused"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '1x3000' }
    promql_expr_test:
      - { expr: &TaffrailClusterPaused 'count by (cluster) (ALERTS{alertname="TaffrailClusterPaused", alertstate="firing"})', eval_time: 23h, exp_samples: [] }
      - { expr: *TaffrailClusterPaused, eval_time: 25h, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailCertificatesInvalid
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="CertificatesValid"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="CertificatesValid"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '0x3000' }
    promql_expr_test:
      - { expr: &TaffrailCertificatesInvalid 'count by (cluster) (ALERTS{alertname="TaffrailCertificatesInvalid", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *TaffrailCertificatesInvalid, eval_time: 15m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailCertificateExpiresSoon
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_certificate_expiry_seconds{namespace="ns",cluster="sick",certificate="server"}', values: '86400x120' }
      - { series: 'taffrail_operator_certificate_expiry_seconds{namespace="ns",cluster="sick",certificate="authority"}', values: '86400000x120' }
      - { series: 'taffrail_operator_certificate_expiry_seconds{namespace="ns",cluster="well",certificate="server"}', values: '864000x120' }
    promql_expr_test:
      - { expr: &TaffrailCertificateExpiresSoon 'count by (cluster,certificate) (ALERTS{alertname="TaffrailCertificateExpiresSoon", alertstate="firing"})', eval_time: 30m, exp_samples: [] }
      - { expr: *TaffrailCertificateExpiresSoon, eval_time: 70m, exp_samples: [{ labels: '{cluster="sick",certificate="server"}', value: 1 }] }
  - name: TaffrailAuthNotReady
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="AuthReady"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="AuthReady"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '0x3000' }
    promql_expr_test:
      - { expr: &TaffrailAuthNotReady 'count by (cluster) (ALERTS{alertname="TaffrailAuthNotReady", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailAuthNotReady, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailStorageResizeStuck
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="StorageResizing"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="StorageResizing"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '1x3000' }
    promql_expr_test:
      - { expr: &TaffrailStorageResizeStuck 'count by (cluster) (ALERTS{alertname="TaffrailStorageResizeStuck", alertstate="firing"})', eval_time: 50m, exp_samples: [] }
      - { expr: *TaffrailStorageResizeStuck, eval_time: 65m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailMemberCorrupt
    interval: 1m
    input_series:
      - { series: 'etcd_debugging_server_alarms{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",alarm_type="CORRUPT",server_id="a"}', values: '1x10' }
      - { series: 'etcd_debugging_server_alarms{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",alarm_type="NOSPACE",server_id="b"}', values: '1x10' }
    promql_expr_test:
      - { expr: &TaffrailMemberCorrupt 'count by (cluster) (ALERTS{alertname="TaffrailMemberCorrupt", alertstate="firing"})', eval_time: 0m, exp_samples: [] }
      - { expr: *TaffrailMemberCorrupt, eval_time: 2m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
