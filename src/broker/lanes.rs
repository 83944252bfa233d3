//! Tracks the address of every other node for each peer channel.

use super::Broker;
use crate::event::{DisconnectReason, Effect, Level, PeerChannel};
use crate::types::{Millis, NodeId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct PeerAddresses {
    /// The addresses last passed to the daemon.
    published: BTreeMap<(NodeId, PeerChannel), (String, u16)>,
    /// Broker registrations have changed, so the addresses must be refreshed.
    brokers_changed: bool,
}

impl PeerAddresses {
    /// Schedules an address refresh.
    pub(super) fn brokers_changed(&mut self) {
        self.brokers_changed = true;
    }

    /// Whether the daemon has an address for a node.
    pub(super) fn has_address(&self, node: NodeId, lane: PeerChannel) -> bool {
        self.published.contains_key(&(node, lane))
    }
}

impl Broker {
    /// Passes the controllers' addresses to the daemon. They are known before any metadata is loaded.
    pub(super) fn publish_controller_addresses(
        &mut self,
        controllers: &BTreeMap<NodeId, (String, u16)>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let is_old =
            |(node, lane): &&(NodeId, PeerChannel)| *lane == PeerChannel::Quorum && !controllers.contains_key(node);
        let old: Vec<(NodeId, PeerChannel)> = self.peer_addresses.published.keys().filter(is_old).copied().collect();
        for (node, _) in old {
            for lane in [PeerChannel::Quorum, PeerChannel::Control, PeerChannel::Observe] {
                self.publish_address(node, lane, None, out);
            }
        }
        let me = self.node;
        for (node, address) in controllers.iter().filter(|(node, _)| **node != me) {
            for lane in [PeerChannel::Quorum, PeerChannel::Control, PeerChannel::Observe] {
                self.publish_address(*node, lane, Some(address.clone()), out);
            }
        }
        for (server, address) in self.bootstrap_servers() {
            self.publish_address(server, PeerChannel::Observe, Some(address), out);
        }
    }

    /// Whether the daemon has an address for a node.
    pub fn is_reachable(&self, node: NodeId, lane: PeerChannel) -> bool {
        self.peer_addresses.has_address(node, lane)
    }

    /// Closes a channel, which may reconnect immediately. The daemon reports no disconnect for it.
    pub fn reset_channel(&mut self, node: NodeId, lane: PeerChannel, out: &mut Vec<Effect<'_>>) {
        let Some(address) = self.peer_addresses.published.get(&(node, lane)).cloned() else { return };
        out.push(Effect::Peer { node, lane, address: None });
        out.push(Effect::Peer { node, lane, address: Some(address) });
    }

    /// Handles an invalid response from a node: resets the channel and backs off.
    pub fn on_invalid_response(
        &mut self,
        now: Millis,
        node: NodeId,
        lane: PeerChannel,
        why: &str,
        out: &mut Vec<Effect<'_>>,
    ) {
        let message = format!("invalid response from node {node} ({why}); reconnecting");
        out.push(Effect::Note { level: Level::Warn, message });
        self.reset_channel(node, lane, out);
        match lane {
            PeerChannel::Quorum => {}
            PeerChannel::Observe => self.on_observer_disconnect(node, DisconnectReason::Unreached),
            PeerChannel::Control => self.on_control_disconnect(now, node),
            PeerChannel::Fetch => self.on_fetch_disconnect(now, node),
        }
    }

    /// Runs after every step: refreshes addresses and polls the replica fetcher.
    pub(super) fn poll_peers(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if std::mem::take(&mut self.peer_addresses.brokers_changed) {
            self.publish_broker_addresses(out);
        }
        self.poll_replica_fetcher(now, out);
    }

    /// Passes the other brokers' registered inter-broker endpoints to the daemon.
    fn publish_broker_addresses(&mut self, out: &mut Vec<Effect<'_>>) {
        let Some(listener) = self.settings.listeners.get(self.settings.cluster.inter_broker_listener) else { return };
        let others = self.image.brokers().filter(|broker| broker.id != self.node);
        let now: BTreeMap<NodeId, (String, u16)> = others
            .filter_map(|broker| {
                let (host, port) = broker.endpoint(&listener.name)?;
                Some((broker.id, (host.to_owned(), port)))
            })
            .collect();
        // In ZooKeeper mode the controller is reached on its inter-broker listener.
        let lanes: &[PeerChannel] = match self.settings.cluster.zookeeper {
            Some(_) => &[PeerChannel::Fetch, PeerChannel::Control],
            None => &[PeerChannel::Fetch],
        };
        let gone =
            self.peer_addresses.published.keys().filter(|(node, lane)| lanes.contains(lane) && !now.contains_key(node));
        for (node, lane) in gone.copied().collect::<Vec<_>>() {
            self.publish_address(node, lane, None, out);
        }
        for (node, address) in now {
            for lane in lanes {
                self.publish_address(node, *lane, Some(address.clone()), out);
            }
        }
    }

    fn publish_address(
        &mut self,
        node: NodeId,
        lane: PeerChannel,
        address: Option<(String, u16)>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let known = self.peer_addresses.published.get(&(node, lane));
        if known == address.as_ref() {
            return;
        }
        let moved = known.is_some();
        match &address {
            Some(address) => self.peer_addresses.published.insert((node, lane), address.clone()),
            None => self.peer_addresses.published.remove(&(node, lane)),
        };
        if moved {
            match lane {
                PeerChannel::Quorum => {}
                PeerChannel::Observe => self.on_observer_disconnect(node, DisconnectReason::Unreached),
                PeerChannel::Control => self.on_control_disconnect(self.now, node),
                PeerChannel::Fetch => self.on_fetch_disconnect(self.now, node),
            }
        }
        if moved && address.is_some() {
            out.push(Effect::Peer { node, lane, address: None });
        }
        out.push(Effect::Peer { node, lane, address });
    }
}
