//! [`Controller`]: passes commands, reports and timers to the decisions and to the parts of its [`ControllerContext`].
//!
//! This folder has the code that may change the context's fields: the inputs in this file, a broker's lifecycle in
//! [`brokers`], and demotions in [`health`].

mod brokers;
mod context;
mod health;

pub use context::ControllerContext;
pub use health::set_demoted;

use super::bootstrap::Bootstrap;
use super::command::{Command, CommittedBatch, Refusal, Reply};
use super::commit_sets;
use super::elect::{self, Elections};
use super::heal::{Healer, HealingStatus};
use super::observer::Observer;
use super::producer_ids::{self, LOST_PRODUCER_IDS};
use super::token_expiry::TokenExpiry;
use super::voter_support::QuorumSupport;
use super::{alter, configs, dirs, features, handover, history, reassignment, security, topic_usage, topics};
use crate::commit_set::default_rule_record;
use crate::healing::HealthReport;
use crate::{Image, MetadataRecord, NO_LEADER, SecurityChange};
use kq_base::event::{DisconnectReason, Level};
use kq_base::monitoring::health::Problem;
use kq_base::types::{Millis, NodeId, Offset, TopicId, Uuid};
use kq_config::{BrokerSettings, CommitRule};
use kq_flow::Tuning;
use std::sync::Arc;

/// The controller state machine.
#[derive(Debug)]
pub struct Controller {
    pub(super) cx: ControllerContext,
    pub(super) healer: Healer,
    bootstrap: Bootstrap,
    token_expiry: TokenExpiry,
    is_active: bool,
}

impl Controller {
    /// Creates an inactive controller with empty state. `seed` is used to generate topic ids.
    pub fn new(node: NodeId, settings: Arc<BrokerSettings>, seed: [u64; 2]) -> Self {
        Controller {
            cx: ControllerContext::new(node, settings, seed),
            healer: Healer::default(),
            bootstrap: Bootstrap::default(),
            token_expiry: TokenExpiry::default(),
            is_active: false,
        }
    }

    pub fn bootstrap_mut(&mut self) -> &mut Bootstrap {
        &mut self.bootstrap
    }

    /// Updates the broker settings, which supply the topic defaults.
    pub fn set_settings(&mut self, settings: Arc<BrokerSettings>) {
        if settings.topic.unclean_leader_election_enable && !self.cx.settings.topic.unclean_leader_election_enable {
            // Unclean election was just enabled, so run it immediately.
            self.cx.elections.retry_unclean(0);
        }
        self.cx.settings = settings;
        self.healer.wake(&self.cx, self.cx.now);
    }

    pub fn set_tuning(&mut self, tuning: Tuning) {
        self.cx.tuning = tuning;
    }

    pub fn set_voter_support(&mut self, support: QuorumSupport) {
        self.cx.voter_support = support;
    }

    /// Makes this node the active controller, starting from the state committed below `end`. Every broker gets a full
    /// session timeout to find the new controller.
    pub fn activate(&mut self, now: Millis, state: Image, end: Offset) {
        let cx = &mut self.cx;
        cx.metadata.reset(state);
        self.is_active = true;
        cx.sessions.activate(cx.metadata.image(), now, end);
        cx.observer = Observer::new(cx, now);
        let ranks = elect::current_ranks(cx, &cx.observer);
        cx.elections.activate(now, &cx.settings, ranks);
        self.healer.reset(cx, now);
        self.token_expiry.activate(cx, now);

        self.bootstrap.apply_features(cx);
        self.bootstrap.apply_users(cx);
        self.bootstrap.create_decoy_key(cx);
    }

    /// Records whether this node was still starting when it became the controller.
    pub fn set_elected_at_startup(&mut self, is_starting: bool) {
        self.cx.sessions.set_elected_at_startup(is_starting);
    }

    /// Records the cluster id: the one that the operator has named, or else a random one.
    pub fn record_cluster_id(&mut self, named: Option<Uuid>) {
        let cx = &mut self.cx;
        let id = named.unwrap_or_else(|| cx.new_id());
        cx.apply(vec![MetadataRecord::cluster_id(id)]);
    }

    /// Gives a cluster that has never had a broker or a topic the commit rule of new clusters.
    pub fn apply_initial_commit_rule(&mut self) {
        let image = self.cx.image();
        let is_new = image.last_broker_epoch() == 0 && image.topic_count() == 0;
        if is_new && image.default_commit_rule() != CommitRule::AllButOne {
            self.cx.apply(vec![default_rule_record(CommitRule::AllButOne)]);
        }
    }

    /// Skips far ahead in the producer id space, because allocation records may have been lost.
    pub fn skip_producer_ids(&mut self, node: NodeId) {
        let next = self.cx.image().next_producer_id().saturating_add(LOST_PRODUCER_IDS);
        self.cx.apply(vec![MetadataRecord::producer_ids(node, next)]);
    }

    /// Stops being the active controller. Returns the tokens of the commands that will get no reply.
    pub fn deactivate(&mut self) -> Vec<u64> {
        self.is_active = false;
        self.cx.sessions.deactivate();
        self.cx.elections = Elections::default();
        self.cx.metadata.abandon()
    }

    /// Processes a command. Its reply is returned under `token` with the batch that commits its records.
    pub fn submit(&mut self, now: Millis, token: u64, command: Command) {
        self.cx.now = now;
        let (records, reply) = decide(&mut self.cx, command);
        self.cx.apply(records);
        self.bootstrap.create_decoy_key(&mut self.cx);
        self.cx.metadata.defer_reply(token, reply);
    }

    /// As [`Controller::submit`], for validated security changes. All of them are applied, or none.
    pub fn submit_security(&mut self, now: Millis, token: u64, changes: Vec<SecurityChange>) {
        self.cx.now = now;
        let reply = match security::decide_security(self.cx.image(), changes) {
            Ok(records) => {
                self.cx.apply(records);
                self.bootstrap.create_decoy_key(&mut self.cx);
                Reply::Done
            }
            Err(refusal) => Reply::Refused(refusal),
        };
        self.cx.metadata.defer_reply(token, reply);
    }

    /// As [`Controller::submit`], for a decision that no [`Command`] describes.
    pub fn submit_decision(
        &mut self,
        now: Millis,
        token: u64,
        decide: impl FnOnce(&mut ControllerContext) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
    ) {
        run_decision(&mut self.cx, now, token, decide);
    }

    /// As [`Controller::submit_decision`], for an operator's request to self-healing.
    pub fn submit_healing(
        &mut self,
        now: Millis,
        token: u64,
        decide: impl FnOnce(&mut Healer, &ControllerContext) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
    ) {
        let healer = &mut self.healer;
        run_decision(&mut self.cx, now, token, |cx| decide(healer, cx));
    }

    /// Records that the broker's connection was lost, or that connecting to it was refused.
    pub fn broker_gone(&mut self, now: Millis, id: NodeId, reason: DisconnectReason) {
        self.cx.sessions.on_disconnect(self.cx.metadata.image(), now, id, reason);
    }

    /// Writes the parts of a broker's report that belong in the metadata, before the heartbeat that carries the report.
    /// The offers, commit sets and final log ends are taken out of `report`.
    pub fn record_report(
        &mut self,
        now: Millis,
        id: NodeId,
        epoch: i64,
        report: &mut HealthReport,
        used_topics: &[TopicId],
    ) {
        let cx = &mut self.cx;
        history::record_shortened_starts(cx, id, epoch, &report.shortened_starts);
        let offers = std::mem::take(&mut report.offers);
        let changes = std::mem::take(&mut report.commit_sets);
        let ends = std::mem::take(&mut report.final_ends);
        if self.is_active {
            let has_offers = !offers.is_empty();
            handover::on_offers(cx, id, epoch, offers);
            if has_offers {
                health::remove_former_leaders(cx);
            }
            commit_sets::on_commit_sets(cx, id, epoch, changes, ends);
        }

        cx.now = now;
        topic_usage::record_usage(cx, used_topics);
        dirs::record_dir_epochs(cx, id, epoch, &report.dirs);
    }

    /// Passes a broker's report to the observer, and reviews the brokers if that is due.
    pub fn on_health_report(&mut self, now: Millis, id: NodeId, epoch: i64, report: HealthReport) {
        let cx = &mut self.cx;
        if !self.is_active || cx.check_broker_epoch(id, epoch).is_err() {
            return;
        }
        cx.now = now;
        if cx.observer.receive(now, id, epoch, report) {
            health::review_brokers(cx);
        }
    }

    /// Expires sessions, and runs self-healing and the periodic leader elections.
    ///
    /// These timers stop while a commit is overdue. A broker sends a heartbeat only after the reply to its previous one,
    /// and replies wait for the commit, so that time says nothing about the brokers.
    pub fn tick(&mut self, now: Millis) {
        if !self.is_active {
            return;
        }
        let cx = &mut self.cx;
        cx.now = now;
        if cx.metadata.is_commit_overdue(now) {
            return;
        }

        brokers::fence_expired(cx);
        self.bootstrap.create_decoy_key(cx);
        if cx.elections.take_due_unclean(now) {
            let records = elect::elect_where_unclean_is_allowed(cx);
            cx.apply(records);
        }
        self.healer.tick(cx, now);
        if cx.elections.take_due_preferred(now, &cx.settings) {
            let records = elect::elect_preferred_everywhere(cx);
            cx.apply(records);
        }
    }

    /// When [`Controller::tick`] is due next.
    pub fn deadline(&self) -> Option<Millis> {
        let cx = &self.cx;
        if !self.is_active || cx.metadata.is_commit_overdue(cx.now) {
            return None;
        }
        [cx.sessions.deadline(cx), cx.elections.deadline(), self.healer.deadline()].into_iter().flatten().min()
    }

    /// Deletes delegation tokens that have expired by `wall_clock`.
    pub fn remove_expired_tokens(&mut self, now: Millis, wall_clock: Millis) {
        self.token_expiry.remove_expired(&mut self.cx, now, wall_clock);
    }

    /// When [`Controller::remove_expired_tokens`] is due next.
    pub fn token_deadline(&self) -> Option<Millis> {
        self.token_expiry.deadline().filter(|_| self.is_active)
    }

    /// Returns the next batch to propose, unless one is in flight. A batch may hold only replies, in which case
    /// [`Controller::commit_batch`] can be called immediately.
    pub fn next_batch(&mut self) -> Option<&[MetadataRecord]> {
        self.cx.metadata.next_batch()
    }

    /// Records that the batch in flight has been proposed to the log.
    pub fn begin_commit_wait(&mut self, now: Millis) {
        self.cx.metadata.begin_commit_wait(now, &self.cx.settings);
    }

    /// Extends the sessions and the delay of self-healing by the time for which the commit was overdue. The time before
    /// that counts, so that a busy or slow controller still fences a dead broker.
    pub fn end_commit_wait(&mut self, now: Millis) {
        if let Some(overdue_ms) = self.cx.metadata.end_commit_wait(now) {
            self.cx.now = now;
            self.cx.sessions.extend(now, overdue_ms);
            self.healer.postpone(now, overdue_ms);
        }
    }

    /// Marks the batch in flight as committed. A broker that has replayed the log up to `end` has seen it.
    pub fn commit_batch(&mut self, end: Offset) -> Option<CommittedBatch> {
        let (records, replies) = self.cx.metadata.commit()?;
        for record in &records {
            self.cx.sessions.on_record_committed(record, end);
            self.healer.notify(&self.cx, record);
        }
        Some((records, replies))
    }

    /// Takes the log messages produced since the last call.
    pub fn take_log_messages(&mut self) -> Vec<(Level, String)> {
        self.cx.take_log_messages()
    }

    /// The current state, including uncommitted records. It must not be exposed before it is committed.
    pub fn state(&self) -> &Image {
        self.cx.image()
    }

    /// Number of unclean elections performed by this controller.
    pub fn unclean_elections(&self) -> u64 {
        self.cx.unclean_elections()
    }

    /// Whether the heartbeats of all other brokers have stopped, which suggests that this node is cut off.
    pub fn is_isolated(&self, now: Millis) -> bool {
        self.cx.sessions.is_isolated(&self.cx, now)
    }

    /// Whether another broker has made contact since this controller took over.
    pub fn has_had_contact(&self) -> bool {
        self.cx.sessions.has_contact_besides(self.cx.node)
    }

    pub fn healing_status(&self) -> HealingStatus {
        self.healer.status(&self.cx)
    }

    /// The demoted brokers, the brokers that elections wait for, and the replicas that self-healing moves or waits to move.
    pub fn problems(&self) -> Vec<Problem> {
        let cx = &self.cx;
        let mut problems = cx.observer.problems(cx);
        if self.is_active {
            // These are warnings, because the controller itself works. The partitions count as unavailable.
            let waits = cx.image().election_waits().into_iter().chain(cx.image().lost_replicas());
            problems.extend(waits.map(|wait| Problem {
                node: cx.node,
                kind: "election_waits",
                is_warning: true,
                cause: wait.cause,
                hint: wait.hint,
            }));
            problems.extend(self.healer.problems(cx));
        }
        problems
    }

    pub fn check_healing_invariants(&self) {
        self.healer.check_invariants(&self.cx);
    }
}

fn run_decision(
    cx: &mut ControllerContext,
    now: Millis,
    token: u64,
    decide: impl FnOnce(&mut ControllerContext) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
) {
    cx.now = now;
    let (records, reply) = decide(cx).unwrap_or_else(|refusal| (Vec::new(), Reply::Refused(refusal)));
    cx.apply(records);
    cx.metadata.defer_reply(token, reply);
}

fn decide(cx: &mut ControllerContext, command: Command) -> (Vec<MetadataRecord>, Reply) {
    match command {
        Command::CreateTopics { topics, dry_run } => topics::decide_create(cx, topics, dry_run),
        Command::DeleteTopics(ids) => topics::decide_delete(cx, ids),
        Command::CreatePartitions { topics, dry_run } => topics::decide_partitions(cx, topics, dry_run),
        Command::SetConfigs(changes) => configs::decide_client_configs(cx, changes),
        Command::AllocateProducerIds { broker, epoch } => producer_ids::decide_allocate(cx, broker, epoch),
        Command::BumpLeaderEpochs(partitions) => {
            let led = partitions.into_iter().filter_map(|(id, index)| {
                let leader = cx.image().partition(id, index)?.leader;
                (leader != NO_LEADER).then(|| MetadataRecord::new_leader(id, index, leader))
            });
            (led.collect(), Reply::Done)
        }
        Command::RegisterBroker(registration) => brokers::decide_register(cx, registration),
        Command::Heartbeat(heartbeat) => brokers::decide_heartbeat(cx, heartbeat),
        Command::UnregisterBroker(id) => brokers::decide_unregister(cx, id),
        Command::BrokerGone(id, reason) => {
            cx.sessions.on_disconnect(cx.metadata.image(), cx.now, id, reason);
            (Vec::new(), Reply::Done)
        }
        Command::AlterPartition { broker, epoch, parts } => alter::decide_alter(cx, broker, epoch, parts),
        Command::AssignDirectories { broker, epoch, replicas } => dirs::decide_assign(cx, broker, epoch, replicas),
        Command::ElectLeaders { election, partitions } => elect::decide_elect(cx, election, partitions),
        Command::Reassign { partitions, factor_change } => reassignment::decide_reassign(cx, partitions, factor_change),
        Command::UpdateFeatures { updates, dry_run } => features::decide_features(cx, updates, dry_run),
        Command::ListReassignments(chosen) => {
            (Vec::new(), Reply::Reassignments(reassignment::ongoing_reassignments(cx, chosen)))
        }
    }
}
