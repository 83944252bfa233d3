//! Executes the core's effects. Storage effects go to `StorageManager`, whose immediate results are fed back to the core
//! until it emits no more effects.

use super::Completion;
use super::shared_ranges::SharedRanges;
use crate::admin::reload::ConfigReader;
use crate::admin::{health, probes};
use crate::cli::Options;
use crate::cluster_id_file::ClusterIdFile;
use crate::disk::{Placeholders, RealDisk, RealFile, StorageWorkers};
use crate::http::HttpResponse;
use crate::http::calls::{HttpRoute, LoopCall};
use crate::logging::{self, LogLimit};
use crate::metrics::{Metrics, MetricsSnapshot};
use crate::mirror_sources::{SourceResult, Sources};
use crate::net::clients::{ClientConnection, ClientConnections};
use crate::net::network::Network;
use crate::net::outbound::{FilePart, Part, SENDFILE_BYTES_MIN};
use crate::net::peers::Peers;
use crate::net::processor::Action;
use crate::net::unsent::UnsentBytes;
use crate::remote::RemoteWorkers;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::thread_pool::ThreadPool;
use crate::telemetry::Exporter;
use crate::tls::Contexts;
use crate::zookeeper::ZooKeeper;
use kq::engine::Engine;
use kq_base::event::{CloseKind, Level, Peer};
use kq_base::types::{ConnId, FileRange, Millis};
use kq_base::wire::Chunk;
use kq_config::BrokerSettings;
use kq_log::DiskFile;
use kq_step::{ConnectionFact, Effect, Input, SourceEvent};
use kq_storage::{JobResult, Pass, StorageManager};
use std::sync::Arc;
use std::time::Instant;

/// The capacity that a reused list keeps after a burst.
pub(super) const SPARE_ITEMS_MAX: usize = 4096;

static INVALID_REQUESTS: LogLimit = LogLimit::new();
static FAILED_LOGINS: LogLimit = LogLimit::new();
static ROUTINE_CLOSES: LogLimit = LogLimit::new();

/// All state outside the core that an effect can act on.
pub(crate) struct EffectExecutor {
    /// Accepted connections.
    pub connections: ClientConnections,
    /// Outgoing connections to other nodes.
    pub peers: Peers,
    /// Connections to the sources of mirrors.
    sources: Sources,
    pub network: Network,
    pub tls: Arc<Contexts>,
    /// The ZooKeeper client, if metadata is stored there.
    pub zookeeper: Option<ZooKeeper>,
    pub storage: StorageManager<RealDisk>,
    /// Directories that need the cluster ID once the node knows it.
    pub placeholders: Placeholders,
    /// Taken once the node is ready, and so part of a cluster.
    pub cluster_id_file: Option<ClusterIdFile>,
    workers: StorageWorkers,
    /// Results that wait for [`EffectExecutor::perform`], so that no compaction is installed between locating a file
    /// range and opening its file.
    cold_fetches: Vec<JobResult<RealDisk>>,
    /// The requests of [`Effect::Redispatch`], with the next one last.
    redispatched: Vec<(ConnId, u64, Peer, Vec<u8>)>,
    spare_effects: Vec<Effect<'static>>,
    pub(super) shared_ranges: SharedRanges,
    /// Runs the jobs for the remote store, if there is one.
    pub remote: Option<RemoteWorkers>,
    /// Forwards clients' metrics, if there is a collector.
    pub telemetry: Option<Exporter>,
    /// Completions from worker threads.
    pub mailbox: Mailbox<Completion>,
    /// The current broker settings.
    pub settings: Arc<BrokerSettings>,
    pub metrics: Metrics,
    pub(super) failed_logins: super::failed_logins::FailedLogins,
    /// The response of a scrape that has been encoded.
    pub metrics_response: Option<HttpResponse>,
    /// The calls of the HTTP services that have arrived in this pass.
    pub calls: Vec<LoopCall>,
    /// The time at the start of this pass.
    pub now: Millis,
    /// The node accepts clients.
    pub ready: bool,
    /// The core has stopped and answered all pending requests.
    pub stopped: bool,
    /// A fatal error that ends the event loop.
    pub fatal: Option<String>,
    /// The thread for the key derivation of SCRAM logins to other nodes.
    pub logins: ThreadPool,
    pub config_reader: ConfigReader,
    /// `--container`.
    is_container: bool,
    started_seconds: f64,
}

impl EffectExecutor {
    pub(crate) fn new(
        storage: StorageManager<RealDisk>,
        workers: StorageWorkers,
        network: Network,
        mailbox: Mailbox<Completion>,
        settings: Arc<BrokerSettings>,
        options: Options,
        tls: Arc<Contexts>,
    ) -> EffectExecutor {
        let connect = |ensemble| {
            ZooKeeper::new(ensemble, settings.security.zookeeper.clone(), mailbox.sender(Completion::ZooKeeper))
        };
        let zookeeper = settings.cluster.zookeeper.clone().map(connect);
        let source_results = mailbox.sender(Completion::Source);
        EffectExecutor {
            connections: ClientConnections::default(),
            peers: Peers::new(&settings),
            sources: Sources::new(move |result| source_results.post(result)),
            network,
            tls: Arc::clone(&tls),
            zookeeper,
            storage,
            placeholders: Placeholders::default(),
            cluster_id_file: None,
            workers,
            cold_fetches: Vec::new(),
            redispatched: Vec::new(),
            spare_effects: Vec::new(),
            shared_ranges: SharedRanges::default(),
            remote: None,
            telemetry: None,
            mailbox,
            settings,
            metrics: Metrics::default(),
            failed_logins: Default::default(),
            metrics_response: None,
            calls: Vec::new(),
            now: 0,
            ready: false,
            stopped: false,
            fatal: None,
            logins: ThreadPool::on_runtime(1),
            is_container: options.container,
            config_reader: ConfigReader::new(options, tls),
            started_seconds: crate::runtime::clock::wall_us() as f64 / 1e6,
        }
    }

    /// Executes effects, and the effects of their immediate results.
    pub(crate) fn perform(&mut self, node: &mut Engine, effects: Vec<Effect<'_>>) {
        self.perform_in(Pass::default(), node, effects);
    }

    /// Like [`EffectExecutor::perform`], for effects that borrow from the buffers that are shared with `pass`.
    pub(crate) fn perform_in<'a>(&mut self, pass: Pass<'a>, node: &mut Engine, effects: Vec<Effect<'a>>) {
        self.execute(pass, node, effects);
        // Each deferred request releases the next, and a connection may have thousands, so this must not recurse.
        while let Some((conn, slot, peer, bytes)) = self.redispatched.pop() {
            let mut effects = self.effect_buffer();
            let started = node.status().measures_request_time().then(Instant::now);
            node.step(self.now, Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None }, &mut effects);
            if let Some(started) = started {
                let fact = ConnectionFact::RequestMicros(started.elapsed().as_micros() as u64);
                node.step(self.now, Input::Connection { conn, fact }, &mut effects);
            }
            self.execute(Pass::default(), node, effects);
        }
    }

    /// An empty list of effects, with the memory of the last one that was executed.
    pub(super) fn effect_buffer<'a>(&mut self) -> Vec<Effect<'a>> {
        recycle(std::mem::take(&mut self.spare_effects))
    }

    fn execute<'a>(&mut self, mut pass: Pass<'a>, node: &mut Engine, mut effects: Vec<Effect<'a>>) {
        let earlier = self.redispatched.len();
        loop {
            // This blocks once in a cluster's life, before its first partition is created.
            if !self.placeholders.is_empty()
                && let Some(Err(why)) = node.status().cluster_id().map(|id| self.placeholders.replace(id))
            {
                self.fatal = Some(why);
            }
            for effect in effects.drain(..) {
                let Some(effect) = self.storage.submit(self.now, effect, &mut pass) else { continue };
                match effect {
                    Effect::Reply { conn, slot, chunks, throttle_ms } => self.reply(conn, slot, chunks, throttle_ms),
                    Effect::AwaitSent { conn } => self.network.act(conn, Action::ReportSent),
                    Effect::Close { conn, kind, reason } => {
                        self.metrics.protocol_errors += 1;
                        log_close(self.connections.peek(conn), kind, &reason);
                        if kind == CloseKind::FailedLogin
                            && let Some(client) = self.connections.peek(conn)
                        {
                            self.failed_logins.record_failure(self.now, client.ip);
                        }
                        self.close(conn);
                    }
                    Effect::Redispatch { conn, slot, peer, bytes } => self.redispatched.push((conn, slot, peer, bytes)),
                    Effect::Log { level, message } => logging::emit(level, &message),
                    Effect::Peer { node, channel, address } => self.peers.set_address(self.now, node, channel, address),
                    Effect::Send { node, channel, frame } => self.peers.send(self.now, node, channel, frame),
                    Effect::ZooKeeper(request) => {
                        if let Some(Err(reason)) = self.zookeeper.as_mut().map(|zookeeper| zookeeper.request(request)) {
                            self.fatal = Some(reason);
                        }
                    }
                    Effect::Settings { settings } => {
                        self.workers.configure(&settings);
                        self.network.configure(&settings);
                        self.settings = settings;
                    }
                    Effect::Remote(job) => self.remote.as_ref().expect("only a node with a store has jobs").run(*job),
                    Effect::Source(request) => self.sources.perform(request),
                    Effect::Telemetry(push) => {
                        if let Some(exporter) = &self.telemetry {
                            exporter.export(push);
                        }
                    }
                    Effect::Stopped => self.stopped = true,
                    Effect::Fatal { reason } => self.fatal = Some(reason),
                    other => unreachable!("the storage manager handles {other:?}"),
                }
            }
            self.storage.end_pass(self.now, &mut pass);
            while let Some(result) = self.cold_fetches.pop() {
                self.storage.complete(self.now, result);
            }
            self.start_storage_jobs();
            node.step_all(
                self.now,
                &mut self.storage.output().inputs.drain(..).map(|input| input as Input<'a>),
                &mut effects,
            );
            if effects.is_empty() {
                break;
            }
        }
        self.storage.drop_loaded();
        if self.storage.all_dirs_offline() {
            self.fatal.get_or_insert_with(|| "all log directories are offline".into());
        }
        self.redispatched[earlier..].reverse();
        self.spare_effects = recycle(effects);
    }

    /// Passes the sources' responses to the core, which appends fetched batches without a copy.
    pub(crate) fn step_sources(&mut self, node: &mut Engine) {
        for SourceResult { id, response } in std::mem::take(&mut self.sources.results) {
            let mut pass = Pass::default();
            let mut effects = self.effect_buffer();
            let event = match &response {
                Ok(None) => SourceEvent::Progress,
                Ok(Some((buffer, check))) => {
                    pass.share(buffer);
                    SourceEvent::Response { bytes: (**buffer).as_ref(), check: *check }
                }
                Err(reason) => SourceEvent::Lost { reason: reason.clone() },
            };
            node.step(self.now, Input::Source { id, event }, &mut effects);
            self.perform_in(pass, node, effects);
        }
    }

    /// Starts the storage manager's jobs and writes its log events.
    pub(crate) fn start_storage_jobs(&mut self) {
        let output = self.storage.output();
        self.workers.run_all(output.jobs.drain(..));
        output.log_events.drain(..).for_each(|(level, message)| logging::emit(level, &message));
    }

    /// Waits for the storage jobs and closes the logs.
    pub(crate) fn close_logs(mut self) -> Result<(), String> {
        self.start_storage_jobs();
        let _watchdog = self.watch_closing();
        self.workers.finish()?;
        self.storage.close()
    }

    /// Handles a worker thread's result, and adds what the core has to know of it to `inputs`.
    pub(crate) fn handle_completion(&mut self, completion: Completion, inputs: &mut Vec<Input<'static>>) {
        match completion {
            Completion::Storage(result) if result.is_cold_fetch() => {
                self.metrics.cold_reads += 1;
                self.cold_fetches.push(*result);
            }
            Completion::Storage(result) => {
                if let Some((dir, us)) = result.flush_duration() {
                    self.metrics.synced(dir, us);
                }
                self.storage.complete(self.now, *result);
            }
            Completion::Remote(result) => inputs.push(Input::Remote(*result)),
            Completion::Network(event) => return self.network.on_event(event),
            Completion::Login(result) => self.peers.continue_login(self.now, result),
            Completion::Source(result) => self.sources.results.push(result),
            Completion::ZooKeeper(event) => inputs.push(Input::ZooKeeper(event)),
            Completion::Config(read) => self.config_reader.complete(read),
            Completion::Metrics(response) => self.metrics_response = Some(response),
            Completion::Call(call) => self.calls.push(call),
            Completion::Fatal(why) => self.fatal = Some(why),
            Completion::Warmed { conn, failure: None, .. } => self.network.act(conn, Action::Warmed),
            Completion::Warmed { conn, path, failure: Some(error) } => {
                tracing::error!("closed a connection: {error}");
                self.network.act(conn, Action::Unreadable);
                self.storage.read_failed(&path, &error);
            }
        }
        // Their jobs start with the next `perform`, together with those that the inputs cause.
        inputs.append(&mut self.storage.output().inputs);
    }

    /// Loads a file range into the page cache on a reader thread.
    pub(crate) fn warm(&mut self, conn: ConnId, file: RealFile, position: u64, length: u64) {
        self.metrics.cold_reads += 1;
        let mailbox = self.mailbox.clone();
        let dir = self.storage.dir_states().position(|(path, _)| file.path().starts_with(path));
        self.workers.readers(dir).run(move || {
            file.prefetch(position, length);
            // Reading the range reports an I/O error, which sendfile would confuse with a failed socket.
            let mut buffer = vec![0; 256 * 1024];
            let mut at = position;
            let end = position + length;
            let mut failure = None;
            while at < end {
                let wanted = usize::try_from(end - at).unwrap_or(buffer.len()).min(buffer.len());
                match file.read_at(&mut buffer[..wanted], at) {
                    Ok(0) => break,
                    Ok(n) => at += n as u64,
                    Err(error) => {
                        failure = Some(error);
                        break;
                    }
                }
            }
            mailbox.post(Completion::Warmed { conn, path: file.path().to_owned(), failure });
        });
    }

    /// Builds the response for an HTTP endpoint, or returns `None` for `/metrics`, which takes several passes.
    pub(crate) fn http_response(&self, page: HttpRoute, node: &Engine) -> Option<HttpResponse> {
        Some(match page {
            HttpRoute::Health(detail) => health::liveness(node.status(), self.ready, detail),
            HttpRoute::Ready(detail) if self.ready && !self.stopped => {
                health::readiness(node.status(), self.is_container, detail)
            }
            HttpRoute::Ready(_) => ("503 Service Unavailable", "text/plain", "opening the logs, or stopping\n".into()),
            HttpRoute::PreRestart => probes::pre_restart(&node.status().before_restart()),
            HttpRoute::PostRestart => probes::post_restart(&node.status().after_restart()),
            HttpRoute::PostRestartIgnoringOffline => {
                probes::post_restart(&node.status().after_restart_ignoring_offline())
            }
            HttpRoute::Metrics => return None,
        })
    }

    /// The daemon's counters, and a snapshot without the logs.
    pub(crate) fn sample_metrics(&mut self, node: &Engine) -> (Metrics, MetricsSnapshot) {
        let counters = self.storage.counters();
        self.metrics.batches_appended = counters.batches_appended;
        self.metrics.append_writes = counters.append_writes;
        let snapshot = MetricsSnapshot {
            connections: self.connections.len(),
            peers: self.peers.open_count(),
            parked: node.status().parked(),
            unclean_elections: node.status().unclean_elections(),
            started_seconds: self.started_seconds,
            logs: Vec::new(),
            dirs: self.storage.dir_states().map(|(path, online)| (path.display().to_string(), online)).collect(),
        };
        let mut metrics = self.metrics.clone();
        self.network.add_metrics(&mut metrics);
        (metrics, snapshot)
    }

    /// Closes a connection once its ready responses are sent.
    fn close(&mut self, conn: ConnId) {
        if let Some(client) = self.connections.get(conn) {
            client.is_closing = true;
            self.network.act(conn, Action::Close);
        }
    }

    fn reply(&mut self, conn: ConnId, slot: u64, chunks: Vec<Chunk>, throttle_ms: u32) {
        let part = |chunk| match chunk {
            Chunk::Bytes(bytes) => Ok(Part::Bytes(bytes)),
            Chunk::Range(range) => self.file_part(&range),
        };
        match chunks.into_iter().map(part).collect() {
            Ok(parts) => self.network.act(conn, Action::Reply { slot, parts, throttle_ms }),
            Err(why) => {
                tracing::error!("closed a connection: cannot build a fetch response: {why}");
                self.close(conn);
            }
        }
    }

    fn file_part(&mut self, range: &FileRange) -> Result<Part, String> {
        let mut loaded = self.storage.take_loaded(range);
        if UnsentBytes::are_too_many() {
            // Clients are not reading their responses, and a range of a file takes no memory.
            return Ok(Part::File(FilePart::of(self.storage.file_of(range)?, range)));
        }
        // The pages of a larger range are shared by sendfile.
        if u64::from(range.len) < SENDFILE_BYTES_MIN {
            let load =
                || loaded.take().or_else(|| FilePart::of(self.storage.file_of(range).ok()?, range).read_cached());
            if let Some(bytes) = self.shared_ranges.share(range, load) {
                return Ok(Part::Shared(bytes));
            }
        }
        match loaded {
            Some(bytes) => Ok(Part::Bytes(bytes)),
            None => Ok(Part::File(FilePart::of(self.storage.file_of(range)?, range))),
        }
    }
}

/// Empties a list for effects of another lifetime. `collect` reuses the allocation, because the layouts are equal.
fn recycle<'a>(mut effects: Vec<Effect<'_>>) -> Vec<Effect<'a>> {
    effects.clear();
    effects.shrink_to(SPARE_ITEMS_MAX);
    effects.into_iter().map(|_| Effect::Stopped).collect()
}

/// Logs why the core has closed a connection.
fn log_close(link: Option<&ClientConnection>, kind: CloseKind, reason: &str) {
    let (limit, level) = match kind {
        // A planned change of a leader or the controller causes these, and the client then reconnects.
        CloseKind::FailedProduce | CloseKind::ForwardingTimeout => (&ROUTINE_CLOSES, Level::Info),
        CloseKind::StaleMetadata | CloseKind::RevokedLogin => (&ROUTINE_CLOSES, Level::Info),
        CloseKind::FailedLogin => (&FAILED_LOGINS, Level::Warn),
        _ => (&INVALID_REQUESTS, Level::Warn),
    };
    // The client may have disconnected while its request was waiting.
    let message = link.map_or_else(|| format!("closed a connection: {reason}"), |link| link.close_message(reason));
    limit.log(level, &message);
}
