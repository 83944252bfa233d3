//! Drives the replicated metadata log (Raft or ZooKeeper): proposes the controller's records, passes on incoming
//! messages, and applies committed entries to this node.

use super::voters::SESSION_TIMEOUT_DIVISOR;
use super::{Broker, HostedPartition, META_LOG, StartupState};
use crate::error::ErrorCode;
use crate::event::{DisconnectReason, Effect, Opened, StorageError, ZkEvent};
use crate::meta::quorum::{
    BadMessage, Entry, Index, Quorum, QuorumConfig, QuorumStatus, Ready, Restored, SnapshotData, Term, Write,
};
use crate::meta::zookeeper;
use crate::meta::zookeeper::{ZkMetadataLog, ZkMetadataLogConfig};
use crate::meta::{self, Image, MetaLog, Refusal, Reply, record::BadRecord, record::Record};
use crate::purgatory::{PartitionStatus, Token, Waiting};
use crate::types::{LogId, Millis, NodeId, Offset, Partition, TopicId, Uuid};
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};

/// Number of leader heartbeats per election timeout. Each one wakes every node.
const HEARTBEATS_PER_TIMEOUT: i64 = 3;

/// The metadata log and this node's progress in it.
#[derive(Debug, Default)]
pub(super) struct Metadata {
    pub generation: u32,
    pub fault: Option<StorageError>,
    pub seed: u64,
    /// The operator has accepted the remains of a damaged log.
    pub accept_damaged: bool,
    /// `None` while the local log is not open or is offline.
    pub log: Option<MetaLog>,
    /// The offset of the next batch.
    pub end: Offset,
    /// End offsets and marks of batches that are not flushed yet.
    pub writing: VecDeque<(Offset, u64)>,
    /// Bytes since the last snapshot.
    pub bytes: i64,
    /// No snapshot starts before this time: the last one ran out of space, but small entries may still fit.
    pub snapshot_not_before: Millis,
    /// The last snapshot backoff; reset to 0 by a successful snapshot.
    pub snapshot_backoff_ms: Millis,
    /// The mark and offset of the snapshot being written. The log is then trimmed to that offset.
    pub snapshot: Option<(u64, Offset)>,
    /// Committed entries that have not been applied yet.
    backlog: VecDeque<CommittedItem>,
    /// The last entry that was queued or applied.
    last_queued: Index,
    /// The last entry applied to the image.
    applied: Index,
    /// The term in which the local controller is active.
    active: Option<Term>,
    /// Index and term of the controller's batch in flight.
    in_flight: Option<(Index, Term)>,
    outbox: Vec<(NodeId, Vec<u8>)>,
    /// Quorum nodes that refused the last connection attempt.
    refused: BTreeSet<NodeId>,
}

impl Metadata {
    pub fn new(seed: u64) -> Self {
        Metadata { seed, ..Metadata::default() }
    }
}

#[derive(Debug)]
enum CommittedItem {
    Snapshot(SnapshotData),
    Entry(Entry),
}

impl Broker {
    /// Whether this node is the active controller: it leads the quorum and has applied all earlier entries.
    pub fn is_controller(&self) -> bool {
        // A standalone node has no other controller, whatever the state of its metadata log.
        self.meta.active.is_some() || !self.settings.cluster.is_cluster()
    }

    /// The known quorum leader, which may not be active as the controller yet.
    pub fn controller(&self) -> Option<NodeId> {
        let log = self.meta.log.as_ref()?;
        if log.is_alone() { Some(self.node) } else { log.leader() }
    }

    /// Number of unclean leader elections by the local controller since startup.
    pub fn unclean_elections(&self) -> u64 {
        self.controller.unclean_elections
    }

    /// The embedded quorum, if there is one and its log is open.
    pub(super) fn quorum_mut(&mut self) -> Option<&mut Quorum> {
        self.meta.log.as_mut().and_then(MetaLog::quorum)
    }

    /// The state of the quorum's members; `None` while the metadata log is not open.
    pub fn quorum_status(&self) -> Option<QuorumStatus> {
        self.meta.log.as_ref().map(MetaLog::status)
    }

    /// The index of the next metadata entry to apply.
    pub fn metadata_end(&self) -> Offset {
        self.meta.applied as Offset + 1
    }

    /// Handles a Raft message from another node.
    ///
    /// # Errors
    /// The message is not valid for this quorum.
    pub fn on_quorum_message(
        &mut self,
        now: Millis,
        bytes: &[u8],
        out: &mut Vec<Effect<'_>>,
    ) -> Result<(), BadMessage> {
        if let Some(quorum) = self.quorum_mut() {
            let from = quorum.receive(now, bytes)?;
            self.meta.refused.retain(|id| Some(*id) != from);
            self.drive_quorum(now, out);
        }
        Ok(())
    }

    /// Handles a lost or failed connection to another quorum node.
    pub fn on_quorum_disconnect(
        &mut self,
        now: Millis,
        node: NodeId,
        loss: DisconnectReason,
        out: &mut Vec<Effect<'_>>,
    ) {
        match loss {
            DisconnectReason::Refused => self.meta.refused.insert(node),
            DisconnectReason::Broken | DisconnectReason::Unreached => self.meta.refused.remove(&node),
        };
        if let Some(quorum) = self.quorum_mut() {
            quorum.unreachable(node, loss);
            self.drive_quorum(now, out);
        }
        self.voter_lost(node, out);
    }

    /// Transfers quorum leadership to another node before shutdown.
    pub fn hand_over_quorum(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if let Some(log) = &mut self.meta.log {
            log.hand_over();
            self.drive_quorum(now, out);
        }
    }

    /// Handles an event from ZooKeeper.
    pub fn on_zookeeper_event(&mut self, now: Millis, heard: ZkEvent, out: &mut Vec<Effect<'_>>) {
        if let Some(ensemble) = self.meta.log.as_mut().and_then(MetaLog::ensemble) {
            ensemble.handle_event(now, heard);
            self.drive_quorum(now, out);
        }
    }

    /// Takes the pending messages to other quorum nodes.
    pub fn take_quorum_messages(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        std::mem::take(&mut self.meta.outbox)
    }

    pub(super) fn quorum_deadline(&self) -> Option<Millis> {
        self.meta.log.as_ref()?.deadline()
    }

    pub(super) fn tick_quorum(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.controller.deadline().is_some_and(|at| at <= now) {
            self.controller.tick(now);
            self.drive_quorum(now, out);
        }
        let notes = self.controller.take_notes();
        out.extend(notes.into_iter().map(|(level, message)| Effect::Note { level, message }));
        let waits = self.voter_changes.deadline().is_some_and(|at| at <= now);
        let Some(log) = &mut self.meta.log else { return };
        if waits || log.deadline().is_some_and(|at| at <= now) {
            log.tick(now);
            self.drive_quorum(now, out);
        }
    }

    /// Creates the ZooKeeper-backed metadata log.
    pub(super) fn open_zookeeper_log(&self, now: Millis) -> ZkMetadataLog {
        let listener = |(listener, at): (&crate::config::Listener, &super::Endpoint)| zookeeper::Endpoint {
            name: listener.name.clone(),
            protocol: listener.protocol.name().to_owned(),
            host: at.host.clone(),
            port: at.port,
        };
        let endpoints = self.settings.listeners.iter().zip(&self.endpoints).map(listener).collect();
        ZkMetadataLog::new(ZkMetadataLogConfig { node: self.node, endpoints, rack: self.settings.rack.clone() }, now)
    }

    /// Builds the initial image from the first complete read of ZooKeeper.
    fn load_image_from_zookeeper(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let read = self.meta.backlog.drain(..).try_for_each(|decided| {
            let (index, data) = match &decided {
                CommittedItem::Snapshot(snapshot) => (snapshot.index, &snapshot.data),
                CommittedItem::Entry(entry) => (entry.index, &entry.data),
            };
            if matches!(decided, CommittedItem::Snapshot(_)) {
                self.image = Image::default();
            }
            self.meta.applied = index;
            meta::record::decode_log(data).map(|records| records.iter().for_each(|record| self.image.replay(record)))
        });
        match read {
            Ok(()) => {
                // The controller's address comes from its broker registration.
                self.peer_addresses.brokers_changed();
                self.open_logs(now, out);
            }
            Err(e) => out.push(Effect::Fatal { reason: format!("cannot read the metadata in ZooKeeper: {e}") }),
        }
    }

    /// Restores the quorum from the contents of the metadata log.
    pub(super) fn open_quorum(&self, now: Millis, opened: &Opened) -> Result<(Quorum, Restored), BadRecord> {
        let cluster = &self.file_settings.cluster;
        let election_ms = cluster.quorum_fetch_timeout_ms.max(HEARTBEATS_PER_TIMEOUT);
        let config = QuorumConfig {
            node: self.node,
            cluster: Uuid::from_text(&self.cluster_id).unwrap_or_default(),
            directory: self.dirs.metadata_dir_id(),
            damaged: opened.damaged,
            again: self.start != StartupState::Metadata,
            accepted: self.meta.accept_damaged,
            address: cluster.controller_address.clone().filter(|_| cluster.roles.controller),
            founders: cluster.founders(self.node),
            servers: self.bootstrap_servers().into_keys().collect(),
            alone: !cluster.is_cluster(),
            joins: cluster.quorum_auto_join,
            election_ms,
            heartbeat_ms: election_ms / HEARTBEATS_PER_TIMEOUT,
            seed: self.meta.seed,
        };
        Quorum::open(config, now, &opened.content)
    }

    /// Builds the initial image from the entries known to be committed.
    pub(super) fn load_image(&mut self, restored: &Restored) -> Result<(), BadRecord> {
        if let Some(snapshot) = &restored.snapshot {
            self.meta.last_queued = snapshot.index;
            meta::record::decode_log(&snapshot.data)?.iter().for_each(|record| self.image.replay(record));
        }
        for entry in &restored.entries {
            self.meta.last_queued = entry.index;
            meta::record::decode_log(&entry.data)?.iter().for_each(|record| self.image.replay(record));
        }
        self.meta.applied = self.meta.last_queued;
        Ok(())
    }

    /// Queues the contents of a reopened log to be applied.
    pub(super) fn queue_restored(&mut self, restored: Restored) {
        self.queue_committed(restored.snapshot, restored.entries);
    }

    /// Whether the local controller can process a command. A single-voter quorum elects itself on demand.
    pub fn ensure_controller_active(&mut self, out: &mut Vec<Effect<'_>>) -> bool {
        if self.meta.active.is_none()
            && let Some(quorum) = self.meta.log.as_mut().and_then(MetaLog::quorum).filter(|quorum| quorum.is_alone())
        {
            quorum.campaign();
            self.update_controller_state(out);
        }
        self.meta.active.is_some()
    }

    /// The image to validate changes against. On the active controller it includes uncommitted changes.
    pub fn latest_image(&self) -> &Image {
        if self.meta.active.is_some() { self.controller.state() } else { &self.image }
    }

    /// Runs the quorum until it has no more work.
    pub(super) fn drive_quorum(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        loop {
            self.update_controller_state(out);
            self.propose_controller_batch(now, out);
            let Some(ready) = self.meta.log.as_mut().and_then(|log| log.ready(now)) else { break };
            let Ready { journal, messages, asks, answers, snapshot, committed, confirmed } = ready;
            if let Some(write) = journal {
                self.write_journal(write, out);
            }
            self.meta.outbox.extend(messages);
            self.observers.enqueue(asks, answers);
            // Queued because this is reentrant: a reply callback may submit a command while an entry is being applied.
            self.queue_committed(snapshot, committed);
            self.apply_committed(out);
            self.on_leadership_confirmed(confirmed, out);
        }
        self.snapshot_if_due(now, out);
        self.poll_voters(now, out);
        self.poll_zookeeper(now, out);
        let notes = self.meta.log.as_mut().map(MetaLog::take_notes).unwrap_or_default();
        out.extend(notes.into_iter().map(|(level, message)| Effect::Note { level, message }));
    }

    /// Emits pending ZooKeeper requests and handles changes in its state.
    fn poll_zookeeper(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let Some(MetaLog::Ensemble(ensemble)) = &mut self.meta.log else { return };
        if self.meta.active.is_some() {
            ensemble.watch_brokers(self.image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id));
        }
        let gone = ensemble.take_gone();
        out.extend(ensemble.take_requests().into_iter().map(Effect::Ensemble));
        let (loaded, broken) = (ensemble.is_loaded(), ensemble.broken().map(str::to_owned));
        if let Some(why) = broken {
            let message = format!("cannot read the metadata in ZooKeeper: {why}");
            return match self.start {
                StartupState::Metadata => out.push(Effect::Fatal { reason: message }),
                _ => self.metadata_failed(StorageError::new(message), out),
            };
        }
        if loaded && self.start == StartupState::Metadata {
            self.load_image_from_zookeeper(now, out);
        }
        for id in gone {
            self.report_broker_disconnect(now, id, DisconnectReason::Broken, out);
        }
    }

    /// Enters the controller election in ZooKeeper, once all logs are open.
    pub(super) fn enter_controller_election(&mut self) {
        if let Some(ensemble) = self.meta.log.as_mut().and_then(MetaLog::ensemble) {
            ensemble.become_candidate();
        }
    }

    fn queue_committed(&mut self, snapshot: Option<SnapshotData>, entries: Vec<Entry>) {
        if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.index > self.meta.last_queued) {
            self.meta.last_queued = snapshot.index;
            self.meta.backlog.push_back(CommittedItem::Snapshot(snapshot));
        }
        for entry in entries {
            if entry.index > self.meta.last_queued {
                assert_eq!(entry.index, self.meta.last_queued + 1, "committed entries are contiguous");
                self.meta.last_queued = entry.index;
                self.meta.backlog.push_back(CommittedItem::Entry(entry));
            }
        }
    }

    /// Keeps the controller active while this node leads and has applied all earlier entries.
    fn update_controller_state(&mut self, out: &mut Vec<Effect<'_>>) {
        let leads = self.meta.log.as_ref().and_then(MetaLog::active);
        if self.meta.active == leads {
            return;
        }
        if matches!(self.start, StartupState::Metadata | StartupState::Logs(_))
            && let Some(MetaLog::Quorum(quorum)) = &mut self.meta.log
        {
            // The controller cannot be active until the logs are open, which may take a long time.
            quorum.hand_over_in_time();
        }
        let hands_over = matches!(&self.meta.log, Some(MetaLog::Quorum(quorum)) if quorum.is_handing_over());
        if self.meta.active.is_none() && hands_over {
            // Its proposals would be rejected.
            return;
        }
        self.deactivate_controller(out);
        if self.meta.active.is_none() && self.meta.backlog.is_empty() {
            self.meta.active = leads;
            if leads.is_some() {
                self.controller.activate(self.now, self.image.clone(), self.metadata_end());
                if self.meta.accept_damaged {
                    self.controller.skip_producer_ids(self.node);
                }
                for id in &self.meta.refused {
                    self.controller.broker_gone(self.now, *id, DisconnectReason::Refused);
                }
            }
        }
    }

    /// Discards the controller's uncommitted state and fails or redirects its pending commands. The next leader may
    /// still commit records that were already proposed.
    pub(super) fn deactivate_controller(&mut self, out: &mut Vec<Effect<'_>>) {
        self.meta.active = None;
        self.meta.in_flight = None;
        self.abort_leadership_checks(out);
        for token in self.controller.deactivate() {
            let Some(Waiting::Meta(then)) = self.purgatory.take(token) else { continue };
            match self.take_submitted_request(token) {
                // Clients treat NOT_CONTROLLER as final, so forward the request to the next controller.
                Some(frame) => out.push(frame.redispatch()),
                None => {
                    let reply = self.inactive_controller_reply();
                    then(self, reply, out);
                }
            }
        }
    }

    /// The reply to a command that cannot be processed here: NOT_CONTROLLER in a cluster, otherwise none.
    pub(super) fn inactive_controller_reply(&self) -> Option<Reply> {
        self.settings.cluster.is_cluster().then(not_controller)
    }

    /// Proposes the controller's next batch.
    fn propose_controller_batch(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        while self.meta.active.is_some()
            && let Some(records) = self.controller.take_batch()
        {
            if records.is_empty() {
                let end = self.metadata_end();
                let (_, replies) = self.controller.committed(end).expect("a batch was just taken");
                self.answer_commands(replies, out);
                continue;
            }
            let data = meta::record::encode_batch(now, records);
            let proposed = self.meta.log.as_mut().and_then(|log| log.propose(data).ok());
            match proposed {
                Some(at) => self.meta.in_flight = Some(at),
                None => self.deactivate_controller(out),
            }
        }
    }

    fn write_journal(&mut self, write: Write, out: &mut Vec<Effect<'_>>) {
        let base_offset = self.meta.end;
        self.meta.end += write.count;
        self.meta.writing.push_back((self.meta.end, write.mark));
        if write.replaces_all {
            self.meta.bytes = 0;
            self.meta.snapshot = Some((write.mark, base_offset));
        } else {
            self.meta.bytes += write.batch.len() as i64;
        }
        let (generation, batch) = (self.meta.generation, Cow::Owned(write.batch));
        out.push(Effect::Append { log: META_LOG, generation, base_offset, epoch: 0, batch });
    }

    /// Bounds the size of the log by periodically replacing its entries with a snapshot.
    fn snapshot_if_due(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let bytes_max = self.settings.cluster.metadata_snapshot_bytes;
        let due = match &self.meta.log {
            Some(MetaLog::Quorum(quorum)) => self.meta.bytes >= bytes_max || quorum.wants_snapshot(),
            Some(MetaLog::Ensemble(ensemble)) => ensemble.wants_snapshot(bytes_max),
            None => false,
        };
        if !due || now < self.meta.snapshot_not_before || self.meta.snapshot.is_some() || !self.meta.backlog.is_empty()
        {
            return;
        }
        let (index, image) = (self.meta.applied, &self.image);
        let Some(log) = self.meta.log.as_mut().filter(|log| log.applied() >= index) else { return };
        let written = log.compact(now, index, || match image.records() {
            records if records.is_empty() => Vec::new(),
            records => meta::record::encode_batch(now, &records),
        });
        if let Some(write) = written {
            self.write_journal(write, out);
        }
    }

    /// Applies committed entries, except while startup is counting the logs that it waits for.
    pub(super) fn apply_committed(&mut self, out: &mut Vec<Effect<'_>>) {
        while !matches!(self.start, StartupState::Metadata | StartupState::Logs(_))
            && let Some(next) = self.meta.backlog.pop_front()
        {
            let applied = match next {
                CommittedItem::Entry(entry) => self.apply_entry(entry, out),
                CommittedItem::Snapshot(snapshot) => self.install_snapshot(&snapshot, out),
            };
            if let Err(e) = applied {
                let message = format!("cannot read committed metadata: {e}");
                return self.metadata_failed(StorageError::new(message), out);
            }
        }
    }

    fn apply_entry(&mut self, entry: Entry, out: &mut Vec<Effect<'_>>) -> Result<(), BadRecord> {
        let (records, replies) = if self.meta.in_flight == Some((entry.index, entry.term)) {
            self.meta.in_flight = None;
            let end = entry.index as Offset + 1;
            self.controller.committed(end).expect("the batch in flight belongs to the controller")
        } else {
            (meta::record::decode_log(&entry.data)?, Vec::new())
        };
        self.meta.applied = entry.index;
        let (mut opening, mut settled) = (Vec::new(), 0);
        for (at, record) in records.iter().enumerate() {
            if matches!(record, Record::PartitionChange(_)) && settled < at {
                // The change was based on the preceding configs, such as `min.insync.replicas`, so apply them first.
                self.apply_configs(&records[settled..at], out);
                settled = at;
            }
            opening.extend(self.apply_record(record, out));
        }
        self.apply_configs(&records[settled..], out);
        self.answer_when_open(opening, replies, out);
        Ok(())
    }

    /// Replaces the image with a newer snapshot.
    fn install_snapshot(&mut self, snapshot: &SnapshotData, out: &mut Vec<Effect<'_>>) -> Result<(), BadRecord> {
        let mut image = Image::default();
        meta::record::decode_log(&snapshot.data)?.iter().for_each(|record| image.replay(record));
        let gone: Vec<TopicId> =
            self.image.topics().map(|topic| topic.id).filter(|id| image.topic_by_id(*id).is_none()).collect();
        for id in gone {
            self.apply_record(&Record::remove_topic(id), out);
        }
        self.image = image;
        self.meta.applied = snapshot.index;
        self.groups.topics_version += 1;
        self.brokers_changed();
        // Deposed leaders step down first: new configs might let them commit records that only they have.
        let leads = |hosted: &HostedPartition| {
            let known = self.image.partition(hosted.name.topic_id, hosted.name.partition);
            known.is_some_and(|known| known.leader == self.node)
        };
        let deposed = self.all_hosted().filter(|(_, hosted)| hosted.leader().is_ok() && !leads(hosted));
        let deposed: Vec<_> = deposed.map(|(_, hosted)| (hosted.name.topic_id, hosted.name.partition)).collect();
        for (id, partition) in deposed {
            self.reconcile_partition(id, partition, out);
        }
        // Apply configs before the remaining partition changes, which were based on them.
        self.apply_all_configs(out);
        let partitions: Vec<(TopicId, Partition)> = self.all_partitions();
        for (id, partition) in partitions {
            self.reconcile_partition(id, partition, out);
        }
        Ok(())
    }

    pub(super) fn all_partitions(&self) -> Vec<(TopicId, Partition)> {
        let topics = self.image.topics();
        topics.flat_map(|topic| (0..topic.partitions.len()).map(|index| (topic.id, index as Partition))).collect()
    }

    /// Delays replies that create partitions until the logs are open, so that they are writable immediately. The wait
    /// is bounded, because other brokers' heartbeats may be queued behind the reply.
    fn answer_when_open(&mut self, mut opening: Vec<LogId>, replies: Vec<(Token, Reply)>, out: &mut Vec<Effect<'_>>) {
        let makes = |reply: &Reply| matches!(reply, Reply::Topics(_) | Reply::Partitions(_));
        let (replies, others): (Vec<_>, Vec<_>) = replies.into_iter().partition(|(_, reply)| makes(reply));
        self.answer_commands(others, out);
        // A topic may be created and deleted in one batch.
        opening.retain(|log| self.hosted(*log).is_some());
        if opening.is_empty() || replies.is_empty() {
            return self.answer_commands(replies, out);
        }
        let parts = vec![PartitionStatus::Open; opening.len()];
        let then = move |broker: &mut Broker, _, out: &mut Vec<Effect<'_>>| broker.answer_commands(replies, out);
        let until = self.now.saturating_add(self.settings.cluster.broker_session_timeout_ms / SESSION_TIMEOUT_DIVISOR);
        let token = self.delay_until_all(parts, Some(until), Box::new(then));
        for (index, log) in opening.into_iter().enumerate() {
            if let Some(hosted) = self.hosted_mut(log) {
                hosted.until_open.push((token, index));
            }
        }
    }

    fn answer_commands(&mut self, replies: Vec<(Token, Reply)>, out: &mut Vec<Effect<'_>>) {
        for (token, reply) in replies {
            self.take_submitted_request(token);
            if let Some(Waiting::Meta(then)) = self.purgatory.take(token) {
                then(self, Some(reply), out);
            }
        }
    }
}

/// The reply to a command whose controller has lost leadership.
fn not_controller() -> Reply {
    let message = "This is not the correct controller for this cluster.";
    Reply::Refused(Refusal::new(ErrorCode::NotController, message))
}
