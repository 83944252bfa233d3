//! The entry point of the core: [`Node::step`] and [`Node::deadline`].

use crate::api;
use crate::broker::security::Quotas;
use crate::broker::{
    AfterRestart, BeforeRestart, Broker, Endpoint, ShareCoordinator, create_missing_topics, cx, internal_topic_problem,
};
use crate::config::{BrokerSettings, Reload};
use crate::event::{Effect, Input, Level};
use crate::group::CoordinatorStats;
use crate::log::Disk;
use crate::meta::feature;
use crate::meta::{InitialCredential, NewTopic};
use crate::metrics::Sink;
use crate::mirror::{Mirrors, SourceEvent, SourceId, SourceRequest};
use crate::record::ValidationSummary;
use crate::security::principal::Principal;
use crate::security::sasl::{GssAcceptor, TokenValidator};
use crate::share::SHARE_STATE_TOPIC;
use crate::storage::LogManager;
use crate::types::{ConnId, Epoch, Millis, NodeId, Partition, TopicId, Uuid};
use std::net::IpAddr;
use std::sync::Arc;

mod deprecated;
mod services;

pub use crate::broker::telemetry::TelemetryPush;
pub use crate::broker::{MetricsCursor, RemoteJob, RemoteResult};

/// Startup parameters of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Settings from the config file and the command line.
    pub settings: Arc<BrokerSettings>,
    /// The cluster's id, from `meta.properties`.
    pub cluster_id: Uuid,
    /// Advertised endpoints by listener index, with the bound port where port 0 was configured.
    pub endpoints: Vec<Endpoint>,
    /// Seed for topic ids and session ids: 128 unpredictable bits, different at every start.
    pub seed: [u64; 2],
}

/// One node: a broker and its controller.
#[derive(Debug)]
pub struct Node {
    broker: Broker,
    mirrors: Mirrors,
    stop: ShutdownPhase,
}

/// How long pending requests may wait for other nodes during shutdown, in milliseconds. Those nodes may be down, and
/// clients retry elsewhere.
const DRAIN_MS: Millis = 1_000;

/// Shutdown progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShutdownPhase {
    /// No shutdown was requested.
    Running,
    /// Controlled shutdown is moving leaderships to other brokers.
    MovingLeaders,
    /// Pending requests are being completed. A standalone node waits only for its own disk, and has no deadline.
    Draining {
        /// When the remaining requests are completed as timed out.
        until: Option<Millis>,
    },
    /// All requests are answered.
    Done,
}

impl Node {
    /// A node that has not been started.
    pub fn new(config: NodeConfig) -> Self {
        let broker = Broker::new(config.settings, config.cluster_id, config.endpoints, config.seed);
        Node { broker, mirrors: Mirrors::default(), stop: ShutdownPhase::Running }
    }

    /// Marks the cluster id as the placeholder of [`ClusterSettings::new_cluster_id`], which the id in the metadata log
    /// replaces. Call before startup, and store the result of [`Node::cluster_id`] when it changes.
    ///
    /// [`ClusterSettings::new_cluster_id`]: crate::config::ClusterSettings::new_cluster_id
    pub fn mark_cluster_id_as_placeholder(&mut self) {
        self.broker.metadata.mark_cluster_id_as_placeholder();
    }

    /// The cluster id; `None` while it is a placeholder.
    pub fn cluster_id(&self) -> Option<&str> {
        (!self.broker.metadata.awaits_cluster_id()).then_some(self.broker.state.cluster_id.as_str())
    }

    /// Sets the text that clients see as the cluster id. Kafka allows any text, from which the caller derives the id.
    pub fn set_cluster_name(&mut self, name: String) {
        self.broker.state.cluster_name = Some(name);
    }

    /// Records that the log directories hold partitions, so that the node never forms a new cluster. Call before
    /// startup.
    pub fn mark_partitions_found(&mut self) {
        self.broker.metadata.mark_partitions_found();
    }

    /// Sets the log directory ids, by index, before startup. A broker that restarts with the same ids is assumed to
    /// have its data (KIP-858).
    pub fn set_log_dirs(&mut self, ids: Vec<Uuid>) {
        self.broker.replicas.set_log_dirs(ids);
    }

    /// The real path of each entry of `log.dirs`, in that order: storage reports directories by these paths.
    pub fn set_real_paths(&mut self, paths: Vec<String>) {
        self.broker.replicas.set_real_paths(paths);
    }

    /// The lowest level that is to be logged. Clients change it through the broker's `root` logger.
    pub fn log_level(&self) -> Level {
        self.broker.state.log_level
    }

    /// Sets the initial log level.
    pub fn set_log_level(&mut self, level: Level) {
        self.broker.state.log_level = level;
    }

    /// Records that some configured log directories are unusable. Their partitions stay offline.
    pub fn mark_log_dirs_incomplete(&mut self) {
        self.broker.replicas.mark_log_dirs_incomplete();
    }

    /// Allows logs in missing directories to be recreated empty, even without another replica. Call before startup.
    pub fn accept_lost_logs(&mut self) {
        self.broker.replicas.accept_lost_logs();
    }

    /// Accepts the remains of a damaged metadata log, although other nodes may have had more of it. Call before
    /// startup.
    pub fn accept_damaged_metadata(&mut self) {
        self.broker.metadata.accept_damaged_metadata();
    }

    /// Sets the acceptor of Kerberos tickets. Without one, every GSSAPI login is refused.
    pub fn set_gss_acceptor(&mut self, acceptor: Arc<dyn GssAcceptor>) {
        self.broker.security.sessions.set_gss_acceptor(acceptor);
    }

    /// Sets the validator of OAUTHBEARER tokens. Without one, every token is refused.
    pub fn set_token_validator(&mut self, validator: Arc<dyn TokenValidator>) {
        self.broker.security.sessions.set_token_validator(validator);
    }

    /// Sets the secret from which SCRAM nonces and salts are derived: unpredictable bytes, different at every start.
    /// Call before startup.
    pub fn set_entropy(&mut self, entropy: [u8; 32]) {
        self.broker.security.sessions.set_entropy(entropy);
        self.broker.metadata.set_entropy(entropy);
    }

    /// Sets SCRAM users that this node creates as the controller, like those of `sasl.scram.initial.users`. Call before
    /// startup.
    pub fn set_initial_credentials(&mut self, credentials: Vec<InitialCredential>) {
        self.broker.metadata.set_initial_credentials(credentials);
    }

    /// Sets the feature levels that this node records as the first controller of a new cluster. Call before startup.
    pub fn set_initial_features(&mut self, features: crate::meta::InitialFeatures) {
        self.broker.metadata.set_initial_features(features);
    }

    /// Sets the user that a connection's client certificate maps to. Call before the connection's first frame.
    pub fn set_certificate_principal(&mut self, conn: ConnId, name: &str) {
        self.broker.security.sessions.set_certificate_principal(conn, Principal::user(name));
    }

    /// Sets a connection's source port, which client metrics subscriptions can match. Call before its first frame.
    pub fn set_client_port(&mut self, conn: ConnId, port: u16) {
        self.broker.telemetry.set_port(&self.broker.state, conn, port);
    }

    /// Whether a connection has logged in with SASL.
    pub fn is_authenticated(&self, conn: ConnId) -> bool {
        self.broker.security.sessions.is_authenticated(conn)
    }

    /// Records a new connection. Returns a delay if it exceeds a connection rate quota.
    pub fn connection_delay_ms(&mut self, now: Millis, listener: usize, ip: IpAddr) -> Option<Millis> {
        let broker = &mut self.broker;
        broker.state.now = now;
        broker.security.quotas.connection_delay_ms(&broker.state, listener, ip)
    }

    /// Whether a request time quota is configured, which needs [`Node::record_request_time`].
    pub fn measures_request_time(&self) -> bool {
        Quotas::measures_request_time(&self.broker.state)
    }

    /// Records how long the step for a connection's frame took, in microseconds.
    pub fn record_request_time(&mut self, conn: ConnId, micros: u64) {
        self.broker.security.quotas.record_request_time(conn, micros);
    }

    /// Starts opening the logs. The node serves clients once all are open: see [`Node::is_ready`].
    pub fn start(&mut self, out: &mut Vec<Effect<'_>>) {
        self.broker.begin(out);
    }

    /// Whether the node accepts clients.
    pub fn is_ready(&self) -> bool {
        self.broker.status().is_ready()
    }

    /// Whether all logs are open. The broker may still be fenced.
    pub fn logs_loaded(&self) -> bool {
        self.broker.status().logs_loaded()
    }

    /// When [`Input::Tick`] is due, unless another input arrives first.
    pub fn deadline(&self) -> Option<Millis> {
        let drained = match self.stop {
            ShutdownPhase::Draining { until } => until,
            _ => None,
        };
        [self.broker.deadline(), self.mirrors.deadline(), drained].into_iter().flatten().min()
    }

    /// Sets the wall-clock time. The `now` passed to each step follows a forward jump of the wall clock only slowly.
    pub fn set_wall_clock(&mut self, wall: Millis) {
        self.broker.state.wall_clock = wall;
    }

    /// Collects one slice of a scrape, which takes a bounded time. Returns when to call again, or `None` once the
    /// scrape is complete. The call may move [`Node::deadline`], because group lag needs offsets from other brokers.
    pub fn collect_metrics(&mut self, now: Millis, cursor: &mut MetricsCursor, sink: &mut dyn Sink) -> Option<Millis> {
        self.broker.state.now = now;
        let next = self.broker.collect_metrics(cursor, sink);
        if next.is_none() {
            self.mirrors.collect_metrics(&self.broker, sink);
        }
        next
    }

    /// Number of delayed requests, for metrics.
    pub fn parked(&self) -> usize {
        self.broker.purgatory.len()
    }

    /// Number of unclean leader elections by this node as the controller, for metrics.
    pub fn unclean_elections(&self) -> u64 {
        self.broker.metadata.unclean_elections()
    }

    /// Whether `transaction.version` is recorded in this node's metadata, for metrics.
    pub fn transactions_enabled(&self) -> bool {
        self.broker.state.image.feature_level(feature::TRANSACTION.name).is_some()
    }

    /// Whether the cluster may have stored share groups, for metrics. Disabling the feature does not delete them.
    pub fn share_groups_enabled(&self) -> bool {
        let image = &self.broker.state.image;
        ShareCoordinator::is_enabled(image) || image.topic(SHARE_STATE_TOPIC).is_some()
    }

    /// Number of ACLs, quotas and SCRAM entries in this node's metadata, for metrics.
    pub fn security_entries(&self) -> usize {
        self.broker.state.image.security_entries()
    }

    /// The leader epoch and the log generation of a partition, if this node leads it.
    pub fn leadership(&self, topic: TopicId, partition: Partition) -> Option<(Epoch, u32)> {
        let replicas = &self.broker.replicas;
        let leader = replicas.leader_at(replicas.find(topic, partition)?, -1).ok()?;
        Some((leader.epoch, leader.generation))
    }

    /// Bytes held by deferred requests. The daemon subtracts them from its request memory budget.
    pub fn deferred_request_bytes(&self) -> usize {
        self.broker.connections.bytes()
    }

    /// The bytes decompressed to validate a connection's last Produce request, or 0 if a summary would not have helped.
    /// The daemon uses it to choose the connections for [`Node::step_summarized`].
    pub fn decompressed_bytes(&self, conn: ConnId) -> usize {
        self.broker.connections.decompressed_bytes(conn)
    }

    /// The impact of stopping this broker, according to its metadata.
    pub fn before_restart(&self) -> BeforeRestart {
        self.broker.cache().before_restart()
    }

    /// This broker's progress in catching up after a restart.
    pub fn after_restart(&self) -> AfterRestart {
        self.broker.cache().after_restart(self.is_ready())
    }

    /// Why the topic of the group, transaction or share coordinator is missing and cannot be created, if it is so.
    pub fn internal_topic_problem(&self) -> Option<String> {
        internal_topic_problem(&self.broker.state)
    }

    /// Drops the `topics` that exist, and asks the controller to create the rest. Refusals are logged. Call it only
    /// after the node has become ready.
    pub fn create_missing_topics(&mut self, now: Millis, topics: &mut Vec<NewTopic>, out: &mut Vec<Effect<'_>>) {
        let broker = &mut self.broker;
        broker.state.now = now;
        let earlier = out.len();
        create_missing_topics(cx!(broker, out), topics);
        broker.route(out);
        self.finish_step(now, earlier, out);
    }

    /// Statistics of the group coordinator.
    pub fn coordinator_stats(&self) -> CoordinatorStats {
        self.broker.groups.stats()
    }

    /// Takes from `file` the static settings that can change without a restart. Dynamic configs keep their precedence.
    /// Call it only after the node has become ready.
    pub fn reload_settings(&mut self, now: Millis, file: &BrokerSettings, out: &mut Vec<Effect<'_>>) -> Reload {
        self.broker.state.now = now;
        let earlier = out.len();
        let reload = self.broker.reload_settings(file, out);
        self.finish_step(now, earlier, out);
        reload
    }

    /// Processes one input and appends the resulting effects to `out`, in order.
    pub fn step<'a>(&mut self, now: Millis, input: Input<'a>, out: &mut Vec<Effect<'a>>) {
        let broker = &mut self.broker;
        broker.state.now = now;
        let earlier = out.len();
        match input {
            // A standalone node drains without a deadline, so new requests could keep it from ever stopping. The
            // connection closes with the process, and the client retries.
            Input::Frame { conn, slot, .. }
                if self.stop == (ShutdownPhase::Draining { until: None })
                    && !broker.connections.is_active(conn, slot) => {}
            Input::Frame { .. } if self.stop == ShutdownPhase::Done => {}
            Input::Frame { conn, slot, peer, bytes } => {
                api::dispatch(broker, now, api::Frame { conn, slot, peer, bytes }, out)
            }
            Input::PeerReply { node, lane: channel, bytes } => api::peer::reply(broker, now, node, channel, bytes, out),
            Input::Stop if self.stop != ShutdownPhase::Running => {}
            Input::Stop => {
                self.stop = ShutdownPhase::MovingLeaders;
                broker.on_input(input, out);
            }
            _ => broker.on_input(input, out),
        }
        self.finish_step(now, earlier, out);
    }

    /// Like [`Node::step`] for a frame, with the result of [`api::produce::summarize`] for the same bytes. The effects
    /// are the same, but the checks that the summary covers are not repeated.
    pub fn step_summarized<'a>(
        &mut self,
        now: Millis,
        frame: api::Frame<'a>,
        summary: ValidationSummary,
        out: &mut Vec<Effect<'a>>,
    ) {
        let api::Frame { conn, slot, peer, bytes } = frame;
        self.broker.connections.set_summary(conn, slot, summary);
        self.step(now, Input::Frame { conn, slot, peer, bytes }, out);
        self.broker.connections.drop_unused_summary(conn, slot);
    }

    /// Like [`Node::step`] for a response from `node` on the fetch channel, with the result of
    /// [`api::verify_fetch_response`] for the same bytes. The effects are the same, but no checksum is computed.
    pub fn step_verified_fetch<'a>(
        &mut self,
        now: Millis,
        node: NodeId,
        bytes: &'a [u8],
        verified: api::VerifiedFetch,
        out: &mut Vec<Effect<'a>>,
    ) {
        self.broker.state.now = now;
        let earlier = out.len();
        api::peer::fetch::reply(&mut self.broker, now, node, bytes, Some(verified), out);
        self.finish_step(now, earlier, out);
    }

    /// Takes the metrics that clients have pushed. Call it after every step if `telemetry.otlp.endpoint` is set.
    #[inline]
    pub fn take_telemetry(&mut self) -> Vec<TelemetryPush> {
        self.broker.telemetry.take_pushes()
    }

    /// Takes what the mirrors need done with their sources. Call it after every step.
    #[inline]
    pub fn take_source_requests(&mut self) -> Vec<SourceRequest> {
        self.mirrors.take_requests()
    }

    /// Like [`Node::step`], for an event of a connection to a mirror's source.
    pub fn step_source<'a>(&mut self, now: Millis, id: SourceId, event: SourceEvent<'a>, out: &mut Vec<Effect<'a>>) {
        self.broker.state.now = now;
        let earlier = out.len();
        self.mirrors.on_event(&mut self.broker, id, event, out);
        self.finish_step(now, earlier, out);
    }

    /// Takes the work on the remote store that may start now. The driver runs each job at once, and passes its result
    /// to [`Node::step_remote`]. Call this after every step, once its effects are submitted to `storage` and the pass
    /// has ended. It may add to the output of `storage`.
    pub fn take_remote_jobs<D: Disk>(&mut self, now: Millis, storage: &mut LogManager<D>) -> Vec<RemoteJob> {
        for (log, generation, seed) in self.broker.replicas.take_seeded_restarts() {
            storage.restart_with(now, log, generation, seed);
        }
        self.broker.remote.start_jobs(|log, generation| storage.export(log, generation))
    }

    /// Like [`Node::step`], for the result of a [`RemoteJob`].
    pub fn step_remote(&mut self, now: Millis, result: RemoteResult, out: &mut Vec<Effect<'_>>) {
        if self.stop == ShutdownPhase::Done {
            return;
        }
        let (broker, earlier) = (&mut self.broker, out.len());
        broker.state.now = now;
        broker.remote.on_result(cx!(broker, out), result);
        self.finish_step(now, earlier, out);
    }

    /// What is wrong with the remote store or with a partition's objects. `None` if all is well, or there is no store.
    pub fn remote_error(&self) -> Option<String> {
        self.broker.remote.error().map(str::to_owned)
    }

    /// Runs the work that follows every input. The effects of this step begin at `out[earlier]`.
    fn finish_step(&mut self, now: Millis, earlier: usize, out: &mut Vec<Effect<'_>>) {
        self.broker.tick(out);
        self.stop_if_due(now, out);
        self.broker.route(out);
        self.mirrors.poll(&mut self.broker, self.stop == ShutdownPhase::Running, out);
        api::peer::pump(&mut self.broker, now, out);
        let broker = &mut self.broker;
        broker.connections.release_completed(earlier, out);
        api::finish_replies(broker, earlier, out);
        broker.counters.count_errors(broker.state.log_level, earlier, out);
        broker.state.flush_changes(now, out);
        if broker.security.is_enabled() {
            broker.security.finish_step(&broker.connections, &out[earlier..]);
            broker.state.audit.get_mut().flush(now, out);
            if !broker.state.are_acls_loaded {
                let status = broker.status();
                broker.state.are_acls_loaded = broker.security.has_loaded_acls(&broker.state, status, &broker.metadata);
            }
        }
    }

    fn stop_if_due(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let broker = &mut self.broker;
        if self.stop == ShutdownPhase::MovingLeaders && broker.status().is_shut_down {
            let until = broker.state.settings.cluster.is_cluster().then(|| now.saturating_add(DRAIN_MS));
            self.stop = ShutdownPhase::Draining { until };
            // Requests that wait for the disk are left to finish.
            broker.expire_all(broker.purgatory.fetches(), out);
            broker.groups.drain(cx!(broker, out));
            broker.txns.drain(cx!(broker, out));
            broker.persister.drain(cx!(broker, out));
            broker.route(out);
        }
        let ShutdownPhase::Draining { until } = self.stop else { return };
        let is_late = until.is_some_and(|until| until <= now);
        if is_late {
            broker.expire_all(broker.purgatory.all(), out);
        }
        // Stopping while a log is being opened or truncated would force recovery on the next start.
        let is_opening = || broker.state.settings.cluster.is_cluster() && broker.replicas.is_opening_logs();
        if is_late || (broker.purgatory.is_empty() && !broker.connections.has_appends() && !is_opening()) {
            self.stop = ShutdownPhase::Done;
            broker.replicas.save_producers(cx!(broker, out));
            broker.state.flush_changes(Millis::MAX, out);
            out.push(Effect::Stopped);
        }
    }
}
