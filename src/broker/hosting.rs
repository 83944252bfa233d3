//! Applies committed metadata records to this node: opens and deletes logs, assigns leader and follower roles, and
//! updates settings.

use super::damage::Damage;
use super::dirs::{LogLocation, offline_dir_error};
use super::{Broker, HostedPartition, StartupState, State, partition};
use crate::config::{BrokerSettings, TopicSettings};
use crate::error::ErrorCode;
use crate::event::{Effect, Level, LogName, Opened};
use crate::flaw::Flaw;
use crate::meta::{PartitionImage, ResourceType, record::Record};
use crate::purgatory::PartitionStatus;
use crate::replica::{Assignment, Durability, Follower, Leader, Moved};
use crate::types::{LogId, Millis, NodeId, Partition, TopicId};
use std::sync::Arc;

/// The effective `min.insync.replicas` of a partition.
pub(super) fn effective_min_isr(settings: &TopicSettings, partition: Option<&PartitionImage>) -> usize {
    let min_isr = usize::try_from(settings.min_insync_replicas).unwrap_or(1);
    partition.map_or(min_isr, |known| known.effective_min_isr(min_isr))
}

/// Whether this node leads a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShouldLead {
    Yes,
    /// The image names this node, but it must wait for a new leader epoch: a previous incarnation may have led in this
    /// one and lost data, or the replica is damaged.
    AfterEpochBump,
    /// Another node is the leader, or there is none.
    No,
}

impl Broker {
    /// Applies one committed record. Returns the log it starts to open, if any.
    pub(super) fn apply_record(&mut self, record: &Record, out: &mut Vec<Effect<'_>>) -> Option<LogId> {
        let gone = match record {
            Record::RemoveTopic(r) => self.image.topic_by_id(r.topic_id).map(|topic| (topic.name.clone(), topic.id)),
            _ => None,
        };
        self.image.replay(record);
        if let Record::RemoveTopic(r) = record {
            self.remove_topic_replicas(r.topic_id, out);
        }
        if matches!(record, Record::Topic(_) | Record::Partition(_) | Record::RemoveTopic(_)) {
            self.groups.topics_version += 1;
        }
        if let Some((topic, id)) = gone {
            self.delete_topic_offsets(&topic, id, out);
        }
        match record {
            Record::RegisterBroker(_) | Record::UnregisterBroker(_) | Record::BrokerChange(_) => {
                let registered = self.replication.registered;
                self.brokers_changed();
                if self.replication.registered && !registered {
                    self.remove_unassigned_replicas(out);
                }
                None
            }
            Record::Partition(r) => self.reconcile_partition(r.topic_id, r.partition_id, out),
            Record::PartitionChange(r) => self.reconcile_partition(r.topic_id, r.partition_id, out),
            _ => None,
        }
    }

    /// Reconciles a partition with the image: adds the local replica, changes its role, or removes it.
    pub(super) fn reconcile_partition(
        &mut self,
        id: TopicId,
        partition: Partition,
        out: &mut Vec<Effect<'_>>,
    ) -> Option<LogId> {
        let here = self.image.partition(id, partition)?.replicas.contains(&self.node);
        match (self.log_of(id, partition), here) {
            (Ok(log), true) => {
                let has_others =
                    self.image.partition(id, partition).is_some_and(|known| known.replication_factor() > 1);
                if let Some(hosted) = self.hosted_mut(log).filter(|hosted| hosted.must_exist && has_others) {
                    // Other replicas exist, so the log may be recreated empty.
                    hosted.must_exist = false;
                    if matches!(hosted.state, State::Offline(_)) {
                        self.reopen_offline_log(log, out);
                    }
                }
                self.change_role(log, out);
                // The recorded directory may predate a later move.
                self.queue_dir_assignment(log);
            }
            // Records replayed before this process registered may be outdated: a later one may assign the replica back.
            (Ok(log), false) if self.replication.registered => {
                self.remove_replica(log, ErrorCode::NotLeaderOrFollower, out)
            }
            (Ok(_), false) => {}
            (Err(_), true) => return self.add_replica(id, partition, out),
            (Err(_), false) => {}
        }
        None
    }

    /// Adds a local replica if the image assigns one to this node. Returns the log it starts to open.
    pub(super) fn add_replica(
        &mut self,
        id: TopicId,
        partition: Partition,
        out: &mut Vec<Effect<'_>>,
    ) -> Option<LogId> {
        let topic = self.image.topic_by_id(id)?;
        let index = usize::try_from(partition).ok()?;
        let known = topic.partitions.get(index).filter(|known| known.replicas.contains(&self.node))?;
        // Only leader epochs after this process's registration belong to this incarnation.
        let lead_after = if self.replication.registered { -1 } else { known.leader_epoch };
        let name = LogName { topic: topic.name.clone(), topic_id: id, partition };
        let settings = self.topic_settings(&topic.name);
        self.generations += 1;
        let generation = self.generations;
        let log = LogId(self.hosted.len() as u32);
        let home = self.dirs.locate(known.directory(self.node));
        // A crash can leave the recorded directory out of date, so at startup any missing directory may hold the log.
        let last_dirs = self.image.broker(self.node).map_or(&[][..], |broker| &broker.log_dirs);
        let may_be_missing = self.dirs.is_missing(known.directory(self.node))
            || (!self.logs_loaded() && self.dirs.is_any_missing(last_dirs));
        // No other replica has the data.
        let must_exist = known.replication_factor() == 1 && may_be_missing;
        let config = Arc::new(partition::log_config(&settings, self.settings.producer_id_expiration_ms));
        let mut hosted = HostedPartition::new(name.clone(), generation, settings, lead_after);
        hosted.must_exist = must_exist;
        self.pre_leadership_batches.move_to_partition(self.now, &name, &mut hosted.rejected_producers);
        self.hosted.push(Some(Box::new(hosted)));
        let logs = self.by_topic.entry(id).or_default();
        logs.resize(logs.len().max(index + 1), None);
        logs[index] = Some(log);
        let dir = match home {
            LogLocation::In(dir) => Some(dir),
            LogLocation::Anywhere => None,
            LogLocation::Offline => {
                self.take_offline(log, offline_dir_error(), out);
                return None;
            }
        };
        if let StartupState::Logs(left) = &mut self.start {
            *left += 1;
        }
        out.push(Effect::Open { log, generation, name, dir, config, replay: false, must_exist });
        Some(log)
    }

    /// Removes replicas that are not assigned to this node, once the image has reached this process's registration.
    pub(super) fn remove_unassigned_replicas(&mut self, out: &mut Vec<Effect<'_>>) {
        let is_ours = |hosted: &HostedPartition| {
            let known = self.image.partition(hosted.name.topic_id, hosted.name.partition);
            known.is_some_and(|known| known.replicas.contains(&self.node))
        };
        let others: Vec<LogId> = self.all_hosted().filter(|(_, h)| !is_ours(h)).map(|(log, _)| log).collect();
        others.into_iter().for_each(|log| self.remove_replica(log, ErrorCode::NotLeaderOrFollower, out));
    }

    /// Removes a local replica and deletes its files, after reassignment or topic deletion.
    fn remove_replica(&mut self, log: LogId, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
        let Some(hosted) = self.hosted_mut(log) else { return };
        let (id, index) = (hosted.name.topic_id, hosted.name.partition as usize);
        let was_opening = matches!(hosted.state, State::Opening);
        // Woken fetches run again and must not find the log.
        if let Some(place) = self.by_topic.get_mut(&id).and_then(|logs| logs.get_mut(index)) {
            *place = None;
        }
        self.fail_waiters(log, code, out);
        let opening = self.hosted_mut(log).map(|hosted| std::mem::take(&mut hosted.until_open)).unwrap_or_default();
        self.hosted[log.0 as usize] = None;
        self.resignations.forget(log);
        self.update_role_index(log);
        for (token, index) in opening {
            self.complete_part(token, index, PartitionStatus::Failed(code), out);
        }
        out.push(Effect::Delete { log });
        if was_opening {
            self.count_startup_log(self.now, out);
        }
    }

    fn remove_topic_replicas(&mut self, id: TopicId, out: &mut Vec<Effect<'_>>) {
        for log in self.by_topic.remove(&id).unwrap_or_default().into_iter().flatten() {
            self.remove_replica(log, ErrorCode::UnknownTopicOrPartition, out);
        }
    }

    /// Counts one log that startup waits for as opened or failed.
    pub(super) fn count_startup_log(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        let StartupState::Logs(left) = &mut self.start else { return };
        *left = left.saturating_sub(1);
        if *left == 0 {
            self.logs_are_open(now, out);
        }
    }

    /// The partition's assignment and leader according to the image, and whether this node should lead.
    fn role_of(&self, hosted: &HostedPartition) -> (Assignment, NodeId, ShouldLead) {
        let node = self.node;
        let known = self.image.partition(hosted.name.topic_id, hosted.name.partition);
        let min_isr = effective_min_isr(&hosted.settings, known);
        let Some(known) = known else {
            // The topic is being deleted.
            return (Assignment { node, min_isr, ..Assignment::default() }, -1, ShouldLead::No);
        };
        let assignment = Assignment {
            node,
            leader_epoch: known.leader_epoch,
            partition_epoch: known.partition_epoch,
            replicas: known.replicas.clone(),
            isr: known.isr.clone(),
            min_isr,
            proposed: hosted.proposed.clone(),
        };
        // A sole replica cannot diverge from any other.
        let is_whole = hosted.damage == Damage::None || !self.has_other_eligible_replica(known);
        let in_its_epoch = known.leader_epoch > hosted.lead_after || Flaw::OldEpochResumed.is_planted();
        let may_lead = known.replicas.len() == 1 || (in_its_epoch && is_whole);
        let leads = match (known.leader == node, may_lead) {
            (true, true) => ShouldLead::Yes,
            (true, false) => ShouldLead::AfterEpochBump,
            (false, _) => ShouldLead::No,
        };
        (assignment, known.leader, leads)
    }

    /// Makes a newly opened log a leader or follower according to the current image.
    pub(super) fn take_role(&mut self, now: Millis, log: LogId, mut opened: Opened) {
        opened.producers.mark_all_active(now);
        let Some(hosted) = self.hosted(log) else { return };
        let (generation, durability) = (hosted.generation, hosted.durability());
        let known = if hosted.high_watermark >= 0 { hosted.high_watermark } else { opened.high_watermark };
        let (assignment, leader, leads) = self.role_of(hosted);
        let epoch = assignment.leader_epoch;
        let state = match leads {
            ShouldLead::Yes => {
                // With a single replica, everything in the log after recovery is committed.
                let high_watermark = if assignment.replicas.len() == 1 { opened.end } else { known };
                let leader = Leader::new(now, log, generation, &assignment, opened, high_watermark, durability);
                State::Online(Box::new(leader))
            }
            ShouldLead::No | ShouldLead::AfterEpochBump => {
                let rests_until = hosted.backoff_until;
                let mut follower = Follower::new(log, generation, epoch, leader, opened, known, durability);
                if rests_until > now {
                    follower.pause_until(rests_until);
                    self.replication.follow_at.insert((rests_until, log));
                }
                State::Following(Box::new(follower))
            }
        };
        if let Some(hosted) = self.hosted_mut(log) {
            hosted.state = state;
            hosted.proposed = None;
        }
        self.update_role_index(log);
        self.schedule_isr_check(log);
    }

    /// Updates a log's role after its partition changes in the image.
    fn change_role(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let Some(hosted) = self.hosted(log) else { return };
        let (assignment, leader, leads) = self.role_of(hosted);
        let (epoch, registered) = (assignment.leader_epoch, self.replication.registered);
        let Some(hosted) = self.hosted_mut(log) else { return };
        let leads = if registered || matches!(hosted.state, State::Online(_)) || Flaw::OldEpochResumed.is_planted() {
            leads
        } else {
            // The epoch may belong to a previous incarnation of this node.
            hosted.lead_after = hosted.lead_after.max(epoch);
            if assignment.replicas.len() > 1 && leads == ShouldLead::Yes { ShouldLead::AfterEpochBump } else { leads }
        };
        let stays = matches!(&hosted.state, State::Online(known) if known.epoch == epoch) && leads != ShouldLead::No;
        match std::mem::replace(&mut hosted.state, State::Opening) {
            State::Online(mut known) if leads == ShouldLead::Yes || stays => {
                let moved = known.assigned(now, &assignment);
                hosted.state = State::Online(known);
                self.update_role_index(log);
                // Pending ISR proposals are void, and a follower waiting to join will not send its position again.
                self.schedule_isr_check(log);
                self.on_leader_progress(log, moved, out);
            }
            State::Online(known) => {
                hosted.state = State::Following(Box::new(Follower::step_down(*known, epoch, leader)));
                self.update_role_index(log);
                self.fail_waiters(log, ErrorCode::NotLeaderOrFollower, out);
            }
            State::Following(known) if leads == ShouldLead::Yes && epoch > known.epoch => {
                hosted.expire_rejected_producers(now);
                let mut leader = Leader::take_over(now, *known, &assignment);
                leader.expect_first(&std::mem::take(&mut hosted.rejected_producers));
                hosted.state = State::Online(Box::new(leader));
                self.update_role_index(log);
                self.wake_fetches(log, out);
                self.group_log_opened(log, out);
            }
            State::Following(mut known) => {
                known.follow(epoch, leader);
                hosted.state = State::Following(known);
                self.update_role_index(log);
            }
            // The role is assigned once the log is open.
            state @ (State::Opening | State::Offline(_)) => hosted.state = state,
        }
        self.update_damage_state(log, out);
    }

    /// A topic's settings: its overrides over the broker's defaults.
    pub fn topic_settings(&self, topic: &str) -> Arc<TopicSettings> {
        let overrides = self.image.overrides(ResourceType::Topic, topic);
        if overrides.is_empty() {
            return Arc::new(self.settings.topic.clone());
        }
        Arc::new(TopicSettings::in_force(&self.settings, overrides))
    }

    pub(super) fn apply_configs(&mut self, records: &[Record], out: &mut Vec<Effect<'_>>) {
        let mut topics: Vec<String> = Vec::new();
        let mut groups: Vec<String> = Vec::new();
        let mut brokers = false;
        for record in records {
            let Record::Config(r) = record else { continue };
            match ResourceType::from_code(r.resource_type) {
                Some(ResourceType::Topic) => topics.push(r.resource_name.to_string()),
                Some(ResourceType::Broker) => brokers = true,
                Some(ResourceType::Group) => groups.push(r.resource_name.to_string()),
                Some(ResourceType::ClientMetrics) | None => {}
            }
        }
        if brokers {
            self.apply_broker_settings(out);
            topics = self.image.topics().map(|topic| topic.name.clone()).collect();
            self.configure_groups();
        }
        for group in groups {
            self.configure_group(&group);
        }
        topics.sort();
        topics.dedup();
        for topic in topics {
            self.reconfigure(&topic, out);
        }
    }

    /// Reapplies all settings from the image.
    pub(super) fn apply_all_configs(&mut self, out: &mut Vec<Effect<'_>>) {
        self.apply_broker_settings(out);
        self.configure_groups();
        let topics: Vec<String> = self.image.topics().map(|topic| topic.name.clone()).collect();
        for topic in topics {
            self.reconfigure(&topic, out);
        }
    }

    /// Applies dynamic broker configs on top of the static ones.
    pub(super) fn apply_broker_settings(&mut self, out: &mut Vec<Effect<'_>>) {
        let cluster = self.image.overrides(ResourceType::Broker, "");
        let own = self.image.overrides(ResourceType::Broker, &self.node.to_string());
        if cluster.is_empty() && own.is_empty() && Arc::ptr_eq(&self.settings, &self.file_settings) {
            return;
        }
        let (settings, refused) = self.file_settings.with_valid_dynamic(cluster, own);
        if let Some(error) = refused {
            let message = format!("a dynamic broker setting is ignored: {error}");
            out.push(Effect::Note { level: Level::Error, message });
        }
        if let Some(settings) = settings {
            let rates = |of: &BrokerSettings| {
                (of.cluster.replica.leader_throttled_rate, of.cluster.replica.follower_throttled_rate)
            };
            if rates(&settings) != rates(&self.settings) {
                // Bytes already replicated are not charged against the old rate.
                (self.replication.leader_throttle, self.replication.follower_throttle) = Default::default();
            }
            self.settings = Arc::new(settings);
            self.controller.set_settings(self.settings.clone());
            self.sessions.set_slots(self.settings.max_incremental_fetch_session_cache_slots.max(0) as usize);
            out.push(Effect::Settings { settings: self.settings.clone() });
        }
    }

    fn reconfigure(&mut self, topic: &str, out: &mut Vec<Effect<'_>>) {
        let Some(id) = self.image.topic(topic).map(|topic| topic.id) else { return };
        let settings = self.topic_settings(topic);
        let config = Arc::new(partition::log_config(&settings, self.settings.producer_id_expiration_ms));
        let registered = self.replication.registered;
        for (index, log) in self.by_topic.get(&id).cloned().unwrap_or_default().into_iter().enumerate() {
            let min_isr = effective_min_isr(&settings, self.image.partition(id, index as Partition));
            let Some((log, hosted)) = log.and_then(|log| Some((log, self.hosted_mut(log)?))) else { continue };
            if hosted.settings == settings {
                continue;
            }
            hosted.settings = settings.clone();
            let durability = hosted.durability();
            // Under the new settings the controller considers the replica complete, although it crashed under weaker
            // ones.
            let lacks = hosted.may_have_lost_tail && !registered && durability == Durability::Disk;
            if lacks && !matches!(hosted.state, State::Online(_)) {
                hosted.damage = Damage::Unreported;
                self.update_damage_state(log, out);
            }
            let Some(hosted) = self.hosted_mut(log) else { continue };
            out.push(Effect::Configure { log, config: config.clone() });
            let generation = hosted.generation;
            match &mut hosted.state {
                State::Online(leader) => {
                    let high_watermark = leader.set_min_isr(min_isr).high_watermark;
                    let moved = leader.set_durability(durability);
                    let high_watermark = high_watermark || moved.high_watermark;
                    self.on_leader_progress(log, Moved { high_watermark, ..moved }, out);
                }
                State::Following(follower) => {
                    let moved = follower.set_durability(durability);
                    if moved.sync {
                        out.push(Effect::Sync { log, generation });
                    }
                    if moved.high_watermark {
                        self.wake_fetches(log, out);
                    }
                }
                // The new config is sent to storage once the log is open.
                State::Opening | State::Offline(_) => hosted.reconfigured = true,
            }
            let flush_at = self.hosted(log).and_then(HostedPartition::flush_deadline);
            self.flush_watch.extend(flush_at.map(|at| (at, log)));
        }
    }
}
