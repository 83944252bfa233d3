//! [`Shard`]: the transactional ids of one partition of the state log, with their timers and limits.

use super::entry::{Changed, Entry, Producer};
use super::record::{self, BadRecord, Metadata, Record, State};
use super::waiting::WaitingAdds;
use super::{
    AddPartitions, Command, Cx, Description, Markers, Outcome, Reply, Token, TopicPartition, initialized_from,
};
use kq_base::types::{ErrorCode, Millis};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// Maximum length of a transactional id. The record key stores it with a two-byte length.
pub const ID_BYTES_MAX: usize = i16::MAX as usize;
/// Maximum number of transactional ids in one shard. Flink uses a new id for every checkpoint of every task.
pub(crate) const SHARD_IDS_MAX: usize = 250_000;
/// Maximum total length of the transactional ids in one shard.
pub(crate) const SHARD_ID_BYTES_MAX: usize = 64 << 20;
/// Maximum number of ids that one check removes, so that their tombstones do not fill the queue of the log.
pub(super) const EXPIRED_IDS_MAX: usize = 50_000;
/// Delay before an abort that found no producer id is tried again.
pub(super) const ABORT_BACKOFF_MS: Millis = 100;

/// The memory of an ongoing transaction's timeout, and of its partitions in a few topics.
const ONGOING_BYTES: usize = 900;

/// The deadline and id of each ongoing transaction.
type Timeouts = BTreeSet<(Millis, String)>;

/// The coordinator for one partition of the state log.
#[derive(Debug, Default)]
pub struct Shard {
    entries: BTreeMap<String, Entry>,
    /// The total length of the keys of `entries`.
    id_bytes: usize,
    /// Empty until [`Shard::loaded`].
    timeouts: Timeouts,
    waiting: WaitingAdds,
}

impl Shard {
    /// Applies a record from the log, before [`Shard::loaded`]. No limit applies to stored ids.
    pub fn replay(&mut self, record: Record) {
        match record.metadata {
            Some(metadata) => self.insert(record.transactional_id, Entry::loaded(metadata)),
            None => self.remove(&record.transactional_id),
        }
    }

    /// Decodes and applies a record from the log, with what [`Shard::encode`] has added to it.
    pub fn replay_encoded(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), BadRecord> {
        let Some(record) = Record::decode(key, value)? else { return Ok(()) };
        let initialized_from = value.and_then(|value| initialized_from::read(&record, value));
        match record.metadata {
            Some(metadata) => {
                self.insert(record.transactional_id, Entry { initialized_from, ..Entry::loaded(metadata) })
            }
            None => self.remove(&record.transactional_id),
        }
        Ok(())
    }

    /// Serializes a record of the last operation, with what a retry of InitProducerId needs.
    pub fn encode(&self, record: &Record) -> (Vec<u8>, Option<Vec<u8>>) {
        let (key, mut value) = record.encode();
        let producer = self.entries.get(&record.transactional_id).and_then(|entry| entry.initialized_from);
        if let Some((value, producer)) = value.as_mut().zip(producer) {
            initialized_from::write(record, value, producer);
        }
        (key, value)
    }

    /// The number of transactional ids.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn contains(&self, transactional_id: &str) -> bool {
        self.entries.contains_key(transactional_id)
    }

    /// Whether the ID's producer has not begun a transaction yet.
    pub fn is_unused(&self, transactional_id: &str) -> bool {
        self.entries.get(transactional_id).is_some_and(|entry| entry.metadata.state == State::Empty)
    }

    /// Estimates the memory. The map's nodes are half full.
    pub fn memory_bytes(&self) -> usize {
        self.entries.len() * 2 * size_of::<(String, Entry)>() + self.id_bytes + self.timeouts.len() * ONGOING_BYTES
    }

    /// When [`Shard::wake`] is due.
    pub fn deadline(&self) -> Option<Millis> {
        [self.timeouts.first().map(|(at, _)| *at), self.waiting.deadline()].into_iter().flatten().min()
    }

    /// Gives up the requests that wait inside the shard. The caller must answer them.
    pub fn abandon(&mut self) -> Vec<Token> {
        self.waiting.take_due(Millis::MAX)
    }

    /// Describes every transactional id, without its partitions.
    pub fn list(&self) -> impl Iterator<Item = Description> {
        self.entries.iter().map(|(id, entry)| describe(id, &entry.metadata, Vec::new()))
    }

    /// Each transactional id from `first` on, with the start time of its transaction if that is not complete.
    pub fn start_times_from(&self, first: &str) -> impl Iterator<Item = (&str, Option<Millis>)> {
        self.entries.range::<str, _>((Bound::Included(first), Bound::Unbounded)).map(|(id, entry)| {
            let Metadata { state, start_time, update_time, .. } = entry.metadata;
            // A transaction without partitions can be aborted before it has a start time.
            let started_at = if start_time < 0 { update_time } else { start_time };
            (id.as_str(), (state == State::Ongoing || state.is_prepare()).then_some(started_at))
        })
    }

    /// Whether a committed transaction still lacks a marker.
    pub fn is_committing(&self) -> bool {
        self.entries.values().any(|entry| entry.metadata.state == State::PrepareCommit)
    }

    /// Ends the replay: starts the timeouts, and returns the markers of every decided transaction.
    pub fn loaded(&mut self, cx: &mut Cx<'_>) -> Outcome {
        let mut outcome = Outcome::default();
        for (id, entry) in &mut self.entries {
            let Metadata { state, start_time, timeout_ms, .. } = entry.metadata;
            if state == State::Ongoing {
                // The clock of the previous coordinator may have been ahead.
                let deadline = start_time.min(cx.now).saturating_add(Millis::from(timeout_ms));
                set_deadline(&mut self.timeouts, id, entry, Some(deadline));
            } else if state.is_prepare() {
                outcome.markers.push(markers(id, entry));
            }
        }
        outcome
    }

    /// Aborts the transactions that have timed out, and refuses the requests that have waited too long.
    pub fn wake(&mut self, cx: &mut Cx<'_>) -> Outcome {
        let mut outcome = Outcome::default();
        let now = cx.now;
        let refusal = Reply::Refused(ErrorCode::ConcurrentTransactions);
        outcome.replies.extend(self.waiting.take_due(now).into_iter().map(|token| (token, refusal.clone())));
        let due: Vec<String> =
            self.timeouts.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| id.clone()).collect();
        for id in due {
            let Some(entry) = self.entries.get_mut(&id) else { continue };
            match entry.fence(cx) {
                Ok(()) => self.write(cx, &id, &mut outcome),
                Err(_) => set_deadline(&mut self.timeouts, &id, entry, Some(now.saturating_add(ABORT_BACKOFF_MS))),
            }
        }
        outcome
    }

    /// Deletes the ids that have no open transaction and have not changed for `transactional.id.expiration.ms`.
    pub fn expire(&mut self, cx: &mut Cx<'_>) -> Outcome {
        let cutoff = cx.now.saturating_sub(cx.settings.id_expiration_ms);
        let is_expired = |metadata: &Metadata| {
            (metadata.state == State::Empty || metadata.state.is_complete()) && metadata.update_time <= cutoff
        };
        let expired = self.entries.iter().filter(|(_, entry)| is_expired(&entry.metadata)).take(EXPIRED_IDS_MAX);
        let records: Vec<Record> =
            expired.map(|(id, _)| Record { transactional_id: id.clone(), version: 0, metadata: None }).collect();
        for record in &records {
            self.remove(&record.transactional_id);
        }
        Outcome { records, ..Outcome::default() }
    }

    /// Handles a request. Only an Add can be answered by a later operation.
    pub fn submit(&mut self, cx: &mut Cx<'_>, token: Token, transactional_id: &str, command: Command) -> Outcome {
        let mut outcome = Outcome::default();
        let id = transactional_id;
        let result = match command {
            _ if id.is_empty() || id.len() > ID_BYTES_MAX => Err(ErrorCode::InvalidRequest),
            Command::Init { timeout_ms, current } => self.init(cx, id, timeout_ms, current, &mut outcome),
            Command::Add(request) if request.verify_only => {
                let entry = self.entries.get(id).ok_or(ErrorCode::InvalidProducerIdMapping);
                entry.and_then(|entry| entry.verify(&request)).map(Reply::Added)
            }
            Command::Add(request) => {
                let result = self.add(cx, id, &request, &mut outcome);
                let wait_ms = cx.settings.add_partitions_wait_ms;
                if result == Err(ErrorCode::ConcurrentTransactions) && wait_ms > 0 && !self.waiting.is_full() {
                    self.waiting.insert(id, token, cx.now.saturating_add(wait_ms), request);
                    return outcome;
                }
                result
            }
            Command::End { producer_id, epoch, commit, protocol } => self
                .change(cx, id, &mut outcome, |entry, cx| entry.end(cx, (producer_id, epoch), commit, protocol))
                .map(|(id, epoch)| Reply::Producer { id, epoch }),
            Command::Describe => self.entries.get(id).ok_or(ErrorCode::TransactionalIdNotFound).map(|entry| {
                Reply::Described(Box::new(describe(id, &entry.metadata, entry.metadata.topic_partitions())))
            }),
        };
        outcome.replies.push((token, result.unwrap_or_else(Reply::Refused)));
        outcome
    }

    /// Notes that the listed partitions need no further attempt. When none remain, the transaction is complete, and the
    /// requests that waited for it are handled.
    pub fn markers_written(&mut self, cx: &mut Cx<'_>, written: &Markers) -> Outcome {
        let mut outcome = Outcome::default();
        let id = written.transactional_id.as_str();
        let Some(entry) = self.entries.get_mut(id) else { return outcome };
        let Metadata { producer_id, epoch, state, .. } = entry.metadata;
        let decided = if written.commit { State::PrepareCommit } else { State::PrepareAbort };
        if (producer_id, epoch, state) != (written.producer_id, written.epoch, decided)
            || entry.on_markers_written(&written.partitions) == Changed::No
        {
            return outcome;
        }
        self.write(cx, id, &mut outcome);
        for (token, request) in self.waiting.take(id) {
            let reply = self.add(cx, id, &request, &mut outcome).unwrap_or_else(Reply::Refused);
            outcome.replies.push((token, reply));
            // The Complete record stays. Of the Ongoing records after it, the last includes the others.
            if outcome.records.len() > 2 {
                outcome.records.remove(1);
            }
        }
        outcome
    }

    fn init(
        &mut self,
        cx: &mut Cx<'_>,
        id: &str,
        timeout_ms: i32,
        current: Option<Producer>,
        outcome: &mut Outcome,
    ) -> Result<Reply, ErrorCode> {
        if current.is_some_and(|(producer_id, epoch)| producer_id < 0 || epoch < 0) {
            return Err(ErrorCode::InvalidRequest);
        }
        if !(1..=cx.settings.max_timeout_ms).contains(&Millis::from(timeout_ms)) {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        let (producer, state) = match self.entries.get_mut(id) {
            Some(entry) => {
                entry.init(cx, timeout_ms, current)?;
                (entry.producer(), entry.metadata.state)
            }
            None => (self.create(cx, id, timeout_ms, current)?, State::Empty),
        };
        self.write(cx, id, outcome);
        match state {
            State::Empty => Ok(Reply::Producer { id: producer.0, epoch: producer.1 }),
            _ => Err(ErrorCode::ConcurrentTransactions),
        }
    }

    fn create(
        &mut self,
        cx: &mut Cx<'_>,
        id: &str,
        timeout_ms: i32,
        current: Option<Producer>,
    ) -> Result<Producer, ErrorCode> {
        if self.entries.len() >= SHARD_IDS_MAX
            || self.id_bytes + id.len() > SHARD_ID_BYTES_MAX
            || record::size_bound(id, std::iter::empty(), 0) > cx.record_bytes_max
        {
            return Err(ErrorCode::PolicyViolation);
        }
        let entry = Entry::new(cx, timeout_ms, current)?;
        let producer = entry.producer();
        self.insert(id.to_owned(), entry);
        Ok(producer)
    }

    fn add(
        &mut self,
        cx: &mut Cx<'_>,
        id: &str,
        request: &AddPartitions,
        outcome: &mut Outcome,
    ) -> Result<Reply, ErrorCode> {
        self.change(cx, id, outcome, |entry, cx| entry.add(cx, id, request))?;
        Ok(Reply::Added(vec![ErrorCode::None; request.partitions.len()]))
    }

    /// Runs an operation of an initialized producer. Returns the id and epoch with which the producer continues.
    fn change(
        &mut self,
        cx: &mut Cx<'_>,
        id: &str,
        outcome: &mut Outcome,
        operation: impl FnOnce(&mut Entry, &mut Cx<'_>) -> Result<Changed, ErrorCode>,
    ) -> Result<Producer, ErrorCode> {
        let entry = self.entries.get_mut(id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        let changed = operation(entry, cx)?;
        let producer = entry.producer();
        if changed == Changed::Yes {
            self.write(cx, id, outcome);
        }
        Ok(producer)
    }

    /// Emits the record of an entry that has changed, and starts what its new state needs: a timeout or markers.
    fn write(&mut self, cx: &Cx<'_>, id: &str, outcome: &mut Outcome) {
        let entry = self.entries.get_mut(id).expect("the caller has just changed the entry");
        entry.metadata.update_time = cx.written_at;
        let Metadata { state, timeout_ms, .. } = entry.metadata;
        let deadline = entry.deadline.unwrap_or(cx.now.saturating_add(Millis::from(timeout_ms)));
        set_deadline(&mut self.timeouts, id, entry, (state == State::Ongoing).then_some(deadline));
        if state.is_prepare() {
            outcome.markers.push(markers(id, entry));
        }
        let version = i16::from(cx.level > 0);
        let metadata = Some(entry.metadata.clone());
        outcome.records.push(Record { transactional_id: id.to_owned(), version, metadata });
    }

    fn insert(&mut self, id: String, entry: Entry) {
        let bytes = id.len();
        if self.entries.insert(id, entry).is_none() {
            self.id_bytes += bytes;
        }
    }

    /// Removes an id that has no timeout and no waiting request.
    fn remove(&mut self, id: &str) {
        if self.entries.remove(id).is_some() {
            self.id_bytes -= id.len();
        }
    }
}

fn set_deadline(timeouts: &mut Timeouts, id: &str, entry: &mut Entry, deadline: Option<Millis>) {
    if entry.deadline == deadline {
        return;
    }
    if let Some(old) = std::mem::replace(&mut entry.deadline, deadline) {
        timeouts.remove(&(old, id.to_owned()));
    }
    timeouts.extend(deadline.map(|at| (at, id.to_owned())));
}

fn markers(id: &str, entry: &Entry) -> Markers {
    Markers {
        transactional_id: id.to_owned(),
        producer_id: entry.metadata.producer_id,
        epoch: entry.metadata.epoch,
        commit: entry.metadata.state == State::PrepareCommit,
        protocol: entry.protocol(),
        partitions: entry.metadata.topic_partitions(),
    }
}

fn describe(id: &str, metadata: &Metadata, partitions: Vec<TopicPartition>) -> Description {
    Description {
        transactional_id: id.to_owned(),
        producer_id: metadata.producer_id,
        epoch: metadata.epoch,
        state: metadata.state,
        timeout_ms: metadata.timeout_ms,
        start_time: metadata.start_time,
        partitions,
    }
}
