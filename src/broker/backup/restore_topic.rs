//! Restores one topic on the controller.
//!
//! It reads the manifests, checks that the topic can be created, takes the manifests over, and creates the topic. A
//! manifest is taken over only if it has not changed since before that check was committed, so a repeated or a deposed
//! controller's restore never fences a restored leader.

use super::copy::COPIED_PRODUCER;
use super::metadata::Backup;
use super::plan::{Found, PartitionPlan, config, deleted_since, read_topic, warnings};
use super::points::stored;
use super::restore::{self, RestoreEnd, RestoreRequest, TopicPlan};
use super::{Decided, Parts, REQUESTS_MAX, accepted, refusal_of};
use crate::broker::{Callback, Cx};
use kq_base::collections::CollectMap;
use kq_base::record::transactions::Cut;
use kq_base::types::{ErrorCode, Millis, Offset, Partition, TopicId};
use kq_config::declared;
use kq_config::setting::list_contains;
use kq_meta::backup::{RestoredTopic, TopicBackup};
use kq_meta::backup_state::keep_longer;
use kq_meta::controller::backup::{Restore, RestoreMethod, decide_backup_write, decide_restore};
use kq_meta::{DryRun, Refusal, Reply, TOPIC_PARTITIONS_MAX};
use kq_remote::{Manifest, PutMode, Store, StoreError, StoreErrorKind, StoreResult, adopt, join_all, manifest_key};
use kq_step::Pool;

/// How often a topic is tried whose manifests keep changing.
const ATTEMPTS_MAX: usize = 5;

/// A topic's place in its restore.
#[derive(Clone, Copy)]
pub(super) struct Scope<'r> {
    pub restore_id: i64,
    pub request: &'r RestoreRequest,
    /// The topic's index in the request.
    pub index: usize,
    pub backup: &'r Backup,
    pub point: &'r stored::Found,
}

#[derive(Debug, Default)]
pub(super) struct TopicRestorer {
    phase: Phase,
    attempts: usize,
    plan: TopicPlan,
}

#[derive(Debug, Default)]
enum Phase {
    /// No attempt is running.
    #[default]
    Idle,
    Reading(Box<TopicBackup>),
    /// `is_foreign`: the backup or a manifest is another cluster's.
    Checking {
        restore: Box<Restore>,
        found: Vec<Found>,
        is_foreign: bool,
    },
    TakingOver(Box<Restore>),
    Creating,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Read(StoreResult<Vec<(Found, PartitionPlan)>>),
    Checked(Option<Reply>),
    TakenOver(StoreResult<Vec<Manifest>>),
    Created(Decided),
}

impl Scope<'_> {
    fn resume<T: 'static>(self, outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
        let index = self.index;
        restore::resume(self.restore_id, move |result| restore::Outcome::Topic(index, outcome(result)))
    }
}

impl TopicRestorer {
    pub(crate) fn start(cx: &mut Cx<'_, '_>, scope: Scope<'_>) -> TopicRestorer {
        let mut topic = TopicRestorer::default();
        topic.phase = topic.begin_attempt(cx, scope);
        topic
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.phase, Phase::Idle)
    }

    pub(crate) fn into_plan(self) -> TopicPlan {
        assert!(self.has_ended(), "a restore waits for all of its topics");
        self.plan
    }

    pub(crate) fn on_outcome(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        scope: Scope<'_>,
        outcome: Outcome,
    ) {
        self.phase = match self.next_phase(cx, parts, scope, outcome) {
            Ok(phase) => phase,
            // A manifest has changed since it was read.
            Err(refusal) if refusal.code == ErrorCode::InvalidUpdateVersion && self.attempts < ATTEMPTS_MAX => {
                self.begin_attempt(cx, scope)
            }
            Err(refusal) => self.refuse(refusal),
        };
    }

    pub(crate) fn check_invariants(&self, request: &RestoreRequest) {
        assert!((1..=ATTEMPTS_MAX).contains(&self.attempts), "the attempts at a topic are limited");
        assert!(self.has_ended() || self.plan.refusal.is_none(), "a refused topic is not restored");
        let is_writing = matches!(self.phase, Phase::TakingOver(_) | Phase::Creating);
        assert!(!(is_writing && request.validate_only), "a dry run changes nothing");
        assert!(!(request.copy && matches!(self.phase, Phase::TakingOver(_))), "a copy leaves its source alone");
    }

    fn refuse(&mut self, refusal: Refusal) -> Phase {
        self.plan.refusal = Some(refusal);
        Phase::Idle
    }

    fn begin_attempt(&mut self, cx: &mut Cx<'_, '_>, scope: Scope<'_>) -> Phase {
        let Scope { request, backup, index, .. } = scope;
        self.attempts += 1;
        self.plan = TopicPlan::default();
        let id = request.topics[index].id;
        let until = request.end.until();
        let source = TopicBackup::find(&backup.image, id)
            .filter(|source| (1..=TOPIC_PARTITIONS_MAX).contains(&source.partitions));
        let Some(mut source) = source else {
            return self.refuse(Refusal::new(ErrorCode::UnknownTopicId, "The backup has no such topic."));
        };
        let now = cx.state.wall_time();
        let own_defaults = cx.image.retention_defaults(cx.settings);
        if !backup.is_own && backup.image.backup_writes().is_none() {
            // Release 0.3.0 recorded the defaults of the controller, which may be shorter than the brokers' were.
            keep_longer(
                &mut source.defaults,
                &own_defaults.into_iter().filter(|(name, _)| name != declared!(Topic, "cleanup.policy")).collect_map(),
            );
        }
        let read_source = source.clone();
        let backup_id = request.backup_id;
        let is_renamed = request.topics[index].new_name.as_ref().is_some_and(|name| *name != source.name);
        let is_copy = request.copy || until.is_some() || is_renamed;
        let read = move |store: Store| read_topic(store, backup_id, read_source, until, is_copy, now);
        cx.run_remote(Pool::Metadata, "read manifests", read, scope.resume(Outcome::Read));
        Phase::Reading(Box::new(source))
    }

    fn next_phase(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        scope: Scope<'_>,
        outcome: Outcome,
    ) -> Result<Phase, Refusal> {
        match (std::mem::take(&mut self.phase), outcome) {
            (Phase::Reading(source), Outcome::Read(read)) => {
                let found: Vec<Found>;
                (found, self.plan.partitions) = read.map_err(refusal_of)?.into_iter().unzip();
                self.check(cx, parts, scope, *source, found)
            }
            (Phase::Checking { restore, found, is_foreign }, Outcome::Checked(reply)) => {
                if let Reply::Topics(topics) = accepted(reply)?
                    && let Some((_, Ok(created))) = topics.first()
                {
                    self.plan.replication_factor = created.replication_factor;
                }
                if scope.request.validate_only {
                    return Ok(Phase::Idle);
                }
                let id = restore.origin.source;
                let is_in_place = self.plan.is_in_place;
                if !is_in_place && !self.plan.takes_over {
                    return Ok(self.create(cx, parts, scope, *restore));
                }
                // The check may have created the backup id.
                let (cluster_id, nonce) = parts.writer(cx);
                let writer = Writer { cluster_id, nonce, is_in_place, is_foreign, cuts: restore.cuts.clone() };
                let work = move |store: Store| take_over(store, id, found, writer);
                cx.run_remote(Pool::Metadata, "take over manifests", work, scope.resume(Outcome::TakenOver));
                Ok(Phase::TakingOver(restore))
            }
            (Phase::TakingOver(mut restore), Outcome::TakenOver(taken)) => {
                self.apply_manifests(&mut restore, &taken.map_err(refusal_of)?);
                Ok(self.create(cx, parts, scope, *restore))
            }
            (Phase::Creating, Outcome::Created(result)) => result.map(|()| Phase::Idle),
            _ => unreachable!("the restore of a topic gets the result that it waits for"),
        }
    }

    /// Completes the plan, and has the controller check it.
    fn check(
        &mut self,
        cx: &mut Cx<'_, '_>,
        parts: &mut Parts<'_>,
        scope: Scope<'_>,
        mut source: TopicBackup,
        found: Vec<Found>,
    ) -> Result<Phase, Refusal> {
        let Scope { request, backup, point, index, .. } = scope;
        let topic = &request.topics[index];
        let plan = &mut self.plan;
        let id = topic.id;
        let until = request.end.until();
        let name = topic.new_name.clone().unwrap_or_else(|| source.name.clone());
        let unknown = found.len() as Partition - source.partitions;
        source.partitions += unknown;
        let (cluster_id, _) = parts.writer(cx);
        let is_copy = request.copy || until.is_some() || name != source.name;
        let has_other_owner = found.iter().flatten().any(|(manifest, _)| !manifest.is_owned_by(&cluster_id));

        if let Some((origin, replication_factor)) = find_restored(cx, &name, id, until) {
            let newer = newer_offsets(&origin, &plan.partitions);
            // The result of a test restore must not pass for that of a real one.
            if newer > 0 && has_other_owner && !is_copy {
                let message = format!(
                    "Topic '{name}' is an earlier copy, which lacks {newer} newer offset(s). Add --copy to keep it."
                );
                return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
            }
            if newer > 0 {
                plan.warnings
                    .push(format!("it lacks {newer} newer offset(s), unless you delete it and restore it again"));
            }
            plan.was_restored = true;
            plan.is_in_place = origin.is_in_place;
            plan.replication_factor = replication_factor;
            if !request.validate_only {
                plan.partitions.iter_mut().zip(origin.offsets).for_each(|(part, offsets)| part.offsets = offsets);
            }
            return Ok(Phase::Idle);
        }
        check_complete(backup, id, &found)?;
        // A deleted or renamed topic stands alone.
        let uses_point = point.has_any && source.deleted_at.is_none() && name == source.name;
        let cuts = point
            .point
            .as_ref()
            .filter(|_| uses_point && request.end != RestoreEnd::Latest)
            .map(|point| cuts_at(point, backup, &source))
            .unwrap_or_default();
        plan.warnings = warnings(&source, &plan.partitions, &cuts);
        plan.warnings.extend(point.warning.clone().filter(|_| uses_point));
        let earlier_point = point.point.as_ref().filter(|_| until.is_some());
        plan.warnings.extend(earlier_point.and_then(|point| deleted_since(point, &source, &plan.partitions)));
        plan.warnings
            .extend((unknown > 0).then(|| format!("{unknown} more partition(s) come back than its metadata names")));

        let is_foreign = !backup.is_own || has_other_owner;
        // Only a copy can leave out what is lost.
        let is_intact = plan.partitions.iter().all(|part| part.gaps.is_empty());
        let is_in_place =
            !is_copy && is_intact && source.is_tiered && found.iter().flatten().all(|(manifest, _)| manifest.is_tiered);
        plan.is_in_place = is_in_place;
        plan.takes_over = is_foreign && !is_copy;
        let method = match (is_in_place, is_copy) {
            (true, _) => RestoreMethod::InPlace(vec![0; found.len()]),
            (false, true) => RestoreMethod::Copy,
            (false, false) => RestoreMethod::Replace,
        };
        let point = uses_point.then(|| point.point.as_ref().map_or(0, |point| point.number));
        let is_replaceable = is_copy && list_contains(config(&source, declared!(Topic, "cleanup.policy")), "compact");
        let manifests = (0..).zip(&found).filter_map(|(index, found)| Some((index, &found.as_ref()?.0)));
        // A rebuilt manifest has no owner, and no version of its own.
        let manifests = manifests.filter(|(_, manifest)| is_replaceable && !manifest.cluster_id.is_empty());
        let versions = manifests.map(|(index, manifest)| (index, manifest.version)).collect_map();
        let origin = RestoredTopic { source: id, until, point, versions, ..RestoredTopic::default() };
        let restore = Restore { source, name, origin, method, cuts, next_producer_id: backup.image.next_producer_id() };
        let checked = restore.clone();
        let validate_only = request.validate_only;
        parts.metadata.submit_decision(
            cx,
            move |controller| {
                let (_, reply) = decide_restore(controller, checked, DryRun::Yes)?;
                Ok((if validate_only { Vec::new() } else { decide_backup_write(controller)?.0 }, reply))
            },
            scope.resume(Outcome::Checked),
        );
        Ok(Phase::Checking { restore: Box::new(restore), found, is_foreign })
    }

    /// The former leaders may have uploaded more before their manifests were taken over.
    fn apply_manifests(&mut self, restore: &mut Restore, manifests: &[Manifest]) {
        assert_eq!(manifests.len(), self.plan.partitions.len(), "every partition is taken over");
        for (part, manifest) in self.plan.partitions.iter_mut().zip(manifests) {
            part.offsets = manifest.start..manifest.end;
            if manifest.max_producer_id < COPIED_PRODUCER {
                restore.next_producer_id = restore.next_producer_id.max(manifest.max_producer_id + 1);
            }
        }
        if self.plan.is_in_place {
            restore.method = RestoreMethod::InPlace(manifests.iter().map(|manifest| manifest.leader_epoch).collect());
        }
    }

    fn create(&self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, scope: Scope<'_>, mut restore: Restore) -> Phase {
        restore.origin.offsets = self.plan.partitions.iter().map(|part| part.offsets.clone()).collect();
        parts.decide(cx, |controller| decide_restore(controller, restore, DryRun::No), scope.resume(Outcome::Created));
        Phase::Creating
    }
}

/// Where each partition of a topic was at a point.
fn cuts_at(point: &stored::Point, backup: &Backup, topic: &TopicBackup) -> Vec<Cut> {
    // What the former cluster had itself restored stays, even if the point is from before that.
    let restored = RestoredTopic::find(&backup.image, topic.id).unwrap_or_default().offsets;
    let cut = |partition: Partition| {
        let end_min = restored.get(partition as usize).map_or(0, |offsets| offsets.end);
        point
            .contents
            .cuts
            .get(&(topic.id, partition))
            .filter(|cut| cut.end >= end_min)
            .cloned()
            .unwrap_or(Cut::at(end_min))
    };
    (0..topic.partitions).map(cut).collect()
}

/// The origin and the replication factor of the topic `name`, if it is the result of this same restore.
fn find_restored(cx: &Cx<'_, '_>, name: &str, source: TopicId, until: Option<Millis>) -> Option<(RestoredTopic, i16)> {
    let topic = cx.image.topic(name)?;
    let origin = RestoredTopic::find(cx.image, topic.id)?;
    let replication_factor = topic.partitions.first()?.replication_factor() as i16;
    (origin.source == source && origin.until == until).then_some((origin, replication_factor))
}

/// The number of offsets that the source of a copy has uploaded since the copy was planned.
fn newer_offsets(origin: &RestoredTopic, partitions: &[PartitionPlan]) -> Offset {
    if origin.is_in_place {
        return 0;
    }
    let copied_end = |index: usize| origin.offsets.get(index).map_or(0, |offsets| offsets.end);
    partitions.iter().enumerate().map(|(index, part)| (part.offsets.end - copied_end(index)).max(0)).sum()
}

/// Refuses a topic that was itself being restored, and whose source has records that it lacks.
fn check_complete(backup: &Backup, id: TopicId, found: &[Found]) -> Result<(), Refusal> {
    let Some(origin) = RestoredTopic::find(&backup.image, id).filter(|origin| origin.is_copying) else { return Ok(()) };
    let ends = found.iter().map(|found| found.as_ref().map_or(0, |(manifest, _)| manifest.end));
    let is_complete = ends.zip(&origin.offsets).all(|(end, restored)| end >= restored.end);
    if is_complete || TopicBackup::find(&backup.image, origin.source).is_none() {
        return Ok(());
    }
    let message = format!(
        "The topic was restored from another one, and the bucket does not have all of its records yet. Restore that \
         one by its id, {}.",
        origin.source.to_text()
    );
    Err(Refusal::new(ErrorCode::InvalidRequest, message))
}

/// The new owner of a topic's manifests.
struct Writer {
    cluster_id: String,
    nonce: i64,
    is_in_place: bool,
    is_foreign: bool,
    cuts: Vec<Cut>,
}

async fn take_over(store: Store, id: TopicId, found: Vec<Found>, writer: Writer) -> StoreResult<Vec<Manifest>> {
    let writes = (0..).zip(found).map(|(partition, found)| take_over_partition(&store, id, partition, found, &writer));
    join_all(writes.collect(), REQUESTS_MAX).await.into_iter().collect()
}

async fn take_over_partition(
    store: &Store,
    topic_id: TopicId,
    partition: Partition,
    found: Found,
    writer: &Writer,
) -> StoreResult<Manifest> {
    let key = manifest_key(topic_id, partition);
    let (mut manifest, mode) = match found {
        Some((seen, _)) if writer.is_in_place => {
            let owner = if writer.is_foreign { &writer.cluster_id } else { &seen.cluster_id };
            let adopted = adopt(
                store,
                topic_id,
                partition,
                owner,
                writer.nonce,
                seen.leader_epoch,
                writer.cuts.get(partition as usize),
            )
            .await?;
            return adopted.ok_or_else(|| StoreError::new(StoreErrorKind::NotFound, format!("{key} has been deleted")));
        }
        Some(found) => found,
        // An empty manifest keeps the former leader from writing its first.
        None => {
            let empty = Manifest { topic_id, partition, max_producer_id: -1, ..Manifest::default() };
            (Manifest { is_tiered: writer.is_in_place, ..empty }, PutMode::Create)
        }
    };
    manifest.cluster_id = writer.cluster_id.clone();
    manifest.writer = writer.nonce;
    manifest.leader_epoch = manifest.leader_epoch.saturating_add(1);
    manifest.version += 1;
    manifest.validate(&key)?;
    store.put(&key, manifest.encode(), mode).await?;
    Ok(manifest)
}
