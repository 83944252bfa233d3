//! Faults of links and connections.

use super::{Condition, Faults, Link};
use crate::rng::Rng;
use crate::scenario::Part;
use crate::world::host::{CONTROLLER_PORT, DATA_PORT, Role};
use crate::world::net::{Conn, Direction, Initiator, Packet};
use crate::world::{CLIENT_LOCATIONS, Cluster, FOREVER_MS};
use kq_base::types::Millis;
use kq_step::Channel;

/// The links in both directions between two sets of locations.
fn both_ways(some: &[usize], others: &[usize]) -> Vec<Link> {
    some.iter().flat_map(|a| others.iter().flat_map(move |b| [(*a, *b), (*b, *a)])).collect()
}

impl Faults {
    pub fn is_blocked(&self, link: Link) -> bool {
        self.conditions().any(|condition| matches!(condition, Condition::Blocked(links) if links.contains(&link)))
    }

    /// Whether a firewall drops a connection between two brokers. `link` begins at the one that has opened it.
    pub fn is_firewalled(&self, link: Link, conn: u64) -> bool {
        self.conditions().any(|condition| match condition {
            Condition::Firewalled(links) => links.contains(&link),
            Condition::ClosedToNew(closed, spared) => *closed == link && !spared.contains(&conn),
            _ => false,
        })
    }

    pub fn has(&self, condition: &Condition) -> bool {
        self.conditions().any(|other| other == condition)
    }

    pub fn is_silent(&self, conn: u64) -> bool {
        self.conditions().any(|condition| matches!(condition, Condition::Silent(conns) if conns.contains(&conn)))
    }

    /// The extra latency of a link, and the time for which a packet occupies its connection.
    pub fn delay_ms(&self, link: Link, bytes: usize) -> (Millis, Millis) {
        self.conditions().fold((0, 0), |(latency, transfer), condition| match condition {
            Condition::Latency(links, ms) if links.contains(&link) => (latency.max(*ms), transfer),
            Condition::Narrow(links, rate) if links.contains(&link) => {
                (latency, transfer.max((bytes / rate) as Millis))
            }
            _ => (latency, transfer),
        })
    }
}

impl Cluster {
    pub(super) fn disturb_network(&mut self, h: usize, fault: Part, rng: &mut Rng, ms: Millis) {
        let nodes = self.hosts.len();
        // The other nodes, some clients, and sometimes ZooKeeper.
        let mut others: Vec<usize> = (0..nodes + rng.below(CLIENT_LOCATIONS + 1)).filter(|other| *other != h).collect();
        others.extend(rng.one_in(2).then_some(nodes + CLIENT_LOCATIONS));
        let accepted = self.conns.iter().filter(|(_, conn)| conn.server == h).map(|(id, _)| *id);
        // The number of connections must not change the later draws.
        let mut per_conn = Rng(rng.bits());
        let some_conns: Vec<u64> = accepted.filter(|_| per_conn.one_in(2)).collect();
        let condition = match fault {
            Part::ResetConnections => return some_conns.into_iter().for_each(|conn| self.reset(conn)),
            Part::SilentConnections => Condition::Silent(some_conns),
            Part::Latency => Condition::Latency(
                both_ways(&[h], &others).into_iter().filter(|_| rng.one_in(2)).collect(),
                rng.below(120),
            ),
            Part::NarrowLinks => Condition::Narrow(both_ways(&[h], &others), 4 + rng.below(40_usize)),
            Part::OneWayLinks => {
                let is_mute = rng.one_in(2);
                let only = rng.one_in(3).then(|| rng.below(nodes));
                others.retain(|other| only.is_none_or(|only| only == *other));
                Condition::Blocked(
                    others.into_iter().map(|other| if is_mute { (h, other) } else { (other, h) }).collect(),
                )
            }
            Part::Isolation => Condition::Blocked(both_ways(&[h], &others)),
            // All other nodes reach both of these two.
            Part::Split if rng.one_in(2) => Condition::Blocked(both_ways(&[h], &[(h + 1) % nodes])),
            Part::Split => {
                let (one, other): (Vec<usize>, Vec<usize>) =
                    (0..=nodes + CLIENT_LOCATIONS).partition(|_| rng.one_in(2));
                Condition::Blocked(both_ways(&one, &other))
            }
            _ => {
                let has_both = self.hosts[h].role == Role::Both && !self.scenario.has(Part::ZooKeeper);
                let is_controller = self.hosts[h].role == Role::Controller || (has_both && rng.one_in(2));
                Condition::ClosedPort(h, if is_controller { CONTROLLER_PORT } else { DATA_PORT })
            }
        };
        self.impose(condition, ms);
    }

    pub(super) fn reset(&mut self, conn: u64) {
        self.post(conn, Direction::ToClient, Packet::Fin);
        self.post(conn, Direction::ToServer, Packet::Fin);
    }

    /// Starts a firewall that has lost its state for all connections but those for replica fetches.
    pub fn close_to_new_connections(&mut self, link: Link) {
        let is_fetch = |conn: &Conn| matches!(conn.initiator, Initiator::Node(_, _, Channel::Fetch));
        let spared = self.conns.iter().filter(|(_, conn)| is_fetch(conn)).map(|(id, _)| *id).collect();
        self.impose(Condition::ClosedToNew(link, spared), FOREVER_MS);
    }

    /// Blocks all traffic between two sets of locations for a while. Returns the number of the condition.
    pub fn cut(&mut self, some: &[usize], others: &[usize], ms: Millis) -> u64 {
        self.impose(Condition::Blocked(both_ways(some, others)), ms)
    }
}
