//! When each topic was last written or read, and since when that is known.
//!
//! A record stands for the uses of the following hour, so a busy topic costs two records an hour. The brokers keep the
//! exact times in memory.

use super::Image;
use super::codec::fields::row;
use kq_base::types::{Millis, TopicId};

/// A broker that registers this reports the topics that its clients use. Any other registration empties the table.
pub(crate) const USAGE_FEATURE: &str = "kq.topic.usage";
/// A broker that registers this has stopped with uses that it could not report.
pub const LOST_USAGE_FEATURE: &str = "kq.topic.usage.lost";

/// How long after `used_at` a topic may have been used without another record.
pub const COVERED_MS: Millis = 3_600_000;
/// The most topics in one report.
pub const REPORTED_TOPICS_MAX: usize = 10_000;

row! {
    struct TopicUsage, enum TopicUsageField {
        /// When the topic was created, restored or failed over, or when all brokers began to report.
        since: Millis => Since("since"),
        used_at: Option<Millis> => UsedAt("used.at"),
        /// Until then, a broker may have served the topic without reporting it.
        gap_at: Option<Millis> => GapAt("gap.at"),
    }
}

impl TopicUsage {
    /// Whether a use at this time needs a record. That is due early, so that a steady use is always covered.
    pub fn is_due(&self, now: Millis) -> bool {
        !self.covers(now.saturating_add(COVERED_MS / 2))
    }

    pub fn covers(&self, time: Millis) -> bool {
        self.used_at.is_some_and(|at| time <= at.saturating_add(COVERED_MS))
    }
}

impl Image {
    /// `None` while the topic's uses are not recorded.
    pub fn topic_usage(&self, topic: TopicId) -> Option<&TopicUsage> {
        self.tables().topic_usage.get(&topic)
    }
}
