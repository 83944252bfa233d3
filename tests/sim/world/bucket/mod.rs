//! The object store of a cluster.
//!
//! The store delays and refuses requests, applies some without a response or after their failure, returns damaged
//! bytes and has outages. A request outlives its node, and no network partition cuts a node off from the store, so
//! deposed leaders keep uploading.

mod jobs;
mod objects;

pub use jobs::RemoteJobs;

use super::{Cluster, Event};
use crate::coverage;
use crate::faults::{Condition, DelicateState};
use jobs::{Request, Response, Slot};
use kq_base::types::{Millis, Offset};
use kq_remote::{StoreError, StoreErrorKind, StoreResult};
use kq_step::Input;
use objects::Bucket;
use std::collections::BTreeSet;
use std::ops::Range;

/// The longest delay of a request. It exceeds the time to elect another leader.
const STALL_MS_MAX: Millis = 400;
/// `remote.log.delete.grace.ms`. It exceeds the time for which a leader can miss the deletion of its topic.
pub const GRACE_MS: Millis = 3_000;

#[derive(Default)]
pub struct SimStore {
    pub bucket: Bucket,
    /// The objects of a former cluster, which may stay.
    pub foreign: BTreeSet<String>,
    /// The offsets of the first partition whose object a disaster has destroyed.
    pub gap: Range<Offset>,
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

impl Cluster {
    pub fn store(&mut self) -> &mut SimStore {
        self.store.as_mut().expect("a store")
    }

    /// Starts the node's new jobs, and schedules their first poll.
    pub fn start_remote_jobs(&mut self, h: usize) {
        let incarnation = self.hosts[h].incarnation;
        let jobs = self.hosts[h].process.as_mut().map(|process| &mut process.remote);
        if jobs.is_some_and(RemoteJobs::start) {
            let at = self.now + self.rng.below(3);
            self.at(at, Event::Remote { host: h, incarnation, event: RemoteEvent::Poll });
        }
    }

    pub fn remote_event(&mut self, h: usize, incarnation: u64, event: RemoteEvent) {
        // As in the daemon, results are handled between passes.
        self.flush(h);
        let host = &mut self.hosts[h];
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return };
        if let RemoteEvent::Respond(slot, response) = event {
            *slot.borrow_mut() = Some(response);
        }
        let (results, requests) = process.remote.poll();
        let mut effects = Vec::new();
        for result in results {
            process.node.step(self.now + host.skew_ms, Input::Remote(result), &mut effects);
            process.deadline = None;
        }
        for (request, slot) in requests {
            self.send_to_bucket(BucketRequest { host: h, incarnation, request, slot: Some(slot), fault: Fault::None });
        }
        self.perform(h, effects);
        self.flush(h);
    }

    fn send_to_bucket(&mut self, mut sent: BucketRequest) {
        if matches!(&sent.request, Request::Put(key, ..) if key.ends_with("/manifest")) {
            self.enter_state(sent.host, DelicateState::ManifestWrite);
        }

        let one_in = self.faults.conditions().find_map(|condition| match condition {
            Condition::BucketErrors(one_in) => Some(*one_in),
            _ => None,
        });
        let has_fault = one_in.is_some_and(|one_in| self.rng.one_in(one_in));
        let mut delay_ms = self.rng.below(3);
        let mut is_refused = self.faults.has(&Condition::BucketOutage);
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
            Some(_) => {
                self.refuse(&mut sent);
                delay_ms = self.rng.below(STALL_MS_MAX);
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

    pub fn apply_to_bucket(&mut self, sent: BucketRequest) {
        if let Request::Put(key, ..) = &sent.request
            && self.faults.has(&Condition::HeldPuts { host: sent.host, key: key.clone() })
        {
            return self.at(self.now + 1, Event::Bucket(sent));
        }
        let BucketRequest { host, incarnation, request, slot, fault } = sent;
        self.oracle.trace(|| format!("{} bucket: n{} {} ({fault:?})", self.now, host + 1, request.describe()));
        // A loss must not be hidden by an upload that comes too late.
        if matches!(request, Request::Put(..)) {
            self.check_local_logs();
        }
        coverage::work("reads from the bucket", u64::from(matches!(request, Request::Read(..))));
        coverage::work("segments uploaded", u64::from(matches!(request, Request::Upload(..))));
        let store = self.store();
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
