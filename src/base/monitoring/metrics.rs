//! The names and help texts of the core's metrics, and the [`Sink`] that receives their samples.

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Counter,
    Gauge,
}

/// A family of series.
#[derive(Debug, PartialEq, Eq)]
pub struct Metric {
    /// The full name, which ends in `_total` for a counter.
    pub name: &'static str,
    pub kind: Kind,
    pub help: &'static str,
}

/// Receives samples. Those of different metrics are interleaved, and each series is reported once in a scrape.
pub trait Sink {
    /// Label values are not escaped, and may be a client's text.
    fn sample(&mut self, metric: &'static Metric, labels: &[(&'static str, &str)], value: f64);
}

/// Declares the metrics, and [`ALL`].
macro_rules! metrics {
    ($($id:ident: $kind:ident $name:literal, $help:literal;)*) => {
        $(pub static $id: Metric = Metric { name: $name, kind: Kind::$kind, help: $help };)*

        /// Every metric of the core.
        pub static ALL: &[&Metric] = &[$(&$id),*];
    };
}

metrics! {
    PARTITIONS: Gauge "kqd_partitions", "Replicas assigned to this broker.";
    LEADERS: Gauge "kqd_leader_partitions", "Partitions that this broker leads.";
    UNDER_REPLICATED: Gauge "kqd_under_replicated_partitions", "Led partitions with a replica outside the ISR.";
    UNDER_MIN_ISR: Gauge "kqd_under_min_isr_partitions", "Led partitions with an ISR below min.insync.replicas.";
    AT_MIN_ISR: Gauge "kqd_at_min_isr_partitions", "Led partitions with an ISR of exactly min.insync.replicas.";
    REASSIGNING: Gauge "kqd_reassigning_partitions", "Led partitions that are being reassigned.";
    PENDING_HANDOVERS: Gauge "kqd_pending_handovers", "Led partitions that wait for a planned change of leader.";
    OFFLINE_REPLICAS: Gauge "kqd_offline_replicas", "Local replicas whose log is offline.";
    DAMAGED_RANGES: Gauge "kqd_damaged_ranges", "Offset ranges of local logs that are damaged.";
    REPAIRED_RANGES: Counter "kqd_repaired_ranges_total", "Damaged ranges that an intact copy has replaced.";
    GIVEN_UP_RANGES: Counter "kqd_given_up_ranges_total", "Damaged ranges whose loss an operator has accepted.";
    REPLICA_LAG: Gauge "kqd_replica_lag_max_records", "Largest lag of a follower in the partitions led here.";
    ISR_SHRINKS: Counter "kqd_isr_shrinks_total", "ISR shrinks of partitions led here.";
    ISR_EXPANSIONS: Counter "kqd_isr_expansions_total", "ISR expansions of partitions led here.";

    ACTIVE_CONTROLLER: Gauge "kqd_active_controller", "Whether this node is the active controller.";
    OFFLINE_PARTITIONS: Gauge "kqd_offline_partitions", "Partitions without a leader; 0 except on the controller.";
    IMBALANCE: Gauge "kqd_preferred_leader_imbalance",
        "Partitions not led by their preferred replica; 0 except on the controller.";
    CLUSTER_TOPICS: Gauge "kqd_cluster_topics", "Topics in the cluster; 0 except on the controller.";
    CLUSTER_PARTITIONS: Gauge "kqd_cluster_partitions", "Partitions in the cluster; 0 except on the controller.";
    ACTIVE_BROKERS: Gauge "kqd_active_brokers", "Unfenced brokers; 0 except on the controller.";
    FENCED_BROKERS: Gauge "kqd_fenced_brokers", "Fenced brokers; 0 except on the controller.";
    LEADER_ELECTIONS: Counter "kqd_leader_elections_total", "Partition leaders elected by this controller.";
    CONTROLLER_ELECTIONS: Counter "kqd_controller_elections_total", "Times this node became the active controller.";

    QUORUM_EPOCH: Gauge "kqd_quorum_epoch", "The quorum's leader epoch, or the controller epoch in ZooKeeper.";
    QUORUM_LEADER: Gauge "kqd_quorum_leader", "Id of the controller known to this node, or -1.";
    QUORUM_LAG: Gauge "kqd_quorum_lag_entries", "Metadata entries that a voter lacks, from the quorum leader.";
    METADATA_OFFSET: Gauge "kqd_metadata_applied_offset", "Index of the last metadata entry applied by this node.";
    ZOOKEEPER_CONNECTED: Gauge "kqd_zookeeper_connected", "Whether this node has a responsive ZooKeeper session.";
    ZOOKEEPER_EXPIRATIONS: Counter "kqd_zookeeper_session_expirations_total", "ZooKeeper sessions that expired.";

    HEALTH_PROBLEMS: Gauge "kqd_health_problems", "Problems that make the cluster unhealthy, by kind.";
    HEALTH_WARNINGS: Gauge "kqd_health_warnings", "Warnings known to this node, by kind.";
    INTERNAL_TOPICS_LACKING_REPLICAS: Gauge "kqd_internal_topics_lacking_replicas",
        "Internal topics with a lower replication factor than the cluster should give them.";
    NO_SPARE_REPLICA: Gauge "kqd_no_spare_replica_partitions",
        "Replicated partitions whose min.insync.replicas requires every replica.";
    CERTIFICATE_EXPIRY: Gauge "kqd_certificate_expiry_timestamp_seconds",
        "When a certificate of this node or of its CAs expires, by subject.";
    MEMORY_LIMIT: Gauge "kqd_memory_limit_bytes", "The lowest limit of the cgroup, the machine and the settings.";
    MEMORY_POOL: Gauge "kqd_memory_pool_bytes", "Memory in use, by pool. The state includes the room for a failover.";
    MEMORY_POOL_LIMIT: Gauge "kqd_memory_pool_limit_bytes", "The bound of each pool.";
    MEMORY_STATE: Gauge "kqd_memory_state_bytes", "Estimated memory of the state that a start loads again, by kind.";
    DIR_SYNCED_AGE: Gauge "kqd_log_dir_synced_age_seconds", "Time since a log directory completed a synced write.";

    TOPIC_BYTES_IN: Counter "kqd_topic_bytes_in_total", "Bytes appended as the leader, by topic.";
    TOPIC_RECORDS_IN: Counter "kqd_topic_records_in_total", "Records appended as the leader, by topic.";
    TOPIC_BYTES_OUT: Counter "kqd_topic_bytes_out_total", "Record bytes sent to consumers, by topic.";
    REPLICATION_BYTES_IN: Counter "kqd_replication_bytes_in_total", "Record bytes fetched from leaders.";
    REPLICATION_BYTES_OUT: Counter "kqd_replication_bytes_out_total", "Record bytes sent to followers.";
    REQUEST_ERRORS: Counter "kqd_request_errors_total", "Error codes in responses, by API and code.";

    GROUPS: Gauge "kqd_groups", "Groups coordinated here, by state.";
    GROUP_MEMBERS: Gauge "kqd_group_members", "Members of a group coordinated here.";
    GROUP_LAG: Gauge "kqd_group_lag", "Records that a group has not committed, summed over a topic.";
    GROUP_LAG_TIME: Gauge "kqd_group_lag_seconds", "Age of the oldest record of a topic that a group has not processed.";
    GROUP_RETENTION: Gauge "kqd_group_retention_ratio",
        "How close retention is to the oldest record that a group has not processed; at 1 it may be deleted.";
    GROUP_REBALANCES: Counter "kqd_group_rebalances_total", "Rebalances of the groups coordinated here.";

    STREAMS_GROUP_TASKS: Gauge "kqd_streams_group_tasks", "Tasks of a streams group coordinated here, by state.";
    STREAMS_GROUPS_ENABLED: Gauge "kqd_streams_groups_enabled", "Whether the cluster has enabled streams groups.";

    SHARE_GROUP_LAG: Gauge "kqd_share_group_lag",
        "Records that a share group has not completed, summed over a topic's partitions led here.";
    SHARE_WAITING: Gauge "kqd_share_group_waiting_records", "The part of a share group's lag that waits, by reason.";
    SHARE_KEY_BACKLOG: Gauge "kqd_share_group_key_backlog_max", "The most records that wait behind one key.";
    SHARE_PAUSED: Gauge "kqd_share_group_paused_partitions", "Partitions that are at the limit of waiting records.";
    SHARE_GROUPS_WITH_WAITS: Gauge "kqd_share_groups_with_waits", "Groups with a back-off, a delay or key order.";
    SHARE_ACKNOWLEDGED: Counter "kqd_share_acknowledged_records_total", "Acknowledged share group records, by type.";
    SHARE_EXPIRED_LOCKS: Counter "kqd_share_expired_locks_total", "Records whose acquisition lock expired.";
    SHARE_SESSIONS: Gauge "kqd_share_sessions", "Open share sessions.";
    SHARE_PARTITIONS: Gauge "kqd_share_partitions", "Share-partitions whose state this broker holds as their leader.";
    SHARE_DROPPED: Counter "kqd_share_dropped_records_total", "Unprocessed records without a dead letter, by reason.";
    SHARE_GROUP_DROPPED: Counter "kqd_share_group_dropped_records_total",
        "Unprocessed records without a dead letter, by share group and topic.";
    SHARE_DEAD_LETTERS: Counter "kqd_share_dead_letters_total", "Records written to dead-letter topics.";
    SHARE_DEAD_LETTER_FAILURES: Counter "kqd_share_dead_letter_failures_total", "Failed writes of dead letters.";

    OPEN_TRANSACTIONS: Gauge "kqd_open_transactions", "Unfinished transactions coordinated here.";
    OLDEST_TRANSACTION: Gauge "kqd_oldest_open_transaction_seconds", "Age of the oldest unfinished transaction.";

    MIRROR_BYTES: Counter "kqd_mirror_bytes_total", "Record bytes that this broker has copied from a mirror's source.";
    MIRROR_PARTITIONS: Gauge "kqd_mirror_partitions", "Partitions led here that a mirror writes.";
    MIRROR_FAILED: Gauge "kqd_mirror_failed_partitions", "Mirrored partitions led here that have failed.";
    MIRROR_STALLED: Gauge "kqd_mirror_stalled_partitions",
        "Mirrored partitions led here that lag, are not paused, and have made no progress for a minute.";
    MIRROR_LAG: Gauge "kqd_mirror_lag_records", "Offsets that the partitions copied here are behind their source.";
    MIRROR_LAG_TIME: Gauge "kqd_mirror_lag_seconds", "How far the slowest partition copied here is behind in time.";
    MIRROR_CONTACT_AGE: Gauge "kqd_mirror_contact_age_seconds",
        "The longest time that the source has not answered for a partition copied here.";
    MIRROR_PROBLEMS: Gauge "kqd_mirror_problems",
        "Reasons why a mirror cannot copy topics, settings, groups or ACLs; 0 except on the controller.";
    REVERSED_TOPICS: Gauge "kqd_reversed_topics", "Topics that are fenced, or whose mirror has been reversed.";
    ADOPTED_TOPICS: Gauge "kqd_adopted_topics", "Tiered topics of another cluster that were restored in place.";
    COMMIT_SETS: Gauge "kqd_commit_sets", "Partitions in which one in-sync replica need not have flushed a committed record.";
    TABLE_ROWS: Gauge "kqd_table_rows", "Entries of mirrors, tiered storage and delegation tokens in the metadata.";

    GUARD_RAILS: Gauge "kqd_guard_rails", "Topic policy settings, and topics with deletion.protection.enable.";
    FAILED_LOGINS: Counter "kqd_failed_logins_total", "Failed SASL logins.";
    DENIALS: Counter "kqd_authorization_denials_total", "Operations denied by the authorizer.";
    THROTTLED_REQUESTS: Counter "kqd_throttled_requests_total", "Requests throttled by a client quota, by API.";
    THROTTLE_TIME: Counter "kqd_throttle_seconds_total", "Delay imposed by client quotas, by API.";

    CLEANER_BACKLOG_LOGS: Gauge "kqd_cleaner_backlog_logs", "Logs whose compaction is queued or running.";
    CLEANER_BACKLOG_AGE: Gauge "kqd_cleaner_backlog_seconds", "Age of the oldest queued or running compaction.";
    CLEANER_DIRTY_BYTES: Gauge "kqd_cleaner_dirty_bytes", "Bytes in closed segments that have not been compacted.";
    SCRUB_BYTES: Counter "kqd_scrub_bytes_total", "Bytes that were checked for damage.";
    SCRUB_COMPLETED: Gauge "kqd_scrub_completed_timestamp_seconds", "When the last scrub of all logs ended, or 0.";
    WRITE_AHEAD_BYTES: Gauge "kqd_write_ahead_bytes", "Bytes of the write-ahead log that wait for a checkpoint.";
    WRITE_AHEAD_BYPASSED: Counter "kqd_write_ahead_bypassed_total", "Appends that were synced while the write-ahead log was bypassed.";
    WRITE_AHEAD_OVERFLOWS: Counter "kqd_write_ahead_overflows_total", "Small appends that found no room in the write-ahead log.";

    REMOTE_HEALTHY: Gauge "kqd_remote_store_healthy", "Whether the remote store answers and no partition's task fails.";
    REMOTE_FAILING: Gauge "kqd_remote_failing_partitions", "Partitions whose work on the remote store fails.";
    REMOTE_REQUESTS: Counter "kqd_remote_requests_total",
        "Requests to the remote store, by operation.";
    REMOTE_ERRORS: Counter "kqd_remote_errors_total", "Failures of work on the remote store, by operation.";
    REMOTE_BYTES: Counter "kqd_remote_bytes_total",
        "Record bytes copied to or read from the remote store, by operation.";
    REMOTE_COPY_LAG_BYTES: Gauge "kqd_remote_copy_lag_bytes", "Bytes in closed segments that are not uploaded.";
    REMOTE_COPY_LAG_SEGMENTS: Gauge "kqd_remote_copy_lag_segments", "Closed segments that are not uploaded.";
    REMOTE_DELETE_LAG_BYTES: Gauge "kqd_remote_delete_lag_bytes", "Bytes in expired remote segments that still exist.";
    REMOTE_DELETE_LAG_SEGMENTS: Gauge "kqd_remote_delete_lag_segments", "Expired remote segments that still exist.";
    REMOTE_SIZE: Gauge "kqd_remote_log_size_bytes", "Record bytes in the remote store, of the partitions led here.";
    REMOTE_SEGMENTS: Gauge "kqd_remote_log_segments", "Remote segments of the partitions led here.";
    REMOTE_BACKUP_AGE: Gauge "kqd_remote_backup_age_seconds",
        "Age of the oldest change that is not in the remote store yet, by kind.";

    SERIES_OMITTED: Gauge "kqd_metrics_omitted", "Topics or groups that this scrape omits because of a limit.";
}
