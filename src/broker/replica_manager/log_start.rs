//! Log start offsets that differ between replicas (rule 22). A follower deletes only the records that its leader has
//! deleted for a reason that applies to all replicas. It keeps the others under its own retention.

use super::{HostedReplica, ReplicaManager, State};
use crate::broker::context::{Cx, NodeState};
use crate::health::Problem;
use crate::meta::healing::REPORTED_REPLICAS_MAX;
use crate::meta::topic_history::ShortenedStart;
use crate::removal::{LogStart, Retention, StartReason, Trim};
use crate::step::Effect;
use crate::types::{LogId, Offset};
use std::collections::BTreeSet;

/// The logs that have lacked their first records at some time since startup.
#[derive(Debug, Default)]
pub(super) struct ShortenedLogs(BTreeSet<LogId>);

impl ShortenedLogs {
    pub fn forget(&mut self, log: LogId) {
        self.0.remove(&log);
    }
}

impl HostedReplica {
    /// The partition's first offset as this replica has it, if the log is open.
    pub(crate) fn log_start(&self) -> Option<LogStart> {
        let offset = self.open_replica()?.0.log_start();
        Some(match self.start_reason {
            _ if self.remote.settings.is_tiered => LogStart::new(offset, StartReason::Source),
            Some(known) => known.found_at(offset),
            None => LogStart::new(offset, StartReason::EarlierRelease),
        })
    }

    /// The log start offset of the current leader, once that has answered a fetch.
    pub(super) fn leader_start(&self) -> Option<LogStart> {
        let State::Following(follower) = &self.state else { return None };
        self.leader_start.filter(|(epoch, _)| *epoch == follower.epoch).map(|(_, start)| start)
    }

    /// Whether this replica keeps records that its last leader has lacked.
    pub(super) fn has_older_records(&self) -> bool {
        match self.leader_start().zip(self.log_start()) {
            Some((leader, own)) => !leader.lacked_from(own.offset()).is_empty(),
            None => self.start_reason.is_some_and(LogStart::is_before_leader),
        }
    }

    /// The first of the offsets that have left the local log for no reason that applies to all replicas.
    pub(crate) fn lost_from(&self) -> Option<Offset> {
        let lost = self.start_reason?.lacked_from(0);
        if lost.is_empty() { None } else { Some(lost.start) }
    }

    /// `None` unless the log is open.
    fn shortened_start(&self) -> Option<ShortenedStart> {
        let start = self.log_start()?.offset();
        let is_shortened = self.lost_from().is_some() && !self.remote.settings.is_tiered;
        Some(ShortenedStart {
            topic: self.name.topic_id,
            partition: self.name.partition,
            offset: if is_shortened { Some(start) } else { None },
        })
    }

    /// The longest retention among the partition's replicas.
    pub(crate) fn longest_retention(&self, state: &NodeState) -> Retention {
        let own = Retention::of(&self.settings);
        let known = state.image.partition(self.name.topic_id, self.name.partition);
        let Some(known) = known.filter(|known| known.replicas.len() > 1 && own != Retention::UNLIMITED) else {
            return own;
        };
        let others = state.image.other_retentions(&state.file_settings, &self.name.topic, &known.replicas);
        others.into_iter().fold(own, Retention::longest)
    }

    /// The cause and the hint, if this follower and its leader disagree on their first records.
    fn describe_start_difference(&self) -> Option<(String, String)> {
        let State::Following(follower) = &self.state else { return None };
        let leader = self.leader_start()?;
        let own = self.log_start()?;
        let name = self.name.dir_name();
        let (shorter, subject, holder) = if !leader.lacked_from(own.offset()).is_empty() {
            (
                leader,
                format!("it keeps the first records of {name}, which its leader has"),
                format!("broker {}", follower.leader),
            )
        } else if !own.lacked_from(leader.offset()).is_empty() {
            (own, format!("its leader keeps the first records of {name}, which it has"), "this broker".to_owned())
        } else {
            return None;
        };

        let (why, first_step) = match shorter.reason() {
            StartReason::OwnRetention => ("deleted under a shorter retention", "give all brokers the same retention, "),
            _ => ("lost", ""),
        };
        let hint = format!(
            "to copy them back, {first_step}stop {holder}, wait until a replica with the records leads, move the stopped \
             broker's directory {name} out of log.dirs, and start it; to delete them, run `kq topic trim {} -p {} --to {}`",
            self.name.topic,
            self.name.partition,
            shorter.offset()
        );
        Some((format!("{subject} {why}"), hint))
    }
}

impl ReplicaManager {
    pub(crate) fn set_start_reason(&mut self, log: LogId, start: LogStart) {
        if let Some(hosted) = self.replicas.hosted_mut(log) {
            hosted.start_reason = Some(start);
            if hosted.lost_from().is_some() {
                self.shortened.0.insert(log);
            }
        }
    }

    /// The shortened starts that differ from those in the metadata.
    pub(crate) fn unrecorded_starts(&self, state: &NodeState) -> Vec<ShortenedStart> {
        let recorded = state.image.shortened_replicas(state.node);
        let mut logs: BTreeSet<LogId> =
            recorded.filter_map(|(topic, partition)| self.replicas.find(topic, partition)).collect();
        logs.extend(&self.shortened.0);

        let starts = logs.into_iter().filter_map(|log| self.replicas.hosted(log)?.shortened_start());
        starts.filter(|start| !state.image.has_recorded(state.node, start)).take(REPORTED_REPLICAS_MAX).collect()
    }

    /// Deletes what the leader has deleted for all replicas, or takes over its reason for records that are gone already.
    pub(super) fn follow_log_start(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect_mut(log);
        // A response with an error has no log start offset.
        let Some(leader) = hosted.leader_start() else { return };
        let are_kept = hosted.has_older_records();
        if are_kept != hosted.start_reason.is_some_and(LogStart::is_before_leader) {
            cx.out.push(Effect::MarkOlderRecords { log, are_kept });
        }

        let State::Following(follower) = &mut hosted.state else { unreachable!("only a follower has a leader") };
        let explained = leader.agreed().min(follower.start());
        let lacks_reason = hosted.start_reason.is_some_and(|own| own.agreed() < explained);
        if let Some(start) = follower.trim_due() {
            self.trim(cx, log, Trim::of_leader(start, leader));
        } else if lacks_reason {
            self.trim(cx, log, Trim::of_leader(explained, leader));
        }
    }

    pub(crate) fn start_problem(&self, state: &NodeState) -> Option<Problem> {
        let mut found = self.replicas.all_hosted().filter_map(|(_, hosted)| hosted.describe_start_difference());
        let (mut cause, hint) = found.next()?;
        if let others @ 1.. = found.count() {
            cause += &format!("; {others} more partition(s) differ too");
        }
        Some(Problem { node: state.node, kind: "log_start_differs", is_warning: true, cause, hint })
    }
}
