//! The active controller's part of a mirror. All of it is in memory, and a new controller starts from nothing.

mod describe;
mod ends;
mod entries;
mod promotion;
mod reports;
mod stop;
mod topics;
mod trims;
mod uncopied;

use super::Cx;
use super::source::Source;
use super::task::Plan;
use crate::api::report_mirrors::{MirrorProgress, MirrorReport, NeededLimit};
use crate::broker::{NodeState, respond};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{Millis, NodeId};
use kq_meta::{ControllerContext, MetadataRecord, Reply};
use promotion::Promoter;
use reports::Reports;
use topics::TopicSync;
use trims::Trims;

#[derive(Debug, Default)]
pub(super) struct Control {
    reports: Reports,
    topics: TopicSync,
    promoter: Promoter,
    trims: Trims,
    /// A report has arrived since the last poll.
    has_news: bool,
}

impl Control {
    /// Starts over after the connections were closed.
    pub(crate) fn restart(&mut self) {
        self.topics.restart();
        self.promoter.restart();
        self.trims = Trims::default();
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        if std::mem::take(&mut self.has_news) {
            stop::record_failures(cx, plan, &self.reports);
            stop::advance(cx, plan, &self.reports);
            stop::finish_replacing(cx, plan, &self.reports);
        }
        self.promoter.poll(cx, source, plan, &self.reports, &mut self.topics);
        self.topics.poll(cx, source, plan);
        self.trims.poll(cx, source, plan, &self.reports);
    }

    pub(crate) fn on_report(
        &mut self,
        state: &NodeState,
        plan: &Plan,
        broker: NodeId,
        report: &MirrorReport<'_>,
        needed_limits: &[NeededLimit],
    ) -> MirrorProgress<'static> {
        self.has_news = true;
        self.reports.on_report(state, broker, report, needed_limits);
        self.reports.progress(state, plan)
    }

    /// What keeps the mirror from copying something, other than failed topics and partitions.
    pub(crate) fn problems(&self, now: Millis, plan: &Plan) -> Vec<String> {
        let mut problems: Vec<String> = self
            .topics
            .problems(plan)
            .chain(self.deleted_topic_problems(plan))
            .chain(self.reports.group_problems(now))
            .chain(self.trims.problem.clone())
            .collect();
        problems.dedup();
        problems
    }
}

/// Submits the records that `decide` returns. Nothing waits for them: the next plan shows whether they were committed.
fn decide(cx: &mut Cx<'_, '_>, decide: impl FnOnce(&mut ControllerContext) -> Vec<MetadataRecord>) {
    let decide = |controller: &mut ControllerContext| Ok((decide(controller), Reply::Done));
    cx.metadata.submit_decision(&mut cx.base, decide, respond(|_, _, _| {}));
}

fn log(cx: &mut Cx<'_, '_>, level: Level, text: &str, plan: &Plan, fields: impl FnOnce(LogMessage) -> LogMessage) {
    cx.base.log(level, fields(LogMessage::new(text).field("mirror", &plan.name)).finish());
}
