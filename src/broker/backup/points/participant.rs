//! A broker's part in restore points.

use super::stored::{self, Contents};
use super::{Order, Phase, Report, term_hash};
use crate::broker::backup::tasks::Io;
use crate::broker::backup::{Parts, offsets};
use crate::broker::context::Event;
use crate::broker::{Cx, Pool};
use crate::meta::backup::retention_configs;
use crate::record::transactions::Cut;
use crate::types::{Epoch, LogId, Millis, Offset, Partition, TopicId};

/// The range of the time between reports.
const REPORT_MS_MIN: Millis = 5;
const REPORT_MS_MAX: Millis = 250;
const REPORT_TIMEOUT_MS: Millis = 1_000;
/// The range of the time after which commits resume, whatever the controller does.
const HOLD_MS_MIN: Millis = 100;
const HOLD_MS_MAX: Millis = 1_000;

/// This broker's state in the current point.
#[derive(Debug, Default)]
pub(crate) struct Part {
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

pub(crate) async fn run(io: Io) {
    loop {
        let max_age_ms = io.settings().await.backup_max_age_ms;
        let next = match report(&io).await {
            Some(order) => {
                io.with(move |cx, parts| {
                    let mut part = std::mem::take(&mut parts.progress.part);
                    let next = part.follow(cx, parts, &order, max_age_ms);
                    parts.progress.part = part;
                    next
                })
                .await
            }
            None => Next::ReportAfter(Millis::MAX),
        };
        match next {
            Next::Write(contents) => write(&io, contents).await,
            Next::ReportAfter(0) => {}
            Next::ReportAfter(ms) => {
                let ms = ms.min(max_age_ms / 8).clamp(REPORT_MS_MIN, REPORT_MS_MAX);
                io.sleep_until(ms, |progress| &mut progress.board.phase_changed).await;
            }
        }
    }
}

/// Sends the current report, and returns the controller's response.
async fn report(io: &Io) -> Option<Order> {
    let sent_at = io.with(|cx, _| cx.now).await;
    let sent = io.call(|cx, parts, resolver| {
        let (operation, progress) = (resolver.callback(), &mut *parts.progress);
        let report =
            Report { broker: cx.node, defaults: retention_configs(&cx.settings.topic), ..progress.part.report.clone() };
        let is_ready = cx.status.is_ready() && !cx.status.is_shut_down;
        if is_ready && cx.status.is_controller {
            progress.order = Some((cx.now, progress.board.on_report(cx.now, cx.image, report)));
            cx.complete(operation, Some(crate::meta::Reply::Done));
        } else if is_ready && cx.status.controller.is_some_and(|id| cx.image.takes_backup_reports(id)) {
            cx.emit(Event::BackupReport(Box::new((cx.now + REPORT_TIMEOUT_MS, report)), operation));
        } else {
            cx.complete(operation, None);
        }
    });
    sent.await?;
    io.with(move |_, parts| {
        // The last point has aged while the response was on its way.
        let (at, order) = parts.progress.order.as_mut()?;
        *at = sent_at.min(*at);
        Some(order.clone())
    })
    .await
}

async fn write(io: &Io, contents: Contents) {
    offsets::flush(io).await;
    let (backup, number, node) = io
        .with(|cx, parts| (cx.image.backup_id().unwrap_or_default(), parts.progress.part.report.point, cx.node))
        .await;
    let written = io
        .job(Pool::Metadata, "write a restore point", move |store| {
            stored::write_part(store, backup, number, node, contents)
        })
        .await;
    io.with(move |_, parts| {
        let report = &mut parts.progress.part.report;
        (report.completed, report.has_failed, report.problem) =
            (Phase::Upload, written.is_err(), written.err().map(|error| error.message));
    })
    .await;
}

impl Part {
    fn follow(&mut self, cx: &Cx<'_, '_>, parts: &mut Parts<'_>, order: &Order, max_age_ms: Millis) -> Next {
        if order.point != self.report.point {
            parts.txns.hold_commits(0);
            for log in self.logs.iter().filter(|_| order.last_point == self.report.point) {
                parts.replicas.on_point_complete(cx.now, *log);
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
            Ok(None) => (self.report.completed, self.report.problem) = (order.phase, None),
            Err(problem) => {
                parts.txns.hold_commits(0);
                (self.report.has_failed, self.report.problem) = (true, Some(problem.to_owned()));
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
        let led = || parts.replicas.all_hosted().filter_map(|(log, hosted)| Some((log, hosted, hosted.leader().ok()?)));
        let hashes =
            led().map(|(_, hosted, leader)| term_hash(hosted.name.topic_id, hosted.name.partition, leader.epoch));
        let leaders = hashes.fold(0, i64::wrapping_add);
        if phase != Phase::Prepare && leaders != self.report.leaders {
            return Err("its partitions have changed");
        }
        match phase {
            Phase::Prepare => {
                (self.report.leaders, self.logs) = (leaders, led().map(|(log, ..)| log).collect());
                self.logs.iter().for_each(|log| parts.replicas.hold_for_point(cx.now, *log));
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
            _ => {
                for (_, hosted, leader) in led() {
                    let open = leader.producers().iter().filter_map(|one| Some((one.id, one.txn_first_offset?)));
                    let (topic, partition) = (hosted.name.topic_id, hosted.name.partition);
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
            let cut = self.contents.cuts.get_mut(&(topic, partition));
            let Some(cut) = cut.filter(|_| cx.image.topic_by_id(topic).is_some()) else { continue };
            let log = parts.replicas.find(topic, partition).filter(|log| parts.replicas.leader_at(*log, epoch).is_ok());
            let (log, hosted) =
                log.and_then(|log| Some((log, parts.replicas.hosted(log)?))).ok_or("its partitions have changed")?;
            // The transactions of a mirrored topic are another cluster's, and none of them is aborted.
            let end = if hosted.is_read_only() {
                hosted.leader().map_or(0, |leader| leader.last_stable_offset())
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
