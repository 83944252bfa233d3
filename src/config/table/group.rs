//! Per-group configs (KIP-848, KIP-932, KIP-1071, KIP-1191), and the broker settings that provide their defaults and bounds.

use super::ignore_reasons::{LOOP, STREAMS_ASSIGNOR};
use crate::setting::{Kind, Rule, Setting};
use crate::share_waits::WAIT_MS_MAX;

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(crate) const GROUP: &[Setting] = &[
    Setting::new("consumer.assignment.interval.ms", Kind::Int, Some("1000"), Rule::AtLeast(0), "Minimum time between assignment computations for a consumer group.").cluster_wide(),
    Setting::new("consumer.assignor.offload.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether a consumer group's assignment is computed on a background thread.").cluster_wide().unlisted().ignored(LOOP),
    Setting::new("consumer.heartbeat.interval.ms", Kind::Int, Some("5000"), Rule::AtLeast(1), "How often members of a consumer group send heartbeats.").cluster_wide(),
    Setting::new("consumer.session.timeout.ms", Kind::Int, Some("45000"), Rule::AtLeast(1), "Time without a heartbeat after which a member is removed from a consumer group.").cluster_wide(),
    Setting::new("errors.deadletterqueue.copy.record.enable", Kind::Boolean, Some("false"), Rule::Any, "Whether a dead letter contains the key and value of the original record.").cluster_wide(),
    Setting::new("errors.deadletterqueue.topic.name", Kind::String, Some(""), Rule::Any, "Topic for the records that a share group rejects or that reach the delivery limit; empty for none.").cluster_wide(),
    Setting::new("share.assignment.interval.ms", Kind::Int, Some("1000"), Rule::AtLeast(0), "Minimum time between assignment computations for a share group.").cluster_wide(),
    Setting::new("share.assignor.offload.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether a share group's assignment is computed on a background thread.").cluster_wide().unlisted().ignored(LOOP),
    Setting::new("share.auto.offset.reset", Kind::String, Some("latest"), Rule::OffsetReset, "Where a share group starts reading: earliest, latest or by_duration:PnDTnHnMn.nS.").cluster_wide(),
    Setting::new("share.delivery.count.limit", Kind::Int, Some("5"), Rule::AtLeast(2), "Maximum number of times that a record is delivered to a share group.").cluster_wide(),
    Setting::new("share.delivery.delay.ms", Kind::Long, Some("0"), Rule::Between(0, WAIT_MS_MAX), "How long after it was written a record is first delivered to a share group; 0 for no delay.").cluster_wide().unlisted(),
    Setting::new("share.heartbeat.interval.ms", Kind::Int, Some("5000"), Rule::AtLeast(1), "How often members of a share group send heartbeats.").cluster_wide(),
    Setting::new("share.isolation.level", Kind::String, Some("read_uncommitted"), Rule::OneOf(&["read_committed", "read_uncommitted"]), "Whether a share group reads all records or only those of committed transactions.").cluster_wide(),
    Setting::new("share.ordering", Kind::String, Some("none"), Rule::OneOf(&["none", "key"]), "With key, a share group gets the records of one key one at a time and in order.").cluster_wide().unlisted(),
    Setting::new("share.partition.max.record.locks", Kind::Int, Some("2000"), Rule::AtLeast(100), "Maximum number of locked records per share partition.").cluster_wide(),
    Setting::new("share.record.lock.duration.ms", Kind::Int, Some("30000"), Rule::AtLeast(1000), "How long a delivered record stays locked before it can be delivered again.").cluster_wide(),
    Setting::new("share.renew.acknowledge.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether a member of a share group may renew a record lock.").cluster_wide(),
    Setting::new("share.retry.backoff.max.ms", Kind::Long, Some("900000"), Rule::Between(0, WAIT_MS_MAX), "The wait at which share.retry.backoff.ms stops doubling.").cluster_wide().unlisted(),
    Setting::new("share.retry.backoff.ms", Kind::Long, Some("0"), Rule::Between(0, WAIT_MS_MAX), "How long a record waits after a release or an expired lock, doubling with each delivery; 0 for no wait.").cluster_wide().unlisted(),
    Setting::new("share.session.timeout.ms", Kind::Int, Some("45000"), Rule::AtLeast(1), "Time without a heartbeat after which a member is removed from a share group.").cluster_wide(),
    Setting::new("streams.acceptable.recovery.lag", Kind::Long, Some("10000"), Rule::AtLeast(0), "Changelog lag up to which a member of a streams group counts a task as caught up.").cluster_wide().unlisted(),
    Setting::new("streams.assignment.interval.ms", Kind::Int, Some("1000"), Rule::AtLeast(0), "Minimum time between assignment computations for a streams group.").cluster_wide(),
    Setting::new("streams.assignor.name", Kind::String, None, Rule::OneOf(&["sticky"]), "Task assignor of a streams group.").cluster_wide().ignored(STREAMS_ASSIGNOR),
    Setting::new("streams.assignor.offload.enable", Kind::Boolean, Some("true"), Rule::Any, "Whether the assignments of a streams group are computed on a background thread.").cluster_wide().unlisted().ignored(LOOP),
    Setting::new("streams.heartbeat.interval.ms", Kind::Int, Some("5000"), Rule::AtLeast(1), "How often members of a streams group send heartbeats.").cluster_wide(),
    Setting::new("streams.initial.rebalance.delay.ms", Kind::Int, Some("3000"), Rule::AtLeast(0), "How long a new streams group waits for more members before its first rebalance.").cluster_wide(),
    Setting::new("streams.num.standby.replicas", Kind::Int, Some("0"), Rule::AtLeast(0), "Number of standby replicas per task in a streams group.").cluster_wide(),
    Setting::new("streams.num.warmup.replicas", Kind::Int, Some("2"), Rule::AtLeast(0), "Maximum number of warm-up tasks in a streams group.").cluster_wide().unlisted().ignored(STREAMS_ASSIGNOR),
    Setting::new("streams.rack.aware.assignment.tags", Kind::List, Some(""), Rule::Any, "Client tags that members of a streams group are warned about if they lack them. They do not affect the assignment.").cluster_wide(),
    Setting::new("streams.session.timeout.ms", Kind::Int, Some("45000"), Rule::AtLeast(1), "Time without a heartbeat after which a member is removed from a streams group.").cluster_wide(),
    Setting::new("streams.task.offset.interval.ms", Kind::Int, Some("60000"), Rule::AtLeast(1), "How often members of a streams group report the changelog offsets of their tasks.").cluster_wide().unlisted(),
];

/// Each group config with the broker settings that give its minimum and maximum.
#[rustfmt::skip] // one row per line
pub(crate) const BOUNDS: &[(&str, Option<&str>, Option<&str>)] = &[
    ("consumer.heartbeat.interval.ms", Some("group.consumer.min.heartbeat.interval.ms"), Some("group.consumer.max.heartbeat.interval.ms")),
    ("consumer.session.timeout.ms", Some("group.consumer.min.session.timeout.ms"), Some("group.consumer.max.session.timeout.ms")),
    ("consumer.assignment.interval.ms", Some("group.consumer.min.assignment.interval.ms"), Some("group.consumer.max.assignment.interval.ms")),
    ("share.heartbeat.interval.ms", Some("group.share.min.heartbeat.interval.ms"), Some("group.share.max.heartbeat.interval.ms")),
    ("share.session.timeout.ms", Some("group.share.min.session.timeout.ms"), Some("group.share.max.session.timeout.ms")),
    ("share.record.lock.duration.ms", Some("group.share.min.record.lock.duration.ms"), Some("group.share.max.record.lock.duration.ms")),
    ("share.delivery.count.limit", Some("group.share.min.delivery.count.limit"), Some("group.share.max.delivery.count.limit")),
    ("share.partition.max.record.locks", Some("group.share.min.partition.max.record.locks"), Some("group.share.max.partition.max.record.locks")),
    ("share.assignment.interval.ms", Some("group.share.min.assignment.interval.ms"), Some("group.share.max.assignment.interval.ms")),
    ("streams.heartbeat.interval.ms", Some("group.streams.min.heartbeat.interval.ms"), Some("group.streams.max.heartbeat.interval.ms")),
    ("streams.session.timeout.ms", Some("group.streams.min.session.timeout.ms"), Some("group.streams.max.session.timeout.ms")),
    ("streams.num.standby.replicas", None, Some("group.streams.max.standby.replicas")),
    ("streams.assignment.interval.ms", Some("group.streams.min.assignment.interval.ms"), Some("group.streams.max.assignment.interval.ms")),
    ("streams.task.offset.interval.ms", Some("group.streams.min.task.offset.interval.ms"), None),
    ("streams.num.warmup.replicas", None, Some("group.streams.max.warmup.replicas")),
];

/// The broker setting that provides a group config's default, if any: usually the same name prefixed with `group.`.
pub(crate) fn synonym(name: &str) -> Option<&'static Setting> {
    match name {
        "streams.assignor.name" => super::find("group.streams.assignors"),
        _ => super::find(&format!("group.{name}")),
    }
}
