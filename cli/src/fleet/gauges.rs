//! Polls the brokers' own metrics. Each host has its own thread, so that an unreachable host does not block the others.

use crate::agent::metrics::{Counts, ReadMetrics};
use crate::host::ConnectOptions;
use crate::plan::start_agent_read_only;
use crate::topology::{Node, Role, Topology};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::{self, Wait};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Delay before reconnecting to a host.
const RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The latest result from a host.
#[derive(Clone, Copy)]
enum HostReading {
    Pending,
    /// Bytes in, bytes out and requests per second, then the connection count.
    Rates([f64; 4]),
    Unreachable,
}

/// The latest metrics by node id.
#[derive(Clone)]
pub struct Gauges(Arc<Mutex<BTreeMap<i32, HostReading>>>);

impl Gauges {
    /// Creates an empty set, for use without a topology.
    pub fn none() -> Gauges {
        Gauges(Arc::default())
    }

    /// Starts polling the host of every broker.
    pub fn start(topology: &Topology, interval: Duration, options: ConnectOptions) -> Gauges {
        let gauges = Gauges::none();
        for node in topology.nodes.iter().filter(|node| node.is(Role::Broker)) {
            gauges.readings().insert(node.id, HostReading::Pending);
            let own = gauges.clone();
            let topology = topology.clone();
            let node = node.clone();
            std::thread::spawn(move || {
                loop {
                    let _ = own.poll_host(&topology, &node, interval, options);
                    own.readings().insert(node.id, HostReading::Unreachable);
                    wait::pause(RECONNECT_DELAY);
                }
            });
        }
        gauges
    }

    fn poll_host(
        &self,
        topology: &Topology,
        node: &Node,
        interval: Duration,
        options: ConnectOptions,
    ) -> Result<(), Failure> {
        let (mut agent, deployment) = start_agent_read_only(topology, node, options)?;
        let question = ReadMetrics(deployment);
        let mut before: (Instant, Counts) = (Instant::now(), agent.call(&question)?);
        loop {
            wait::pause(interval);
            let at = Instant::now();
            let now = agent.call(&question)?;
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
            self.readings().insert(node.id, HostReading::Rates(rates));
            before = (at, now);
        }
    }

    /// Returns the latest metrics of a broker.
    pub fn get(&self, id: i32) -> Option<[f64; 4]> {
        match self.readings().get(&id) {
            Some(HostReading::Rates(rates)) => Some(*rates),
            _ => None,
        }
    }

    /// Waits until every host has reported or failed.
    pub fn wait_for_first_readings(&self) {
        let wait = Wait::every(Duration::from_millis(20)).within(ConnectOptions::default().connect_timeout * 2);
        let is_pending = || self.readings().values().any(|reading| matches!(reading, HostReading::Pending));
        while is_pending() && wait.next_attempt() {}
    }

    fn readings(&self) -> MutexGuard<'_, BTreeMap<i32, HostReading>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
