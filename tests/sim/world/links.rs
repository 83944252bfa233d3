//! Network links of limited bandwidth. Each node has one full-duplex link, which its connections share fairly, as TCP
//! connections do. The links of clients are unlimited.

use super::net::{Direction, Packet};
use super::{Cluster, Event};
use crate::faults::Link;
use kq_base::types::{ConnId, Millis};
use kq_step::Input;
use std::collections::{BTreeMap, VecDeque};

/// One direction of a node's link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Egress(usize),
    Ingress(usize),
}

pub struct Links {
    /// The bandwidth of each side of each host's link.
    pub bytes_per_ms: Vec<usize>,
    /// The connections that have packets to send. An [`Event::Transmit`] is scheduled while there are any.
    flows: BTreeMap<(u64, Direction), Flow>,
    saturated_ms: BTreeMap<Side, Millis>,
}

/// One direction of a connection.
struct Flow {
    sides: Vec<Side>,
    packets: VecDeque<Packet>,
    /// The bytes of the first packet that have been sent.
    sent_bytes: usize,
}

/// The bandwidth that a side has left in this millisecond, and the number of flows that still need their share.
struct Budget {
    bytes: usize,
    flows: usize,
}

impl Flow {
    fn unsent_bytes(&self) -> usize {
        self.packets.iter().map(Packet::size).sum::<usize>() - self.sent_bytes
    }

    fn pop_sent(&mut self) -> Option<Packet> {
        self.sent_bytes = self.sent_bytes.checked_sub(self.packets.front()?.size())?;
        self.packets.pop_front()
    }
}

impl Links {
    pub fn new(bytes_per_ms: Vec<usize>) -> Links {
        Links { bytes_per_ms, flows: BTreeMap::new(), saturated_ms: BTreeMap::new() }
    }

    /// The total time for which all bandwidth of a side was in use.
    pub fn saturated_ms(&self, side: Side) -> Millis {
        self.saturated_ms.get(&side).copied().unwrap_or(0)
    }

    /// Divides the bandwidth of one millisecond among the flows.
    fn share_bandwidth(&mut self) {
        let mut budgets = BTreeMap::new();
        for side in self.flows.values().flat_map(|flow| &flow.sides) {
            let (Side::Egress(host) | Side::Ingress(host)) = *side;
            budgets.entry(*side).or_insert(Budget { bytes: self.bytes_per_ms[host], flows: 0 }).flows += 1;
        }

        // Short flows go first, so that the others get the unused part of their shares.
        let mut flows: Vec<&mut Flow> = self.flows.values_mut().collect();
        flows.sort_by_key(|flow| flow.unsent_bytes());
        for flow in flows {
            let shares = flow.sides.iter().map(|side| budgets[side].bytes / budgets[side].flows);
            let bytes = shares.fold(flow.unsent_bytes(), usize::min);
            flow.sent_bytes += bytes;
            for side in &flow.sides {
                let budget = budgets.get_mut(side).expect("inserted above");
                budget.bytes -= bytes;
                budget.flows -= 1;
            }
        }

        for (side, budget) in budgets {
            *self.saturated_ms.entry(side).or_default() += Millis::from(budget.bytes == 0);
        }
    }
}

impl Cluster {
    /// Queues a packet behind the earlier ones of its connection. On unlimited links it leaves at once.
    pub(super) fn enqueue(&mut self, id: u64, way: Direction, (from, to): Link, packet: Packet) {
        let Some(links) = &mut self.links else { return self.propagate(id, way, packet) };
        let was_idle = links.flows.is_empty();

        let flow = links.flows.entry((id, way)).or_insert_with(|| {
            let egress = (from < self.hosts.len()).then_some(Side::Egress(from));
            let ingress = (to < self.hosts.len()).then_some(Side::Ingress(to));
            Flow { sides: egress.into_iter().chain(ingress).collect(), packets: VecDeque::new(), sent_bytes: 0 }
        });
        flow.packets.push_back(packet);

        if was_idle {
            self.at(self.now + 1, Event::Transmit);
        }
    }

    /// Tells a node once its responses have left on a connection.
    pub(super) fn report_sent(&mut self, host: usize, incarnation: u64, conn: u64) {
        if self.links.as_ref().is_some_and(|links| links.flows.contains_key(&(conn, Direction::ToClient))) {
            self.at(self.now + 1, Event::AwaitSent { host, incarnation, conn });
        } else if self.hosts[host].incarnation == incarnation {
            self.step(host, Input::ResponsesSent { conn: ConnId(conn) });
        }
    }

    /// Sends the bytes of one millisecond on all links.
    pub(super) fn transmit(&mut self) {
        let links = self.links.as_mut().expect("the links are limited");
        links.flows.retain(|(id, _), _| self.conns.contains_key(id));
        links.share_bandwidth();

        let mut sent = Vec::new();
        for (&(id, way), flow) in &mut links.flows {
            while let Some(packet) = flow.pop_sent() {
                sent.push((id, way, packet));
            }
        }
        links.flows.retain(|_, flow| !flow.packets.is_empty());
        if !links.flows.is_empty() {
            self.at(self.now + 1, Event::Transmit);
        }

        for (id, way, packet) in sent {
            self.propagate(id, way, packet);
        }
    }
}
