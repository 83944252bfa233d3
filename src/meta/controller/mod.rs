//! The controller: turns commands into metadata records and publishes them once they are committed.
//!
//! `decide` is pure except for seeds and sessions, which replay does not depend on. Only [`Image::apply`] changes the
//! state that decisions are based on. That state includes uncommitted records, so nothing in it is exposed before
//! [`Controller::commit_batch`] returns it, and each reply waits for its records.
//!
//! Only the active controller makes decisions. This is the quorum leader, after [`Controller::activate`]. In-memory
//! state, such as heartbeat times, is reset on every activation.

mod alter;
mod backup;
mod brokers;
mod command;
mod commit_sets;
mod commit_wait;
mod context;
pub(crate) mod cordon;
mod health;
mod observer;

mod dirs;
mod elect;
mod features;
mod guard_rails;
mod handover;
pub(crate) mod heal;
mod history;

mod limits;
mod mirror;
mod mirror_entries;
mod mirror_reversal;
mod mirror_revocations;
pub(crate) mod mirror_settings;
pub(crate) mod mirror_switch;
pub(crate) mod mirror_sync;
mod place;
mod reassignment;
mod replication_policy;

pub(crate) mod restore;
pub(crate) mod security;

mod tables;
mod token_expiry;
mod topic_usage;
mod topics;

#[cfg(test)]
mod tests;

pub use crate::random::splitmix;
pub use command::{
    Command, ConfigChange, Created, DirectoryAssignment, DryRun, Election, FactorChange, FeatureUpdate, Heartbeat,
    IsrChange, LevelChange, LogEnds, MorePartitions, NewTopic, OngoingReassignment, PartitionResult,
    PartitionSelection, PartitionState, Reassignment, Refusal, Registration, Reply,
};
pub(crate) use commit_sets::VoterSupport;
pub use replication_policy::static_config_features;
pub(crate) use replication_policy::{registered_min_isr, selects_page_cache, static_min_isr};
pub use topics::{TOPIC_NAME_BYTES_MAX, TOPIC_PARTITIONS_MAX, check_topic_name};

use super::image::{BrokerImage, Image, ResourceType};
use super::security::InitialCredential;
use super::{InitialFeatures, MetadataRecord, NO_LEADER};
use crate::collections::SmallMap;
use crate::config::key::declared;
use crate::config::{BrokerSettings, TopicSettings};
use crate::error::ErrorCode;
use crate::event::Level;
use crate::flow::Tuning;
use crate::types::{Millis, NodeId, Offset, Uuid};
use brokers::Session;
use command::CommittedBatch;
use context::Context;
use elect::Elections;
use observer::Observer;
use security::Entropy;
use std::sync::Arc;

const MIN_INSYNC_REPLICAS: &str = declared!(Topic, "min.insync.replicas");
const UNCLEAN_LEADER_ELECTION_ENABLE: &str = declared!(Topic, "unclean.leader.election.enable");

/// Number of producer ids in a block allocated to a broker.
pub const PRODUCER_ID_BLOCK: i64 = 1000;
/// Number of producer ids to skip after metadata loss. It exceeds what the lost records can have allocated.
const LOST_PRODUCER_IDS: i64 = 1 << 32;

/// The controller state machine.
#[derive(Debug)]
pub struct Controller {
    node: NodeId,
    settings: Arc<BrokerSettings>,
    state: Image,
    /// Records and replies that have not been proposed to the log yet.
    pending_records: Vec<MetadataRecord>,
    pending_replies: Vec<(u64, Reply)>,
    /// The batch in flight.
    in_flight: Option<InFlightBatch>,
    /// Seed for topic ids.
    seed: [u64; 2],
    /// Seed for breaking ties in replica placement.
    place_seed: u64,
    healer: heal::Healer,
    entropy: Entropy,
    initial_features: InitialFeatures,
    /// Initial users in addition to those of `sasl.scram.initial.users`.
    initial_credentials: Vec<InitialCredential>,
    /// The initial users have not been applied since activation.
    initial_users_due: bool,
    active: bool,
    /// This node was still starting when it became the controller, as after a restart of the whole cluster.
    elected_at_startup: bool,
    /// The time of the last command or tick.
    now: Millis,
    /// In-memory heartbeat state of each broker.
    sessions: SmallMap<NodeId, Session>,
    observer: Observer,
    elections: Elections,
    /// From each broker's last heartbeat.
    stop_offers: SmallMap<NodeId, handover::StopOffers>,
    voter_support: VoterSupport,
    tuning: Tuning,
    /// Number of unclean elections performed by this controller.
    pub unclean_elections: u64,

    /// Time of the next check for expired delegation tokens.
    token_check_at: Option<Millis>,
    log_messages: Vec<(Level, String)>,
}

#[derive(Debug)]
struct InFlightBatch {
    records: Vec<MetadataRecord>,
    replies: Vec<(u64, Reply)>,
    /// When the timers stop, unless the batch is committed first.
    overdue_at: Option<Millis>,
}

impl Controller {
    /// Creates an inactive controller with empty state. `seed` is used to generate topic ids.
    pub fn new(node: NodeId, settings: Arc<BrokerSettings>, seed: [u64; 2]) -> Self {
        Controller {
            node,
            settings,
            now: 0,
            state: Image::default(),
            pending_records: Vec::new(),
            pending_replies: Vec::new(),
            in_flight: None,
            seed,
            place_seed: seed[0].rotate_left(29) ^ seed[1],
            healer: heal::Healer::default(),
            entropy: Entropy::default(),
            initial_features: InitialFeatures::default(),
            initial_credentials: Vec::new(),
            initial_users_due: false,
            active: false,
            elected_at_startup: false,
            sessions: SmallMap::new(),
            observer: Observer::default(),
            elections: Elections::default(),
            stop_offers: SmallMap::new(),
            voter_support: VoterSupport::default(),
            tuning: Tuning::DEFAULT,
            unclean_elections: 0,

            token_check_at: None,
            log_messages: Vec::new(),
        }
    }

    /// Updates the broker settings, which supply the topic defaults.
    pub fn set_settings(&mut self, settings: Arc<BrokerSettings>) {
        if settings.topic.unclean_leader_election_enable && !self.settings.topic.unclean_leader_election_enable {
            // Unclean election was just enabled, so run it immediately.
            self.elections.retry_unclean(0);
        }
        self.settings = settings;
        self.with_healer(|healer, cx| healer.wake(cx, cx.now()));
    }

    pub(crate) fn set_tuning(&mut self, tuning: Tuning) {
        self.tuning = tuning;
    }

    /// Makes this node the active controller, starting from the state committed below `end`. Every broker gets a full
    /// session timeout to find the new controller.
    pub fn activate(&mut self, now: Millis, state: Image, end: Offset) {
        assert!(
            self.in_flight.is_none() && self.pending_records.is_empty(),
            "pending commands must be abandoned before activation"
        );
        self.state = state;
        self.active = true;
        self.begin_sessions(now, end);
        self.observer = Observer::new(self, now);
        let ranks = elect::current_ranks(self, &self.observer);
        self.elections.activate(now, &self.settings, ranks);
        self.with_healer(|healer, cx| healer.reset(cx, now));
        let has_tokens = self.state.tables().delegation_tokens.count() > 0;
        self.token_check_at = (has_tokens || self.settings.tokens.is_some()).then_some(now);
        self.apply_initial_features();
        self.initial_users_due =
            !self.settings.security.initial_users.is_empty() || !self.initial_credentials.is_empty();
        self.apply_initial_users();
        self.create_decoy_key();
    }

    /// Notes whether this node was still starting when it became the controller.
    pub(crate) fn set_elected_at_startup(&mut self, is_starting: bool) {
        self.elected_at_startup = is_starting;
    }

    /// Skips far ahead in the producer id space because allocation records may have been lost. If an id were reused,
    /// partitions would treat the new producer's batches as duplicates.
    pub fn skip_producer_ids(&mut self, node: NodeId) {
        let next = self.state.next_producer_id().saturating_add(LOST_PRODUCER_IDS);
        self.apply(vec![MetadataRecord::producer_ids(node, next)]);
    }

    /// Records the cluster id: the one that the operator has named, or else a random one.
    pub(crate) fn record_cluster_id(&mut self, named: Option<Uuid>) {
        let id = named.unwrap_or_else(|| self.new_id());
        self.apply(vec![MetadataRecord::cluster_id(id)]);
    }

    /// Stops being the active controller. Returns the tokens of the commands that will get no reply.
    pub fn deactivate(&mut self) -> Vec<u64> {
        self.active = false;
        self.initial_users_due = false;
        self.sessions.clear();
        self.stop_offers.clear();
        self.elections = Elections::default();
        self.abandon()
    }

    /// The current state, including uncommitted records. It must not be exposed before it is committed.
    pub fn state(&self) -> &Image {
        &self.state
    }

    /// Whether this node is the active controller.
    pub fn is_active(&self) -> bool {
        self.active
    }

    /// Processes a command. Its reply is returned under `token` with the batch that commits its records.
    pub fn submit(&mut self, now: Millis, token: u64, command: Command) {
        self.now = now;
        let (records, reply) = self.decide(now, command);
        self.apply(records);
        self.apply_initial_users();
        self.create_decoy_key();
        self.pending_replies.push((token, reply));
    }

    /// Expires sessions and runs periodic leader elections.
    pub fn tick(&mut self, now: Millis) {
        if !self.active {
            return;
        }
        self.now = now;
        if self.is_commit_overdue(now) {
            return;
        }
        self.expire_sessions(now);
        self.apply_initial_users();
        self.create_decoy_key();
        if self.elections.take_due_unclean(now) {
            let records = elect::elect_where_unclean_is_allowed(self);
            self.apply(records);
        }
        self.with_healer(|healer, cx| healer.tick(cx, now));
        if self.elections.take_due_preferred(now, &self.settings) {
            let records = elect::elect_preferred_everywhere(self);
            self.apply(records);
        }
    }

    /// When [`Controller::tick`] is due next.
    pub fn deadline(&self) -> Option<Millis> {
        if !self.active || self.is_commit_overdue(self.now) {
            return None;
        }
        [self.session_deadline(), self.elections.deadline(), self.healer.deadline()].into_iter().flatten().min()
    }

    /// Returns the next batch to propose, unless one is in flight. A batch may hold only replies, in which case
    /// [`Controller::commit_batch`] can be called immediately.
    pub(crate) fn next_batch(&mut self) -> Option<&[MetadataRecord]> {
        if self.in_flight.is_some() || (self.pending_records.is_empty() && self.pending_replies.is_empty()) {
            return None;
        }
        let records = std::mem::take(&mut self.pending_records);
        let flight = InFlightBatch { records, replies: std::mem::take(&mut self.pending_replies), overdue_at: None };
        Some(&self.in_flight.insert(flight).records)
    }

    /// Marks the batch in flight as committed. A broker that has replayed the log up to `end` has seen it.
    pub(crate) fn commit_batch(&mut self, end: Offset) -> Option<CommittedBatch> {
        let flight = self.in_flight.take()?;
        for record in &flight.records {
            self.on_record_committed(record, end);
            self.with_healer(|healer, cx| healer.notify(cx, record));
        }
        Some((flight.records, flight.replies))
    }

    /// Discards uncommitted records. Returns the tokens of the commands that will get no reply.
    pub fn abandon(&mut self) -> Vec<u64> {
        self.pending_records.clear();
        let flight = self.in_flight.take().map(|flight| flight.replies).unwrap_or_default();
        flight.into_iter().chain(self.pending_replies.drain(..)).map(|(token, _)| token).collect()
    }

    /// Takes the log messages produced since the last call.
    pub fn take_notes(&mut self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.log_messages)
    }

    fn log(&mut self, level: Level, message: String) {
        self.log_messages.push((level, message));
    }

    fn apply(&mut self, records: Vec<MetadataRecord>) {
        for record in records {
            let history = [self.history_of(&record), self.usage_of(&record)].concat();
            let handover = self.end_of_handover(&record);
            for record in std::iter::once(record).chain(history).chain(handover) {
                self.state.apply(&record);
                self.pending_records.push(record);
            }
        }
    }

    fn decide(&mut self, now: Millis, command: Command) -> (Vec<MetadataRecord>, Reply) {
        match command {
            Command::CreateTopics { topics, dry_run } => self.decide_create(topics, dry_run),
            Command::DeleteTopics(ids) => self.decide_delete(ids),
            Command::CreatePartitions { topics, dry_run } => self.decide_partitions(topics, dry_run),
            Command::SetConfigs(changes) => self.decide_client_configs(now, changes),
            Command::AllocateProducerIds { broker, epoch } => {
                if epoch != -1
                    && let Err(refusal) = self.check_broker_epoch(broker, epoch)
                {
                    return (Vec::new(), Reply::Refused(refusal));
                }
                let first = self.first_free_producer_id();
                let record = MetadataRecord::producer_ids(broker, first + PRODUCER_ID_BLOCK);
                (vec![record], Reply::ProducerIds(first))
            }
            Command::BumpLeaderEpochs(partitions) => {
                let led = partitions.into_iter().filter_map(|(id, index)| {
                    let leader = self.state.partition(id, index)?.leader;
                    (leader != NO_LEADER).then(|| MetadataRecord::new_leader(id, index, leader))
                });
                (led.collect(), Reply::Done)
            }
            Command::RegisterBroker(registration) => self.decide_register(now, registration),
            Command::Heartbeat(heartbeat) => self.decide_heartbeat(now, heartbeat),
            Command::UnregisterBroker(id) => self.decide_unregister(id),
            Command::BrokerGone(id, reason) => {
                self.broker_gone(now, id, reason);
                (Vec::new(), Reply::Done)
            }
            Command::AlterPartition { broker, epoch, parts } => self.decide_alter(broker, epoch, parts),
            Command::AssignDirectories { broker, epoch, replicas } => self.decide_assign(broker, epoch, replicas),
            Command::ElectLeaders { election, partitions } => elect::decide_elect(self, election, partitions),
            Command::Reassign { partitions, factor_change } => self.decide_reassign(partitions, factor_change),
            Command::UpdateFeatures { updates, dry_run } => self.decide_features(updates, dry_run),
            Command::ListReassignments(chosen) => (Vec::new(), Reply::Reassignments(self.ongoing(chosen))),
        }
    }

    fn decide_configs(&mut self, now: Millis, changes: Vec<ConfigChange>) -> (Vec<MetadataRecord>, Reply) {
        let refusal = self.check_config_size(&changes).or_else(|| self.check_flush_change(&changes));
        if let Some(refusal) = refusal.or_else(|| self.check_commit_rule_change(&changes)) {
            return (Vec::new(), Reply::Refused(refusal));
        }
        let new_epochs = self.fence_page_cache_followers(&changes);
        let mut records = Vec::new();
        for ConfigChange { resource, name, values } in changes {
            for (key, value) in values {
                match key.as_str() {
                    // The ELR was computed under the old value (KIP-966). With a lower one, a smaller ISR can
                    // acknowledge records that ELR members lack.
                    MIN_INSYNC_REPLICAS => {
                        let topic = if resource == ResourceType::Topic { name.as_str() } else { "" };
                        let wanted = value.as_deref().and_then(|value| value.trim().parse::<usize>().ok());
                        let falls =
                            wanted.is_none_or(|wanted| wanted < self.replication_policy(topic).min_isr_for(NO_LEADER));
                        records.extend((falls && self.has_elr(topic)).then(|| MetadataRecord::clear_elr(topic)));
                    }
                    UNCLEAN_LEADER_ELECTION_ENABLE => self.elections.retry_unclean(now),
                    _ => {}
                }
                records.push(MetadataRecord::config(resource, &name, key, value));
            }
        }
        records.extend(new_epochs);
        (records, Reply::Done)
    }

    /// Whether a topic (any topic, if the name is empty) has partitions with eligible leader replicas.
    fn has_elr(&self, topic: &str) -> bool {
        let mut topics = self.state.topics().filter(|known| topic.is_empty() || known.name == topic);
        topics.any(|topic| topic.partitions.iter().any(|p| !p.elr.is_empty() || !p.last_known_elr.is_empty()))
    }

    /// Whether a broker may lead and be in sync. While no broker is registered, the local node counts as the only
    /// broker.
    fn is_active_broker(&self, id: NodeId) -> bool {
        match self.state.broker(id) {
            Some(broker) => broker.is_active(),
            None => id == self.node && self.state.brokers().next().is_none(),
        }
    }

    fn is_registered(&self, id: NodeId) -> bool {
        self.state.broker(id).is_some() || self.is_active_broker(id)
    }

    fn check_broker_epoch(&self, id: NodeId, epoch: i64) -> Result<&BrokerImage, Refusal> {
        let stale = |message: String| Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message));
        match self.state.broker(id) {
            Some(broker) if broker.epoch == epoch => Ok(broker),
            Some(broker) => {
                stale(format!("Expected broker epoch {}, but got broker epoch {epoch} instead.", broker.epoch))
            }
            None => stale(format!("No broker registration found for broker id {id}")),
        }
    }

    fn topic_settings(&self, topic: &str) -> TopicSettings {
        let overrides = self.state.overrides(ResourceType::Topic, topic);
        if overrides.is_empty() {
            return self.settings.topic.clone();
        }
        TopicSettings::in_force(&self.settings, overrides)
    }
}
