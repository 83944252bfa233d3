//! One round of a log's repair: asks each source in turn, and decides what follows if none has helped.

use super::serve::{Action, RecopyAnswer, ReplicaCall, ReplicaResult, is_up};
use super::status::{RangeState, log_state};
use super::{Entry, Operation, Outcome, READ_BYTES_MAX, Repairs, Source, repair_call, retry_interval_ms_max, send};
use crate::broker::context::Event;
use crate::broker::replica_manager::damage;
use crate::broker::{Cx, HostedReplica, RemoteLogManager, ReplicaManager, Replicas};
use kq_base::collections::SharedSort;
use kq_base::limits::Backoff;
use kq_base::monitoring::health::DamagedRange;
use kq_base::record::batch;
use kq_base::types::{ErrorCode, LogId, META_LOG, NodeId};
use kq_remote::Mode;
use kq_replica::Epochs;
use kq_step::ScrubCommand;

impl Entry {
    fn has(&self, outcome: Outcome) -> bool {
        self.tried.values().any(|tried| *tried == outcome)
    }

    fn is_exhausted(&self) -> bool {
        !self.has(Outcome::Unavailable)
    }

    /// A source whose placeholder may be copied, because no source that was tried can have the records.
    fn placeholder_source(&self) -> Option<Source> {
        let (source, _) = self.tried.iter().find(|(_, outcome)| **outcome == Outcome::GivenUp)?;
        (self.is_exhausted() && !self.has(Outcome::Mismatch)).then_some(*source)
    }

    /// Whether the range has reached no other replica.
    fn is_unreplicated(&self) -> bool {
        let lacks = |(source, outcome): (&Source, &Outcome)| *source == Source::Bucket || *outcome == Outcome::Behind;
        self.has(Outcome::Behind) && self.tried.iter().all(lacks)
    }

    /// The state after a failed round. An election, or a source's own repair, is given time to change the result.
    fn verdict(&self, cx: &Cx<'_, '_>, is_open: bool) -> RangeState {
        let (state, grace_ms) = if !is_open || !self.is_exhausted() {
            (RangeState::Waiting, retry_interval_ms_max(cx))
        } else if self.has(Outcome::Mismatch) {
            (RangeState::Mismatched, retry_interval_ms_max(cx))
        } else if self.tried.is_empty() {
            (RangeState::NoCopy, 0)
        } else {
            (RangeState::NoCopy, cx.settings.cluster.broker_heartbeat_interval_ms)
        };
        if cx.now.saturating_sub(self.found_at) >= grace_ms { state } else { RangeState::Repairing }
    }
}

impl Repairs {
    /// Starts the next operation of a task that is due, or ends its round.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        remote: &RemoteLogManager,
        log: LogId,
    ) {
        if log == META_LOG || !cx.status.logs_loaded() || cx.status.is_shut_down || replicas.table().is_recopying(log) {
            return self.end_round(cx, replicas.table(), log, false);
        }
        let Some(hosted) = replicas.table().hosted(log) else {
            self.tasks.remove(&log);
            return;
        };
        let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
        let (Some(known), Some((view, _))) = (known, hosted.open_replica()) else {
            return self.end_round(cx, replicas.table(), log, false);
        };
        let mut others: Vec<NodeId> = known.replicas.iter().copied().filter(|id| *id != cx.node).collect();
        others.shared_sort_by_key(|id| !known.isr.contains(id));
        let has_bucket = remote.settings().is_some() && Mode::of(&hosted.remote.settings).is_some();
        let sources: Vec<Source> =
            others.into_iter().map(Source::Replica).chain(has_bucket.then_some(Source::Bucket)).collect();
        let task = self.tasks.get_mut(&log).expect("only a task is due");
        for entry in &mut task.entries {
            let range = entry.range.clone();
            let generation = hosted.generation();
            let untried = sources.iter().copied().find(|source| !entry.tried.contains_key(source));
            if let Some(source) = untried.or_else(|| entry.placeholder_source()) {
                let is_last_resort = untried.is_none();
                entry.tried.insert(source, Outcome::Unavailable);
                self.running.insert(log, Operation::Request);
                let offsets = range.start.max(view.start())..range.end;
                let operation = repair_call(move |repairs, cx, replicas, result| {
                    let hosted = replicas.table().hosted(log).filter(|hosted| hosted.generation() == generation);
                    repairs.on_fetched(cx, hosted, (log, range), source, is_last_resort, result);
                });
                return match source {
                    Source::Bucket => remote.read_for_repair(cx, &hosted.name, offsets, READ_BYTES_MAX, operation),
                    Source::Replica(node) if is_up(cx, node) => {
                        self.peers.push(node, ReplicaCall::new(cx, hosted, Action::Read, offsets), operation)
                    }
                    Source::Replica(_) => cx.complete(operation, Err(ErrorCode::BrokerNotAvailable)),
                };
            }
            if std::mem::take(&mut entry.is_loss_accepted) && entry.is_exhausted() {
                self.running.insert(log, Operation::GiveUp);
                return send(cx, ScrubCommand::GiveUp { log, generation, range });
            }
        }
        let needs_recopy = |leader: &NodeId| {
            let differs = |entry: &Entry| entry.tried.get(&Source::Replica(*leader)) == Some(&Outcome::Mismatch);
            task.entries.iter().all(|entry| entry.is_exhausted() && differs(entry))
        };
        let source = damage::recopy_source(cx, replicas.table(), replicas.dirs(), log);
        if let Some(leader) = source.filter(needs_recopy).filter(|id| is_up(cx, *id)) {
            self.running.insert(log, Operation::Request);
            let operation = repair_call(move |repairs, cx, replicas, result| {
                repairs.on_approval(cx, replicas, log, leader, result)
            });
            return self.peers.push(leader, ReplicaCall::new(cx, hosted, Action::ApproveRecopy, 0..0), operation);
        }
        // The delay lets an operator give up only the range, which keeps the `acks=1` records after it.
        let delay_ms = cx.state.settings.healing.delay_ms.max(retry_interval_ms_max(cx));
        let is_blocking = |entry: &&Entry| entry.is_unreplicated() && cx.now.saturating_sub(entry.found_at) >= delay_ms;
        if let Some(entry) = task.entries.first().filter(is_blocking) {
            replicas.discard_uncommitted(cx, log, entry.range.start);
        }
        // Leadership would rotate for ever among replicas that all lack the same records.
        if task.entries.iter().any(|entry| entry.tried.values().any(|outcome| *outcome != Outcome::Missing)) {
            step_aside(cx, replicas.table(), log);
        }
        self.end_round(cx, replicas.table(), log, true);
    }

    /// `hosted` is `None` if the log was truncated or deleted meanwhile.
    fn on_fetched(
        &mut self,
        cx: &mut Cx<'_, '_>,
        hosted: Option<&HostedReplica>,
        (log, range): (LogId, DamagedRange),
        source: Source,
        is_last_resort: bool,
        result: ReplicaResult,
    ) {
        let is_wanted = self.entry(log, &range).is_some();
        let local =
            hosted.filter(|_| is_wanted).and_then(|hosted| Some((hosted.generation(), hosted.open_replica()?.1)));
        let outcome = match (result, local) {
            (Ok(batches), _) if batches.is_empty() => Outcome::Mismatch,
            (Ok(mut batches), Some((generation, epochs))) => match same_history_bytes(&batches, epochs) {
                Ok(bytes) => {
                    let (is_lost, bytes) = first_run(&batches[..bytes]);
                    if !is_lost || is_last_resort {
                        batches.truncate(bytes);
                        let operation = if is_lost { Operation::CopyPlaceholder } else { Operation::Repair };
                        self.running.insert(log, operation(range.clone(), source));
                        return send(cx, ScrubCommand::Repair { log, generation, range, batches });
                    }
                    Outcome::GivenUp
                }
                Err(outcome) => outcome,
            },
            (Err(ErrorCode::OffsetNotAvailable), _) => Outcome::Behind,
            (Err(ErrorCode::CorruptMessage | ErrorCode::OffsetOutOfRange), _) => Outcome::Missing,
            _ => Outcome::Unavailable,
        };
        self.record(log, &range, source, outcome);
        self.finish(cx.now, log);
    }

    fn on_approval(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        log: LogId,
        leader: NodeId,
        result: ReplicaResult,
    ) {
        self.running.remove(&log);
        match RecopyAnswer::parse(result) {
            Ok(RecopyAnswer::Approved) if self.tasks.contains_key(&log) => replicas.begin_recopy(cx, log, leader),
            Ok(RecopyAnswer::RetryLater) => {}
            _ => return self.end_round(cx, replicas.table(), log, true),
        }
        for entry in self.tasks.get_mut(&log).into_iter().flat_map(|task| &mut task.entries) {
            entry.state = RangeState::Repairing;
            entry.found_at = cx.now;
        }
        self.schedule(log, cx.now.saturating_add(cx.settings.cluster.broker_heartbeat_interval_ms.max(1)));
    }

    /// `is_open`: the log was in a state in which sources could be asked.
    fn end_round(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId, is_open: bool) {
        let Some(task) = self.tasks.get_mut(&log) else { return };
        for entry in &mut task.entries {
            let state = entry.verdict(cx, is_open);
            if std::mem::replace(&mut entry.state, state) != state && state != RangeState::Repairing {
                log_state(cx, replicas, log, &entry.range, state);
            }
            entry.tried.clear();
        }
        let first_ms = (cx.settings.cluster.broker_heartbeat_interval_ms / 4).max(1);
        task.backoff_ms = Backoff::new(first_ms, retry_interval_ms_max(cx)).next_ms(task.backoff_ms);
        let at = cx.now.saturating_add(task.backoff_ms);
        self.schedule(log, at);
    }
}

/// Gives up the leadership of a damaged log, if another replica can take it.
pub(super) fn step_aside(cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
    let has_successor = replicas.leader_at(log, -1).is_ok_and(|leader| leader.isr().len() > 1);
    if has_successor && cx.settings.cluster.is_cluster() {
        // The heartbeat reports the damage, upon which the controller elects an intact ISR member if there is one.
        cx.emit(Event::HeartbeatDue);
    }
}

/// The size of the first batches that have the local leader epoch of their offset. An epoch and an offset identify a
/// batch (KIP-101), so it does not matter whether the source is in sync, or knows that the batch is committed.
fn same_history_bytes(batches: &[u8], epochs: &Epochs) -> Result<usize, Outcome> {
    let mut size = 0;
    for found in batch::batches(batches) {
        let header = found.and_then(|(_, bytes)| batch::check(bytes)).map_err(|_| Outcome::Unavailable)?;
        if ![-1, header.leader_epoch].contains(&epochs.of(header.last_offset())) {
            // Replicas guess the epoch of the empty batches that fill the gaps of a compacted log.
            let outcome = if header.count == 0 { Outcome::Mismatch } else { Outcome::Missing };
            return if size > 0 { Ok(size) } else { Err(outcome) };
        }
        size += header.size();
    }
    if size > 0 { Ok(size) } else { Err(Outcome::Unavailable) }
}

/// Whether the first batch is a placeholder for given-up records, and the size of the leading batches of its kind.
fn first_run(batches: &[u8]) -> (bool, usize) {
    let is_placeholder = |header: &batch::BatchHeader| header.is_control() && !header.has_producer();
    let mut headers = batch::batches(batches).map_while(Result::ok).map(|(header, _)| header).peekable();
    let is_lost = headers.peek().is_some_and(is_placeholder);
    (is_lost, headers.take_while(|header| is_placeholder(header) == is_lost).map(|header| header.size()).sum())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::compact::filler;

    #[test]
    fn placeholders_are_copied_apart_from_records() {
        let real = filler(0, 4, 1);
        let lost = batch::BatchHeader { attributes: 0x20, ..batch::BatchHeader::peek(&real).unwrap() }.to_bytes();
        assert_eq!(first_run(&[&real[..], &real[..], &lost[..]].concat()), (false, 2 * real.len()));
        assert_eq!(first_run(&[&lost[..], &real[..]].concat()), (true, lost.len()));
    }

    #[test]
    fn only_intact_batches_of_the_local_history_are_used() {
        let epochs = Epochs::new(vec![(1, 0), (3, 5)]);
        let same = filler(0, 4, 1);
        let other = filler(5, 9, 2);
        assert_eq!(same_history_bytes(&[&same[..], &other[..]].concat(), &epochs), Ok(same.len()));
        assert_eq!(same_history_bytes(&other, &epochs), Err(Outcome::Mismatch));
        assert_eq!(same_history_bytes(&same[..20], &epochs), Err(Outcome::Unavailable));
    }
}
