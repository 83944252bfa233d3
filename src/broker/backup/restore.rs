//! Restores topics and settings on the controller.
//!
//! For each topic it reads the manifests, checks that the topic can be created, takes the manifests over, and creates
//! the topic. A manifest is taken over only if it has not changed since before that check was committed, so a repeated
//! or a deposed controller's restore never fences a restored leader.

use super::copy::COPIED_PRODUCER;
use super::metadata::{self, Backup};
use super::plan::{Found, PartitionPlan, deleted_since, read_topic, warnings};
use super::points::stored;
use super::tasks::{Io, join_all};
use super::{REQUESTS_MAX, refusal_of};
use crate::broker::Pool;
use crate::error::ErrorCode;
use crate::meta::backup::{RestoredTopic, TopicBackup};
use crate::meta::backup_state::{COPIED_FROM, RESTORE_POINT, keep_longer, set};
use crate::meta::controller::restore::{Restore, RestoreMethod};
use crate::meta::{DryRun, Refusal, Reply, SECURITY_CHANGES_MAX, TOPIC_PARTITIONS_MAX};
use crate::record::transactions::Cut;
use crate::remote::{Manifest, PutMode, Store, StoreError, StoreErrorKind, StoreResult, adopt, manifest_key};
use crate::types::{Millis, Partition, TopicId, Uuid};

/// The number of topics that are restored at a time.
const TOPICS_MAX: usize = 4;
/// How often a topic is tried whose manifests keep changing.
const ATTEMPTS_MAX: usize = 5;

#[derive(Debug)]
pub(crate) struct RestoreRequest {
    pub backup_id: Uuid,
    pub validate_only: bool,
    pub configs: bool,
    pub security: bool,
    pub copy: bool,
    pub until: Option<Millis>,
    /// Keep the transactions that were committed after the restore point.
    pub latest: bool,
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

pub(super) async fn run(io: &Io, request: RestoreRequest) -> Result<Vec<TopicPlan>, Refusal> {
    let backup = metadata::load(io.clone(), request.backup_id).await?;
    if request.configs && !request.validate_only {
        let configs = backup.image.portable_configs();
        let configs: Vec<_> = configs.map(|(kind, name, values)| (kind, name.to_owned(), values.clone())).collect();
        io.decide(move |controller| Ok(controller.decide_restore_configs(configs))).await?;
    }
    let point = choose_point(io, &backup, &request).await?;
    let mut restores = Vec::new();
    for topic in &request.topics {
        restores.push(restore_topic(io, (&backup, &point), &request, topic));
    }
    let plans = join_all(restores, TOPICS_MAX).await;
    let is_deposed = |refusal: &Refusal| refusal.code == ErrorCode::NotController;
    if let Some(refusal) = plans.iter().find_map(|plan| plan.refusal.clone().filter(is_deposed)) {
        return Err(refusal);
    }
    if request.security && !request.validate_only {
        add_security(io, &backup).await?;
    }
    Ok(plans)
}

/// Finds the restore point. An unfinished restore keeps its own, although a running cluster may have added others.
async fn choose_point(io: &Io, backup: &Backup, request: &RestoreRequest) -> Result<stored::Found, Refusal> {
    // After a rollback to release 0.3.0, the points are outdated.
    if backup.is_own || request.topics.is_empty() || backup.image.backup_writes().is_none() {
        return Ok(stored::Found::default());
    }
    let (id, until) = (request.backup_id, request.until);
    let pinned = io
        .with(move |cx, _| cx.image.backup_field(RESTORE_POINT)?.strip_prefix(&id.to_text())?.trim().parse().ok())
        .await;
    let found = io.job(Pool::Metadata, "read a restore point", move |store| {
        stored::newest(store, id, pinned.unwrap_or(i64::MAX), until)
    });
    let found = found.await.map_err(refusal_of)?;
    if !request.validate_only {
        let (is_tracked, is_empty) = io
            .with(|cx, _| {
                (
                    cx.image.unfinished_restores().next().is_some(),
                    cx.image.topics().all(|topic| topic.name.starts_with('_')),
                )
            })
            .await;
        let point = found.point.as_ref().filter(|_| is_tracked && until.is_none());
        let pin = point.map(|point| set(RESTORE_POINT, Some(format!("{} {}", id.to_text(), point.number))));
        let label = (request.copy && is_empty).then(|| set(COPIED_FROM, Some(id.to_text())));
        io.commit(pin.into_iter().chain(label).collect()).await?;
    }
    Ok(found)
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

/// Adds the ACLs, quotas and credentials of a backup that do not exist.
pub(super) async fn add_security(io: &Io, backup: &Backup) -> Result<(), Refusal> {
    let mut changes = backup.image.security_changes();
    while !changes.is_empty() {
        let rest = changes.split_off(changes.len().min(SECURITY_CHANGES_MAX));
        let chunk = std::mem::replace(&mut changes, rest);
        io.decide(move |controller| controller.decide_restore_security(chunk)).await?;
    }
    Ok(())
}

async fn restore_topic(
    io: &Io,
    backup: (&Backup, &stored::Found),
    request: &RestoreRequest,
    topic: &TopicRequest,
) -> TopicPlan {
    let mut plan = TopicPlan::default();
    for _ in 0..ATTEMPTS_MAX {
        plan = TopicPlan::default();
        let result = try_restore(io, backup, request, topic, &mut plan).await;
        plan.refusal = result.err();
        // A manifest has changed since it was read.
        if plan.refusal.as_ref().is_none_or(|refusal| refusal.code != ErrorCode::InvalidUpdateVersion) {
            break;
        }
    }
    plan
}

async fn try_restore(
    io: &Io,
    (backup, point): (&Backup, &stored::Found),
    request: &RestoreRequest,
    topic: &TopicRequest,
    plan: &mut TopicPlan,
) -> Result<(), Refusal> {
    let (id, until) = (topic.id, request.until);
    let source =
        TopicBackup::find(&backup.image, id).filter(|source| (1..=TOPIC_PARTITIONS_MAX).contains(&source.partitions));
    let mut source = source.ok_or_else(|| Refusal::new(ErrorCode::UnknownTopicId, "The backup has no such topic."))?;
    let name = topic.new_name.clone().unwrap_or_else(|| source.name.clone());
    let (now, own_defaults) = io.with(|cx, _| (cx.state.wall_time(), cx.image.retention_defaults(cx.settings))).await;
    if !backup.is_own && backup.image.backup_writes().is_none() {
        // Release 0.3.0 recorded the defaults of the controller, which may be shorter than the brokers' were.
        keep_longer(
            &mut source.defaults,
            &own_defaults.into_iter().filter(|(name, _)| name != "cleanup.policy").collect(),
        );
    }
    let (read_source, backup_id) = (source.clone(), request.backup_id);
    let read =
        io.job(Pool::Metadata, "read manifests", move |store| read_topic(store, backup_id, read_source, until, now));
    let found: Vec<Found>;
    (found, plan.partitions) = read.await.map_err(refusal_of)?.into_iter().unzip();
    let unknown = found.len() as Partition - source.partitions;
    source.partitions += unknown;

    if let Some((origin, replication_factor)) = find_restored(io, name.clone(), id, until).await {
        (plan.was_restored, plan.is_in_place) = (true, origin.is_in_place);
        plan.replication_factor = replication_factor;
        if !request.validate_only {
            plan.partitions.iter_mut().zip(origin.offsets).for_each(|(part, offsets)| part.offsets = offsets);
        }
        return Ok(());
    }
    check_complete(backup, id, &found)?;
    // A deleted or renamed topic stands alone.
    let uses_point = point.has_any && source.deleted_at.is_none() && name == source.name;
    let cuts = point
        .point
        .as_ref()
        .filter(|_| uses_point && !request.latest)
        .map(|point| cuts_at(point, backup, &source))
        .unwrap_or_default();
    plan.warnings = warnings(&source, &plan.partitions, &cuts);
    let earlier_point = point.point.as_ref().filter(|_| until.is_some());
    plan.warnings.extend(earlier_point.and_then(|point| deleted_since(point, &source, &plan.partitions)));
    plan.warnings
        .extend((unknown > 0).then(|| format!("{unknown} more partition(s) come back than its metadata names")));

    let (cluster_id, _) = io.writer().await;
    let is_copy = request.copy || until.is_some() || name != source.name;
    let is_foreign = !backup.is_own || found.iter().flatten().any(|(manifest, _)| !manifest.is_owned_by(&cluster_id));
    // Only a copy can leave out what is lost.
    let is_intact = plan.partitions.iter().all(|part| part.gaps.is_empty());
    let is_in_place =
        !is_copy && is_intact && source.is_tiered && found.iter().flatten().all(|(manifest, _)| manifest.is_tiered);
    (plan.is_in_place, plan.takes_over) = (is_in_place, is_foreign && !is_copy);
    let method = match (is_in_place, is_copy) {
        (true, _) => RestoreMethod::InPlace(vec![0; found.len()]),
        (false, true) => RestoreMethod::Copy,
        (false, false) => RestoreMethod::Replace,
    };
    let point = uses_point.then(|| point.point.as_ref().map_or(0, |point| point.number));
    let origin = RestoredTopic { source: id, until, point, ..RestoredTopic::default() };
    let mut restore = Restore { source, name, origin, method, cuts, next_producer_id: backup.image.next_producer_id() };
    let (checked, validate_only) = (restore.clone(), request.validate_only);
    let check = io.decide(move |controller| {
        let (_, reply) = controller.decide_restore(checked, DryRun::Yes)?;
        Ok((if validate_only { Vec::new() } else { controller.decide_backup_write()?.0 }, reply))
    });
    if let Reply::Topics(topics) = check.await?
        && let Some((_, Ok(created))) = topics.first()
    {
        plan.replication_factor = created.replication_factor;
    }
    if validate_only {
        return Ok(());
    }

    if is_in_place || plan.takes_over {
        // The check may have created the backup id.
        let (cluster_id, nonce) = io.writer().await;
        let writer = Writer { cluster_id, nonce, is_in_place, is_foreign, cuts: restore.cuts.clone() };
        let taken = io.job(Pool::Metadata, "take over manifests", move |store| take_over(store, id, found, writer));
        let manifests = taken.await.map_err(refusal_of)?;
        for (part, manifest) in plan.partitions.iter_mut().zip(&manifests) {
            part.offsets = manifest.start..manifest.end;
            if manifest.max_producer_id < COPIED_PRODUCER {
                restore.next_producer_id = restore.next_producer_id.max(manifest.max_producer_id + 1);
            }
        }
        if is_in_place {
            restore.method = RestoreMethod::InPlace(manifests.iter().map(|manifest| manifest.leader_epoch).collect());
        }
    }
    restore.origin.offsets = plan.partitions.iter().map(|part| part.offsets.clone()).collect();
    io.decide(move |controller| controller.decide_restore(restore, DryRun::No)).await.map(drop)
}

/// The origin and the replication factor of the topic `name`, if it is the result of this same restore.
async fn find_restored(io: &Io, name: String, source: TopicId, until: Option<Millis>) -> Option<(RestoredTopic, i16)> {
    io.with(move |cx, _| {
        let topic = cx.image.topic(&name)?;
        let origin = RestoredTopic::find(cx.image, topic.id)?;
        let replication_factor = topic.partitions.first()?.replication_factor() as i16;
        (origin.source == source && origin.until == until).then_some((origin, replication_factor))
    })
    .await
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
    (manifest.cluster_id, manifest.writer) = (writer.cluster_id.clone(), writer.nonce);
    manifest.leader_epoch = manifest.leader_epoch.saturating_add(1);
    manifest.version += 1;
    store.put(&key, manifest.encode(), mode).await?;
    Ok(manifest)
}
