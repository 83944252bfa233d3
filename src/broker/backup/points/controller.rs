//! The controller's part in restore points.

use super::history::{self, Epochs};
use super::{Order, Phase, Report, stored, term_hash};
use crate::broker::backup::metadata::MetadataUploader;
use crate::broker::backup::{BackupResult, Decided, Parts, Task, heartbeat, is_due, refusal_of};
use crate::broker::continuation::to_backups;
use crate::broker::{Callback, Cx};
use kq_base::collections::SmallMap;
use kq_base::limits::Backoff;
use kq_base::types::{ErrorCode, Millis, NodeId, Uuid};
use kq_config::declared;
use kq_meta::backup_state::{BackupField, keep_longer, set};
use kq_meta::controller::backup::decide_backup_write;
use kq_meta::{Image, MetadataRecord, NO_LEADER, Refusal, ResourceType};
use kq_remote::{Store, StoreResult};
use kq_step::Pool;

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

#[derive(Debug, Default)]
pub(in crate::broker::backup) struct PointController {
    stage: Stage,
    known: Tracker,
    /// When the next attempt is due, and when the last one began.
    due_at: Millis,
    attempted_at: Millis,
    /// The number of attempts that have failed in a row.
    failures: u32,
    /// [`history::sum_of_epoch_ranges`] as of the last pause between attempts.
    epoch_ranges: i64,
    /// The settings as of the last pause between attempts.
    max_age_ms: Millis,
    grace_ms: Millis,
}

/// What the controller waits for. A [`Phase`] is what it asks of the brokers. `Uuid` is the backup id.
#[derive(Debug, Default)]
enum Stage {
    #[default]
    Stopped,
    /// Between attempts, or while the brokers work on one.
    Paused(Millis, Option<Attempt>),
    /// Follows a pause in which the brokers' retention defaults have changed.
    StoringDefaults(Option<Attempt>),
    /// A new controller takes the age of the backup from the bucket.
    ReadingLastPoint(Uuid),
    Numbering(Uuid),
    FlushingMetadata(Attempt),
    Completing(Attempt),
}

/// A point that has its number.
#[derive(Clone, Debug, Default)]
struct Attempt {
    backup: Uuid,
    number: i64,
    nodes: Vec<NodeId>,
    began_at: Millis,
    /// The same time by the wall clock.
    taken_at: Millis,
    /// `None` while a broker runs a release that stores none.
    epochs: Epochs,
}

#[derive(Debug)]
pub(in crate::broker::backup) enum Outcome {
    Decided(Decided),
    PointRead(StoreResult<stored::Found>),
    Flushed(Result<(), Refusal>),
    Completed(StoreResult<()>),
}

/// What the controller knows about the restore points and the brokers. A node forgets it when it loses the role.
#[derive(Debug, Default)]
struct Tracker {
    round: Option<Round>,
    /// Each broker's last report, with its time.
    reports: SmallMap<NodeId, (Millis, Report)>,
    /// The last complete point and its time. Without one, 0 and the time at which this controller took over.
    last: Option<(i64, Millis)>,
    problem: Option<String>,
    /// A client waits for a new point.
    is_wanted: bool,
    /// The controller's current or next pause ends at once.
    has_changed: bool,
    /// So does that of this node's participant.
    has_new_phase: bool,
}

#[derive(Debug)]
struct Round {
    number: i64,
    phase: Phase,
    began_at: Millis,
    brokers: Vec<NodeId>,
}

impl Tracker {
    fn order(&self, now: Millis) -> Order {
        let (point, phase) = self.round.as_ref().map_or((0, Phase::Idle), |round| (round.number, round.phase));
        let (last_point, at) = self.last.unwrap_or((0, now));
        Order { point, phase, last_point, age_ms: now - at, problem: self.problem.clone() }
    }

    fn on_report(&mut self, now: Millis, image: &Image, report: Report) -> Order {
        let is_current = self
            .round
            .as_ref()
            .is_some_and(|round| round.number == report.point && round.brokers.contains(&report.broker));
        if let Some(problem) = report.problem.as_ref().filter(|_| is_current) {
            self.problem = Some(format!("broker {}: {problem}", report.broker));
        }
        if is_current && report.has_failed {
            self.round = None;
            self.has_changed = true;
        }
        self.reports.insert(report.broker, (now, report));
        self.advance(image);
        self.order(now)
    }

    fn advance(&mut self, image: &Image) {
        // Brokers also report between points.
        let Some(round) = &mut self.round else { return };
        let has_completed =
            |(_, report): &&(Millis, Report)| report.point == round.number && report.completed == round.phase;
        let add = |sum: i64, id| Some(sum.wrapping_add(self.reports.get(id).filter(has_completed)?.1.leaders));
        // The phase lasts until every broker has completed it.
        let Some(leaders) = round.brokers.iter().try_fold(0, add) else { return };
        let expected = image.topics().flat_map(|topic| {
            let needed = (0..)
                .zip(&topic.partitions)
                .filter(|(_, known)| known.leader != NO_LEADER || is_in_bucket(image, &topic.name));
            needed.map(|(index, known)| term_hash(topic.id, index, known.leader_epoch))
        });
        if matches!(round.phase, Phase::Prepare | Phase::Ends) && expected.fold(0, i64::wrapping_add) != leaders {
            self.round = None;
            self.problem = Some("a partition is offline or changes its leader".to_owned());
        } else {
            round.phase = round.phase.next();
        }
        self.has_changed = true;
        self.has_new_phase = true;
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
            Some(id) => Err(failure(format!("broker {id} is down, or has no remote store"))),
            None => Ok(round.phase == Phase::Uploaded),
        }
    }

    /// The records that store the brokers' retention defaults, once all have reported them.
    fn changed_defaults(&self, cx: &Cx<'_, '_>) -> Option<Vec<MetadataRecord>> {
        let all: Vec<_> =
            brokers(cx).iter().map(|id| Some(&self.reports.get(id)?.1.defaults)).collect::<Option<_>>()?;
        let mut longest = (*all.first()?).clone();
        all.iter().for_each(|other| keep_longer(&mut longest, other));
        // A fenced broker may return with other defaults.
        let agree = cx.image.brokers().all(|broker| !broker.fenced) && all.iter().all(|other| **other == longest);
        let stored = cx.image.backup_state();
        longest.retain(|name, value| stored.defaults.get(name) != Some(&*value));
        let changed = longest.into_iter().map(|(name, value)| BackupField::RetentionDefault((name, Some(value))));
        let agree = (stored.defaults_agree != agree).then_some(BackupField::DefaultsAgree(agree));
        Some(changed.chain(agree).map(set).collect())
    }
}

fn brokers(cx: &Cx<'_, '_>) -> Vec<NodeId> {
    let others = cx.image.brokers().filter(|broker| !broker.fenced && broker.id != cx.node).map(|broker| broker.id);
    others.chain(cx.settings.cluster.roles.broker.then_some(cx.node)).collect()
}

/// Whether a topic may have objects that a restore point must cover. Only its overrides count, because the brokers'
/// defaults may differ from the controller's.
fn is_in_bucket(image: &Image, topic: &str) -> bool {
    let overrides = image.overrides(ResourceType::Topic, topic);
    let is =
        |name: &str, wanted: &str| overrides.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case(wanted));
    !is(declared!(Topic, "remote.backup.enable"), "false") || is(declared!(Topic, "remote.storage.enable"), "true")
}

fn failure(message: String) -> Refusal {
    Refusal::new(ErrorCode::KafkaStorageError, message)
}

impl PointController {
    pub(crate) fn start(&mut self, now: Millis, parts: &Parts<'_>) {
        self.stage = self.pause(now, parts);
    }

    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.stage, Stage::Stopped)
    }

    pub(crate) fn order(&self, now: Millis) -> Order {
        self.known.order(now)
    }

    /// The age of the last point, on the controller.
    pub(crate) fn age_ms(&self, now: Millis) -> Option<Millis> {
        self.known.last.map(|(_, at)| now - at)
    }

    pub(crate) fn request_point(&mut self) {
        self.known.is_wanted = true;
        self.known.has_changed = true;
    }

    pub(crate) fn on_report(&mut self, now: Millis, image: &Image, report: Report) -> Order {
        self.known.on_report(now, image, report)
    }

    /// Whether the phase has changed since this node's participant last ended a pause.
    pub(crate) fn has_new_phase(&self) -> bool {
        self.known.has_new_phase
    }

    pub(crate) fn acknowledge_phase(&mut self) {
        self.known.has_new_phase = false;
    }

    pub(crate) fn deadline(&self, now: Millis) -> Option<Millis> {
        match self.stage {
            Stage::Paused(until, _) => Some(if self.known.has_changed { now } else { until }),
            _ => None,
        }
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, metadata: &mut MetadataUploader) {
        if is_due(self.deadline(cx.now), cx.now)
            && let Stage::Paused(_, attempt) = &mut self.stage
        {
            let attempt = attempt.take();
            self.known.has_changed = false;
            let mut changes = self.known.changed_defaults(cx).unwrap_or_default();
            changes.extend(heartbeat::changed_validity(cx, parts));
            changes.retain(|_| cx.status.is_controller);
            self.stage = if changes.is_empty() {
                self.after_pause(cx, parts, metadata, attempt)
            } else {
                parts.commit(cx, changes, resume(Outcome::Decided));
                Stage::StoringDefaults(attempt)
            };
        }
    }

    pub(crate) fn on_outcome(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        metadata: &mut MetadataUploader,
        outcome: Outcome,
    ) {
        self.stage = match (std::mem::take(&mut self.stage), outcome) {
            // A failure leaves the defaults different for the next pause.
            (Stage::StoringDefaults(attempt), Outcome::Decided(_)) => self.after_pause(cx, parts, metadata, attempt),
            (_, Outcome::Decided(Err(refusal)) | Outcome::Flushed(Err(refusal))) => {
                self.finish(cx.now, parts, Err(refusal))
            }
            (_, Outcome::PointRead(Err(error)) | Outcome::Completed(Err(error))) => {
                self.finish(cx.now, parts, Err(refusal_of(error)))
            }
            (Stage::ReadingLastPoint(backup), Outcome::PointRead(Ok(found))) => {
                if let Some(stored::Point { number, taken_at, .. }) = found.point {
                    // A point from the future was timed by another clock, so its age is unknown.
                    let age_ms = cx.state.wall_time().saturating_sub(taken_at);
                    if age_ms >= 0 {
                        self.known.last = Some((number, cx.now - age_ms));
                    }
                }
                number_point(cx, parts, backup)
            }
            (Stage::Numbering(backup), Outcome::Decided(Ok(()))) => self.begin_round(cx, parts, metadata, backup),
            (Stage::FlushingMetadata(attempt), Outcome::Flushed(Ok(()))) => {
                let Attempt { backup, number, nodes, taken_at, epochs, .. } = attempt.clone();
                let kept = (self.grace_ms / self.interval_ms().max(1)).clamp(KEPT_MIN, KEPT_MAX) as usize;
                let write =
                    move |store: Store| stored::complete(store, backup, (number, taken_at), nodes, epochs, kept);
                cx.run_remote(Pool::Metadata, "complete a restore point", write, resume(Outcome::Completed));
                Stage::Completing(attempt)
            }
            (Stage::Completing(attempt), Outcome::Completed(Ok(()))) => {
                self.known.last = Some((attempt.number, attempt.began_at));
                self.finish(cx.now, parts, Ok(()))
            }
            _ => unreachable!("a restore point gets the result that it waits for"),
        };
    }

    pub(crate) fn check_invariants(&self, metadata: &MetadataUploader) {
        let attempt = match &self.stage {
            Stage::Paused(_, attempt) | Stage::StoringDefaults(attempt) => attempt.as_ref(),
            Stage::FlushingMetadata(attempt) | Stage::Completing(attempt) => Some(attempt),
            Stage::Stopped | Stage::ReadingLastPoint(_) | Stage::Numbering(_) => None,
        };
        if let Some(round) = &self.known.round {
            let is_same = |attempt: &Attempt| attempt.number == round.number && attempt.nodes == round.brokers;
            assert!(attempt.is_some_and(is_same), "brokers work only on the point that the controller is taking");
            assert!(!round.brokers.is_empty(), "a point has at least one part");
        }
        let is_waiting = matches!(self.stage, Stage::FlushingMetadata(_));
        assert!(is_waiting || !metadata.is_flushing(), "a point waits for its flush of the metadata");
    }

    fn interval_ms(&self) -> Millis {
        self.max_age_ms / 2
    }

    fn check_ms(&self) -> Millis {
        (self.max_age_ms / 8).clamp(CHECK_MS_MIN, CHECK_MS_MAX)
    }

    /// Pauses between attempts.
    fn pause(&mut self, now: Millis, parts: &Parts<'_>) -> Stage {
        let settings = parts.settings();
        self.max_age_ms = settings.backup_max_age_ms;
        self.grace_ms = settings.delete_grace_ms;
        Stage::Paused(now.saturating_add(self.check_ms()), None)
    }

    fn after_pause(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        metadata: &mut MetadataUploader,
        attempt: Option<Attempt>,
    ) -> Stage {
        if let Some(attempt) = attempt {
            return self.check_round(cx, parts, metadata, attempt);
        }
        let Some(backup) = self.usable_backup(cx, metadata) else {
            self.due_at = 0;
            return self.pause(cx.now, parts);
        };
        // The setting may have been lowered.
        self.due_at = self.due_at.min(cx.now.saturating_add(self.interval_ms()));
        // A failback may have invalidated the last point.
        let epoch_ranges = history::sum_of_epoch_ranges(cx.image);
        self.known.is_wanted |= std::mem::replace(&mut self.epoch_ranges, epoch_ranges) != epoch_ranges;
        if std::mem::take(&mut self.known.is_wanted) {
            self.failures = 0;
        } else if cx.now < self.due_at {
            return self.pause(cx.now, parts);
        }
        self.attempted_at = cx.now;
        if self.known.last.is_some_and(|(number, _)| number > 0) {
            return number_point(cx, parts, backup);
        }
        let read = move |store: Store| stored::newest(store, backup, i64::MAX, None);
        cx.run_remote(Pool::Metadata, "read a restore point", read, resume(Outcome::PointRead));
        Stage::ReadingLastPoint(backup)
    }

    /// Applies this node's role. Returns the backup id if it is the controller and has uploaded the metadata.
    fn usable_backup(&mut self, cx: &Cx<'_, '_>, metadata: &MetadataUploader) -> Option<Uuid> {
        if !cx.status.is_controller {
            self.known = Tracker::default();
            return None;
        }
        self.known.last.get_or_insert((0, cx.now));
        if let Some(error) = metadata.error() {
            self.known.problem = Some(error);
        }
        cx.image.backup_id().filter(|_| metadata.is_stored())
    }

    fn begin_round(
        &mut self,
        cx: &Cx<'_, '_>,
        parts: &Parts<'_>,
        metadata: &mut MetadataUploader,
        backup: Uuid,
    ) -> Stage {
        let number = cx.image.backup_writes().unwrap_or(0);
        let nodes = brokers(cx);
        if nodes.is_empty() {
            return self.finish(cx.now, parts, Err(failure("no broker is running".to_owned())));
        }
        self.known.round = Some(Round { number, phase: Phase::Prepare, began_at: cx.now, brokers: nodes.clone() });
        self.known.has_new_phase = true;
        let epochs = history::epochs_of(cx.image);
        let attempt = Attempt { backup, number, nodes, began_at: cx.now, taken_at: cx.state.wall_time(), epochs };
        self.check_round(cx, parts, metadata, attempt)
    }

    fn check_round(
        &mut self,
        cx: &Cx<'_, '_>,
        parts: &Parts<'_>,
        metadata: &mut MetadataUploader,
        attempt: Attempt,
    ) -> Stage {
        let silence_ms = self.max_age_ms.saturating_mul(2).clamp(SILENCE_MS_MIN, SILENCE_MS_MAX);
        match self.known.check(cx, silence_ms) {
            Ok(false) => Stage::Paused(cx.now.saturating_add(self.check_ms()), Some(attempt)),
            Ok(true) => {
                metadata.flush(resume(Outcome::Flushed));
                Stage::FlushingMetadata(attempt)
            }
            Err(refusal) => self.finish(cx.now, parts, Err(refusal)),
        }
    }

    fn finish(&mut self, now: Millis, parts: &Parts<'_>, result: Result<(), Refusal>) -> Stage {
        if result.is_ok() {
            self.failures = 0;
            self.due_at = self.attempted_at.saturating_add(self.interval_ms());
        } else {
            // An attempt may delay commits, so they get rarer.
            self.failures = self.failures.saturating_add(1);
            self.due_at = now + Backoff::new(self.check_ms(), self.interval_ms() / 2).delay_ms(self.failures.min(10));
        }
        self.known.round = None;
        self.known.problem = result.err().map(|refusal| refusal.message);
        self.known.has_new_phase = true;
        self.pause(now, parts)
    }
}

fn resume<T: 'static>(outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Points(outcome(result))))
}

fn number_point(cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, backup: Uuid) -> Stage {
    parts.decide(cx, decide_backup_write, resume(Outcome::Decided));
    Stage::Numbering(backup)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_ends_once_all_brokers_have_completed_the_phase() {
        let attempt = Attempt { number: 7, nodes: vec![1, 2], ..Attempt::default() };
        let round = Round { number: 7, phase: Phase::Hold, began_at: 0, brokers: vec![1, 2] };
        let known = Tracker { round: Some(round), ..Tracker::default() };
        let mut points = PointController { stage: Stage::Paused(100, Some(attempt)), known, ..Default::default() };
        let mut report = |broker, point| {
            let report = Report { broker, point, completed: Phase::Hold, ..Report::default() };
            let order = points.on_report(10, &Image::default(), report);
            points.check_invariants(&MetadataUploader::default());
            (order.phase, points.deadline(10), points.has_new_phase())
        };
        assert_eq!(report(1, 7), (Phase::Hold, Some(100), false));
        assert_eq!(report(2, 6), (Phase::Hold, Some(100), false));
        assert_eq!(report(2, 7), (Phase::Offsets, Some(10), true));
    }
}
