//! Applies metadata changes to the local replicas: opens and deletes logs, assigns roles, and updates topic settings.

use super::log_dirs::{LogLocation, offline_dir_error};
use super::partition::{effective_min_isr, partition_of};
use super::state::Transition;
use super::{HostedReplica, ReplicaManager, State, damage, mirrored, tiered};
use crate::broker::context::{Cx, Event};
use crate::broker::purgatory::PartitionStatus;
use kq_base::event::{LogName, Opened};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, LogId, NodeId, Partition, TopicId};
use kq_config::remote::TopicRemoteSettings;
use kq_log::removal::{FormerReplica, Removal, Retention};
use kq_meta::Image;
use kq_meta::mirror::State as MirrorState;
use kq_replica::{Assignment, Durability, Follower, Leader, Moved};
use kq_step::Effect;

/// Whether this node leads a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShouldLead {
    Yes,
    /// The image names this node, but it must wait for a new leader epoch: a previous incarnation may have led in this
    /// one and lost data, or the replica is damaged.
    AfterEpochBump,
    /// The image names this node, but it must first compare its log with the remote store.
    AfterRemoteCheck,
    /// Another node is the leader, or there is none.
    No,
}

impl ReplicaManager {
    /// Reconciles a partition with the image: adds the local replica, changes its role, or removes it.
    pub(crate) fn reconcile_partition(
        &mut self,
        cx: &mut Cx<'_, '_>,
        id: TopicId,
        partition: Partition,
    ) -> Option<LogId> {
        let is_assigned = cx.image.partition(id, partition)?.replicas.contains(&cx.node);
        match (self.replicas.find(id, partition), is_assigned) {
            (Some(log), true) => {
                self.review_missing_log(cx, log);
                self.update_sole_replica(cx, log);
                self.change_role(cx, log);
                // The recorded directory may predate a later move.
                self.dirs.queue_assignment(log);
            }
            // Records replayed before this process registered may be outdated: a later one may assign the replica back.
            (Some(log), false) if self.startup.is_registered() => {
                self.remove_replica(cx, log, ErrorCode::NotLeaderOrFollower)
            }
            (Some(_), false) => {}
            (None, true) => return self.add_replica(cx, id, partition),
            (None, false) => {}
        }
        None
    }

    /// Adds a local replica if the image assigns one to this node. Returns the log it starts to open.
    fn add_replica(&mut self, cx: &mut Cx<'_, '_>, id: TopicId, partition: Partition) -> Option<LogId> {
        let topic = cx.image.topic_by_id(id)?;
        let index = usize::try_from(partition).ok()?;
        let known = topic.partitions.get(index).filter(|known| known.replicas.contains(&cx.node))?;
        // Only leader epochs after this process's registration belong to this incarnation.
        let lead_after = if self.startup.is_registered() { -1 } else { known.leader_epoch };
        let name = LogName { topic: topic.name.clone(), topic_id: id, partition };
        let settings = cx.state.topic_settings(&topic.name);
        let generation = self.replicas.next_generation();
        let location = self.dirs.locate(known.directory(cx.node));
        let mut hosted = HostedReplica::new(name.clone(), generation, settings, lead_after);
        hosted.remote.settings = hosted.settings.remote;
        hosted.is_sole_replica = known.replication_factor() == 1;
        let config = hosted.log_config(cx.settings.producer_id_expiration_ms);
        hosted.integrity = self.initial_integrity(cx, known, location);
        let must_exist = hosted.integrity.must_exist();
        if known.isr.contains(&cx.node) {
            hosted.in_sync_epoch = known.leader_epoch;
        }
        hosted.mirror_state = cx.image.mirror_state(&topic.name);
        hosted.producer_gaps.set_rejected(self.rejections.take_unhosted(cx.now, &name));
        let log = self.replicas.insert(hosted);
        self.traffic.add_topic(id);
        let dir = match location {
            LogLocation::In(dir) => Some(dir),
            LogLocation::Anywhere => None,
            LogLocation::Offline => {
                let transition = self.replicas.take_offline(cx, log, offline_dir_error());
                self.on_transition(cx, log, transition);
                return None;
            }
        };
        self.startup.open_requested();
        cx.out.push(Effect::Open { log, generation, name, dir, config, replay: false, must_exist });
        Some(log)
    }

    /// Tells storage when a log becomes its partition's only one, or ceases to be.
    fn update_sole_replica(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        let hosted = self.replicas.expect_mut(log);
        let is_sole = partition_of(cx.state, hosted).is_some_and(|known| known.replication_factor() == 1);
        if std::mem::replace(&mut hosted.is_sole_replica, is_sole) == is_sole {
            return;
        }
        if hosted.open_replica().is_some() {
            cx.out.push(Effect::Configure { log, config: hosted.log_config(cx.settings.producer_id_expiration_ms) });
        } else {
            hosted.defer_reconfiguration();
        }
    }

    /// Removes replicas that are not assigned to this node, once the image has reached this process's registration.
    pub(crate) fn remove_unassigned_replicas(&mut self, cx: &mut Cx<'_, '_>) {
        let is_current = |hosted: &HostedReplica| {
            let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
            known.is_some_and(|known| known.replicas.contains(&cx.node))
        };
        let others: Vec<LogId> = self.replicas.select(|hosted| !is_current(hosted));
        others.into_iter().for_each(|log| self.remove_replica(cx, log, ErrorCode::NotLeaderOrFollower));
    }

    /// Removes a local replica and its files, after reassignment or topic deletion.
    fn remove_replica(&mut self, cx: &mut Cx<'_, '_>, log: LogId, code: ErrorCode) {
        let hosted = self.replicas.expect(log);
        let id = hosted.name.topic_id;
        let last_epoch = hosted.open_replica().map_or(-1, |(_, epochs)| epochs.latest());
        let replica = FormerReplica {
            topic: id,
            partition: hosted.name.partition,
            node: cx.node,
            verified_epoch: hosted.in_sync_epoch.max(last_epoch),
            has_older_records: hosted.has_older_records(),
            start: hosted.log_start().map_or(0, |start| start.offset()),
        };
        let removal = Removal::of_replica(cx.image, replica).expect("the replica is no longer assigned");
        let was_opening = matches!(hosted.state, State::Opening);
        self.replicas.fail_waiters(cx, log, code);

        self.flow.close(cx.state, self.replicas.expect_mut(log));
        self.commit_sets.schedule_review(log);
        let mut removed = self.replicas.remove(log);
        self.resignations.forget(log);

        self.on_role_changed(cx, log);
        removed.waiters.open_ended(cx, PartitionStatus::Failed(code));
        cx.out.push(Effect::Delete { log, removal });
        if was_opening {
            self.startup.open_ended(cx);
        }
    }

    pub(crate) fn remove_topic_replicas(&mut self, cx: &mut Cx<'_, '_>, id: TopicId) {
        self.traffic.remove_topic(id);
        for log in Vec::from_iter(self.replicas.of_topic(id)) {
            self.remove_replica(cx, log, ErrorCode::UnknownTopicOrPartition);
        }
        self.replicas.forget_topic(id);
    }

    /// Opens the logs listed in the metadata at startup.
    pub(crate) fn open_logs(&mut self, cx: &mut Cx<'_, '_>) {
        self.startup.begin_opens();
        for (id, partition) in all_partitions(cx.image) {
            self.add_replica(cx, id, partition);
        }
        self.startup.open_ended(cx);
    }

    /// After a metadata snapshot is installed: makes deposed leaders step down. This comes before the new configs,
    /// which might let them commit records that only they have.
    pub(crate) fn resign_lost_leaderships(&mut self, cx: &mut Cx<'_, '_>) {
        let leads = |hosted: &HostedReplica| {
            let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
            known.is_some_and(|known| known.leader == cx.node)
        };
        let former_leaders = self.replicas.all_hosted().filter(|(_, hosted)| hosted.leader().is_ok() && !leads(hosted));
        let former_leaders: Vec<_> =
            former_leaders.map(|(_, hosted)| (hosted.name.topic_id, hosted.name.partition)).collect();
        for (id, partition) in former_leaders {
            self.reconcile_partition(cx, id, partition);
        }
    }

    pub(crate) fn reconcile_all(&mut self, cx: &mut Cx<'_, '_>) {
        for (id, partition) in all_partitions(cx.image) {
            self.reconcile_partition(cx, id, partition);
        }
        cx.image.topics().for_each(|topic| self.update_mirror_state(cx, &topic.name));
    }

    /// Handles a change in broker registrations. Until this process's own registration appears, leader epochs may
    /// belong to a previous incarnation. Returns whether it has just appeared.
    pub(crate) fn brokers_changed(&mut self, cx: &mut Cx<'_, '_>, has_crashed: bool) -> bool {
        self.proposals.check_all(&self.replicas);
        self.commit_sets.schedule_all_reviews(cx.state, &self.replicas);
        let has_appeared = cx.state.is_registered() && !self.startup.is_registered();
        if has_appeared {
            self.startup.registration_replayed(cx, &mut self.replicas, has_crashed);
            self.replicas.logs().into_iter().for_each(|log| self.review_missing_log(cx, log));
        }
        has_appeared
    }

    /// Makes a newly opened log a leader or follower according to the current image.
    pub(super) fn take_role(&mut self, cx: &mut Cx<'_, '_>, log: LogId, mut opened: Opened) {
        self.losses.accept_if_elected(cx, log, self.replicas.expect_mut(log));
        opened.producers.mark_all_active(cx.now);
        self.flow.close(cx.state, self.replicas.expect_mut(log));
        let hosted = self.replicas.expect(log);
        assert!(matches!(hosted.state, State::Opening), "a log is closed before it is opened again");
        let commit_set = self.commit_sets.of(cx.state, log, hosted);
        let generation = hosted.generation();
        let durability = hosted.durability();
        let at_close = hosted.high_watermark_at_close();
        let known = if at_close >= 0 { at_close } else { opened.high_watermark };
        let (assignment, leader, leads) = role_of(cx, hosted);
        let epoch = assignment.leader_epoch;
        let backoff_until = hosted.backoff_until;
        let log_epoch = opened.epochs.last().map_or(-1, |(epoch, _)| *epoch);
        let leads = if is_replaying_before(cx, epoch, log_epoch) { ShouldLead::No } else { leads };
        let is_held = self.replicas.expect_mut(log).hold_for_remote_store(cx, leads == ShouldLead::Yes);
        let state = match if is_held { ShouldLead::AfterRemoteCheck } else { leads } {
            ShouldLead::Yes => {
                // With a single replica, everything in the log after recovery is committed.
                let high_watermark = if assignment.replicas.len() == 1 { opened.end } else { known };
                let replica = Follower::new(log, generation, epoch, leader, opened, high_watermark, durability);
                State::Leading(Box::new(Leader::lead(cx.now, replica, &assignment, commit_set)))
            }
            ShouldLead::No | ShouldLead::AfterEpochBump | ShouldLead::AfterRemoteCheck => {
                let mut follower = Follower::new(log, generation, epoch, leader, opened, known, durability);
                if backoff_until > cx.now {
                    follower.pause_until(backoff_until);
                    self.replicas.back_off(log, backoff_until);
                }
                State::Following(Box::new(follower))
            }
        };
        self.replicas.expect_mut(log).finish_open(state);
        self.on_role_changed(cx, log);
        self.proposals.check([log]);
        self.forget_source_if_promoted(cx, log, None);
    }

    /// Updates a log's role after its partition changes in the image.
    pub(super) fn change_role(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.losses.accept_if_elected(cx, log, self.replicas.expect_mut(log));
        let hosted = self.replicas.expect(log);
        let (assignment, leader, leads) = role_of(cx, hosted);
        let epoch = assignment.leader_epoch;
        let registered = self.startup.is_registered();
        let earlier = hosted.role_epoch();
        let commit_set = self.commit_sets.of(cx.state, log, hosted);
        let hosted = self.replicas.expect_mut(log);
        if assignment.isr.contains(&cx.node) {
            hosted.in_sync_epoch = epoch;
        }
        let leads = if registered || matches!(hosted.state, State::Leading(_)) || Flaw::OldEpochResumed.is_planted() {
            leads
        } else {
            // The epoch may belong to a previous incarnation of this node.
            hosted.lead_only_after(epoch);
            if assignment.replicas.len() > 1 && leads == ShouldLead::Yes { ShouldLead::AfterEpochBump } else { leads }
        };
        let is_held = hosted.hold_for_remote_store(cx, leads == ShouldLead::Yes);
        let leads = if is_held { ShouldLead::AfterRemoteCheck } else { leads };
        let stays = matches!(&hosted.state, State::Leading(known) if known.epoch == epoch) && leads != ShouldLead::No;
        let former_epoch = match &hosted.state {
            State::Leading(known) => known.epoch,
            State::Following(known) => known.epoch,
            State::Opening | State::Offline(_) => epoch,
        };
        if former_epoch != epoch {
            cx.emit(Event::ReplicaChanged(log));
        }
        match &mut hosted.state {
            State::Leading(known) if leads == ShouldLead::Yes || stays => {
                known.set_commit_set(commit_set);
                let moved = known.assigned(cx.now, &assignment);
                self.on_role_changed(cx, log);
                // Pending ISR proposals are void, and a follower waiting to join will not send its position again.
                self.proposals.check([log]);
                self.on_leader_progress(cx, log, moved);
            }
            State::Leading(_) => {
                hosted.step_down(epoch, leader);
                self.on_transition(cx, log, Transition::Interrupted(ErrorCode::NotLeaderOrFollower));
            }
            State::Following(known)
                if leads == ShouldLead::Yes
                    && epoch > known.epoch
                    && !is_replaying_before(cx, epoch, known.epochs().latest()) =>
            {
                hosted.become_leader(cx.now, &assignment, commit_set);
                self.on_role_changed(cx, log);
                cx.emit(Event::LeaderReady(log));
            }
            State::Following(known) => {
                known.follow(epoch, leader);
                self.on_role_changed(cx, log);
            }
            // The role is assigned once the log is open.
            State::Opening | State::Offline(_) => {}
        }
        self.forget_source_if_promoted(cx, log, earlier);
        self.startup.update_completeness(cx, self.replicas.expect_mut(log));
        self.update_damage_state(cx, log);
    }

    /// Lets a leader serve whose log has been compared with the remote store.
    pub(crate) fn release_leader(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if tiered::end_hold(&mut self.replicas, log) {
            self.change_role(cx, log);
        }
    }

    /// Applies a change of a topic's mirror state. A promotion changes the leader epochs first.
    pub(crate) fn update_mirror_state(&mut self, cx: &mut Cx<'_, '_>, topic: &str) {
        let logs =
            cx.image.topic(topic).map(|topic| Vec::from_iter(self.replicas.of_topic(topic.id))).unwrap_or_default();
        let state = cx.image.mirror_state(topic);
        for log in logs {
            let earlier = std::mem::replace(&mut self.replicas.expect_mut(log).mirror_state, state);
            mirrored::set_source_start(&mut self.replicas, log, 0);
            if state.is_none() && earlier.is_some_and(|earlier| earlier >= MirrorState::Mirroring) {
                self.forget_source_if_promoted(cx, log, None);
            }
        }
    }

    /// `earlier` is the leader epoch of the replica's previous role.
    fn forget_source_if_promoted(&mut self, cx: &mut Cx<'_, '_>, log: LogId, earlier: Option<Epoch>) {
        if mirrored::forget_source_if_promoted(cx, log, self.replicas.expect_mut(log), earlier) {
            self.abort_mirrored_transactions(cx, log, usize::MAX);
        }
    }

    /// Applies a topic's changed settings to its replicas.
    pub(crate) fn reconfigure(&mut self, cx: &mut Cx<'_, '_>, topic: &str) {
        // Settings may precede their topic in the metadata log, or outlast it.
        let Some(id) = cx.image.topic(topic).map(|topic| topic.id) else { return };
        let settings = cx.state.topic_settings(topic);
        let registered = self.startup.is_registered();
        for log in Vec::from_iter(self.replicas.of_topic(id)) {
            let hosted = self.replicas.expect_mut(log);
            let min_isr = effective_min_isr(&settings, cx.image.partition(id, hosted.name.partition));
            if hosted.settings == settings {
                continue;
            }
            let old = Retention::of(&hosted.settings);
            let new = Retention::of(&settings);
            if new.is_shorter_than(old) {
                hosted.remote.shortest_retention = Some(new.shortest(hosted.remote.shortest_retention));
            }
            hosted.settings = settings.clone();
            self.reconfigure_remote(cx, log, settings.remote);
            self.commit_sets.schedule_review(log);
            let hosted = self.replicas.expect_mut(log);
            let durability = hosted.durability();
            // Under the new settings the controller considers the replica complete, although it crashed under weaker
            // ones.
            let lost_tail = hosted.integrity.may_have_lost_tail() && !registered && durability == Durability::Disk;
            if lost_tail && !matches!(hosted.state, State::Leading(_)) {
                hosted.integrity.damage_found();
                self.update_damage_state(cx, log);
            }
            self.cleanups.watch(cx, log, self.replicas.expect(log));
            let hosted = self.replicas.expect_mut(log);
            cx.out.push(Effect::Configure { log, config: hosted.log_config(cx.settings.producer_id_expiration_ms) });
            let generation = hosted.generation();
            match &mut hosted.state {
                State::Leading(leader) => {
                    let high_watermark = leader.set_min_isr(min_isr).high_watermark;
                    let moved = leader.set_durability(durability);
                    let high_watermark = high_watermark || moved.high_watermark;
                    self.on_leader_progress(cx, log, Moved { high_watermark, ..moved });
                }
                State::Following(follower) => {
                    let moved = follower.set_durability(durability);
                    if moved.sync {
                        cx.out.push(Effect::Sync { log, generation });
                    }
                    if moved.high_watermark {
                        cx.emit(Event::FollowerCommitted(log));
                    }
                }
                // The new config is sent to storage once the log is open.
                State::Opening | State::Offline(_) => hosted.defer_reconfiguration(),
            }
            self.flush_timers.watch(log, self.replicas.expect(log));
        }
    }

    fn reconfigure_remote(&mut self, cx: &mut Cx<'_, '_>, log: LogId, settings: TopicRemoteSettings) {
        let remote = &mut self.replicas.expect_mut(log).remote;
        let was_used = std::mem::replace(&mut remote.settings, settings) != TopicRemoteSettings::default();
        if remote.is_held && !settings.is_tiered {
            self.release_leader(cx, log);
        }
        tiered::update_role(cx, &mut self.replicas, log);
        if was_used {
            cx.emit(Event::RemoteRoleChanged(log));
        }
    }
}

/// Whether replayed metadata has yet to reach the last leader epoch of a log. The partition may have had one replica in
/// `epoch`, and a sole leader would commit the whole log.
fn is_replaying_before(cx: &Cx<'_, '_>, epoch: Epoch, log_epoch: Epoch) -> bool {
    epoch < log_epoch && !cx.state.is_registered() && cx.settings.has_peers()
}

/// The partition's assignment and leader according to the image, and whether this node should lead.
fn role_of(cx: &Cx<'_, '_>, hosted: &HostedReplica) -> (Assignment, NodeId, ShouldLead) {
    let node = cx.node;
    let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition);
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
        proposed: hosted.interrupted_proposal().cloned(),
    };
    // A sole replica cannot diverge from any other.
    let is_intact = !hosted.integrity.is_damaged() || !damage::has_other_eligible_replica(cx, known);
    let is_new_epoch = hosted.may_lead_in(known.leader_epoch) || Flaw::OldEpochResumed.is_planted();
    let may_lead = hosted.integrity.loss().is_none() && (known.replicas.len() == 1 || (is_new_epoch && is_intact));
    let leads = match (known.leader == node, may_lead) {
        (true, true) => ShouldLead::Yes,
        (true, false) => ShouldLead::AfterEpochBump,
        (false, _) => ShouldLead::No,
    };
    (assignment, known.leader, leads)
}

fn all_partitions(image: &Image) -> impl Iterator<Item = (TopicId, Partition)> {
    image.topics().flat_map(|topic| (0..topic.partitions.len()).map(|index| (topic.id, index as Partition)))
}
