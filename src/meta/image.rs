//! The metadata image: cluster state built by replaying records. Only [`Image::apply`] changes it.

use super::commit_set::COMMIT_SETS_FEATURE;
use super::record::{BrokerFeature, PartitionChangeRecord, PartitionRecord};
use super::replication_index::{ReplicationIndex, factor_of};
use super::security::SecurityImage;
use super::tables::Tables;
use super::topic_usage::USAGE_FEATURE;
use super::{MetadataRecord, NO_LEADER, directory};
use kq_base::types::{Epoch, NodeId, Partition, ProducerId, TopicId, Uuid};
use kq_config::declared;
use kq_config::security::Mechanism;
use kq_placement::load::BrokerLoads;
use kq_security::authorizer::Acls;
use kq_security::quota_config::QuotaConfigs;
use kq_security::sasl::CredentialForms;
use kq_security::sasl::scram::ScramCredential;
use std::collections::BTreeMap;

/// The type of a config resource, with Kafka's codes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ResourceType {
    Topic,
    /// A broker. The empty name is the cluster-wide default.
    Broker,
    /// A consumer group, which does not have to exist.
    Group,
    /// A client metrics subscription.
    ClientMetrics,
}

impl ResourceType {
    /// Converts a wire value.
    pub fn from_code(code: i8) -> Option<ResourceType> {
        match code {
            2 => Some(ResourceType::Topic),
            4 => Some(ResourceType::Broker),
            16 => Some(ResourceType::ClientMetrics),
            32 => Some(ResourceType::Group),
            _ => None,
        }
    }

    /// The wire value.
    pub fn code(self) -> i8 {
        match self {
            ResourceType::Topic => 2,
            ResourceType::Broker => 4,
            ResourceType::ClientMetrics => 16,
            ResourceType::Group => 32,
        }
    }
}

/// The metadata of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionImage {
    /// -1 if there is no leader.
    pub leader: NodeId,
    /// Incremented on every leader change.
    pub leader_epoch: Epoch,
    /// Incremented on every change.
    pub partition_epoch: Epoch,
    /// Assigned replicas, preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The log directory of each replica, in the order of `replicas`. See [`directory`].
    pub directories: Vec<Uuid>,
    /// In-sync replicas. Empty only after the last member restarted without its data.
    pub isr: Vec<NodeId>,
    /// Eligible leader replicas: they left the ISR while it was below the minimum and have every acknowledged record
    /// (KIP-966).
    pub elr: Vec<NodeId>,
    /// The last leader before the ISR became empty. After a recovery of the quorum, the surviving replicas.
    pub last_known_elr: Vec<NodeId>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<NodeId>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<NodeId>,
    /// The leader was elected uncleanly and has not finished recovery (KIP-704).
    pub recovering: bool,
}

impl PartitionImage {
    /// The number of replicas, excluding those that a reassignment is adding.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len() - self.adding.len()
    }

    /// `min_isr` capped at the replication factor.
    pub fn effective_min_isr(&self, min_isr: usize) -> usize {
        min_isr.min(self.replication_factor())
    }

    /// Whether a reassignment is in progress.
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Whether an unclean election may have to compare this broker's replica with the others.
    pub fn needs_log_end_of(&self, broker: NodeId) -> bool {
        self.leader == NO_LEADER
            && self.replicas.len() > 1
            && self.replicas.contains(&broker)
            && !self.isr.contains(&broker)
    }

    /// The log directory of a broker's replica. See [`directory`].
    pub fn directory(&self, broker: NodeId) -> Uuid {
        let at = self.replicas.iter().position(|id| *id == broker);
        at.and_then(|at| self.directories.get(at)).copied().unwrap_or(directory::MIGRATING)
    }

    /// Applies one change, like Kafka's `PartitionRegistration.merge`. A record that names a leader bumps the leader
    /// epoch, even if the leader is the same.
    pub(super) fn replay(&mut self, r: &PartitionChangeRecord) {
        let set = |known: &mut Vec<NodeId>, new: &Option<Vec<NodeId>>| {
            if let Some(new) = new {
                known.clone_from(new);
            }
        };
        set(&mut self.isr, &r.isr);
        if let Some(directories) = &r.directories {
            self.directories.clone_from(directories);
        } else if let Some(replicas) = &r.replicas {
            self.directories = replicas.iter().map(|id| self.directory(*id)).collect();
        }
        set(&mut self.replicas, &r.replicas);
        set(&mut self.removing, &r.removing_replicas);
        set(&mut self.adding, &r.adding_replicas);
        set(&mut self.elr, &r.eligible_leader_replicas);
        set(&mut self.last_known_elr, &r.last_known_elr);
        if r.leader != super::LEADER_UNCHANGED {
            self.leader = r.leader;
            self.leader_epoch += 1;
        }
        if r.leader_recovery_state >= 0 {
            self.recovering = r.leader_recovery_state > 0;
        }
        self.partition_epoch += 1;
    }
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerImage {
    pub id: NodeId,
    /// The broker epoch of this registration. Epochs increase over the lifetime of the cluster.
    pub epoch: i64,
    /// Identifies the broker process.
    pub incarnation: Uuid,
    /// Name, host and port of its listeners.
    pub endpoints: Vec<(String, String, u16)>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// A fenced broker leads no partition and is in no ISR, except as the last member.
    pub fenced: bool,
    /// In controlled shutdown: it leads no partition that another broker could lead.
    pub shutting_down: bool,
    /// Ids of its online log directories. Empty if unknown.
    pub log_dirs: Vec<Uuid>,
    /// Supported features with their minimum and maximum levels.
    pub features: Vec<(String, i16, i16)>,
}

impl BrokerImage {
    /// Whether it may lead partitions and join ISRs (KIP-841).
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.shutting_down
    }

    /// Host and port of a listener.
    pub fn endpoint(&self, listener: &str) -> Option<(&str, u16)> {
        self.endpoints.iter().find(|(name, ..)| name == listener).map(|(_, host, port)| (host.as_str(), *port))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicImage {
    pub name: String,
    pub id: TopicId,
    /// Its partitions, by index.
    pub partitions: Vec<PartitionImage>,
}

/// Config overrides of one resource, by config name.
pub type Overrides = BTreeMap<String, String>;

/// The state that results from replaying the metadata log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    topics: BTreeMap<TopicId, TopicImage>,
    names: BTreeMap<String, TopicId>,
    replication: Box<ReplicationIndex>,
    loads: BrokerLoads,
    configs: BTreeMap<(ResourceType, String), Overrides>,
    next_producer_id: ProducerId,
    brokers: BTreeMap<NodeId, BrokerImage>,
    last_broker_epoch: i64,
    features: BTreeMap<String, i16>,
    security: Box<SecurityImage>,
    tables: Box<Tables>,
}

impl Image {
    /// Looks up a topic by name.
    pub fn topic(&self, name: &str) -> Option<&TopicImage> {
        self.topics.get(self.names.get(name)?)
    }

    /// Looks up a topic by id.
    #[inline]
    pub fn topic_by_id(&self, id: TopicId) -> Option<&TopicImage> {
        self.topics.get(&id)
    }

    /// All topics, in name order.
    pub fn topics(&self) -> impl Iterator<Item = &TopicImage> {
        self.names.values().filter_map(|id| self.topics.get(id))
    }

    /// Topics in name order, starting at `from` inclusive.
    pub fn topics_from(&self, from: &str) -> impl Iterator<Item = &TopicImage> {
        self.names.range(from.to_owned()..).filter_map(|(_, id)| self.topics.get(id))
    }

    /// The config overrides of a resource, which may be empty.
    pub fn overrides(&self, resource: ResourceType, name: &str) -> &Overrides {
        const NONE: &Overrides = &Overrides::new();
        self.configs.get(&(resource, name.to_owned())).unwrap_or(NONE)
    }

    /// All overrides, by resource.
    pub fn configs(&self) -> impl Iterator<Item = (ResourceType, &str, &Overrides)> {
        self.configs.iter().map(|((resource, name), overrides)| (*resource, name.as_str(), overrides))
    }

    /// Sorted names of the resources of one type that have overrides.
    pub fn configured(&self, resource: ResourceType) -> impl Iterator<Item = &str> {
        let from = self.configs.range((resource, String::new())..);
        from.take_while(move |((kind, _), _)| *kind == resource).map(|((_, name), _)| name.as_str())
    }

    pub fn acls(&self) -> &Acls {
        &self.security.acls
    }

    pub fn quotas(&self) -> &QuotaConfigs {
        &self.security.quotas
    }

    /// Looks up a user's credential for a SCRAM mechanism.
    pub fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        self.security.credentials.get(&(user.to_owned(), mechanism)).cloned()
    }

    /// Whether a user has a credential for any SCRAM mechanism.
    pub fn has_scram_user(&self, user: &str) -> bool {
        let has = |mechanism: Mechanism| self.security.credentials.contains_key(&(user.to_owned(), mechanism));
        super::SCRAM_MECHANISMS.into_iter().any(|(_, mechanism)| has(mechanism))
    }

    pub fn credential_forms(&self) -> &CredentialForms {
        &self.security.credential_forms
    }

    /// The user of each SCRAM credential, sorted. A user with both mechanisms appears twice.
    pub fn scram_users(&self) -> impl Iterator<Item = &str> {
        self.security.credentials.keys().map(|(user, _)| user.as_str())
    }

    /// The number of stored ACLs, quotas, SCRAM credentials and markers of initial users.
    pub fn security_entries(&self) -> usize {
        self.security.entries
    }

    pub(super) fn security(&self) -> &SecurityImage {
        &self.security
    }

    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    /// The first unallocated producer id.
    pub fn next_producer_id(&self) -> ProducerId {
        self.next_producer_id
    }

    /// Looks up a registered broker, whether fenced or not.
    pub fn broker(&self, id: NodeId) -> Option<&BrokerImage> {
        self.brokers.get(&id)
    }

    /// All registered brokers, in id order.
    pub fn brokers(&self) -> impl Iterator<Item = &BrokerImage> {
        self.brokers.values()
    }

    /// The highest broker epoch assigned so far, or 0.
    pub fn last_broker_epoch(&self) -> i64 {
        self.last_broker_epoch
    }

    /// The explicitly set level of a feature, if any.
    pub fn feature_level(&self, name: &str) -> Option<i16> {
        self.features.get(name).copied()
    }

    /// All explicitly set feature levels.
    pub(crate) fn feature_levels(&self) -> impl Iterator<Item = (&str, i16)> {
        self.features.iter().map(|(name, level)| (name.as_str(), *level))
    }

    pub fn partition(&self, topic: TopicId, partition: Partition) -> Option<&PartitionImage> {
        self.topics.get(&topic)?.partitions.get(usize::try_from(partition).ok()?)
    }

    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    pub fn replication(&self) -> &ReplicationIndex {
        &self.replication
    }

    pub(crate) fn loads(&self) -> &BrokerLoads {
        &self.loads
    }

    pub(crate) fn has_topic_with_prefix(&self, prefix: &str) -> bool {
        self.names.range(prefix.to_owned()..).next().is_some_and(|(name, _)| name.starts_with(prefix))
    }

    /// Applies one record. Records for deleted topics are ignored.
    pub fn apply(&mut self, record: &MetadataRecord) {
        match record {
            MetadataRecord::Topic(r) => {
                let topic = TopicImage { name: r.name.to_string(), id: r.topic_id, partitions: Vec::new() };
                // Drop any configs that were set for an earlier topic of this name after its deletion.
                self.configs.remove(&(ResourceType::Topic, topic.name.clone()));
                self.names.insert(topic.name.clone(), topic.id);
                if let Some(old) = self.topics.insert(topic.id, topic) {
                    self.replication.remove_topic(old.id, &old.partitions);
                    old.partitions.iter().for_each(|partition| self.loads.remove(&partition.replicas));
                }
            }
            MetadataRecord::Partition(r) => self.replay_partition(r),
            MetadataRecord::PartitionChange(r) => self.replay_change(r),
            MetadataRecord::RemoveTopic(r) => {
                if let Some(topic) = self.topics.remove(&r.topic_id) {
                    self.names.remove(&topic.name);
                    self.tables.topic_usage.forget(&topic.id);
                    self.tables.handovers.forget(&topic.id);
                    self.tables.commit_sets.forget(&topic.id);
                    self.replication.remove_topic(topic.id, &topic.partitions);
                    topic.partitions.iter().for_each(|partition| self.loads.remove(&partition.replicas));
                    self.configs.remove(&(ResourceType::Topic, topic.name));
                }
            }
            MetadataRecord::Security(change) => self.security.apply(change),
            MetadataRecord::Table(r) => self.tables.apply(r),
            MetadataRecord::Config(r) => {
                let Some(resource) = ResourceType::from_code(r.resource_type) else { return };
                let key = (resource, r.resource_name.to_string());
                if resource == ResourceType::Topic
                    && r.name == declared!(Topic, "min.insync.replicas")
                    && let Some(topic) = self.names.get(&key.1).and_then(|id| self.topics.get(id))
                {
                    let min_isr = r.value.as_ref().and_then(|value| value.trim().parse().ok());
                    self.replication.set_min_isr(topic.id, &topic.partitions, min_isr);
                }
                match &r.value {
                    Some(value) => {
                        self.configs.entry(key).or_default().insert(r.name.to_string(), value.to_string());
                    }
                    None => {
                        if let Some(overrides) = self.configs.get_mut(&key) {
                            overrides.remove(r.name.as_ref());
                            if overrides.is_empty() {
                                self.configs.remove(&key);
                            }
                        }
                    }
                }
            }
            MetadataRecord::FeatureLevel(r) => {
                self.features.insert(r.name.to_string(), r.feature_level);
            }
            MetadataRecord::ProducerIds(r) => self.next_producer_id = r.next_producer_id,
            MetadataRecord::RegisterBroker(r) => {
                let endpoints = r.end_points.iter().map(|e| (e.name.to_string(), e.host.to_string(), e.port)).collect();
                let feature =
                    |f: &BrokerFeature<'_>| (f.name.to_string(), f.min_supported_version, f.max_supported_version);
                let features = r.features.iter().map(feature).collect();
                let broker = BrokerImage {
                    id: r.broker_id,
                    epoch: r.broker_epoch,
                    incarnation: r.incarnation_id,
                    endpoints,
                    rack: r.rack.as_deref().map(str::to_owned),
                    fenced: r.fenced,
                    shutting_down: r.in_controlled_shutdown,
                    log_dirs: r.log_dirs.clone(),
                    features,
                };
                // This needs no record, so it also holds if the controller is of that broker's release.
                if !r.features.iter().any(|feature| feature.name == USAGE_FEATURE) {
                    self.tables.topic_usage = Default::default();
                }
                // Such a broker commits without regard to the sets, so they could mislead an election after its upgrade.
                if !r.features.iter().any(|feature| feature.name == COMMIT_SETS_FEATURE) {
                    self.tables.commit_sets = Default::default();
                }
                self.last_broker_epoch = self.last_broker_epoch.max(r.broker_epoch);
                self.brokers.insert(r.broker_id, broker);
            }
            MetadataRecord::UnregisterBroker(r) => {
                self.last_broker_epoch = self.last_broker_epoch.max(r.broker_epoch);
                if self.brokers.get(&r.broker_id).is_some_and(|broker| broker.epoch == r.broker_epoch) {
                    self.brokers.remove(&r.broker_id);
                }
            }
            MetadataRecord::BrokerChange(r) => {
                let Some(broker) = self.brokers.get_mut(&r.broker_id) else { return };
                if broker.epoch != r.broker_epoch {
                    return;
                }
                match r.fenced {
                    0 => {}
                    change => broker.fenced = change > 0,
                }
                if r.in_controlled_shutdown > 0 {
                    broker.shutting_down = true;
                }
                if !r.log_dirs.is_empty() {
                    broker.log_dirs.clone_from(&r.log_dirs);
                }
            }
            MetadataRecord::ClearElr(r) => {
                let named = |topic: &&mut TopicImage| r.topic_name.is_empty() || topic.name == r.topic_name;
                for topic in self.topics.values_mut().filter(named) {
                    // Leaderless partitions keep their ELR: nothing was acknowledged since, so its members may hold the
                    // only full copies.
                    for partition in topic.partitions.iter_mut().filter(|partition| partition.leader != NO_LEADER) {
                        partition.elr.clear();
                        partition.last_known_elr.clear();
                    }
                }
            }
        }
    }

    fn replay_partition(&mut self, r: &PartitionRecord) {
        let Some(topic) = self.topics.get_mut(&r.topic_id) else { return };
        let partition = PartitionImage {
            leader: r.leader,
            leader_epoch: r.leader_epoch,
            partition_epoch: r.partition_epoch,
            replicas: r.replicas.clone(),
            directories: r.directories.clone(),
            isr: r.isr.clone(),
            elr: r.eligible_leader_replicas.clone().unwrap_or_default(),
            last_known_elr: r.last_known_elr.clone().unwrap_or_default(),
            adding: r.adding_replicas.clone(),
            removing: r.removing_replicas.clone(),
            recovering: r.leader_recovery_state > 0,
        };
        // Partition records are written in index order.
        if r.partition_id as usize == topic.partitions.len() {
            self.replication.add_partition(r.topic_id, factor_of(&partition));
            self.loads.add(&partition.replicas);
            topic.partitions.push(partition);
        } else if let Some(known) = topic.partitions.get_mut(r.partition_id as usize) {
            self.replication.change_factor(r.topic_id, factor_of(known), factor_of(&partition));
            self.loads.remove(&known.replicas);
            self.loads.add(&partition.replicas);
            *known = partition;
        }
    }

    fn replay_change(&mut self, r: &PartitionChangeRecord) {
        let Some(topic) = self.topics.get_mut(&r.topic_id) else { return };
        let Some(partition) = topic.partitions.get_mut(r.partition_id as usize) else { return };
        let old_factor = factor_of(partition);
        if let Some(replicas) = &r.replicas {
            self.loads.remove(&partition.replicas);
            self.loads.add(replicas);
        }
        partition.replay(r);
        self.replication.change_factor(r.topic_id, old_factor, factor_of(partition));
    }
}
