//! The controller's decisions for backup and restore: the backup id, deleted topics, and restored topics and settings.

use super::Controller;
use super::command::{ConfigChange, DryRun, NewTopic, Refusal, Reply};
use super::limits::ReplicaBudget;
use crate::config::RemoteSettings;
use crate::error::ErrorCode;
use crate::meta::backup::{COPYING, PURGING, RestoredTopic, TopicBackup};
use crate::meta::backup_state::{BACKUP_ID, DEFAULTS_AGREE, REPORTS_TO, WRITES, set};
use crate::meta::image::{Overrides, ResourceType, TopicImage};
use crate::meta::record::Record;
use crate::meta::security::SecurityChange;
use crate::meta::tables::{Row, Table};
use crate::record::transactions::Cut;
use crate::types::{Epoch, ProducerId, TopicId};

/// A restored partition's leader epoch is this far above its manifest's, because clients and stale replicas may know
/// later epochs than the bucket.
const LEADER_EPOCH_GAP: Epoch = 1_000;
/// The size of the range of producer ids that a cluster with a remote store starts in.
const PRODUCER_ID_RANGE: ProducerId = 1 << 32;

type Decision = Result<(Vec<Record>, Reply), Refusal>;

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
            vec![set(WRITES, Some(writes.to_string())), set(REPORTS_TO, Some(format!("{} {writes}", self.node)))];
        if self.state.backup_id().is_none() {
            records.push(set(BACKUP_ID, Some(self.new_id().to_text())));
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
    pub(super) fn records_of_deletion(&self, topic: &TopicImage) -> Vec<Record> {
        let (tables, key) = (self.state.tables(), topic.id.to_text());
        let mut records = tables.replace(Table::RestoredTopics, &key, &Row::new());
        let may_have_objects = self.state.backup_id().is_some()
            || (RemoteSettings::of(&self.settings).is_some() && self.check_brokers_read_tables().is_ok());
        if may_have_objects && let Some(backup) = TopicBackup::of(&self.state, &self.settings, topic) {
            let row = TopicBackup { deleted_at: Some(self.now), ..backup }.row();
            records.extend(tables.replace(Table::RemoteTopics, &key, &row));
        }
        records
    }

    /// Ends the grace period of a deleted topic, unless it has been restored since the caller read its row.
    pub(crate) fn decide_purge(&self, topic: &TopicBackup) -> Decision {
        if TopicBackup::find(&self.state, topic.id).as_ref() != Some(topic)
            || RestoredTopic::is_copying_from(&self.state, topic.id)
        {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "The topic was restored meanwhile."));
        }
        Ok((vec![Table::RemoteTopics.record(&topic.id.to_text(), PURGING, Some(String::new()))], Reply::Done))
    }

    /// Forgets a deleted topic that has no objects left.
    pub(crate) fn decide_purged(&self, id: TopicId) -> (Vec<Record>, Reply) {
        let is_purging = TopicBackup::find(&self.state, id).is_some_and(|topic| topic.is_purging);
        let records = is_purging.then(|| self.state.tables().replace(Table::RemoteTopics, &id.to_text(), &Row::new()));
        (records.unwrap_or_default(), Reply::Done)
    }

    /// Records that a restored topic has its own backup. A source with gaps stays, because its objects may return.
    pub(crate) fn decide_copied(&self, id: TopicId, has_gaps: bool) -> (Vec<Record>, Reply) {
        let mut records = Vec::new();
        let origin = RestoredTopic::find(&self.state, id).filter(|_| has_gaps);
        if let Some(source) = origin.and_then(|origin| TopicBackup::find(&self.state, origin.source)) {
            let (key, row) = (source.id.to_text(), TopicBackup { is_lost: true, ..source }.row());
            records = self.state.tables().replace(Table::RemoteTopics, &key, &row);
        }
        records.push(Table::RestoredTopics.record(&id.to_text(), COPYING, None));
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
        let (tables, source_key) = (self.state.tables(), source.id.to_text());
        let origin = RestoredTopic { restored_at: self.now, is_copying: in_place.is_none(), ..origin };
        let mut all = tables.replace(Table::RestoredTopics, &created.id.to_text(), &origin.row(&cuts));
        match method {
            RestoreMethod::InPlace(_) => all.extend(tables.replace(Table::RemoteTopics, &source_key, &Row::new())),
            RestoreMethod::Replace if tables.row(Table::RemoteTopics, &source_key).is_none() => {
                let row = TopicBackup { deleted_at: Some(self.now), is_replaced: true, ..source }.row();
                all.extend(tables.replace(Table::RemoteTopics, &source_key, &row));
            }
            RestoreMethod::Replace | RestoreMethod::Copy => {
                // The grace period of a deleted source begins again.
                if let Some(deleted) = TopicBackup::find(&self.state, source.id) {
                    let row =
                        TopicBackup { is_lost: deleted.is_lost && method == RestoreMethod::Copy, ..deleted }.row();
                    all.extend(tables.replace(Table::RemoteTopics, &source_key, &row));
                }
            }
        }
        if next_producer_id > self.state.next_producer_id() {
            // The backup may be older than the source's last allocation.
            all.push(Record::producer_ids(self.node, next_producer_id.saturating_add(PRODUCER_ID_RANGE)));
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
            || (self.state.backup_field(DEFAULTS_AGREE).is_some() && self.state.brokers().all(|broker| !broker.fenced));
        let defaults = if are_shared { self.state.retention_defaults(&self.settings) } else { Overrides::new() };
        let differing = source.defaults.iter().filter(|(name, value)| defaults.get(*name) != Some(value));
        differing.chain(&source.configs).map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Sets the configs that have no value yet.
    pub(crate) fn decide_restore_configs(
        &mut self,
        configs: Vec<(ResourceType, String, Overrides)>,
    ) -> (Vec<Record>, Reply) {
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
fn resume_in_place(record: &mut Record, id: TopicId, epochs: &[Epoch]) {
    match record {
        Record::Topic(topic) => topic.topic_id = id,
        Record::Partition(partition) => {
            partition.topic_id = id;
            partition.leader_epoch = epochs[partition.partition_id as usize].saturating_add(LEADER_EPOCH_GAP);
            partition.isr.truncate(1);
            partition.leader_recovery_state = 1;
        }
        _ => {}
    }
}
