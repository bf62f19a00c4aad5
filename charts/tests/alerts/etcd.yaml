# Tests when each alert of charts/etcd-operator/rules/etcd.yaml fires and when it does not. Run by e2e/operator/charts.
rule_files: [../../etcd-operator/rules/etcd.yaml]
evaluation_interval: 1m
tests:
  - name: etcdMembersDown
    interval: 1m
    input_series:
      - { series: 'up{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '1x40' }
      - { series: 'up{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-2",instance="2"}', values: '0x40' }
      - { series: 'up{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '1x40' }
      - { series: 'up{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-2",instance="2"}', values: '1x40' }
      - { series: 'etcd_network_peer_sent_failures_total{job="etcd/ns/cut",namespace="ns",cluster="cut",pod="cut-1",instance="1",To="2"}', values: '0+60x40' }
      - { series: 'etcd_network_peer_sent_failures_total{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",To="2"}', values: '5x40' }
    promql_expr_test:
      - { expr: &etcdMembersDown 'count by (cluster) (ALERTS{alertname="etcdMembersDown", alertstate="firing"})', eval_time: 15m, exp_samples: [] }
      - { expr: *etcdMembersDown, eval_time: 25m, exp_samples: [{ labels: '{cluster="cut"}', value: 1 }, { labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdInsufficientMembers
    interval: 1m
    input_series:
      - { series: 'up{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '1x10' }
      - { series: 'up{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-2",instance="2"}', values: '0x10' }
      - { series: 'up{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-3",instance="3"}', values: '0x10' }
      - { series: 'up{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '1x10' }
      - { series: 'up{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-2",instance="2"}', values: '1x10' }
      - { series: 'up{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-3",instance="3"}', values: '0x10' }
    promql_expr_test:
      - { expr: &etcdInsufficientMembers 'count by (cluster) (ALERTS{alertname="etcdInsufficientMembers", alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: *etcdInsufficientMembers, eval_time: 5m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdNoLeader
    interval: 1m
    input_series:
      - { series: 'etcd_server_has_leader{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '0x10' }
      - { series: 'etcd_server_has_leader{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '1x10' }
    promql_expr_test:
      - { expr: &etcdNoLeader 'count by (cluster) (ALERTS{alertname="etcdNoLeader", alertstate="firing"})', eval_time: 0m, exp_samples: [] }
      - { expr: *etcdNoLeader, eval_time: 2m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdHighNumberOfLeaderChanges
    interval: 1m
    input_series:
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '0+1x40' }
      - { series: 'etcd_server_leader_changes_seen_total{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '1x40' }
    promql_expr_test:
      - { expr: &etcdHighNumberOfLeaderChanges 'count by (cluster) (ALERTS{alertname="etcdHighNumberOfLeaderChanges", alertstate="firing"})', eval_time: 30m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdHighNumberOfFailedGRPCRequests
    interval: 1m
    input_series:
      - { series: 'grpc_server_handled_total{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}', values: '0+97x30' }
      - { series: 'grpc_server_handled_total{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Unavailable"}', values: '0+3x30' }
      - { series: 'grpc_server_handled_total{job="etcd/ns/bad",namespace="ns",cluster="bad",pod="bad-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}', values: '0+90x30' }
      - { series: 'grpc_server_handled_total{job="etcd/ns/bad",namespace="ns",cluster="bad",pod="bad-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="Internal"}', values: '0+10x30' }
      - { series: 'grpc_server_handled_total{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="OK"}', values: '0+99x30' }
      - { series: 'grpc_server_handled_total{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",grpc_code="NotFound"}', values: '0+50x30' }
    promql_expr_test:
      - { expr: &etcdHighNumberOfFailedGRPCRequests 'count by (cluster,severity) (ALERTS{alertname="etcdHighNumberOfFailedGRPCRequests", alertstate="firing"})', eval_time: 4m, exp_samples: [] }
      - { expr: *etcdHighNumberOfFailedGRPCRequests, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick",severity="warning"}', value: 1 }, { labels: '{cluster="bad",severity="warning"}', value: 1 }, { labels: '{cluster="bad",severity="critical"}', value: 1 }] }
  - name: etcdGRPCRequestsSlow
    interval: 1m
    input_series:
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",le="0.1"}', values: '0+1x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",le="0.5"}', values: '0+100x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",le="+Inf"}', values: '0+100x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",le="0.1"}', values: '0+100x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",le="0.5"}', values: '0+100x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Put",grpc_type="unary",le="+Inf"}', values: '0+100x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Defragment",grpc_type="unary",le="0.1"}', values: '0+1x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Defragment",grpc_type="unary",le="0.5"}', values: '0+100x30' }
      - { series: 'grpc_server_handling_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",grpc_service="etcdserverpb.KV",grpc_method="Defragment",grpc_type="unary",le="+Inf"}', values: '0+100x30' }
    promql_expr_test:
      - { expr: &etcdGRPCRequestsSlow 'count by (cluster) (ALERTS{alertname="etcdGRPCRequestsSlow", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *etcdGRPCRequestsSlow, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdMemberCommunicationSlow
    interval: 1m
    input_series:
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",To="2",le="0.1"}', values: '0+1x30' }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",To="2",le="0.4"}', values: '0+100x30' }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",To="2",le="+Inf"}', values: '0+100x30' }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",To="2",le="0.1"}', values: '0+100x30' }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",To="2",le="0.4"}', values: '0+100x30' }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",To="2",le="+Inf"}', values: '0+100x30' }
    promql_expr_test:
      - { expr: &etcdMemberCommunicationSlow 'count by (cluster) (ALERTS{alertname="etcdMemberCommunicationSlow", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *etcdMemberCommunicationSlow, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdHighNumberOfFailedProposals
    interval: 1m
    input_series:
      - { series: 'etcd_server_proposals_failed_total{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '0+600x40' }
      - { series: 'etcd_server_proposals_failed_total{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '0+60x40' }
    promql_expr_test:
      - { expr: &etcdHighNumberOfFailedProposals 'count by (cluster) (ALERTS{alertname="etcdHighNumberOfFailedProposals", alertstate="firing"})', eval_time: 10m, exp_samples: [] }
      - { expr: *etcdHighNumberOfFailedProposals, eval_time: 35m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdHighFsyncDurations
    interval: 1m
    input_series:
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/slow",namespace="ns",cluster="slow",pod="slow-1",instance="1",le="0.512"}', values: '0+1x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/slow",namespace="ns",cluster="slow",pod="slow-1",instance="1",le="0.9"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/slow",namespace="ns",cluster="slow",pod="slow-1",instance="1",le="4.096"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="0.512"}', values: '0+1x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="0.9"}', values: '0+2x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="4.096"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="0.512"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="0.9"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="4.096"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/slow",namespace="ns",cluster="slow",pod="slow-1",instance="1",le="+Inf"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="+Inf"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="+Inf"}', values: '0+100x30' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="0.256"}', values: '0+100x30' }
    promql_expr_test:
      - { expr: &etcdHighFsyncDurations 'count by (cluster,severity) (ALERTS{alertname="etcdHighFsyncDurations", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *etcdHighFsyncDurations, eval_time: 20m, exp_samples: [{ labels: '{cluster="slow",severity="warning"}', value: 1 }, { labels: '{cluster="sick",severity="warning"}', value: 1 }, { labels: '{cluster="sick",severity="critical"}', value: 1 }] }
  - name: etcdHighCommitDurations
    interval: 1m
    input_series:
      - { series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="0.128"}', values: '0+1x30' }
      - { series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="0.512"}', values: '0+100x30' }
      - { series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1",le="+Inf"}', values: '0+100x30' }
      - { series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="0.128"}', values: '0+100x30' }
      - { series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="0.512"}', values: '0+100x30' }
      - { series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1",le="+Inf"}', values: '0+100x30' }
    promql_expr_test:
      - { expr: &etcdHighCommitDurations 'count by (cluster) (ALERTS{alertname="etcdHighCommitDurations", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *etcdHighCommitDurations, eval_time: 20m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdDatabaseQuotaLowSpace
    interval: 1m
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '96x20' }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '100x20' }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '94x20' }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '100x20' }
    promql_expr_test:
      - { expr: &etcdDatabaseQuotaLowSpace 'count by (cluster) (ALERTS{alertname="etcdDatabaseQuotaLowSpace", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *etcdDatabaseQuotaLowSpace, eval_time: 15m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdExcessiveDatabaseGrowth
    interval: 1m
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '0+10x300' }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '4000x300' }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '0+1x300' }
      - { series: 'etcd_server_quota_backend_bytes{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '4000x300' }
    promql_expr_test:
      - { expr: &etcdExcessiveDatabaseGrowth 'count by (cluster) (ALERTS{alertname="etcdExcessiveDatabaseGrowth", alertstate="firing"})', eval_time: 270m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: etcdDatabaseHighFragmentationRatio
    interval: 1m
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '200000000x20' }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '300000000x20' }
      - { series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd/ns/small",namespace="ns",cluster="small",pod="small-1",instance="1"}', values: '1000000x20' }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/sick",namespace="ns",cluster="sick",pod="sick-1",instance="1"}', values: '500000000x20' }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/well",namespace="ns",cluster="well",pod="well-1",instance="1"}', values: '500000000x20' }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd/ns/small",namespace="ns",cluster="small",pod="small-1",instance="1"}', values: '500000000x20' }
    promql_expr_test:
      - { expr: &etcdDatabaseHighFragmentationRatio 'count by (cluster) (ALERTS{alertname="etcdDatabaseHighFragmentationRatio", alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: *etcdDatabaseHighFragmentationRatio, eval_time: 15m, exp_samples: [{ labels: '{cluster="sick"}', value: 1 }] }
  - name: TaffrailSplitBrain
    interval: 1m
    input_series:
      - { series: 'taffrail_split_brain{cluster="majority",pod="majority-1"}', values: '1x10' }
      - { series: 'taffrail_split_brain{cluster="well",pod="well-1"}', values: '0x10' }
      - { series: 'taffrail_removed_peer_requests_total{cluster="survivor",pod="survivor-1"}', values: '0+1000x10' }
      - { series: 'taffrail_removed_peer_requests_total{cluster="well",pod="well-1"}', values: '0 80x9' }
    promql_expr_test:
      - { expr: &TaffrailSplitBrain 'count by (cluster) (ALERTS{alertname="TaffrailSplitBrain", alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: *TaffrailSplitBrain, eval_time: 4m, exp_samples: [{ labels: '{cluster="majority"}', value: 1 }, { labels: '{cluster="survivor"}', value: 1 }] }
