//! Applies committed metadata to the image, and notifies each component of what has changed.

use super::continuation::DelayedCreate;
use super::metadata_changes::BatchChanges;
use super::metadata_log::{Committed, SESSION_TIMEOUT_DIVISOR};
use super::purgatory::Token;
use super::replica_manager::delay_until_all;
use super::{Broker, WaitFor, cx};
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::types::{LogId, TopicId};
use kq_config::BrokerSettings;
use kq_meta::mirror::MirroredTopicField;
use kq_meta::tables::TableRecord;
use kq_meta::{Image, MetadataRecord, NO_LEADER, Reply, ResourceType, SecurityChange};
use kq_step::Effect;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Broker {
    /// Runs the metadata log until it has no more work.
    pub(super) fn drive_quorum(&mut self, out: &mut Vec<Effect<'_>>) {
        if self.metadata.quorum().is_some_and(|quorum| quorum.has_lost_entries()) {
            self.replicas.parts_mut().losses.mark_metadata_dir_outdated();
        }
        // An event may ask for this while an entry is half applied. The call in progress then does the work.
        if self.needs_redrive.replace(true).is_some() {
            return;
        }
        while self.needs_redrive.replace(false) == Some(true) {
            self.apply_committed(out);
            while let Some(confirmed) = self.metadata.poll(cx!(self, out)) {
                self.route(out);
                self.apply_committed(out);
                self.cluster.checks.on_confirmed(cx!(self, out), &mut self.connections, confirmed);
                self.route(out);
            }
            self.metadata.finish_polling(cx!(self, out));
            self.route(out);
        }
        self.needs_redrive = None;
    }

    /// Installs the initial image and opens the logs that it lists.
    pub(super) fn load_image(&mut self, image: Image, out: &mut Vec<Effect<'_>>) {
        *self.state.image_mut() = image;
        self.check_cluster_id(out);
        self.metadata.check_stopped_epoch(cx!(self, out));
        self.cluster.lifecycle.begin_opening_logs();
        self.mirror_inbox.mark_changed();
        if self.state.settings.cluster.zookeeper.is_some() {
            // The controller's address comes from its broker registration.
            self.cluster.peers.brokers_changed();
        }
        self.telemetry.subscriptions_changed();
        self.apply_broker_settings(out);
        self.groups.configure_all(cx!(self, out));
        self.replicas.open_logs(cx!(self, out));
    }

    fn apply_committed(&mut self, out: &mut Vec<Effect<'_>>) {
        while let Some(committed) = self.metadata.next_committed(cx!(self, out)) {
            if !matches!(&committed, Committed::Records { records, .. } if records.is_empty()) {
                self.mirror_inbox.mark_changed();
            }
            match committed {
                Committed::Records { records, replies } => self.apply_records(&records, replies, out),
                Committed::Snapshot(image) => self.install_snapshot(*image, out),
            }
        }
    }

    fn apply_records(&mut self, records: &[MetadataRecord], replies: Vec<(Token, Reply)>, out: &mut Vec<Effect<'_>>) {
        let mut opening = Vec::new();
        let mut configured = 0;
        let is_controller = self.status().is_controller;
        // A starting broker first replays the changes that it missed, which the other nodes logged when they happened.
        let own = self.state.incarnation;
        let is_own =
            |record: &MetadataRecord| matches!(record, MetadataRecord::RegisterBroker(r) if r.incarnation_id == own);
        let is_current =
            is_controller || self.status().is_ready() || self.state.is_registered() || records.iter().any(is_own);
        let mut changes = is_current.then(|| BatchChanges::new(records, is_controller));
        for (index, record) in records.iter().enumerate() {
            if matches!(record, MetadataRecord::PartitionChange(_)) && configured < index {
                // The change was based on the preceding configs, such as `min.insync.replicas`, so apply them first.
                self.apply_configs(&records[configured..index], out);
                configured = index;
            }
            if let Some(changes) = &mut changes {
                changes.report(&self.state, &mut self.counters, record);
                self.record_failure(record);
            }
            let state = &mut self.state;
            state.departures.observe(state.now, &state.image, state.settings.cluster.broker_session_timeout_ms, record);
            opening.extend(self.apply_record(record, out));
        }
        self.apply_configs(&records[configured..], out);
        if records.iter().any(may_revoke_login) {
            self.security.sessions.close_revoked(&self.state, out);
        }
        self.reply_when_open(opening, replies, out);
    }

    fn record_failure(&mut self, record: &MetadataRecord) {
        if let MetadataRecord::BrokerChange(r) = record
            && r.fenced > 0
            && self.state.image.broker(r.broker_id).is_some_and(|broker| !broker.fenced && !broker.shutting_down)
        {
            self.state.failed_at.insert(r.broker_id, self.state.now);
        }
    }

    /// Returns the log that the record starts to open, if any.
    fn apply_record(&mut self, record: &MetadataRecord, out: &mut Vec<Effect<'_>>) -> Option<LogId> {
        let removed = match record {
            MetadataRecord::RemoveTopic(r) => self.state.image.topic_by_id(r.topic_id).map(|topic| topic.name.clone()),
            _ => None,
        };
        self.state.image_mut().apply(record);
        if matches!(record, MetadataRecord::Topic(_) | MetadataRecord::Partition(_) | MetadataRecord::RemoveTopic(_)) {
            self.groups.topics_changed();
        }
        let mut opening = None;
        match record {
            MetadataRecord::RemoveTopic(r) => {
                self.replicas.remove_topic_replicas(cx!(self, out), r.topic_id);
                self.route(out);
                self.share_coordinator.on_topic_deleted(cx!(self, out), &mut self.replicas, r.topic_id);
                if let Some(name) = removed {
                    self.groups.delete_topic_offsets(cx!(self, out), &mut self.replicas, &name, r.topic_id);
                }
            }
            MetadataRecord::RegisterBroker(_)
            | MetadataRecord::UnregisterBroker(_)
            | MetadataRecord::BrokerChange(_) => {
                let has_registered = self.brokers_changed(out);
                if has_registered {
                    self.replicas.remove_unassigned_replicas(cx!(self, out));
                }
            }
            MetadataRecord::Partition(r) => {
                opening = self.replicas.reconcile_partition(cx!(self, out), r.topic_id, r.partition_id)
            }
            MetadataRecord::PartitionChange(r) => {
                opening = self.replicas.reconcile_partition(cx!(self, out), r.topic_id, r.partition_id);
                let partition = self.state.image.partition(r.topic_id, r.partition_id);
                let is_member = self.state.image.commit_set(r.topic_id, r.partition_id).contains(&self.state.node);
                let is_needed = partition
                    .is_some_and(|it| it.needs_log_end_of(self.state.node) || (is_member && it.leader == NO_LEADER));
                self.cluster.lifecycle.report_log_ends(self.state.now, is_needed);
            }
            MetadataRecord::Table(TableRecord::MirroredTopic(
                topic,
                MirroredTopicField::State(_) | MirroredTopicField::Id(_),
            )) => self.replicas.update_mirror_state(cx!(self, out), topic),
            MetadataRecord::Table(TableRecord::Demotion(..)) => {
                let parts = self.replicas.parts_mut();
                parts.proposals.check_all(parts.table);
            }
            MetadataRecord::Table(TableRecord::Handovers(..)) => {
                self.replicas.parts_mut().handovers.schedule_poll(self.state.now)
            }
            MetadataRecord::Table(TableRecord::CommitDefaults(..)) => {
                let parts = self.replicas.parts_mut();
                parts.commit_sets.schedule_all_reviews(&self.state, parts.table);
            }
            MetadataRecord::FeatureLevel(_) => self.check_cluster_id(out),
            _ => {}
        }
        self.route(out);
        opening
    }

    fn check_cluster_id(&mut self, out: &mut Vec<Effect<'_>>) {
        if let Some(id) = self.metadata.check_cluster_id(cx!(self, out)) {
            let text = id.to_text();
            if text != self.state.cluster_id {
                let message = LogMessage::new("the cluster has its id").field("cluster", &text).finish();
                out.push(Effect::Log { level: Level::Info, message });
            }
            self.state.cluster_id = text;
        }
    }

    /// Returns whether this process's own registration has just appeared.
    fn brokers_changed(&mut self, out: &mut Vec<Effect<'_>>) -> bool {
        self.cluster.peers.brokers_changed();
        self.cluster.lifecycle.check_stopping_brokers(cx!(self, out));
        self.metadata.check_stopped_epoch(cx!(self, out));
        self.replicas.brokers_changed(cx!(self, out), !self.metadata.stopped_cleanly())
    }

    /// Replaces the image with a newer snapshot.
    fn install_snapshot(&mut self, image: Image, out: &mut Vec<Effect<'_>>) {
        let message = LogMessage::new("metadata snapshot installed").field("offset", self.metadata.metadata_end() - 1);
        out.push(Effect::Log { level: Level::Info, message: message.finish() });
        self.state.departures.observe_snapshot(self.state.now);
        let ids = self.state.image.topics().map(|topic| topic.id);
        for id in ids.filter(|id| image.topic_by_id(*id).is_none()).collect::<Vec<TopicId>>() {
            self.apply_record(&MetadataRecord::remove_topic(id), out);
        }
        *self.state.image_mut() = image;
        self.check_cluster_id(out);
        self.security.sessions.close_revoked(&self.state, out);
        self.cluster.lifecycle.expedite_heartbeat(self.state.now);
        self.groups.topics_changed();
        self.brokers_changed(out);
        self.replicas.resign_lost_leaderships(cx!(self, out));
        self.route(out);
        // Apply configs before the remaining partition changes, which were based on them.
        self.apply_all_configs(out);
        self.replicas.reconcile_all(cx!(self, out));
        self.replicas.parts_mut().handovers.schedule_poll(self.state.now);
        self.route(out);
    }

    /// Delays replies that create partitions until the logs are open, so that they are writable immediately. The wait
    /// is bounded, because other brokers' heartbeats may be queued behind the reply.
    fn reply_when_open(&mut self, mut opening: Vec<LogId>, replies: Vec<(Token, Reply)>, out: &mut Vec<Effect<'_>>) {
        // A topic may be created and deleted in one batch.
        opening.retain(|log| self.replicas.table().hosted(*log).is_some());
        let waits = |reply: &Reply| !opening.is_empty() && matches!(reply, Reply::Topics(_) | Reply::Partitions(_));
        let (delayed, immediate): (Vec<_>, Vec<_>) = replies.into_iter().partition(|(_, reply)| waits(reply));
        let cx = cx!(self, out);
        self.metadata.complete_commands(cx, immediate);
        if !delayed.is_empty() {
            let deadline =
                cx.now.saturating_add(cx.settings.cluster.broker_session_timeout_ms / SESSION_TIMEOUT_DIVISOR);
            let waits = opening.into_iter().map(|log| (log, WaitFor::Open));
            delay_until_all(cx, self.replicas.table_mut(), waits, deadline, Box::new(DelayedCreate(delayed)));
        }
        self.route(out);
    }

    fn apply_configs(&mut self, records: &[MetadataRecord], out: &mut Vec<Effect<'_>>) {
        let configs =
            records.iter().filter_map(|record| if let MetadataRecord::Config(r) = record { Some(r) } else { None });
        let changed = |kind: ResourceType| -> BTreeSet<&str> {
            let of_kind = configs.clone().filter(|r| ResourceType::from_code(r.resource_type) == Some(kind));
            of_kind.map(|r| &*r.resource_name).collect()
        };
        if !changed(ResourceType::Broker).is_empty() {
            return self.apply_all_configs(out);
        }
        if !changed(ResourceType::ClientMetrics).is_empty() {
            self.telemetry.subscriptions_changed();
        }
        let cx = cx!(self, out);
        changed(ResourceType::Group).into_iter().for_each(|group| self.groups.configure(cx, group));
        changed(ResourceType::Topic).into_iter().for_each(|topic| self.replicas.reconfigure(cx, topic));
        self.route(out);
    }

    /// Replaces the static settings that can change without a restart, and reapplies the configs that inherit them.
    pub(crate) fn reload_settings(&mut self, file: &BrokerSettings, out: &mut Vec<Effect<'_>>) {
        let (settings, reload) = self.state.image.reload(&self.state.file_settings, file);
        if !reload.applied.is_empty() {
            self.state.file_settings = Arc::new(settings);
            self.cluster.lifecycle.on_reload(self.state.now);
            self.apply_all_configs(out);
        }
    }

    fn apply_all_configs(&mut self, out: &mut Vec<Effect<'_>>) {
        self.telemetry.subscriptions_changed();
        self.apply_broker_settings(out);
        let cx = cx!(self, out);
        self.groups.configure_all(cx);
        self.replicas.parts_mut().cleanups.reschedule_compaction(cx);
        cx.image.topics().for_each(|topic| self.replicas.reconfigure(cx, &topic.name));
        self.route(out);
    }

    /// Applies dynamic broker configs on top of the static ones.
    fn apply_broker_settings(&mut self, out: &mut Vec<Effect<'_>>) {
        let state = &mut self.state;
        let cluster_wide = state.image.overrides(ResourceType::Broker, "");
        let own = state.image.overrides(ResourceType::Broker, &state.node.to_string());
        if cluster_wide.is_empty() && own.is_empty() && Arc::ptr_eq(&state.settings, &state.file_settings) {
            return;
        }
        let (settings, refused) = state.file_settings.with_valid_dynamic(cluster_wide, own);
        if let Some(error) = refused {
            let message = format!("a dynamic broker setting is ignored: {error}");
            out.push(Effect::Log { level: Level::Error, message });
        }
        let Some(settings) = settings else { return };
        let rates = |of: &BrokerSettings| {
            (of.cluster.replica.leader_throttled_rate, of.cluster.replica.follower_throttled_rate)
        };
        if rates(&settings) != rates(&state.settings) {
            self.replicas.parts_mut().throttles.reset();
        }
        state.set_settings(settings);
        self.metadata.set_settings(state.settings.clone());
        self.fetch.consumers.set_slots(state.settings.max_incremental_fetch_session_cache_slots.max(0) as usize);
        out.push(Effect::Settings { settings: state.settings.clone() });
    }
}

fn may_revoke_login(record: &MetadataRecord) -> bool {
    matches!(
        record,
        MetadataRecord::Security(SecurityChange::Credential { credential: None, .. })
            | MetadataRecord::Table(TableRecord::DelegationToken(..))
    )
}
