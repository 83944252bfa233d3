//! [`Backups`]: keeps the cluster's metadata and group offsets in the remote store, restores topics from it, and
//! deletes the objects of deleted topics. The records of every partition are uploaded by its leader, not here.
//!
//! | Task | Runs on | File |
//! |---|---|---|
//! | Upload the metadata | The controller | `metadata` |
//! | Show that the cluster is running | The controller | `heartbeat` |
//! | Upload group offsets | Each coordinator | `offsets` |
//! | Take restore points | The controller and each broker | `points` |
//! | Create restored topics and settings | The controller | `restore` |
//! | Copy the records of a restored topic | Each leader | `copy` |
//! | Delete objects after the grace period | The controller | `purge` |

mod copy;
mod grace;
mod heartbeat;
mod metadata;
mod offsets;
mod plan;
mod points;
mod purge;
mod restore;
mod tasks;
mod verify;

pub(crate) use copy::is_being_restored;
pub(crate) use metadata::{Backup, has_metadata, list};
pub(crate) use offsets::{GroupOffset, StoredOffsets, read_offsets};
pub(crate) use plan::PartitionPlan;
pub(crate) use points::{Order, Phase, Report};
pub(crate) use restore::{RestoreRequest, TopicPlan, TopicRequest};
pub(crate) use tasks::Io;
pub(crate) use verify::{Findings, Subject, verify};

use super::metadata_log::MetadataLog;
use super::remote::RemoteLogManager;
use super::{Callback, Cx, GroupCoordinator, ReplicaManager, ShareCoordinator, TxnCoordinator};
use crate::change_log::Change;
use crate::config::RemoteSettings;
use crate::error::ErrorCode;
use crate::event::Level;
use crate::meta::Refusal;
use crate::metrics::{self, Sink};
use crate::remote::{StoreError, StoreErrorKind};
use crate::types::{LogId, Millis, Uuid};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tasks::{Tasks, Wakeup};

const BACKUPS_PREFIX: &str = "backups/";
/// The number of tasks at which further requests are refused.
const TASKS_MAX: usize = 64;
/// The number of partitions whose records a broker copies at a time.
const COPIES_MAX: usize = 8;
/// The number of requests that one job has in flight.
const REQUESTS_MAX: usize = 16;
/// How long the result of a restore waits for its client's next poll.
const RESULT_RETENTION_MS: Millis = 60_000;

type RestoreResult = Result<Vec<TopicPlan>, Refusal>;

#[derive(Debug, Default)]
pub(crate) struct Backups {
    is_started: bool,
    tasks: Tasks,
    progress: Progress,
}

/// The state that the tasks share with the component.
#[derive(Debug, Default)]
struct Progress {
    /// When the bucket was last known to have this node's metadata and offsets. `None` while it uploads none.
    metadata_synced_at: Option<Millis>,
    offsets_synced_at: Option<Millis>,
    /// This controller's last upload of the metadata has succeeded, or why it has not.
    is_metadata_stored: bool,
    metadata_error: Option<String>,
    /// A restore point that waits for the next upload.
    metadata_waiter: Option<Callback<Result<(), Refusal>>>,
    metadata_due: Wakeup,
    offsets_waiter: Option<Callback<()>>,
    offsets_due: Wakeup,
    board: points::controller::Board,
    part: points::participant::Part,
    /// The controller's last response, and its time.
    order: Option<(Millis, Order)>,
    /// Restores by request id, with the result and its time once they have ended.
    restores: BTreeMap<i64, Option<(Millis, RestoreResult)>>,
    /// The logs whose records are being copied, and those of them that wait for a task.
    copies: BTreeSet<LogId>,
    waiting_copies: VecDeque<LogId>,
    /// Counts the nonces for manifests.
    writers: i64,
}

/// The components that tasks work on.
struct Parts<'p> {
    replicas: &'p mut ReplicaManager,
    remote: &'p mut RemoteLogManager,
    metadata: &'p mut MetadataLog,
    groups: &'p GroupCoordinator,
    share_coordinator: &'p ShareCoordinator,
    txns: &'p mut TxnCoordinator,
    progress: &'p mut Progress,
}

impl Backups {
    pub fn deadline(&self, now: Millis) -> Option<Millis> {
        if self.can_start_copy() { Some(now) } else { self.tasks.deadline(now) }
    }

    pub fn tick(
        &mut self,
        cx: &mut Cx<'_, '_>,
        (replicas, remote): (&mut ReplicaManager, &mut RemoteLogManager),
        metadata: &mut MetadataLog,
        (groups, share_coordinator, txns): (&GroupCoordinator, &ShareCoordinator, &mut TxnCoordinator),
    ) {
        if !self.is_started && cx.status.logs_loaded() {
            self.is_started = true;
            if RemoteSettings::of(cx.settings).is_some() {
                self.tasks.spawn(metadata::upload);
                self.tasks.spawn(offsets::upload);
                self.tasks.spawn(purge::run);
                self.tasks.spawn(heartbeat::run);
                self.tasks.spawn(points::controller::run);
                self.progress.order = Some((cx.now, Order::default()));
                if cx.settings.cluster.roles.broker {
                    self.tasks.spawn(points::participant::run);
                }
            }
        }
        while self.can_start_copy()
            && let Some(log) = self.progress.waiting_copies.pop_front()
        {
            self.tasks.spawn(|io| copy::run(io, log));
        }
        if self.tasks.deadline(cx.now).is_some_and(|at| at <= cx.now) {
            let progress = &mut self.progress;
            self.tasks.run(cx, &mut Parts { replicas, remote, metadata, groups, share_coordinator, txns, progress });
        }
    }

    fn can_start_copy(&self) -> bool {
        let Progress { copies, waiting_copies, .. } = &self.progress;
        !waiting_copies.is_empty() && copies.len() - waiting_copies.len() < COPIES_MAX
    }

    /// Continues the restore of a partition that this broker has begun to lead.
    pub fn on_leader_ready(&mut self, cx: &Cx<'_, '_>, replicas: &ReplicaManager, log: LogId) {
        if copy::source_of(cx.image, replicas, log).is_some()
            && RemoteSettings::of(cx.settings).is_some()
            && self.progress.copies.insert(log)
        {
            self.progress.waiting_copies.push_back(log);
        }
    }

    /// Takes a broker's report on the controller.
    pub fn on_report(&mut self, cx: &Cx<'_, '_>, report: Report) -> Option<Order> {
        cx.status.is_controller.then(|| self.progress.board.on_report(cx.now, cx.image, report))
    }

    pub fn on_order(&mut self, now: Millis, order: Option<Order>) {
        if let Some(order) = order {
            self.progress.order = Some((now, order));
        }
    }

    /// What this node knows about the restore points.
    pub fn status(&self, cx: &Cx<'_, '_>) -> Order {
        match self.progress.order.clone().filter(|_| !cx.status.is_controller) {
            Some((at, order)) => Order { age_ms: order.age_ms + (cx.now - at), ..order },
            None => self.progress.board.order(cx.now),
        }
    }

    /// Has the controller take a restore point at once.
    pub fn request_point(&mut self) {
        self.progress.board.request_point();
        self.progress.metadata_due.wake();
    }

    /// Reports the age of the bucket's copy of the metadata and of the group offsets, if this node uploads them.
    pub fn collect_metrics(&self, now: Millis, sink: &mut dyn Sink) {
        let Progress { metadata_synced_at, offsets_synced_at, .. } = self.progress;
        let point_at = self.progress.board.age_ms(now).map(|age_ms| now - age_ms);
        for (kind, synced_at) in [("metadata", metadata_synced_at), ("offsets", offsets_synced_at), ("point", point_at)]
        {
            if let Some(at) = synced_at {
                sink.sample(&metrics::REMOTE_BACKUP_AGE, &[("kind", kind)], (now - at) as f64 / 1000.0);
            }
        }
    }

    /// Runs a client's request that reads the bucket.
    pub fn serve<T: Send + 'static, F: Future<Output = Result<T, Refusal>> + Send + 'static>(
        &mut self,
        cx: &mut Cx<'_, '_>,
        read: impl FnOnce(Io) -> F,
        operation: Callback<Result<T, Refusal>>,
    ) {
        if let Err(refusal) = self.admit(cx) {
            return cx.complete(operation, Err(refusal));
        }
        self.tasks.spawn(|io| {
            let read = read(io.clone());
            async move {
                let result = read.await;
                io.with(move |cx, _| cx.complete(operation, result)).await;
            }
        });
    }

    /// Starts a restore on the controller, unless it has begun. Returns its result once it has ended.
    pub fn restore(&mut self, cx: &Cx<'_, '_>, id: i64, request: Option<RestoreRequest>) -> Option<RestoreResult> {
        let restores = &mut self.progress.restores;
        match restores.get(&id).map(Option::is_some) {
            Some(true) => return restores.remove(&id).flatten().map(|(_, result)| result),
            Some(false) => return None,
            None => restores.retain(|_, ended| ended.as_ref().is_none_or(|(at, _)| cx.now - at < RESULT_RETENTION_MS)),
        }
        let Some(request) = request else {
            return Some(Err(Refusal::new(ErrorCode::NotController, "The controller changed during the restore.")));
        };
        if let Err(refusal) = self.admit(cx) {
            return Some(Err(refusal));
        }
        self.progress.restores.insert(id, None);
        self.tasks.spawn(|io| async move {
            let result = restore::run(&io, request).await;
            io.with(move |cx, parts| {
                parts.progress.restores.insert(id, Some((cx.now, result)));
            })
            .await;
        });
        None
    }

    fn admit(&self, cx: &Cx<'_, '_>) -> Result<(), Refusal> {
        if RemoteSettings::of(cx.settings).is_none() {
            let message = format!(
                "Node {} has no remote store. Set remote.log.storage.url on every broker and controller.",
                cx.node
            );
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        if self.tasks.count() >= TASKS_MAX {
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

impl Io {
    /// The current settings, which may have changed since the last call.
    async fn settings(&self) -> RemoteSettings {
        self.with(|_, parts| parts.remote.settings().cloned().expect("the store does not change while kqd runs")).await
    }

    /// The owner and a nonce, which together identify a write of a manifest.
    async fn writer(&self) -> (String, i64) {
        self.with(|cx, parts| {
            let [.., a, b, c, d, e, f, g, h] = cx.state.incarnation.0;
            parts.progress.writers += 1;
            (
                cx.image.manifest_owner(&cx.state.cluster_id),
                i64::from_be_bytes([a, b, c, d, e, f, g, h]).wrapping_add(parts.progress.writers),
            )
        })
        .await
    }

    /// Logs a failure that its task will retry. Repetitions are summarized.
    async fn warn(&self, text: &'static str, subject: String, refusal: Refusal) {
        if refusal.code == ErrorCode::NotController {
            return;
        }
        self.with(move |cx, _| {
            let change = Change { level: Level::Warn, text, subject: &subject, reason: "it will be retried" };
            cx.state.log_change(change, |line| line.field("subject", &subject).field("error", &refusal.message));
        })
        .await;
    }
}
