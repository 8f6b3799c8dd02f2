# Alert rules for Prometheus; add this file to `rule_files:`. The rules expect a job for each cluster, named dfs or
# dfs-SOMETHING, that scrapes the metrics ports of its nodes (default 7490). Mounts may be in any job.
# For each alert, "dfs doctor" says what to do.
#
# An alert that has a finding shows the cluster's own judgement. The part after "or" stands in while no node
# judges, as when an older version leads.
groups:
  - name: dfs
    rules:
      # A node that is cut off takes all others for dead. Its judgement counts only if no node sees a quorum.
      - record: instance:dfs_cut_off:now
        expr: dfs_raft_quorum == 0 and on (job) dfs_raft_quorum == 1
      - record: job:dfs_judged:now
        expr: max by (job) (dfs_health_judged == 1 unless on (job, instance) instance:dfs_cut_off:now)
      - record: job:dfs_finding:now
        expr: max by (job, finding, subject, severity) (dfs_finding unless on (job, instance) instance:dfs_cut_off:now)

      # The last judgement holds during an election, so that no alert ends or begins because of it.
      - record: job:dfs_judged:lately
        expr: max_over_time(job:dfs_judged:now[2m])
      - record: job:dfs_finding:lately
        expr: job:dfs_finding:now or max_over_time(job:dfs_finding:now[2m]) unless on (job) job:dfs_judged:now
      - record: job:dfs_finding:open
        expr: job:dfs_finding:lately unless on (job, finding, subject) job:dfs_finding:lately{severity="accepted"}

      # A target's metrics tell a node from a mount. While the target is down, it stays what it was.
      - record: instance:dfs_node:seen
        expr: >-
          up and on (job, instance) dfs_raft_commit_seconds_count
          or up == 0 and on (job, instance) last_over_time(instance:dfs_node:seen[1d])
      - record: instance:dfs_mount:seen
        expr: >-
          up and on (job, instance) dfs_fuse_open_files
          or up == 0 and on (job, instance) last_over_time(instance:dfs_mount:seen[1d])
      # A target that has never answered counts as a node, unless its job has mounts and no nodes.
      - record: instance:dfs_node:up
        expr: >-
          up{job=~"dfs(-.+)?"} unless on (job, instance) instance:dfs_mount:seen
          unless on (job) (instance:dfs_mount:seen unless on (job) instance:dfs_node:seen)

      # It also names the nodes that Prometheus cannot reach, if they are more than those that are down.
      - alert: DfsNodeDown
        expr: >-
          job:dfs_finding:open{finding="node-down"}
          or instance:dfs_node:up == 0
          unless on (job) count by (job) (instance:dfs_node:up == 0) <= count by (job) (job:dfs_finding:lately{finding="node-down"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.subject $labels.instance }} is down, or cannot be reached"
          description: "Start the node. If it will not come back, remove it with dfs node remove."

      # A node that waits for space, a name server or a disk serves only the metrics of its process.
      - alert: DfsNodeDoesNotStart
        expr: up{job=~"dfs(-.+)?"} == 1 and on (job, instance) dfs_raft_commit_seconds_count unless on (job, instance) dfs_raft_term
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "dfsnode at {{ $labels.instance }} runs, but has not started to work"
          description: "Its log says what it waits for."

      - alert: DfsHealthUnknown
        expr: >-
          max by (job) (dfs_health_judged) unless on (job) job:dfs_judged:now
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "no node reports the findings of the cluster"
          description: "Let Prometheus scrape all nodes with metadata, and upgrade the leader. Run dfs doctor meanwhile."

      - alert: DfsNoQuorum
        expr: >-
          max by (job) (job:dfs_finding:now{finding="no-quorum"})
          or max by (job) (dfs_raft_quorum) == 0
          or count by (job) (instance:dfs_node:up) unless on (job) dfs_raft_quorum
          or absent(dfs_raft_quorum) unless on () up{job=~"dfs(-.+)?"}
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "no node sees a quorum: nothing can be read or changed"
          description: "Start the voters that are down; dfs raft status names them. The alert also fires if no node can be scraped."

      - alert: DfsNoVoterToSpare
        expr: >-
          job:dfs_finding:open{finding="quorum-margin"}
          or (max by (job) (dfs_raft_voters) > 1 and max by (job) (dfs_raft_voters_alive) <= floor(max by (job) (dfs_raft_voters) / 2) + 1)
          unless on (job) job:dfs_judged:lately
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
        expr: >-
          job:dfs_finding:open{finding="node-lags"}
          or (dfs_raft_follower_lag_entries > 4096) unless on (job) job:dfs_judged:lately
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.subject $labels.node }} is thousands of log entries behind its leader"
          description: "Check its disk and network. If they work, it catches up by itself."

      - alert: DfsNodeAppliesSlowly
        expr: >-
          dfs_raft_applied_lag_entries > 4096
          unless on (job) (job:dfs_judged:lately unless on (job) job:dfs_finding:open{finding="node-lags"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not applied {{ $value }} committed log entries yet"
          description: "Check its disk and CPU. If they work, it catches up by itself."

      - alert: DfsRedundancyMissing
        expr: >-
          job:dfs_finding:open{finding="redundancy"}
          or (max by (job) (dfs_min_replicas) < max by (job) (dfs_min_replicas_wanted)
          or max by (job) (dfs_gossip_alive_nodes) < max by (job) (dfs_replicas_wanted))
          unless on (job) job:dfs_judged:lately
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "file data gets fewer copies than it should have"
          description: "Start or add nodes. If you have chosen fewer than three replicas, run dfs accept redundancy replicas."

      - alert: DfsBlobsUnderReplicated
        expr: >-
          job:dfs_finding:open{finding="under-replicated"}
          or (max by (job) (dfs_blobs_under_replicated) > 0) unless on (job) job:dfs_judged:lately
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "blobs have lacked replicas for half an hour"
          description: "dfs repair shows the progress. If there is none, start the dead nodes, or add new ones."

      - alert: DfsReplicaDamaged
        expr: >-
          job:dfs_finding:open{finding="replica-damaged"}
          or (increase(dfs_replicas_healed_total[1d]) > 0) unless on (job) job:dfs_judged:lately
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.subject $labels.instance }} found and repaired damaged replicas on its disk"
          description: "Its disk or memory damages data: replace it before more data is damaged."

      - alert: DfsReplicaLost
        expr: >-
          job:dfs_finding:open{finding="replica-lost"}
          or (dfs_replicas_damaged > 0 or increase(dfs_replicas_corrupt_total[1h]) > 0)
          unless on (job) job:dfs_judged:lately
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.subject $labels.instance }} has damaged replicas that it could not repair"
          description: "Start the nodes with the other replicas; dfs fsck names the files."

      - alert: DfsDiskNearlyFull
        expr: >-
          job:dfs_finding:open{finding="disk-nearly-full"}
          or (dfs_disk_free_bytes / dfs_disk_total_bytes < 0.1) unless on (job) job:dfs_judged:lately
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "less than a tenth of the disk of {{ or $labels.subject $labels.instance }} is left for file data"
          description: "Free space or add nodes."

      - alert: DfsQuotaNearlyFull
        expr: >-
          job:dfs_finding:open{finding=~"quota-nearly-full|quota-full"}
          or (max by (job) (dfs_quotas_nearly_full) > 0) unless on (job) job:dfs_judged:lately
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a quota is more than 90 % full"
          description: "dfs status names them. Remove files, or raise the limits with dfs quota set."

      - alert: DfsDiskFailed
        expr: >-
          job:dfs_finding:open{finding=~"disk-failed|disk-hangs"}
          or (dfs_store_works == 0) unless on (job) job:dfs_judged:lately
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a disk does not work: {{ or $labels.subject $labels.instance }} {{ $labels.disk }}"
          description: "dfs doctor says why, and how to replace the disk."

      - alert: DfsMetadataFull
        expr: >-
          job:dfs_finding:open{finding="metadata-full"}
          or (dfs_metadata_full == 1) unless on (job) job:dfs_judged:lately
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ or $labels.subject $labels.instance }} has no space for metadata"
          description: "Remove files, free space on that disk, or enlarge it. Without a majority that has space, nothing can be written."

      - alert: DfsDiskReadOnly
        expr: >-
          job:dfs_finding:open{finding=~"disk-full|no-disk"}
          or (dfs_disk_read_only == 1) unless on (job) job:dfs_judged:lately
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.subject $labels.instance }} accepts no new file data"
          description: "Its disks are full, or have failed. Free space or add nodes; removing files always works."

      - alert: DfsMirrorStopped
        expr: >-
          job:dfs_finding:open{finding="mirror-stopped"}
          or (dfs_mirror_stopped == 1) unless on (job) job:dfs_judged:lately
        labels: {severity: critical}
        annotations:
          summary: "the mirror {{ $labels.job }} has stopped: its source may have gone back in time"
          description: "The mirror may have the only copy of some files. Run dfs mirror promote, or dfs mirror resync."

      - alert: DfsMirrorLacksData
        expr: >-
          job:dfs_finding:open{finding="mirror-lacks-data"}
          or (dfs_mirror_damaged_files > 0) unless on (job) job:dfs_judged:lately
        labels: {severity: warning}
        annotations:
          summary: "the mirror {{ $labels.job }} lacks the data of some files"
          description: "They are damaged in its source. dfs doctor names them."

      - alert: DfsMirrorBehind
        expr: >-
          job:dfs_finding:open{finding="mirror-behind"}
          or (dfs_mirror_lag_seconds > dfs_mirror_lag_limit_seconds) unless on (job) job:dfs_judged:lately
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the mirror {{ $labels.job }} is behind its source"
          description: "Start dfs-mirror.service, or read its log."

      # A node that is cut off does not learn of new backups.
      - alert: DfsBackupOverdue
        expr: >-
          job:dfs_finding:open{finding="backup-overdue"}
          or (max by (job) (dfs_backups_overdue and dfs_raft_quorum == 1) > 0) unless on (job) job:dfs_judged:lately
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "backups have stopped, or are incomplete"
          description: "dfs status names the place. Start dfs-backup.service or your cron job, or read its log."

      - alert: DfsVersionsDiffer
        expr: >-
          job:dfs_finding:open{finding="versions"}
          or (count by (job) (count by (job, version) (dfs_build_info)) > 1) unless on (job) job:dfs_judged:lately
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "nodes or mounts run different versions"
          description: "Upgrade them to the same version, one at a time."

      # The cluster sees neither a mount whose certificate has expired, nor the ca.crt of a mount.
      - alert: DfsCertificateUnusable
        expr: 0 < dfs_certificate_end_timestamp_seconds < time() or 0 < dfs_authority_end_timestamp_seconds < time() + 7 * 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the certificate of {{ $labels.instance }} has expired, or its ca.crt expires within a week"
          description: "Run dfs ca renew, and copy the files to that machine."

      # These two report every finding for which no rule above is pending or firing, so they must come last.
      - alert: DfsCriticalFinding
        expr: >-
          job:dfs_finding:open{severity="critical", finding!="no-quorum"}
          unless on (job, finding, subject) ALERTS{alertname=~"Dfs.+", alertname!~"Dfs(Critical)?Finding"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.finding }} {{ $labels.subject }}"
          description: "dfs doctor gives the cause, and what to do."

      - alert: DfsFinding
        expr: >-
          job:dfs_finding:open{severity!="critical"}
          unless on (job, finding, subject) ALERTS{alertname=~"Dfs.+", alertname!~"Dfs(Critical)?Finding"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.finding }} {{ $labels.subject }}"
          description: "dfs doctor gives the cause, and what to do. If you have chosen this, run dfs accept."
