//! Tracks the address of every other node for each peer channel.

use super::Broker;
use crate::event::{Effect, Lane, Level, Loss};
use crate::types::{Millis, NodeId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Lanes {
    /// The addresses last passed to the daemon.
    told: BTreeMap<(NodeId, Lane), (String, u16)>,
    /// Broker registrations have changed, so the addresses must be refreshed.
    brokers_changed: bool,
}

impl Lanes {
    /// Schedules an address refresh.
    pub(super) fn brokers_changed(&mut self) {
        self.brokers_changed = true;
    }

    /// Whether the daemon has an address for a node.
    pub(super) fn is_told(&self, node: NodeId, lane: Lane) -> bool {
        self.told.contains_key(&(node, lane))
    }
}

impl Broker {
    /// Passes the controllers' addresses to the daemon. They are known before any metadata is loaded.
    pub(super) fn tell_voters(&mut self, controllers: &BTreeMap<NodeId, (String, u16)>, out: &mut Vec<Effect<'_>>) {
        let is_old = |(node, lane): &&(NodeId, Lane)| *lane == Lane::Quorum && !controllers.contains_key(node);
        let old: Vec<(NodeId, Lane)> = self.lanes.told.keys().filter(is_old).copied().collect();
        for (node, _) in old {
            for lane in [Lane::Quorum, Lane::Control, Lane::Observe] {
                self.tell_address(node, lane, None, out);
            }
        }
        let me = self.node;
        for (node, address) in controllers.iter().filter(|(node, _)| **node != me) {
            for lane in [Lane::Quorum, Lane::Control, Lane::Observe] {
                self.tell_address(*node, lane, Some(address.clone()), out);
            }
        }
        for (server, address) in self.bootstrap_servers() {
            self.tell_address(server, Lane::Observe, Some(address), out);
        }
    }

    /// Whether the daemon has an address for a node.
    pub fn is_reachable(&self, node: NodeId, lane: Lane) -> bool {
        self.lanes.is_told(node, lane)
    }

    /// Closes a channel, which may reconnect immediately. The daemon reports no disconnect for it.
    pub fn reset_lane(&mut self, node: NodeId, lane: Lane, out: &mut Vec<Effect<'_>>) {
        let Some(address) = self.lanes.told.get(&(node, lane)).cloned() else { return };
        out.push(Effect::Peer { node, lane, address: None });
        out.push(Effect::Peer { node, lane, address: Some(address) });
    }

    /// Handles an invalid response from a node: resets the channel and backs off.
    pub fn distrust(&mut self, now: Millis, node: NodeId, lane: Lane, why: &str, out: &mut Vec<Effect<'_>>) {
        let message = format!("invalid response from node {node} ({why}); reconnecting");
        out.push(Effect::Note { level: Level::Warn, message });
        self.reset_lane(node, lane, out);
        match lane {
            Lane::Quorum => {}
            Lane::Observe => self.asks_lost(node, Loss::Unreached),
            Lane::Control => self.control_lost(now, node),
            Lane::Fetch => self.fetch_lost(now, node),
        }
    }

    /// Runs after every step: refreshes addresses and polls the replica fetcher.
    pub(super) fn mind_lanes(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if std::mem::take(&mut self.lanes.brokers_changed) {
            self.tell_brokers(out);
        }
        self.mind_fetches(now, out);
    }

    /// Passes the other brokers' registered inter-broker endpoints to the daemon.
    fn tell_brokers(&mut self, out: &mut Vec<Effect<'_>>) {
        let Some(listener) = self.settings.listeners.get(self.settings.cluster.inter_broker_listener) else { return };
        let others = self.image.brokers().filter(|broker| broker.id != self.node);
        let now: BTreeMap<NodeId, (String, u16)> = others
            .filter_map(|broker| {
                let (host, port) = broker.endpoint(&listener.name)?;
                Some((broker.id, (host.to_owned(), port)))
            })
            .collect();
        // In ZooKeeper mode the controller is reached on its inter-broker listener.
        let lanes: &[Lane] = match self.settings.cluster.zookeeper {
            Some(_) => &[Lane::Fetch, Lane::Control],
            None => &[Lane::Fetch],
        };
        let gone = self.lanes.told.keys().filter(|(node, lane)| lanes.contains(lane) && !now.contains_key(node));
        for (node, lane) in gone.copied().collect::<Vec<_>>() {
            self.tell_address(node, lane, None, out);
        }
        for (node, address) in now {
            for lane in lanes {
                self.tell_address(node, *lane, Some(address.clone()), out);
            }
        }
    }

    fn tell_address(&mut self, node: NodeId, lane: Lane, address: Option<(String, u16)>, out: &mut Vec<Effect<'_>>) {
        let known = self.lanes.told.get(&(node, lane));
        if known == address.as_ref() {
            return;
        }
        let moved = known.is_some();
        match &address {
            Some(address) => self.lanes.told.insert((node, lane), address.clone()),
            None => self.lanes.told.remove(&(node, lane)),
        };
        if moved {
            match lane {
                Lane::Quorum => {}
                Lane::Observe => self.asks_lost(node, Loss::Unreached),
                Lane::Control => self.control_lost(self.now, node),
                Lane::Fetch => self.fetch_lost(self.now, node),
            }
        }
        if moved && address.is_some() {
            out.push(Effect::Peer { node, lane, address: None });
        }
        out.push(Effect::Peer { node, lane, address });
    }
}
