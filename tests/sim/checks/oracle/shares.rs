//! Checks a share group (KIP-932) against the history of each record: its deliveries and its acknowledgements.
//!
//! Locks are not stored and end on the leader's clock, so the simulation reports each leader's tenure and clock.

pub mod waits;

use super::{Oracle, PartitionId};

use kq_base::types::{Epoch, ErrorCode, Millis, Offset, Partition, TopicId};
use kq_share::partition::AcknowledgeType;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// `group.share.record.lock.duration.ms`, at its lower bound.
pub const LOCK_MS: Millis = 1_000;

/// A period in which one process leads a partition without interruption.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Tenure {
    pub host: usize,
    pub incarnation: u64,
    pub leader_epoch: Epoch,
    pub log_generation: u32,
    /// A deposed leader drops its locks as soon as a write is fenced, before its metadata shows a new leader.
    pub unloads: u64,
}

/// The leader at the other end of a share consumer's connection.
#[derive(Clone, Copy)]
pub struct LeaderView {
    pub tenure: Tenure,
    pub clock: Millis,
    /// The leader has accepted the connection and has not seen it close.
    pub is_open: bool,
}

/// A share consumer's request.
#[derive(Clone, Copy)]
pub struct Request {
    consumer: usize,
    conn: u64,
    partition: Partition,
    sent_at: Millis,
    /// `None` if the node did not lead the partition when the request was sent.
    leader: Option<LeaderView>,
}

/// The records that a consumer has received and not acknowledged, and the request that locked or renewed them.
struct Hold {
    request: Request,
    offsets: BTreeSet<Offset>,
}

enum Event {
    Delivery { fetch: Request, received_at: Millis, count: i16 },
    Acknowledgement { request: Request, kind: AcknowledgeType, answer: Option<(Millis, ErrorCode)> },
}

/// A fetch whose deliveries, if any, no consumer has seen.
struct UnansweredFetch {
    partition: Partition,
    /// The last time at which it may have acquired records. `None` if it has not reached a leader.
    active_until: Option<Millis>,
}

#[derive(Default)]
pub struct Shares {
    /// `group.share.delivery.count.limit`.
    pub delivery_limit: i16,
    /// The group's configs are set, so members may join.
    pub is_configured: bool,
    /// The partitions that have been assigned to a member, and are therefore initialized.
    pub assigned: BTreeSet<Partition>,
    /// The final lag was 0, and all clients of the group stop.
    pub is_drained: bool,
    pub waits: waits::Waits,
    /// By connection, like `holds` and `unanswered`.
    leaders: BTreeMap<u64, LeaderView>,
    holds: BTreeMap<u64, Hold>,
    unanswered: BTreeMap<u64, UnansweredFetch>,
    /// The deleted and the failed records that each process has counted as dropped, by host and incarnation.
    pub drops: BTreeMap<(usize, u64), (u64, u64)>,
    /// The first start offset that was seen. Records that were deleted before it are not the group's.
    pub first_starts: BTreeMap<Partition, Offset>,
    has_lost_records: bool,
    /// The highest log start offset of any replica. The records below it are only counted.
    log_starts: BTreeMap<Partition, Offset>,
    histories: BTreeMap<(Partition, Offset), Vec<Event>>,
}

impl Shares {
    /// Records the current leader behind each connection that has one.
    pub fn observe_leaders(&mut self, now: Millis, leaders: BTreeMap<u64, LeaderView>) {
        for conn in self.leaders.keys().chain(leaders.keys()) {
            if let Some(fetch) = self.unanswered.get_mut(conn) {
                fetch.active_until = Some(now);
            }
        }
        self.holds.retain(|conn, _| leaders.contains_key(conn));
        self.leaders = leaders;
    }

    pub fn observe_log_start(&mut self, partition: Partition, offset: Offset) {
        let start = self.log_starts.entry(partition).or_default();
        *start = offset.max(*start);
    }

    /// Forgets all deliveries, because a power cut may have freed their offsets for other records.
    pub fn forget_records(&mut self) {
        self.histories = BTreeMap::new();
        self.holds = BTreeMap::new();
        self.has_lost_records = true;
        self.waits.forget_records();
    }

    /// Whether retention may have deleted the record.
    pub fn is_expired(&self, partition: Partition, offset: Offset) -> bool {
        self.log_starts.get(&partition).is_some_and(|start| offset < *start)
    }

    /// Identifies a request that is about to be sent.
    pub fn request(&self, now: Millis, consumer: usize, conn: u64, partition: Partition) -> Request {
        Request { consumer, conn, partition, sent_at: now, leader: self.leaders.get(&conn).copied() }
    }

    pub fn fetch_sent(&mut self, fetch: Request) {
        let active_until = fetch.leader.map(|_| fetch.sent_at);
        self.unanswered.insert(fetch.conn, UnansweredFetch { partition: fetch.partition, active_until });
    }

    pub fn acknowledgements_sent(&mut self, request: Request, acknowledgements: &[(Offset, AcknowledgeType)]) {
        for &(offset, kind) in acknowledgements {
            let event = Event::Acknowledgement { request, kind, answer: None };
            self.histories.entry((request.partition, offset)).or_default().push(event);
            if kind != AcknowledgeType::Renew
                && let Some(hold) = self.holds.get_mut(&request.conn)
            {
                hold.offsets.remove(&offset);
            }
        }
    }

    /// Records that the request closes its share session, which releases the consumer's records.
    pub fn close_sent(&mut self, request: Request) {
        self.holds.remove(&request.conn);
    }

    /// Records the answer to acknowledgements, and checks that the holder of a lock is not refused.
    pub fn acknowledgements_answered(
        &mut self,
        now: Millis,
        request: Request,
        acknowledgements: &[(Offset, AcknowledgeType)],
        code: ErrorCode,
    ) -> Result<(), String> {
        for (offset, _) in acknowledgements {
            for event in self.histories.entry((request.partition, *offset)).or_default() {
                if let Event::Acknowledgement { request: sent, answer, .. } = event
                    && (sent.conn, sent.sent_at) == (request.conn, request.sent_at)
                {
                    *answer = Some((now, code));
                }
            }
        }
        if code.is_none() {
            self.record_releases(request, acknowledgements);
        }
        let Some(&(first, kind)) = acknowledgements.first() else { return Ok(()) };
        let is_locked = self.holds.get(&request.conn).is_some_and(|hold| self.locking_tenure(hold.request).is_some());
        if is_refusal(code) && is_locked && !self.is_expired(request.partition, first) {
            return Err(self.violation(request.partition, first, &format!("is locked, but its holder got {code}")));
        }
        if code.is_none()
            && kind == AcknowledgeType::Renew
            && let Some(hold) = self.holds.get_mut(&request.conn)
        {
            hold.request = request;
        }
        Ok(())
    }

    /// Records and checks the offsets and delivery counts that a successful fetch has acquired.
    pub fn delivered(&mut self, now: Millis, fetch: Request, acquired: &[(Offset, i16)]) -> Result<(), String> {
        self.unanswered.remove(&fetch.conn);
        self.holds.remove(&fetch.conn);
        for &(offset, count) in acquired {
            let event = Event::Delivery { fetch, received_at: now, count };
            self.histories.entry((fetch.partition, offset)).or_default().push(event);
            if let Some(problem) = self.delivery_problem(fetch, offset, count) {
                return Err(self.violation(fetch.partition, offset, &problem));
            }
        }
        let offsets = acquired.iter().map(|(offset, _)| *offset).collect();
        self.holds.insert(fetch.conn, Hold { request: fetch, offsets });
        Ok(())
    }

    fn delivery_problem(&self, fetch: Request, offset: Offset, count: i16) -> Option<String> {
        if !(1..=self.delivery_limit).contains(&count) {
            return Some(format!("has the delivery count {count}"));
        }
        if self.is_expired(fetch.partition, offset) {
            return None;
        }
        for event in self.history(fetch.partition, offset) {
            if let Event::Acknowledgement { kind, answer: Some((answered_at, ErrorCode::None)), .. } = event
                && matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject)
                && *answered_at < fetch.sent_at
            {
                return Some(format!("was delivered again after its {kind:?} was answered"));
            }
        }
        let tenure = self.locking_tenure(fetch)?;
        let other = self.holds.values().find(|hold| {
            hold.request.partition == fetch.partition
                && hold.offsets.contains(&offset)
                && self.locking_tenure(hold.request) == Some(tenure)
        })?;
        Some(format!("is held by consumers {} and {} at once", other.request.consumer, fetch.consumer))
    }

    /// The tenure in which the locks that a request has taken or renewed must still be in force.
    fn locking_tenure(&self, request: Request) -> Option<Tenure> {
        let then = request.leader?;
        let now = self.leaders.get(&request.conn)?;
        (now.is_open && now.tenure == then.tenure && now.clock < then.clock + LOCK_MS).then_some(now.tenure)
    }

    fn history(&self, partition: Partition, offset: Offset) -> &[Event] {
        self.histories.get(&(partition, offset)).map_or(&[], Vec::as_slice)
    }

    /// Whether an acknowledgement of this type succeeded or has an unknown outcome.
    fn may_be_acknowledged(&self, partition: Partition, offset: Offset, wanted: AcknowledgeType) -> bool {
        self.history(partition, offset).iter().any(|event| match event {
            Event::Acknowledgement { kind, answer, .. } => {
                *kind == wanted && answer.is_none_or(|(_, code)| !is_refusal(code))
            }
            Event::Delivery { .. } => false,
        })
    }

    /// An upper bound for a record's delivery count, to which each unanswered fetch may have added one.
    fn delivery_count_max(&self, partition: Partition, offset: Offset) -> i64 {
        let unanswered_since = |since: Millis| {
            let fetches = self.unanswered.values().filter(|fetch| fetch.partition == partition);
            fetches.filter(|fetch| fetch.active_until.is_some_and(|until| until >= since)).count() as i64
        };
        let bounds = self.history(partition, offset).iter().filter_map(|event| match event {
            Event::Delivery { fetch, count, .. } => Some(i64::from(*count) + unanswered_since(fetch.sent_at)),
            Event::Acknowledgement { .. } => None,
        });
        bounds.max().unwrap_or_else(|| unanswered_since(0))
    }

    /// Whether the record may have been rejected or have reached the delivery limit.
    fn may_have_failed(&self, partition: Partition, offset: Offset) -> bool {
        self.may_be_acknowledged(partition, offset, AcknowledgeType::Reject)
            || self.delivery_count_max(partition, offset) >= i64::from(self.delivery_limit)
    }

    fn violation(&self, partition: Partition, offset: Offset, problem: &str) -> String {
        let events: Vec<String> = self.history(partition, offset).iter().map(Event::to_string).collect();
        format!(
            "offset {offset} of partition {partition} {problem}. Its delivery count is at most {} with a limit of {}, \
             and its history is [{}]",
            self.delivery_count_max(partition, offset),
            self.delivery_limit,
            events.join("; ")
        )
    }
}

impl Oracle {
    /// The offsets below `end` whose writes were acknowledged and that are not accepted.
    fn unaccepted(&self, id: PartitionId, end: Offset) -> impl Iterator<Item = Offset> {
        let known = self.partitions.get(&id).into_iter();
        let written = known.flat_map(move |known| known.acked.range(..end).chain(known.acked_cached.range(..end)));
        let accepted = move |offset: &Offset| self.shares.may_be_acknowledged(id.1, *offset, AcknowledgeType::Accept);
        written.map(|(offset, _)| *offset).filter(move |offset| !accepted(offset))
    }

    /// Checks that the brokers have counted each job of a drained group that has neither been accepted nor got one of
    /// the `dead_letters`.
    pub fn check_drops(&self, topic: TopicId, dead_letters: &BTreeSet<(Partition, Offset)>) -> Result<u64, String> {
        let mut dropped = Vec::new();
        for (&partition, &first) in &self.shares.first_starts {
            let offsets = self.unaccepted((topic, partition), Offset::MAX).filter(|offset| *offset >= first);
            dropped.extend(offsets.map(|offset| (partition, offset)).filter(|at| !dead_letters.contains(at)));
        }
        let expired = dropped.iter().filter(|at| !self.shares.may_have_failed(at.0, at.1)).count() as u64;
        let (deleted, failed) = self.shares.drops.values().fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
        if deleted < expired || deleted + failed < dropped.len() as u64 {
            return Err(format!(
                "{deleted} deleted and {failed} failed jobs are counted, but {expired} of {dropped:?} have expired"
            ));
        }
        Ok(dropped.len() as u64)
    }

    /// Checks that the group, which reports the records below `end` as complete, has skipped none of them.
    pub fn check_share_progress(&self, id: PartitionId, end: Offset) -> Result<(), String> {
        let mut kept = self.unaccepted(id, end).filter(|offset| !self.shares.is_expired(id.1, *offset));
        match kept.find(|offset| !self.shares.may_have_failed(id.1, *offset)) {
            Some(offset) => Err(self.shares.violation(id.1, offset, "is complete, but was not accepted or rejected")),
            None => Ok(()),
        }
    }

    /// Checks the offsets of a drained partition that are in the dead-letter topic.
    pub fn check_dead_letters(&self, id: PartitionId, dead_letters: &BTreeSet<Offset>) -> Result<(), String> {
        let mut kept = self.unaccepted(id, Offset::MAX).filter(|offset| !self.shares.is_expired(id.1, *offset));
        if let Some(offset) = kept.find(|offset| !dead_letters.contains(offset)) {
            return Err(self.shares.violation(id.1, offset, "was not accepted and is not in the dead-letter topic"));
        }
        match dead_letters
            .iter()
            .find(|offset| !self.shares.has_lost_records && !self.shares.may_have_failed(id.1, **offset))
        {
            Some(offset) => Err(self.shares.violation(id.1, *offset, "is in the dead-letter topic without a cause")),
            None => Ok(()),
        }
    }
}

/// Whether acknowledgements with this answer had no effect. After any other error, their write may still be committed.
pub fn is_refusal(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::InvalidRecordState | ErrorCode::InvalidRequest)
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sent by consumer {} at {} on connection {}", self.consumer, self.sent_at, self.conn)?;
        match self.leader.map(|leader| leader.tenure) {
            Some(tenure) => write!(f, " to n{} in leader epoch {}", tenure.host + 1, tenure.leader_epoch),
            None => Ok(()),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Delivery { fetch, received_at, count } => {
                write!(f, "fetch {fetch}: delivery {count} at {received_at}")
            }
            Event::Acknowledgement { request, kind, answer: Some((at, code)) } => {
                write!(f, "{kind:?} {request}: {code} at {at}")
            }
            Event::Acknowledgement { request, kind, answer: None } => write!(f, "{kind:?} {request}: no answer"),
        }
    }
}
