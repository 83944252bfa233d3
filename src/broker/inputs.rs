//! Routes the node's inputs, other than requests and responses, and runs the components' timers.

use super::cluster::NodeView;
use super::purgatory::{Token, Waiting, WakeReason};
use super::{Broker, META_LOG, cx};
use crate::error::ErrorCode;
use crate::event::{DisconnectReason, Effect, Input, PeerChannel};
use crate::types::{ConnId, Millis, NodeId};

impl Broker {
    /// Starts the broker by opening the metadata log, which drives the rest of startup.
    pub(crate) fn begin(&mut self, out: &mut Vec<Effect<'_>>) {
        self.metadata.poll_voters(cx!(self, out));
        self.route(out);
        self.metadata.open_metadata(cx!(self, out));
    }

    pub(crate) fn on_input(&mut self, input: Input<'_>, out: &mut Vec<Effect<'_>>) {
        let cx = cx!(self, out);
        let Broker { replicas, metadata, cluster, .. } = self;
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
            Input::Trimmed { log, generation, result } => replicas.trimmed(cx, log, generation, result),
            Input::Carried { log, generation, dir } => replicas.on_future_log_caught_up(cx, log, generation, dir),
            Input::AbortsRemoved { log, generation, markers } => replicas.aborts_removed(log, generation, &markers),
            Input::DirFailed { dir } => replicas.dir_failed(cx, dir),
            Input::Answer { token, answer } => {
                if let Some(Waiting::Storage(operation)) = cx.purgatory.take(token) {
                    operation.complete(self, answer, out);
                }
            }
            Input::Ensemble(event) => metadata.on_zookeeper_event(cx, event),
            Input::Stop => cluster.lifecycle.begin_shutdown(cx, NodeView { replicas, metadata }),
            Input::Disconnected { conn } => self.on_disconnect(conn, out),
            Input::PeerLost { node, lane: channel, loss } => self.on_peer_lost(node, channel, loss, out),
            // The API layer decodes these.
            Input::Frame { .. } | Input::PeerReply { .. } => {}
            Input::Tick => {}
        }
    }

    /// Cleans up after a closed connection. If a broker used it, that broker may have failed.
    fn on_disconnect(&mut self, conn: ConnId, out: &mut Vec<Effect<'_>>) {
        self.fetch.sessions.disconnected(conn);
        self.fetch.followers.disconnected(conn);
        self.share_partitions.disconnected(cx!(self, out), &mut self.replicas, conn);
        self.metadata.disconnected(conn);
        self.cluster.checks.disconnected(conn);
        self.security.disconnected(conn);
        self.cluster.channel.cancel_forwarded_requests(cx!(self, out), conn);
        if let Some(id) = self.connections.disconnected(conn) {
            self.report_broker_disconnect(id, DisconnectReason::Broken, out);
        }
    }

    pub(crate) fn on_peer_lost(
        &mut self,
        node: NodeId,
        channel: PeerChannel,
        reason: DisconnectReason,
        out: &mut Vec<Effect<'_>>,
    ) {
        self.metadata.switch_voter_address(cx!(self, out), node, channel);
        if channel == PeerChannel::Quorum {
            self.metadata.on_quorum_disconnect(cx!(self, out), node, reason);
            self.route(out);
            let view = NodeView { replicas: &self.replicas, metadata: &self.metadata };
            self.cluster.lifecycle.voter_lost(cx!(self, out), view, node);
            self.report_broker_disconnect(node, reason, out);
        }
        if channel == PeerChannel::Control && reason == DisconnectReason::Broken {
            self.cluster.channel.count_forwarding_failure(cx!(self, out), node);
        }
        self.on_channel_closed(node, channel, reason, out);
    }

    /// The time of the next timer.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let settings = &self.state.settings.cluster;
        [
            self.purgatory.deadline(),
            self.replicas.deadline(),
            self.groups.deadline(),
            self.txns.deadline(),
            self.txn_peers.deadline(),
            self.share_coordinator.deadline(),
            self.share_partitions.deadline(),
            self.persister.deadline(),
            self.dead_letters.deadline(),
            self.metadata.deadline(),
            self.security.sessions.deadline(),
            self.state.audit.borrow().deadline(),
            self.state.changes.borrow().deadline(),
            self.end_offsets.next_destination().map(|_| self.state.now),
            self.end_offset_waiters.deadline(&self.end_offsets),
            self.cluster.lifecycle.deadline(settings.roles.broker),
            self.cluster.channel.deadline(settings.controller_socket_timeout_ms.max(1)),
            self.fetch.fetcher.deadline(settings.replica.socket_timeout_ms.max(1)),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Runs due timers and the work that follows every step.
    pub(crate) fn tick(&mut self, out: &mut Vec<Effect<'_>>) {
        self.route(out);
        while let Some((token, waiting)) = self.purgatory.take_due(self.state.now) {
            self.expire(token, waiting, out);
        }
        self.security.sessions.tick(self.state.now, out);
        let cx = cx!(self, out);
        self.replicas.tick(cx);
        self.groups.tick(cx, &mut self.replicas);
        self.end_offset_waiters.tick(cx, &self.end_offsets);
        self.txns.tick(cx, &mut self.replicas, &mut self.txn_peers);
        self.share_partitions.tick(cx, &mut self.replicas);
        self.share_coordinator.tick(cx, &mut self.replicas);
        self.persister.tick(cx, &mut self.share_coordinator, &mut self.replicas);
        self.cluster.lifecycle.poll_lifecycle(cx, NodeView { replicas: &self.replicas, metadata: &self.metadata });
        self.route(out);
        let cx = cx!(self, out);
        self.replicas.send_dir_assignments(cx);
        self.metadata.tick_quorum(cx);
        self.route(out);
        if self.state.settings.cluster.is_cluster() {
            self.poll_cluster(out);
        }
    }

    fn poll_cluster(&mut self, out: &mut Vec<Effect<'_>>) {
        if let Some(node) = self.cluster.channel.poll_controller_requests(cx!(self, out)) {
            self.reset_channel(node, PeerChannel::Control, out);
        }
        self.run_local_commands(out);
        self.route(out);
        let cx = cx!(self, out);
        self.cluster.channel.release_delayed_replies(cx);
        self.replicas.send_proposals(cx);
        self.replicas.send_resignations(cx);
        self.cluster.peers.poll_peers(cx);
        self.route(out);
        self.fetch.fetcher.schedule_changed_followers(cx!(self, out), &self.replicas);
        let timeout_ms = self.state.settings.cluster.replica.socket_timeout_ms.max(1);
        for node in self.fetch.fetcher.timed_out(self.state.now, timeout_ms) {
            self.reset_channel(node, PeerChannel::Fetch, out);
        }
        let has_address = |node| self.cluster.peers.has_address(node, PeerChannel::DeadLetters);
        let stalled = self.dead_letters.stalled(cx!(self, out), has_address);
        for node in stalled {
            self.reset_channel(node, PeerChannel::DeadLetters, out);
        }
        if let Some(node) = self.end_offsets.timed_out(self.state.now) {
            self.reset_channel(node, PeerChannel::Markers, out);
        }
        let peers = &self.cluster.peers;
        for (node, channel) in self.txn_peers.stalled(cx!(self, out), |node, channel| peers.has_address(node, channel))
        {
            self.reset_channel(node, channel, out);
        }
        let cx = cx!(self, out);
        let peers = &self.cluster.peers;
        for node in self.persister.peers().stalled(cx, |node| peers.has_address(node, PeerChannel::Share)) {
            self.reset_channel(node, PeerChannel::Share, out);
        }
    }

    /// Completes the given delayed operations as if they had timed out.
    pub(crate) fn expire_all(&mut self, tokens: Vec<Token>, out: &mut Vec<Effect<'_>>) {
        for token in tokens {
            if let Some(waiting) = self.purgatory.take(token) {
                self.expire(token, waiting, out);
            }
        }
    }

    fn expire(&mut self, token: Token, waiting: Waiting, out: &mut Vec<Effect<'_>>) {
        match waiting {
            Waiting::Partitions { parts, operation, .. } => operation.complete(self, parts, out),
            Waiting::Fetch { logs, operation } => {
                self.replicas.unwatch_fetch(token, &logs);
                operation.complete(self, WakeReason::Late, out);
            }
            Waiting::Storage(_) => {}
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
