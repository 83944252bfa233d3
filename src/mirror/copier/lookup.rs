//! A copier's questions to the source: who leads a partition, and where a log starts.

use super::Copier;
use crate::client::Cluster;
use crate::mirror::Cx;
use crate::mirror::offsets::{Bound, OffsetsCall};
use crate::mirror::partition::Copy;
use crate::mirror::source::{Purpose, Source};
use crate::mirror::task::Plan;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{Epoch, ErrorCode, Millis, NodeId, TopicId};
use std::collections::BTreeSet;

/// The pause between two Metadata requests, and after one that has failed.
const PAUSE_MS: Millis = 100;
const BACKOFF_MS: Millis = 500;
/// Every so many requests go to another broker, in case one has outdated metadata.
const REQUESTS_PER_BROKER: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Lookup {
    leaders_at: Option<Millis>,
    not_before: Millis,
    requests: u32,
    wants_starts: bool,
    starts: Option<OffsetsCall>,
}

impl Lookup {
    pub(crate) fn want_leaders(&mut self, at: Millis) {
        self.leaders_at = Some(self.leaders_at.map_or(at, |earlier| earlier.min(at)));
    }

    /// Schedules what a partition needs before its next fetch.
    pub(crate) fn want_for(&mut self, copy: &Copy) {
        self.wants_starts |= copy.needs_start;
        if copy.source_leader.is_none() {
            self.want_leaders(copy.retry_at);
        }
    }
}

impl Copier {
    pub(super) fn poll_lookups(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        // Only a pinned cluster is copied from.
        if source.cluster_id.is_some()
            && self.lookup.leaders_at.is_some_and(|at| cx.is_due(at.max(self.lookup.not_before)))
        {
            self.poll_leaders(cx, source, plan);
        }
        if self.lookup.starts.is_none() && std::mem::take(&mut self.lookup.wants_starts) {
            let refused = self.copies.values().filter(|copy| copy.needs_start);
            let wanted = refused.filter_map(|copy| Some((copy.source_leader?, copy.topic.to_string(), copy.index)));
            self.lookup.starts = Some(OffsetsCall::new(Bound::Start, wanted));
        }
        let Some(starts) = self.lookup.starts.as_mut().and_then(|call| call.poll(cx, source, Purpose::Lookup)) else {
            return;
        };
        self.lookup.starts = None;
        cx.wake_at(cx.now);
        for ((name, index), start) in starts {
            let log = plan.topics.get(&name).and_then(|topic| cx.replicas.table().find(topic.id, index));
            let Some((log, Ok(leader))) = log.map(|log| (log, cx.replicas.table().leader_at(log, -1))) else {
                continue;
            };
            let Some(copy) = self.copies.get_mut(&log).filter(|copy| copy.needs_start) else { continue };
            let source_leader = copy.source_leader;
            match start {
                Ok(start) => {
                    let end = leader.end();
                    copy.on_start(cx.now, start, end);
                    if end == 0 && start > 0 {
                        let line = LogMessage::new("a copy begins after the records that its source has deleted");
                        let line = line.field("mirror", &plan.name).field("topic", &name).field("partition", index);
                        cx.base.log(Level::Info, line.field("from", 0).field("to", start - 1).finish());
                    }
                }
                Err(why) => copy.interrupt(cx.now + BACKOFF_MS, Some(why)),
            }
            self.lookup.want_for(copy);
            self.mark_changed(log, source_leader);
        }
    }

    fn poll_leaders(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        let lacks_leader = |copy: &Copy| copy.is_active() && copy.source_leader.is_none();
        let names = || {
            let names: BTreeSet<&str> =
                self.copies.values().filter(|copy| lacks_leader(copy)).map(|copy| &*copy.topic).collect();
            Some(names.into_iter().map(str::to_owned).collect())
        };
        let Some(cluster) = source.metadata(cx, Purpose::Lookup, names) else { return };
        self.lookup.leaders_at = None;
        self.lookup.not_before = cx.now + if cluster.is_ok() { PAUSE_MS } else { BACKOFF_MS };
        self.lookup.requests = self.lookup.requests.wrapping_add(1);
        if self.lookup.requests.is_multiple_of(REQUESTS_PER_BROKER) {
            source.switch_broker(cx, Purpose::Lookup);
        }
        for (log, copy) in self.copies.iter_mut().filter(|(_, copy)| lacks_leader(copy)) {
            // A partition may have lost its leader after the request was sent.
            let is_answered = cluster.as_ref().map_or(true, |cluster| cluster.topics.contains_key(&*copy.topic));
            if is_answered && copy.retry_at <= cx.now {
                let pinned = plan.topics.get(&*copy.topic).map(|topic| topic.source_id).unwrap_or_default();
                match cluster.as_ref().map_err(String::clone).and_then(|cluster| leader_of(cluster, copy, pinned)) {
                    Ok(leader) => {
                        copy.source_leader = Some(leader);
                        self.fetchers.get_or_insert_default(leader.0).mark_changed(*log);
                    }
                    Err(why) => copy.interrupt(cx.now + BACKOFF_MS, Some(why)),
                }
            }
            self.lookup.want_for(copy);
        }
        cx.wake_at(cx.now);
    }
}

fn leader_of(cluster: &Cluster, copy: &Copy, pinned: TopicId) -> Result<(NodeId, Epoch), String> {
    let unavailable = |code: ErrorCode| format!("the source has no leader for this partition: {code}");
    let leader = cluster.leader(&copy.topic, copy.index).map_err(unavailable)?;
    let topic = &cluster.topics[&*copy.topic];
    if !pinned.is_zero() && topic.id != pinned {
        return Err("the source's topic has another id".to_owned());
    }
    let at = topic.partitions.binary_search_by_key(&copy.index, |partition| partition.index);
    Ok((leader.id, at.map_or(-1, |at| topic.partitions[at].leader_epoch)))
}
