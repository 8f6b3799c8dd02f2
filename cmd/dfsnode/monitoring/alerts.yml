# Alert rules for Prometheus; add this file to `rule_files:`. The rules expect a job for each cluster, named dfs or
# dfs-SOMETHING, that scrapes the metrics ports of its nodes (default 7490). For each alert, "dfs doctor" says what to do.
groups:
  - name: dfs
    rules:
      - alert: DfsNodeDown
        expr: up{job=~"dfs(-.+)?"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot reach dfsnode at {{ $labels.instance }}"
          description: "Start the node. If it will not come back, remove it with dfs node remove."

      # A node that waits for space, a name server or a disk serves only the metrics of its process.
      - alert: DfsNodeDoesNotStart
        expr: up{job=~"dfs(-.+)?"} == 1 and on (job, instance) dfs_raft_commit_seconds_count unless on (job, instance) dfs_raft_term
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "dfsnode at {{ $labels.instance }} runs, but has not started to work"
          description: "Its log says what it waits for."

      # These two report every finding that has no rule of its own below, unless it was accepted with dfs accept.
      - alert: DfsCriticalFinding
        expr: >-
          max by (job, finding, subject) (dfs_finding{severity="critical",
          finding!~"no-quorum|replica-lost|metadata-full|mirror-stopped"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.finding }} {{ $labels.subject }}"
          description: "dfs doctor gives the cause, and what to do."

      - alert: DfsFinding
        expr: >-
          max by (job, finding, subject) (dfs_finding{severity=~"warning|unknown",
          finding!~"quorum-margin|versions|under-replicated|mirror-behind|mirror-lacks-data|backup-overdue|quota-.*|disk-.*full|disk-failed|replica-damaged"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.finding }} {{ $labels.subject }}"
          description: "dfs doctor gives the cause, and what to do. If you have chosen this, run dfs accept."

      - alert: DfsHealthUnknown
        expr: max by (job) (dfs_health_judged) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "no node reports the findings of the cluster"
          description: "Let Prometheus scrape all nodes with metadata, and upgrade the leader. Run dfs doctor meanwhile."

      - alert: DfsNoQuorum
        expr: max by (job) (dfs_raft_quorum) == 0 or (count by (job) (up{job=~"dfs(-.+)?"}) unless on (job) dfs_raft_quorum) or absent(dfs_raft_quorum)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "no node sees a quorum: nothing can be read or changed"
          description: "Start the voters that are down; dfs raft status names them. The alert also fires if no node can be scraped."

      - alert: DfsNoVoterToSpare
        expr: >-
          (max by (job) (dfs_raft_voters) > 1 and max by (job) (dfs_raft_voters_alive) <= floor(max by (job) (dfs_raft_voters) / 2) + 1)
          unless on (job) dfs_finding{finding=~"quorum-margin", severity="accepted"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "one more failure and there is no quorum"
          description: "Start the voters that are down, or add nodes: a cluster of two voters cannot lose any."

      - alert: DfsLeaderChanges
        expr: max by (job) (increase(dfs_raft_leader_changes_total[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "the leader changes often"
          description: "A machine or a disk stalls for longer than a heartbeat: check dfs_raft_fsync_seconds and the network."

      - alert: DfsSlowFsync
        expr: histogram_quantile(0.99, sum by (le, job, instance) (rate(dfs_raft_fsync_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the Raft log of {{ $labels.instance }} syncs slowly"
          description: "Move the metadata to a faster or less busy disk."

      - alert: DfsNodeLags
        expr: dfs_raft_follower_lag_entries > 4096
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the log of {{ $labels.node }} is {{ $value }} entries behind its leader's"
          description: "Check its disk and network. If they work, it catches up by itself."

      - alert: DfsNodeAppliesSlowly
        expr: dfs_raft_applied_lag_entries > 4096
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not applied {{ $value }} committed log entries yet"
          description: "Check its disk and CPU. If they work, it catches up by itself."

      - alert: DfsRedundancyMissing
        expr: max by (job) (dfs_min_replicas) < max by (job) (dfs_min_replicas_wanted) or max by (job) (dfs_gossip_alive_nodes) < max by (job) (dfs_replicas_wanted)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "fewer nodes are alive than a blob should have replicas"
          description: "Start or add nodes."

      - alert: DfsBlobsUnderReplicated
        expr: >-
          (max by (job) (dfs_blobs_under_replicated) > 0)
          unless on (job) dfs_finding{finding=~"under-replicated", severity="accepted"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} blobs have lacked replicas for half an hour"
          description: "dfs repair shows the progress. If there is none, start the dead nodes, or add new ones."

      - alert: DfsReplicaDamaged
        expr: increase(dfs_replicas_healed_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found and repaired damaged replicas on its disk"
          description: "Its disk or memory damages data: replace it before more data is damaged."

      - alert: DfsReplicaLost
        expr: dfs_replicas_damaged > 0 or increase(dfs_replicas_corrupt_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged replicas that it could not repair"
          description: "Start the nodes with the other replicas; dfs fsck names the files."

      - alert: DfsDiskNearlyFull
        expr: dfs_disk_free_bytes / dfs_disk_total_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "less than a tenth of the disk of {{ $labels.instance }} is left for file data"
          description: "Free space or add nodes."

      - alert: DfsQuotaNearlyFull
        expr: max by (job) (dfs_quotas_nearly_full) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "quotas that are more than 90 % full: {{ $value }}"
          description: "dfs status names them. Remove files, or raise the limits with dfs quota set."

      - alert: DfsDiskFailed
        expr: dfs_store_works == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} continues without its disk {{ $labels.disk }}"
          description: "dfs doctor says why, and how to replace the disk."

      - alert: DfsMetadataFull
        expr: dfs_metadata_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} has no space for metadata"
          description: "Remove files, free space on that disk, or enlarge it. Without a majority that has space, nothing can be written."

      - alert: DfsDiskReadOnly
        expr: dfs_disk_read_only == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} accepts no new file data"
          description: "Its disk is full. Free space or add nodes; removing files always works."

      - alert: DfsMirrorStopped
        expr: dfs_mirror_stopped == 1
        labels: {severity: critical}
        annotations:
          summary: "the mirror of {{ $labels.instance }} has stopped: its source may have gone back in time"
          description: "The mirror may have the only copy of some files. Run dfs mirror promote, or dfs mirror resync."

      - alert: DfsMirrorLacksData
        expr: dfs_mirror_damaged_files > 0
        labels: {severity: warning}
        annotations:
          summary: "the mirror of {{ $labels.instance }} lacks the data of {{ $value }} files"
          description: "They are damaged in its source. dfs doctor names them."

      - alert: DfsMirrorBehind
        expr: >-
          (dfs_mirror_lag_seconds > dfs_mirror_lag_limit_seconds)
          unless on (job) dfs_finding{finding=~"mirror-behind", severity="accepted"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the mirror of {{ $labels.instance }} is {{ $value | humanizeDuration }} behind its source"
          description: "Start dfs-mirror.service, or read its log."

      # A node that is cut off does not learn of new backups.
      - alert: DfsBackupOverdue
        expr: max by (job) (dfs_backups_overdue and dfs_raft_quorum == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "scheduled backups have stopped, or are incomplete"
          description: "dfs status names the place. Start dfs-backup.service, or read its log."

      # For backups without --every, as from cron. Adapt the two days to their period.
      - alert: DfsBackupOld
        expr: time() - max by (job) (dfs_backup_last_success_timestamp_seconds > 0 and dfs_backups_scheduled == 0) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the last complete backup is {{ $value | humanizeDuration }} old"
          description: "Run dfs backup, and find out why it has not run."

      - alert: DfsVersionsDiffer
        expr: >-
          (count by (job) (count by (job, version) (dfs_build_info)) > 1)
          unless on (job) dfs_finding{finding=~"versions", severity="accepted"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "nodes or mounts run different versions"
          description: "Upgrade them to the same version, one at a time."
