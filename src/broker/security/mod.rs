//! The security state of connections and requests: who sent a request, what the sender may do, and how fast.

mod access;
mod allowed;
mod amendments;
mod audit;
pub(crate) mod quotas;
pub(crate) mod sessions;
mod token_credentials;

pub(crate) use access::{Access, Caller};
pub(crate) use allowed::AllowedCache;
pub(crate) use amendments::{Amendment, PendingAmendment};
pub(crate) use audit::{AuditLog, Quoted};
pub(crate) use quotas::Quotas;
pub(crate) use sessions::Sessions;

use super::context::NodeState;
use super::{Connections, MetadataLog, ReplyTo, Status};
use amendments::Amendments;
use kq_base::collections::SmallMap;
use kq_base::event::{Level, Peer};
use kq_base::types::{ConnId, Millis, NodeId};
use kq_config::BrokerSettings;
use kq_step::{Channel, Effect};
use std::collections::{BTreeMap, BTreeSet};

/// The host of a forwarded request whose client's address is not known. Only ACLs for the host `*` match it.
pub(crate) const UNKNOWN_HOST: &str = "unknown";

/// Minimum interval between log messages about one peer channel whose requests are denied.
const PEER_DENIAL_LOG_INTERVAL_MS: Millis = 30_000;

/// The party on whose behalf another node has sent a request.
#[derive(Debug)]
pub(crate) enum Origin {
    Client(Caller),
    /// The sending node itself, whose CLUSTER_ACTION right covers the request.
    Node,
}

/// A request that another node has sent on a client's behalf.
#[derive(Debug)]
pub(crate) struct Forwarded {
    pub origin: Origin,
    /// The Envelope that carried the request, if any.
    pub envelope: Option<ReplyTo>,
}

#[derive(Debug)]
pub(crate) struct Security {
    pub sessions: Sessions,
    pub quotas: Quotas,
    pub amendments: Amendments,
    /// The node has an authorizer, or a listener with TLS or SASL.
    is_enabled: bool,
    /// Forwarded requests that are not answered yet, by connection and slot.
    forwarded: BTreeMap<(ConnId, u64), Forwarded>,
    /// Requests for which an [`Effect::Redispatch`] is on its way.
    redispatched: BTreeSet<(ConnId, u64)>,
    /// Closed connections that still have requests to dispatch. They keep their principal until then.
    closed: BTreeSet<ConnId>,
    /// Connections that have sent ApiVersions.
    clients: BTreeSet<ConnId>,
    /// When a denial by each peer was last logged.
    peer_denials: SmallMap<(NodeId, Channel), Millis>,
    /// Since when this node has known the quorum's leader, while the ACLs are not loaded.
    leader_known_at: Option<Millis>,
}

impl Security {
    pub(crate) fn new(settings: &BrokerSettings, seed: [u64; 2]) -> Self {
        let security = &settings.security;
        let authenticates = security.listeners.iter().any(|listener| listener.tls.is_some() || listener.sasl.is_some());
        Security {
            sessions: Sessions::new(seed),
            quotas: Quotas::default(),
            amendments: Amendments::default(),
            is_enabled: authenticates || security.authorizer.is_some(),
            forwarded: BTreeMap::new(),
            redispatched: BTreeSet::new(),
            closed: BTreeSet::new(),
            clients: BTreeSet::new(),
            peer_denials: SmallMap::new(),
            leader_known_at: None,
        }
    }

    /// Whether the node has an authorizer, or a listener with TLS or SASL.
    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// The client that a request is from. For a forwarded request that is not the owner of the connection.
    pub(crate) fn caller(&self, conn: ConnId, slot: u64, peer: &Peer) -> Caller {
        match self.forwarded(conn, slot).map(|forwarded| &forwarded.origin) {
            Some(Origin::Client(client)) => client.clone(),
            Some(Origin::Node) | None => {
                Caller { principal: self.sessions.principal(conn).clone(), host: peer.host.clone() }
            }
        }
    }

    pub(crate) fn forwarded(&self, conn: ConnId, slot: u64) -> Option<&Forwarded> {
        self.forwarded.get(&(conn, slot))
    }

    pub(crate) fn has_forwarded(&self) -> bool {
        !self.forwarded.is_empty()
    }

    pub(crate) fn insert_forwarded(&mut self, conn: ConnId, slot: u64, forwarded: Forwarded) {
        self.forwarded.insert((conn, slot), forwarded);
    }

    pub(crate) fn take_forwarded(&mut self, conn: ConnId, slot: u64) -> Option<Forwarded> {
        self.forwarded.remove(&(conn, slot))
    }

    /// Marks a connection as a client's. Clients are recognized by ApiVersions, which nodes never send.
    pub(crate) fn mark_client(&mut self, conn: ConnId) {
        self.clients.insert(conn);
    }

    pub(crate) fn is_client(&self, conn: ConnId) -> bool {
        self.clients.contains(&conn)
    }

    /// Whether a connection has closed while one of its requests was waiting to be dispatched again.
    pub(crate) fn is_closed(&self, conn: ConnId) -> bool {
        self.closed.contains(&conn)
    }

    /// Whether the request has been dispatched before. It is authorized again, so its amendment is dropped.
    pub(crate) fn take_redispatch(&mut self, conn: ConnId, slot: u64) -> bool {
        self.amendments.remove(conn, slot);
        self.redispatched.remove(&(conn, slot))
    }

    pub(super) fn disconnected(&mut self, conn: ConnId) {
        if self.is_enabled {
            self.closed.insert(conn);
        } else {
            self.remove_connection(conn);
        }
    }

    /// Notes the requests that a step has dispatched again, and drops the closed connections that have none left.
    pub(crate) fn finish_step(&mut self, connections: &Connections, effects: &[Effect<'_>]) {
        for effect in effects {
            if let Effect::Redispatch { conn, slot, .. } = effect {
                self.redispatched.insert((*conn, *slot));
            }
        }
        if self.closed.is_empty() {
            return;
        }
        let is_idle = |conn: &ConnId| {
            !connections.is_orphaned(*conn) && self.redispatched.range((*conn, 0)..=(*conn, u64::MAX)).next().is_none()
        };
        let idle: Vec<ConnId> = self.closed.iter().copied().filter(is_idle).collect();
        idle.into_iter().for_each(|conn| self.remove_connection(conn));
    }

    fn remove_connection(&mut self, conn: ConnId) {
        self.sessions.remove(conn);
        self.quotas.disconnected(conn);
        self.amendments.disconnected(conn);
        self.forwarded.retain(|(of, _), _| *of != conn);
        self.closed.remove(&conn);
        self.clients.remove(&conn);
    }

    /// Whether the image has caught up with the cluster's ACLs. Called until it returns true.
    pub(crate) fn has_loaded_acls(&mut self, state: &NodeState, status: Status, metadata: &MetadataLog) -> bool {
        if metadata.is_controller_active() {
            return true;
        }
        let cluster = &state.settings.cluster;
        if cluster.roles.broker {
            // The broker has replayed its own registration, and so every earlier record.
            return status.is_ready();
        }
        // A controller-only follower writes no record that it could wait for. It allows its leader one election
        // timeout to send what is missing.
        let Some(quorum) = metadata.quorum_status().filter(|quorum| quorum.leader.is_some()) else {
            self.leader_known_at = None;
            return false;
        };
        let since = *self.leader_known_at.get_or_insert(state.now);
        state.now.saturating_sub(since) >= cluster.quorum_fetch_timeout_ms
            && i64::try_from(quorum.committed).is_ok_and(|index| 0 < index && index < metadata.metadata_end())
    }

    /// Logs that another node has denied one of this node's requests, at a limited rate.
    pub(crate) fn report_peer_denial(
        &mut self,
        now: Millis,
        node: NodeId,
        channel: Channel,
        out: &mut Vec<Effect<'_>>,
    ) {
        let logged_at = self.peer_denials.get(&(node, channel));
        if logged_at.is_some_and(|at| now.saturating_sub(*at) < PEER_DENIAL_LOG_INTERVAL_MS) {
            return;
        }
        self.peer_denials.insert((node, channel), now);
        let requests = match channel {
            Channel::Quorum | Channel::Observe => "quorum",
            Channel::Control => "controller",
            Channel::Fetch => "replica fetch",
            Channel::Verify | Channel::Markers => "transaction",
            Channel::Share => "share group state",
            Channel::DeadLetters => "dead-letter",
            Channel::EndOffsets | Channel::LagTimes => "group lag",
            Channel::Repair => "repair",
            Channel::EpochQueries => "leader epoch",
        };
        let message = format!(
            "node {node} does not authorize this node's {requests} requests (hint: add this node's principal to \
             super.users on every node; the `audit: denied` lines in the log of node {node} name it)"
        );
        out.push(Effect::Log { level: Level::Error, message });
    }
}
