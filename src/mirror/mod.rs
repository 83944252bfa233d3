//! Mirrors copy topics, group offsets and ACLs from another cluster, whose brokers see an ordinary client.
//!
//! | Who | Does | In |
//! |---|---|---|
//! | A partition's leader | Fetches, and appends at the source's offsets | `copier`, `fetcher`, `partition` |
//! | A group coordinator | Copies the offsets of its groups | `groups` |
//! | The controller | Follows topics, settings and ACLs; collects the brokers' reports; drives a cutover | `control` |
//!
//! The metadata log and the partitions' logs are the only stored state. Everything here is rebuilt from them, so any
//! node may crash at any step. Each part is polled: it looks at the metadata and its connections, and does what is due.

mod context;
mod control;
mod copier;
pub mod failback;
mod fetcher;
mod groups;
mod offsets;
pub mod old_formats;
mod partition;
mod response;
mod settings;
pub mod size_limit;
mod source;
mod task;

pub(crate) use context::Cx;
pub use kq_meta::controller::mirror::settings::copied_min_isr;
use kq_step::{ResponseCheck, SourceEvent, SourceId, SourceRequest, SourceSecurity};
pub use response::check_response;
pub(crate) use settings::CopiedSettings;
pub use settings::{copied_settings, is_internal_topic};

use crate::api::describe_mirrors::DescribeMirrorsResponse;
use crate::api::report_mirrors::{ReportMirrorsRequest, ReportMirrorsResponse};
use crate::broker::{MirrorInput, NodeState, Replicas, RequestBody, to_mirrors};
use kq_base::monitoring::metrics::Sink;
use kq_base::types::{ErrorCode, Millis};
use kq_base::wire::{Message, Writer};
use std::collections::BTreeMap;
use task::Task;

/// The interval of a broker's reports, and of its pass over all mirrored partitions.
const REPORT_MS: Millis = 1_000;
/// The same during a cutover, and after the metadata has changed.
const URGENT_REPORT_MS: Millis = 100;
const REPORT_TIMEOUT_MS: Millis = 5_000;
/// Changes of the metadata come in bursts, and each causes a pass over all mirrored partitions.
const REFRESH_PAUSE_MS: Millis = 20;

/// All mirrors of a node.
#[derive(Debug, Default)]
pub(crate) struct Mirrors {
    tasks: BTreeMap<String, Task>,
    /// The metadata has changed since the tasks last read it.
    is_stale: bool,
    refreshed_at: Millis,
    report_at: Millis,
    is_reporting: bool,
}

impl Mirrors {
    pub(crate) fn on_event<'a>(&mut self, cx: &mut Cx<'_, 'a>, id: SourceId, event: SourceEvent<'a>) {
        self.is_stale |= cx.inbox.take_changed();
        if self.is_stale {
            // A response must not be appended to a partition that has been stopped.
            self.refresh(cx);
        }
        cx.wake_at(cx.now);
        if let Some(task) = self.tasks.values_mut().find(|task| task.owns(id)) {
            task.on_event(cx, id, event);
        }
    }

    /// Does what is due.
    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, is_running: bool) {
        let now = cx.now;
        cx.inbox.clear_schedule();
        self.is_stale |= cx.inbox.take_changed();
        self.is_stale &= !self.tasks.is_empty() || cx.base.state.image.mirrors().next().is_some();
        let inputs = cx.inbox.take_inputs();
        let is_asked = inputs.iter().any(|input| matches!(input, MirrorInput::Describe { .. }));
        let is_report_due = !self.tasks.is_empty() && self.report_at <= now;
        if is_report_due || (self.is_stale && (is_asked || self.refreshed_at + REFRESH_PAUSE_MS <= now)) {
            self.refresh(cx);
        }
        inputs.into_iter().for_each(|input| self.on_input(cx, input));
        if !is_running {
            return self.tasks.values_mut().for_each(|task| task.close(cx));
        }
        if self.is_stale {
            cx.wake_at(self.refreshed_at + REFRESH_PAUSE_MS);
        }
        if self.tasks.is_empty() {
            return;
        }
        self.tasks.values_mut().for_each(|task| task.poll(cx));
        if is_report_due {
            self.report_at =
                now + if self.tasks.values().any(Task::is_in_cutover) { URGENT_REPORT_MS } else { REPORT_MS };
        }
        cx.wake_at(self.report_at);
        if is_report_due
            && !self.is_reporting
            && cx.base.status.is_ready()
            && cx.base.state.settings.cluster.roles.broker
        {
            self.report(cx);
        }
    }

    /// Makes the tasks agree with the metadata and with the local replicas.
    fn refresh(&mut self, cx: &mut Cx<'_, '_>) {
        self.refreshed_at = cx.now;
        if !std::mem::take(&mut self.is_stale) {
            return self.tasks.values_mut().for_each(|task| task.refresh_partitions(cx));
        }
        self.report_at = self.report_at.min(cx.now + URGENT_REPORT_MS);
        let mut earlier = std::mem::take(&mut self.tasks);
        let mirrors: Vec<_> = cx.image().mirrors().map(|(name, mirror)| (name.to_owned(), mirror)).collect();
        for (name, mirror) in mirrors {
            let running = earlier.get(&name).is_some_and(|task| task.is_for(&mirror)).then(|| earlier.remove(&name));
            let mut task = running.flatten().unwrap_or_else(|| Task::new(&name, cx.now));
            task.refresh(cx, mirror);
            self.tasks.insert(name, task);
        }
        earlier.values_mut().for_each(|task| task.close(cx));
    }

    fn on_input(&mut self, cx: &mut Cx<'_, '_>, input: MirrorInput) {
        match input {
            MirrorInput::Describe { to, names } => {
                let named = self.tasks.iter().filter(|(name, _)| names.is_empty() || names.contains(name));
                let mirrors = named.map(|(_, task)| task.describe(cx)).collect();
                to.reply(&DescribeMirrorsResponse { mirrors, ..Default::default() }, cx.base.out);
            }
            MirrorInput::Report { to, body } => {
                let request =
                    ReportMirrorsRequest::read(&body, to.version).expect("the broker has encoded the request");
                let response = self.on_report(cx, &request);
                to.reply(&response, cx.base.out);
            }
            MirrorInput::ReportResponse(frame) => {
                if let Ok(response) = response::decode(&frame, 0) {
                    self.on_progress(response);
                }
            }
            MirrorInput::ReportEnded => self.is_reporting = false,
            MirrorInput::LastBatch { log, token, header } => {
                self.tasks.values_mut().for_each(|task| task.copier.on_last_batch(log, token, &header));
            }
            MirrorInput::OffsetsWritten { token, result } => {
                self.tasks.values_mut().for_each(|task| task.groups.on_written(token, &result));
            }
        }
    }

    fn report(&mut self, cx: &mut Cx<'_, '_>) {
        let mirrors = self.tasks.values_mut().map(|task| task.report(cx)).collect();
        let needed = self.tasks.values().flat_map(|task| task.needed_limits(cx));
        let request = ReportMirrorsRequest { broker_id: cx.base.state.node, mirrors, needed_limits: needed.collect() };
        if cx.base.status.is_controller {
            cx.wake_at(cx.now);
            let response = self.on_report(cx, &request);
            return self.on_progress(response);
        }
        let mut body = Writer::new();
        request.write(&mut body, 0);
        self.is_reporting = true;
        let deadline = cx.now + REPORT_TIMEOUT_MS;
        let body = RequestBody::MirrorReport(body.into_bytes());
        cx.channel.send_body(&mut cx.base, deadline, body, to_mirrors(|_| MirrorInput::ReportEnded));
    }

    fn on_report(&mut self, cx: &Cx<'_, '_>, request: &ReportMirrorsRequest<'_>) -> ReportMirrorsResponse<'static> {
        if !cx.base.status.is_controller {
            return ReportMirrorsResponse { error_code: ErrorCode::NotController.code(), ..Default::default() };
        }
        let progress = request.mirrors.iter().filter_map(|report| {
            Some(self.tasks.get_mut(&*report.name)?.on_report(
                cx.base.state,
                request.broker_id,
                report,
                &request.needed_limits,
            ))
        });
        ReportMirrorsResponse { error_code: 0, mirrors: progress.collect() }
    }

    fn on_progress(&mut self, response: ReportMirrorsResponse<'_>) {
        for progress in response.mirrors {
            if let Some(task) = self.tasks.get_mut(&*progress.name) {
                task.on_progress(progress);
            }
        }
    }

    pub(crate) fn collect_metrics(&self, state: &NodeState, replicas: &Replicas, sink: &mut dyn Sink) {
        self.tasks.values().for_each(|task| task.collect_metrics(state, replicas, sink));
    }

    /// Each mirror that has stalled partitions here, with their number.
    pub(crate) fn stalled(&self) -> Vec<(String, usize)> {
        let counts = self.tasks.iter().map(|(name, task)| (name, task.copier.stalled_count()));
        counts.filter(|(_, count)| *count > 0).map(|(name, count)| (name.clone(), count)).collect()
    }

    pub(crate) fn check_invariants(&self, replicas: &Replicas) {
        self.tasks.values().for_each(|task| task.check_invariants(replicas));
    }
}
