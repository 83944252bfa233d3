//! [`Engine`]: the entry point of the core.
//!
//! [`Engine::step`] processes one input and appends its effects. [`Engine::step_all`] does so for several inputs, and polls
//! the components less often. Both end with `finish_step`, which runs the work that follows every input, such as routing
//! events and sending requests to other nodes.

mod assembly;
mod config;
mod services;
mod shutdown;
mod startup_topics;
mod status;

pub use crate::broker::MetricsCursor;
pub use assembly::{Machine, assemble};
pub use config::{EngineConfig, LogDirFacts};
use kq_step::{Channel, ConnectionFact, Effect, Input};
pub use status::{AutomaticAction, Commits, Status};

use crate::api;
use crate::broker::{Broker, Cx, StartupState, cx};
use crate::mirror::{self, Mirrors};
use kq_base::event::QueryResult;
use kq_base::monitoring::metrics::Sink;
use kq_base::types::{META_LOG, Millis};
use shutdown::ShutdownPhase;
use startup_topics::StartupTopics;

/// One node: a broker and its controller.
#[derive(Debug)]
pub struct Engine {
    pub(crate) broker: Broker,
    /// They speak the client protocol, which is in a layer above the broker.
    mirrors: Mirrors,
    startup_topics: StartupTopics,
    stop: ShutdownPhase,
}

impl Engine {
    /// A node that waits for [`Input::Start`].
    pub fn new(mut config: EngineConfig) -> Self {
        let startup_topics = StartupTopics::new(std::mem::take(&mut config.startup_topics));
        Engine {
            broker: config.into_broker(),
            mirrors: Mirrors::default(),
            startup_topics,
            stop: ShutdownPhase::Running,
        }
    }

    /// From now on, a delayed read that can continue waits for an [`Input::ReaderTurn`]. The driver must give one to each,
    /// while [`Status::has_due_readers`].
    pub fn give_reader_turns(&mut self) {
        self.broker.readers.is_driven = true;
    }

    /// From now on, compares each answer from a cache or a list of due partitions with a full computation. Only for tests.
    pub fn check_shortcuts(&mut self) {
        self.broker.state.checks_shortcuts = true;
    }

    /// Processes one input and appends the resulting effects to `out`, in order.
    pub fn step<'a>(&mut self, now: Millis, input: Input<'a>, out: &mut Vec<Effect<'a>>) {
        self.schedule_poll_unless_serving();
        let broker = &mut self.broker;
        broker.state.now = now;
        let earlier = out.len();
        if !is_on_record_path(&input) {
            broker.background.schedule();
        }
        match input {
            Input::Start => return broker.begin(out),
            Input::WallClock(wall) => return broker.state.wall_clock = wall,
            Input::Connection { conn, fact } => return broker.on_connection_fact(conn, fact),
            Input::Refused { ip, reason } => return broker.clients.refuse_address(now, ip, reason),
            Input::Accepted { conn, listener, ip } => {
                broker.clients.connected(now, conn, listener, ip);
                let delay_ms = broker.security.quotas.connection_delay_ms(&broker.state, listener, ip);
                return out.push(Effect::Admit { conn, delay_ms });
            }
            Input::Remote(_) if self.stop == ShutdownPhase::Done => return,
            // A standalone node drains without a deadline, so new requests could keep it from ever stopping. The
            // connection closes with the process, and the client retries.
            Input::Frame { conn, slot, .. }
                if self.stop == (ShutdownPhase::Draining { until: None })
                    && !broker.connections.is_active(conn, slot) => {}
            Input::Frame { .. } if self.stop == ShutdownPhase::Done => {}
            Input::Frame { conn, slot, peer, bytes, summary } => {
                if let Some(summary) = summary {
                    broker.connections.set_summary(conn, slot, summary);
                }
                // An operation that was delayed may have left its note.
                broker.state.memory.take_created();
                api::dispatch_frame(broker, now, api::Frame { conn, slot, peer, bytes }, out);
                if let Some(kind) = broker.state.memory.take_created() {
                    broker.count_creator(conn, kind);
                }
                if !is_plain_produce(bytes, &out[earlier..]) {
                    broker.tick(out);
                }
                self.finish_step(now, earlier, out);
                if summary.is_some() {
                    self.broker.connections.drop_unused_summary(conn, slot);
                }
                return;
            }
            Input::PeerReply { node, channel, bytes, verified } => {
                api::peer::on_response(broker, now, node, channel, bytes, verified, out)
            }
            Input::Source { id, event } => self.mirrors.on_event(&mut mirror_context(broker, out), id, event),
            Input::Stop if self.stop != ShutdownPhase::Running => {}
            Input::Stop => {
                self.stop = ShutdownPhase::MovingLeaders;
                self.startup_topics = StartupTopics::default();
                broker.on_input(input, out);
            }
            _ => broker.on_input(input, out),
        }
        self.broker.tick(out);
        self.finish_step(now, earlier, out);
    }

    /// Like [`Engine::step`] for each input. The components are polled once for a run of completed appends, syncs and
    /// queries, which costs less and puts all of them into one fetch.
    pub fn step_all<'a>(
        &mut self,
        now: Millis,
        inputs: &mut dyn Iterator<Item = Input<'a>>,
        out: &mut Vec<Effect<'a>>,
    ) {
        let mut inputs = inputs.peekable();
        while let Some(input) = inputs.next() {
            if !is_storage_progress(&input) {
                self.step(now, input, out);
                continue;
            }

            self.broker.state.now = now;
            let earlier = out.len();
            self.schedule_poll_unless_serving();
            self.broker.on_input(input, out);
            while let Some(input) = inputs.next_if(is_storage_progress) {
                self.broker.route(out);
                self.broker.on_input(input, out);
            }
            self.broker.tick(out);
            self.finish_step(now, earlier, out);
        }
    }

    /// When [`Input::Tick`] is due, unless another input arrives first.
    pub fn deadline(&self) -> Option<Millis> {
        let drained = match self.stop {
            ShutdownPhase::Draining { until } => until,
            _ => None,
        };
        [self.broker.deadline(), self.broker.mirror_inbox.deadline(), self.startup_topics.deadline(), drained]
            .into_iter()
            .flatten()
            .min()
    }

    #[inline]
    pub fn status(&self) -> Status<'_> {
        Status { broker: &self.broker }
    }

    /// Collects one slice of a scrape, which takes a bounded time. Returns when to call again, or `None` once the
    /// scrape is complete. The call may move [`Engine::deadline`], because group lag needs offsets from other brokers.
    pub fn collect_metrics(&mut self, now: Millis, cursor: &mut MetricsCursor, sink: &mut dyn Sink) -> Option<Millis> {
        self.broker.state.now = now;
        let next = self.broker.collect_metrics(cursor, sink);
        if next.is_none() {
            self.mirrors.collect_metrics(&self.broker.state, self.broker.replicas.table(), sink);
            self.broker.health_view().collect_metrics(sink);
        }
        next
    }

    /// Panics if the state of a component breaks one of its rules. It visits all of that state, so only tests call it.
    pub fn check_invariants(&self) {
        let broker = &self.broker;
        self.mirrors.check_invariants(broker.replicas.table());
        broker.remote.check_invariants(broker.replicas.table());
        broker.backups.check_invariants();
        broker.clients.check_invariants();
        broker.groups.check_invariants();
        broker.replicas.table().check_invariants();
        broker.repairs.check_invariants();
        broker.metadata.check_invariants();
        broker.share_partitions.check_invariants();
    }

    /// Panics if a component that the last step has not polled has work to do. Only tests call it.
    pub fn check_skipped_poll(&mut self) {
        self.broker.check_skipped_poll(api::peer::send_background_requests);
    }

    /// A start and a shutdown wait for the replicas, so each of their steps polls everything.
    fn schedule_poll_unless_serving(&mut self) {
        if self.stop != ShutdownPhase::Running || self.broker.cluster.lifecycle.startup_state() != StartupState::Ready {
            self.broker.background.schedule();
        }
    }

    /// Runs the work that follows every input. The effects of this step begin at `out[earlier]`.
    fn finish_step(&mut self, now: Millis, earlier: usize, out: &mut Vec<Effect<'_>>) {
        self.stop_if_due(now, out);
        self.broker.route(out);
        let broker = &mut self.broker;
        if self.startup_topics.is_due(now) && broker.status().is_ready() {
            broker.background.schedule();
            self.startup_topics.create(cx!(broker, out));
            broker.tick(out);
            broker.route(out);
        }
        let mut is_due = broker.mirror_inbox.is_due(now);
        while is_due {
            broker.background.schedule();
            self.mirrors.poll(&mut mirror_context(broker, out), self.stop == ShutdownPhase::Running);
            broker.health.stalled_mirrors = self.mirrors.stalled();
            broker.route(out);
            is_due = !broker.mirror_inbox.is_empty();
        }
        api::peer::send_due(broker, out);
        broker.remote.start_jobs(out);
        broker.connections.release_completed(earlier, out);
        api::finish_replies(broker, earlier, out);
        let on_failure = |effect: &Effect<'_>| broker.clients.on_failure(now, &broker.security.sessions, effect);
        broker.counters.count_errors(broker.state.log_level, earlier, out, on_failure);
        broker.state.flush_changes(now, out);
        if broker.security.is_enabled() {
            broker.security.finish_step(&broker.connections, &out[earlier..]);
            broker.state.audit.get_mut().flush(now, out);
            if !broker.state.are_acls_loaded {
                let status = broker.status();
                broker.state.are_acls_loaded = broker.security.has_loaded_acls(&broker.state, status, &broker.metadata);
            }
        }
        broker.end_poll();
    }
}

/// Whether an input leaves alone the components that are not on the path of a record, unless its handler
/// schedules a poll.
fn is_on_record_path(input: &Input<'_>) -> bool {
    match input {
        Input::Frame { bytes, .. } => has_key::<api::produce::Produce>(bytes) || has_key::<api::fetch::Fetch>(bytes),
        Input::PeerReply { channel, .. } => *channel == Channel::Fetch,
        Input::ReaderTurn => true,
        Input::Tick | Input::WallClock(_) | Input::FetchProgress { .. } | Input::ResponsesSent { .. } => true,
        Input::Connection { fact, .. } => matches!(fact, ConnectionFact::RequestMicros(_)),
        _ => is_storage_progress(input),
    }
}

fn has_key<A: api::Api>(frame: &[u8]) -> bool {
    frame.starts_with(&A::KEY.to_be_bytes())
}

fn is_storage_progress(input: &Input<'_>) -> bool {
    match input {
        Input::Appended { log, result: Ok(_), .. } | Input::Synced { log, result: Ok(_), .. } => *log != META_LOG,
        Input::Answer { answer, .. } => matches!(answer, QueryResult::Located(_)),
        _ => false,
    }
}

/// Whether a frame was a Produce request that has only appended. The components are then polled in the step that completes
/// the append, which serves many requests.
fn is_plain_produce(frame: &[u8], effects: &[Effect<'_>]) -> bool {
    has_key::<api::produce::Produce>(frame) && !effects.is_empty() && effects.iter().all(Effect::is_append)
}

fn mirror_context<'s, 'a>(broker: &'s mut Broker, out: &'s mut Vec<Effect<'a>>) -> mirror::Cx<'s, 'a> {
    let status = broker.status();
    let Broker { state, purgatory, events, replicas, remote, groups, metadata, cluster, mirror_inbox, .. } = broker;
    let base = Cx::new(status, state, purgatory, events, out);
    mirror::Cx {
        now: base.now,
        base,
        replicas,
        remote,
        groups,
        metadata,
        channel: &mut cluster.channel,
        inbox: mirror_inbox,
    }
}
