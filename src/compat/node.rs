//! A node as a state machine: [`Node::step`] and [`Node::deadline`].

pub use crate::broker::MetricsCursor;
pub use crate::step::{RemoteJob, RemoteResult, TelemetryPush};

use super::channel::{lose_added_channels, of_response, reset_shared_connections};
use super::convert::with_effects;
use super::event::{Effect, Input};
use super::storage::LogManager;
use crate::api;
use crate::broker::{AfterRestart, BeforeRestart, Endpoint, create_missing_topics, cx};
use crate::config::security::Mechanism;
use crate::config::{BrokerSettings, Reload};
use crate::engine::{Engine, EngineConfig};
use crate::event::Level;
use crate::group::CoordinatorStats;
use crate::log::Disk;
use crate::meta::{InitialCredential, NewTopic};
use crate::metrics::Sink;
use crate::record::ValidationSummary;
use crate::security::acl::{Operation, ResourceKind};
use crate::security::principal::Principal;
use crate::security::sasl::scram::ScramCredential;
use crate::security::sasl::{GssAcceptor, TokenValidator};
use crate::step::{self, Channel, ConnectionFact, SourceEvent, SourceId, SourceRequest};
use crate::storage::Pass;
use crate::types::{ConnId, Epoch, Millis, NodeId, Offset, Partition, TopicId, Uuid};
use std::net::IpAddr;
use std::sync::Arc;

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
    engine: Engine,
    // The effects that the released enum lacks wait here for the `take_` methods.
    restarts: Vec<step::Effect<'static>>,
    remote_jobs: Vec<step::Effect<'static>>,
    source_requests: Vec<SourceRequest>,
    pushes: Vec<TelemetryPush>,
}

impl Node {
    /// A node that has not been started.
    pub fn new(config: NodeConfig) -> Self {
        let config = EngineConfig::new(config.settings, config.cluster_id, config.endpoints, config.seed);
        let (restarts, remote_jobs, source_requests, pushes) = Default::default();
        Node { engine: Engine::new(config), restarts, remote_jobs, source_requests, pushes }
    }

    /// Marks the cluster id as the placeholder of [`ClusterSettings::new_cluster_id`], which the id in the metadata log
    /// replaces. Call before startup, and store the result of [`Node::cluster_id`] when it changes.
    ///
    /// [`ClusterSettings::new_cluster_id`]: crate::config::ClusterSettings::new_cluster_id
    pub fn mark_cluster_id_as_placeholder(&mut self) {
        self.engine.broker.metadata.mark_cluster_id_as_placeholder();
    }

    /// The cluster id; `None` while it is a placeholder.
    pub fn cluster_id(&self) -> Option<&str> {
        self.engine.status().cluster_id()
    }

    /// Sets the text that clients see as the cluster id. Kafka allows any text, from which the caller derives the id.
    pub fn set_cluster_name(&mut self, name: String) {
        self.engine.broker.state.cluster_name = Some(name);
    }

    /// Records that the log directories hold partitions, so that the node never forms a new cluster. Call before
    /// startup.
    pub fn mark_partitions_found(&mut self) {
        self.engine.broker.metadata.mark_joined();
    }

    /// Sets the log directory ids, by index, before startup. A broker that restarts with the same ids is assumed to
    /// have its data (KIP-858).
    pub fn set_log_dirs(&mut self, ids: Vec<Uuid>) {
        self.engine.broker.replicas.dirs_mut().set_ids(ids);
    }

    /// The real path of each entry of `log.dirs`, in that order: storage reports directories by these paths.
    pub fn set_real_paths(&mut self, paths: Vec<String>) {
        self.engine.broker.replicas.dirs_mut().set_real_paths(paths);
    }

    /// The lowest level that is to be logged. Clients change it through the broker's `root` logger.
    pub fn log_level(&self) -> Level {
        self.engine.status().log_level()
    }

    /// Sets the initial log level.
    pub fn set_log_level(&mut self, level: Level) {
        self.engine.broker.state.log_level = level;
    }

    /// Records that some configured log directories are unusable. Their partitions stay offline.
    pub fn mark_log_dirs_incomplete(&mut self) {
        self.engine.broker.replicas.dirs_mut().mark_incomplete();
    }

    /// Allows logs in missing directories to be recreated empty, even without another replica. Call before startup.
    pub fn accept_lost_logs(&mut self) {
        self.engine.broker.replicas.dirs_mut().accept_lost_logs();
    }

    /// Accepts the remains of a damaged metadata log, although other nodes may have had more of it. Call before
    /// startup.
    pub fn accept_damaged_metadata(&mut self) {
        self.engine.broker.metadata.accept_damaged_metadata();
    }

    /// Sets the acceptor of Kerberos tickets. Without one, every GSSAPI login is refused.
    pub fn set_gss_acceptor(&mut self, acceptor: Arc<dyn GssAcceptor>) {
        self.engine.broker.security.sessions.set_gss_acceptor(acceptor);
    }

    /// Sets the validator of OAUTHBEARER tokens. Without one, every token is refused.
    pub fn set_token_validator(&mut self, validator: Arc<dyn TokenValidator>) {
        self.engine.broker.security.sessions.set_token_validator(validator);
    }

    /// Sets the secret from which SCRAM nonces and salts are derived: unpredictable bytes, different at every start.
    /// Call before startup.
    pub fn set_entropy(&mut self, entropy: [u8; 32]) {
        self.engine.broker.security.sessions.set_entropy(entropy);
        self.engine.broker.metadata.set_entropy(entropy);
    }

    /// Sets SCRAM users that this node creates as the controller, like those of `sasl.scram.initial.users`. Call before
    /// startup.
    pub fn set_initial_credentials(&mut self, credentials: Vec<InitialCredential>) {
        self.engine.broker.metadata.set_initial_credentials(credentials);
    }

    /// Sets the feature levels that this node records as the first controller of a new cluster. Call before startup.
    pub fn set_initial_features(&mut self, features: crate::meta::InitialFeatures) {
        self.engine.broker.metadata.set_initial_features(features);
    }

    /// Sets the user that a connection's client certificate maps to. Call before the connection's first frame.
    pub fn set_certificate_principal(&mut self, conn: ConnId, name: &str) {
        self.engine.broker.on_connection_fact(conn, ConnectionFact::CertificateUser(name));
    }

    /// Sets a connection's source port, which client metrics subscriptions can match. Call before its first frame.
    pub fn set_client_port(&mut self, conn: ConnId, port: u16) {
        self.engine.broker.on_connection_fact(conn, ConnectionFact::Port(port));
    }

    /// Whether a connection has logged in with SASL.
    pub fn is_authenticated(&self, conn: ConnId) -> bool {
        self.engine.status().is_authenticated(conn)
    }

    /// Records a new connection. Returns a delay if it exceeds a connection rate quota.
    pub fn connection_delay_ms(&mut self, now: Millis, listener: usize, ip: IpAddr) -> Option<Millis> {
        let broker = &mut self.engine.broker;
        broker.state.now = now;
        broker.security.quotas.connection_delay_ms(&broker.state, listener, ip)
    }

    /// Whether a request time quota is configured, which needs [`Node::record_request_time`].
    pub fn measures_request_time(&self) -> bool {
        self.engine.status().measures_request_time()
    }

    /// Records how long the step for a connection's frame took, in microseconds.
    pub fn record_request_time(&mut self, conn: ConnId, micros: u64) {
        self.engine.broker.on_connection_fact(conn, ConnectionFact::RequestMicros(micros));
    }

    /// Starts opening the logs. The node serves clients once all are open: see [`Node::is_ready`].
    pub fn start(&mut self, out: &mut Vec<Effect<'_>>) {
        self.run(self.engine.broker.state.now, step::Input::Start, out);
    }

    /// Whether the node accepts clients.
    pub fn is_ready(&self) -> bool {
        self.engine.status().is_ready()
    }

    /// Whether all logs are open. The broker may still be fenced.
    pub fn logs_loaded(&self) -> bool {
        self.engine.status().logs_loaded()
    }

    /// When [`Input::Tick`] is due, unless another input arrives first.
    pub fn deadline(&self) -> Option<Millis> {
        self.engine.deadline()
    }

    /// Sets the wall-clock time. The `now` passed to each step follows a forward jump of the wall clock only slowly.
    pub fn set_wall_clock(&mut self, wall: Millis) {
        self.engine.broker.state.wall_clock = wall;
    }

    /// Collects one slice of a scrape, which takes a bounded time. Returns when to call again, or `None` once the
    /// scrape is complete. The call may move [`Node::deadline`], because group lag needs offsets from other brokers.
    pub fn collect_metrics(&mut self, now: Millis, cursor: &mut MetricsCursor, sink: &mut dyn Sink) -> Option<Millis> {
        self.engine.collect_metrics(now, cursor, sink)
    }

    /// Number of delayed requests, for metrics.
    pub fn parked(&self) -> usize {
        self.engine.status().parked()
    }

    /// Number of unclean leader elections by this node as the controller, for metrics.
    pub fn unclean_elections(&self) -> u64 {
        self.engine.status().unclean_elections()
    }

    /// Whether `transaction.version` is recorded in this node's metadata, for metrics.
    pub fn transactions_enabled(&self) -> bool {
        self.engine.status().transactions_enabled()
    }

    /// Whether the cluster may have stored share groups, for metrics. Disabling the feature does not delete them.
    pub fn share_groups_enabled(&self) -> bool {
        self.engine.status().share_groups_enabled()
    }

    /// Number of ACLs, quotas and SCRAM entries in this node's metadata, for metrics.
    pub fn security_entries(&self) -> usize {
        self.engine.status().security_entries()
    }

    /// The leader epoch and the log generation of a partition, if this node leads it.
    pub fn leadership(&self, topic: TopicId, partition: Partition) -> Option<(Epoch, u32)> {
        self.engine.status().leadership(topic, partition)
    }

    /// Bytes held by deferred requests. The daemon subtracts them from its request memory budget.
    pub fn deferred_request_bytes(&self) -> usize {
        self.engine.status().deferred_request_bytes()
    }

    /// The bytes decompressed to validate a connection's last Produce request, or 0 if a summary would not have helped.
    /// The daemon uses it to choose the connections for [`Node::step_summarized`].
    pub fn decompressed_bytes(&self, conn: ConnId) -> usize {
        self.engine.status().decompressed_bytes(conn)
    }

    /// The impact of stopping this broker, according to its metadata.
    pub fn before_restart(&self) -> BeforeRestart {
        self.engine.status().before_restart()
    }

    /// This broker's progress in catching up after a restart.
    pub fn after_restart(&self) -> AfterRestart {
        self.engine.status().after_restart()
    }

    /// Why the topic of the group, transaction or share coordinator is missing and cannot be created, if it is so.
    pub fn internal_topic_problem(&self) -> Option<String> {
        self.engine.status().internal_topic_problem()
    }

    /// Drops the `topics` that exist, and asks the controller to create the rest. Refusals are logged. Call it only
    /// after the node has become ready.
    pub fn create_missing_topics(&mut self, now: Millis, topics: &mut Vec<NewTopic>, out: &mut Vec<Effect<'_>>) {
        let broker = &mut self.engine.broker;
        broker.state.now = now;
        with_effects(out, |out| create_missing_topics(cx!(broker, out), topics));
        self.run(now, step::Input::Tick, out);
    }

    /// Statistics of the group coordinator.
    pub fn coordinator_stats(&self) -> CoordinatorStats {
        self.engine.status().coordinator_stats()
    }

    /// Takes from `file` the static settings that can change without a restart. Dynamic configs keep their precedence.
    /// Call it only after the node has become ready.
    pub fn reload_settings(&mut self, now: Millis, file: &BrokerSettings, out: &mut Vec<Effect<'_>>) -> Reload {
        let reload = self.engine.status().preview_reload(file);
        self.run(now, step::Input::Reload(Arc::new(file.clone())), out);
        reload
    }

    /// Processes one input and appends the resulting effects to `out`, in order.
    pub fn step<'a>(&mut self, now: Millis, input: Input<'a>, out: &mut Vec<Effect<'a>>) {
        let broker = &mut self.engine.broker;
        let input = match input {
            Input::PeerReply { node, lane, bytes } => {
                let channel = of_response(broker, node, lane, bytes);
                step::Input::PeerReply { node, channel, bytes, verified: None }
            }
            Input::PeerLost { node, lane, loss } => {
                with_effects(out, |out| lose_added_channels(broker, node, lane, loss, out));
                input.into_internal()
            }
            _ => input.into_internal(),
        };
        self.run(now, input, out);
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
        self.run(now, step::Input::Frame { conn, slot, peer, bytes, summary: Some(summary) }, out);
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
        self.run(now, step::Input::PeerReply { node, channel: Channel::Fetch, bytes, verified: Some(verified) }, out);
    }

    /// Takes the metrics that clients have pushed. Call it after every step if `telemetry.otlp.endpoint` is set.
    #[inline]
    pub fn take_telemetry(&mut self) -> Vec<TelemetryPush> {
        std::mem::take(&mut self.pushes)
    }

    /// Takes what the mirrors need done with their sources. Call it after every step.
    #[inline]
    pub fn take_source_requests(&mut self) -> Vec<SourceRequest> {
        std::mem::take(&mut self.source_requests)
    }

    /// Like [`Node::step`], for an event of a connection to a mirror's source.
    pub fn step_source<'a>(&mut self, now: Millis, id: SourceId, event: SourceEvent<'a>, out: &mut Vec<Effect<'a>>) {
        self.run(now, step::Input::Source { id, event }, out);
    }

    /// Takes the work on the remote store that may start now. The driver runs each job at once, and passes its result
    /// to [`Node::step_remote`]. Call this after every step, once its effects are submitted to `storage` and the pass
    /// has ended. It may add to the output of `storage`.
    pub fn take_remote_jobs<D: Disk>(&mut self, now: Millis, storage: &mut LogManager<D>) -> Vec<RemoteJob> {
        let storage = storage.inner_mut();
        let mut pass = Pass::default();
        let mut jobs = Vec::new();
        for effect in self.restarts.drain(..).chain(self.remote_jobs.drain(..)) {
            if let Some(step::Effect::Remote(job)) = storage.submit(now, effect, &mut pass) {
                jobs.push(*job);
            }
        }
        storage.end_pass(now, &mut pass);
        jobs
    }

    /// Like [`Node::step`], for the result of a [`RemoteJob`].
    pub fn step_remote(&mut self, now: Millis, result: RemoteResult, out: &mut Vec<Effect<'_>>) {
        self.run(now, step::Input::Remote(result), out);
    }

    /// What is wrong with the remote store or with a partition's objects. `None` if all is well, or there is no store.
    pub fn remote_error(&self) -> Option<String> {
        self.engine.status().remote_error()
    }

    /// Marks a connection of a standalone node as the daemon's own. It needs no login, and has every right.
    pub fn trust_connection(&mut self, conn: ConnId) {
        self.engine.broker.on_connection_fact(conn, ConnectionFact::Trusted);
    }

    /// The stored credential of a SCRAM user.
    pub fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        self.engine.status().scram_credential(user, mechanism)
    }

    /// Adds a failed login on an HTTP port to the audit log.
    pub fn record_failed_login(&mut self, now: Millis, user: &str, host: &str, port: &str, scheme: &str, reason: &str) {
        self.engine.broker.state.audit.get_mut().record_failed_login(now, user, host, port, scheme, reason);
    }

    /// Whether a principal at a host may perform an operation on a resource, or `None` until the ACLs are loaded.
    /// With `audit_as`, which names the API, a denial is added to the audit log.
    pub fn authorize(
        &mut self,
        now: Millis,
        (principal, host): (&Principal, &str),
        (operation, kind, name): (Operation, ResourceKind, &str),
        audit_as: Option<&'static str>,
    ) -> Option<bool> {
        self.engine.broker.state.now = now;
        self.engine.status().authorize((principal, host), (operation, kind, name), audit_as)
    }

    /// The replication factor with which a service creates its missing topic.
    ///
    /// # Errors
    /// Says why it must not: a mirror or a restore can still bring the topic, and would find its name taken.
    pub fn plan_service_topic(&self, name: &str) -> Result<i16, String> {
        self.engine.status().plan_service_topic(name)
    }

    /// The offset at which a restore or a mirror's failover has left the topic's first partition. The original may have
    /// had more records.
    pub fn end_of_partial_copy(&self, name: &str) -> Option<Offset> {
        self.engine.status().end_of_partial_copy(name)
    }

    #[deprecated(note = "renamed to `mark_log_dirs_incomplete`")]
    pub fn lacks_log_dirs(&mut self) {
        self.mark_log_dirs_incomplete()
    }

    #[deprecated(note = "renamed to `logs_loaded`")]
    pub fn is_whole(&self) -> bool {
        self.logs_loaded()
    }

    #[deprecated(note = "renamed to `deferred_request_bytes`")]
    pub fn kept_bytes(&self) -> usize {
        self.deferred_request_bytes()
    }

    #[deprecated(note = "renamed to `coordinator_stats`")]
    pub fn groups_kept(&self) -> CoordinatorStats {
        self.coordinator_stats()
    }

    fn run<'a>(&mut self, now: Millis, input: step::Input<'a>, out: &mut Vec<Effect<'a>>) {
        let mut effects = Vec::new();
        self.engine.step(now, input, &mut effects);
        let has_reset = reset_shared_connections(&mut self.engine.broker, &mut effects);
        let mut results = Vec::new();
        for effect in effects {
            match effect {
                // The released effects have no such job, and it needs nothing from the driver.
                step::Effect::Process { token, job } => results.push((token, Box::new(job.run()))),
                // A driver without a remote store takes no seeds.
                step::Effect::Restart { log, generation, start, seed: Some(seed), .. } if seed.epochs.is_empty() => {
                    out.push(Effect::Restart { log, generation, start })
                }
                step::Effect::Restart { log, generation, start, seed: seed @ Some(_), removal } => {
                    self.restarts.push(step::Effect::Restart { log, generation, start, seed, removal });
                }
                step::Effect::Remote(job) => self.remote_jobs.push(step::Effect::Remote(job)),
                step::Effect::Source(request) => self.source_requests.push(request),
                step::Effect::Telemetry(push) => self.pushes.push(push),
                other => out.extend(Effect::from_internal(other)),
            }
        }
        for (token, result) in results {
            self.run(now, step::Input::Processed { token, result }, out);
        }
        if has_reset {
            // The calls that the reset has failed are completed in a step.
            self.run(now, step::Input::Tick, out);
        }
    }
}
