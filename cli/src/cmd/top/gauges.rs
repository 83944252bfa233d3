//! Polls the brokers' own metrics. Each host has its own thread, so that an unreachable host does not block the others.

use crate::agent::figures::{Counts, Figures};
use crate::failure::Failure;
use crate::host::Reach;
use crate::plan::visit;
use crate::topology::{Node, Role, Topology};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Delay before reconnecting to a host.
const PAUSE: Duration = Duration::from_secs(5);

/// The latest result from a host.
#[derive(Clone, Copy)]
enum Told {
    Nothing,
    /// Bytes in, bytes out and requests per second, then the connection count.
    Rates([f64; 4]),
    Silent,
}

/// The latest metrics by node id.
#[derive(Clone)]
pub struct Gauges(Arc<Mutex<BTreeMap<i32, Told>>>);

impl Gauges {
    /// Creates an empty set, for use without a topology.
    pub fn none() -> Gauges {
        Gauges(Arc::default())
    }

    /// Starts polling the host of every broker.
    pub fn begin(topology: &Topology, interval: Duration) -> Gauges {
        let gauges = Gauges::none();
        for node in topology.nodes.iter().filter(|node| node.is(Role::Broker)) {
            gauges.told().insert(node.id, Told::Nothing);
            let (own, topology, node) = (gauges.clone(), topology.clone(), node.clone());
            std::thread::spawn(move || {
                loop {
                    let _ = own.ask(&topology, &node, interval);
                    own.told().insert(node.id, Told::Silent);
                    std::thread::sleep(PAUSE);
                }
            });
        }
        gauges
    }

    fn ask(&self, topology: &Topology, node: &Node, interval: Duration) -> Result<(), Failure> {
        let (mut agent, place) = visit(topology, node, Reach::default())?;
        let question = Figures(place);
        let mut before: (Instant, Counts) = (Instant::now(), agent.ask(&question)?);
        loop {
            std::thread::sleep(interval);
            let (at, now) = (Instant::now(), agent.ask(&question)?);
            let (earlier, then) = before;
            let seconds = (at - earlier).as_secs_f64();
            // Counters reset to 0 when a broker restarts.
            let rate = |now: f64, then: f64| (now - then).max(0.0) / seconds;
            let rates = [
                rate(now.bytes_in, then.bytes_in),
                rate(now.bytes_out, then.bytes_out),
                rate(now.requests, then.requests),
                now.connections,
            ];
            self.told().insert(node.id, Told::Rates(rates));
            before = (at, now);
        }
    }

    /// Returns the latest metrics of a broker.
    pub fn of(&self, id: i32) -> Option<[f64; 4]> {
        match self.told().get(&id) {
            Some(Told::Rates(rates)) => Some(*rates),
            _ => None,
        }
    }

    /// Waits until every host has reported or failed.
    pub fn settle(&self) {
        let began = Instant::now();
        let waits = || self.told().values().any(|told| matches!(told, Told::Nothing));
        while waits() && began.elapsed() < Reach::default().connect_timeout * 2 {
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn told(&self) -> MutexGuard<'_, BTreeMap<i32, Told>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
