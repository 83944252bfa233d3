//! Routes the components' events, and the requests that handlers make of storage and the controller.

use super::cluster::NodeView;
use super::context::Event;
use super::continuation::ControllerCall;
use super::fetch::LogChange;
use super::purgatory::{Callback, Waiting, WakeReason};
use super::reader_turns::ReaderTask;
use super::{Broker, cx, write_markers};
use kq_base::event::{DisconnectReason, Level, QueryResult, StorageQuery};
use kq_base::types::{ConnId, LogId, Millis, NodeId, Offset, is_coordinator_topic};
use kq_meta::{Command, Reply};
use kq_step::{Channel, Effect};

impl Broker {
    /// Routes all pending events, and those that they cause.
    #[inline]
    pub(crate) fn route(&mut self, out: &mut Vec<Effect<'_>>) {
        if !self.events.is_empty() || self.has_readers_to_serve() {
            self.route_pending(out);
        }
    }

    fn has_readers_to_serve(&self) -> bool {
        !self.readers.is_driven && !self.readers.is_empty()
    }

    /// A step calls [`Broker::route`] about ten times, mostly with nothing pending. Those calls skip this large frame.
    #[inline(never)]
    fn route_pending(&mut self, out: &mut Vec<Effect<'_>>) {
        loop {
            while let Some(event) = self.events.pop_front() {
                if !event.is_on_record_path() {
                    self.background.schedule();
                }
                self.route_one(event, out);
            }
            if !self.has_readers_to_serve() {
                return;
            }
            self.serve_reader(out);
        }
    }

    fn route_one(&mut self, event: Event, out: &mut Vec<Effect<'_>>) {
        match event {
            Event::Completed(completion) => completion.run(self, out),
            Event::PartitionsCompleted(operation, parts) => operation.complete(self, parts, out),
            Event::ControllerCommand(call) => {
                let (deadline, command, call) = *call;
                self.send_to_controller(deadline, command, Box::new(call), out);
            }
            Event::BackupReport(report, operation) => {
                let (deadline, body) = *report;
                self.cluster.channel.send_body(
                    cx!(self, out),
                    deadline,
                    super::RequestBody::BackupReport(body),
                    operation,
                );
            }
            Event::DirHealth(dir) => self.on_dir_health(dir, out),
            Event::LogsLoaded => {
                self.metadata.enter_controller_election();
                let node = NodeView { replicas: &self.replicas, metadata: &self.metadata };
                self.cluster.lifecycle.begin_registration(cx!(self, out), node);
                // Apply the entries that were committed while the logs were being opened.
                self.events.push_back(Event::DriveQuorum);
            }
            Event::LeaderReady(log) => {
                self.mirror_inbox.mark_changed();
                self.groups.on_leader_ready(cx!(self, out), &mut self.replicas, log);
                self.txns.on_leader_ready(cx!(self, out), self.replicas.table(), log);
                self.share_coordinator.on_leader_ready(cx!(self, out), self.replicas.table(), log);
                self.backups.on_leader_ready(cx!(self, out), self.replicas.table(), log);
            }
            Event::LeaderAdvanced { log, appended, committed: true } => self.on_commit(log, appended, out),
            Event::LeaderAdvanced { log, appended, committed: false } => {
                self.fetch.followers.schedule_follower_wakeups(cx!(self, out), log, appended);
            }
            Event::FollowerCommitted(log) => self.mark_consumers_due(log),
            Event::ReplicaChanged(log) => self.fetch.consumers.on_change(log, LogChange::Other, &mut self.readers),
            Event::LeaderLost(log) => {
                self.fetch.consumers.on_change(log, LogChange::Other, &mut self.readers);
                self.replicas.parts_mut().flow.on_leader_lost();
                self.mirror_inbox.mark_changed();
                self.groups.on_leader_lost(cx!(self, out), log);
                self.txns.on_leader_lost(cx!(self, out), log);
                self.share_coordinator.on_leader_lost(cx!(self, out), log);
                self.share_partitions.on_leader_lost(cx!(self, out), &mut self.replicas, log);
                self.fetch.followers.schedule_follower_wakeups(cx!(self, out), log, Offset::MAX);
            }
            Event::BadBatchFetched { log, leader, offset } => {
                self.repairs.report_bad_batch(cx!(self, out), self.replicas.table(), log, leader, offset);
            }
            Event::ProducersNeeded(restart) => {
                self.repairs.request_producers(cx!(self, out), &mut self.replicas, restart)
            }
            Event::DamageSuspected(log, offsets) => self.repairs.suspect(cx!(self, out), log, offsets),
            Event::LogStartAdvanced { log, is_awaited } => {
                self.fetch.consumers.on_change(log, LogChange::Other, &mut self.readers);
                self.share_partitions.on_log_changed(cx!(self, out), &mut self.replicas, log);
                self.fetch.followers.mark_follower_fetches_due(log);
                if is_awaited {
                    self.fetch.followers.complete_follower_fetches(cx!(self, out), log);
                }
            }
            Event::FollowerPositionsLost(log) => {
                self.fetch.followers.reapply_follower_positions(cx!(self, out), &mut self.replicas, log);
            }
            Event::FollowerChanged(log) => self.fetch.fetcher.mark_changed(log),
            Event::FollowerPersisted { log, leader, is_synced } => {
                self.fetch.fetcher.mark_persisted(log, leader, is_synced)
            }
            Event::RemoteRoleChanged(log) => self.remote.on_role_changed(cx!(self, out), self.replicas.table(), log),
            Event::OffsetMovedToRemote { log, leader_local_start } => {
                self.remote.on_offset_moved(cx!(self, out), log, leader_local_start);
            }
            Event::RemoteJob(job) => self.remote.submit(*job),
            Event::ReadTiered(read, operation) => {
                self.remote.read(cx!(self, out), self.replicas.table(), *read, operation)
            }
            Event::FindTieredTime(lookup, operation) => {
                self.remote.find_time(cx!(self, out), self.replicas.table(), *lookup, 0, operation);
            }
            Event::TransactionDecided(markers) => self.txns.on_decided(cx!(self, out), self.replicas.table(), *markers),
            Event::WriteMarkers(call) => {
                let (write, operation) = *call;
                write_markers(cx!(self, out), &mut self.replicas, &mut self.groups, &write, operation);
            }
            Event::WriteDeadLetters(range, operation) => {
                self.dead_letters.submit(cx!(self, out), &mut self.replicas, *range, operation);
            }
            Event::ShareStateCall(call) => {
                let (call, operation) = *call;
                self.persister.submit(cx!(self, out), &mut self.share_coordinator, &mut self.replicas, call, operation);
            }
            Event::ShareStateRedundant { log, offset } => {
                self.share_coordinator.prune(cx!(self, out), self.replicas.table(), log, offset);
            }
            Event::DriveQuorum => self.drive_quorum(out),
            Event::ImageLoaded(image) => self.load_image(*image, out),
            Event::ControllerResigned => self.cluster.checks.abort(cx!(self, out)),
            Event::ControllersChanged(controllers) => {
                self.cluster.peers.publish_controller_addresses(cx!(self, out), &controllers);
            }
            Event::BrokerGone(id) => self.report_broker_disconnect(id, DisconnectReason::Broken, out),
            Event::SpaceNeeded => {
                let cx = cx!(self, out);
                self.replicas.parts_mut().cleanups.begin(cx);
            }
            Event::TopicUsed(topic) => self.on_topic_used(topic),
            Event::HeartbeatDue => self.cluster.lifecycle.expedite_heartbeat(self.state.now),
            Event::ChannelClosed(node, channel) => {
                self.on_channel_closed(node, channel, DisconnectReason::Unreached, out)
            }
            Event::Ready => {
                self.mirror_inbox.mark_changed();
                // Retention must not start earlier, because its settings may still be changing during replay.
                let cx = cx!(self, out);
                self.replicas.parts_mut().cleanups.begin(cx);
                self.groups.activate_loaded(cx!(self, out), &mut self.replicas);
                self.replicas.parts_mut().handovers.schedule_poll(self.state.now);
            }
            Event::TransferQuorumLeadership => self.metadata.transfer_quorum_leadership(cx!(self, out)),
            Event::LocksStored => {
                let cx = cx!(self, out);
                let parts = self.replicas.parts_mut();
                parts.handovers.prepare_stop(cx, parts.table, parts.flow);
            }
            Event::ReadyToStop => {
                let node = NodeView { replicas: &self.replicas, metadata: &self.metadata };
                self.cluster.lifecycle.begin_shutdown(cx!(self, out), node);
            }
            Event::ShutDown => self.cluster.channel.fail_controller_requests(cx!(self, out)),
        }
    }

    /// Continues the reader that has been due for longest, if there is one.
    pub(super) fn serve_reader(&mut self, out: &mut Vec<Effect<'_>>) {
        match self.readers.pop() {
            None => {}
            Some(ReaderTask::Log(log)) => self.fetch.consumers.notify_pending(log, &mut self.readers),
            Some(ReaderTask::Woken(token)) => {
                if let Some(Waiting::Fetch { operation }) = self.purgatory.take(token) {
                    operation.complete(self, WakeReason::Grown, out);
                }
            }
            Some(ReaderTask::Expired(operation)) => operation.complete(self, WakeReason::Grown, out),
            Some(ReaderTask::SharePartition(id)) => {
                self.background.schedule();
                self.share_partitions.serve_committed(cx!(self, out), &mut self.replicas, id);
            }
        }
    }

    /// The high watermark of a local leader has advanced.
    fn on_commit(&mut self, log: LogId, appended: Offset, out: &mut Vec<Effect<'_>>) {
        self.mark_consumers_due(log);
        self.share_partitions.mark_committed(log, &mut self.readers);

        let cx = cx!(self, out);
        let is_internal =
            self.replicas.table().hosted(log).is_some_and(|hosted| is_coordinator_topic(&hosted.name.topic));
        if is_internal {
            self.background.schedule();
            self.groups.on_committed(cx, &mut self.replicas, log);
            self.txns.on_committed(cx, &mut self.replicas, log);
            self.share_coordinator.on_committed(cx, &mut self.replicas, log);
        }
        let wakes_all = !is_internal && cx.state.do_followers_serve_consumers();
        self.fetch.followers.schedule_follower_wakeups(cx, log, if wakes_all { Offset::MAX } else { appended });
    }

    fn mark_consumers_due(&mut self, log: LogId) {
        if !self.fetch.consumers.is_watched(log) {
            return;
        }
        let open = self.replicas.table().hosted(log).and_then(|hosted| Some((hosted, hosted.open_replica()?.0)));
        let change = open.map_or(LogChange::Other, |(hosted, replica)| LogChange::Commit {
            appended_bytes: hosted.appended_bytes.total(),
            last_stable: replica.last_stable_offset(),
        });
        self.fetch.consumers.on_change(log, change, &mut self.readers);
    }

    fn on_dir_health(&mut self, dir: usize, out: &mut Vec<Effect<'_>>) {
        let cx = cx!(self, out);
        let parts = self.replicas.parts_mut();
        let leaders = parts.suspensions.update_stalled_replicas(cx, parts.table);
        for leader in leaders {
            // A new fetch session omits the stalled replicas, whose positions would bring them back into the ISR.
            self.reset_channel(leader, Channel::Fetch, out);
        }
        self.step_aside.on_dir_health(cx!(self, out), &mut self.metadata);

        let cx = cx!(self, out);
        let parts = self.replicas.parts_mut();
        parts.full_dirs.on_dir_health(cx, parts.table, parts.cleanups, dir);
    }

    /// Closes a connection whose client should ask another broker. Returns whether so.
    pub(crate) fn close_if_stale(&mut self, conn: ConnId, out: &mut Vec<Effect<'_>>) -> bool {
        self.step_aside.close_if_stale(&self.state, &self.replicas, conn, out)
    }

    pub(crate) fn query_storage(
        &mut self,
        question: StorageQuery,
        operation: Callback<QueryResult>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let token = self.purgatory.put(Waiting::Storage(operation), None);
        out.push(Effect::Query { token, question });
    }

    /// Submits a command to the local controller.
    pub(crate) fn command(&mut self, command: Command, operation: Callback<Option<Reply>>, out: &mut Vec<Effect<'_>>) {
        if let Command::Heartbeat(heartbeat) = &command
            && heartbeat.id == self.state.node
        {
            let report = self.cluster.reporter.report().clone();
            self.metadata.on_health_report(cx!(self, out), heartbeat.id, heartbeat.epoch, report);
        }
        self.metadata.submit(cx!(self, out), command, operation);
    }

    /// Sends a command to the active controller, local or remote. `operation` gets the reply, or `None` on timeout.
    pub(crate) fn send_to_controller(
        &mut self,
        deadline: Millis,
        command: Command,
        operation: Callback<Option<Reply>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if matches!(command, Command::Heartbeat(_)) {
            let cx = cx!(self, out);
            self.cluster.reporter.renew(cx, &self.replicas, &self.fetch, &self.repairs, self.usage.report(cx.image));
        }
        if !self.state.settings.cluster.is_cluster() {
            return self.command(command, operation, out);
        }
        self.cluster.channel.send(cx!(self, out), deadline, command, operation);
        self.run_local_commands(out);
    }

    /// Executes the queued controller requests here, if this node is the controller.
    pub(super) fn run_local_commands(&mut self, out: &mut Vec<Effect<'_>>) {
        while let Some((command, request)) = self.cluster.channel.next_local_command(cx!(self, out)) {
            self.command(command, Box::new(ControllerCall::Local(Box::new(request))), out);
        }
    }

    /// Reports a broker that is unreachable or has disconnected to the local controller, unless it has another
    /// connection. It is fenced if it does not reconnect soon, or immediately if its port refuses connections.
    pub(super) fn report_broker_disconnect(&mut self, id: NodeId, reason: DisconnectReason, out: &mut Vec<Effect<'_>>) {
        let is_connected = reason != DisconnectReason::Refused && self.connections.has_connection_from(id);
        let is_unfenced = self.state.image.broker(id).is_some_and(|broker| !broker.fenced);
        if !is_connected && is_unfenced && self.status().is_controller {
            self.command(Command::BrokerGone(id, reason), Box::new(ControllerCall::Notification), out);
        }
    }

    /// Handles an invalid response from a node: resets the channel and backs off.
    pub(crate) fn on_invalid_response(
        &mut self,
        node: NodeId,
        channel: Channel,
        reason: &str,
        out: &mut Vec<Effect<'_>>,
    ) {
        let message = format!("invalid response from node {node} ({reason}); reconnecting");
        out.push(Effect::Log { level: Level::Warn, message });
        self.reset_channel(node, channel, out);
    }

    pub(crate) fn reset_channel(&mut self, node: NodeId, channel: Channel, out: &mut Vec<Effect<'_>>) {
        self.cluster.peers.reset_channel(cx!(self, out), node, channel);
        self.on_channel_closed(node, channel, DisconnectReason::Unreached, out);
    }

    /// The requests in flight on a channel get no response.
    pub(super) fn on_channel_closed(
        &mut self,
        node: NodeId,
        channel: Channel,
        reason: DisconnectReason,
        out: &mut Vec<Effect<'_>>,
    ) {
        match channel {
            Channel::Quorum => {}
            Channel::Observe => self.metadata.on_observer_disconnect(node, reason),
            Channel::Control => self.cluster.channel.on_control_disconnect(cx!(self, out), node),
            Channel::Fetch => self.fetch.fetcher.on_fetch_disconnect(self.state.now, node),
            Channel::Verify => {
                let cx = cx!(self, out);
                self.txn_peers.verifications().on_disconnect(cx, node);
            }
            Channel::Markers => {
                let cx = cx!(self, out);
                self.txn_peers.markers().on_disconnect(cx, node);
            }
            Channel::Share => {
                let cx = cx!(self, out);
                self.persister.peers().on_disconnect(cx, node);
            }
            Channel::DeadLetters => {
                let cx = cx!(self, out);
                self.dead_letters.peers().on_disconnect(cx, node);
            }
            Channel::EndOffsets => self.end_offsets.on_disconnect(node),
            Channel::Repair => {
                let cx = cx!(self, out);
                self.repairs.peers_mut().on_disconnect(cx, node);
            }
            Channel::LagTimes => self.lag_times.on_disconnect(node),
            Channel::EpochQueries => {
                let cx = cx!(self, out);
                self.epoch_queries.on_disconnect(cx, node);
            }
        }
    }
}
