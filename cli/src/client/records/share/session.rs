//! The thread that runs the share session with one partition leader: it fetches, acknowledges and renews.
//!
//! The leader releases a session's records when its connection closes. So after any failure of a whole request, the
//! session forgets its locks and starts again on a new connection.

use super::locks::{Acknowledgements, AcquisitionId, TopicIdPartition};
use super::records::Acquisition;
use super::state::{Allowance, Shared, State};
use crate::connection::{DISCONNECTED, Link};
use kq::api::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledge, ShareAcknowledgeRequest,
};
use kq::api::share_fetch::{self, FetchPartition, FetchTopic, ForgottenTopic, ShareFetch, ShareFetchRequest};
use kq::client::{Broker, Verdict, verdict};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::Failure;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const OPEN_EPOCH: i32 = 0;
const CLOSE_EPOCH: i32 = -1;
const ACQUIRE_MODE_BATCH_OPTIMIZED: i8 = 0;
const ACQUIRE_MODE_RECORD_LIMIT: i8 = 1;
/// Kafka sends a batch whole for each part of it that is acquired, and kqd reads it whole. Up to this size that is
/// cheap, and lets the members share its records.
const SHARED_BATCH_BYTES_MAX: usize = 32 << 10;
/// How long acknowledgements wait for a fetch that can carry them.
const ACKNOWLEDGE_LINGER: Duration = Duration::from_millis(5);
/// The pause after a failure grows by this much each time. It also spaces the fetches from a leader without records
/// while another leader has some.
const BACKOFF_STEP: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// The pause after an empty fetch that did not wait at the broker, unless an acknowledgement comes first.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Under key order, a former leader still takes acknowledgements for about this long.
const HANDOVER_TIME: Duration = Duration::from_millis(600);
/// Interval at which an idle session looks for expired locks.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Kafka's default, used until the leader reports the group's lock duration.
const LOCK_DURATION_DEFAULT: Duration = Duration::from_secs(30);

enum Step {
    Connect(Broker),
    Fetch(Allowance, BTreeSet<TopicIdPartition>, Acknowledgements),
    Acknowledge(Acknowledgements),
    Renew(Acknowledgements),
    Close(Acknowledgements),
}

pub(crate) struct Session {
    shared: Arc<Shared>,
    leader: NodeId,
    link: Option<Link>,
    /// The epoch of the next request.
    epoch: i32,
    /// The partitions that the leader has in this session.
    partitions: BTreeSet<TopicIdPartition>,
    lock_duration: Duration,
    acquisitions: u64,
    /// Whether the latest response with records had a batch above [`SHARED_BATCH_BYTES_MAX`].
    has_large_batches: bool,
    /// Number of consecutive failures.
    failures: u32,
}

impl Session {
    pub(crate) fn new(shared: Arc<Shared>, leader: NodeId) -> Session {
        Session {
            shared,
            leader,
            link: None,
            epoch: OPEN_EPOCH,
            partitions: BTreeSet::new(),
            lock_duration: LOCK_DURATION_DEFAULT,
            acquisitions: 0,
            has_large_batches: false,
            failures: 0,
        }
    }

    /// Runs until the consumer closes.
    pub(crate) fn run(mut self) {
        while let Some(step) = self.next_step() {
            // Another leader may have waited for this one to take its turn.
            self.shared.changed.notify_all();
            let (result, acknowledgements) = match step {
                Step::Connect(broker) => (self.connect(&broker), Acknowledgements::new()),
                Step::Fetch(allowance, assigned, sent) => (self.fetch(allowance, assigned, &sent), sent),
                Step::Acknowledge(sent) => (self.acknowledge(&sent), sent),
                Step::Renew(renewals) => (self.renew(&renewals), Acknowledgements::new()),
                Step::Close(sent) => (self.close(&sent), sent),
            };
            if let Err(failure) = result {
                self.reset(failure, !acknowledgements.is_empty());
            }
            self.shared.changed.notify_all();
        }
    }

    /// Waits until there is something to send. Returns `None` when the thread is done.
    fn next_step(&self) -> Option<Step> {
        let mut state = self.shared.lock();
        loop {
            let now = Instant::now();
            if state.leaders.get_mut(&self.leader)?.locks.expire(now) {
                state.warn(format!("locks on broker {} expired; their records will be delivered again", self.leader));
            }
            let is_closing = state.is_closing;
            let has_failed = state.failure.is_some();
            let allowance = state.allowance(self.leader, now).filter(|_| !has_failed);
            let leader = state.leaders.get_mut(&self.leader)?;
            let acknowledge_at = leader.locks.pending_since().map(|since| since + ACKNOWLEDGE_LINGER);
            let renew_at = leader.locks.next_renewal();
            // An acknowledgement in a fetch would add its partition to the session again.
            let fits_fetch = leader.locks.pending_partitions().all(|partition| leader.partitions.contains(partition));
            let step = if self.link.is_none() {
                if is_closing {
                    return None;
                }
                let connects = !has_failed && !leader.partitions.is_empty() && leader.next_fetch_at <= now;
                connects.then(|| Step::Connect(leader.broker.clone()))
            } else if is_closing || (leader.partitions.is_empty() && !leader.locks.holds_any()) {
                Some(Step::Close(leader.locks.take_pending()))
            } else if renew_at.is_some_and(|at| at <= now) {
                Some(Step::Renew(leader.locks.renewals()))
            } else if let Some(allowance) = allowance.filter(|_| fits_fetch) {
                leader.reserved = allowance.records;
                Some(Step::Fetch(allowance, leader.partitions.clone(), leader.locks.take_pending()))
            } else if acknowledge_at.is_some_and(|at| at <= now) {
                Some(Step::Acknowledge(leader.locks.take_pending()))
            } else {
                None
            };
            leader.is_ready = step.is_none() && self.link.is_some();
            if step.is_some() {
                return step;
            }
            let fetch_at = Some(leader.next_fetch_at).filter(|at| *at > now);
            let deadline =
                [acknowledge_at, renew_at, fetch_at].into_iter().flatten().fold(now + IDLE_INTERVAL, Ord::min);
            state = self.shared.wait(state, deadline);
        }
    }

    fn connect(&mut self, broker: &Broker) -> Result<(), Failure> {
        self.link = Some(Link::open(&broker.host, broker.port, &self.shared.settings, self.deadline())?);
        Ok(())
    }

    fn fetch(
        &mut self,
        allowance: Allowance,
        assigned: BTreeSet<TopicIdPartition>,
        acknowledgements: &Acknowledgements,
    ) -> Result<(), Failure> {
        let shared = Arc::clone(&self.shared);
        let max_records = i32::try_from(allowance.records).unwrap_or(i32::MAX);
        let takes_whole_batches = allowance.whole_batches && self.has_large_batches;
        let request = ShareFetchRequest {
            group_id: Some(shared.group.as_str().into()),
            member_id: Some(shared.member_id.as_str().into()),
            share_session_epoch: self.epoch,
            max_wait_ms: shared.limits.max_wait_ms.min(allowance.wait_ms_max),
            min_bytes: shared.limits.min_bytes.max(1),
            max_bytes: shared.limits.max_bytes.min(shared.limits.partition_max_bytes),
            max_records,
            batch_size: max_records,
            share_acquire_mode: if takes_whole_batches {
                ACQUIRE_MODE_BATCH_OPTIMIZED
            } else {
                ACQUIRE_MODE_RECORD_LIMIT
            },
            is_renew_ack: false,
            topics: fetch_topics(&assigned - &self.partitions, acknowledgements),
            forgotten_topics_data: forgotten_topics(&self.partitions - &assigned),
        };
        let deadline = self.deadline();
        let link = self.link()?;
        link.allow_wait(request.max_wait_ms);
        let answer = link.call::<ShareFetch>(&request, deadline)?;
        let response = answer.read()?;
        self.complete(response.error_code, response.error_message.as_deref(), response.acquisition_lock_timeout_ms)?;
        self.partitions = assigned;
        let mut state = shared.lock();
        let now = Instant::now();
        let mut has_records = false;
        let mut has_errors = false;
        for topic in &response.responses {
            for data in &topic.partitions {
                let partition = (topic.topic_id, data.partition_index);
                let message = data.acknowledge_error_message.as_deref();
                if let Some(failure) = self.partition_failure(partition, data.acknowledge_error_code, message) {
                    acknowledgement_failed(&mut state, failure);
                }
                has_errors |= self.check_fetch_error(&mut state, partition, data);
                has_records |= self.acquire(&mut state, partition, data, now);
            }
        }
        if has_records {
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            self.has_large_batches =
                partitions.filter_map(|data| data.records.as_ref()).any(|records| has_large_batch(records.bytes()));
        }
        let others_have_records = state.leaders.iter().any(|(id, other)| *id != self.leader && other.has_records);
        self.failures = if has_errors { self.failures.saturating_add(1) } else { 0 };
        if let Some(leader) = state.leaders.get_mut(&self.leader) {
            let pauses = !has_records && (has_errors || others_have_records);
            let polls = !has_records && allowance.wait_ms_max == 0 && leader.locks.pending_since().is_none();
            leader.next_fetch_at = now
                + if pauses {
                    BACKOFF_STEP
                } else if polls {
                    POLL_INTERVAL
                } else {
                    Duration::ZERO
                };
            leader.reserved = 0;
            leader.has_records = has_records;
        }
        Ok(())
    }

    /// Returns whether the fetch from this partition failed.
    fn check_fetch_error(
        &self,
        state: &mut State,
        partition: TopicIdPartition,
        data: &share_fetch::PartitionData<'_>,
    ) -> bool {
        let Some(failure) = self.partition_failure(partition, data.error_code, data.error_message.as_deref()) else {
            return false;
        };
        let is_ordered = state.is_ordered;
        if verdict(ErrorCode::from_code(data.error_code)) == Verdict::Elsewhere
            && let Some(leader) = state.leaders.get_mut(&self.leader)
        {
            if is_ordered {
                leader.locks.end_partition_at(partition, Instant::now() + HANDOVER_TIME);
            } else if leader.locks.remove_partition(partition) {
                state.warn(format!("{failure}; unacknowledged records will be delivered again"));
            }
        }
        state.request_failed(failure, self.failures.saturating_add(1));
        true
    }

    /// Locks and queues the acquired records of one partition, and returns whether there were any.
    fn acquire(
        &mut self,
        state: &mut State,
        partition: TopicIdPartition,
        data: &share_fetch::PartitionData<'_>,
        now: Instant,
    ) -> bool {
        let mut ranges = data.acquired_records.clone();
        ranges.retain(|range| range.first_offset <= range.last_offset);
        ranges.sort_unstable_by_key(|range| range.first_offset);
        let Some(leader) = state.leaders.get_mut(&self.leader).filter(|_| !ranges.is_empty()) else { return false };
        self.acquisitions += 1;
        let id = AcquisitionId { leader: self.leader, partition, sequence: self.acquisitions };
        for range in &ranges {
            leader.locks.acquire(id, range.first_offset, range.last_offset, now, self.lock_duration);
        }
        let batches = data.records.as_ref().map(|records| records.bytes().to_vec()).unwrap_or_default();
        state.acquired.push(Acquisition { id, ranges, batches });
        true
    }

    fn acknowledge(&mut self, acknowledgements: &Acknowledgements) -> Result<(), Failure> {
        for (_, failure) in self.send_acknowledgements(acknowledgements, false)? {
            acknowledgement_failed(&mut self.shared.lock(), failure);
        }
        Ok(())
    }

    /// Renewals have a request of their own, because a refused renewal would undo the acknowledgements next to it.
    fn renew(&mut self, renewals: &Acknowledgements) -> Result<(), Failure> {
        let sent_at = Instant::now();
        let failures = self.send_acknowledgements(renewals, true)?;
        let mut state = self.shared.lock();
        let mut refused = Vec::new();
        for (partition, failure) in failures {
            refused.push(partition);
            state.warn(format!("cannot renew the locks of {failure}"));
            state.is_metadata_stale = true;
        }
        if let Some(leader) = state.leaders.get_mut(&self.leader) {
            leader.locks.renewed(&refused, sent_at, self.lock_duration);
        }
        Ok(())
    }

    /// Ends the session, which releases the records that are not in `acknowledgements`.
    fn close(&mut self, acknowledgements: &Acknowledgements) -> Result<(), Failure> {
        if self.epoch != OPEN_EPOCH {
            self.epoch = CLOSE_EPOCH;
            self.acknowledge(acknowledgements)?;
        }
        self.disconnect();
        Ok(())
    }

    /// Sends a ShareAcknowledge request, and returns the partitions that failed.
    fn send_acknowledgements(
        &mut self,
        acknowledgements: &Acknowledgements,
        is_renew_ack: bool,
    ) -> Result<Vec<(TopicIdPartition, Failure)>, Failure> {
        let shared = Arc::clone(&self.shared);
        let request = ShareAcknowledgeRequest {
            group_id: Some(shared.group.as_str().into()),
            member_id: Some(shared.member_id.as_str().into()),
            share_session_epoch: self.epoch,
            is_renew_ack,
            topics: acknowledge_topics(acknowledgements),
        };
        let deadline = self.deadline();
        let answer = self.link()?.call::<ShareAcknowledge>(&request, deadline)?;
        let response = answer.read()?;
        self.complete(response.error_code, response.error_message.as_deref(), response.acquisition_lock_timeout_ms)?;
        let mut failures = Vec::new();
        for topic in &response.responses {
            for data in &topic.partitions {
                let partition = (topic.topic_id, data.partition_index);
                let failure = self.partition_failure(partition, data.error_code, data.error_message.as_deref());
                failures.extend(failure.map(|failure| (partition, failure)));
            }
        }
        Ok(failures)
    }

    /// Handles the top-level fields of a response.
    fn complete(&mut self, error_code: i16, message: Option<&str>, lock_duration_ms: i32) -> Result<(), Failure> {
        let code = ErrorCode::from_code(error_code);
        if !code.is_none() {
            let what = format!("share group {} on broker {}", self.shared.group, self.leader);
            return Err(Failure::from_error_code(code, what, message));
        }
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        if lock_duration_ms > 0 {
            self.lock_duration = Duration::from_millis(lock_duration_ms.unsigned_abs().into());
        }
        Ok(())
    }

    fn partition_failure(&self, partition: TopicIdPartition, code: i16, message: Option<&str>) -> Option<Failure> {
        let code = Some(ErrorCode::from_code(code)).filter(|code| !code.is_none())?;
        Some(Failure::from_error_code(code, format!("{}-{}", self.shared.topic, partition.1), message))
    }

    /// Gives up the session and its locks after a failed request.
    fn reset(&mut self, failure: Failure, had_acknowledgements: bool) {
        self.disconnect();
        self.failures = self.failures.saturating_add(1);
        let mut state = self.shared.lock();
        state.acquired.retain(|acquisition| acquisition.id.leader != self.leader);
        let Some(leader) = state.leaders.get_mut(&self.leader) else { return };
        let locks = std::mem::take(&mut leader.locks);
        leader.reserved = 0;
        leader.has_records = false;
        leader.next_fetch_at = Instant::now() + BACKOFF_STEP.saturating_mul(self.failures).min(BACKOFF_MAX);
        if had_acknowledgements || locks.pending_since().is_some() {
            acknowledgement_failed(&mut state, failure.clone());
        } else if locks.holds_any() {
            state.warn(format!("{failure}; unacknowledged records will be delivered again"));
        }
        state.request_failed(failure, self.failures);
    }

    fn disconnect(&mut self) {
        self.link = None;
        self.epoch = OPEN_EPOCH;
        self.partitions.clear();
    }

    fn link(&mut self) -> Result<&mut Link, Failure> {
        self.link.as_mut().ok_or_else(|| Failure::new(DISCONNECTED, "the share session has no connection"))
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.shared.settings.request_timeout
    }
}

fn has_large_batch(bytes: &[u8]) -> bool {
    let mut batches = kq_base::record::batches(bytes).map_while(Result::ok);
    batches.any(|(header, batch)| {
        // kqd leaves out the records that were not acquired.
        let record_bytes = (batch.len() - kq_base::record::HEADER_BYTES) / header.count.max(1) as usize;
        header.last_offset_delta > 0 && record_bytes * (header.last_offset_delta as usize + 1) > SHARED_BATCH_BYTES_MAX
    })
}

/// A consumer that keeps running receives the records again. One that is closing reports the failure.
fn acknowledgement_failed(state: &mut State, mut failure: Failure) {
    failure.message = format!("acknowledgements failed, so records may be delivered again: {failure}");
    state.is_metadata_stale = true;
    if state.is_closing {
        state.failure.get_or_insert(failure);
    } else {
        state.warn(failure.message);
    }
}

/// Names the partitions that are new in the session, and those with acknowledgements.
fn fetch_topics(mut partitions: BTreeSet<TopicIdPartition>, acknowledgements: &Acknowledgements) -> Vec<FetchTopic> {
    partitions.extend(acknowledgements.keys().copied());
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (topic_id, partition_index) in partitions {
        let ranges = acknowledgements.get(&(topic_id, partition_index)).into_iter().flatten();
        let batches = ranges.map(|range| share_fetch::AcknowledgementBatch {
            first_offset: range.first,
            last_offset: range.last,
            acknowledge_types: vec![range.kind as i8],
        });
        let partition = FetchPartition { partition_index, acknowledgement_batches: batches.collect() };
        match topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(partition),
            None => topics.push(FetchTopic { topic_id, partitions: vec![partition] }),
        }
    }
    topics
}

fn forgotten_topics(partitions: BTreeSet<TopicIdPartition>) -> Vec<ForgottenTopic> {
    let mut topics: Vec<ForgottenTopic> = Vec::new();
    for (topic_id, index) in partitions {
        match topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
            Some(topic) => topic.partitions.push(index),
            None => topics.push(ForgottenTopic { topic_id, partitions: vec![index] }),
        }
    }
    topics
}

/// ShareAcknowledge has the same structure as ShareFetch, but its own types.
fn acknowledge_topics(acknowledgements: &Acknowledgements) -> Vec<AcknowledgeTopic> {
    let batch = |batch: share_fetch::AcknowledgementBatch| share_acknowledge::AcknowledgementBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        acknowledge_types: batch.acknowledge_types,
    };
    let partition = |partition: FetchPartition| AcknowledgePartition {
        partition_index: partition.partition_index,
        acknowledgement_batches: partition.acknowledgement_batches.into_iter().map(batch).collect(),
    };
    let topic = |topic: FetchTopic| AcknowledgeTopic {
        topic_id: topic.topic_id,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    };
    fetch_topics(BTreeSet::new(), acknowledgements).into_iter().map(topic).collect()
}
