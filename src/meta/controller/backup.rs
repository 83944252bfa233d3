//! The controller's decisions for backup and restore: the backup id, deleted topics and their grace periods, restored
//! topics and settings, and the merge of the bucket's metadata after a recovery.

use super::ControllerContext;
use super::command::{ConfigChange, DryRun, NewTopic, Refusal, Reply};
use super::configs::decide_configs;
use super::limits::ReplicaBudget;
use super::producer_ids::PRODUCER_ID_RANGE;
use super::security::decide_security;
use super::topics::decide_one_topic;
use crate::MetadataRecord;
use crate::backup::{RestoredTopic, RestoredTopicField, RestoredTopicRow, TopicBackup};
use crate::backup_state::{BackupField, GracePeriod, set};
use crate::image::{Image, Overrides, ResourceType, TopicImage};
use crate::rows::TableRow;
use crate::security::SecurityChange;
use kq_base::collections::CollectMap;
use kq_base::record::transactions::Cut;
use kq_base::types::{Epoch, ErrorCode, ProducerId, TopicId};

/// A restored partition's leader epoch is this far above its manifest's, because clients and stale replicas may know
/// later epochs than the bucket.
const LEADER_EPOCH_GAP: Epoch = 1_000;

type Decision = Result<(Vec<MetadataRecord>, Reply), Refusal>;

/// A topic to restore.
#[derive(Clone, Debug)]
pub struct Restore {
    pub source: TopicBackup,
    pub name: String,
    pub origin: RestoredTopic,
    pub method: RestoreMethod,
    /// For each partition, where its transactions begin to be aborted. Empty to keep them all.
    pub cuts: Vec<Cut>,
    /// The first producer id that the source cluster had not allocated.
    pub next_producer_id: ProducerId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreMethod {
    /// The topic keeps its id and its objects. Holds the leader epoch of each manifest.
    InPlace(Vec<Epoch>),
    /// The records are copied to a new topic. The source's objects are deleted after that and the grace period.
    Replace,
    /// The records are copied to a new topic, and the source is left alone.
    Copy,
}

/// Creates the backup id if there is none. Always writes a record, so its commit proves that this node was still
/// the controller after everything that it did before.
pub fn decide_backup_write(cx: &mut ControllerContext) -> Decision {
    let writes = cx.image().backup_writes().unwrap_or(0) + 1;
    let mut records =
        vec![set(BackupField::Writes(Some(writes))), set(BackupField::ReportsTo(Some((cx.node(), writes))))];
    if cx.image().backup_id().is_none() {
        records.push(set(BackupField::Id(Some(cx.new_id()))));
    }
    Ok((records, Reply::Done))
}

/// The table records that accompany a topic's deletion. Its row stays until its objects are deleted.
pub(super) fn records_of_deletion(cx: &ControllerContext, topic: &TopicImage) -> Vec<MetadataRecord> {
    let mut records = cx.image().tables().restored_topics.delete(topic.id);
    let may_have_objects = cx.image().backup_id().is_some() || cx.settings().remote.is_some();
    if may_have_objects && let Some(backup) = TopicBackup::of(cx.image(), cx.settings(), topic) {
        let row = TopicBackup { deleted_at: Some(cx.now()), ..backup };
        records.extend(row.into_records(cx.image()));
    }
    records
}

/// Ends the grace period of a deleted topic, unless it has been restored since the caller read its row.
pub fn decide_purge(image: &Image, topic: &TopicBackup) -> Decision {
    let stored = TopicBackup::find(image, topic.id);
    if stored.map(|stored| TopicBackup { waited_ms: topic.waited_ms, ..stored }).as_ref() != Some(topic)
        || RestoredTopic::is_copying_from(image, topic.id)
    {
        return Err(Refusal::new(ErrorCode::InvalidRequest, "The topic was restored meanwhile."));
    }
    Ok((vec![GracePeriod::Deletion(topic.id).end()], Reply::Done))
}

/// Forgets a deleted topic that has no objects left.
pub fn decide_purged(image: &Image, id: TopicId) -> (Vec<MetadataRecord>, Reply) {
    let is_purging = TopicBackup::find(image, id).is_some_and(|topic| topic.is_purging);
    let records = is_purging.then(|| image.tables().remote_topics.delete(id));
    (records.unwrap_or_default(), Reply::Done)
}

/// Records that a restored topic has its own backup. A source with gaps stays, because its objects may return.
pub fn decide_copied(image: &Image, id: TopicId, has_gaps: bool) -> (Vec<MetadataRecord>, Reply) {
    let mut records = Vec::new();
    let origin = RestoredTopic::find(image, id).filter(|_| has_gaps);
    if let Some(source) = origin.and_then(|origin| TopicBackup::find(image, origin.source)) {
        records = TopicBackup { is_lost: true, ..source }.into_records(image);
    }
    records.push(RestoredTopicRow::record(id, RestoredTopicField::Copying(false)));
    (records, Reply::Done)
}

/// Creates a restored topic, with as many of its replicas as there are brokers.
pub fn decide_restore(cx: &mut ControllerContext, restore: Restore, dry_run: DryRun) -> Decision {
    let Restore { source, name, origin, method, cuts, next_producer_id } = restore;
    if TopicBackup::find(cx.image(), source.id).is_some_and(|deleted| deleted.is_purging) {
        let message = "The topic's grace period has ended, and its records are being deleted.";
        return Err(Refusal::new(ErrorCode::UnknownTopicId, message));
    }
    let in_place = if let RestoreMethod::InPlace(epochs) = &method { Some(epochs) } else { None };
    if method != RestoreMethod::Copy
        && let Some(live) = cx.image().topic_by_id(source.id)
    {
        return Err(Refusal::new(ErrorCode::TopicAlreadyExists, format!("Topic '{}' already exists.", live.name)));
    }
    let brokers = i16::try_from(cx.image().brokers().count()).unwrap_or(i16::MAX).max(1);
    let topic = NewTopic {
        name: name.clone(),
        partitions: source.partitions,
        replication_factor: source.replication_factor.min(brokers),
        assignments: Vec::new(),
        configs: restored_configs(cx, &source).into_iter().map(|(key, value)| (key, Some(value))).collect(),
    };
    let mut records = Vec::new();
    let mut created = decide_one_topic(cx, topic, &mut ReplicaBudget::default(), &mut records)?;
    if let Some(epochs) = in_place {
        created.id = source.id;
        records.iter_mut().for_each(|record| resume_in_place(record, source.id, epochs));
    }
    // A broker must know of the restore when it opens a log, so these records come first.
    let tables = cx.image().tables();
    let origin = RestoredTopic { restored_at: cx.now(), is_copying: in_place.is_none(), ..origin };
    let mut all = tables.restored_topics.replace(created.id, &origin.row(&cuts));
    match method {
        RestoreMethod::InPlace(_) => all.extend(tables.remote_topics.delete(source.id)),
        RestoreMethod::Replace if !tables.remote_topics.contains(&source.id) => {
            let row = TopicBackup { deleted_at: Some(cx.now()), is_replaced: true, ..source };
            all.extend(row.into_records(cx.image()));
        }
        RestoreMethod::Replace | RestoreMethod::Copy => {
            // The grace period of a deleted source begins again.
            if let Some(deleted) = TopicBackup::find(cx.image(), source.id) {
                let row = TopicBackup { is_lost: deleted.is_lost && method == RestoreMethod::Copy, ..deleted };
                all.extend(row.into_records(cx.image()));
            }
        }
    }
    if next_producer_id > cx.image().next_producer_id() {
        // The backup may be older than the source's last allocation.
        all.push(MetadataRecord::producer_ids(cx.node(), next_producer_id.saturating_add(PRODUCER_ID_RANGE)));
    }
    all.extend(records);
    if dry_run == DryRun::Yes {
        all.clear();
    }
    Ok((all, Reply::Topics(vec![(name, Ok(created))])))
}

/// A topic's configs, and those of its former defaults that a broker of this cluster may not share.
fn restored_configs(cx: &ControllerContext, source: &TopicBackup) -> Overrides {
    let is_only_broker = cx.settings().cluster.roles.broker && cx.image().brokers().count() <= 1;
    let are_shared = is_only_broker
        || (cx.image().backup_state().defaults_agree && cx.image().brokers().all(|broker| !broker.fenced));
    let defaults = if are_shared { cx.image().retention_defaults(cx.settings()) } else { Overrides::new() };
    let differing = source.defaults.iter().filter(|(name, value)| defaults.get(*name) != Some(value));
    differing.chain(&source.configs).map(|(name, value)| (name.clone(), value.clone())).collect_map()
}

/// Sets the configs that have no value yet.
pub fn decide_restore_configs(
    cx: &mut ControllerContext,
    configs: Vec<(ResourceType, String, Overrides)>,
) -> (Vec<MetadataRecord>, Reply) {
    let missing = |(resource, name, overrides): (ResourceType, String, Overrides)| {
        let stored = cx.image().overrides(resource, &name);
        let values = overrides.into_iter().filter(|(key, _)| !stored.contains_key(key));
        ConfigChange { resource, values: values.map(|(key, value)| (key, Some(value))).collect(), name }
    };
    let changes = configs.into_iter().map(missing).collect();
    decide_configs(cx, changes)
}

/// Adds the ACLs, quotas and credentials that do not exist yet.
pub fn decide_restore_security(image: &Image, mut changes: Vec<SecurityChange>) -> Decision {
    changes.retain(|change| !image.security().contains(change));
    Ok((decide_security(image, changes)?, Reply::Done))
}

/// Drops the records of rows that do not exist.
pub fn only_for_existing_rows(image: &Image, mut records: Vec<MetadataRecord>) -> Vec<MetadataRecord> {
    let tables = image.tables();
    records.retain(|record| matches!(record, MetadataRecord::Table(r) if tables.has_row_of(r)));
    records
}

/// Ends a recovery, with the settings and topics of the bucket's metadata if that is `newer`.
pub fn merge_backup(cx: &ControllerContext, newer: Option<&Image>) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for topic in newer.into_iter().flat_map(TopicBackup::all) {
        if let Some(live) = cx.image().topic_by_id(topic.id) {
            records.extend(replace_configs(cx.image(), ResourceType::Topic, &live.name, &topic.configs));
            continue;
        }
        let is_lost = topic.is_lost || topic.deleted_at.is_none();
        let row = TopicBackup { is_lost, deleted_at: topic.deleted_at.or(Some(cx.now())), ..topic };
        records.extend(row.into_records(cx.image()));
    }
    if let Some(newer) = newer {
        let removed = cx.image().portable_configs().filter(|(kind, name, _)| newer.overrides(*kind, name).is_empty());
        for (kind, name, _) in newer.portable_configs().chain(removed) {
            records.extend(replace_configs(cx.image(), kind, name, newer.overrides(kind, name)));
        }
        let writes = newer.backup_writes().max(cx.image().backup_writes());
        records.push(set(BackupField::Writes(writes)));
    }
    // The brokers resume retention at the last record.
    records.extend([BackupField::Held(true), BackupField::Waited(None), BackupField::Recovered(None)].map(set));
    records
}

fn replace_configs(image: &Image, kind: ResourceType, name: &str, wanted: &Overrides) -> Vec<MetadataRecord> {
    let stored = image.overrides(kind, name);
    let keys = wanted.keys().chain(stored.keys().filter(|key| !wanted.contains_key(*key)));
    let changed = keys.filter(|key| stored.get(*key) != wanted.get(*key));
    changed.map(|key| MetadataRecord::config(kind, name, key.clone(), wanted.get(key).cloned())).collect()
}

/// Changes a new topic's record so that the topic continues in the bucket. Each partition starts as after an unclean
/// election: its leader is the only member of the ISR, and restarts its log at the end of the manifest.
fn resume_in_place(record: &mut MetadataRecord, id: TopicId, epochs: &[Epoch]) {
    match record {
        MetadataRecord::Topic(topic) => topic.topic_id = id,
        MetadataRecord::Partition(partition) => {
            partition.topic_id = id;
            partition.leader_epoch = epochs[partition.partition_id as usize].saturating_add(LEADER_EPOCH_GAP);
            partition.isr.truncate(1);
            partition.leader_recovery_state = 1;
        }
        _ => {}
    }
}
