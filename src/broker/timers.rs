//! Polls the components after a step, and finds their next timer.

use super::cluster::NodeView;
use super::{Broker, cx};
use kq_base::types::Millis;
use kq_step::{Channel, Effect};

/// The steps after which a stage is polled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Group {
    /// Every step.
    RecordPath,
    /// The steps that [`BackgroundPoll`](super::background::BackgroundPoll) chooses.
    Background,
}

/// Defines `Broker::deadline_of` and `Broker::poll` from one table, as straight-line code.
///
/// A row is `deadline => tick;`. The ticks of a stage run in order, whether or not they are due. Events are routed before
/// each stage, and the rows of a `stage(group, cx)` share one context.
macro_rules! timers {
    (
        $broker:ident, $out:ident;
        $(
            $(return_unless($condition:expr);)?
            stage($group:ident $(, $cx:ident)?) { $($deadline:expr $(=> $tick:expr)?;)* }
        )*
    ) => {
        impl Broker {
            #[inline]
            fn deadline_of(&self, group: Group) -> Option<Millis> {
                let $broker = self;
                let mut next = None;
                $(if group == Group::$group {
                    $(next = earlier(next, $deadline);)*
                })*
                next
            }

            fn poll(&mut self, includes_record_path: bool, $out: &mut Vec<Effect<'_>>) {
                let $broker = self;
                $(
                    $broker.route($out);
                    $(if !$condition {
                        return;
                    })?
                    let is_polled = match Group::$group {
                        Group::RecordPath => includes_record_path,
                        Group::Background => $broker.background.is_due(),
                    };
                    if is_polled {
                        $(let $cx = cx!($broker, $out);)?
                        $($($tick;)?)*
                    }
                )*
            }
        }
    };
}

// The order of the rows is the order of their effects, on which the simulator's recorded seeds depend. A row with
// `None` has no deadline of its own: it sends what the step has queued, or its component has another row.
timers! {
    broker, out;
    stage(RecordPath) {
        broker.purgatory.deadline() => broker.expire_due(out);
        broker.security.sessions.revocation_deadline()
            => broker.security.sessions.close_revoked_if_due(&broker.state, out);
        broker.security.sessions.deadline() => broker.security.sessions.tick(broker.state.now, out);
        // The node flushes these two at the end of the step, after the last entry.
        broker.state.audit.borrow().deadline();
        broker.state.changes.borrow().deadline();
    }
    stage(RecordPath, cx) {
        broker.replicas.deadline() => broker.replicas.tick(cx);
    }
    stage(Background, cx) {
        broker.remote.deadline() => broker.remote.tick(cx, broker.replicas.table_mut());
        broker.repairs.deadline() => broker.repairs.tick(cx, &mut broker.replicas, &broker.remote);
        broker.groups.deadline() => broker.groups.tick(cx, &mut broker.replicas);
        broker.end_offset_waiters.deadline(&broker.end_offsets)
            => broker.end_offset_waiters.tick(cx, &broker.end_offsets);
        broker.txns.deadline() => broker.txns.tick(cx, &mut broker.replicas, &mut broker.txn_peers);
        broker.share_partitions.deadline() => broker.share_partitions.tick(cx, &mut broker.replicas);
        broker.share_coordinator.deadline() => broker.share_coordinator.tick(cx, &mut broker.replicas);
        broker.persister.deadline() => broker.persister.tick(cx, &mut broker.share_coordinator, &mut broker.replicas);
        broker.backups.deadline(broker.state.now) => {
            let logs = (&mut broker.replicas, &mut broker.remote);
            let coordinators = (&broker.groups, &broker.share_coordinator, &mut broker.txns);
            broker.backups.tick(cx, logs, &mut broker.metadata, coordinators);
        };
        broker.cluster.lifecycle.deadline(broker.state.settings.cluster.roles.broker) => {
            let view = NodeView { replicas: &broker.replicas, metadata: &broker.metadata };
            broker.cluster.lifecycle.poll_lifecycle(cx, view);
        };
    }
    stage(RecordPath, cx) {
        None => {
            let parts = broker.replicas.parts_mut();
            parts.dirs.send_assignments(cx, parts.table);
        };
    }
    stage(Background, cx) {
        broker.metadata.deadline() => broker.metadata.tick_quorum(cx);
    }
    return_unless(broker.state.settings.cluster.is_cluster());
    stage(Background) {
        broker.step_aside.deadline() => broker.check_contact(out);
        broker.cluster.channel.deadline(broker.state.settings.cluster.controller_socket_timeout_ms.max(1)) => {
            let stalled = broker.cluster.channel.poll_controller_requests(cx!(broker, out));
            broker.reset_channels(stalled, Channel::Control, out);
            broker.run_local_commands(out);
        };
    }
    stage(Background, cx) {
        None => broker.cluster.channel.release_delayed_replies(cx);
        None => broker.cluster.peers.poll_peers(cx);
    }
    stage(RecordPath, cx) {
        broker.fetch.old_reads.deadline() => broker.fetch.old_reads.tick(cx);
        None => broker.replicas.send_proposals(cx, &broker.fetch.followers);
        None => {
            let parts = broker.replicas.parts_mut();
            parts.resignations.send(cx, parts.table);
        };
    }
    stage(RecordPath) {
        broker.fetch.fetcher.deadline(broker.fetch_timeout_ms()) => {
            broker.fetch.fetcher.schedule_changed_followers(cx!(broker, out), broker.replicas.table());
            let stalled = broker.fetch.fetcher.timed_out(broker.state.now, broker.fetch_timeout_ms());
            broker.reset_channels(stalled, Channel::Fetch, out);
        };
    }
    stage(Background) {
        broker.dead_letters.deadline() => {
            let has_address = |node| broker.cluster.peers.has_address(node, Channel::DeadLetters);
            let stalled = broker.dead_letters.stalled(cx!(broker, out), has_address);
            broker.reset_channels(stalled, Channel::DeadLetters, out);
        };
        broker.repairs.peers().deadline() => {
            let has_address = |node| broker.cluster.peers.has_address(node, Channel::Repair);
            let stalled = broker.repairs.peers().stalled(cx!(broker, out), has_address);
            broker.reset_channels(stalled, Channel::Repair, out);
        };
        broker.epoch_queries.deadline() => {
            let has_address = |node| broker.cluster.peers.has_address(node, Channel::EpochQueries);
            let stalled = broker.epoch_queries.stalled(cx!(broker, out), has_address);
            broker.reset_channels(stalled, Channel::EpochQueries, out);
        };
        broker.end_offsets.deadline(broker.state.now) => {
            let stalled = broker.end_offsets.timed_out(broker.state.now);
            broker.reset_channels(stalled, Channel::EndOffsets, out);
        };
        broker.txn_peers.deadline() => {
            let has_address = |node, channel| broker.cluster.peers.has_address(node, channel);
            let stalled = broker.txn_peers.stalled(cx!(broker, out), has_address);
            for (node, channel) in stalled {
                broker.reset_channel(node, channel, out);
            }
        };
        None => {
            let cx = cx!(broker, out);
            let has_address = |node| broker.cluster.peers.has_address(node, Channel::Share);
            let stalled = broker.persister.peers().stalled(cx, has_address);
            broker.reset_channels(stalled, Channel::Share, out);
        };
    }
}

#[inline]
fn earlier(a: Option<Millis>, b: Option<Millis>) -> Option<Millis> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        _ => a.or(b),
    }
}

impl Broker {
    /// The time of the next timer.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let background =
            if self.background.is_due() { self.deadline_of(Group::Background) } else { self.background.deadline() };
        earlier(self.deadline_of(Group::RecordPath), background)
    }

    /// Runs due timers and the work that follows a step.
    pub(crate) fn tick(&mut self, out: &mut Vec<Effect<'_>>) {
        self.background.begin(self.state.now);
        self.poll(true, out);
    }

    /// Call this last in a step.
    #[inline]
    pub(crate) fn end_poll(&mut self) {
        if self.background.is_due() {
            self.background.end(self.deadline_of(Group::Background));
        }
    }

    /// Polls the components that the last step has skipped, and panics if they had work. `send_due` sends their requests.
    pub(crate) fn check_skipped_poll(&mut self, send_due: fn(&mut Broker, &mut Vec<Effect<'_>>)) {
        let known = self.background.deadline();
        if self.background.is_due() || known.is_some_and(|at| at <= self.state.now) {
            return;
        }
        assert_eq!(self.deadline_of(Group::Background), known, "a timer has changed, but no poll is scheduled");

        let mut effects = Vec::new();
        self.background.schedule();
        self.background.begin(self.state.now);
        self.poll(false, &mut effects);
        send_due(self, &mut effects);
        self.end_poll();
        let is_idle = effects.is_empty() && !self.background.is_due() && self.background.deadline() == known;
        assert!(is_idle, "a component had work, but no poll was scheduled: {effects:?}");
    }
}
