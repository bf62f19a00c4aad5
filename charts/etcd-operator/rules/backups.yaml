# Alerts about backups and restores.
groups:
  - name: taffrail-backups
    rules:
      - alert: TaffrailBackupFailed
        expr: |
          sum by (namespace, cluster) (increase(taffrail_backup_failures_total[1h])) > 0
          or
          (sum by (namespace, cluster) (taffrail_backup_failures_total)
            unless sum by (namespace, cluster) (taffrail_backup_failures_total offset 1h)) > 0
        labels: { severity: warning }
        annotations:
          summary: A backup failed.
          description: >-
            Cluster {{ $labels.namespace }}/{{ $labels.cluster }}: a backup failed or was found to be unusable
            within the last hour.
          runbook_url: docs/operations/alerts/backups.md#taffrailbackupfailed
      - alert: TaffrailBackupNotReady
        expr: max by (namespace, cluster) (taffrail_operator_cluster_condition{condition="BackupReady"}) == 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The cluster has no good recent backup.
          description: >-
            Cluster {{ $labels.namespace }}/{{ $labels.cluster }}: the newest backup failed or is unusable, or a
            schedule has made no good backup for two of its periods. See the condition BackupReady.
          runbook_url: docs/operations/alerts/backups.md#taffrailbackupnotready
      - alert: TaffrailBackupTooOld
        expr: |
          time() - max by (namespace, cluster) (taffrail_backup_last_success_timestamp_seconds) > 36 * 60 * 60
            unless max by (namespace, cluster) (taffrail_operator_cluster_desired_members) == 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: The newest good backup is older than 36 hours.
          description: >-
            Cluster {{ $labels.namespace }}/{{ $labels.cluster }}: the newest good backup is {{ $value |
            humanizeDuration }} old.
          runbook_url: docs/operations/alerts/backups.md#taffrailbackuptooold
      - alert: TaffrailBackupNotVerified
        expr: |
          (
            time() - max by (namespace, cluster) (taffrail_backup_last_verified_timestamp_seconds) > 14 * 24 * 60 * 60
              unless max by (namespace, cluster) (taffrail_operator_cluster_desired_members) == 0
          )
          or
          (
            max by (namespace, cluster) (taffrail_backup_last_success_timestamp_seconds)
              unless max by (namespace, cluster) (taffrail_backup_last_verified_timestamp_seconds)
          )
        for: 1d
        labels: { severity: info }
        annotations:
          summary: No backup has been verified for two weeks.
          description: >-
            Cluster {{ $labels.namespace }}/{{ $labels.cluster }}: backups are made, but none was verified by
            restoring it within the last two weeks.
          runbook_url: docs/operations/alerts/backups.md#taffrailbackupnotverified
      - alert: TaffrailBackupShrunk
        expr: |
          max by (namespace, cluster) (taffrail_backup_last_size_bytes)
            < 0.5 * max by (namespace, cluster) (max_over_time(taffrail_backup_last_size_bytes[2d]))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The newest backup is less than half as large as before.
          description: >-
            Cluster {{ $labels.namespace }}/{{ $labels.cluster }}: the newest backup has {{ $value |
            humanize1024 }}B, less than half of the largest backup of the last two days. Check whether keys were
            deleted by mistake.
          runbook_url: docs/operations/alerts/backups.md#taffrailbackupshrunk
      - alert: TaffrailChangesNotStored
        expr: time() - max by (namespace, cluster) (taffrail_changes_complete_until_timestamp_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Changes between the backups are not stored.
          description: >-
            Cluster {{ $labels.namespace }}/{{ $labels.cluster }}: the last changes were not stored for more than a
            minute. If the cluster is lost now, they are lost with it. See the condition ChangesRecorded of the
            EtcdBackupSchedule.
          runbook_url: docs/operations/alerts/backups.md#taffrailchangesnotstored
      - alert: TaffrailClusterWithoutBackup
        expr: |
          max by (namespace, cluster) (taffrail_operator_cluster_desired_members) > 0
            unless on (namespace, cluster) max by (namespace, cluster) (taffrail_backup_last_success_timestamp_seconds)
        for: 1d
        labels: { severity: info }
        annotations:
          summary: A cluster has no backup.
          description: >-
            EtcdCluster {{ $labels.namespace }}/{{ $labels.cluster }} has been running for a day without a backup.
          runbook_url: docs/operations/alerts/backups.md#taffrailclusterwithoutbackup
      - alert: TaffrailRestoreFailed
        expr: max by (namespace, cluster) (taffrail_operator_cluster_restore{phase="Failed"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A restore failed.
          description: >-
            EtcdCluster {{ $labels.namespace }}/{{ $labels.cluster }} cannot be restored from its backup, and the
            operator does not retry. `kubectl -n {{ $labels.namespace }} describe etcd {{ $labels.cluster }}` shows
            the reason. Correct spec.bootstrap.restore.
          runbook_url: docs/operations/alerts/backups.md#taffrailrestorefailed
      - alert: TaffrailRestoreStuck
        expr: max by (namespace, cluster) (taffrail_operator_cluster_phase{phase="Restoring"}) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A restore takes longer than an hour.
          description: >-
            EtcdCluster {{ $labels.namespace }}/{{ $labels.cluster }} has been restoring for an hour. status.doing
            shows what it is doing or waiting for.
          runbook_url: docs/operations/alerts/backups.md#taffrailrestorestuck
      - alert: TaffrailExternalEtcdNotReady
        expr: max by (namespace, cluster) (taffrail_external_etcd_ready) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: An external etcd cannot be backed up.
          description: >-
            `kubectl -n {{ $labels.namespace }} describe {{ $labels.cluster }}` shows why no backups are taken.
          runbook_url: docs/operations/alerts/backups.md#taffrailexternaletcdnotready
      - alert: TaffrailExternalEtcdCertificateExpiring
        expr: min by (namespace, cluster) (taffrail_external_etcd_certificate_expiry_seconds) - time() < 30 * 24 * 60 * 60
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The client certificate for an external etcd expires within 30 days.
          description: >-
            Backups of {{ $labels.namespace }}/{{ $labels.cluster }} stop when it expires. The operator cannot renew
            it: put a new one into the Secret of spec.clientSecretRef.
          runbook_url: docs/operations/alerts/backups.md#taffrailexternaletcdcertificateexpiring
