# Prometheus alerting rules for kq. They expect the job name and the `cluster` label of prometheus.yml.
# The thresholds are starting points: adjust them to your workload.
groups:
  - name: kq-availability
    rules:
      - alert: KqNodeDown
        expr: up{job="kq"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: "`kq cluster status` shows whether kqd is running, and `kq logs` why it stopped."

      - alert: KqHealthProblem
        # Offline directories have their own alert.
        expr: kqd_health_problems{kind!="disk_offline"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports the problem {{ $labels.kind }}."
          description: "`kq cluster health` and the node's /healthz name the broker, the cause and the next command."

      - alert: KqNoActiveController
        expr: sum by (cluster) (kqd_active_controller) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no active controller."
          description: "No leaders can be elected. Start a majority of the voters, or of the ZooKeeper servers."

      - alert: KqMultipleControllers
        expr: sum by (cluster) (kqd_active_controller) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes of cluster {{ $labels.cluster }} report that they are the controller."
          description: >-
            Compare `kq quorum status` on each node, and check that the cluster label is not shared by two clusters.

      - alert: KqBrokerFenced
        expr: sum by (cluster) (kqd_fenced_brokers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} fenced brokers."
          description: "`kq cluster health` names them. Start them, or unregister those that are gone for good."

      - alert: KqOfflinePartitions
        expr: sum by (cluster) (kqd_offline_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of cluster {{ $labels.cluster }} have no leader."
          description: "They cannot be read or written. Start the brokers that were last in their ISR."

      - alert: KqUnderMinIsrPartitions
        expr: sum by (cluster) (kqd_under_min_isr_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions of cluster {{ $labels.cluster }} are below min.insync.replicas."
          description: "They reject writes with acks=all. `kq cluster health` shows which brokers are down."

      - alert: KqUnderReplicatedPartitions
        expr: sum by (cluster) (kqd_under_replicated_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions of cluster {{ $labels.cluster }} have replicas outside the ISR."
          description: "`kq logs --grep ISR` shows why the replicas were removed."

      - alert: KqUncleanLeaderElection
        expr: sum by (cluster) (increase(kqd_unclean_elections_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} elected a leader from outside the ISR."
          description: "Acknowledged records may have been lost. `kq logs --level warn` names the partitions."

      - alert: KqIsrUnstable
        expr: sum by (cluster, instance) (rate(kqd_isr_shrinks_total[5m])) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "The ISR of partitions led by {{ $labels.instance }} keeps shrinking."
          description: "Check the followers' disks and network."

      - alert: KqControllerUnstable
        expr: sum by (cluster) (increase(kqd_controller_elections_total[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "The controller of cluster {{ $labels.cluster }} changed more than five times in 15 minutes."
          description: "Check the network between the voters, or to ZooKeeper, and the latency of their disks."

      - alert: KqVoterLagging
        expr: max by (cluster, voter) (kqd_quorum_lag_entries) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Voter {{ $labels.voter }} of cluster {{ $labels.cluster }} lacks {{ $value }} metadata entries."
          description: "The quorum tolerates one failure fewer until it catches up. See `kq quorum status`."

      - alert: KqZooKeeperDisconnected
        expr: kqd_zookeeper_connected == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no ZooKeeper session."
          description: "`kq cluster check` tests each host's access to ZooKeeper."

  - name: kq-resources
    rules:
      - alert: KqLogDirectoryOffline
        expr: kqd_log_dir_online == 0
        labels: {severity: critical}
        annotations:
          summary: "Log directory {{ $labels.dir }} on {{ $labels.instance }} is offline."
          description: "Its replicas stay offline until the disk is repaired and kqd is restarted."

      - alert: KqHealthWarning
        # KqDiskSpaceLow covers disks that are nearly full.
        expr: kqd_health_warnings{kind!="disk_nearly_full"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports the warning {{ $labels.kind }}."
          description: "`kq cluster health` names the broker, the cause and the next command."

      - alert: KqMemoryStateHigh
        expr: kqd_memory_pool_bytes{pool="state"} / kqd_memory_pool_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Producers, groups and transactional IDs take {{ $value | humanizePercentage }} of their memory on {{ $labels.instance }}."
          description: "New ones are refused at 100%. `kq cluster health` names the clients that create them."

      - alert: KqDiskSpaceLow
        expr: kqd_log_dir_free_bytes / kqd_log_dir_capacity_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} free."
          description: "Lower the retention, move partitions or add space."

      - alert: KqDiskAlmostFull
        expr: kqd_log_dir_free_bytes / kqd_log_dir_capacity_bytes < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} free."
          description: "Writes fail when the disk is full. Lower the retention or add space now."

      - alert: KqSlowFsync
        expr: histogram_quantile(0.99, rate(kqd_fsync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            1% of syncs in {{ $labels.dir }} on {{ $labels.instance }} take over {{ $value | humanizeDuration }}.
          description: "A slow disk delays writes with acks=all."

      - alert: KqEventLoopSaturated
        expr: rate(kqd_event_loop_busy_seconds_total[5m]) > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The event loop of {{ $labels.instance }} is {{ $value | humanizePercentage }} busy."
          description: "Requests are queuing. Use larger batches, or spread the leaders over more brokers."

      - alert: KqEventLoopStalls
        expr: increase(kqd_event_loop_stalls_total[5m]) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The event loop of {{ $labels.instance }} often stalls for 100 ms or more."
          description: "Check the host for CPU contention, swapping and a blocked disk."

      - alert: KqFileDescriptorsLow
        expr: process_open_fds{job="kq"} / process_max_fds{job="kq"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: "Raise the limit on open files, or look for clients that leak connections."

      - alert: KqCleanerBacklog
        expr: kqd_cleaner_backlog_seconds > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A compaction on {{ $labels.instance }} has been pending for {{ $value | humanizeDuration }}."
          description: "Compacted topics grow until the cleaner catches up."

  - name: kq-mirrors
    rules:
      - alert: KqMirrorStalled
        expr: >-
          max by (cluster, mirror) (kqd_mirror_contact_age_seconds) > 60
          or sum by (cluster, mirror) (kqd_mirror_stalled_partitions) > 0
          or (sum by (cluster, mirror) (kqd_mirror_lag_records > 0) > 0
          and sum by (cluster, mirror) (rate(kqd_mirror_bytes_total[5m])) == 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Mirror {{ $labels.mirror }} of cluster {{ $labels.cluster }} makes no progress."
          description: "`kq mirror status` shows why. Act before the source's retention deletes the missing records."

      - alert: KqMirrorFailed
        expr: sum by (cluster, mirror) (kqd_mirror_failed_partitions) > 0
        labels: {severity: critical}
        annotations:
          summary: "Mirror {{ $labels.mirror }} of cluster {{ $labels.cluster }} has {{ $value }} failed partitions."
          description: "They are not copied until you resume them. `kq mirror status` shows the reason."

      - alert: KqMirrorProblem
        expr: max by (cluster, mirror) (kqd_mirror_problems) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Mirror {{ $labels.mirror }} of cluster {{ $labels.cluster }} cannot copy topics, groups or ACLs."
          description: "`kq mirror status` shows the reason."

  - name: kq-remote-storage
    rules:
      - alert: KqRemoteStoreFailing
        expr: kqd_remote_store_healthy == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the remote store, for some or all partitions."
          description: >-
            Old records cannot be read, backups fall behind and local disks fill up. `kq cluster health` shows the error.

      - alert: KqRemotePartitionsFailing
        expr: kqd_remote_failing_partitions > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} have remote storage errors."
          description: "`kq topic describe --section remote` shows the error of each."

      - alert: KqRemoteCopyLagGrowing
        expr: kqd_remote_copy_lag_bytes > 10e9 and deriv(kqd_remote_copy_lag_bytes[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize1024 }}B on {{ $labels.instance }} wait for their upload, and the lag is growing."
          description: "Check the bandwidth to the store, and remote.log.manager.copy.max.bytes.per.second."

      # Twice the default of remote.log.backup.max.age.ms.
      - alert: KqBackupTooOld
        expr: kqd_remote_backup_age_seconds > 1200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The backup of {{ $labels.kind }} on {{ $labels.instance }} is {{ $value | humanizeDuration }} old.
          description: "A restore would lose everything since then. `kq cluster health` shows upload errors."

  - name: kq-clients
    rules:
      - alert: KqGroupLagGrowing
        expr: >-
          sum by (cluster, group, topic) (kqd_group_lag) > 10000
          and deriv(sum by (cluster, group, topic) (kqd_group_lag)[10m:1m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            Group {{ $labels.group }} is {{ $value }} records behind on {{ $labels.topic }}, and the lag is growing.
          description: "`kq group describe` shows its members and the lag of each partition."

      - alert: KqGroupBehind
        # A group without members is stopped on purpose more often than not. KqGroupNearRetention covers it.
        expr: >-
          max by (cluster, group, topic) (kqd_group_lag_seconds) > 900
          and on (cluster, group) max by (cluster, group) (kqd_group_members) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}.
          description: "`kq group lag --by partition` shows the age of each partition's oldest unprocessed record."

      - alert: KqGroupNearRetention
        expr: max by (cluster, group, topic) (kqd_group_retention_ratio) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Retention is about to delete records of {{ $labels.topic }} that group {{ $labels.group }} has not processed.
          description: Start or speed up its consumers, raise the topic's retention, or delete a group that is obsolete.

      - alert: KqDeadLettersFailing
        expr: increase(kqd_share_dead_letter_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write the dead letters of a share group."
          description: >-
            The group stops once its record locks are used up. Search server.log for `cannot write dead letters`.

      - alert: KqShareRecordsDropped
        expr: increase(kqd_share_dropped_records_total{reason!="compacted"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A share group on {{ $labels.instance }} has dropped records without a dead letter ({{ $labels.reason }})."
          description: >-
            kqd_share_group_dropped_records_total names the group, and `kq group describe GROUP` counts its records.
            Give it a dead-letter topic, or raise the topic's retention.

      - alert: KqTransactionOpenTooLong
        expr: kqd_oldest_open_transaction_seconds > 1200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}."
          description: >-
            That exceeds the default transaction.max.timeout.ms, and blocks read_committed consumers. See `kq txn list`.

      - alert: KqFailedLogins
        expr: sum by (cluster) (rate(kqd_failed_logins_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} rejects {{ $value | humanize }} logins per second."
          description: "`kq logs --grep failed_login` shows the users and their addresses."

      - alert: KqMetricsOmitted
        expr: kqd_metrics_omitted > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} omits {{ $value }} {{ $labels.kind }} series from its metrics."
          description: "Sums by topic or group are incomplete. Delete the topics or groups that are no longer used."
