//! Evens out replica or leader counts with shortest augmenting paths between brokers.
//!
//! An edge from one broker to another means that some partition can be transferred between them. A transfer along a
//! path changes the counts of only its two ends. When no path leads to a broker with at least two fewer, the counts are
//! as even as possible. For replicas, an edge costs the copies that it adds. Cheapest paths keep the number of copies
//! minimal for the counts reached, so the graph never has a negative cycle.

use super::layout::{Layout, Search};
use std::collections::VecDeque;

/// The costs that an edge can have; see [`Layout::cost`].
const COSTS: [i64; 3] = [-1, 0, 1];
/// Fixed-point scale for a topic's imbalance relative to its size.
const RATIO_SCALE: i64 = 1024;

/// The unit that an edge transfers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    Replica,
    /// The preferred leadership, to another replica. All edges cost 0.
    Leader,
}

/// The last edge of the cheapest path to a broker, and the path's totals.
#[derive(Clone, Copy)]
struct Route {
    cost: i64,
    hops: usize,
    previous: usize,
}

/// The graph of possible transfers. While it is in use, the layout must change only through [`Flow::transfer`].
pub(crate) struct Flow {
    unit: Unit,
    brokers: usize,
    /// For each pair of brokers, the number of partitions that can be transferred at each of the [`COSTS`].
    edges: Vec<[i32; 3]>,
}

impl Flow {
    /// Builds the graph. The drained brokers must be empty.
    pub(crate) fn new(layout: &Layout<'_>, unit: Unit) -> Flow {
        let brokers = layout.brokers;
        let mut flow = Flow { unit, brokers, edges: vec![[0; 3]; brokers * brokers] };
        for partition in 0..layout.partitions.len() {
            flow.count(layout, partition, 1);
        }
        flow
    }

    /// Calls [`Layout::transfer`] and updates the edges.
    pub(crate) fn transfer(&mut self, layout: &mut Layout<'_>, partition: usize, from: usize, to: usize) {
        self.count(layout, partition, -1);
        layout.transfer(partition, from, to);
        self.count(layout, partition, 1);
    }

    /// Makes the counts as even as possible.
    pub(crate) fn even_out(&mut self, layout: &mut Layout<'_>) {
        loop {
            let mut sources: Vec<usize> = (0..self.brokers).collect();
            let mut changed = false;
            while let Some(from) = sources.iter().copied().max_by_key(|at| (self.load(layout, *at), layout.bytes[*at]))
            {
                if self.relieve(layout, from) {
                    changed = true;
                } else {
                    sources.retain(|other| *other != from);
                }
            }
            if !changed {
                return;
            }
        }
    }

    /// Returns the brokers to which a path leads from `from`, including itself.
    pub(crate) fn destinations(&self, from: usize) -> Vec<usize> {
        reachable(&self.routes(from)).map(|(broker, _)| broker).collect()
    }

    /// Transfers a batch from `from` to the least loaded broker that it reaches. Returns false if that would neither
    /// even out the counts nor save a copy.
    fn relieve(&mut self, layout: &mut Layout<'_>, from: usize) -> bool {
        let loads: Vec<i64> = (0..self.brokers).map(|broker| self.load(layout, broker)).collect();
        // A difference of one matters only if a path has a negative cost.
        let gap_min = if self.unit == Unit::Replica { 1 } else { 2 };
        if loads.iter().all(|load| loads[from] - load < gap_min) {
            return false;
        }
        let routes = self.routes(from);
        let improves = |(to, route): &(usize, Route)| {
            let gap = loads[from] - loads[*to];
            gap >= 2 || (gap == 1 && route.cost < 0)
        };
        let rank = |(to, route): &(usize, Route)| (loads[*to], route.cost, route.hops, layout.bytes[*to]);
        let Some((to, _)) = reachable(&routes).filter(improves).min_by_key(rank) else { return false };
        let total: i64 = reachable(&routes).map(|(broker, _)| loads[broker]).sum();
        let mean = total / reachable(&routes).count() as i64;
        let edges = path(&routes, to);
        let mut changed = false;
        for _ in 0..batch_size(loads[from], loads[to], mean) {
            if !self.push(layout, &edges) {
                break;
            }
            changed = true;
        }
        changed
    }

    fn load(&self, layout: &Layout<'_>, broker: usize) -> i64 {
        if self.unit == Unit::Leader { layout.leaders[broker] } else { layout.load(broker) as i64 }
    }

    /// Adds a partition's edges (`sign` 1) or removes them (-1).
    fn count(&mut self, layout: &Layout<'_>, partition: usize, sign: i32) {
        let replicas = layout.replicas(partition);
        if self.unit == Unit::Leader {
            for to in &replicas[1..] {
                self.edges[replicas[0] * self.brokers + to][1] += sign;
            }
            return;
        }
        for from in replicas {
            for to in 0..self.brokers {
                if let Some(cost) = self.cost(layout, partition, *from, to) {
                    self.edges[from * self.brokers + to][(cost + 1) as usize] += sign;
                }
            }
        }
    }

    /// Returns the cost of transferring a partition that `from` hosts, or `None` if that is not possible.
    fn cost(&self, layout: &Layout<'_>, partition: usize, from: usize, to: usize) -> Option<i64> {
        match self.unit {
            Unit::Replica => layout.can_move(partition, from, to).then(|| layout.cost(partition, from, to)),
            Unit::Leader => (layout.leads(partition, from) && layout.replicas(partition).contains(&to)).then_some(0),
        }
    }

    /// Returns the cost of the cheapest edge between two brokers.
    fn cheapest(&self, from: usize, to: usize) -> Option<i64> {
        self.edges[from * self.brokers + to].iter().position(|count| *count > 0).map(|at| COSTS[at])
    }

    /// Finds the cheapest paths from a broker (Bellman-Ford). Among those it takes the one with the fewest edges, whose
    /// transfers cannot conflict with each other.
    fn routes(&self, start: usize) -> Vec<Option<Route>> {
        let mut routes: Vec<Option<Route>> = vec![None; self.brokers];
        routes[start] = Some(Route { cost: 0, hops: 0, previous: start });
        let mut queue = VecDeque::from([start]);
        while let Some(from) = queue.pop_front() {
            let Some(here) = routes[from] else { continue };
            for (to, known) in routes.iter_mut().enumerate() {
                let Some(cost) = self.cheapest(from, to) else { continue };
                let route = Route { cost: here.cost + cost, hops: here.hops + 1, previous: from };
                if known.is_none_or(|known| (route.cost, route.hops) < (known.cost, known.hops)) {
                    assert!(route.hops < self.brokers, "the graph has a negative cycle");
                    *known = Some(route);
                    if !queue.contains(&to) {
                        queue.push_back(to);
                    }
                }
            }
        }
        routes
    }

    /// Transfers one unit along a path. If an edge is used up, changes nothing and returns false.
    fn push(&mut self, layout: &mut Layout<'_>, edges: &[Edge]) -> bool {
        let mut done = Vec::new();
        for edge in edges {
            let Some(partition) = self.choose(layout, edge) else {
                for (partition, from, to) in done.into_iter().rev() {
                    self.transfer(layout, partition, to, from);
                }
                return false;
            };
            self.transfer(layout, partition, edge.from, edge.to);
            done.push((partition, edge.from, edge.to));
        }
        true
    }

    /// Chooses the partition to transfer along an edge.
    fn choose(&self, layout: &Layout<'_>, edge: &Edge) -> Option<usize> {
        let Edge { from, to, cost } = *edge;
        if self.cheapest(from, to) != Some(cost) {
            return None;
        }
        // Replicas of this size even out the bytes at the same rate as the counts.
        let count_gap = layout.load(from).saturating_sub(layout.load(to)).max(1);
        let ideal_size = (layout.bytes[from] - layout.bytes[to]).max(0) / count_gap as i128;
        let rank = |partition: usize| {
            if self.cost(layout, partition, from, to) != Some(cost) {
                return None;
            }
            if self.unit == Unit::Leader {
                let topic = layout.topic_leaders(partition, to) - layout.topic_leaders(partition, from);
                let is_unchanged = layout.partitions[partition].original == layout.replicas(partition);
                return Some((topic, i64::from(is_unchanged), 0));
            }
            // Relative to the topic's size, so that a large topic does not supply all the moves.
            let replicas = layout.topic_replicas(partition, from) + layout.topic_replicas(partition, to);
            let topic = (layout.topic_delta(partition, from, to) * RATIO_SCALE).div_euclid(replicas + 1);
            Some((layout.unreplicated_delta(partition, from, to), topic, (layout.size(partition) - ideal_size).abs()))
        };
        layout.best(from, Search::UntilFound, rank).map(|(_, partition)| partition)
    }
}

/// Returns the number of units to transfer between two brokers before choosing brokers again: half the way to the mean.
pub(crate) fn batch_size(high: i64, low: i64, mean: i64) -> i64 {
    ((high - mean).min(mean - low) / 2).max(1)
}

#[derive(Clone, Copy)]
struct Edge {
    from: usize,
    to: usize,
    cost: i64,
}

fn reachable(routes: &[Option<Route>]) -> impl Iterator<Item = (usize, Route)> {
    routes.iter().enumerate().filter_map(|(broker, route)| route.map(|route| (broker, route)))
}

/// Returns the edges that lead to `end`, in order.
fn path(routes: &[Option<Route>], end: usize) -> Vec<Edge> {
    let mut edges = Vec::new();
    let mut to = end;
    while let Some(route) = routes[to].filter(|route| route.hops > 0) {
        let before = routes[route.previous].map_or(0, |previous| previous.cost);
        edges.push(Edge { from: route.previous, to, cost: route.cost - before });
        to = route.previous;
    }
    edges.reverse();
    edges
}
