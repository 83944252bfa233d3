//! Loads a shard from the committed part of its log, in chunks, and retries after a read failure. The load starts
//! again if the log start offset overtakes it.
//!
//! A load waits for the repair of a damaged batch. Only a partition with a single replica skips it.
//!
//! While memory is scarce, the partitions load one after another. One that does not fit is dropped, and tried again later.

use super::runtime::{CoordinatorRuntime, Shard, ShardState};
use crate::broker::context::Event;
use crate::broker::{Cx, Replicas};
use kq_base::event::{Level, QueryResult, Read, StorageQuery};
use kq_base::limits::Backoff;
use kq_base::types::{LogId, Millis, Offset, Partition};

/// The size of the reads of all loading partitions together, because one pass of the event loop may replay them all.
const LOAD_BYTES_MAX: usize = 256 << 10;
/// The smallest share of one partition.
const LOAD_BYTES_MIN: usize = 4 << 10;
/// Backoff after a failed load.
const LOAD_BACKOFF: Backoff = Backoff::new(1_000, 300_000);

#[derive(Debug)]
pub(super) struct Load {
    /// Identifies this load, so that reads of an earlier one are ignored.
    id: u64,
    next: Offset,
    /// The log end offset when this node became the leader.
    end: Offset,
    is_reading: bool,
    /// When to restart from the beginning after a failure.
    retry_at: Option<Millis>,
    backoff_ms: Millis,
    /// The last attempt has ended because the shard did not fit.
    pub lacks_memory: bool,
    /// Memory is scarce, and another partition is loading.
    awaits_turn: bool,
}

impl Load {
    fn new(id: u64, next: Offset, end: Offset) -> Load {
        Load {
            id,
            next,
            end,
            is_reading: false,
            retry_at: None,
            backoff_ms: 0,
            lacks_memory: false,
            awaits_turn: false,
        }
    }

    /// Schedules the next attempt, and returns its time.
    fn back_off(&mut self, now: Millis) -> Millis {
        self.backoff_ms = LOAD_BACKOFF.next_ms(self.backoff_ms);
        *self.retry_at.insert(now.saturating_add(self.backoff_ms))
    }
}

/// A read in progress.
#[derive(Debug)]
pub(crate) struct ShardRead {
    partition: Partition,
    load_id: u64,
    upto: Offset,
}

impl<S: Shard> CoordinatorRuntime<S> {
    /// Starts loading if this node leads the log, it belongs to the topic, and it has no shard yet. Returns whether so.
    pub(crate) fn load(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) -> bool {
        let hosted =
            replicas.hosted(log).filter(|hosted| hosted.name.topic == S::TOPIC && !self.by_log.contains_key(&log));
        let Some((partition, Ok(leader))) = hosted.map(|hosted| (hosted.name.partition, hosted.leader())) else {
            return false;
        };
        self.last_load_id += 1;
        let load = Load::new(self.last_load_id, leader.start(), leader.end());
        self.partitions.insert(partition, ShardState::new(log, load));
        self.by_log.insert(log, partition);
        self.continue_load(cx, replicas, partition);
        true
    }

    /// The partitions whose load has finished since the last call.
    pub(crate) fn take_loaded(&mut self) -> Vec<Partition> {
        std::mem::take(&mut self.loaded)
    }

    /// Reads the next chunk, up to the high watermark.
    pub(super) fn continue_load(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, partition: Partition) {
        if self.partitions.get(&partition).is_none_or(|state| state.load.is_none()) {
            return;
        }
        let loading = self.partitions.values().filter(|state| state.load.is_some()).count();
        let share = (LOAD_BYTES_MAX / loading).max(LOAD_BYTES_MIN) as i32;
        let is_scarce = cx.state.memory.is_scarce();
        let must_wait = is_scarce && self.loads().any(|(_, load)| load.is_reading);
        let share = if is_scarce { LOAD_BYTES_MAX as i32 } else { share };
        let Some(state) = self.partitions.get_mut(&partition) else { return };
        let Some(load) = state.load.as_mut().filter(|load| !load.is_reading && load.retry_at.is_none()) else { return };
        load.awaits_turn = false;
        let Ok(leader) = replicas.leader_at(state.log, -1) else { return };
        if load.next < leader.start() {
            // The deleted records may have undone some that are already replayed.
            state.shard = S::default();
            load.next = leader.start();
        }
        let mut upto = leader.high_watermark().min(load.end);
        for range in replicas.hosted(state.log).into_iter().flat_map(|hosted| hosted.integrity.damaged_ranges()) {
            if range.contains(&load.next) && !is_replicated(cx, S::TOPIC, partition) {
                let topic = S::TOPIC;
                let first = load.next;
                let last = range.end - 1;
                cx.log(Level::Warn, format!("{topic}-{partition}: skipped the damaged offsets {first} to {last}"));
                load.next = range.end;
            } else if range.end > load.next {
                upto = upto.min(range.start);
            }
        }
        if load.next >= load.end {
            state.load = None;
            if let Some(summary) = state.shard.summary() {
                cx.log(Level::Info, format!("loaded {summary} from {}-{partition}", S::TOPIC));
            }
            self.loaded.push(partition);
        } else if !cx.state.memory.may_continue_load(state.shard.memory_bytes()) {
            state.shard = S::default();
            load.lacks_memory = true;
            self.retry_at = Some(load.back_off(cx.now).min(self.retry_at.unwrap_or(Millis::MAX)));
            let message = format!(
                "cannot load {}-{partition}: it does not fit into the memory limit; its coordinator is unavailable, \
                 retrying in {} ms (hint: raise the limit, and restart kqd)",
                S::TOPIC,
                load.backoff_ms
            );
            cx.log(Level::Error, message);
        } else if must_wait {
            load.awaits_turn = true;
        } else if load.next < upto {
            load.is_reading = true;
            let max_bytes = S::load_buffer_bytes(cx.settings).clamp(1, share) as u32;
            let read =
                Read { log: state.log, offset: load.next, upto, max_bytes, at_least_one: true, skip_empty: false };
            cx.query_storage(
                StorageQuery::Content(read),
                S::read_call(ShardRead { partition, load_id: load.id, upto }),
            );
        }
    }

    fn loads(&self) -> impl Iterator<Item = (Partition, &Load)> {
        self.partitions.iter().filter_map(|(partition, state)| Some((*partition, state.load.as_ref()?)))
    }

    pub(crate) fn on_read(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, read: ShardRead, result: QueryResult) {
        self.replay_read(cx, replicas, read, result);
        let waiting: Vec<Partition> = self.loads().filter(|(_, load)| load.awaits_turn).map(|(at, _)| at).collect();
        for partition in waiting {
            self.continue_load(cx, replicas, partition);
        }
    }

    fn replay_read(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, read: ShardRead, result: QueryResult) {
        let partition = read.partition;
        let (Some(state), QueryResult::Content(content)) = (self.partitions.get_mut(&partition), result) else {
            return;
        };
        let Some(load) = state.load.as_mut().filter(|load| load.id == read.load_id) else { return };
        load.is_reading = false;
        if replicas.leader_at(state.log, -1).is_ok_and(|leader| load.next < leader.start()) {
            return self.continue_load(cx, replicas, partition);
        }
        if content.is_err() {
            cx.emit(Event::DamageSuspected(state.log, load.next..read.upto));
        }
        let content = content.map_err(|error| error.message);
        match content.and_then(|batches| state.shard.replay(&batches).map_err(|error| error.to_string())) {
            Ok(loaded) => {
                // Compaction may have left no batches in the remaining range.
                load.next = loaded.end.unwrap_or(read.upto);
                if let Some(first) = loaded.first {
                    let topic = S::TOPIC;
                    let skipped = loaded.skipped;
                    let message =
                        format!("{topic}-{partition}: skipped {skipped} unreadable records, the first one {first}");
                    cx.log(Level::Warn, message);
                }
                self.continue_load(cx, replicas, partition);
            }
            // A partially loaded shard must not serve requests.
            Err(reason) => {
                load.lacks_memory = false;
                self.retry_at = Some(load.back_off(cx.now).min(self.retry_at.unwrap_or(Millis::MAX)));
                let topic = S::TOPIC;
                let backoff_ms = load.backoff_ms;
                let message = format!(
                    "cannot load {topic}-{partition}: {reason}; its coordinator is unavailable, retrying in {backoff_ms} ms"
                );
                cx.log(Level::Error, message);
            }
        }
    }

    /// Restarts failed loads whose backoff has expired.
    pub(crate) fn retry_loads(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas) {
        if self.retry_at.is_none_or(|at| at > cx.now) {
            return;
        }
        let mut restarted = Vec::new();
        for (partition, state) in &mut self.partitions {
            if let Some(load) = &mut state.load
                && load.retry_at.take_if(|at| *at <= cx.now).is_some()
                && let Ok(leader) = replicas.leader_at(state.log, -1)
            {
                state.shard = S::default();
                load.next = leader.start();
                restarted.push(*partition);
            }
        }
        restarted.into_iter().for_each(|partition| self.continue_load(cx, replicas, partition));
        self.retry_at = self.partitions.values().filter_map(|state| state.load.as_ref()?.retry_at).min();
    }
}

fn is_replicated(cx: &Cx<'_, '_>, topic: &str, partition: Partition) -> bool {
    let known = cx.image.topic(topic).and_then(|topic| cx.image.partition(topic.id, partition));
    known.is_some_and(|known| known.replicas.len() > 1)
}
