//! Routes the node's inputs, other than requests and responses.

use super::cluster::NodeView;
use super::memory::{NewProducers, StateKind};
use super::purgatory::{Token, Waiting, WakeReason};
use super::replica_manager::{checkpoints, cleanup, damage, log_dirs, log_start};
use super::{Broker, META_LOG, cx};
use kq_base::event::{DisconnectReason, Level};
use kq_base::simulation::Flaw;
use kq_base::types::{ConnId, ErrorCode, Millis, NodeId};
use kq_security::principal::Principal;
use kq_step::{Channel, ConnectionFact, Effect, FailedLogin, Input};

impl Broker {
    /// Starts the broker by opening the metadata log, which drives the rest of startup.
    pub(crate) fn begin(&mut self, out: &mut Vec<Effect<'_>>) {
        self.usage.start(self.state.now);
        self.metadata.poll_voters(cx!(self, out));
        self.route(out);
        self.metadata.open_metadata(cx!(self, out));
    }

    pub(crate) fn on_input(&mut self, input: Input<'_>, out: &mut Vec<Effect<'_>>) {
        let cx = cx!(self, out);
        let Broker { replicas, metadata, .. } = self;
        match input {
            Input::Opened { log: META_LOG, result, .. } => {
                metadata.opened_metadata(cx, replicas.dirs().metadata_dir_id(), result);
            }
            Input::Appended { log: META_LOG, generation, result } => metadata.appended_metadata(cx, generation, result),
            Input::Synced { log: META_LOG, generation, result } => metadata.synced_metadata(cx, generation, result),
            Input::Trimmed { log: META_LOG, generation, result } => metadata.trimmed_metadata(cx, generation, result),
            Input::Opened { log, generation, result } => replicas.opened(cx, log, generation, result),
            Input::Appended { log, generation, result } => replicas.appended(cx, log, generation, result),
            Input::Synced { log, generation, result } => replicas.synced(cx, log, generation, result),
            Input::Trimmed { log, generation, result } => {
                log_start::on_trimmed(cx, replicas.table_mut(), log, generation, result)
            }
            Input::FutureLogCaughtUp { log, generation, dir } => {
                log_dirs::on_future_log_caught_up(cx, replicas.table(), log, generation, dir)
            }
            Input::AbortsRemoved { log, generation, markers } => {
                cleanup::on_aborts_removed(replicas.table_mut(), log, generation, &markers)
            }
            Input::CheckpointDue { log, generation } => {
                checkpoints::on_checkpoint_due(cx, replicas.table(), log, generation)
            }
            Input::Recovered { log, generation, findings } => {
                damage::set_findings(replicas.table_mut(), log, generation, findings)
            }
            Input::StartReason { log, start } => replicas.table_mut().set_start_reason(log, start),
            Input::DirFailed { dir } => replicas.dir_failed(cx, dir),
            Input::DirHealth { dir, mut health } => {
                let blocks_metadata = metadata.quorum().is_some_and(|quorum| quorum.waits_for_disk());
                replicas.classify_stall(cx, dir, &mut health, blocks_metadata);
                self.health.watched_since.get_or_insert(self.state.now);
                self.state.dir_health.insert(dir, *health);
                self.report_dir_changes(out);
                self.events.push_back(super::Event::DirHealth(dir));
            }
            Input::LogSizes(sizes) => self.state.log_sizes = super::LogSizes::new(&sizes, replicas.table()),
            Input::Answer { token, answer } => {
                if let Some(Waiting::Storage(operation)) = cx.purgatory.take(token) {
                    if !operation.is_on_record_path() {
                        self.background.schedule();
                    }
                    operation.complete(self, answer, out);
                }
            }
            Input::Processed { token, result } => {
                if let Some(Waiting::Records(operation)) = cx.purgatory.take(token) {
                    operation.complete(self, *result, out);
                }
            }
            Input::FoundRecord { token, result } => {
                let sources = (replicas.table(), &self.share_partitions);
                self.lag_searches.on_found(cx, sources, token, result);
            }
            Input::ZooKeeper(event) => metadata.on_zookeeper_event(cx, event),
            Input::Drain => replicas.parts_mut().handovers.drain(cx.now),
            Input::Stop => {
                if self.share_partitions.prepare_stop(cx, replicas) {
                    let parts = replicas.parts_mut();
                    parts.handovers.prepare_stop(cx, parts.table, parts.flow);
                }
            }
            Input::FetchesOverdue { conn } => {
                for token in self.fetch.consumers.take_waiters(conn) {
                    cx.complete_fetch(token, WakeReason::Late);
                }
            }
            Input::Disconnected { conn } => self.on_disconnect(conn, out),
            Input::PeerLost { node, channel, loss } => self.on_peer_lost(node, channel, loss, out),
            Input::FetchProgress { node } => self.fetch.fetcher.on_progress(cx.now, node),
            Input::ResponsesSent { conn } => self.fetch.old_reads.end_turn(conn),
            Input::Remote(result) => self.remote.on_result(cx, result),
            Input::Scrub(event) => self.repairs.on_event(cx, replicas, metadata, *event),
            Input::SetAside(event) => self.set_aside.on_event(cx, replicas.table(), *event),
            Input::RegistryError(error) => self.health.registry_error = error,
            Input::Certificates(certificates) => self.health.certificates = certificates,
            Input::MemoryMeasured { bytes, pools } => {
                self.health.driver_pools = pools;
                self.on_memory_measured(bytes, out);
                if self.state.memory.update_pressure() {
                    self.on_memory_pressure_changed(out);
                }
            }
            Input::Reload(file) => self.reload_settings(&file, out),
            Input::LoginFailed(&FailedLogin { user, host, port, scheme, reason }) => {
                self.state.audit.get_mut().record_failed_login(self.state.now, user, host, port, scheme, reason);
            }
            Input::Start
            | Input::WallClock(_)
            | Input::Accepted { .. }
            | Input::Refused { .. }
            | Input::Connection { .. }
            | Input::Frame { .. }
            | Input::PeerReply { .. }
            | Input::Source { .. } => unreachable!("the engine handles this input"),
            Input::ReaderTurn => self.serve_reader(out),
            Input::Tick => {}
        }
    }

    pub(crate) fn on_connection_fact(&mut self, conn: ConnId, fact: ConnectionFact<'_>) {
        let security = &mut self.security;
        match fact {
            ConnectionFact::Port(port) => self.telemetry.set_port(&self.state, conn, port),
            ConnectionFact::CertificateUser(name) => {
                security.sessions.set_certificate_principal(conn, Principal::user(name))
            }
            ConnectionFact::Refused(reason) => {
                self.clients.refuse(self.state.now, conn, security.sessions.principal(conn).as_str(), reason);
            }
            ConnectionFact::Trusted => security.sessions.trust(conn),
            ConnectionFact::RequestMicros(micros) => security.quotas.record_request_time(conn, micros),
        }
    }

    fn on_memory_measured(&mut self, bytes: u64, out: &mut Vec<Effect<'_>>) {
        let state = &mut self.state;
        if !state.memory.set_measured(state.now, bytes) {
            return;
        }

        let (replicas, producer_bytes) = self.replicas.table().count_producer_bytes();
        let group_bytes = self.groups.memory().bytes + self.share_coordinator.memory().bytes;
        let has_peers = state.image.brokers().nth(1).is_some();
        state.memory.set_counted(
            state.now,
            [producer_bytes, group_bytes, self.txns.memory().bytes],
            replicas,
            has_peers,
        );
        let own_block = self.cluster.producer_ids.clone();
        let next_block = state.image.next_producer_id();
        state.memory.track_new_producers(NewProducers { own_block, next_block });
        if state.memory.expires_producers_early() {
            let cx = cx!(self, out);
            self.replicas.parts_mut().cleanups.expire_producers_soon(cx);
        }
    }

    fn on_memory_pressure_changed(&mut self, out: &mut Vec<Effect<'_>>) {
        if !self.state.memory.is_under_pressure() {
            self.fetch.consumers.set_memory_limit(self.state.memory.limit);
            let message = "the memory use has fallen, so writes and reads are no longer delayed".to_owned();
            return out.push(Effect::Log { level: Level::Info, message });
        }

        let problem = self.health_view().memory_pressure();
        out.push(Effect::Log { level: Level::Warn, message: format!("{} (hint: {})", problem.cause, problem.hint) });
        self.remote.clear_cache();
        for token in self.fetch.consumers.release_memory() {
            cx!(self, out).complete_fetch(token, WakeReason::Late);
        }
    }

    /// Counts the state that a connection's request has just created.
    #[cold]
    pub(crate) fn count_creator(&mut self, conn: ConnId, kind: StateKind) {
        if let Some((_, client)) = self.clients.connections_from(conn).next().filter(|(found, _)| *found == conn) {
            let user = self.security.sessions.principal(conn).as_str();
            self.health.creators[kind as usize].count(client.ip, user, client.client_id.as_deref().unwrap_or_default());
        }
    }

    /// Cleans up after a closed connection. If a broker used it, that broker may have failed.
    fn on_disconnect(&mut self, conn: ConnId, out: &mut Vec<Effect<'_>>) {
        self.fetch.consumers.disconnected(conn, &mut self.readers);
        self.fetch.old_reads.disconnected(conn);
        self.state.memory.pauses.disconnected(conn);
        self.fetch.followers.disconnected(conn);
        self.telemetry.disconnected(conn);
        self.clients.disconnected(conn);
        self.step_aside.disconnected(conn);
        self.share_partitions.disconnected(cx!(self, out), &mut self.replicas, conn);
        self.metadata.disconnected(conn);
        self.cluster.checks.disconnected(conn);
        self.cluster.lifecycle.set_committer(conn, false);
        self.security.disconnected(conn);
        self.cluster.channel.cancel_forwarded_requests(cx!(self, out), conn);
        if let Some(id) = self.connections.disconnected(conn) {
            self.report_broker_disconnect(id, DisconnectReason::Broken, out);
        }
    }

    pub(crate) fn on_peer_lost(
        &mut self,
        node: NodeId,
        channel: Channel,
        reason: DisconnectReason,
        out: &mut Vec<Effect<'_>>,
    ) {
        self.metadata.switch_voter_address(cx!(self, out), node, channel);
        if channel == Channel::Quorum {
            self.metadata.on_quorum_disconnect(cx!(self, out), node, reason);
            self.route(out);
            let view = NodeView { replicas: &self.replicas, metadata: &self.metadata };
            self.cluster.lifecycle.voter_lost(cx!(self, out), view, node);
            self.report_broker_disconnect(node, reason, out);
        }
        if channel == Channel::Control && reason == DisconnectReason::Broken {
            self.cluster.channel.count_forwarding_failure(cx!(self, out), node);
        }
        if self.has_calls_to(node, channel) && !Flaw::FailedCallsIgnored.is_planted() {
            self.fetch.fetcher.on_call_failure(node, channel);
        }
        self.on_channel_closed(node, channel, reason, out);
    }

    /// Whether a transaction or a share group waits for a response on a channel.
    fn has_calls_to(&mut self, node: NodeId, channel: Channel) -> bool {
        match channel {
            Channel::Verify | Channel::Markers | Channel::Share | Channel::DeadLetters => {
                self.expected_response(node, channel).is_some()
            }
            Channel::EndOffsets => self.end_offsets.is_waiting_for(node),
            Channel::Repair | Channel::LagTimes | Channel::EpochQueries => false,
            Channel::Quorum | Channel::Observe | Channel::Control | Channel::Fetch => false,
        }
    }

    /// The correlation id of the response that is expected next on one of [`Channel::CALLS`].
    pub(crate) fn expected_response(&mut self, node: NodeId, channel: Channel) -> Option<i32> {
        match channel {
            Channel::Verify => self.txn_peers.verifications().expected(node),
            Channel::Markers => self.txn_peers.markers().expected(node),
            Channel::Share => self.persister.peers().expected(node),
            Channel::DeadLetters => self.dead_letters.peers().expected(node),
            Channel::EndOffsets => self.end_offsets.expected(node),
            Channel::Repair => self.repairs.peers().expected(node),
            Channel::LagTimes => self.lag_times.expected(node),
            Channel::EpochQueries => self.epoch_queries.expected(node),
            Channel::Quorum | Channel::Observe | Channel::Control | Channel::Fetch => None,
        }
    }

    /// Reports at once that a directory has stalled, filled or recovered.
    fn report_dir_changes(&mut self, out: &mut Vec<Effect<'_>>) {
        let node = self.state.node;
        let epoch = self.cluster.lifecycle.broker_epoch();
        if epoch < 0 {
            return;
        }
        if !self.state.settings.cluster.is_cluster() {
            // A standalone node sends no heartbeats.
            let cx = cx!(self, out);
            let report = self.cluster.reporter.build(cx, &self.replicas, &self.fetch, &self.repairs);
            self.metadata.on_health_report(cx, node, epoch, report);
        } else if self.cluster.reporter.has_dir_changes(&self.state, &self.replicas) {
            self.cluster.lifecycle.expedite_heartbeat(self.state.now);
        }
    }

    /// Checks the contact with the controller, the leaders and the followers, if that is due.
    pub(super) fn check_contact(&mut self, out: &mut Vec<Effect<'_>>) {
        if !self.step_aside.is_due(self.state.now) || !self.step_aside.schedule_check(cx!(self, out)) {
            return;
        }
        let resumed = self.fetch.followers.check_contact();
        let parts = self.replicas.parts_mut();
        parts.proposals.schedule_rejoins(&self.state.image, parts.table, &resumed);
        let silent = self.fetch.fetcher.check_contact(&self.state.image, self.replicas.table());
        self.reset_channels(silent, Channel::Fetch, out);
        let cx = cx!(self, out);
        self.step_aside.check_contact(cx, &mut self.replicas, &self.cluster.lifecycle, &self.metadata, &self.fetch);
    }

    pub(super) fn fetch_timeout_ms(&self) -> Millis {
        self.state.settings.cluster.replica.socket_timeout_ms.max(1)
    }

    pub(super) fn reset_channels(
        &mut self,
        nodes: impl IntoIterator<Item = NodeId>,
        channel: Channel,
        out: &mut Vec<Effect<'_>>,
    ) {
        for node in nodes {
            self.reset_channel(node, channel, out);
        }
    }

    pub(super) fn expire_due(&mut self, out: &mut Vec<Effect<'_>>) {
        while let Some((_, waiting)) = self.purgatory.take_due(self.state.now) {
            self.expire(waiting, out);
        }
    }

    /// Completes the given delayed operations as if they had timed out.
    pub(crate) fn expire_all(&mut self, tokens: Vec<Token>, out: &mut Vec<Effect<'_>>) {
        for token in tokens {
            if let Some(waiting) = self.purgatory.take(token) {
                self.expire(waiting, out);
            }
        }
    }

    fn expire(&mut self, waiting: Waiting, out: &mut Vec<Effect<'_>>) {
        self.background.schedule();
        match waiting {
            Waiting::Partitions { parts, operation, .. } => operation.complete(self, parts, out),
            Waiting::Fetch { operation } => operation.complete(self, WakeReason::Late, out),
            Waiting::Storage(_) | Waiting::Records(_) => {}
            Waiting::Controller(operation) => operation.complete(self, None, out),
            Waiting::Group(operation) => operation.complete(self, Err(ErrorCode::CoordinatorNotAvailable), out),
            Waiting::ShareState(operation) => {
                operation.complete(self, Err(ErrorCode::CoordinatorNotAvailable.into()), out);
            }
            Waiting::Txn(operation) => operation.complete(self, Err(ErrorCode::CoordinatorNotAvailable), out),
        }
        self.route(out);
    }
}
