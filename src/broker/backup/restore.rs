//! A restore on the controller: the settings, the choice of the restore point, the topics, and then ACLs and users.

use super::metadata::{self, Backup};
use super::plan::PartitionPlan;
use super::points::{history, stored};
use super::restore_topic::{self, Scope, TopicRestorer};
use super::{BackupResult, Decided, Parts, RestoreResult, Task, refusal_of};
use crate::broker::continuation::to_backups;
use crate::broker::{Callback, Cx};
use kq_base::types::{ErrorCode, Millis, TopicId, Uuid};
use kq_config::CommitRule;
use kq_meta::backup_state::{BackupField, set};
use kq_meta::commit_set::default_rule_record;
use kq_meta::controller::backup::{decide_restore_configs, decide_restore_security};
use kq_meta::{ControllerContext, MetadataRecord, Refusal, SECURITY_CHANGES_MAX, SecurityChange};
use kq_remote::{Store, StoreResult};
use kq_step::Pool;

/// The number of topics that are restored at a time.
const TOPICS_MAX: usize = 4;

/// The purpose of a RestoreBackup request.
#[derive(Debug)]
pub(crate) enum RestoreCall {
    Start(RestoreRequest),
    /// Asks only for the result of an earlier request.
    Poll,
}

/// Where the restored partitions end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreEnd {
    /// After all records, but without the transactions that were committed after the restore point.
    Consistent,
    /// After all records, with the transactions that were committed after the restore point.
    Latest,
    /// Before the first record with a later timestamp.
    Until(Millis),
}

impl RestoreEnd {
    pub(crate) fn until(self) -> Option<Millis> {
        match self {
            RestoreEnd::Until(time) => Some(time),
            RestoreEnd::Consistent | RestoreEnd::Latest => None,
        }
    }
}

#[derive(Debug)]
pub(crate) struct RestoreRequest {
    pub backup_id: Uuid,
    pub validate_only: bool,
    pub configs: bool,
    pub security: bool,
    pub copy: bool,
    pub end: RestoreEnd,
    pub topics: Vec<TopicRequest>,
}

#[derive(Debug)]
pub(crate) struct TopicRequest {
    pub id: TopicId,
    pub new_name: Option<String>,
}

/// What was restored of a topic, or would be.
#[derive(Debug, Default)]
pub(crate) struct TopicPlan {
    pub refusal: Option<Refusal>,
    pub was_restored: bool,
    pub is_in_place: bool,
    pub takes_over: bool,
    pub replication_factor: i16,
    pub partitions: Vec<PartitionPlan>,
    /// What the operator should know before the restore.
    pub warnings: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Restorer {
    id: i64,
    request: RestoreRequest,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    New,
    LoadingBackup,
    SettingConfigs(Box<Topics>),
    ReadingPoint(Box<Topics>),
    PinningPoint(Box<Topics>),
    RestoringTopics(Box<Topics>),
    /// With the changes that are yet to be submitted.
    AddingSecurity(Vec<SecurityChange>, Vec<TopicPlan>),
    /// The result waits for the client's next request.
    Ended(Millis, RestoreResult),
}

/// The source of the topics, and their progress.
#[derive(Debug)]
struct Topics {
    backup: Backup,
    point: stored::Found,
    /// In the order of the request.
    started: Vec<TopicRestorer>,
    /// The number of those that have not ended.
    running: usize,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Admitted,
    Loaded(Result<Box<Backup>, Refusal>),
    Decided(Decided),
    PointRead(StoreResult<stored::Found>),
    /// For the topic at this index in the request.
    Topic(usize, restore_topic::Outcome),
}

impl Restorer {
    /// A restore that begins with [`Outcome::Admitted`].
    pub(crate) fn new(id: i64, request: RestoreRequest) -> Restorer {
        Restorer { id, request, phase: Phase::New }
    }

    pub(crate) fn ended_at(&self) -> Option<Millis> {
        if let Phase::Ended(at, _) = self.phase { Some(at) } else { None }
    }

    pub(crate) fn into_result(self) -> RestoreResult {
        let Phase::Ended(_, result) = self.phase else { unreachable!("a restore is kept until it ends") };
        result
    }

    pub(crate) fn on_outcome(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, outcome: Outcome) {
        self.phase = match (std::mem::replace(&mut self.phase, Phase::New), outcome) {
            (_, Outcome::Loaded(Err(refusal)) | Outcome::Decided(Err(refusal))) => Phase::Ended(cx.now, Err(refusal)),
            (_, Outcome::PointRead(Err(error))) => Phase::Ended(cx.now, Err(refusal_of(error))),
            (Phase::New, Outcome::Admitted) => self.load_backup(cx, parts),
            (Phase::LoadingBackup, Outcome::Loaded(Ok(backup))) => self.set_configs(cx, parts, *backup),
            (Phase::SettingConfigs(topics), Outcome::Decided(Ok(()))) => self.choose_point(cx, parts, topics),
            (Phase::ReadingPoint(mut topics), Outcome::PointRead(Ok(point))) => {
                topics.point = point;
                self.pin_point(cx, parts, topics)
            }
            (Phase::PinningPoint(topics), Outcome::Decided(Ok(()))) => self.restore_topics(cx, parts, topics),
            (Phase::RestoringTopics(mut topics), Outcome::Topic(index, outcome)) => {
                let Topics { backup, point, started, running } = &mut *topics;
                started[index].on_outcome(cx, parts, self.scope(index, backup, point), outcome);
                *running -= usize::from(started[index].has_ended());
                self.restore_topics(cx, parts, topics)
            }
            (Phase::AddingSecurity(rest, plans), Outcome::Decided(Ok(()))) => {
                self.restore_security(cx, parts, rest, plans)
            }
            _ => unreachable!("a restore gets the result that it waits for"),
        };
    }

    pub(crate) fn check_invariants(&self) {
        match &self.phase {
            Phase::SettingConfigs(_) | Phase::PinningPoint(_) | Phase::AddingSecurity(..) => {
                assert!(!self.request.validate_only, "a dry run changes nothing");
            }
            Phase::RestoringTopics(topics) => {
                assert!((1..=TOPICS_MAX).contains(&topics.running), "a restore has running topics, within the limit");
                let running = topics.started.iter().filter(|topic| !topic.has_ended()).count();
                assert_eq!(running, topics.running, "running topics are counted");
                topics.started.iter().for_each(|topic| topic.check_invariants(&self.request));
            }
            Phase::Ended(_, Ok(plans)) => assert_eq!(plans.len(), self.request.topics.len(), "each topic has a result"),
            Phase::New | Phase::LoadingBackup | Phase::ReadingPoint(_) | Phase::Ended(_, Err(_)) => {}
        }
    }

    fn scope<'r>(&'r self, index: usize, backup: &'r Backup, point: &'r stored::Found) -> Scope<'r> {
        Scope { restore_id: self.id, request: &self.request, index, backup, point }
    }

    fn load_backup(&self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>) -> Phase {
        if let Some(own) = metadata::own(cx, self.request.backup_id) {
            return self.set_configs(cx, parts, own);
        }
        metadata::load(cx, self.request.backup_id, resume(self.id, Outcome::Loaded));
        Phase::LoadingBackup
    }

    fn set_configs(&self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, backup: Backup) -> Phase {
        let topics = Box::new(Topics { backup, point: stored::Found::default(), started: Vec::new(), running: 0 });
        if !self.request.configs || self.request.validate_only {
            return self.choose_point(cx, parts, topics);
        }
        let configs = topics.backup.image.portable_configs();
        let configs: Vec<_> = configs.map(|(kind, name, values)| (kind, name.to_owned(), values.clone())).collect();
        let operation = resume(self.id, Outcome::Decided);
        let owners = cx.image.missing_owner_records(&topics.backup.image);
        // A restore never weakens the rule of the topics that are here already.
        let has_promised_all = topics.backup.image.default_commit_rule() == CommitRule::All;
        let rule = Vec::from_iter(has_promised_all.then(|| default_rule_record(CommitRule::All)));
        let decide = |controller: &mut ControllerContext| {
            let (records, reply) = decide_restore_configs(controller, configs);
            Ok(([records, owners, rule].concat(), reply))
        };
        parts.decide(cx, decide, operation);
        Phase::SettingConfigs(topics)
    }

    /// Finds the restore point. An unfinished restore keeps its own, although a running cluster may have added others.
    fn choose_point(&self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, topics: Box<Topics>) -> Phase {
        let backup = &topics.backup;
        let request = &self.request;
        // After a rollback to release 0.3.0, the points are outdated.
        if backup.is_own || request.topics.is_empty() || backup.image.backup_writes().is_none() {
            return self.restore_topics(cx, parts, topics);
        }
        let id = request.backup_id;
        let until = request.end.until();
        let last = pinned_point(cx, id).unwrap_or(i64::MAX);
        let ids: Vec<TopicId> = request.topics.iter().map(|topic| topic.id).collect();
        let read = move |store: Store| history::newest_valid(store, id, last, until, ids);
        cx.run_remote(Pool::Metadata, "read a restore point", read, resume(self.id, Outcome::PointRead));
        Phase::ReadingPoint(topics)
    }

    fn pin_point(&self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, topics: Box<Topics>) -> Phase {
        let records = pin_records(cx, &self.request, &topics.point);
        if self.request.validate_only || records.is_empty() {
            return self.restore_topics(cx, parts, topics);
        }
        parts.commit(cx, records, resume(self.id, Outcome::Decided));
        Phase::PinningPoint(topics)
    }

    /// Starts topics up to the limit, or goes on once all have ended.
    fn restore_topics(&self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, mut topics: Box<Topics>) -> Phase {
        while topics.running < TOPICS_MAX && topics.started.len() < self.request.topics.len() {
            let topic = TopicRestorer::start(cx, self.scope(topics.started.len(), &topics.backup, &topics.point));
            topics.running += usize::from(!topic.has_ended());
            topics.started.push(topic);
        }
        if topics.running > 0 {
            return Phase::RestoringTopics(topics);
        }
        let Topics { backup, started, .. } = *topics;
        let plans: Vec<TopicPlan> = started.into_iter().map(TopicRestorer::into_plan).collect();
        let is_deposed = |refusal: &Refusal| refusal.code == ErrorCode::NotController;
        if let Some(refusal) = plans.iter().find_map(|plan| plan.refusal.clone().filter(is_deposed)) {
            return Phase::Ended(cx.now, Err(refusal));
        }
        if !self.request.security || self.request.validate_only {
            return Phase::Ended(cx.now, Ok(plans));
        }
        self.restore_security(cx, parts, backup.image.security_changes(), plans)
    }

    fn restore_security(
        &self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        changes: Vec<SecurityChange>,
        plans: Vec<TopicPlan>,
    ) -> Phase {
        if changes.is_empty() {
            return Phase::Ended(cx.now, Ok(plans));
        }
        Phase::AddingSecurity(add_security(cx, parts, changes, resume(self.id, Outcome::Decided)), plans)
    }
}

pub(super) fn resume<T: 'static>(id: i64, outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Restore(id, outcome(result))))
}

/// Adds the ACLs, quotas and credentials that do not exist. Returns the `changes` that do not fit into this decision.
pub(super) fn add_security(
    cx: &mut Cx<'_, '_>,
    parts: &mut Parts<'_>,
    mut changes: Vec<SecurityChange>,
    operation: Callback<Decided>,
) -> Vec<SecurityChange> {
    let rest = changes.split_off(changes.len().min(SECURITY_CHANGES_MAX));
    parts.decide(cx, |controller| decide_restore_security(controller.image(), changes), operation);
    rest
}

/// The point of the backup `id` with which an unfinished restore continues.
fn pinned_point(cx: &Cx<'_, '_>, id: Uuid) -> Option<i64> {
    cx.image.backup_state().restore_point.filter(|(backup, _)| *backup == id).map(|(_, number)| number)
}

/// The records that pin the point of an unfinished restore, and label a cluster that begins as a copy.
fn pin_records(cx: &Cx<'_, '_>, request: &RestoreRequest, found: &stored::Found) -> Vec<MetadataRecord> {
    let id = request.backup_id;
    let until = request.end.until();
    let is_tracked = cx.image.unfinished_restores().next().is_some();
    let is_empty = cx.image.topics().all(|topic| topic.name.starts_with('_'));
    let point = found.point.as_ref().filter(|_| is_tracked && until.is_none());
    let pin = point.map(|point| set(BackupField::RestorePoint(Some((id, point.number)))));
    let is_copy = request.copy || until.is_some() || request.topics.iter().any(|topic| topic.new_name.is_some());
    let label = (is_copy && is_empty).then(|| set(BackupField::CopiedFrom(Some(id))));
    pin.into_iter().chain(label).collect()
}
