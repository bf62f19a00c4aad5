# The alerts of etcd's mixin, with the same names and expressions, so that existing dashboards, silences and routes
# work. `job` identifies a cluster, `instance` and `pod` identify its members.
groups:
  - name: etcd
    rules:
      - alert: etcdMembersDown
        expr: |
          max without (endpoint) (
            sum without (instance, pod) (up{job=~".*etcd.*"} == bool 0)
            or
            count without (To) (
              sum without (instance, pod) (rate(etcd_network_peer_sent_failures_total{job=~".*etcd.*"}[120s])) > 0.01
            )
          ) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: Members are down or cannot be reached by the others.
          description: >-
            {{ $labels.job }}: {{ $value }} members are down or disconnected.
          runbook_url: docs/operations/alerts/etcd.md#etcdmembersdown
      - alert: etcdInsufficientMembers
        expr: |
          sum(up{job=~".*etcd.*"} == bool 1) without (instance, pod)
            < ((count(up{job=~".*etcd.*"}) without (instance, pod) + 1) / 2)
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: Too few members are up for a quorum.
          description: >-
            {{ $labels.job }}: only {{ $value }} members are up, which is no majority. The cluster rejects writes.
          runbook_url: docs/operations/alerts/etcd.md#etcdinsufficientmembers
      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*etcd.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A member has no leader.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }} has no leader. It cannot serve writes and linearizable
            reads.
          runbook_url: docs/operations/alerts/etcd.md#etcdnoleader
      - alert: etcdHighNumberOfLeaderChanges
        expr: |
          increase((max without (instance, pod) (etcd_server_leader_changes_seen_total{job=~".*etcd.*"})
            or 0 * absent(etcd_server_leader_changes_seen_total{job=~".*etcd.*"}))[15m:1m]) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The leader changes too often.
          description: >-
            {{ $labels.job }}: the leader changed {{ $value }} times within 15 minutes. Clients are interrupted each
            time. Usually a disk, a CPU or the network is too slow.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighnumberofleaderchanges
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum(rate(grpc_server_handled_total{job=~".*etcd.*",
              grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            without (grpc_type, grpc_code)
          / sum(rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])) without (grpc_type, grpc_code) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More than 1 % of the requests fail.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: {{ $value | humanize }} % of the requests to {{
            $labels.grpc_service }}/{{ $labels.grpc_method }} fail.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          100 * sum(rate(grpc_server_handled_total{job=~".*etcd.*",
              grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            without (grpc_type, grpc_code)
          / sum(rate(grpc_server_handled_total{job=~".*etcd.*"}[5m])) without (grpc_type, grpc_code) > 5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: More than 5 % of the requests fail.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: {{ $value | humanize }} % of the requests to {{
            $labels.grpc_service }}/{{ $labels.grpc_method }} fail.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdGRPCRequestsSlow
        expr: |
          histogram_quantile(0.99, sum(rate(grpc_server_handling_seconds_bucket{job=~".*etcd.*",
            grpc_method!="Defragment", grpc_type="unary"}[5m])) without (grpc_type)) > 0.15
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Requests are slow.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: the 99th percentile of {{ $labels.grpc_method }}
            requests is {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/alerts/etcd.md#etcdgrpcrequestsslow
      - alert: etcdMemberCommunicationSlow
        expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The network between members is slow.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: the 99th percentile of the round-trip time to member
            {{ $labels.To }} is {{ $value | humanizeDuration }}.
          runbook_url: docs/operations/alerts/etcd.md#etcdmembercommunicationslow
      - alert: etcdHighNumberOfFailedProposals
        expr: rate(etcd_server_proposals_failed_total{job=~".*etcd.*"}[15m]) > 5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Proposals fail.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: {{ $value | humanize }} proposals per second fail.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighnumberoffailedproposals
      - alert: etcdHighFsyncDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of the raft log is slow.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: the 99th percentile of fsync of the raft log is {{
            $value | humanizeDuration }}.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighfsyncdurations
      - alert: etcdHighFsyncDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The disk of the raft log is much too slow.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: the 99th percentile of fsync of the raft log is {{
            $value | humanizeDuration }}.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighfsyncdurations
      - alert: etcdHighCommitDurations
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*etcd.*"}[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Log entries are applied slowly.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: the 99th percentile of commits to the database is {{
            $value | humanizeDuration }}.
          runbook_url: docs/operations/alerts/etcd.md#etcdhighcommitdurations
      - alert: etcdDatabaseQuotaLowSpace
        expr: |
          (last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[5m])
            / last_over_time(etcd_server_quota_backend_bytes{job=~".*etcd.*"}[5m])) * 100 > 95
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The quota is almost used up.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: {{ $value | humanize }} % of the quota is allocated.
            At 100 %, the cluster rejects writes.
          runbook_url: docs/operations/alerts/etcd.md#etcddatabasequotalowspace
      - alert: etcdExcessiveDatabaseGrowth
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[4h], 4 * 60 * 60)
            > etcd_server_quota_backend_bytes{job=~".*etcd.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The quota will be used up within four hours.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: if the database continues to grow as in the last four
            hours, it will have {{ $value | humanize1024 }}B four hours from now, more than its quota.
          runbook_url: docs/operations/alerts/etcd.md#etcdexcessivedatabasegrowth
      - alert: etcdDatabaseHighFragmentationRatio
        expr: |
          (last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*"}[5m])
            / last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[5m])) < 0.5
          and etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*etcd.*"} > 104857600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More than half of the database is free space.
          description: >-
            {{ $labels.job }}, member {{ $labels.instance }}: only {{ $value | humanizePercentage }} of the
            allocated space is in use.
          runbook_url: docs/operations/alerts/etcd.md#etcddatabasehighfragmentationratio
  # These metrics exist only in Taffrail members.
  - name: taffrail-members
    rules:
      - alert: TaffrailSplitBrain
        expr: |
          max without (instance, pod) (
            taffrail_split_brain == 1 or rate(taffrail_removed_peer_requests_total[2m]) > 0.1
          )
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: Removed members are running as a second cluster.
          description: >-
            {{ $labels.job }}: members that a forced recovery removed are still running. Both sides accept writes, and
            their data diverge.
          runbook_url: docs/operations/alerts/etcd.md#taffrailsplitbrain
