//! [`Backups`]: keeps the cluster's metadata and group offsets in the remote store, restores topics from it, and
//! deletes the objects of deleted topics. The records of every partition are uploaded by its leader, not here.
//!
//! | Task | Runs on | File |
//! |---|---|---|
//! | Upload the metadata | The controller | `metadata` |
//! | Show that the cluster is running | The controller | `heartbeat` |
//! | Upload group offsets | Each coordinator | `offsets` |
//! | Take restore points | The controller and each broker | `points` |
//! | Create restored topics and settings | The controller | `restore`, `restore_topic` |
//! | Copy the records of a restored topic | Each leader | `copy` |
//! | Delete objects after the grace period | The controller | `purge` |
//! | Answer clients' other requests | Any node | `requests` |
//!
//! Each task is a state machine, whose phase names the timer, job or decision that it waits for. No wait is cancelled,
//! so a result always finds its task in that phase. A task notices a lost role at its next check or decision.

mod copy;
mod grace;
mod heartbeat;
mod metadata;
mod offsets;
mod plan;
mod points;
mod purge;
mod requests;
mod restore;
mod restore_topic;
mod verify;

pub(crate) use copy::is_being_restored;
pub(crate) use metadata::{Backup, has_metadata};
pub(crate) use offsets::{GroupOffset, StoredOffsets};
pub(crate) use plan::PartitionPlan;
pub use plan::{DELETED_SINCE, EXPIRED};
pub(crate) use points::{Order, Phase, Report};
pub(crate) use requests::{BackupList, BackupRequest};
pub(crate) use restore::{RestoreCall, RestoreEnd, RestoreRequest, TopicPlan, TopicRequest};
pub(crate) use verify::{Findings, Subject};

use super::metadata_log::MetadataLog;
use super::remote::RemoteLogManager;
use super::{Callback, Cx, GroupCoordinator, ReplicaManager, Replicas, ShareCoordinator, TxnCoordinator, map};
pub(crate) use copy::COPIED_PRODUCER;
use kq_base::event::Level;
use kq_base::monitoring::change_log::Change;
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{ErrorCode, LogId, Millis, Uuid};
use kq_config::RemoteSettings;
use kq_meta::{ControllerContext, MetadataRecord, Refusal, Reply};
use kq_remote::{StoreError, StoreErrorKind, StoreResult};
use std::collections::{BTreeMap, VecDeque};

const BACKUPS_PREFIX: &str = "backups/";
/// The number of tasks at which further requests are refused.
const TASKS_MAX: usize = 64;
/// The number of requests that one job has in flight.
const REQUESTS_MAX: usize = 16;
/// How long the result of a restore waits for its client's next poll.
const RESULT_RETENTION_MS: Millis = 60_000;

type RestoreResult = Result<Vec<TopicPlan>, Refusal>;
/// The result of a decision of the local controller, once its records are committed.
type Decided = Result<(), Refusal>;

#[derive(Debug, Default)]
pub(crate) struct Backups {
    is_started: bool,
    /// The number of tasks that run for as long as the node does. 0 without a store.
    periodic_tasks: usize,
    /// Results wait for the tick, so that no task acts while metadata is half published or a request is being handled.
    results: VecDeque<Task>,
    metadata: metadata::MetadataUploader,
    offsets: offsets::OffsetUploader,
    purger: purge::Purger,
    heartbeat: heartbeat::Heartbeat,
    points: points::controller::PointController,
    participant: points::participant::Participant,
    copies: copy::Copies,
    /// By the client's request id.
    restores: BTreeMap<i64, restore::Restorer>,
    requests: requests::Requests,
    /// Counts the nonces for manifests.
    writers: i64,
}

/// The result of an operation that a task waits for.
pub(crate) struct BackupResult(Task);

/// A task, with the result that continues it.
#[derive(Debug)]
enum Task {
    Metadata(metadata::Outcome),
    Offsets(offsets::Shard, StoreResult<()>),
    Purge(purge::Outcome),
    Heartbeat,
    Points(points::controller::Outcome),
    Participant(points::participant::Outcome),
    Copy(LogId, copy::Outcome),
    Restore(i64, restore::Outcome),
    Request(u64, requests::Outcome),
}

/// The components that tasks work on.
struct Parts<'p> {
    replicas: &'p mut ReplicaManager,
    remote: &'p mut RemoteLogManager,
    metadata: &'p mut MetadataLog,
    groups: &'p GroupCoordinator,
    share_coordinator: &'p ShareCoordinator,
    txns: &'p mut TxnCoordinator,
    writers: &'p mut i64,
}

impl Backups {
    pub(crate) fn deadline(&self, now: Millis) -> Option<Millis> {
        if !self.results.is_empty() || self.copies.can_start() { Some(now) } else { self.next_timer(now) }
    }

    fn next_timer(&self, now: Millis) -> Option<Millis> {
        if self.periodic_tasks == 0 {
            return self.copies.deadline();
        }
        let timers = [
            self.metadata.deadline(now),
            self.offsets.deadline(now),
            self.purger.deadline(),
            self.heartbeat.deadline(),
            self.points.deadline(now),
            self.participant.deadline(now, &self.points),
            self.copies.deadline(),
        ];
        timers.into_iter().flatten().min()
    }

    pub(crate) fn tick(
        &mut self,
        cx: &mut Cx<'_, '_>,
        (replicas, remote): (&mut ReplicaManager, &mut RemoteLogManager),
        metadata: &mut MetadataLog,
        (groups, share_coordinator, txns): (&GroupCoordinator, &ShareCoordinator, &mut TxnCoordinator),
    ) {
        let mut writers = self.writers;
        let parts = &mut Parts { replicas, remote, metadata, groups, share_coordinator, txns, writers: &mut writers };
        if !self.is_started && cx.status.logs_loaded() {
            self.is_started = true;
            if cx.settings.remote.is_some() {
                self.start(cx, parts);
            }
        }
        self.copies.start_waiting(cx.now);
        while let Some(task) = self.results.pop_front() {
            self.resume(cx, parts, task);
        }
        // One task may end the pause of another.
        while is_due(self.next_timer(cx.now), cx.now) {
            self.metadata.tick(cx, parts);
            self.offsets.tick(cx, parts);
            self.purger.tick(cx, parts, &self.metadata);
            self.heartbeat.tick(cx, parts);
            self.points.tick(cx, parts, &mut self.metadata);
            self.participant.tick(cx, parts, &mut self.points);
            self.copies.tick(cx, parts);
        }
        self.writers = writers;
    }

    fn start(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) {
        self.metadata.begin_upload(cx, parts);
        self.offsets.pause(cx, parts);
        self.purger.start(cx.now, parts);
        self.heartbeat.pause(cx.now, parts);
        self.points.start(cx.now, parts);
        self.periodic_tasks = 5;
        self.participant.on_order(cx.now, Order::default());
        if cx.settings.cluster.roles.broker {
            self.participant.report(cx, parts, &mut self.points);
            self.periodic_tasks += 1;
        }
    }

    pub(crate) fn on_result(&mut self, result: BackupResult) {
        self.results.push_back(result.0);
    }

    fn resume(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, task: Task) {
        match task {
            Task::Metadata(outcome) => self.metadata.on_outcome(cx, parts, outcome),
            Task::Offsets(shard, result) => self.offsets.on_written(cx, parts, shard, result),
            Task::Purge(outcome) => self.purger.on_outcome(cx, parts, &self.metadata, outcome),
            Task::Heartbeat => self.heartbeat.pause(cx.now, parts),
            Task::Points(outcome) => self.points.on_outcome(cx, parts, &mut self.metadata, outcome),
            Task::Participant(outcome) => {
                self.participant.on_outcome(cx, parts, &mut self.points, &mut self.offsets, outcome);
            }
            Task::Copy(log, outcome) => self.copies.on_outcome(cx, parts, log, outcome),
            Task::Restore(id, outcome) => {
                self.restores.get_mut(&id).expect("a restore is kept until it ends").on_outcome(cx, parts, outcome);
            }
            Task::Request(id, outcome) => self.requests.on_outcome(cx, parts, id, outcome),
        }
    }

    /// Asserts what holds at the end of every step. Only the simulator calls this.
    pub(crate) fn check_invariants(&self) {
        let running = [
            self.metadata.is_running(),
            self.offsets.is_running(),
            self.purger.is_running(),
            self.heartbeat.is_running(),
            self.points.is_running(),
            self.participant.is_running(),
        ];
        assert_eq!(running.into_iter().filter(|runs| *runs).count(), self.periodic_tasks, "no periodic task ends");
        assert!(self.client_tasks() <= TASKS_MAX, "clients' requests are limited");
        self.metadata.check_invariants();
        self.offsets.check_invariants();
        self.purger.check_invariants();
        self.points.check_invariants(&self.metadata);
        self.participant.check_invariants(&self.offsets);
        self.copies.check_invariants();
        self.restores.values().for_each(restore::Restorer::check_invariants);
        self.requests.check_invariants();
    }

    /// Continues the restore of a partition that this broker has begun to lead.
    pub(crate) fn on_leader_ready(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas, log: LogId) {
        if copy::source_of(cx.image, replicas, log).is_some() && cx.settings.remote.is_some() {
            self.copies.add(log);
        }
    }

    /// Takes a broker's report on the controller.
    pub(crate) fn on_report(&mut self, cx: &Cx<'_, '_>, report: Report) -> Option<Order> {
        cx.status.is_controller.then(|| self.points.on_report(cx.now, cx.image, report))
    }

    pub(crate) fn on_order(&mut self, now: Millis, order: Option<Order>) {
        if let Some(order) = order {
            self.participant.on_order(now, order);
        }
    }

    /// What this node knows about the restore points.
    pub(crate) fn status(&self, cx: &Cx<'_, '_>) -> Order {
        self.participant.order(cx.now).filter(|_| !cx.status.is_controller).unwrap_or_else(|| self.points.order(cx.now))
    }

    /// Has the controller take a restore point at once.
    pub(crate) fn request_point(&mut self) {
        self.points.request_point();
        self.metadata.expedite();
    }

    /// Reports the age of the bucket's copy of the metadata and of the group offsets, if this node uploads them.
    pub(crate) fn collect_metrics(&self, now: Millis, sink: &mut dyn Sink) {
        let metadata_synced_at = self.metadata.synced_at();
        let offsets_synced_at = self.offsets.synced_at();
        let point_at = self.points.age_ms(now).map(|age_ms| now - age_ms);
        for (kind, synced_at) in [("metadata", metadata_synced_at), ("offsets", offsets_synced_at), ("point", point_at)]
        {
            if let Some(at) = synced_at {
                sink.sample(&metrics::REMOTE_BACKUP_AGE, &[("kind", kind)], (now - at) as f64 / 1000.0);
            }
        }
    }

    /// Runs a client's request.
    pub(crate) fn serve(&mut self, cx: &mut Cx<'_, '_>, request: BackupRequest) {
        if let Err(refusal) = self.admit(cx) {
            return request.refuse(cx, refusal);
        }
        let id = self.requests.add(request);
        self.results.push_back(Task::Request(id, requests::Outcome::Admitted));
    }

    /// Starts a restore on the controller, unless it has begun. Returns its result once it has ended.
    pub(crate) fn restore(&mut self, cx: &Cx<'_, '_>, id: i64, call: RestoreCall) -> Option<RestoreResult> {
        let restores = &mut self.restores;
        match restores.get(&id).map(restore::Restorer::ended_at) {
            Some(Some(_)) => return restores.remove(&id).map(restore::Restorer::into_result),
            Some(None) => return None,
            None => restores.retain(|_, other| other.ended_at().is_none_or(|at| cx.now - at < RESULT_RETENTION_MS)),
        }
        let RestoreCall::Start(request) = call else {
            return Some(Err(Refusal::new(ErrorCode::NotController, "The controller changed during the restore.")));
        };
        if let Err(refusal) = self.admit(cx) {
            return Some(Err(refusal));
        }
        self.restores.insert(id, restore::Restorer::new(id, request));
        self.results.push_back(Task::Restore(id, restore::Outcome::Admitted));
        None
    }

    fn client_tasks(&self) -> usize {
        self.requests.count() + self.restores.values().filter(|restore| restore.ended_at().is_none()).count()
    }

    fn admit(&self, cx: &Cx<'_, '_>) -> Result<(), Refusal> {
        if cx.settings.remote.is_none() {
            let message = format!(
                "Node {} has no remote store. Set remote.log.storage.url on every broker and controller.",
                cx.node
            );
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        if self.periodic_tasks + self.copies.running() + self.client_tasks() >= TASKS_MAX {
            let message = "Too many requests are waiting for the remote store. Try again later.";
            return Err(Refusal::new(ErrorCode::ThrottlingQuotaExceeded, message));
        }
        Ok(())
    }
}

fn backup_prefix(id: Uuid) -> String {
    format!("{BACKUPS_PREFIX}{}/", id.to_text())
}

fn refusal_of(error: StoreError) -> Refusal {
    let code = match error.kind {
        StoreErrorKind::Damaged => ErrorCode::CorruptMessage,
        StoreErrorKind::Conflict => ErrorCode::InvalidUpdateVersion,
        _ => ErrorCode::KafkaStorageError,
    };
    Refusal::new(code, error.message)
}

fn no_controller() -> Refusal {
    Refusal::new(ErrorCode::NotController, "The controller is not available.")
}

fn accepted(reply: Option<Reply>) -> Result<Reply, Refusal> {
    match reply {
        Some(Reply::Refused(refusal)) => Err(refusal),
        Some(reply) => Ok(reply),
        None => Err(no_controller()),
    }
}

fn is_due(deadline: Option<Millis>, now: Millis) -> bool {
    deadline.is_some_and(|at| at <= now)
}

/// Logs a failure that its task will retry, unless the next controller does. Repetitions are summarized.
fn warn(cx: &Cx<'_, '_>, text: &'static str, subject: &str, refusal: &Refusal) {
    if refusal.code != ErrorCode::NotController {
        let change = Change { level: Level::Warn, text, subject: &subject, reason: "it will be retried" };
        cx.state.log_change(change, |line| line.field("subject", subject).field("error", &refusal.message));
    }
}

impl Parts<'_> {
    /// The current settings, which may have changed since the last call.
    fn settings(&self) -> &RemoteSettings {
        self.remote.settings().expect("the store does not change while kqd runs")
    }

    /// The owner and a nonce, which together identify a write of a manifest.
    fn writer(&mut self, cx: &Cx<'_, '_>) -> (String, i64) {
        let [.., a, b, c, d, e, f, g, h] = cx.state.incarnation.0;
        *self.writers += 1;
        let nonce = i64::from_be_bytes([a, b, c, d, e, f, g, h]).wrapping_add(*self.writers);
        (cx.image.manifest_owner(&cx.state.cluster_id), nonce)
    }

    /// Has the local controller decide. `operation` continues once the records are committed.
    fn decide(
        &mut self,
        cx: &mut Cx<'_, '_>,
        decide: impl FnOnce(&mut ControllerContext) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
        operation: Callback<Decided>,
    ) {
        self.metadata.submit_decision(cx, decide, map(operation, |reply| accepted(reply).map(drop)));
    }

    /// Has the local controller commit `records`.
    fn commit(&mut self, cx: &mut Cx<'_, '_>, records: Vec<MetadataRecord>, operation: Callback<Decided>) {
        self.decide(cx, |_| Ok((records, Reply::Done)), operation);
    }
}
