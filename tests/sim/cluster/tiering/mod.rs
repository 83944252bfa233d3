//! Tiered storage and backups in the cluster, transaction and share group simulations.
//!
//! The store delays and refuses requests, applies some without a response or after their failure, returns damaged
//! bytes and has outages. A request outlives its node, and no network partition cuts a node off from the store, so
//! deposed leaders keep uploading.

mod bucket;
mod checks;
mod disasters;
mod jobs;
mod restore;
pub mod scenarios;

pub use checks::keeps_all_records;
pub use jobs::RemoteJobs;
pub use restore::Restorer;

use super::{Cluster, Event, run_scenario, shares, transactions};
use crate::oracle::Cleanup;
use crate::rng::Rng;
use crate::storage::DEAD_LETTER_TOPIC;
use crate::world::{Summary, Verbosity};
use bucket::Bucket;
use jobs::{Request, Response, Slot};
use kq::engine::Input;
use kq::remote::{StoreError, StoreErrorKind, StoreResult};
use kq::types::{Millis, Offset, TopicId};
use std::collections::BTreeSet;
use std::ops::Range;

/// The longest delay of a request. It exceeds the time to elect another leader.
const STALL_MS_MAX: Millis = 400;
/// `remote.log.delete.grace.ms`. It exceeds the time for which a leader can miss the deletion of its topic.
const GRACE_MS: Millis = 1_500;
/// The smallest `retention.bytes`.
const RETENTION_BYTES_MIN: i64 = 12_000;

pub struct SimStore {
    bucket: Bucket,
    /// One in this many requests has a fault. 0 disables them.
    fault_one_in: i64,
    down_until: Millis,
    /// The topics of a former cluster, whose objects may stay.
    foreign: BTreeSet<TopicId>,
    /// The offsets of the first partition whose object a scenario has destroyed.
    gap: Range<Offset>,
    /// Number of ranged reads.
    reads: u64,
}

/// What happens to a request that reaches the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    /// The node gets this error. The request is applied all the same.
    Reported(StoreErrorKind),
    /// A bit of the response flips.
    Damaged,
}

/// An event of a node's jobs.
pub enum RemoteEvent {
    Poll,
    Respond(Slot, StoreResult<Response>),
}

/// A request on its way to the bucket.
pub struct BucketRequest {
    host: usize,
    incarnation: u64,
    request: Request,
    /// `None` if the node has given up on it.
    slot: Option<Slot>,
    fault: Fault,
}

/// Runs one of the three simulations with a store.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    // The seed's remainder by 4 selects the quarter, and that by 3 the metadata backend.
    let world = seed % 5;
    let (mut cluster, scenario): (Cluster, fn(&mut Cluster)) = match world {
        0 => (transactions::new_cluster(seed), transactions::run_with_faults),
        1 => (shares::new_cluster(seed), shares::run_with_faults),
        // Few seeds run, and the multiplier spreads them over the fault profiles.
        _ => (Cluster::new(seed * 13), Cluster::run_with_faults),
    };
    cluster.add_store();
    cluster.tier_topics(world > 1);
    run_scenario(cluster, verbosity, scenario)
}

impl SimStore {
    /// The numbers of uploads and ranged reads.
    pub fn counts(&self) -> (u64, u64) {
        (self.bucket.uploads(), self.reads)
    }
}

impl Cluster {
    fn add_store(&mut self) {
        let rng: &mut Rng = &mut self.rng;
        let settings = [
            ("manager.task.interval.ms", 20 + rng.below(40)),
            ("manager.task.retry.backoff.ms", 10),
            ("manager.task.retry.backoff.max.ms", 80),
            ("backup.max.age.ms", 100 + rng.below(200)),
            ("delete.grace.ms", GRACE_MS),
            ("orphan.check.interval.ms", 200 + rng.below(300)),
            ("manifest.page.segments", 2 + rng.below(12)),
        ];
        for (name, value) in settings {
            self.tuning += &format!("remote.log.{name}={value}\n");
        }
        self.tuning += &format!(
            "remote.log.storage.url=file:///bucket\nremote.fetch.max.wait.ms=100\n\
             follower.fetch.last.tiered.offset.enable={}\n",
            rng.one_in(2)
        );
        let fault_one_in = *rng.pick(&[0, 8, 20, 60]);
        let (bucket, foreign) = (Bucket::default(), BTreeSet::new());
        self.store = Some(SimStore { bucket, fault_one_in, down_until: 0, foreign, gap: 0..0, reads: 0 });
    }

    /// Tiers the first topic and most of those that can be. The others are backed up.
    fn tier_topics(&mut self, may_expire: bool) {
        for (index, topic) in self.topics.iter_mut().enumerate() {
            if topic.cleanup == Cleanup::Compact || topic.name == DEAD_LETTER_TOPIC || (index > 0 && self.rng.one_in(3))
            {
                continue;
            }
            topic.configs.push(("remote.storage.enable", "true".to_owned()));
            topic.configs.push(("local.retention.bytes", (1 + self.rng.below(3000)).to_string()));
            if may_expire && self.rng.one_in(3) {
                let bytes = RETENTION_BYTES_MIN + self.rng.below(RETENTION_BYTES_MIN);
                topic.configs.push(("retention.bytes", bytes.to_string()));
            }
        }
    }

    fn store(&mut self) -> &mut SimStore {
        self.store.as_mut().expect("a store")
    }

    /// Starts the node's new jobs, and schedules their first poll.
    pub(super) fn start_remote_jobs(&mut self, h: usize) {
        let incarnation = self.hosts[h].incarnation;
        let jobs = self.hosts[h].process.as_mut().and_then(|process| process.remote.as_mut());
        if jobs.is_some_and(RemoteJobs::start) {
            let at = self.now + self.rng.below(3);
            self.at(at, Event::Remote { host: h, incarnation, event: RemoteEvent::Poll });
        }
    }

    pub(super) fn remote_event(&mut self, h: usize, incarnation: u64, event: RemoteEvent) {
        // As in the daemon, results are handled between passes.
        self.flush(h);
        let host = &mut self.hosts[h];
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return };
        if let RemoteEvent::Respond(slot, response) = event {
            *slot.borrow_mut() = Some(response);
        }
        let (results, requests) = process.remote.as_mut().expect("a store").poll();
        let mut effects = Vec::new();
        for result in results {
            process.node.step(self.now + host.skew_ms, Input::Remote(result), &mut effects);
            process.node.check_invariants();
        }
        for (request, slot) in requests {
            self.send_to_bucket(BucketRequest { host: h, incarnation, request, slot: Some(slot), fault: Fault::None });
        }
        self.perform(h, effects);
        self.flush(h);
    }

    fn send_to_bucket(&mut self, mut sent: BucketRequest) {
        let one_in = self.store().fault_one_in;
        let has_fault = one_in > 0 && !self.faults_ended && self.rng.one_in(one_in);
        let (mut delay_ms, mut is_refused) = (self.rng.below(3), self.now < self.store().down_until);
        match has_fault.then(|| self.rng.below(20)) {
            Some(0..=4) => is_refused = true,
            Some(5..=9) => delay_ms = self.rng.below(STALL_MS_MAX),
            Some(10..=12) => sent.fault = Fault::Reported(StoreErrorKind::Unavailable),
            // A retry fails against the success of the first attempt.
            Some(13 | 14) if matches!(sent.request, Request::Put(..)) => {
                sent.fault = Fault::Reported(StoreErrorKind::Conflict);
            }
            Some(13..=15) => sent.fault = Fault::Damaged,
            // The request times out, and arrives later.
            Some(16..=18) => {
                self.refuse(&mut sent);
                delay_ms = self.rng.below(STALL_MS_MAX);
            }
            Some(_) => {
                let until = self.now + self.rng.below(self.profile.fault_ms);
                self.store().down_until = until;
            }
            None => {}
        }
        match is_refused {
            true => self.refuse(&mut sent),
            false => self.at(self.now + delay_ms, Event::Bucket(sent)),
        }
    }

    fn refuse(&mut self, sent: &mut BucketRequest) {
        self.oracle.trace(|| format!("{} n{} fails to {}", self.now, sent.host + 1, sent.request.describe()));
        let error = StoreError::new(StoreErrorKind::Unavailable, "injected failure");
        self.respond(sent.host, sent.incarnation, sent.slot.take(), Err(error));
    }

    fn respond(&mut self, host: usize, incarnation: u64, slot: Option<Slot>, response: StoreResult<Response>) {
        let Some(slot) = slot else { return };
        let at = self.now + 1 + self.rng.below(2);
        self.at(at, Event::Remote { host, incarnation, event: RemoteEvent::Respond(slot, response) });
    }

    pub(super) fn apply_to_bucket(&mut self, sent: BucketRequest) {
        let BucketRequest { host, incarnation, request, slot, fault } = sent;
        self.oracle.trace(|| format!("{} bucket: n{} {} ({fault:?})", self.now, host + 1, request.describe()));
        // A loss must not be hidden by an upload that comes too late.
        if matches!(request, Request::Put(..)) {
            self.check_local_logs();
        }
        let store = self.store();
        store.reads += u64::from(matches!(request, Request::Read(..)));
        let mut response = store.bucket.apply(request);
        if let Some(what) = store.bucket.violation.take() {
            self.oracle.violated(format!("n{}: {what}", host + 1));
        }
        match (fault, &mut response) {
            (Fault::Reported(kind), _) => response = Err(StoreError::new(kind, "injected failure")),
            (Fault::Damaged, Ok(Response { bytes, .. })) if !bytes.is_empty() => {
                let at = self.rng.below(bytes.len());
                bytes[at] ^= 1u8 << self.rng.below(8u8);
            }
            _ => {}
        }
        self.respond(host, incarnation, slot, response);
    }
}
