//! The mirrored partitions that this broker leads, and the requests that copy them.

mod lookup;
mod report;

use super::Cx;
use super::fetcher::{Fetcher, RESPONSE_BYTES_MAX, VERSION_WITH_IDS};
use super::partition::{Copy, LastBatch};
use super::response::decode;
use super::source::{Fetched, Purpose, Source};
use super::task::Plan;
use crate::api::fetch::{Fetch, FetchResponse};
use crate::broker::replica_manager::{holds, log_start, mirrored};
use crate::broker::{MirrorInput, Replicas, to_mirrors};
use kq_base::collections::SmallMap;
use kq_base::event::{QueryResult, Read, StorageQuery};
use kq_base::record::BatchHeader;
use kq_base::types::{ErrorCode, LogId, Millis, NodeId, Offset, Partition, TopicId};
use kq_log::Truncation;
use kq_log::removal::Trim;
use kq_meta::mirror::{MirroredTopic, State};
use lookup::Lookup;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Maximum number of last batches that are read at once. Each is loaded whole.
const READS_MAX: usize = 16;
/// The delay before the partitions of a lost connection are looked up again.
const RECONNECT_MS: Millis = 200;

#[derive(Debug, Default)]
pub(super) struct Copier {
    copies: BTreeMap<LogId, Copy>,
    fetchers: SmallMap<NodeId, Fetcher>,
    lookup: Lookup,
    /// The topics by their id at the source. Empty if one has none, so that fetches must use names.
    by_source_id: BTreeMap<TopicId, Arc<str>>,
    unread: BTreeSet<LogId>,
    reads: BTreeSet<u64>,
    /// Appends in order: the log, its end afterwards, and their size.
    unwritten: VecDeque<(LogId, Offset, usize)>,
    unwritten_bytes: usize,
    /// The bytes fetched beyond the rate limit, as of a time.
    debt: (Millis, i64),
    busy_brokers: i64,
    stalled_count: usize,
    bytes: u64,
    /// When the rate was last measured, the bytes until then, and the result.
    measured: (Millis, u64, i64),
}

impl Copier {
    pub(crate) fn new(now: Millis) -> Copier {
        Copier { measured: (now, 0, 0), debt: (now, 0), ..Copier::default() }
    }

    /// Starts over after the connections were closed.
    pub(crate) fn restart(&mut self) {
        (self.fetchers, self.lookup) = Default::default();
        self.copies.values_mut().for_each(|copy| copy.interrupt(copy.retry_at, None));
        self.lookup.want_leaders(Millis::MIN);
    }

    pub(crate) fn set_busy_brokers(&mut self, count: i32) {
        self.busy_brokers = count.into();
    }

    pub(crate) fn stalled_count(&self) -> usize {
        self.stalled_count
    }

    /// Passes over all partitions: follows the metadata and the local roles, and does the work that has no event.
    pub(crate) fn refresh(&mut self, cx: &mut Cx<'_, '_>, plan: &Plan, follows_log_start: bool) {
        let mut earlier = std::mem::take(&mut self.copies);
        self.by_source_id.clear();
        let mut has_ids = true;
        for (name, topic) in plan.topics.iter().filter(|(_, topic)| topic.state != State::Stopped) {
            let name: Arc<str> = name.as_str().into();
            has_ids &= !topic.source_id.is_zero();
            self.by_source_id.insert(topic.source_id, Arc::clone(&name));
            let count = cx.image().topic_by_id(topic.id).map_or(0, |known| known.partitions.len());
            for index in 0..count as Partition {
                let Some(log) = cx.replicas.table().find(topic.id, index) else { continue };
                let Some(hosted) = cx.replicas.table().hosted(log).filter(|hosted| hosted.is_read_only()) else {
                    continue;
                };
                let Ok(leader) = hosted.leader() else { continue };
                let term = (leader.epoch, leader.generation, topic.attempt);
                let high_watermark = leader.high_watermark();
                let running = earlier.get(&log).is_some_and(|copy| copy.term == term).then(|| earlier.remove(&log));
                let mut copy = running.flatten().unwrap_or_else(|| Copy::new(cx.now, Arc::clone(&name), index, term));
                copy.has_routine_trims = plan.routine.contains(&*name);
                self.refresh_copy(cx, log, &mut copy, (topic, plan.copies(topic)), follows_log_start);
                let is_wanted = plan.mirror.state == State::Mirroring && topic.state.is_copied();
                copy.check_progress(cx.now, high_watermark, is_wanted);
                self.copies.insert(log, copy);
            }
        }
        self.stalled_count = self.copies.values().filter(|copy| copy.is_stalled).count();
        if !has_ids {
            self.by_source_id.clear();
        }
        earlier.iter().for_each(|(log, copy)| self.mark_changed(*log, copy.source_leader));
    }

    fn refresh_copy(
        &mut self,
        cx: &mut Cx<'_, '_>,
        log: LogId,
        copy: &mut Copy,
        (topic, is_copied): (&MirroredTopic, bool),
        follows_log_start: bool,
    ) {
        if topic.state < State::Mirroring {
            // A broker that is not ready may be replaying the metadata of an earlier reversal.
            let to = topic.truncation(copy.index).filter(|_| cx.base.status.is_ready());
            copy.is_truncated = to.is_some_and(|to| truncate(cx, log, to));
            return;
        }
        let leader = cx.replicas.table().leader_at(log, -1).expect("the partition is led here");
        let start = leader.log_start();
        let high_watermark = leader.high_watermark();
        let end = leader.end();
        let is_tiered = leader.is_tiered();
        let fetcher = copy.source_leader.and_then(|(node, _)| self.fetchers.get(&node));
        if let Some((at, wall_clock)) =
            fetcher.filter(|fetcher| fetcher.requested(log).is_some()).and_then(|f| f.contact)
        {
            copy.on_contact(at, wall_clock, end);
        }
        copy.check_length(end);
        copy.set_enabled(cx.now, is_copied && !topic.failures.contains_key(&copy.index));
        let skip_to = topic.skips.get(&copy.index).copied().filter(|to| *to > end.max(copy.skip_to));
        copy.skip_to = skip_to.unwrap_or(copy.skip_to);
        if copy.source_leader.is_some() && (!copy.is_active() || skip_to.is_some()) {
            self.mark_changed(log, copy.source_leader);
            copy.interrupt(cx.now, None);
        }
        if copy.is_active() && copy.source_leader.is_none() {
            self.lookup.want_leaders(copy.retry_at);
        }
        if copy.is_active() && matches!(copy.last_batch, LastBatch::Unknown) {
            self.unread.insert(log);
        }
        let wanted_start = match topic.trims.get(&copy.index) {
            _ if topic.keeps_own_retention() => copy.first_offset,
            _ if follows_log_start => copy.source_start,
            Some(trim) if copy.has_routine_trims => {
                holds::limit_deletion(cx.base.state, cx.replicas.table_mut(), log, *trim).max(copy.first_offset)
            }
            _ => copy.first_offset,
        };
        let source_start = if copy.source_start <= end { copy.source_start } else { 0 };
        mirrored::set_source_start(cx.replicas.table_mut(), log, source_start);
        // A source that starts beyond the copy may have been trimmed by mistake.
        if copy.failure.is_none() && copy.source_start <= end && wanted_start.min(high_watermark) > start {
            let trim = Trim::of_source(wanted_start, high_watermark);
            match is_tiered {
                true => cx.remote.delete_records(cx.now, log, trim.start()),
                false => log_start::trim(&mut cx.base, cx.replicas.table(), log, trim),
            }
        }
        if topic.state == State::Sealing {
            cx.replicas.abort_mirrored_transactions(&mut cx.base, log, usize::MAX);
        }
    }

    fn mark_changed(&mut self, log: LogId, source_leader: Option<(NodeId, i32)>) {
        if let Some((node, _)) = source_leader {
            self.fetchers.get_or_insert_default(node).mark_changed(log);
        }
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        self.read_last_batches(cx);
        self.poll_lookups(cx, source, plan);
        let Some(max_bytes) = self.allowance(cx, source.settings.bytes_per_second) else { return };
        let version_max = if self.by_source_id.is_empty() { VERSION_WITH_IDS - 1 } else { VERSION_WITH_IDS };
        let mut lost = Vec::new();
        for (node, fetcher) in self.fetchers.iter_mut().filter(|(_, fetcher)| fetcher.is_waiting || !fetcher.is_idle())
        {
            if !fetcher.is_waiting && fetcher.is_held(cx, &self.copies) {
                continue;
            }
            let failure = source.call::<Fetch>(cx, (Purpose::Fetch, *node), version_max, |cx, _| {
                fetcher.request(cx, (*node, plan), &self.copies, max_bytes)
            });
            lost.extend(failure.and_then(Result::err).map(|why| (*node, why)));
            fetcher.recheck_at(cx.now).into_iter().for_each(|at| cx.wake_at(at));
        }
        lost.into_iter().for_each(|(node, why)| self.on_lost(cx, node, &why));
    }

    /// The number of bytes that a fetch may ask for, or `None` if fetching must wait.
    fn allowance(&mut self, cx: &mut Cx<'_, '_>, cluster_rate: i64) -> Option<i64> {
        let is_written = |(log, end, _): &mut (LogId, Offset, usize)| {
            let leader = cx.replicas.table().leader_at(*log, -1).ok();
            leader.is_none_or(|leader| leader.appended() >= (*end).min(leader.end()))
        };
        while let Some((.., bytes)) = self.unwritten.pop_front_if(is_written) {
            self.unwritten_bytes -= bytes;
        }
        if self.unwritten_bytes >= cx.base.state.memory.limit.of(kq_base::limits::Pool::MirroredBatches) {
            cx.inbox.watch_logs(true);
            return None;
        }
        if cluster_rate == 0 {
            self.debt = (cx.now, 0);
            return Some(RESPONSE_BYTES_MAX);
        }
        let rate = (cluster_rate / self.busy_brokers.max(1)).max(1);
        let paid = (cx.now - self.debt.0).saturating_mul(rate) / 1000;
        if paid > 0 {
            self.debt = (cx.now, (self.debt.1 - paid).max(0));
        }
        let free_at = self.debt.0.saturating_add(self.debt.1.saturating_mul(1000) / rate);
        // Small responses keep the rate even.
        cx.is_due(free_at).then_some((rate / 4).clamp(1, RESPONSE_BYTES_MAX))
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, '_>, node: NodeId, why: &str) {
        for log in self.fetchers.remove(&node).unwrap_or_default().reset() {
            let copy = self.copies.get_mut(&log).filter(|copy| copy.source_leader.is_some_and(|(id, _)| id == node));
            if let Some(copy) = copy {
                copy.interrupt(cx.now + RECONNECT_MS, Some(why.to_owned()));
            }
        }
        self.lookup.want_leaders(cx.now + RECONNECT_MS);
        cx.wake_at(cx.now + RECONNECT_MS);
    }

    pub(crate) fn on_fetched<'a>(
        &mut self,
        cx: &mut Cx<'_, 'a>,
        source: &mut Source,
        plan: &Plan,
        fetched: Fetched<'a>,
    ) {
        let Fetched { node, version, frame, check } = fetched;
        let response = decode::<FetchResponse<'a>>(frame, version).map_err(|error| error.to_string());
        let response = response.and_then(|response| match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => Ok(response),
            code => Err(code.to_string()),
        });
        let (response, fetcher) = match (response, self.fetchers.get_mut(&node)) {
            (Ok(response), Some(fetcher)) => (response, fetcher),
            (response, _) => {
                source.disconnect(cx, Purpose::Fetch, node);
                return self.on_lost(cx, node, &format!("a fetch has failed: {}", response.err().unwrap_or_default()));
            }
        };
        let mut appended = Vec::new();
        // The response may name any partition, also one that has moved or stopped since the request.
        for answered in &response.responses {
            let by_id = || self.by_source_id.get(&answered.topic_id).map(|name| &**name);
            let name = if version >= VERSION_WITH_IDS { by_id() } else { Some(&*answered.topic) };
            let Some(topic) = name.and_then(|name| plan.topics.get(name)) else { continue };
            for data in &answered.partitions {
                let Some(log) = cx.replicas.table().find(topic.id, data.partition_index) else { continue };
                fetcher.mark_changed(log);
                let (Some(copy), Ok(leader)) = (self.copies.get_mut(&log), cx.replicas.table().leader_at(log, -1))
                else {
                    continue;
                };
                let asked_of_this = copy.source_leader.filter(|(id, _)| *id == node).map(|(_, epoch)| epoch);
                let wanted = copy.fetch_offset(leader).zip(asked_of_this);
                if wanted.is_none() || wanted != fetcher.requested(log) {
                    continue;
                }
                let bytes = copy.on_fetched(cx, log, data, check.is_intact, topic.attempt_at);
                if let Some(leader) = cx.replicas.table().leader_at(log, -1).ok().filter(|_| bytes > 0) {
                    self.unwritten.push_back((log, leader.end(), bytes));
                    self.unwritten_bytes += bytes;
                    self.bytes += bytes as u64;
                    self.debt.1 += bytes as i64;
                    appended.push(log);
                }
                self.lookup.want_for(copy);
            }
        }
        let is_throttled = response.throttle_time_ms > 0 && response.responses.is_empty();
        fetcher.on_response(cx, response.session_id, appended, is_throttled);
    }

    fn read_last_batches(&mut self, cx: &mut Cx<'_, '_>) {
        while self.reads.len() < READS_MAX
            && let Some(log) = self.unread.pop_first()
        {
            let token = cx.new_id();
            let (Some(copy), Ok(leader)) = (self.copies.get_mut(&log), cx.replicas.table().leader_at(log, -1)) else {
                continue;
            };
            let end = leader.end();
            if leader.start() == end {
                self.set_last_batch(log, None);
            } else if leader.appended() == end {
                copy.last_batch = LastBatch::Reading(token);
                self.reads.insert(token);
                let read =
                    Read { log, offset: end - 1, upto: end, max_bytes: 1, at_least_one: true, skip_empty: false };
                let then = to_mirrors(move |result| MirrorInput::LastBatch { log, token, header: header_of(result) });
                cx.base.query_storage_then(StorageQuery::Content(read), then);
            }
        }
    }

    pub(crate) fn on_last_batch(&mut self, log: LogId, token: u64, header: &Result<Option<BatchHeader>, String>) {
        self.reads.remove(&token);
        let copy =
            self.copies.get_mut(&log).filter(|copy| matches!(copy.last_batch, LastBatch::Reading(own) if own == token));
        match (copy, header) {
            (None, _) => {}
            (Some(_), Ok(header)) => self.set_last_batch(log, *header),
            // The next pass tries again.
            (Some(copy), Err(why)) => {
                copy.last_batch = LastBatch::Unknown;
                copy.delay = Some(why.clone());
            }
        }
    }

    pub(crate) fn check_invariants(&self, replicas: &Replicas) {
        assert_eq!(self.unwritten_bytes, self.unwritten.iter().map(|(.., bytes)| bytes).sum::<usize>());
        assert!(self.reads.len() <= READS_MAX, "reads of last batches are limited");
        for (log, copy) in &self.copies {
            assert!(!(copy.needs_start && copy.is_verified), "a copy whose offset was refused is compared again");
            // The copies follow a change of the leader after a pause.
            let leader = replicas.leader_at(*log, -1).ok();
            let Some(leader) = leader.filter(|leader| (leader.epoch, leader.generation) == (copy.term.0, copy.term.1))
            else {
                continue;
            };
            let is_read_only = replicas.hosted(*log).is_some_and(|hosted| hosted.is_read_only());
            assert!(is_read_only || !copy.is_active(), "nothing is copied into a partition that accepts writes");
            assert!(copy.window <= leader.end(), "a fetch waits only for records that were appended");
            match copy.last_batch {
                LastBatch::Reading(token) => assert!(self.reads.contains(&token), "the read is in flight"),
                LastBatch::Known(Some(header)) => {
                    assert!(header.next_offset() <= leader.end(), "the log has the batch")
                }
                LastBatch::Known(None) | LastBatch::Unknown => {}
            }
        }
    }

    fn set_last_batch(&mut self, log: LogId, header: Option<BatchHeader>) {
        let copy = self.copies.get_mut(&log).expect("the caller has found the partition");
        copy.last_batch = LastBatch::Known(header);
        let source_leader = copy.source_leader;
        self.mark_changed(log, source_leader);
    }
}

/// Takes the next step in truncating a partition that is led here. Returns whether it is truncated.
fn truncate(cx: &mut Cx<'_, '_>, log: LogId, to: Offset) -> bool {
    if !cx.remote.truncate(&mut cx.base, cx.replicas.table(), log, to) {
        return false;
    }
    let leader = cx.replicas.table().leader_at(log, -1).expect("the partition is led here");
    let is_done = leader.end() <= to;
    let truncation = if to == 0 || to < leader.start() { Truncation::All(to) } else { Truncation::From(to) };
    if !is_done {
        cx.replicas.truncate_leader(&mut cx.base, log, truncation);
    }
    is_done
}

fn header_of(result: QueryResult) -> Result<Option<BatchHeader>, String> {
    match result {
        QueryResult::Content(Ok(bytes)) => Ok(BatchHeader::peek(&bytes).ok()),
        QueryResult::Content(Err(error)) => Err(format!("cannot read the copy's last batch: {}", error.message)),
        other => unreachable!("a read was answered with {other:?}"),
    }
}
