//! [`UsageReporter`]: when this broker last served each topic, and which of those uses the metadata lacks.

use crate::broker::NodeState;
use kq_base::types::{Millis, TopicId};
use kq_meta::Image;
use kq_meta::topic_usage::{COVERED_MS, REPORTED_TOPICS_MAX};
use std::collections::BTreeMap;

/// A connection's uses of a topic are noted at most this often.
pub(crate) const NOTE_INTERVAL_MS: Millis = 1_000;

/// Why a topic may have been used after its last known use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsageGap {
    /// It was not.
    None = 0,
    /// A broker runs a release that records nothing.
    NotRecorded = 1,
    /// The topic, or the record of its use, is younger.
    NotWatched = 2,
    /// A broker has crashed, has left, or has stopped without a controller.
    BrokerFailed = 3,
    /// The broker has restarted since, and the metadata has the time only to within an hour.
    Restarted = 4,
}

/// What this broker knows of a topic's use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KnownUsage {
    pub used_at: Option<Millis>,
    /// There has certainly been no use since then.
    pub idle_since: Millis,
    pub gap: UsageGap,
}

#[derive(Debug, Default)]
pub(crate) struct UsageReporter {
    started_at: Millis,
    used_at: BTreeMap<TopicId, Millis>,
    /// The topics to report, each with the time that the metadata had when it became due.
    due: BTreeMap<TopicId, Option<Millis>>,
}

impl UsageReporter {
    pub(crate) fn start(&mut self, now: Millis) {
        self.started_at = now;
    }

    /// Notes a use. Returns whether it should be reported without waiting for the next regular heartbeat.
    pub(crate) fn note(&mut self, state: &NodeState, topic: TopicId) -> bool {
        let now = state.now;
        let image = &state.image;
        if self.used_at.insert(topic, now).is_none() && self.used_at.len() > 2 * image.topic_count() {
            self.used_at.retain(|id, _| image.topic_by_id(*id).is_some());
        }
        let Some(stored) = image.topic_usage(topic).filter(|stored| stored.is_due(now)) else { return false };
        let is_new = self.due.insert(topic, stored.used_at) != Some(stored.used_at);
        // A standalone node has no regular heartbeats.
        if state.settings.cluster.is_cluster() { is_new && !stored.covers(now) } else { true }
    }

    /// The topics for the next heartbeat. Each is repeated until the metadata shows it.
    pub(crate) fn report(&mut self, image: &Image) -> Vec<TopicId> {
        self.due.retain(|id, seen| image.topic_usage(*id).is_some_and(|stored| stored.used_at == *seen));
        self.due.keys().copied().take(REPORTED_TOPICS_MAX).collect()
    }

    pub(crate) fn has_unrecorded(&self, image: &Image) -> bool {
        let mut uses = self.due.keys().filter_map(|id| self.used_at.get(id).zip(image.topic_usage(*id)));
        uses.any(|(at, stored)| !stored.covers(at.saturating_add(NOTE_INTERVAL_MS)))
    }

    /// Combines the metadata with this broker's memory. Every other broker may know a later use.
    pub(crate) fn known(&self, state: &NodeState, topic: TopicId, name: &str) -> KnownUsage {
        // These are written without a client's connection.
        let is_written = state.image.is_mirrored(name) || state.settings.is_registry_topic(name);
        let own = if is_written { Some(state.now) } else { self.used_at.get(&topic).copied() };
        let Some(stored) = state.image.topic_usage(topic) else {
            return KnownUsage { used_at: own, idle_since: state.now, gap: UsageGap::NotRecorded };
        };
        let used_at = own.max(stored.used_at);
        let before_start = stored.used_at.map(|at| at.saturating_add(COVERED_MS).min(self.started_at));
        let bounds = [
            (Some(stored.since), UsageGap::NotWatched),
            (before_start, UsageGap::Restarted),
            (stored.gap_at, UsageGap::BrokerFailed),
            (used_at.map(|at| at.saturating_add(NOTE_INTERVAL_MS)), UsageGap::None),
        ];
        let (idle_since, gap) = bounds.into_iter().max_by_key(|(at, _)| *at).expect("there are bounds");
        KnownUsage { used_at, idle_since: idle_since.unwrap_or(stored.since), gap }
    }
}
