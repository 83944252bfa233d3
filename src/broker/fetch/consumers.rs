//! [`ConsumerFetches`]: the [partition sets](super::partition_set) of all consumers, their fetch sessions (KIP-227), and the
//! sets that watch each log for changes.

use super::partition_set::{Baseline, LogChange, PartitionSet, ReadOptions};
use crate::broker::purgatory::Token;
use crate::broker::reader_turns::{ReaderTask, ReaderTurns};
use kq_base::collections::LookupMap;
use kq_base::limits::{MemoryLimit, Pool};
use kq_base::types::{ConnId, ErrorCode, LogId, Millis};
use kq_security::principal::Principal;
use std::collections::BTreeSet;

/// A session used within this time is not evicted for a new one, in milliseconds (as in Kafka).
const EVICTION_AGE_MS: Millis = 120_000;
/// The memory of one partition of a session, with its watcher.
const PARTITION_BYTES: usize = 256;
/// The memory of a fetch in progress, without its partitions.
const FETCH_BYTES: usize = 1_024;
/// Larger fetches may fill only three quarters of the pool, so that they keep no ordinary consumer from waiting.
const SMALL_FETCH_BYTES_MAX: usize = 32 * 1_024;
/// The memory of an aborted transaction on its way from an index to a response.
const ABORT_BYTES: usize = 64;
/// The bounds on the aborted transactions that begin within one partition's read.
const ABORTS_PER_PARTITION_MIN: usize = 4;
const ABORTS_PER_PARTITION_MAX: usize = 1_000;
/// Shorter lists of watchers are not searched for obsolete entries.
const PURGED_WATCHERS_MIN: usize = 16;
/// A log with more watchers notifies them in a reader's turn, so that a write does not wait for that.
const PROMPT_WATCHERS_MAX: usize = 8;

/// A fetch's hold on its set. The next fetch in the session, the session's end and a disconnect all revoke it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SetRef {
    slot: usize,
    claim: u64,
}

/// What an incremental fetch says of its session.
pub(crate) struct SessionRequest<'a> {
    pub id: i32,
    pub epoch: i32,
    /// `None` without an authorizer.
    pub principal: Option<&'a Principal>,
    pub options: ReadOptions,
}

#[derive(Debug)]
struct Entry {
    set: PartitionSet,
    /// The claim of the fetch in progress.
    claim: Option<u64>,
    /// The memory of that fetch, beyond what its session has.
    fetch_bytes: usize,
    session: Option<Session>,
}

#[derive(Debug)]
struct Session {
    id: i32,
    /// The epoch that the next request must carry.
    epoch: i32,
    owner: Option<Principal>,
    used_at: Millis,
    /// The session's memory after its last fetch.
    bytes: usize,
}

/// A partition of a set. A log learns that it is gone only when it next looks.
#[derive(Clone, Copy, Debug)]
struct Watcher {
    slot: u32,
    index: u32,
    number: u64,
}

#[derive(Debug, Default)]
struct Watchers {
    list: Vec<Watcher>,
    /// The length after the last search for obsolete entries.
    purged_len: usize,
    /// The change of which the watchers have yet to be notified.
    pending: Option<LogChange>,
}

#[derive(Debug)]
pub(crate) struct ConsumerFetches {
    entries: Vec<Option<Entry>>,
    free: Vec<usize>,
    by_conn: BTreeSet<(ConnId, usize)>,
    by_session: LookupMap<i32, usize>,
    /// By the index of the log.
    watchers: Vec<Watchers>,
    /// The number of logs that have a pending change.
    pending_count: usize,
    /// Numbers claims and watchers.
    last_number: u64,
    session_count: usize,
    /// `max.incremental.fetch.session.cache.slots`.
    sessions_max: usize,
    session_bytes: usize,
    session_bytes_max: usize,
    /// The memory of the fetches in progress. Beyond its limit, a fetch does not wait for records.
    fetch_bytes: usize,
    fetch_bytes_max: usize,
    /// While the cache is full, no session is old enough for eviction before this time.
    next_eviction_at: Millis,
    random: u64,
}

/// The epoch after `epoch`: it wraps to 1, since 0 opens a session.
pub(crate) fn next_epoch(epoch: i32) -> i32 {
    if epoch == i32::MAX { 1 } else { epoch + 1 }
}

fn is_valid(entries: &[Option<Entry>], watcher: &Watcher) -> bool {
    let entry = entries[watcher.slot as usize].as_ref();
    entry.is_some_and(|entry| entry.set.is_watching(watcher.index as usize, watcher.number))
}

impl Entry {
    /// Revokes the hold of the fetch in progress, which then gets an empty response.
    fn revoke(&mut self, turns: &mut ReaderTurns) {
        self.claim = None;
        if let Some(token) = self.set.take_waiter() {
            turns.push(ReaderTask::Woken(token));
        }
    }
}

impl ConsumerFetches {
    /// `seed` makes session ids hard for other clients to guess.
    pub(crate) fn new(sessions_max: usize, seed: u64) -> Self {
        ConsumerFetches {
            entries: Vec::new(),
            free: Vec::new(),
            by_conn: BTreeSet::new(),
            by_session: LookupMap::default(),
            watchers: Vec::new(),
            pending_count: 0,
            last_number: 0,
            session_count: 0,
            sessions_max,
            session_bytes: 0,
            session_bytes_max: usize::MAX,
            fetch_bytes: 0,
            fetch_bytes_max: usize::MAX,
            next_eviction_at: Millis::MIN,
            random: seed | 1,
        }
    }

    /// Changes the limit on sessions. Existing ones are kept.
    pub(crate) fn set_slots(&mut self, sessions_max: usize) {
        self.sessions_max = sessions_max;
    }

    pub(crate) fn set_memory_limit(&mut self, limit: MemoryLimit) {
        self.session_bytes_max = limit.of(Pool::FetchSessions);
        self.fetch_bytes_max = limit.of(Pool::Fetches);
    }

    /// Ends the idle sessions. Until the limit is set again, the others end with their fetches, and no fetch waits.
    /// Returns those that wait now, which the caller must complete.
    pub(crate) fn release_memory(&mut self) -> Vec<Token> {
        self.set_memory_limit(MemoryLimit(0));
        for slot in 0..self.entries.len() {
            if self.entries[slot].as_ref().is_some_and(|entry| entry.claim.is_none()) {
                self.remove(slot);
            }
        }
        self.watchers.iter_mut().for_each(|watchers| {
            watchers.list.retain(|watcher| is_valid(&self.entries, watcher));
            watchers.list.shrink_to_fit();
        });
        self.entries.iter_mut().flatten().filter_map(|entry| entry.set.take_waiter()).collect()
    }

    pub(crate) fn fetch_bytes(&self) -> usize {
        self.fetch_bytes
    }

    /// How many aborted transactions a fetch may list for each of its due partitions. It gets a sixteenth of the free pool.
    pub(crate) fn aborts_per_partition(&self, partitions: usize) -> usize {
        let count = self.fetch_bytes_max.saturating_sub(self.fetch_bytes) / 16 / ABORT_BYTES;
        (count / partitions.max(1)).clamp(ABORTS_PER_PARTITION_MIN, ABORTS_PER_PARTITION_MAX)
    }

    /// Counts a fetch whose set has all of its partitions, and which lists this many aborted transactions.
    pub(crate) fn count_fetch(&mut self, held: SetRef, aborts: usize) {
        let entry = self.entry_mut(held.slot);
        let session_bytes = entry.session.as_ref().map_or(0, |session| session.bytes);
        let bytes =
            FETCH_BYTES + aborts * ABORT_BYTES + (entry.set.len() * PARTITION_BYTES).saturating_sub(session_bytes);
        self.set_fetch_bytes(held.slot, bytes);
    }

    fn set_fetch_bytes(&mut self, slot: usize, bytes: usize) {
        let former_bytes = std::mem::replace(&mut self.entry_mut(slot).fetch_bytes, bytes);
        self.fetch_bytes = self.fetch_bytes - former_bytes + bytes;
    }

    /// Whether the pool has room for a fetch to wait for records.
    pub(crate) fn may_wait(&self, held: SetRef) -> bool {
        let is_small = self.entries[held.slot].as_ref().is_some_and(|it| it.fetch_bytes <= SMALL_FETCH_BYTES_MAX);
        self.fetch_bytes <= if is_small { self.fetch_bytes_max } else { self.fetch_bytes_max / 4 * 3 }
    }

    pub(crate) fn session_bytes(&self) -> usize {
        self.session_bytes
    }

    fn entry_mut(&mut self, slot: usize) -> &mut Entry {
        self.entries[slot].as_mut().expect("the slot is in use")
    }

    pub(crate) fn is_held(&self, held: SetRef) -> bool {
        self.entries[held.slot].as_ref().is_some_and(|entry| entry.claim == Some(held.claim))
    }

    /// The set of a fetch that [holds](Self::is_held) it.
    pub(crate) fn set(&self, held: SetRef) -> &PartitionSet {
        &self.entries[held.slot].as_ref().expect("the set is held").set
    }

    pub(crate) fn set_mut(&mut self, held: SetRef) -> &mut PartitionSet {
        &mut self.entry_mut(held.slot).set
    }

    fn claim(&mut self, slot: usize) -> SetRef {
        self.last_number += 1;
        let claim = self.last_number;
        self.entry_mut(slot).claim = Some(claim);
        SetRef { slot, claim }
    }

    /// Begins a full fetch.
    pub(crate) fn begin(&mut self, set: PartitionSet) -> SetRef {
        let slot = self.free.pop().unwrap_or(self.entries.len());
        if slot == self.entries.len() {
            self.entries.push(None);
        }
        self.by_conn.insert((set.options().conn, slot));
        self.entries[slot] = Some(Entry { set, claim: None, fetch_bytes: 0, session: None });
        self.claim(slot)
    }

    /// Another principal's session counts as unknown, because its responses would reveal that principal's topics.
    fn find_session(&self, id: i32, principal: Option<&Principal>) -> Option<usize> {
        let slot = *self.by_session.get(&id)?;
        let owner = self.entries[slot].as_ref()?.session.as_ref()?.owner.as_ref();
        let is_foreign = owner.zip(principal).is_some_and(|(owner, principal)| owner != principal);
        if is_foreign { None } else { Some(slot) }
    }

    /// Begins an incremental fetch.
    pub(crate) fn resume(
        &mut self,
        now: Millis,
        request: SessionRequest<'_>,
        turns: &mut ReaderTurns,
    ) -> Result<SetRef, ErrorCode> {
        let slot = self.find_session(request.id, request.principal).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let entry = self.entry_mut(slot);
        let session = entry.session.as_mut().expect("the entry is a session");
        session.used_at = now;
        if session.epoch != request.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        // A session uses either topic names or ids throughout. A client that switches must start a new one.
        let uses_ids = |options: &ReadOptions| options.version >= 13;
        if entry.set.len() > 0 && uses_ids(entry.set.options()) != uses_ids(&request.options) {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.epoch = next_epoch(session.epoch);
        entry.revoke(turns);

        let former_conn = entry.set.options().conn;
        let conn = request.options.conn;
        entry.set.set_options(request.options);
        if conn != former_conn {
            self.by_conn.remove(&(former_conn, slot));
        }
        self.by_conn.insert((conn, slot));
        Ok(self.claim(slot))
    }

    /// Keeps the set of a full fetch as a session. `None` if the cache is full of active ones.
    pub(crate) fn open_session(
        &mut self,
        now: Millis,
        held: SetRef,
        owner: Option<Principal>,
        turns: &mut ReaderTurns,
    ) -> Option<i32> {
        let bytes = self.set(held).len() * PARTITION_BYTES;
        if bytes > self.session_bytes_max || (self.session_count >= self.sessions_max && !self.evict(now, turns)) {
            return None;
        }
        while self.session_bytes + bytes > self.session_bytes_max {
            if !self.evict(now, turns) {
                return None;
            }
        }

        let id = self.new_session_id();
        self.by_session.insert(id, held.slot);
        self.session_count += 1;
        let entry = self.entry_mut(held.slot);
        entry.session = Some(Session { id, epoch: 1, owner, used_at: now, bytes: 0 });
        entry.set.begin_session();
        Some(id)
    }

    fn evict(&mut self, now: Millis, turns: &mut ReaderTurns) -> bool {
        if now < self.next_eviction_at {
            return false;
        }
        let used_at = |(slot, entry): (usize, &Option<Entry>)| Some((entry.as_ref()?.session.as_ref()?.used_at, slot));
        let Some((used_at, slot)) = self.entries.iter().enumerate().filter_map(used_at).min() else { return false };
        self.next_eviction_at = used_at.saturating_add(EVICTION_AGE_MS);
        if now < self.next_eviction_at {
            return false;
        }
        self.entry_mut(slot).revoke(turns);
        self.remove(slot);
        true
    }

    pub(crate) fn close_session(&mut self, id: i32, principal: Option<&Principal>, turns: &mut ReaderTurns) {
        if let Some(slot) = self.find_session(id, principal) {
            self.entry_mut(slot).revoke(turns);
            self.remove(slot);
        }
    }

    /// Ends a fetch. Its set stays only if it is a session's, and has not outgrown the cache. The consumer then starts again.
    pub(crate) fn finish(&mut self, now: Millis, held: SetRef) {
        self.set_fetch_bytes(held.slot, 0);
        let entry = self.entry_mut(held.slot);
        entry.claim = None;
        let Some(session) = &mut entry.session else { return self.remove(held.slot) };
        session.used_at = now;

        let bytes = entry.set.len() * PARTITION_BYTES;
        let former_bytes = std::mem::replace(&mut session.bytes, bytes);
        self.session_bytes = self.session_bytes - former_bytes + bytes;
        if self.session_bytes > self.session_bytes_max {
            self.remove(held.slot);
        }
    }

    fn remove(&mut self, slot: usize) {
        let entry = self.entries[slot].take().expect("the slot is in use");
        self.free.push(slot);
        self.fetch_bytes -= entry.fetch_bytes;
        self.by_conn.remove(&(entry.set.options().conn, slot));
        if let Some(session) = entry.session {
            self.by_session.remove(&session.id);
            self.session_count -= 1;
            self.session_bytes -= session.bytes;
        }
    }

    /// Takes the fetches of a connection that wait for records. The caller must complete them.
    pub(crate) fn take_waiters(&mut self, conn: ConnId) -> Vec<Token> {
        let slots = self.by_conn.range((conn, 0)..=(conn, usize::MAX));
        slots.filter_map(|(_, slot)| self.entries[*slot].as_mut()?.set.take_waiter()).collect()
    }

    /// Ends the fetches of a closed connection. Its sessions may continue on another one, unless their slots are needed.
    pub(crate) fn disconnected(&mut self, conn: ConnId, turns: &mut ReaderTurns) {
        while let Some(&(_, slot)) = self.by_conn.range((conn, 0)..=(conn, usize::MAX)).next() {
            self.by_conn.remove(&(conn, slot));
            self.set_fetch_bytes(slot, 0);
            let entry = self.entry_mut(slot);
            entry.revoke(turns);
            match &mut entry.session {
                Some(session) => {
                    session.used_at = Millis::MIN;
                    self.next_eviction_at = Millis::MIN;
                }
                None => self.remove(slot),
            }
        }
    }

    /// See [`PartitionSet::begin_attempt`]. The attempt includes the changes that wait for their turn.
    pub(crate) fn begin_attempt(&mut self, now: Millis, held: SetRef, view_version: u64) -> (Vec<usize>, bool) {
        let set = &mut self.entries[held.slot].as_mut().expect("the set is held").set;
        if self.pending_count > 0 {
            set.mark_logs_due(|log| self.watchers[log.0 as usize].pending.is_some());
        }
        set.begin_attempt(now, view_version)
    }

    /// Makes a partition that has just been checked due again when `log` changes.
    pub(crate) fn watch(&mut self, held: SetRef, index: usize, log: LogId, baseline: Baseline) {
        self.last_number += 1;
        let number = self.last_number;
        if !self.set_mut(held).set_checked(index, log, baseline, number) {
            return;
        }

        if self.watchers.len() <= log.0 as usize {
            self.watchers.resize_with(log.0 as usize + 1, Watchers::default);
        }
        let watchers = &mut self.watchers[log.0 as usize];
        if watchers.list.len() >= (2 * watchers.purged_len).max(PURGED_WATCHERS_MIN) {
            watchers.list.retain(|watcher| is_valid(&self.entries, watcher));
            watchers.purged_len = watchers.list.len();
        }
        watchers.list.push(Watcher { slot: held.slot as u32, index: index as u32, number });
    }

    #[inline]
    pub(crate) fn is_watched(&self, log: LogId) -> bool {
        self.watchers.get(log.0 as usize).is_some_and(|watchers| !watchers.list.is_empty())
    }

    /// Marks a log's partition as due in every set, now or in a turn of its own.
    pub(crate) fn on_change(&mut self, log: LogId, change: LogChange, turns: &mut ReaderTurns) {
        let Some(watchers) = self.watchers.get_mut(log.0 as usize) else { return };
        match watchers.pending {
            Some(LogChange::Other) => {}
            Some(LogChange::Commit { .. }) => watchers.pending = Some(change),
            None if watchers.list.len() <= PROMPT_WATCHERS_MAX => self.notify_watchers(log, change, turns),
            None => {
                watchers.pending = Some(change);
                self.pending_count += 1;
                turns.push(ReaderTask::Log(log));
            }
        }
    }

    /// Notifies the watchers of a log whose turn has come.
    pub(crate) fn notify_pending(&mut self, log: LogId, turns: &mut ReaderTurns) {
        let change = self.watchers[log.0 as usize].pending.take().expect("a log in the queue has a change");
        self.pending_count -= 1;
        self.notify_watchers(log, change, turns);
    }

    /// Also queues the fetches that may be complete. A session without a fetch may be abandoned, so it is notified once.
    fn notify_watchers(&mut self, log: LogId, change: LogChange, turns: &mut ReaderTurns) {
        let watchers = &mut self.watchers[log.0 as usize];
        watchers.list.retain(|watcher| {
            if !is_valid(&self.entries, watcher) {
                return false;
            }
            let entry = self.entries[watcher.slot as usize].as_mut().expect("the watcher is valid");
            if let Some(token) = entry.set.mark_changed(watcher.index as usize, change) {
                turns.push(ReaderTask::Woken(token));
            }
            if entry.claim.is_none() {
                entry.set.unwatch(watcher.index as usize);
            }
            entry.claim.is_some()
        });
        watchers.purged_len = watchers.list.len();
    }

    /// An unused random positive id (xorshift64).
    fn new_session_id(&mut self) -> i32 {
        loop {
            self.random ^= self.random << 13;
            self.random ^= self.random >> 7;
            self.random ^= self.random << 17;
            let id = (self.random >> 33) as i32;
            if id > 0 && !self.by_session.contains_key(&id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::partition_set::tests::{commit, set_of};
    use super::*;

    fn open(fetches: &mut ConsumerFetches, now: Millis, conn: u64) -> Option<i32> {
        let held = fetches.begin(set_of(conn, 1));
        let id = fetches.open_session(now, held, None, &mut ReaderTurns::default());
        fetches.finish(now, held);
        id
    }

    #[test]
    fn a_consumer_that_disconnects_during_a_fetch_frees_its_slot() {
        let mut fetches = ConsumerFetches::new(1, 7);
        let mut turns = ReaderTurns::default();
        let id = open(&mut fetches, 1, 1).unwrap();
        let request = SessionRequest { id, epoch: 1, principal: None, options: set_of(1, 0).options().clone() };
        let held = fetches.resume(100_000, request, &mut turns).unwrap();
        fetches.set_mut(held).wait_for(5, 1);
        assert_eq!(open(&mut fetches, 120_001, 2), None, "the session was used meanwhile");

        fetches.disconnected(ConnId(1), &mut turns);
        assert!(!fetches.is_held(held) && !turns.is_empty());
        assert!(open(&mut fetches, 120_002, 2).is_some());
        assert_eq!(open(&mut fetches, 240_001, 3), None);
        assert!(open(&mut fetches, 240_002, 3).is_some());
    }

    #[test]
    fn the_memory_of_sessions_is_bounded_and_abandoned_ones_are_evicted() {
        let mut fetches = ConsumerFetches::new(100, 7);
        fetches.session_bytes_max = 2 * PARTITION_BYTES;
        assert_eq!([1, 2, 3].map(|conn| open(&mut fetches, 1, conn).is_some()), [true, true, false]);
        fetches.disconnected(ConnId(1), &mut ReaderTurns::default());
        assert!(open(&mut fetches, 2, 3).is_some());
        assert_eq!(fetches.session_bytes(), 2 * PARTITION_BYTES);
    }

    #[test]
    fn the_lists_of_aborted_transactions_of_many_fetches_share_the_pool() {
        let mut fetches = ConsumerFetches::new(0, 7);
        assert_eq!(fetches.aborts_per_partition(100), ABORTS_PER_PARTITION_MAX);
        fetches.set_memory_limit(MemoryLimit(64 << 20));
        let counts = [(); 100].map(|()| {
            let held = fetches.begin(set_of(1, 1));
            let count = fetches.aborts_per_partition(100);
            fetches.count_fetch(held, 100 * count);
            count
        });
        assert_eq!((counts[0], counts[99]), (40, ABORTS_PER_PARTITION_MIN));
        assert!(fetches.fetch_bytes() < 6 << 20, "{}", fetches.fetch_bytes());
    }

    /// Begins a fetch that has found nothing in its only partition, which has the log 0.
    fn begin_quiet(fetches: &mut ConsumerFetches) -> SetRef {
        let held = fetches.begin(set_of(1, 1));
        fetches.begin_attempt(0, held, 1);
        fetches.watch(held, 0, LogId(0), Baseline::Bytes(0));
        fetches.set_mut(held).end_attempt([(0, Default::default())].into_iter());
        held
    }

    #[test]
    fn many_watchers_are_notified_in_a_turn_but_an_earlier_attempt_misses_nothing() {
        let mut fetches = ConsumerFetches::new(1, 7);
        let mut turns = ReaderTurns::default();
        let held: Vec<SetRef> = (0..100).map(|_| begin_quiet(&mut fetches)).collect();
        fetches.on_change(LogId(0), commit(10), &mut turns);
        assert_eq!(fetches.set(held[1]).arrived_bytes(), 0);
        assert_eq!(fetches.begin_attempt(0, held[0], 1).0, [0]);

        fetches.on_change(LogId(0), commit(30), &mut turns);
        fetches.notify_pending(LogId(0), &mut turns);
        assert_eq!(fetches.set(held[1]).arrived_bytes(), 30);
    }

    #[test]
    fn an_abandoned_session_is_notified_only_once() {
        let mut fetches = ConsumerFetches::new(1, 7);
        let mut turns = ReaderTurns::default();
        let held = begin_quiet(&mut fetches);
        fetches.open_session(0, held, None, &mut turns).unwrap();
        fetches.finish(0, held);
        fetches.on_change(LogId(0), commit(10), &mut turns);
        assert!(!fetches.is_watched(LogId(0)) && fetches.set(held).quiet_members().next().is_none());
    }

    #[test]
    fn a_quiet_log_forgets_the_fetches_that_have_ended() {
        let mut fetches = ConsumerFetches::new(1, 7);
        for _ in 0..1_000 {
            let held = fetches.begin(set_of(1, 1));
            fetches.watch(held, 0, LogId(3), Baseline::Unknown);
            fetches.finish(0, held);
        }
        assert!(fetches.watchers[3].list.len() <= PURGED_WATCHERS_MIN && fetches.entries.len() == 1);
    }
}
