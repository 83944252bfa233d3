//! Log start offsets that differ between replicas (rule 22). A follower deletes only the records that its leader has
//! deleted for a reason that applies to all replicas. It keeps the others under its own retention.

use super::cleanup::request_cleanup;
use super::space::full_dir;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::{Cx, Event, NodeState};
use kq_base::event::StorageError;
use kq_base::monitoring::health::Problem;
use kq_base::types::{Epoch, LogId, Offset, promotion_offset};
use kq_log::removal::{LogStart, Retention, StartReason, Trim};
use kq_meta::healing::REPORTED_REPLICAS_MAX;
use kq_meta::topic_history::ShortenedStart;
use kq_step::Effect;
use std::collections::BTreeSet;

/// The log start offsets that a replica knows: its own, its leader's and that of a mirror's source.
#[derive(Debug, Default)]
pub(super) struct LogStarts {
    /// Why the local log starts where it does, once storage has reported that.
    own: Option<LogStart>,
    /// From the last fetch response, with its leader epoch.
    leader: Option<(Epoch, LogStart)>,
    /// As far as this broker has seen it as the leader.
    source: Offset,
}

impl LogStarts {
    pub(crate) fn source(&self) -> Offset {
        self.source
    }

    pub(crate) fn storage_reported(&mut self, start: LogStart) {
        self.own = Some(start);
    }

    /// Returns whether this is the first report in the leader epoch.
    pub(crate) fn leader_reported(&mut self, epoch: Epoch, start: LogStart) -> bool {
        self.leader.replace((epoch, start)).is_none_or(|(earlier, _)| earlier != epoch)
    }

    pub(crate) fn source_reported(&mut self, offset: Offset) {
        self.source = offset;
    }
}

impl HostedReplica {
    /// The partition's first offset as this replica has it, if the log is open.
    pub(crate) fn log_start(&self) -> Option<LogStart> {
        let offset = self.open_replica()?.0.log_start();
        Some(match self.starts.own {
            _ if self.remote.settings.is_tiered => LogStart::new(offset, StartReason::Source),
            Some(known) => known.found_at(offset),
            None => LogStart::new(offset, StartReason::EarlierRelease),
        })
    }

    /// The log start offset of the current leader, once that has answered a fetch.
    pub(super) fn leader_start(&self) -> Option<LogStart> {
        let State::Following(follower) = &self.state else { return None };
        self.starts.leader.filter(|(epoch, _)| *epoch == follower.epoch).map(|(_, start)| start)
    }

    /// Whether this replica keeps records that its last leader has lacked.
    pub(super) fn has_older_records(&self) -> bool {
        match self.leader_start().zip(self.log_start()) {
            Some((leader, own)) => !leader.lacked_from(own.offset()).is_empty(),
            None => self.starts.own.is_some_and(LogStart::is_before_leader),
        }
    }

    /// The first of the offsets that have left the local log for no reason that applies to all replicas.
    pub(crate) fn lost_from(&self) -> Option<Offset> {
        let lost = self.starts.own?.lacked_from(0);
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

/// Advances the log start offset.
pub(crate) fn trim(cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId, trim: Trim) {
    let generation = replicas.expect(log).generation();
    // Save producer state first: a deleted batch may be retried after a power failure.
    save_producers_below(cx, replicas, log, trim.start());
    cx.out.push(Effect::Trim { log, generation, trim });
}

/// Handles the completion of [`Effect::Trim`], or any other change of the log start offset.
pub(crate) fn on_trimmed(
    cx: &mut Cx<'_, '_>,
    replicas: &mut Replicas,
    log: LogId,
    generation: u32,
    result: Result<Offset, StorageError>,
) {
    let Some(hosted) = replicas.in_generation(log, generation) else { return };
    let moved = result.as_ref().ok().copied();
    match (result, &mut hosted.state) {
        (Ok(start), State::Leading(leader)) => {
            leader.trimmed_to(start);
            hosted.waiters.log_start_advanced(cx, &hosted.state);
            let is_awaited = hosted.waiters.awaits_log_start();
            cx.emit(Event::LogStartAdvanced { log, is_awaited });
        }
        (Ok(start), State::Following(follower)) => {
            let before = follower.start();
            follower.trimmed_to(start);
            if follower.start() > before {
                cx.emit(Event::ReplicaChanged(log));
                // The leader may be waiting for the new start offset.
                cx.emit(Event::FollowerChanged(log));
            }
        }
        (Err(_), State::Following(follower)) => follower.trim_failed(),
        (Err(fault), State::Leading(_)) => hosted.waiters.trim_failed(cx, fault.code),
        _ => {}
    }
    if let Some(start) = moved {
        save_producers_below(cx, replicas, log, start);
        // The segments of a tiered log, or on a full disk, do not wait for the next retention pass.
        let is_open = |hosted: &&HostedReplica| matches!(hosted.state, State::Leading(_) | State::Following(_));
        if let Some(hosted) = replicas.hosted(log).filter(is_open)
            && (hosted.remote.settings.is_tiered || full_dir(cx, hosted).is_some())
        {
            request_cleanup(cx, log, hosted);
        }
    }
}

/// Deletes what the leader has deleted for all replicas, or takes over its reason for records that are gone already.
pub(super) fn follow_leader(cx: &mut Cx<'_, '_>, replicas: &mut Replicas, log: LogId) {
    let hosted = replicas.expect_mut(log);
    // A response with an error has no log start offset.
    let Some(leader) = hosted.leader_start() else { return };
    let are_kept = hosted.has_older_records();
    if are_kept != hosted.starts.own.is_some_and(LogStart::is_before_leader) {
        cx.out.push(Effect::StoreOlderRecordsFlag { log, are_kept });
    }

    let State::Following(follower) = &mut hosted.state else { unreachable!("only a follower has a leader") };
    let explained = leader.agreed().min(follower.start());
    let lacks_reason = hosted.starts.own.is_some_and(|own| own.agreed() < explained);
    if let Some(start) = follower.trim_due() {
        trim(cx, replicas, log, Trim::of_leader(start, leader));
    } else if lacks_reason {
        trim(cx, replicas, log, Trim::of_leader(explained, leader));
    }
}

/// Writes a producer snapshot if the records from `start` on are not enough to rebuild the producer state.
fn save_producers_below(cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId, start: Offset) {
    let hosted = replicas.expect(log);
    // A busy log always has an append in progress. Storage writes the snapshot after that.
    let (end, producers, epochs) = match &hosted.state {
        State::Leading(leader) => (leader.end(), leader.producers(), leader.epochs()),
        State::Following(follower) => (follower.end(), follower.producers(), follower.epochs()),
        State::Opening | State::Offline(_) => return,
    };
    // Without the mirrored records, a replay could not tell that an older snapshot has the source's producers.
    let drops_promotion = promotion_offset(epochs.entries()).is_some_and(|offset| offset <= start);
    if drops_promotion || producers.have_sent_below(start) {
        let generation = hosted.generation();
        cx.out.push(Effect::SaveProducers { log, generation, offset: end, bytes: producers.encode() });
    }
}

/// The shortened starts that differ from those in the metadata.
pub(crate) fn unrecorded_starts(state: &NodeState, replicas: &Replicas) -> Vec<ShortenedStart> {
    let recorded = state.image.shortened_replicas(state.node);
    let mut logs: BTreeSet<LogId> = recorded.filter_map(|(topic, partition)| replicas.find(topic, partition)).collect();
    logs.extend(replicas.shortened());

    let starts = logs.into_iter().filter_map(|log| replicas.hosted(log)?.shortened_start());
    starts.filter(|start| !state.image.has_recorded(state.node, start)).take(REPORTED_REPLICAS_MAX).collect()
}

pub(crate) fn start_problem(state: &NodeState, replicas: &Replicas) -> Option<Problem> {
    let mut found = replicas.all_hosted().filter_map(|(_, hosted)| hosted.describe_start_difference());
    let (mut cause, hint) = found.next()?;
    if let others @ 1.. = found.count() {
        cause += &format!("; {others} more partition(s) differ too");
    }
    Some(Problem { node: state.node, kind: "log_start_differs", is_warning: true, cause, hint })
}
