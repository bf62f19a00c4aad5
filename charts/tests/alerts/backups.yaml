# Tests when each alert of charts/etcd-operator/rules/backups.yaml fires and when it does not. Run by e2e/operator/charts.
rule_files: [../../etcd-operator/rules/backups.yaml]
evaluation_interval: 1m
tests:
  - name: TaffrailBackupFailed
    interval: 1m
    input_series:
      - { series: 'taffrail_backup_failures_total{namespace="ns",cluster="sick",reason="AccessDenied"}', values: '0x70 1x100' }
      - { series: 'taffrail_backup_failures_total{namespace="ns",cluster="born",reason="AccessDenied"}', values: '_x70 1x100' }
      - { series: 'taffrail_backup_failures_total{namespace="ns",cluster="well",reason="AccessDenied"}', values: '4x170' }
    promql_expr_test:
      - { expr: &TaffrailBackupFailed 'count by (cluster) (ALERTS{alertname="TaffrailBackupFailed", alertstate="firing"})', eval_time: 68m, exp_samples: [] }
      - { expr: *TaffrailBackupFailed, eval_time: 80m, exp_samples: [{ labels: '{cluster="born"}', value: 1 }, { labels: '{cluster="sick"}', value: 1 }] }
      - { expr: *TaffrailBackupFailed, eval_time: 160m, exp_samples: [] }
  - name: TaffrailBackupNotReady
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="sick",condition="BackupReady"}', values: '0x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="well",condition="BackupReady"}', values: '1x3000' }
      - { series: 'taffrail_operator_cluster_condition{namespace="ns",cluster="other",condition="Another"}', values: '0x3000' }
    promql_expr_test:
      - { expr: &TaffrailBackupNotReady 'count by (cluster) (ALERTS{alertname="TaffrailBackupNotReady", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *TaffrailBackupNotReady, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailBackupTooOld
    interval: 1m
    input_series:
      - { series: 'taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="sick"}', values: '0x2400' }
      - { series: 'taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="well"}', values: '0+60x2400' }
    promql_expr_test:
      - { expr: &TaffrailBackupTooOld 'count by (cluster) (ALERTS{alertname="TaffrailBackupTooOld", alertstate="firing"})', eval_time: 36h, exp_samples: [] }
      - { expr: *TaffrailBackupTooOld, eval_time: 37h, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailBackupNotVerified
    interval: 1m
    input_series:
      - { series: 'taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="sick"}', values: '0+60x1600' }
      - { series: 'taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="well"}', values: '0+60x1600' }
      - { series: 'taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="old"}', values: '0+60x1600' }
      - { series: 'taffrail_backup_last_verified_timestamp_seconds{namespace="ns",cluster="well"}', values: '0+60x1600' }
      - { series: 'taffrail_backup_last_verified_timestamp_seconds{namespace="ns",cluster="old"}', values: '-1300000x1600' }
    promql_expr_test:
      - { expr: &TaffrailBackupNotVerified 'count by (cluster) (ALERTS{alertname="TaffrailBackupNotVerified", alertstate="firing"})', eval_time: 20h, exp_samples: [] }
      - { expr: *TaffrailBackupNotVerified, eval_time: 25h, exp_samples: [{ labels: '{cluster="old"}', value: 1 }, { labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailBackupShrunk
    interval: 1m
    input_series:
      - { series: 'taffrail_backup_last_size_bytes{namespace="ns",cluster="sick"}', values: '1000x60 400x60' }
      - { series: 'taffrail_backup_last_size_bytes{namespace="ns",cluster="well"}', values: '1000x60 600x60' }
    promql_expr_test:
      - { expr: &TaffrailBackupShrunk 'count by (cluster) (ALERTS{alertname="TaffrailBackupShrunk", alertstate="firing"})', eval_time: 60m, exp_samples: [] }
      - { expr: *TaffrailBackupShrunk, eval_time: 80m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailChangesNotStored
    interval: 1m
    input_series:
      - { series: 'taffrail_changes_complete_until_timestamp_seconds{namespace="ns",cluster="sick",schedule="s"}', values: '0+60x10 600x20' }
      - { series: 'taffrail_changes_complete_until_timestamp_seconds{namespace="ns",cluster="well",schedule="s"}', values: '-50+60x30' }
    promql_expr_test:
      - { expr: &TaffrailChangesNotStored 'count by (cluster) (ALERTS{alertname="TaffrailChangesNotStored", alertstate="firing"})', eval_time: 11m, exp_samples: [] }
      - { expr: *TaffrailChangesNotStored, eval_time: 14m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailClusterWithoutBackup
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="sick"}', values: '3x1600' }
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="well"}', values: '3x1600' }
      - { series: 'taffrail_backup_last_success_timestamp_seconds{namespace="ns",cluster="well"}', values: '0x1600' }
      - { series: 'taffrail_operator_cluster_desired_members{namespace="ns",cluster="asleep"}', values: '0x1600' }
    promql_expr_test:
      - { expr: &TaffrailClusterWithoutBackup 'count by (cluster) (ALERTS{alertname="TaffrailClusterWithoutBackup", alertstate="firing"})', eval_time: 23h, exp_samples: [] }
      - { expr: *TaffrailClusterWithoutBackup, eval_time: 25h, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailRestoreFailed
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_restore{namespace="ns",cluster="sick",phase="Failed"}', values: '1x10' }
      - { series: 'taffrail_operator_cluster_restore{namespace="ns",cluster="well",phase="Restored"}', values: '1x10' }
    promql_expr_test:
      - { expr: &TaffrailRestoreFailed 'count by (cluster) (ALERTS{alertname="TaffrailRestoreFailed", alertstate="firing"})', eval_time: 0m, exp_samples: [] }
      - { expr: *TaffrailRestoreFailed, eval_time: 2m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailRestoreStuck
    interval: 1m
    input_series:
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="sick",phase="Restoring"}', values: '1x90' }
      - { series: 'taffrail_operator_cluster_phase{namespace="ns",cluster="well",phase="Restoring"}', values: '1x20 _x70' }
    promql_expr_test:
      - { expr: &TaffrailRestoreStuck 'count by (cluster) (ALERTS{alertname="TaffrailRestoreStuck", alertstate="firing"})', eval_time: 50m, exp_samples: [] }
      - { expr: *TaffrailRestoreStuck, eval_time: 65m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailExternalEtcdNotReady
    interval: 1m
    input_series:
      - { series: 'taffrail_external_etcd_ready{namespace="ns",cluster="sick"}', values: '0x100' }
      - { series: 'taffrail_external_etcd_ready{namespace="ns",cluster="well"}', values: '1x100' }
    promql_expr_test:
      - { expr: &TaffrailExternalEtcdNotReady 'count by (cluster) (ALERTS{alertname="TaffrailExternalEtcdNotReady", alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: *TaffrailExternalEtcdNotReady, eval_time: 10m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailExternalEtcdCertificateExpiring
    interval: 1m
    input_series:
      - { series: 'taffrail_external_etcd_certificate_expiry_seconds{namespace="ns",cluster="sick"}', values: '2505600x100' }
      - { series: 'taffrail_external_etcd_certificate_expiry_seconds{namespace="ns",cluster="well"}', values: '2678400x100' }
    promql_expr_test:
      - { expr: &TaffrailExternalEtcdCertificateExpiring 'count by (cluster) (ALERTS{alertname="TaffrailExternalEtcdCertificateExpiring", alertstate="firing"})', eval_time: 30m, exp_samples: [] }
      - { expr: *TaffrailExternalEtcdCertificateExpiring, eval_time: 70m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
