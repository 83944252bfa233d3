//! Drives the replicated metadata log (Raft or ZooKeeper): proposes the controller's records, passes on incoming
//! messages, and applies committed entries to this node.

mod append_failures;
mod identity;
mod monitoring;
mod observers;
mod storage;
mod voters;
mod zookeeper;
mod zookeeper_copy;

pub(crate) use voters::{SESSION_TIMEOUT_DIVISOR, VoterChange, bootstrap_servers};

use crate::broker::DeferredRequest;
use crate::broker::context::{Cx, Event, StartupState};
use crate::broker::purgatory::{Callback, Token, Waiting};
use kq_base::collections::SmallMap;
use kq_base::event::{DisconnectReason, StorageError};
use kq_base::types::{ConnId, ErrorCode, Millis, NodeId, Offset};
use kq_config::BrokerSettings;
use kq_flow::Tuning;
use kq_log::removal::Trim;
use kq_meta::controller::heal::Healer;
use kq_meta::controller::{QuorumSupport, VoterSupport};
use kq_meta::healing::HealthReport;
use kq_meta::quorum::{BadMessage, Entry, Index, Quorum, QuorumStatus, Ready, Restored, SnapshotData, Term, epoch_of};
use kq_meta::record::BadRecord;
use kq_meta::{Command, Controller, ControllerContext, Image, MetaLog, MetadataRecord, Refusal, Reply, SecurityChange};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The metadata log and this node's progress in it.
#[derive(Debug)]
pub(crate) struct MetadataLog {
    controller: Controller,
    identity: identity::ClusterIdentity,
    observers: observers::ObserverTransport,
    voter_changes: voters::VoterChanges,
    copy: zookeeper_copy::CopyWriter,
    /// The client request being handled. It is kept because it may have to be forwarded to a new controller.
    current_request: Option<DeferredRequest>,
    /// Client requests whose commands the local controller is processing.
    submitted_requests: BTreeMap<Token, DeferredRequest>,
    /// The log was closed cleanly before this run.
    stopped_cleanly: bool,
    /// The broker epoch in the clean-shutdown files.
    stopped_epoch: Option<i64>,
    /// The broker is applying an entry, so the image is incomplete.
    is_applying: bool,
    generation: u32,
    fault: Option<StorageError>,
    seed: u64,
    /// The operator has accepted the remains of a damaged log.
    accept_damaged: bool,
    /// `None` while the local log is not open or is offline.
    log: Option<MetaLog>,
    /// The offset of the next batch.
    end: Offset,
    /// End offsets and write ids of batches that are not flushed yet.
    writing: VecDeque<(Offset, u64)>,
    /// Bytes since the last snapshot.
    bytes: i64,
    /// No snapshot starts before this time: the last one ran out of space, but small entries may still fit.
    snapshot_not_before: Millis,
    /// The last snapshot backoff; reset to 0 by a successful snapshot.
    snapshot_backoff_ms: Millis,
    /// The write_id and offset of the snapshot being written. The log is then trimmed to that offset.
    snapshot: Option<(u64, Offset)>,
    /// The latest trim to a snapshot, which allows the deletion of the segments before it.
    last_trim: Option<Trim>,
    /// Committed entries that have not been applied yet.
    backlog: VecDeque<CommittedItem>,
    /// The last entry that was queued or applied.
    last_queued: Index,
    /// The last entry applied to the image.
    applied: Index,
    append_failures: append_failures::AppendFailures,
    /// The term in which the local controller is active.
    active: Option<Term>,
    /// Index and term of the controller's batch in flight.
    in_flight: Option<(Index, Term)>,
    outbox: Vec<(NodeId, Vec<u8>)>,
    /// Quorum nodes that refused the last connection attempt.
    refused: BTreeSet<NodeId>,
    /// Whether each quorum node supports commit sets, according to its last message.
    supports_commit_sets: SmallMap<NodeId, bool>,
    /// The same for `kq broker demote --leave-isrs`.
    supports_leave_isrs: SmallMap<NodeId, bool>,
    /// The controller that the log named last.
    logged_controller: Option<NodeId>,
    /// How often the local controller has become active.
    activations: u64,
}

/// A committed change that the broker has to apply to its image.
pub(crate) enum Committed {
    /// `replies` answer the local commands that produced the records.
    Records {
        records: Vec<MetadataRecord>,
        replies: Vec<(Token, Reply)>,
    },
    Snapshot(Box<Image>),
}

impl MetadataLog {
    pub(crate) fn new(settings: Arc<BrokerSettings>, seed: [u64; 2]) -> Self {
        MetadataLog {
            controller: Controller::new(settings.node_id, settings, seed),
            identity: identity::ClusterIdentity::default(),
            observers: observers::ObserverTransport::default(),
            voter_changes: voters::VoterChanges::default(),
            copy: zookeeper_copy::CopyWriter::default(),
            current_request: None,
            submitted_requests: BTreeMap::new(),
            stopped_cleanly: true,
            stopped_epoch: None,
            is_applying: false,
            generation: 0,
            fault: None,
            seed: seed[0].rotate_left(7) ^ seed[1],
            accept_damaged: false,
            log: None,
            end: 0,
            writing: VecDeque::new(),
            bytes: 0,
            snapshot_not_before: 0,
            snapshot_backoff_ms: 0,
            snapshot: None,
            last_trim: None,
            backlog: VecDeque::new(),
            last_queued: 0,
            applied: 0,
            append_failures: append_failures::AppendFailures::default(),
            active: None,
            in_flight: None,
            outbox: Vec::new(),
            refused: BTreeSet::new(),
            supports_commit_sets: SmallMap::new(),
            supports_leave_isrs: SmallMap::new(),
            logged_controller: None,
            activations: 0,
        }
    }

    /// Whether the local controller is active: this node leads the quorum and has applied all earlier entries.
    pub(crate) fn is_controller_active(&self) -> bool {
        self.active.is_some()
    }

    /// The known quorum leader, which may not be active as the controller yet. `node` is this node.
    pub(crate) fn controller(&self, node: NodeId) -> Option<NodeId> {
        let log = self.log.as_ref()?;
        if log.is_alone() { Some(node) } else { log.leader() }
    }

    /// The active controller's image, which includes uncommitted changes.
    pub(crate) fn controller_image(&self) -> Option<&Image> {
        self.active.map(|_| self.controller.state())
    }

    /// The embedded quorum, if there is one and its log is open.
    pub(crate) fn quorum(&self) -> Option<&Quorum> {
        match &self.log {
            Some(MetaLog::Quorum(quorum)) => Some(quorum),
            _ => None,
        }
    }

    pub(crate) fn set_settings(&mut self, settings: Arc<BrokerSettings>) {
        self.controller.set_settings(settings);
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        let log = self.log.as_ref().and_then(MetaLog::deadline);
        let tokens = self.controller.token_deadline();
        let copy = self.copy.deadline();
        [log, tokens, copy, self.controller.deadline(), self.voter_changes.deadline()].into_iter().flatten().min()
    }

    /// Starts a leadership check. Returns false if the log is not open.
    pub(crate) fn confirm_leadership(&mut self, id: u64) -> bool {
        self.log.as_mut().map(|log| log.confirm(id)).is_some()
    }

    /// Sets the client request whose command is about to be submitted.
    pub(crate) fn set_current_request(&mut self, request: Option<DeferredRequest>) {
        self.current_request = request;
    }

    /// The client request being handled, as it would be sent to the next controller.
    pub(crate) fn current_request_mut(&mut self) -> Option<&mut DeferredRequest> {
        self.current_request.as_mut()
    }

    pub(crate) fn disconnected(&mut self, conn: ConnId) {
        self.observers.disconnected(conn);
        // Submitted commands still complete, but are not retried on a new controller.
        self.submitted_requests.retain(|_, request| request.conn != conn);
    }
}

#[derive(Debug)]
enum CommittedItem {
    Snapshot(SnapshotData),
    Entry(Entry),
}

impl MetadataLog {
    /// Number of unclean leader elections by the local controller since startup.
    pub(crate) fn unclean_elections(&self) -> u64 {
        self.controller.unclean_elections()
    }

    /// The embedded quorum, if there is one and its log is open.
    fn quorum_mut(&mut self) -> Option<&mut Quorum> {
        self.log.as_mut().and_then(MetaLog::quorum)
    }

    /// The state of the quorum's members, with the term as clients see it; `None` while the metadata log is not open.
    pub(crate) fn quorum_status(&self) -> Option<QuorumStatus> {
        self.log.as_ref().map(MetaLog::status).map(|status| QuorumStatus { term: epoch_of(status.term), ..status })
    }

    /// The index of the next metadata entry to apply.
    pub(crate) fn metadata_end(&self) -> Offset {
        self.applied as Offset + 1
    }

    /// Handles a Raft message from another node, and returns its sender.
    ///
    /// # Errors
    /// The message is not valid for this quorum.
    pub(crate) fn on_quorum_message(
        &mut self,
        cx: &mut Cx<'_, '_>,
        bytes: &[u8],
    ) -> Result<Option<NodeId>, BadMessage> {
        let mut from = None;
        if let Some(quorum) = self.quorum_mut() {
            from = quorum.receive(cx.now, bytes)?;
            self.refused.retain(|id| Some(*id) != from);
            cx.emit(Event::DriveQuorum);
        }
        Ok(from)
    }

    /// Handles a lost or failed connection to another quorum node.
    pub(crate) fn on_quorum_disconnect(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, loss: DisconnectReason) {
        match loss {
            DisconnectReason::Refused => self.refused.insert(node),
            DisconnectReason::Broken | DisconnectReason::Unreached => self.refused.remove(&node),
        };
        if let Some(quorum) = self.quorum_mut() {
            quorum.unreachable(node, loss);
            cx.emit(Event::DriveQuorum);
        }
    }

    /// Whether another voter is fitter to lead the quorum than a slow broker. Otherwise slow voters would pass the
    /// leadership around.
    pub(crate) fn has_sound_voter(&self, image: &Image) -> bool {
        let is_sound =
            |id: NodeId| !image.is_slow_broker(id) && image.broker(id).is_none_or(|broker| broker.is_active());
        self.quorum().is_some_and(|quorum| quorum.voters().iter().any(|voter| is_sound(voter.node())))
    }

    /// Transfers quorum leadership to another node before shutdown.
    pub(crate) fn transfer_quorum_leadership(&mut self, cx: &mut Cx<'_, '_>) {
        if let Some(log) = &mut self.log {
            log.hand_over();
            cx.emit(Event::DriveQuorum);
        }
    }

    /// Takes the pending messages to other quorum nodes.
    pub(crate) fn take_quorum_messages(&mut self) -> Vec<(NodeId, Vec<u8>)> {
        std::mem::take(&mut self.outbox)
    }

    pub(crate) fn tick_quorum(&mut self, cx: &mut Cx<'_, '_>) {
        if self.controller.deadline().is_some_and(|at| at <= cx.now) {
            self.tick_controller(cx);
            cx.emit(Event::DriveQuorum);
        }
        if self.controller.token_deadline().is_some_and(|at| at <= cx.now) {
            // By the earlier clock, so that a jump of the wall clock deletes no valid token.
            self.controller.remove_expired_tokens(cx.now, cx.state.clocks().0);
            cx.emit(Event::DriveQuorum);
        }
        self.tick_copy(cx);
        let notes = self.controller.take_log_messages();
        cx.out.extend(notes.into_iter().map(|(level, message)| Effect::Log { level, message }));
        let waits = self.voter_changes.deadline().is_some_and(|at| at <= cx.now);
        let Some(log) = &mut self.log else { return };
        if waits || log.deadline().is_some_and(|at| at <= cx.now) {
            log.tick(cx.now);
            cx.emit(Event::DriveQuorum);
        }
    }

    /// Builds the initial image from the entries known to be committed.
    fn load_image(&mut self, restored: &Restored) -> Result<Box<Image>, BadRecord> {
        let mut image = Box::default();
        if let Some(snapshot) = &restored.snapshot {
            self.last_queued = snapshot.index;
            replay(&mut image, &snapshot.data)?;
        }
        for entry in &restored.entries {
            self.last_queued = entry.index;
            replay(&mut image, &entry.data)?;
        }
        self.applied = self.last_queued;
        Ok(image)
    }

    /// Queues the contents of a reopened log to be applied.
    fn queue_restored(&mut self, restored: Restored) {
        self.queue_committed(restored.snapshot, restored.entries);
    }

    /// Whether the local controller can process a command. A single-voter quorum elects itself on demand.
    pub(crate) fn ensure_controller_active(&mut self, cx: &mut Cx<'_, '_>) -> bool {
        if self.active.is_none()
            && let Some(quorum) = self.log.as_mut().and_then(MetaLog::quorum).filter(|quorum| quorum.is_alone())
        {
            quorum.campaign();
            self.update_controller_state(cx);
        }
        self.active.is_some()
    }

    /// Submits a command to the local controller. `operation` gets the reply once its records are committed and any new
    /// logs are open.
    pub(crate) fn submit(&mut self, cx: &mut Cx<'_, '_>, command: Command, operation: Callback<Option<Reply>>) {
        self.submit_with(cx, operation, |controller, now, token| controller.submit(now, token, command));
    }

    /// As [`MetadataLog::submit`], for changes to ACLs, quotas and SCRAM credentials.
    pub(crate) fn submit_security(
        &mut self,
        cx: &mut Cx<'_, '_>,
        changes: Vec<SecurityChange>,
        operation: Callback<Option<Reply>>,
    ) {
        self.submit_with(cx, operation, |controller, now, token| controller.submit_security(now, token, changes));
    }

    /// As [`MetadataLog::submit`], for a decision that no [`Command`] describes.
    pub(crate) fn submit_decision(
        &mut self,
        cx: &mut Cx<'_, '_>,
        decide: impl FnOnce(&mut ControllerContext) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
        operation: Callback<Option<Reply>>,
    ) {
        self.submit_with(cx, operation, |controller, now, token| controller.submit_decision(now, token, decide));
    }

    /// As [`MetadataLog::submit`], for an operator's request to self-healing.
    pub(crate) fn submit_healing(
        &mut self,
        cx: &mut Cx<'_, '_>,
        decide: impl FnOnce(&mut Healer, &ControllerContext) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
        operation: Callback<Option<Reply>>,
    ) {
        self.submit_with(cx, operation, |controller, now, token| controller.submit_healing(now, token, decide));
    }

    pub(crate) fn check_invariants(&self) {
        if self.active.is_some() {
            self.controller.check_healing_invariants();
        }
    }

    pub(crate) fn set_tuning(&mut self, tuning: Tuning) {
        self.controller.set_tuning(tuning);
    }

    pub(crate) fn set_commit_set_support(&mut self, node: NodeId, has_support: bool) {
        self.supports_commit_sets.insert(node, has_support);
    }

    pub(crate) fn set_leave_isrs_support(&mut self, node: NodeId, has_support: bool) {
        self.supports_leave_isrs.insert(node, has_support);
    }

    fn voter_support(&self, cx: &Cx<'_, '_>) -> QuorumSupport {
        QuorumSupport {
            commit_sets: self.feature_support(cx, &self.supports_commit_sets),
            leave_isrs: self.feature_support(cx, &self.supports_leave_isrs),
        }
    }

    /// A broker that is also a voter shows its support when it registers.
    fn feature_support(&self, cx: &Cx<'_, '_>, has_support: &SmallMap<NodeId, bool>) -> VoterSupport {
        let voters = self.quorum().map_or(&[][..], |quorum| quorum.voters()).iter().map(|voter| voter.node());
        let others: Vec<NodeId> = voters.filter(|id| *id != cx.node).collect();
        let lacking = others.iter().find(|id| has_support.get(id) == Some(&false));
        let unknown = others.iter().find(|id| !has_support.contains_key(id) && cx.image.broker(**id).is_none());
        match (lacking, unknown) {
            (Some(id), _) => VoterSupport::Lacking(*id),
            (None, Some(id)) => VoterSupport::Unknown(*id),
            (None, None) => VoterSupport::Complete,
        }
    }

    /// A report has no directories until the broker's storage has first reported their health.
    pub(crate) fn on_health_report(&mut self, cx: &mut Cx<'_, '_>, id: NodeId, epoch: i64, mut report: HealthReport) {
        let used_topics = std::mem::take(&mut report.used_topics);
        // A standalone node keeps the rest of a full disk for the deletions that free it.
        let is_full = !cx.settings.cluster.is_cluster() && report.dirs.iter().any(|dir| dir.is_full);
        if self.is_controller_active() && !is_full {
            self.controller.set_voter_support(self.voter_support(cx));
            self.controller.record_report(cx.now, id, epoch, &mut report, &used_topics);
            cx.emit(Event::DriveQuorum);
        }
        if self.is_controller_active() && !report.dirs.is_empty() {
            self.controller.on_health_report(cx.now, id, epoch, report);
            cx.emit(Event::DriveQuorum);
        }
    }

    pub(crate) fn healing_status(&self) -> kq_meta::controller::heal::HealingStatus {
        self.controller.healing_status()
    }

    /// Sets the random bytes from which the controller derives the salts of the initial SCRAM users.
    pub(crate) fn set_entropy(&mut self, entropy: [u8; 32]) {
        self.controller.bootstrap_mut().set_entropy(entropy);
    }

    /// Sets the SCRAM users that the log directories were formatted with.
    pub(crate) fn set_initial_credentials(&mut self, credentials: Vec<kq_meta::InitialCredential>) {
        self.controller.bootstrap_mut().set_credentials(credentials);
    }

    fn submit_with(
        &mut self,
        cx: &mut Cx<'_, '_>,
        operation: Callback<Option<Reply>>,
        submit: impl FnOnce(&mut Controller, Millis, Token),
    ) {
        let request = self.current_request.take();
        if !self.ensure_controller_active(cx) {
            return match request {
                // Dispatch the request again, so that it reaches the next controller.
                Some(request) => cx.out.push(request.redispatch()),
                None => {
                    let reply = self.inactive_controller_reply(cx);
                    cx.complete(operation, reply);
                }
            };
        }
        let token = cx.purgatory.put(Waiting::Controller(operation), None);
        self.submitted_requests.extend(request.map(|request| (token, request)));
        self.controller.set_voter_support(self.voter_support(cx));
        submit(&mut self.controller, cx.now, token);
        cx.emit(Event::DriveQuorum);
    }

    /// Runs one round of the quorum. Returns the latest confirmed leadership check, or `None` if there was no work.
    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>) -> Option<u64> {
        self.update_controller_state(cx);
        self.propose_controller_batch(cx);
        let Ready { journal: write, messages, asks, answers, snapshot, committed, confirmed } =
            self.log.as_mut()?.ready(cx.now)?;
        if let Some(write) = write {
            self.write_raft_log(cx, write);
            self.append_failures.on_needed_write(self.end);
        }
        self.outbox.extend(messages);
        self.observers.enqueue(asks, answers);
        self.copy.collect(snapshot.is_some(), &committed);
        self.queue_committed(snapshot, committed);
        Some(confirmed)
    }

    /// The work that follows the last round.
    pub(crate) fn finish_polling(&mut self, cx: &mut Cx<'_, '_>) {
        self.snapshot_if_due(cx);
        self.poll_voters(cx);
        self.write_copy(cx);
        self.poll_zookeeper(cx);
        self.log_controller_change(cx);
        for (level, message) in self.log.as_mut().map(MetaLog::take_notes).unwrap_or_default() {
            cx.log(level, message);
        }
    }

    fn queue_committed(&mut self, snapshot: Option<SnapshotData>, entries: Vec<Entry>) {
        if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.index > self.last_queued) {
            self.last_queued = snapshot.index;
            self.backlog.push_back(CommittedItem::Snapshot(snapshot));
        }
        for entry in entries {
            if entry.index > self.last_queued {
                assert_eq!(entry.index, self.last_queued + 1, "committed entries are contiguous");
                self.last_queued = entry.index;
                self.backlog.push_back(CommittedItem::Entry(entry));
            }
        }
    }

    /// Keeps the controller active while this node leads and has applied all earlier entries.
    fn update_controller_state(&mut self, cx: &mut Cx<'_, '_>) {
        let leads = self.log.as_ref().and_then(MetaLog::active);
        if self.active == leads {
            return;
        }
        if matches!(cx.status.startup, StartupState::Metadata | StartupState::Logs)
            && let Some(MetaLog::Quorum(quorum)) = &mut self.log
        {
            // The controller cannot be active until the logs are open, which may take a long time.
            quorum.hand_over_in_time();
        }
        let is_transferring = matches!(&self.log, Some(MetaLog::Quorum(quorum)) if quorum.is_handing_over());
        if self.active.is_none() && is_transferring {
            // Its proposals would be rejected.
            return;
        }
        self.deactivate_controller(cx);
        if self.active.is_none() && self.backlog.is_empty() && !self.is_applying {
            self.active = leads;
            if leads.is_some() {
                self.controller.activate(cx.now, cx.image.clone(), self.metadata_end());
                self.activations += 1;
                self.record_cluster_id(cx);
                self.controller.apply_initial_commit_rule();
                self.controller.set_elected_at_startup(!cx.status.is_ready());
                if self.accept_damaged {
                    self.controller.skip_producer_ids(cx.node);
                }
                for id in &self.refused {
                    self.controller.broker_gone(cx.now, *id, DisconnectReason::Refused);
                }
            }
        }
    }

    /// Discards the controller's uncommitted state and fails or redirects its pending commands. The next leader may
    /// still commit records that were already proposed.
    fn deactivate_controller(&mut self, cx: &mut Cx<'_, '_>) {
        self.active = None;
        self.in_flight = None;
        cx.emit(Event::ControllerResigned);
        for token in self.controller.deactivate() {
            let Some(Waiting::Controller(operation)) = cx.purgatory.take(token) else { continue };
            match self.submitted_requests.remove(&token) {
                // Clients treat NOT_CONTROLLER as final, so forward the request to the next controller.
                Some(frame) => cx.out.push(frame.redispatch()),
                None => {
                    let reply = self.inactive_controller_reply(cx);
                    cx.complete(operation, reply);
                }
            }
        }
    }

    /// The reply to a command that cannot be processed here: NOT_CONTROLLER in a cluster, otherwise none.
    fn inactive_controller_reply(&self, cx: &Cx<'_, '_>) -> Option<Reply> {
        cx.settings.cluster.is_cluster().then(not_controller)
    }

    /// Proposes the controller's next batch.
    fn propose_controller_batch(&mut self, cx: &mut Cx<'_, '_>) {
        while self.active.is_some()
            && let Some(records) = self.controller.next_batch()
        {
            if records.is_empty() {
                let end = self.metadata_end();
                let (_, replies) = self.controller.commit_batch(end).expect("a batch was just taken");
                self.complete_commands(cx, replies);
                continue;
            }
            let data = kq_meta::encode_records(cx.now, records);
            self.controller.begin_commit_wait(cx.now);
            let proposed = self.log.as_mut().and_then(|log| log.propose(data).ok());
            match proposed {
                Some(at) => self.in_flight = Some(at),
                None => self.deactivate_controller(cx),
            }
        }
    }

    /// Bounds the size of the log by periodically replacing its entries with a snapshot.
    fn snapshot_if_due(&mut self, cx: &mut Cx<'_, '_>) {
        let bytes_max = cx.settings.cluster.metadata_snapshot_bytes;
        let due = match &self.log {
            Some(MetaLog::Quorum(quorum)) => self.bytes >= bytes_max || quorum.wants_snapshot(),
            Some(MetaLog::Ensemble(ensemble)) => ensemble.wants_snapshot(bytes_max),
            None => false,
        };
        if !due || cx.now < self.snapshot_not_before || self.snapshot.is_some() || !self.backlog.is_empty() {
            return;
        }
        let index = self.applied;
        let image = cx.image;
        let Some(log) = self.log.as_mut().filter(|log| log.applied() >= index) else { return };
        let written = log.compact(cx.now, index, || match image.snapshot() {
            records if records.is_empty() => Vec::new(),
            records => kq_meta::encode_records(cx.now, &records),
        });
        if let Some(write) = written {
            self.write_raft_log(cx, write);
        }
    }

    /// The next change to apply. There is none while startup is counting the logs that it waits for.
    pub(crate) fn next_committed(&mut self, cx: &mut Cx<'_, '_>) -> Option<Committed> {
        self.is_applying = false;
        let decoded = match self.backlog.pop_front_if(|_| cx.status.logs_loaded())? {
            CommittedItem::Entry(entry) if self.in_flight == Some((entry.index, entry.term)) => {
                self.in_flight = None;
                self.controller.end_commit_wait(cx.now);
                let committed = self.controller.commit_batch(entry.index as Offset + 1);
                let (records, replies) = committed.expect("the batch in flight belongs to the controller");
                Ok((entry.index, Committed::Records { records, replies }))
            }
            CommittedItem::Entry(entry) => kq_meta::decode_records(&entry.data)
                .map(|records| (entry.index, Committed::Records { records, replies: Vec::new() })),
            CommittedItem::Snapshot(snapshot) => {
                let mut image = Box::default();
                replay(&mut image, &snapshot.data).map(|()| (snapshot.index, Committed::Snapshot(image)))
            }
        };
        match decoded {
            Ok((index, committed)) => {
                self.applied = index;
                self.is_applying = true;
                Some(committed)
            }
            Err(e) => {
                self.metadata_failed(cx, StorageError::new(format!("cannot read committed metadata: {e}")));
                None
            }
        }
    }

    pub(crate) fn complete_commands(&mut self, cx: &mut Cx<'_, '_>, replies: Vec<(Token, Reply)>) {
        for (token, reply) in replies {
            self.submitted_requests.remove(&token);
            cx.complete_command(token, Some(reply));
        }
    }
}

/// The reply to a command whose controller has lost leadership.
fn not_controller() -> Reply {
    let message = "This is not the correct controller for this cluster.";
    Reply::Refused(Refusal::new(ErrorCode::NotController, message))
}

fn replay(image: &mut Image, data: &[u8]) -> Result<(), BadRecord> {
    kq_meta::decode_records(data).map(|records| records.iter().for_each(|record| image.apply(record)))
}
