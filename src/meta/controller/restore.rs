//! The controller's decisions for backup and restore: the backup id, deleted topics, and restored topics and settings.

use super::Controller;
use super::command::{ConfigChange, DryRun, NewTopic, Refusal, Reply};
use super::limits::ReplicaBudget;
use crate::collections::CollectMap;
use crate::config::RemoteSettings;
use crate::error::ErrorCode;
use crate::meta::MetadataRecord;
use crate::meta::backup::{RestoredTopic, RestoredTopicField, RestoredTopicRow, TopicBackup};
use crate::meta::backup_state::{BackupField, GracePeriod, set};
use crate::meta::image::{Overrides, ResourceType, TopicImage};
use crate::meta::rows::TableRow;
use crate::meta::security::SecurityChange;
use crate::record::transactions::Cut;
use crate::types::{Epoch, ProducerId, TopicId};

/// A restored partition's leader epoch is this far above its manifest's, because clients and stale replicas may know
/// later epochs than the bucket.
const LEADER_EPOCH_GAP: Epoch = 1_000;
/// The size of the range of producer ids that a cluster with a remote store starts in.
const PRODUCER_ID_RANGE: ProducerId = 1 << 32;

type Decision = Result<(Vec<MetadataRecord>, Reply), Refusal>;

/// A topic to restore.
#[derive(Clone, Debug)]
pub(crate) struct Restore {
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
pub(crate) enum RestoreMethod {
    /// The topic keeps its id and its objects. Holds the leader epoch of each manifest.
    InPlace(Vec<Epoch>),
    /// The records are copied to a new topic. The source's objects are deleted after that and the grace period.
    Replace,
    /// The records are copied to a new topic, and the source is left alone.
    Copy,
}

impl Controller {
    /// Creates the backup id if there is none. Always writes a record, so its commit proves that this node was still
    /// the controller after everything that it did before.
    pub(crate) fn decide_backup_write(&mut self) -> Decision {
        let writes = self.state.backup_writes().unwrap_or(0) + 1;
        let mut records =
            vec![set(BackupField::Writes(Some(writes))), set(BackupField::ReportsTo(Some((self.node, writes))))];
        if self.state.backup_id().is_none() {
            records.push(set(BackupField::Id(Some(self.new_id()))));
        }
        Ok((records, Reply::Done))
    }

    /// The first id of the next block of producer ids. A cluster with a remote store starts at a random range: its
    /// brokers and producers keep their ids during a restore, and a restored partition that knew one of them would drop
    /// that producer's batches as duplicates.
    pub(super) fn first_free_producer_id(&mut self) -> ProducerId {
        let next = self.state.next_producer_id();
        if next >= PRODUCER_ID_RANGE || RemoteSettings::of(&self.settings).is_none() {
            return next;
        }
        let [high, middle, low, ..] = self.new_id().0;
        (1 + ProducerId::from(u32::from_be_bytes([0, high & 0x0f, middle, low]))) * PRODUCER_ID_RANGE
    }

    /// The table records that accompany a topic's deletion. Its row stays until its objects are deleted.
    pub(super) fn records_of_deletion(&self, topic: &TopicImage) -> Vec<MetadataRecord> {
        let mut records = self.state.tables().restored_topics.delete(topic.id);
        let may_have_objects = self.state.backup_id().is_some() || RemoteSettings::of(&self.settings).is_some();
        if may_have_objects && let Some(backup) = TopicBackup::of(&self.state, &self.settings, topic) {
            let row = TopicBackup { deleted_at: Some(self.now), ..backup };
            records.extend(row.into_records(&self.state));
        }
        records
    }

    /// Ends the grace period of a deleted topic, unless it has been restored since the caller read its row.
    pub(crate) fn decide_purge(&self, topic: &TopicBackup) -> Decision {
        let stored = TopicBackup::find(&self.state, topic.id);
        if stored.map(|stored| TopicBackup { waited_ms: topic.waited_ms, ..stored }).as_ref() != Some(topic)
            || RestoredTopic::is_copying_from(&self.state, topic.id)
        {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "The topic was restored meanwhile."));
        }
        Ok((vec![GracePeriod::Deletion(topic.id).end()], Reply::Done))
    }

    /// Forgets a deleted topic that has no objects left.
    pub(crate) fn decide_purged(&self, id: TopicId) -> (Vec<MetadataRecord>, Reply) {
        let is_purging = TopicBackup::find(&self.state, id).is_some_and(|topic| topic.is_purging);
        let records = is_purging.then(|| self.state.tables().remote_topics.delete(id));
        (records.unwrap_or_default(), Reply::Done)
    }

    /// Records that a restored topic has its own backup. A source with gaps stays, because its objects may return.
    pub(crate) fn decide_copied(&self, id: TopicId, has_gaps: bool) -> (Vec<MetadataRecord>, Reply) {
        let mut records = Vec::new();
        let origin = RestoredTopic::find(&self.state, id).filter(|_| has_gaps);
        if let Some(source) = origin.and_then(|origin| TopicBackup::find(&self.state, origin.source)) {
            records = TopicBackup { is_lost: true, ..source }.into_records(&self.state);
        }
        records.push(RestoredTopicRow::record(id, RestoredTopicField::Copying(false)));
        (records, Reply::Done)
    }

    /// Creates a restored topic, with as many of its replicas as there are brokers.
    pub(crate) fn decide_restore(&mut self, restore: Restore, dry_run: DryRun) -> Decision {
        let Restore { source, name, origin, method, cuts, next_producer_id } = restore;
        if TopicBackup::find(&self.state, source.id).is_some_and(|deleted| deleted.is_purging) {
            let message = "The topic's grace period has ended, and its records are being deleted.";
            return Err(Refusal::new(ErrorCode::UnknownTopicId, message));
        }
        let in_place = if let RestoreMethod::InPlace(epochs) = &method { Some(epochs) } else { None };
        if method != RestoreMethod::Copy
            && let Some(live) = self.state.topic_by_id(source.id)
        {
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, format!("Topic '{}' already exists.", live.name)));
        }
        let brokers = i16::try_from(self.state.brokers().count()).unwrap_or(i16::MAX).max(1);
        let topic = NewTopic {
            name: name.clone(),
            partitions: source.partitions,
            replication_factor: source.replication_factor.min(brokers),
            assignments: Vec::new(),
            configs: self.restored_configs(&source).into_iter().map(|(key, value)| (key, Some(value))).collect(),
        };
        let mut records = Vec::new();
        let mut created = self.decide_one_topic(topic, &mut ReplicaBudget::default(), &mut records)?;
        if let Some(epochs) = in_place {
            created.id = source.id;
            records.iter_mut().for_each(|record| resume_in_place(record, source.id, epochs));
        }
        // A broker must know of the restore when it opens a log, so these records come first.
        let tables = self.state.tables();
        let origin = RestoredTopic { restored_at: self.now, is_copying: in_place.is_none(), ..origin };
        let mut all = tables.restored_topics.replace(created.id, &origin.row(&cuts));
        match method {
            RestoreMethod::InPlace(_) => all.extend(tables.remote_topics.delete(source.id)),
            RestoreMethod::Replace if !tables.remote_topics.contains(&source.id) => {
                let row = TopicBackup { deleted_at: Some(self.now), is_replaced: true, ..source };
                all.extend(row.into_records(&self.state));
            }
            RestoreMethod::Replace | RestoreMethod::Copy => {
                // The grace period of a deleted source begins again.
                if let Some(deleted) = TopicBackup::find(&self.state, source.id) {
                    let row = TopicBackup { is_lost: deleted.is_lost && method == RestoreMethod::Copy, ..deleted };
                    all.extend(row.into_records(&self.state));
                }
            }
        }
        if next_producer_id > self.state.next_producer_id() {
            // The backup may be older than the source's last allocation.
            all.push(MetadataRecord::producer_ids(self.node, next_producer_id.saturating_add(PRODUCER_ID_RANGE)));
        }
        all.extend(records);
        if dry_run == DryRun::Yes {
            all.clear();
        }
        Ok((all, Reply::Topics(vec![(name, Ok(created))])))
    }

    /// A topic's configs, and those of its former defaults that a broker of this cluster may not share.
    fn restored_configs(&self, source: &TopicBackup) -> Overrides {
        let is_only_broker = self.settings.cluster.roles.broker && self.state.brokers().count() <= 1;
        let are_shared = is_only_broker
            || (self.state.backup_state().defaults_agree && self.state.brokers().all(|broker| !broker.fenced));
        let defaults = if are_shared { self.state.retention_defaults(&self.settings) } else { Overrides::new() };
        let differing = source.defaults.iter().filter(|(name, value)| defaults.get(*name) != Some(value));
        differing.chain(&source.configs).map(|(name, value)| (name.clone(), value.clone())).collect_map()
    }

    /// Sets the configs that have no value yet.
    pub(crate) fn decide_restore_configs(
        &mut self,
        configs: Vec<(ResourceType, String, Overrides)>,
    ) -> (Vec<MetadataRecord>, Reply) {
        let missing = |(resource, name, overrides): (ResourceType, String, Overrides)| {
            let stored = self.state.overrides(resource, &name);
            let values = overrides.into_iter().filter(|(key, _)| !stored.contains_key(key));
            ConfigChange { resource, values: values.map(|(key, value)| (key, Some(value))).collect(), name }
        };
        let changes = configs.into_iter().map(missing).collect();
        self.decide_configs(self.now, changes)
    }

    /// Adds the ACLs, quotas and credentials that do not exist yet.
    pub(crate) fn decide_restore_security(&self, mut changes: Vec<SecurityChange>) -> Decision {
        changes.retain(|change| !self.state.security().contains(change));
        Ok((self.decide_security(changes)?, Reply::Done))
    }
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
