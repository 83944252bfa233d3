//! Tracks the address of every other node for each peer channel.

use crate::broker::context::{Cx, Event};
use kq_base::collections::{CollectMap, SmallMap};

use crate::broker::metadata_log::bootstrap_servers;
use kq_base::types::NodeId;
use kq_step::{Channel, Effect};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct PeerAddresses {
    /// The addresses last passed to the daemon.
    published: SmallMap<(NodeId, Channel), (String, u16)>,
    /// Broker registrations have changed, so the addresses must be refreshed.
    brokers_changed: bool,
}

impl PeerAddresses {
    /// Schedules an address refresh.
    pub(crate) fn brokers_changed(&mut self) {
        self.brokers_changed = true;
    }

    /// Whether the daemon has an address for a node.
    pub(crate) fn has_address(&self, node: NodeId, channel: Channel) -> bool {
        self.published.contains_key(&(node, channel))
    }
}

impl PeerAddresses {
    /// Passes the controllers' addresses to the daemon. They are known before any metadata is loaded.
    pub(crate) fn publish_controller_addresses(
        &mut self,
        cx: &mut Cx<'_, '_>,
        controllers: &BTreeMap<NodeId, (String, u16)>,
    ) {
        let is_old =
            |(node, channel): &&(NodeId, Channel)| *channel == Channel::Quorum && !controllers.contains_key(node);
        let old: Vec<(NodeId, Channel)> = self.published.keys().filter(is_old).copied().collect();
        for (node, _) in old {
            for channel in [Channel::Quorum, Channel::Control, Channel::Observe] {
                self.publish_address(cx, node, channel, None);
            }
        }
        let local_node = cx.node;
        for (node, address) in controllers.iter().filter(|(node, _)| **node != local_node) {
            for channel in [Channel::Quorum, Channel::Control, Channel::Observe] {
                self.publish_address(cx, *node, channel, Some(address.clone()));
            }
        }
        for (server, address) in bootstrap_servers(cx.settings) {
            self.publish_address(cx, server, Channel::Observe, Some(address));
        }
    }

    /// Closes a channel, which may reconnect immediately. The daemon reports no disconnect for it.
    pub(crate) fn reset_channel(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, channel: Channel) {
        let Some(address) = self.published.get(&(node, channel)).cloned() else { return };
        cx.out.push(Effect::Peer { node, channel, address: None });
        cx.out.push(Effect::Peer { node, channel, address: Some(address) });
    }

    /// Refreshes the brokers' addresses if their registrations have changed.
    pub(crate) fn poll_peers(&mut self, cx: &mut Cx<'_, '_>) {
        if std::mem::take(&mut self.brokers_changed) {
            self.publish_broker_addresses(cx);
        }
    }

    /// Passes the other brokers' registered inter-broker endpoints to the daemon.
    fn publish_broker_addresses(&mut self, cx: &mut Cx<'_, '_>) {
        let Some(listener) = cx.settings.listeners.get(cx.settings.cluster.inter_broker_listener) else { return };
        let others = cx.image.brokers().filter(|broker| broker.id != cx.node);
        let current: BTreeMap<NodeId, (String, u16)> = others
            .filter_map(|broker| {
                let (host, port) = broker.endpoint(&listener.name)?;
                Some((broker.id, (host.to_owned(), port)))
            })
            .collect_map();
        let mut channels = vec![Channel::Fetch];
        channels.extend(Channel::CALLS);
        // In ZooKeeper mode the controller is reached on its inter-broker listener.
        if cx.settings.cluster.zookeeper.is_some() {
            channels.push(Channel::Control);
        }
        let removed =
            self.published.keys().filter(|(node, channel)| channels.contains(channel) && !current.contains_key(node));
        for (node, channel) in removed.copied().collect::<Vec<_>>() {
            self.publish_address(cx, node, channel, None);
        }
        for (node, address) in current {
            for channel in &channels {
                self.publish_address(cx, node, *channel, Some(address.clone()));
            }
        }
    }

    fn publish_address(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, channel: Channel, address: Option<(String, u16)>) {
        let known = self.published.get(&(node, channel));
        if known == address.as_ref() {
            return;
        }
        let moved = known.is_some();
        match &address {
            Some(address) => self.published.insert((node, channel), address.clone()),
            None => self.published.remove(&(node, channel)),
        };
        if moved {
            cx.emit(Event::ChannelClosed(node, channel));
        }
        if moved && address.is_some() {
            cx.out.push(Effect::Peer { node, channel, address: None });
        }
        cx.out.push(Effect::Peer { node, channel, address });
    }
}
