//! A standby: a second cluster with its own faults copies the scenario's lasting topics. The copying ends with a promotion
//! or a failover, with crashes at its steps, and new clients then write to the standby.

mod checks;
pub mod diverged_source;
pub mod failback;
mod link;
mod operator;

use crate::rng::Rng;
use crate::scenario::Part;
use crate::scenario::presets::NODE;
use crate::workloads::client::{Purpose, Topic};
use crate::workloads::producer::Producer;
use crate::workloads::transactions::{TIMEOUT_MS, TxnWriter};
use crate::world::client_conn::AnyClient;
use crate::world::{Cluster, SETTLE_MS_MAX};
use kq::api::alter_mirror::MirrorAction;
use kq_base::types::{Millis, Offset, Uuid};
use kq_txn::Protocol;
use link::Link;

/// Minimum time of copying under faults, in milliseconds. The maximum is three times this.
const COPYING_MS: Millis = 200;
/// The groups of the source's committer and transactional writers.
const GROUPS: [&str; 3] = ["committer-0", "writer-0", "writer-1"];

/// Both clusters, and the connections between them.
struct Pair {
    source: Cluster,
    target: Cluster,
    link: Link,
    /// From the source's nodes to the target, for a reversed mirror.
    reverse_link: Link,
    rng: Rng,
    /// Offsets at which the target has accepted the operator's writes during the cutover.
    early_writes: Vec<Offset>,
    /// A request to pause the mirror got no response, so it may still take effect.
    has_abandoned_pause: bool,
}

pub fn run(source: Cluster) -> Result<(), String> {
    let drawn =
        [NODE, &[Part::ZooKeeper, Part::SpareBrokers, Part::SkewedClocks, Part::Reassign, Part::MoveDirs]].concat();
    let mut target = Cluster::new(source.scenario.derive("standby", &[], &drawn));
    for topic in source.topics.iter().filter(|topic| topic.purpose == Purpose::Records) {
        target.add_topic(Topic { replicas: 3, ..topic.clone() });
    }
    target.add_operators();
    let cutover = if source.scenario.has(Part::Failover) { MirrorAction::Failover } else { MirrorAction::Promote };
    let mut pair = Pair::new(source, target);
    let result = pair.migrate(cutover);
    // A violation stops its cluster, so it is the cause of any other error.
    pair.check_violations().and(result)?;
    pair.source.resume_clients(true);
    pair.source.finish();
    pair.source.result()
}

impl Pair {
    fn new(source: Cluster, mut target: Cluster) -> Pair {
        target.formatted_id = Uuid([8; 16]);
        target.oracle.label = "standby: ";
        let rng = source.scenario.stream(Part::Standby);
        Pair {
            source,
            target,
            link: Link::default(),
            reverse_link: Link::default(),
            rng,
            early_writes: Vec::new(),
            has_abandoned_pause: false,
        }
    }

    fn migrate(&mut self, cutover: MirrorAction) -> Result<(), String> {
        self.source.begin();
        self.target.begin();
        // In the other runs, the mirror is created before the source's topics.
        if !self.rng.one_in(4) {
            self.await_that("the source accepts no record", |pair| pair.source.oracle.acks > 0)?;
            let backlog_ms = self.rng.below(200);
            self.advance(backlog_ms);
        }
        // In these runs, faults also hit the creation of the mirror and its first copy.
        if self.rng.one_in(3) {
            self.source.start_faults();
            self.target.start_faults();
        }
        self.create_mirror(&[("topics.include", if self.target.topics.len() > 1 { "topic-[01]" } else { "topic-0" })])?;
        self.await_topics()?;
        self.await_first_copies()?;
        self.source.start_faults();
        self.target.start_faults();
        let copying_ms = COPYING_MS + self.rng.below(2 * COPYING_MS);
        self.advance(copying_ms);
        if self.rng.one_in(4) {
            self.pause_and_resume()?;
        }
        let mut offsets_before = None;
        if cutover == MirrorAction::Promote {
            self.stop_source_clients()?;
            offsets_before = Some(self.source_offsets()?);
        } else {
            self.link.is_cut = self.rng.one_in(2);
        }
        let ends = self.cut_over(cutover)?;
        self.target.end_faults();
        self.stop_source_clients()?;
        self.source.end_faults();
        self.check_offsets(offsets_before, ends[0].1)?;
        self.check_copies(&ends, cutover)?;
        self.write_to_target(&ends)
    }

    /// Waits until every partition has records on some replica, so that a failover leaves something to check.
    fn await_first_copies(&mut self) -> Result<(), String> {
        self.retry(|pair| {
            for topic in &pair.target.topics {
                for partition in 0..topic.partitions {
                    let running = pair.target.hosts.iter().filter_map(|host| host.process.as_ref());
                    let mut logs = running.filter_map(|process| process.store.offsets((topic.id?, partition)));
                    logs.find(|log| !log.is_empty()).ok_or_else(|| format!("{}-{partition} is empty", topic.name))?;
                }
            }
            Ok(())
        })
    }

    fn stop_source_clients(&mut self) -> Result<(), String> {
        self.source.busy = false;
        // Faults can keep a client from finishing for any time.
        if !self.advance_until(500, |pair| pair.source.is_idle()) {
            self.source.end_faults();
        }
        self.await_that("the source's clients never finish", |pair| pair.source.is_idle())
    }

    /// Starts new clients on the target. Their producer ids begin at 0, as those of the source did.
    fn add_target_clients(&mut self) {
        let target = &mut self.target;
        for (index, topic) in target.topics.clone().iter().enumerate() {
            for partition in 0..topic.partitions {
                target.add_client(AnyClient::Producer(Producer::idempotent(
                    target.producer_number(),
                    index,
                    partition,
                )));
            }
        }
        for (id, protocol) in GROUPS[1..].iter().zip([Protocol::V1, Protocol::V2]) {
            target.add_client(AnyClient::TxnWriter(TxnWriter::new((*id).to_owned(), protocol, 2 * TIMEOUT_MS, false)));
        }
    }

    fn check_violations(&self) -> Result<(), String> {
        self.source.result().and(self.target.result().map_err(|what| format!("on the standby, {what}")))
    }

    /// Advances both clusters in steps of a millisecond.
    fn advance(&mut self, ms: Millis) {
        for _ in 0..ms {
            self.source.advance(self.source.now + 1);
            self.target.advance(self.target.now + 1);
            self.link.exchange(&mut self.source, &mut self.target);
            self.reverse_link.exchange(&mut self.target, &mut self.source);
        }
    }

    /// Advances until `done` holds, for at most `limit_ms`. Returns whether it held.
    fn advance_until(&mut self, limit_ms: Millis, done: impl Fn(&mut Pair) -> bool) -> bool {
        for _ in 0..limit_ms {
            if done(self) {
                return true;
            }
            self.advance(1);
        }
        false
    }

    fn await_that(&mut self, failure: &str, done: impl Fn(&mut Pair) -> bool) -> Result<(), String> {
        if self.advance_until(SETTLE_MS_MAX, done) { Ok(()) } else { Err(failure.to_owned()) }
    }
}
