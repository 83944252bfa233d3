//! A broker's part in restore points.

use super::controller::PointController;
use super::stored::{self, Contents};
use super::{Order, Phase, Report, term_hash};
use crate::broker::backup::offsets::{self, OffsetUploader};
use crate::broker::backup::{BackupResult, Parts, Task, is_due};
use crate::broker::context::Event;
use crate::broker::continuation::to_backups;
use crate::broker::replica_manager::holds;
use crate::broker::{Callback, Cx};
use kq_base::record::transactions::Cut;
use kq_base::types::{Epoch, LogId, Millis, Offset, Partition, TopicId};
use kq_meta::Reply;
use kq_meta::backup::retention_configs;
use kq_remote::{Store, StoreResult};
use kq_step::Pool;

/// The range of the time between reports.
const REPORT_MS_MIN: Millis = 5;
const REPORT_MS_MAX: Millis = 250;
const REPORT_TIMEOUT_MS: Millis = 1_000;
/// The range of the time after which commits resume, whatever the controller does.
const HOLD_MS_MIN: Millis = 100;
const HOLD_MS_MAX: Millis = 1_000;

#[derive(Debug, Default)]
pub(in crate::broker::backup) struct Participant {
    stage: Stage,
    part: Part,
    /// The controller's last response, and its time.
    order: Option<(Millis, Order)>,
}

/// What the broker waits for. A [`Phase`] is what the controller asks of it.
#[derive(Debug, Default)]
enum Stage {
    #[default]
    Stopped,
    Paused(Millis),
    Reporting {
        sent_at: Millis,
        max_age_ms: Millis,
    },
    FlushingOffsets(Contents),
    Writing,
}

#[derive(Debug)]
pub(in crate::broker::backup) enum Outcome {
    Reported { is_answered: bool },
    Flushed,
    Written(StoreResult<()>),
}

/// This broker's state in the current point.
#[derive(Debug, Default)]
struct Part {
    report: Report,
    began_at: Millis,
    held_until: Option<Millis>,
    /// The logs that it leads.
    logs: Vec<LogId>,
    /// The partitions whose records are not all uploaded, with their leader epochs.
    pending: Vec<(TopicId, Partition, Epoch)>,
    contents: Contents,
}

enum Next {
    ReportAfter(Millis),
    Write(Contents),
}

impl Participant {
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.stage, Stage::Stopped)
    }

    pub(crate) fn on_order(&mut self, now: Millis, order: Order) {
        self.order = Some((now, order));
    }

    /// The controller's last response, with the age that its point has at `now`.
    pub(crate) fn order(&self, now: Millis) -> Option<Order> {
        self.order.clone().map(|(at, order)| Order { age_ms: order.age_ms.saturating_add(now - at), ..order })
    }

    pub(crate) fn deadline(&self, now: Millis, local: &PointController) -> Option<Millis> {
        match self.stage {
            Stage::Paused(until) => Some(if local.has_new_phase() { now } else { until }),
            _ => None,
        }
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>, local: &mut PointController) {
        if is_due(self.deadline(cx.now, local), cx.now) {
            local.acknowledge_phase();
            self.report(cx, parts, local);
        }
    }

    /// Sends the current report to the controller, which may be the `local` one.
    pub(crate) fn report(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>, local: &mut PointController) {
        self.stage = Stage::Reporting { sent_at: cx.now, max_age_ms: parts.settings().backup_max_age_ms };
        let operation = resume(|reply: Option<Reply>| Outcome::Reported { is_answered: reply.is_some() });
        let report =
            Report { broker: cx.node, defaults: retention_configs(&cx.settings.topic), ..self.part.report.clone() };
        let is_ready = cx.status.is_ready() && !cx.status.is_shut_down;
        if is_ready && cx.status.is_controller {
            self.order = Some((cx.now, local.on_report(cx.now, cx.image, report)));
            cx.complete(operation, Some(Reply::Done));
        } else if is_ready && cx.status.controller.is_some_and(|id| cx.image.takes_backup_reports(id)) {
            cx.emit(Event::BackupReport(Box::new((cx.now + REPORT_TIMEOUT_MS, report)), operation));
        } else {
            cx.complete(operation, None);
        }
    }

    pub(crate) fn on_outcome(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        local: &mut PointController,
        offsets: &mut OffsetUploader,
        outcome: Outcome,
    ) {
        match (std::mem::take(&mut self.stage), outcome) {
            (Stage::Reporting { max_age_ms, .. }, Outcome::Reported { is_answered: false }) => {
                self.pause(cx.now, Millis::MAX, max_age_ms);
            }
            (Stage::Reporting { sent_at, max_age_ms }, Outcome::Reported { is_answered: true }) => {
                let (at, order) = self.order.as_mut().expect("a node starts with an idle order");
                // The last point has aged while the response was on its way.
                *at = sent_at.min(*at);
                match self.part.follow(cx, parts, order, max_age_ms) {
                    Next::ReportAfter(0) => self.report(cx, parts, local),
                    Next::ReportAfter(ms) => self.pause(cx.now, ms, max_age_ms),
                    Next::Write(contents) => {
                        offsets.flush(resume(|()| Outcome::Flushed));
                        self.stage = Stage::FlushingOffsets(contents);
                    }
                }
            }
            (Stage::FlushingOffsets(contents), Outcome::Flushed) => {
                // If the image lacks the backup id yet, the controller misses this part and fails the point.
                let backup = cx.image.backup_id().unwrap_or_default();
                let number = self.part.report.point;
                let node = cx.node;
                let write = move |store: Store| stored::write_part(store, backup, number, node, contents);
                cx.run_remote(Pool::Metadata, "write a restore point", write, resume(Outcome::Written));
                self.stage = Stage::Writing;
            }
            (Stage::Writing, Outcome::Written(written)) => {
                let report = &mut self.part.report;
                report.completed = Phase::Upload;
                report.has_failed = written.is_err();
                report.problem = written.err().map(|error| error.message);
                self.report(cx, parts, local);
            }
            _ => unreachable!("a participant gets the result that it waits for"),
        }
    }

    pub(crate) fn check_invariants(&self, offsets: &OffsetUploader) {
        let Part { report, held_until, pending, .. } = &self.part;
        assert!(!report.has_failed || report.problem.is_some(), "a failed part reports why");
        assert!(pending.is_empty() || report.completed == Phase::Ends, "records are uploaded after the ends are taken");
        let may_hold = (Phase::Prepare..=Phase::Ends).contains(&report.completed);
        assert!(held_until.is_none() || may_hold, "commits are held only between Prepare and Upload");
        if matches!(self.stage, Stage::FlushingOffsets(_) | Stage::Writing) {
            assert!(report.completed == Phase::Ends && !report.has_failed, "only a complete part is written");
            assert!(pending.is_empty(), "a part is written after its records");
            assert!(held_until.is_none(), "commits do not wait for the store");
        }
        let is_waiting = matches!(self.stage, Stage::FlushingOffsets(_));
        assert!(is_waiting || !offsets.is_flushing(), "a part waits for its flush of the offsets");
    }

    fn pause(&mut self, now: Millis, ms: Millis, max_age_ms: Millis) {
        self.stage = Stage::Paused(now.saturating_add(ms.min(max_age_ms / 8).clamp(REPORT_MS_MIN, REPORT_MS_MAX)));
    }
}

fn resume<T: 'static>(outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Participant(outcome(result))))
}

impl Part {
    fn follow(&mut self, cx: &Cx<'_, '_>, parts: &mut Parts<'_>, order: &Order, max_age_ms: Millis) -> Next {
        if order.point != self.report.point {
            parts.txns.hold_commits(0);
            for log in self.logs.iter().filter(|_| order.last_point == self.report.point) {
                holds::on_point_complete(parts.replicas.table_mut(), cx.now, *log);
            }
            *self = Part {
                report: Report { point: order.point, ..Report::default() },
                began_at: cx.now,
                ..Part::default()
            };
        }
        let pause = Next::ReportAfter(match order.phase {
            Phase::Idle => Millis::MAX,
            Phase::Upload | Phase::Uploaded => 1 + (cx.now - self.began_at) / 8,
            _ => 1,
        });
        if self.report.has_failed || order.phase.min(Phase::Upload) <= self.report.completed {
            return pause;
        }
        match self.run_phase(cx, parts, order.phase, max_age_ms) {
            Ok(Some(wait)) => {
                self.report.problem = Some(wait);
                return pause;
            }
            Ok(None) if order.phase == Phase::Upload => return Next::Write(std::mem::take(&mut self.contents)),
            Ok(None) => {
                self.report.completed = order.phase;
                self.report.problem = None;
            }
            Err(problem) => {
                parts.txns.hold_commits(0);
                self.report.has_failed = true;
                self.report.problem = Some(problem.to_owned());
            }
        }
        Next::ReportAfter(0)
    }

    /// Returns what the phase still waits for.
    fn run_phase(
        &mut self,
        cx: &Cx<'_, '_>,
        parts: &mut Parts<'_>,
        phase: Phase,
        max_age_ms: Millis,
    ) -> Result<Option<String>, &'static str> {
        if phase != self.report.completed.next() {
            return Err("it has restarted");
        }
        if !parts.remote.is_store_known() {
            return Err("its remote store lacks this cluster's backup, or does not respond");
        }
        if self.held_until.is_some_and(|until| cx.now >= until) {
            return Err("a commit or another broker took too long");
        }
        if phase == Phase::Upload {
            self.held_until = None;
            parts.txns.hold_commits(0);
            return self.upload(cx, parts);
        }
        let led = || {
            parts.replicas.table().all_hosted().filter_map(|(log, hosted)| Some((log, hosted, hosted.leader().ok()?)))
        };
        let hashes =
            led().map(|(_, hosted, leader)| term_hash(hosted.name.topic_id, hosted.name.partition, leader.epoch));
        let leaders = hashes.fold(0, i64::wrapping_add);
        if phase != Phase::Prepare && leaders != self.report.leaders {
            return Err("its partitions have changed");
        }
        match phase {
            Phase::Prepare => {
                self.report.leaders = leaders;
                self.logs = led().map(|(log, ..)| log).collect();
                for log in &self.logs {
                    holds::hold_for_point(parts.replicas.table_mut(), cx.now, *log, max_age_ms);
                }
            }
            Phase::Hold => {
                parts
                    .txns
                    .hold_commits(*self.held_until.get_or_insert(cx.now + max_age_ms.clamp(HOLD_MS_MIN, HOLD_MS_MAX)));
                return Ok(parts.txns.is_committing().then(|| "a commit waits for its markers".to_owned()));
            }
            Phase::Offsets => {
                (self.contents.committed, self.contents.share) =
                    offsets::read_all(cx, parts).ok_or("a coordinator is loading")?
            }
            Phase::Idle | Phase::Upload | Phase::Uploaded => unreachable!("the phase is between Idle and Upload"),
            Phase::Ends => {
                for (_, hosted, leader) in led() {
                    let open = leader.producers().iter().filter_map(|one| Some((one.id, one.txn_first_offset?)));
                    let topic = hosted.name.topic_id;
                    let partition = hosted.name.partition;
                    self.contents.cuts.insert((topic, partition), Cut { end: leader.end(), open: open.collect() });
                    self.pending.push((topic, partition, leader.epoch));
                }
            }
        }
        Ok(None)
    }

    fn upload(&mut self, cx: &Cx<'_, '_>, parts: &mut Parts<'_>) -> Result<Option<String>, &'static str> {
        let mut wait = None;
        for (topic, partition, epoch) in std::mem::take(&mut self.pending) {
            // The topic may have been deleted since its end was taken.
            if cx.image.topic_by_id(topic).is_none() {
                continue;
            }
            let cut = self.contents.cuts.get_mut(&(topic, partition)).expect("a pending partition has a cut");
            let replicas = parts.replicas.table();
            let log = replicas.find(topic, partition).filter(|log| replicas.leader_at(*log, epoch).is_ok());
            let (log, hosted) =
                log.and_then(|log| Some((log, replicas.hosted(log)?))).ok_or("its partitions have changed")?;
            if hosted.has_lost_hold() {
                return Err("compaction could not wait for its uploads any longer");
            }
            // The transactions of a mirrored topic are another cluster's, and none of them is aborted.
            let end = if hosted.is_read_only() {
                hosted.leader().expect("this node leads the log").last_stable_offset()
            } else {
                cut.end
            };
            cut.end = cut.end.min(end);
            self.contents.uploaded.insert((topic, partition), parts.remote.uploaded(log));
            match parts.remote.flush(cx, hosted, log, cut.end) {
                Some(reason) => {
                    wait.get_or_insert_with(|| format!("{} waits for {reason}", hosted.name.dir_name()));
                    self.pending.push((topic, partition, epoch));
                }
                None if hosted.is_read_only() => *cut = Cut::at(Offset::MAX),
                None => {}
            }
        }
        Ok(wait)
    }
}
