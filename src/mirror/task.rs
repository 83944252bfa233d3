//! One mirror on one node: its settings, its connections, and the parts that this node's roles need.

use super::control::Control;
use super::copier::Copier;
use super::groups::GroupSync;
use super::source::{Purpose, Source};
use super::{Cx, SourceEvent, SourceId, SourceSecurity};
use crate::api::describe_mirrors::DescribedMirror;
use crate::api::report_mirrors::{MirrorProgress, MirrorReport, NeededLimit};
use crate::broker::{NodeState, Replicas};
use kq_base::collections::CollectMap;
use kq_base::monitoring::metrics::{self, Sink};
use kq_base::types::{Millis, NodeId, TopicId};
use kq_config::mirror::{MirrorSettings, source_security};
use kq_meta::Overrides;
use kq_meta::mirror::{Mirror, MirroredTopic, State, is_recreated};
use std::collections::{BTreeMap, BTreeSet};

/// A mirror as the committed metadata has it.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub name: String,
    pub mirror: Mirror,
    /// The topics that exist, by name.
    pub topics: BTreeMap<String, MirroredTopic>,
    /// The topics that are not copied: those that were deleted here after their promotion, and the standby's own.
    pub left_out: BTreeSet<String>,
    /// The source's id of each topic that was deleted here after its promotion.
    pub deleted_after_promotion: BTreeMap<String, TopicId>,
    /// The topics whose trims are routine.
    pub routine: BTreeSet<String>,
    pub is_in_cutover: bool,
}

impl Plan {
    /// Whether the source's topic with this name and id gets no copy, even if the filters select it.
    pub(crate) fn leaves_out(&self, name: &str, id: TopicId) -> bool {
        match self.deleted_after_promotion.get(name) {
            Some(promoted) => !is_recreated(*promoted, id),
            None => self.left_out.contains(name),
        }
    }

    /// Whether a topic's records and offsets are fetched now.
    pub(crate) fn copies(&self, topic: &MirroredTopic) -> bool {
        self.mirror.state == State::Mirroring && topic.state.is_copied() && topic.failure.is_none()
    }
}

#[derive(Debug)]
pub(super) struct Task {
    plan: Plan,
    /// The stored settings that `source` was made from.
    configured: Option<(Overrides, Overrides)>,
    /// An error if this release cannot read the settings.
    source: Result<Source, String>,
    pub copier: Copier,
    pub groups: GroupSync,
    /// Only the active controller has one.
    control: Option<Control>,
}

impl Task {
    pub(crate) fn new(name: &str, now: Millis) -> Task {
        Task {
            plan: Plan { name: name.to_owned(), ..Plan::default() },
            configured: None,
            source: Err(String::new()),
            copier: Copier::new(now),
            groups: GroupSync::default(),
            control: None,
        }
    }

    /// Whether this runs `mirror`, rather than a deleted one of the same name.
    pub(crate) fn is_for(&self, mirror: &Mirror) -> bool {
        self.plan.mirror.created_at == mirror.created_at
    }

    pub(crate) fn is_in_cutover(&self) -> bool {
        self.plan.is_in_cutover
    }

    pub(crate) fn owns(&self, id: SourceId) -> bool {
        self.source.as_ref().is_ok_and(|source| source.owns(id))
    }

    pub(crate) fn refresh(&mut self, cx: &mut Cx<'_, '_>, mirror: Mirror) {
        let rows = cx.image().mirrored_rows(&self.plan.name).map(|(name, row)| (name.to_owned(), row));
        let (topics, deleted): (_, BTreeMap<_, _>) =
            rows.partition(|(_, row)| cx.image().topic_by_id(row.id).is_some());
        self.plan.topics = topics;
        let promoted = deleted.into_iter().filter(|(_, row)| row.is_promoted);
        self.plan.deleted_after_promotion = promoted.map(|(name, row)| (name, row.source_id)).collect_map();
        self.plan.left_out = self.plan.deleted_after_promotion.keys().cloned().collect();
        if mirror.is_primary {
            let own = cx.image().tables().mirrored_acls.get_or_default(&self.plan.name).standby_topics.keys();
            self.plan.left_out.extend(own.filter(|name| !self.plan.topics.contains_key(*name)).cloned());
        }
        self.plan.is_in_cutover =
            mirror.promotion.is_some() || self.plan.topics.values().any(|topic| topic.state.is_in_cutover());
        self.plan.mirror = mirror;
        self.configure(cx);
        if let Ok(source) = &mut self.source {
            source.cluster_id.clone_from(&self.plan.mirror.source_cluster);
            let is_routine = |name: &&String| source.settings.routine_trims.matches(name);
            self.plan.routine = self.plan.topics.keys().filter(is_routine).cloned().collect();
        }
        self.refresh_partitions(cx);
    }

    pub(crate) fn refresh_partitions(&mut self, cx: &mut Cx<'_, '_>) {
        let follows_log_start = self.source.as_ref().is_ok_and(|source| source.settings.follows_log_start);
        self.copier.refresh(cx, &self.plan, follows_log_start);
    }

    fn configure(&mut self, cx: &mut Cx<'_, '_>) {
        let secrets = cx.image().mirror_source(&self.plan.name).clone();
        let stored = (self.plan.mirror.settings.clone(), secrets);
        if self.configured.as_ref() == Some(&stored) {
            return;
        }
        let has_same_secrets = self.configured.as_ref().is_some_and(|(_, secrets)| *secrets == stored.1);
        match (MirrorSettings::read(&stored.0), &mut self.source) {
            (Ok(settings), Ok(source)) if has_same_secrets && settings.bootstrap == source.settings.bootstrap => {
                source.settings = settings;
            }
            (settings, _) => {
                self.close(cx);
                let source = settings.and_then(|settings| {
                    let (client, token_options) = source_security(&stored.1)?;
                    Ok(Source::new(settings, SourceSecurity { client, token_options }))
                });
                self.source = source.map_err(|error| format!("the mirror's settings are invalid: {error}"));
            }
        }
        self.configured = Some(stored);
    }

    /// Closes all connections, and drops the work that waits for them.
    pub(crate) fn close(&mut self, cx: &mut Cx<'_, '_>) {
        if let Ok(source) = &mut self.source {
            source.close(cx, |_| true);
        }
        self.copier.restart();
        self.groups.restart();
        if let Some(control) = &mut self.control {
            control.restart();
        }
    }

    pub(crate) fn on_event<'a>(&mut self, cx: &mut Cx<'_, 'a>, id: SourceId, event: SourceEvent<'a>) {
        let source = self.source.as_mut().expect("only a mirror with valid settings has connections");
        if let Some(fetched) = source.on_event(cx, id, event) {
            self.copier.on_fetched(cx, source, &self.plan, fetched);
        }
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>) {
        // `describe` reports invalid settings.
        let (status, Ok(source)) = (cx.base.status, &mut self.source) else { return };
        if status.is_controller && status.logs_loaded() {
            self.control.get_or_insert_default().poll(cx, source, &self.plan);
        } else if self.control.take().is_some() {
            source.close(cx, |purpose| matches!(purpose, Purpose::Topics | Purpose::Ends | Purpose::Trims));
        }
        if status.is_ready() && cx.base.state.settings.cluster.roles.broker {
            self.copier.poll(cx, source, &self.plan);
            self.groups.poll(cx, source, &self.plan);
        }
        source.expire(cx);
    }

    pub(crate) fn report(&mut self, cx: &Cx<'_, '_>) -> MirrorReport<'static> {
        let mut report = self.groups.report(cx.now);
        report.name = self.plan.name.clone().into();
        report.bytes_per_second = self.copier.measure_rate(cx.now);
        report.topics = self.copier.report(cx.base.state, cx.replicas.table(), &self.plan);
        self.groups.report_clamped(&self.plan, &mut report.topics);
        report
    }

    pub(crate) fn on_report(
        &mut self,
        state: &NodeState,
        broker: NodeId,
        report: &MirrorReport<'_>,
        needed_limits: &[NeededLimit],
    ) -> MirrorProgress<'static> {
        self.control.get_or_insert_default().on_report(state, &self.plan, broker, report, needed_limits)
    }

    pub(crate) fn needed_limits(&self, cx: &Cx<'_, '_>) -> Vec<NeededLimit> {
        self.copier.needed_limits(cx.base.state, cx.replicas.table(), &self.plan)
    }

    pub(crate) fn on_progress(&mut self, progress: MirrorProgress<'_>) {
        self.copier.set_busy_brokers(progress.busy_brokers);
        self.groups.set_progress(progress.topics);
    }

    pub(crate) fn describe(&self, cx: &Cx<'_, '_>) -> DescribedMirror<'static> {
        let idle = Control::default();
        let mut described = self.control.as_ref().unwrap_or(&idle).describe(cx.base.state, &self.plan);
        described.problems.extend(self.source.as_ref().err().map(|why| why.clone().into()));
        described
    }

    pub(crate) fn check_invariants(&self, replicas: &Replicas) {
        for (name, topic) in &self.plan.topics {
            assert!(
                !topic.state.clamps_groups() || !topic.ends.is_empty(),
                "{name} is sealed or truncated at recorded ends"
            );
            assert!(!self.plan.left_out.contains(name), "{name} exists or was deleted");
        }
        self.source.iter().for_each(Source::check_invariants);
        self.copier.check_invariants(replicas);
        self.groups.check_invariants();
    }

    pub(crate) fn collect_metrics(&self, state: &NodeState, replicas: &Replicas, sink: &mut dyn Sink) {
        let labels = [("mirror", self.plan.name.as_str())];
        self.copier
            .collect_metrics(state, replicas, &self.plan, &mut |metric, value| sink.sample(metric, &labels, value));
        let problems = self.control.as_ref().map_or(0, |control| {
            control.problems(state.now, &self.plan).len() + control.stopped_topic_problem_count(&self.plan)
        });
        sink.sample(&metrics::MIRROR_PROBLEMS, &labels, (problems + usize::from(self.source.is_err())) as f64);
    }
}
