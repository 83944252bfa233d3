//! Tracks which brokers answer this one's fetches and calls, and which followers fetch from it.
//!
//! Silence is counted in periodic checks instead of time, so a pause of this process counts only once.

use kq_base::types::{Millis, NodeId};
use kq_config::BrokerSettings;
use kq_step::Channel;
use std::collections::BTreeMap;

/// The number of checks per [`contact_timeout_ms`].
pub(crate) const CONTACT_CHECKS: u32 = 6;

/// The silence after which a node counts as lost: the session timeout, unless a healthy node may be silent that long.
pub(crate) fn contact_timeout_ms(settings: &BrokerSettings) -> Millis {
    let cluster = &settings.cluster;
    let idle_ms = cluster.broker_heartbeat_interval_ms.max(cluster.replica.fetch_wait_max_ms.into());
    cluster.broker_session_timeout_ms.max(idle_ms.saturating_mul(2))
}

/// Calls on one channel that have failed without a response between them.
#[derive(Debug, Default)]
struct FailedCalls {
    /// The checks since the first failure.
    checks: u32,
    /// The value of `checks` at the latest failure.
    latest: u32,
}

/// The contact with a broker that this one follows, or calls for a transaction or a share group.
#[derive(Debug, Default)]
pub(super) struct LeaderContact {
    /// A response has arrived since the last check.
    pub has_response: bool,
    /// A response since the last check reported that the node does not lead a partition.
    pub has_refusal: bool,
    /// Consecutive checks that found such a refusal.
    refused_checks: u32,
    /// The checks for which the last response still counts.
    reachable_checks: u32,
    /// Consecutive checks that expected a response and found none.
    silent_checks: u32,
    /// The leader's broker epoch, unless it is fenced or stopping.
    epoch: Option<i64>,
    /// The broker was unreachable, and has not answered as a leader since.
    is_suspect: bool,
    /// A call has failed since the last response to a fetch.
    is_in_doubt: bool,
    /// A firewall may refuse new connections, and spare the one for fetches.
    failed_calls: BTreeMap<Channel, FailedCalls>,
}

impl LeaderContact {
    pub(crate) fn is_reachable(&self) -> bool {
        (self.has_response || self.reachable_checks > 0) && !self.are_calls_failing()
    }

    pub(crate) fn is_unreachable(&self) -> bool {
        (!self.has_response && self.silent_checks >= CONTACT_CHECKS) || self.are_calls_failing()
    }

    pub(crate) fn has_failed_calls(&self) -> bool {
        !self.failed_calls.is_empty()
    }

    pub(crate) fn on_call_failure(&mut self, channel: Channel) {
        let failed = self.failed_calls.entry(channel).or_default();
        failed.latest = failed.checks;
        self.is_in_doubt = true;
    }

    pub(crate) fn on_call_response(&mut self, channel: Channel) {
        self.failed_calls.remove(&channel);
    }

    fn are_calls_failing(&self) -> bool {
        self.failed_calls.values().any(|failed| failed.latest >= CONTACT_CHECKS)
    }

    /// Whether to send fetches even without partitions, which show when the leader's port works again.
    pub(crate) fn needs_probe(&self) -> bool {
        (self.is_suspect || self.is_in_doubt) && self.epoch.is_some()
    }

    /// Returns whether a new connection is needed. TCP retransmits a probe ever more rarely, and a node that keeps refusing
    /// may be another broker, which has taken over the leader's address.
    pub(crate) fn check(&mut self, epoch: Option<i64>, is_followed: bool) -> bool {
        let has_response = std::mem::take(&mut self.has_response);
        let is_running = std::mem::replace(&mut self.epoch, epoch) == epoch && epoch.is_some();
        let is_silent = !has_response && is_running && (is_followed || self.needs_probe());
        self.silent_checks = if is_silent { self.silent_checks.saturating_add(1) } else { 0 };
        self.reachable_checks = if has_response { CONTACT_CHECKS } else { self.reachable_checks.saturating_sub(1) };
        if has_response && is_followed {
            self.is_suspect = false;
        }
        self.is_in_doubt &= is_running && !has_response;
        self.failed_calls.retain(|_, failed| {
            failed.checks = failed.checks.saturating_add(1);
            is_running && failed.checks - failed.latest <= CONTACT_CHECKS
        });
        self.is_suspect |= self.is_unreachable();
        // The probe takes over from the calls, which end with a demotion. It must need a new connection as they do.
        let has_spared_probe = has_response && !is_followed && self.are_calls_failing();
        self.refused_checks =
            if std::mem::take(&mut self.has_refusal) { self.refused_checks % CONTACT_CHECKS + 1 } else { 0 };
        self.refused_checks == CONTACT_CHECKS
            || has_spared_probe
            || (is_silent && !is_followed && self.silent_checks.is_multiple_of(CONTACT_CHECKS))
    }
}

/// The followers that have fetched recently.
#[derive(Debug, Default)]
pub(crate) struct FollowerContact {
    /// The session id and session epoch of each, and the number of checks since they changed.
    by_node: BTreeMap<NodeId, ((i32, i32), u32)>,
}

impl FollowerContact {
    pub(crate) fn is_fetching(&self, node: NodeId) -> bool {
        self.by_node.get(&node).is_some_and(|(_, silent_checks)| *silent_checks < CONTACT_CHECKS)
    }

    pub(super) fn is_any_fetching(&self) -> bool {
        self.by_node.keys().any(|node| self.is_fetching(*node))
    }

    /// Whether a follower has fetched since the last check, or recently before it. `session` is its current one.
    pub(super) fn is_live(&self, node: NodeId, session: Option<(i32, i32)>) -> bool {
        self.is_fetching(node)
            || session.is_some_and(|session| self.by_node.get(&node).is_none_or(|it| it.0 != session))
    }

    /// Returns the followers that fetch again after a silence.
    pub(super) fn check(&mut self, sessions: BTreeMap<NodeId, (i32, i32)>) -> Vec<NodeId> {
        let has_resumed = |node: &NodeId| {
            self.by_node.contains_key(node)
                && !self.is_fetching(*node)
                && self.is_live(*node, sessions.get(node).copied())
        };
        let resumed = sessions.keys().copied().filter(has_resumed).collect();

        self.by_node.retain(|node, (_, silent_checks)| {
            *silent_checks = silent_checks.saturating_add(1);
            *silent_checks < CONTACT_CHECKS || sessions.contains_key(node)
        });
        for (node, session) in sessions {
            if self.by_node.get(&node).is_none_or(|(known, _)| *known != session) {
                self.by_node.insert(node, (session, 0));
            }
        }
        resumed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_refusals_end_the_connection() {
        let mut contact = LeaderContact::default();
        let mut check = |has_refusal| {
            contact.has_response = true;
            contact.has_refusal = has_refusal;
            contact.check(Some(1), true)
        };
        assert!((0..20).all(|n| !check(n % 5 > 0)) && !check(false));
        assert_eq!((1..=13).filter(|_| check(true)).collect::<Vec<_>>(), [6, 12]);
    }

    #[test]
    fn calls_that_keep_failing_outweigh_a_working_fetch() {
        let mut contact = LeaderContact::default();
        for _ in 0..=CONTACT_CHECKS {
            assert!(!contact.is_unreachable());
            contact.has_response = true;
            contact.check(Some(1), true);
            contact.on_call_failure(Channel::Markers);
            contact.on_call_response(Channel::Verify);
        }
        assert!(contact.is_unreachable() && !contact.is_reachable());
        contact.on_call_response(Channel::Markers);
        assert!(contact.is_reachable() && !contact.is_unreachable());
    }

    #[test]
    fn a_silent_leader_is_probed_until_it_answers_as_a_leader() {
        let mut contact = LeaderContact { has_response: true, ..LeaderContact::default() };
        for _ in 0..=CONTACT_CHECKS {
            assert!(contact.is_reachable() && !contact.is_unreachable());
            contact.check(Some(1), true);
        }
        contact.check(Some(1), false);
        assert!(contact.is_unreachable() && !contact.is_reachable() && contact.needs_probe());
        contact.check(Some(2), false);
        assert!(!contact.is_unreachable(), "a restarted broker gets the whole timeout");
        for is_followed in [false, true] {
            contact.has_response = true;
            contact.check(Some(2), is_followed);
            assert_eq!((contact.is_reachable(), contact.needs_probe()), (true, !is_followed));
        }
    }
}
