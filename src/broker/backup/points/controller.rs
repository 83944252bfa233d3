//! The controller's part in restore points.

use super::{Order, Phase, Report, stored, term_hash};
use crate::broker::backup::refusal_of;
use crate::broker::backup::tasks::{Io, Wakeup};
use crate::broker::{Cx, Pool};
use crate::config::RemoteSettings;
use crate::error::ErrorCode;
use crate::meta::backup::DEFAULT_PREFIX;
use crate::meta::backup_state::{DEFAULTS_AGREE, keep_longer, set};
use crate::meta::record::Record;
use crate::meta::{Controller, Image, Refusal};
use crate::types::{Millis, NodeId, Uuid};
use std::collections::BTreeMap;

/// The range of the time between the controller's checks.
const CHECK_MS_MIN: Millis = 10;
const CHECK_MS_MAX: Millis = 250;
/// The range of the time after which a silent broker fails a point.
const SILENCE_MS_MIN: Millis = 300;
const SILENCE_MS_MAX: Millis = 10_000;
const UPLOAD_SILENCES: Millis = 12;
/// The range of the number of earlier points that are kept. Within it, they cover the grace period.
const KEPT_MIN: i64 = 3;
const KEPT_MAX: i64 = 300;

/// What the controller knows about the restore points and the brokers.
#[derive(Debug, Default)]
pub(crate) struct Board {
    round: Option<Round>,
    /// Each broker's last report, with its time.
    reports: BTreeMap<NodeId, (Millis, Report)>,
    /// The last complete point and its time. Without one, 0 and the time at which this controller took over.
    last: Option<(i64, Millis)>,
    problem: Option<String>,
    /// A client waits for a new point.
    is_wanted: bool,
    changed: Wakeup,
    pub(super) phase_changed: Wakeup,
}

#[derive(Debug)]
struct Round {
    number: i64,
    phase: Phase,
    began_at: Millis,
    brokers: Vec<NodeId>,
}

impl Board {
    pub fn order(&self, now: Millis) -> Order {
        let (point, phase) = self.round.as_ref().map_or((0, Phase::Idle), |round| (round.number, round.phase));
        let (last_point, at) = self.last.unwrap_or((0, now));
        Order { point, phase, last_point, age_ms: now - at, problem: self.problem.clone() }
    }

    /// The age of the last point, on the controller.
    pub fn age_ms(&self, now: Millis) -> Option<Millis> {
        self.last.map(|(_, at)| now - at)
    }

    pub fn request_point(&mut self) {
        self.is_wanted = true;
        self.changed.wake();
    }

    pub fn on_report(&mut self, now: Millis, image: &Image, report: Report) -> Order {
        let is_current = self
            .round
            .as_ref()
            .is_some_and(|round| round.number == report.point && round.brokers.contains(&report.broker));
        if let Some(problem) = report.problem.as_ref().filter(|_| is_current) {
            self.problem = Some(format!("broker {}: {problem}", report.broker));
        }
        if is_current && report.has_failed {
            self.round = None;
            self.changed.wake();
        }
        self.reports.insert(report.broker, (now, report));
        self.advance(image);
        self.order(now)
    }

    fn advance(&mut self, image: &Image) {
        let Some(round) = &mut self.round else { return };
        let has_completed =
            |(_, report): &&(Millis, Report)| report.point == round.number && report.completed == round.phase;
        let add = |sum: i64, id| Some(sum.wrapping_add(self.reports.get(id).filter(has_completed)?.1.leaders));
        let Some(leaders) = round.brokers.iter().try_fold(0, add) else { return };
        let expected = image.topics().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(|(index, known)| term_hash(topic.id, index, known.leader_epoch))
        });
        if matches!(round.phase, Phase::Prepare | Phase::Ends) && expected.fold(0, i64::wrapping_add) != leaders {
            (self.round, self.problem) = (None, Some("a partition is offline or changes its leader".to_owned()));
        } else {
            round.phase = round.phase.next();
        }
        self.changed.wake();
        self.phase_changed.wake();
    }

    /// Whether all parts are uploaded.
    fn check(&self, cx: &Cx<'_, '_>, silence_ms: Millis) -> Result<bool, Refusal> {
        let round = self.round.as_ref().filter(|_| cx.status.is_controller);
        let round = round.ok_or_else(|| failure(self.problem.clone().unwrap_or_default()))?;
        // A broker does not report while it writes its part, which may wait for a slow store.
        let silence_ms = if round.phase == Phase::Upload { silence_ms * UPLOAD_SILENCES } else { silence_ms };
        let is_fenced = |id: &&NodeId| **id != cx.node && cx.image.broker(**id).is_none_or(|broker| broker.fenced);
        let is_silent =
            |id: &&NodeId| cx.now - self.reports.get(id).map_or(0, |(at, _)| *at).max(round.began_at) > silence_ms;
        match round.brokers.iter().find(|id| is_silent(id) || is_fenced(id)) {
            Some(id) => Err(failure(format!("broker {id} is down, has no remote store, or runs an older release"))),
            None => Ok(round.phase == Phase::Uploaded),
        }
    }

    /// The records that store the brokers' retention defaults, once all have reported them.
    fn changed_defaults(&self, cx: &Cx<'_, '_>) -> Option<Vec<Record>> {
        let all: Vec<_> =
            brokers(cx).iter().map(|id| Some(&self.reports.get(id)?.1.defaults)).collect::<Option<_>>()?;
        let mut longest = (*all.first()?).clone();
        all.iter().for_each(|other| keep_longer(&mut longest, other));
        // A fenced broker may return with other defaults.
        let agree = cx.image.brokers().all(|broker| !broker.fenced) && all.iter().all(|other| **other == longest);
        let agree = (DEFAULTS_AGREE.to_owned(), agree.then(String::new));
        let fields = longest.into_iter().map(|(name, value)| (format!("{DEFAULT_PREFIX}{name}"), Some(value)));
        let changed = fields.chain([agree]).filter(|(name, value)| cx.image.backup_field(name) != value.as_deref());
        Some(changed.map(|(name, value)| set(&name, value)).collect())
    }
}

fn brokers(cx: &Cx<'_, '_>) -> Vec<NodeId> {
    let others = cx.image.brokers().filter(|broker| !broker.fenced && broker.id != cx.node).map(|broker| broker.id);
    others.chain(cx.settings.cluster.roles.broker.then_some(cx.node)).collect()
}

fn failure(message: String) -> Refusal {
    Refusal::new(ErrorCode::KafkaStorageError, message)
}

pub(crate) async fn run(io: Io) {
    let (mut due_at, mut failures) = (0, 0);
    loop {
        let settings = io.settings().await;
        let (interval_ms, check_ms) = (settings.backup_max_age_ms / 2, check_ms(&settings));
        pause(&io, &settings).await;
        let state = io.with(|cx, parts| {
            let board = &mut parts.progress.board;
            if !cx.status.is_controller {
                *board = Board::default();
                return None;
            }
            board.last.get_or_insert((0, cx.now));
            if parts.progress.metadata_error.is_some() {
                board.problem.clone_from(&parts.progress.metadata_error);
            }
            let backup = cx.image.backup_id().filter(|_| parts.progress.is_metadata_stored)?;
            Some((backup, cx.now, std::mem::take(&mut board.is_wanted)))
        });
        let Some((backup, now, is_wanted)) = state.await else {
            due_at = 0;
            continue;
        };
        // The setting may have been lowered.
        due_at = due_at.min(now.saturating_add(interval_ms));
        if is_wanted {
            failures = 0;
        } else if now < due_at {
            continue;
        }
        let result = take_point(&io, backup, &settings).await;
        failures = if result.is_ok() { 0 } else { failures + 1 };
        due_at = io
            .with(move |cx, parts| {
                let board = &mut parts.progress.board;
                (board.round, board.problem) = (None, result.err().map(|refusal| refusal.message));
                board.phase_changed.wake();
                // An attempt may delay commits, so they get rarer.
                if failures == 0 {
                    now.saturating_add(interval_ms)
                } else {
                    cx.now + (check_ms << failures.min(10)).min(interval_ms / 2)
                }
            })
            .await;
    }
}

fn check_ms(settings: &RemoteSettings) -> Millis {
    (settings.backup_max_age_ms / 8).clamp(CHECK_MS_MIN, CHECK_MS_MAX)
}

/// Waits for a change, and keeps the retention defaults up to date.
async fn pause(io: &Io, settings: &RemoteSettings) {
    io.sleep_until(check_ms(settings), |progress| &mut progress.board.changed).await;
    let changes = io.with(|cx, parts| parts.progress.board.changed_defaults(cx).filter(|_| cx.status.is_controller));
    // A failure leaves them different for the next call.
    let _ = io.commit(changes.await.unwrap_or_default()).await;
}

async fn take_point(io: &Io, backup: Uuid, settings: &RemoteSettings) -> Result<(), Refusal> {
    learn_last_point(io, backup).await?;
    io.decide(Controller::decide_backup_write).await?;
    let (number, nodes, began_at, taken_at) = io
        .with(|cx, parts| {
            let (number, board) = (cx.image.backup_writes().unwrap_or(0), &mut parts.progress.board);
            board.round = Some(Round { number, phase: Phase::Prepare, began_at: cx.now, brokers: brokers(cx) });
            board.phase_changed.wake();
            (number, brokers(cx), cx.now, cx.state.wall_time())
        })
        .await;
    if nodes.is_empty() {
        return Err(failure("no broker is running".to_owned()));
    }
    let silence_ms = settings.backup_max_age_ms.saturating_mul(2).clamp(SILENCE_MS_MIN, SILENCE_MS_MAX);
    while !io.with(move |cx, parts| parts.progress.board.check(cx, silence_ms)).await? {
        pause(io, settings).await;
    }
    crate::broker::backup::metadata::flush(io).await?;
    let kept = (settings.delete_grace_ms / (settings.backup_max_age_ms / 2).max(1)).clamp(KEPT_MIN, KEPT_MAX) as usize;
    let write = io.job(Pool::Metadata, "complete a restore point", move |store| {
        stored::complete(store, backup, (number, taken_at), nodes, kept)
    });
    write.await.map_err(refusal_of)?;
    io.with(move |_, parts| parts.progress.board.last = Some((number, began_at))).await;
    Ok(())
}

/// A new controller takes the age of the backup from the bucket.
async fn learn_last_point(io: &Io, backup: Uuid) -> Result<(), Refusal> {
    if io.with(|_, parts| parts.progress.board.last.is_some_and(|(number, _)| number > 0)).await {
        return Ok(());
    }
    let found =
        io.job(Pool::Metadata, "read a restore point", move |store| stored::newest(store, backup, i64::MAX, None));
    if let Some(stored::Point { number, taken_at, .. }) = found.await.map_err(refusal_of)?.point {
        io.with(move |cx, parts| {
            // A point from the future was timed by another clock, so its age is unknown.
            let age_ms = cx.state.wall_time() - taken_at;
            if age_ms >= 0 {
                parts.progress.board.last = Some((number, cx.now - age_ms));
            }
        })
        .await;
    }
    Ok(())
}
