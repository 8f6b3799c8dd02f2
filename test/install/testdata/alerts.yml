# Cases for "promtool test rules".
rule_files: [../../../cmd/dfsnode/monitoring/alerts.yml]
tests:
  - name: scheduled backups have stopped
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x10}
      - {series: 'dfs_backups_overdue{job="dfs",instance="a"}', values: 1+0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="DfsBackupOverdue"}', value: 1}

  - name: a node is cut off
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x10}
      - {series: 'dfs_backups_overdue{job="dfs",instance="a"}', values: 0+0x10}
      - {series: 'dfs_raft_quorum{job="dfs",instance="b"}', values: 0+0x10}
      - {series: 'dfs_backups_overdue{job="dfs",instance="b"}', values: 1+0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: a mirror has stopped
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x10}
      - {series: 'dfs_mirror_stopped{job="dfs",instance="a"}', values: 1+0x10}
      - {series: 'dfs_mirror_damaged_files{job="dfs",instance="a"}', values: 2+0x10}
      - {series: 'dfs_mirror_lag_seconds{job="dfs",instance="a"}', values: 900+0x10}
      - {series: 'dfs_mirror_lag_limit_seconds{job="dfs",instance="a"}', values: 600+0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="DfsMirrorStopped"}', value: 1}
          - {labels: '{alertname="DfsMirrorLacksData"}', value: 1}
          - {labels: '{alertname="DfsMirrorBehind"}', value: 1}

  - name: one of two clusters has lost its quorum, and a node of the other does not start
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 0+0x10}
      - {series: 'dfs_raft_quorum{job="dfs-mirror",instance="m"}', values: 1+0x10}
      - {series: 'up{job="dfs-mirror",instance="n"}', values: 1+0x10}
      - {series: 'dfs_raft_commit_seconds_count{job="dfs-mirror",instance="n"}', values: 0+0x10}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="DfsNoQuorum", job="dfs"}', value: 1}
          - {labels: '{alertname="DfsNodeDoesNotStart", job="dfs-mirror"}', value: 1}

  - name: findings fire, unless they are accepted
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x15}
      - {series: 'dfs_health_judged{job="dfs",instance="a"}', values: 1+0x15}
      - {series: 'dfs_raft_voters{job="dfs",instance="a"}', values: 2+0x15}
      - {series: 'dfs_raft_voters_alive{job="dfs",instance="a"}', values: 2+0x15}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="quorum-margin",severity="accepted"}', values: 1+0x15}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="copies-unknown",subject="b",severity="unknown"}', values: 1+0x15}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="writes-fail",severity="critical"}', values: 1+0x15}
    promql_expr_test:
      - expr: count by (alertname, finding) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="DfsFinding", finding="copies-unknown"}', value: 1}
          - {labels: '{alertname="DfsCriticalFinding", finding="writes-fail"}', value: 1}

  - name: a node is in maintenance, and later another target fails
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_health_judged{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="node-down",subject="b",severity="accepted"}', values: 1+0x20}
      - {series: 'up{job="dfs",instance="b"}', values: 0+0x20}
      - {series: 'up{job="dfs",instance="c"}', values: 1+0x10 0+0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="DfsNodeDown"}', value: 2}

  - name: an older version leads, and a node that is cut off judges
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_metadata_full{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_raft_quorum{job="dfs",instance="b"}', values: 0+0x20}
      - {series: 'dfs_health_judged{job="dfs",instance="b"}', values: 1+0x20}
      - {series: 'dfs_finding{job="dfs",instance="b",finding="writes-fail",severity="critical"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="DfsMetadataFull"}', value: 1}
          - {labels: '{alertname="DfsHealthUnknown"}', value: 1}

  - name: an election neither ends an alert nor an acceptance, and then an older version leads
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x25}
      - {series: 'dfs_mirror_stopped{job="dfs",instance="a"}', values: 1+0x25}
      - {series: 'dfs_health_judged{job="dfs",instance="a"}', values: 1+0x7 stale}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="mirror-stopped",severity="accepted"}', values: 1+0x7 stale}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="quorum-margin",severity="warning"}', values: 1+0x7 stale}
      - {series: 'dfs_health_judged{job="dfs",instance="b"}', values: _x9 1+0x9 stale}
      - {series: 'dfs_finding{job="dfs",instance="b",finding="mirror-stopped",severity="accepted"}', values: _x9 1+0x9 stale}
      - {series: 'dfs_finding{job="dfs",instance="b",finding="quorum-margin",severity="warning"}', values: _x9 1+0x9 stale}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="DfsNoVoterToSpare"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="DfsNoVoterToSpare"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="DfsMirrorStopped"}', value: 1}

  - name: a node applies its log slowly, until that is accepted
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_health_judged{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_raft_applied_lag_entries{job="dfs",instance="b"}', values: 5000+0x20}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="node-lags",subject="b",severity="warning"}', values: 1+0x7 stale}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="node-lags",subject="b",severity="accepted"}', values: _x8 1+0x9}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="DfsNodeLags"}', value: 1}
          - {labels: '{alertname="DfsNodeAppliesSlowly"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []

  - name: no node sees a quorum
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 0+0x20}
      - {series: 'dfs_health_judged{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_finding{job="dfs",instance="a",finding="no-quorum",severity="critical"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="DfsNoQuorum"}', value: 1}

  - name: the certificate of one mount expires, the authority of another one ends, and a third has no TLS
    interval: 1m
    input_series:
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x20}
      - {series: 'dfs_certificate_end_timestamp_seconds{job="dfs",instance="m"}', values: 600+0x20}
      - {series: 'dfs_authority_end_timestamp_seconds{job="dfs",instance="n"}', values: 86400+0x20}
      - {series: 'dfs_certificate_end_timestamp_seconds{job="dfs",instance="o"}', values: 0+0x20}
      - {series: 'dfs_authority_end_timestamp_seconds{job="dfs",instance="o"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="n"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="DfsCertificateUnusable"}', value: 2}

  - name: mounts are scraped in a job of their own and beside a node; one is never mounted, and the others are unmounted
    interval: 1m
    input_series:
      - {series: 'up{job="dfs",instance="a"}', values: 1+0x1600}
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x1600}
      - {series: 'dfs_raft_term{job="dfs",instance="a"}', values: 1+0x1600}
      - {series: 'dfs_raft_commit_seconds_count{job="dfs",instance="a"}', values: 1+0x1600}
      - {series: 'up{job="dfs",instance="m"}', values: 1+0x10 0+0x1589}
      - {series: 'dfs_fuse_open_files{job="dfs",instance="m"}', values: 0+0x10 stale}
      - {series: 'up{job="dfs-mounts",instance="n"}', values: 1+0x10 0+0x1589}
      - {series: 'dfs_fuse_open_files{job="dfs-mounts",instance="n"}', values: 0+0x10 stale}
      - {series: 'up{job="dfs-mounts",instance="o"}', values: 0+0x1600}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - {expr: ALERTS, eval_time: 26h, exp_samples: []}

  - name: the only node is down, and a mount in its job still answers
    interval: 1m
    input_series:
      - {series: 'up{job="dfs",instance="a"}', values: 1+0x10 0+0x20}
      - {series: 'dfs_raft_quorum{job="dfs",instance="a"}', values: 1+0x10 stale}
      - {series: 'dfs_raft_term{job="dfs",instance="a"}', values: 1+0x10 stale}
      - {series: 'dfs_raft_commit_seconds_count{job="dfs",instance="a"}', values: 1+0x10 stale}
      - {series: 'up{job="dfs",instance="m"}', values: 1+0x30}
      - {series: 'dfs_fuse_open_files{job="dfs",instance="m"}', values: 0+0x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="DfsNoQuorum"}', value: 1}
          - {labels: '{alertname="DfsNodeDown",instance="a"}', value: 1}
