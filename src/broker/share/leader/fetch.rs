//! The fetch of a ShareFetch request: chooses partitions, reads them one after another, and acquires their records.
//!
//! A fetch acquires only after its own acknowledgements are stored and leadership is confirmed. Locks are the scarce
//! resource, and this way none is held during a write.

use super::batches::ReadBatches;
use super::cached::{Backlog, CachedPartition, delivery_settings};
use super::delivery::Delivery;
use super::request::{FetchLimits, LogFinder, Requester};
use super::{CacheId, CallResult, RequestId, SharePartitionManager, Timers, callback};
use crate::broker::committed_read::read_with_aborts;
use crate::broker::context::Event;
use crate::broker::purgatory::Waiting;
use crate::broker::replica_manager::{ReplicaManager, Replicas};
use crate::broker::{Cx, ReadFailure, ReadResult, Token, WakeReason};
use kq_base::event::{QueryResult, Read, StorageQuery};
use kq_base::record::job::{RecordJob, Selection};
use kq_base::types::{ConnId, ErrorCode, Offset, ProducerId};
use kq_config::ShareGroupSettings;
use kq_share::ShareError;
use kq_share::partition::WriteId;
use kq_share::session::{ShareSessionKey, TopicPartition};
use std::collections::BTreeMap;

/// Maximum size of the records in a response, in bytes, except for its first batch. They are held in memory.
const RESPONSE_BYTES_MAX: u32 = 8 << 20;
/// Number of times that a partition is read again at once, when reads find only aborted or compacted offsets.
const REREADS_MAX: u32 = 4;

#[derive(Debug)]
pub(super) struct Fetch {
    session: ShareSessionKey,
    requester: Requester,
    /// The limits on records and bytes shrink with each acquisition.
    limits: FetchLimits,
    /// The first response of a session also lists the partitions without records.
    opens_session: bool,
    parts: Vec<Part>,
    /// The index of the part at which this pass continues.
    cursor: usize,
    /// The deadline's entry in the purgatory, until the fetch stops waiting for new records.
    timeout: Option<Token>,
    is_reading: bool,
    has_records: bool,
}

/// One partition of a fetch.
#[derive(Debug)]
struct Part {
    partition: TopicPartition,
    source: Result<CacheId, ShareError>,
    /// The first write that began after the request arrived.
    since: WriteId,
    rereads: u32,
    /// A read achieved nothing, so another one would not either.
    is_skipped: bool,
    /// Under key order, a second read looks for records from this offset on. It is 0 for the first.
    read_from: Offset,
    delivery: Option<Box<Delivery>>,
}

/// A read in flight.
#[derive(Debug)]
pub(crate) struct PendingRead {
    request: RequestId,
    index: usize,
    id: CacheId,
    read: Read,
    /// The read only looks for the end of a gap.
    is_probe: bool,
    /// The aborted transactions as of the start of the read. Compaction may forget them before it completes.
    aborted: Vec<(ProducerId, Offset)>,
}

/// What the partitions that a fetch would read next have to offer.
#[derive(Default)]
struct Plan {
    readable: Option<(usize, CacheId, Backlog)>,
    /// A partition waits for the share coordinator.
    is_blocked: bool,
    /// Another fetch is reading a partition that has records.
    is_busy: bool,
    /// The partitions whose settings have changed. They need maintenance before the plan is valid.
    reconfigured: Vec<CacheId>,
    /// Estimates of what can be acquired.
    records: i64,
    bytes: u64,
}

impl PendingRead {
    /// Converts the result of a read that has listed its aborted transactions.
    fn ended(self, result: ReadResult, lists_aborted: bool) -> CallResult {
        match result {
            Ok(read) => {
                let aborted = if lists_aborted { read.aborted } else { Vec::new() };
                CallResult::Read(PendingRead { aborted, ..self }, Some(QueryResult::Content(Ok(read.batches))))
            }
            Err(ReadFailure::RetryAt(_)) => CallResult::Read(self, None),
            Err(failure) => CallResult::Read(self, Some(QueryResult::Content(Err(failure.storage_error())))),
        }
    }
}

impl Fetch {
    pub(crate) fn conn(&self) -> ConnId {
        self.requester.conn
    }

    /// Stops waiting for new records. Those that are there already are still delivered.
    pub(crate) fn expire(&mut self, cx: &mut Cx<'_, '_>) {
        if let Some(token) = self.timeout.take() {
            cx.purgatory.take(token);
        }
    }

    /// Reports an error for a partition, in place of any records.
    pub(crate) fn fail(&mut self, cx: &mut Cx<'_, '_>, index: usize, error: ShareError) {
        let part = &mut self.parts[index];
        part.source = Err(error);
        part.delivery = None;
        self.expire(cx);
    }

    /// Looks at as many partitions as would fill the response, and starts the leadership checks that they need.
    fn plan(
        &self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        cache: &mut BTreeMap<CacheId, CachedPartition>,
        timers: &mut Timers,
        settings: &ShareGroupSettings,
    ) -> Plan {
        let mut plan = Plan::default();
        for (index, part) in self.parts.iter().enumerate().skip(self.cursor) {
            let Ok(id) = part.source else { continue };
            let Some(cached) = cache.get_mut(&id).filter(|_| !part.is_skipped) else { continue };
            let Some(leader) = cached.leader(replicas) else { continue };
            if cached.configure(cx.now, settings) {
                plan.reconfigured.push(id);
                continue;
            }
            let backlog = cached.backlog(leader, settings, part.read_from, self.limits.acquire.max_records);
            if backlog.is_none() && cached.is_initialized() {
                continue;
            }
            if !cached.may_deliver(leader, part.since) {
                if self.has_records {
                    // The session's next fetch begins with this partition.
                    break;
                }
                if !cached.await_coordinator(cx, part.since, timers) {
                    continue;
                }
                plan.is_blocked = true;
            } else if cached.is_reading {
                plan.is_busy = true;
                continue;
            } else if plan.readable.is_none() {
                plan.readable = backlog.map(|backlog| (index, id, backlog));
            }
            let Some(backlog) = backlog else { continue };
            // If the locks are the limit, waiting for more records would not enlarge the response.
            let size = cached.bytes_per_offset.filter(|_| backlog.first_offset + backlog.count == backlog.visible_end);
            let bytes = size.map_or(u64::MAX, |size| size.saturating_mul(backlog.count.unsigned_abs()));
            plan.bytes = plan.bytes.saturating_add(bytes);
            plan.records += backlog.count;
            if self.has_records || plan.records >= i64::from(self.limits.acquire.max_records) {
                break;
            }
        }
        plan
    }

    /// Whether the fetch should read now, and not wait for `MinBytes`.
    fn is_satisfied_by(&self, plan: &Plan) -> bool {
        self.has_records
            || self.timeout.is_none()
            || plan.bytes >= u64::from(self.limits.min_bytes.min(self.limits.max_bytes))
            || plan.records >= i64::from(self.limits.acquire.max_records)
    }

    /// Acquires from the batches of a read. Returns the job that builds the response, if it needs one.
    fn acquire(
        &mut self,
        cx: &Cx<'_, '_>,
        cached: &mut CachedPartition,
        at: &PendingRead,
        read: ReadBatches,
    ) -> Option<RecordJob> {
        let group = cx.state.share_group_settings(&self.session.group);
        cached.configure(cx.now, &group);
        let settings = delivery_settings(&group);
        let offset = at.read.offset;
        let first = read.batches().first().map(|batch| batch.first_offset);
        // Without `at_least_one`, a read is also empty if the first batch is too large.
        let is_gap = first.is_none() && at.read.at_least_one;
        cached.is_in_gap = is_gap;
        cached.bytes_per_offset = read.bytes_per_offset().or(cached.bytes_per_offset);
        let partition = cached.partition_mut()?;
        if is_gap || at.is_probe {
            let end = first.unwrap_or(at.read.upto);
            if offset < end {
                partition.archive_gap(offset..end);
            }
            self.read_again(at.index);
            return None;
        }
        let member = &self.session.member;
        let acquired = partition.acquire(cx.now, member, self.limits.acquire, offset, read.batches(), &settings);
        let part = &mut self.parts[at.index];
        let Some(last) = acquired.last().map(|range| range.last_offset) else {
            part.is_skipped = partition.next_fetch_offset(&settings) == Some(offset);
            self.read_again(at.index);
            return None;
        };
        let needs_selection = read.needs_selection(&acquired, partition.may_wait());
        let batch_end = read.batches().iter().map(|batch| batch.last_offset + 1).find(|end| *end > last);
        let records = read.into_records(&acquired);
        let locked_until = cx.now.saturating_add(settings.lock_duration_ms);
        let delivery = Delivery { records: Vec::new(), acquired, locked_until };
        self.limits.acquire.max_records -= i32::try_from(delivery.count()).unwrap_or(i32::MAX);
        let wanted = delivery.acquired.iter().map(|range| range.first_offset..range.last_offset + 1);
        let wanted = needs_selection.then(|| wanted.collect());
        match &mut part.delivery {
            Some(first) => first.acquired.extend(delivery.acquired),
            None => part.delivery = Some(Box::new(delivery)),
        }
        self.has_records = true;
        part.read_from = cached.next_sweep(part.read_from, batch_end.unwrap_or(last + 1), &settings);
        if part.read_from > 0 {
            self.cursor = at.index;
        }
        match wanted {
            Some(wanted) => return Some(RecordJob::Select(records, wanted)),
            None => self.add_records(at.index, records),
        }
        None
    }

    fn add_records(&mut self, index: usize, records: Vec<u8>) {
        self.limits.max_bytes = self.limits.max_bytes.saturating_sub(u32::try_from(records.len()).unwrap_or(u32::MAX));
        match self.parts[index].delivery.as_deref_mut() {
            Some(delivery) if delivery.records.is_empty() => delivery.records = records,
            Some(delivery) => delivery.records.extend(records),
            None => {}
        }
    }

    /// Follows a read that has found no record to deliver.
    fn read_again(&mut self, index: usize) {
        let part = &mut self.parts[index];
        if part.rereads < REREADS_MAX {
            part.rereads += 1;
            self.cursor = index;
        }
    }
}

impl SharePartitionManager {
    /// Begins a fetch from all partitions of the session, and caches those that are new.
    pub(super) fn begin_fetch(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        logs: &mut LogFinder<'_>,
        (request, requester): (RequestId, Requester),
        (session, opens_session): (ShareSessionKey, bool),
        limits: FetchLimits,
    ) -> Fetch {
        let order = self.sessions.get_mut(&session).map(|session| session.fetch_order()).unwrap_or_default();
        let mut parts = Vec::with_capacity(order.len());
        for partition in order {
            let log = logs.find(&requester, partition).map_err(ShareError::from);
            let source = log.and_then(|log| self.cache_partition(replicas, &session, partition, log));
            let mut since = WriteId(0);
            if let Some(cached) = source.as_ref().ok().and_then(|id| self.cache.get_mut(id)) {
                cached.fetches.insert(request, parts.len());
                since = cached.next_write_id();
                // No event reports a change of the broker's budget or the group's limits.
                if cached.may_wait() {
                    self.changed.insert(cached.id);
                }
                if opens_session {
                    cached.revalidate(cx);
                }
            }
            parts.push(Part { partition, source, since, rereads: 0, is_skipped: false, read_from: 0, delivery: None });
        }
        let waits = limits.min_bytes > 0 && limits.deadline > cx.now && parts.iter().any(|part| part.source.is_ok());
        let timeout = waits.then(|| {
            let operation = callback(move |_: WakeReason| CallResult::Timeout(request));
            cx.purgatory.put(Waiting::Fetch { operation }, Some(limits.deadline))
        });
        self.fetches.entry(session.clone()).or_default().push(request);
        let limits = FetchLimits { max_bytes: limits.max_bytes.min(RESPONSE_BYTES_MAX), ..limits };
        Fetch {
            session,
            requester,
            limits,
            opens_session,
            parts,
            cursor: 0,
            timeout,
            is_reading: false,
            has_records: false,
        }
    }

    /// Starts a fetch's next read, if it can. Returns whether the fetch is complete.
    pub(super) fn poll_fetch(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, request: RequestId) -> bool {
        let Some(pending) = self.requests.get_mut(&request) else { return false };
        let Some(fetch) = pending.fetch.as_mut().filter(|fetch| !fetch.is_reading) else { return false };
        if fetch.limits.acquire.max_records <= 0 || fetch.limits.max_bytes == 0 {
            return true;
        }
        let settings = cx.state.share_group_settings(&fetch.session.group);
        loop {
            // Planning comes first, so that the leadership checks overlap the writes of the acknowledgements.
            let plan = fetch.plan(cx, replicas, &mut self.cache, &mut self.timers, &settings);
            if !plan.reconfigured.is_empty() {
                self.changed.extend(plan.reconfigured);
                self.runnable.insert(request);
                return false;
            }
            if pending.open_writes > 0 || plan.is_blocked {
                return false;
            }
            let Some((index, id, backlog)) = plan.readable.filter(|_| fetch.is_satisfied_by(&plan)) else {
                if fetch.has_records || fetch.timeout.is_none() {
                    return fetch.has_records || !plan.is_busy;
                }
                if std::mem::take(&mut fetch.cursor) == 0 {
                    return false;
                }
                continue;
            };
            let Some(cached) = self.cache.get_mut(&id) else { return true };
            // The right may have been revoked while the fetch waited.
            if let Err(code) = fetch.requester.check_topic(cx.state, cached.key.topic_id) {
                cached.fetches.remove(&request);
                fetch.fail(cx, index, code.into());
                continue;
            }
            let offset = backlog.first_offset;
            let is_probe = cached.is_in_gap;
            let wanted_end = if cached.may_wait() {
                backlog.read_end
            } else {
                offset.saturating_add(i64::from(fetch.limits.acquire.max_records))
            };
            let mut read = Read {
                log: cached.log,
                offset,
                upto: if is_probe { backlog.visible_end } else { backlog.read_end.min(wanted_end) },
                max_bytes: if is_probe { 1 } else { fetch.limits.max_bytes },
                at_least_one: is_probe || !fetch.has_records || fetch.parts[index].read_from > 0,
                skip_empty: false,
            };
            let lists_aborted = settings.read_committed && !is_probe;
            if let Some(local_start) = cached.leader(replicas).filter(|l| l.is_tiered()).map(|leader| leader.start()) {
                // An empty result archives all offsets of the read, so it must not reach from the bucket to the disk.
                read.upto = if offset < local_start { read.upto.min(local_start) } else { read.upto };
                fetch.is_reading = true;
                cached.is_reading = true;
                let at = PendingRead { request, index, id, read, is_probe, aborted: Vec::new() };
                cx.emit(Event::ReadTiered(Box::new(read), callback(move |result| at.ended(result, lists_aborted))));
                return false;
            }
            let leader = cached.leader(replicas).filter(|_| lists_aborted);
            fetch.is_reading = true;
            cached.is_reading = true;
            let at = PendingRead { request, index, id, read, is_probe, aborted: Vec::new() };
            match leader {
                Some(leader) => read_with_aborts(cx, leader, read, callback(move |result| at.ended(result, true))),
                None => cx.query_storage_then(
                    StorageQuery::Content(read),
                    callback(move |result| CallResult::Read(at, Some(result))),
                ),
            }
            return false;
        }
    }

    pub(super) fn on_read(&mut self, cx: &mut Cx<'_, '_>, at: &PendingRead, result: Option<QueryResult>) {
        self.changed.insert(at.id);
        self.runnable.insert(at.request);
        let mut cached = self.cache.get_mut(&at.id);
        if let Some(cached) = &mut cached {
            cached.is_reading = false;
        }
        let Some(fetch) = self.requests.get_mut(&at.request).and_then(|pending| pending.fetch.as_mut()) else { return };
        fetch.is_reading = false;
        fetch.cursor = at.index + 1;
        let Some(cached) = cached.filter(|_| fetch.parts[at.index].source.is_ok()) else { return };
        let Some(result) = result else {
            fetch.parts[at.index].is_skipped = true;
            return;
        };
        let read = match result {
            QueryResult::Content(Ok(bytes)) => ReadBatches::parse(bytes, &at.aborted).map_err(|error| {
                let message = format!("cannot read the batches from offset {}: {error}", at.read.offset);
                ShareError::new(ErrorCode::CorruptMessage, message)
            }),
            QueryResult::Content(Err(error)) => Err(error.code.into()),
            _ => Err(ErrorCode::UnknownServerError.into()),
        };
        match read.map(|read| fetch.acquire(cx, cached, at, read)) {
            Ok(None) => {}
            Ok(Some(job)) => {
                fetch.is_reading = true;
                let request = at.request;
                let index = at.index;
                cx.process(job, callback(move |result| CallResult::Selected(request, index, result)));
            }
            Err(error) => {
                cached.fetches.remove(&at.request);
                if let Some((delivery, partition)) = fetch.parts[at.index].delivery.as_ref().zip(cached.partition_mut())
                {
                    partition.cancel_acquisition(&fetch.session.member, &delivery.acquired);
                }
                fetch.fail(cx, at.index, error);
            }
        }
    }

    /// Takes the batches that a worker has reduced to the acquired records.
    pub(super) fn on_selected(&mut self, request: RequestId, index: usize, Selection { batches, gaps }: Selection) {
        let Some(fetch) = self.requests.get_mut(&request).and_then(|pending| pending.fetch.as_mut()) else { return };
        self.runnable.insert(request);
        fetch.is_reading = false;
        let part = &mut fetch.parts[index];
        let (Ok(id), Some(delivery)) = (&part.source, &mut part.delivery) else { return };
        if let Some(partition) = self.cache.get_mut(id).and_then(|cached| cached.partition_mut()) {
            partition.archive_inner_gaps(&fetch.session.member, &gaps);
            self.changed.insert(*id);
        }
        let count = delivery.count();
        delivery.remove(&gaps);
        fetch.limits.acquire.max_records += i32::try_from(count - delivery.count()).unwrap_or(0);
        if delivery.acquired.is_empty() {
            part.delivery = None;
            part.read_from = 0;
            fetch.has_records = fetch.parts.iter().any(|part| part.delivery.is_some());
            fetch.read_again(index);
        }
        fetch.add_records(index, batches);
    }

    /// Moves a complete fetch's records and errors to the request's result.
    pub(super) fn finish_fetch(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, request: RequestId) {
        let Some(fetch) = self.take_fetch(cx, request) else { return };
        let pending = self.requests.get_mut(&request).expect("the fetch was taken from this request");
        let Some(session) = self.sessions.get_mut(&fetch.session) else { return };
        for part in fetch.parts {
            let cached = part.source.as_ref().ok().and_then(|id| self.cache.get(id));
            let error = part.source.err();
            if error.is_none() && !cached.is_some_and(|cached| cached.is_initialized()) {
                continue;
            }
            // If a later read outlasted the locks, other members may hold these records by now.
            let delivery = part.delivery.filter(|delivery| cx.now < delivery.locked_until);
            if !session.record_result(part.partition, delivery.is_some(), error.is_some()) && !fetch.opens_session {
                continue;
            }
            let result = pending.results.entry(part.partition).or_default();
            result.fetch_error = error;
            if let (Some(delivery), Some(cached)) = (delivery, cached) {
                let Delivery { records, acquired, .. } = *delivery;
                replicas.count_consumed(cached.log, records.len() as u64);
                result.records = records;
                result.acquired = acquired;
            }
        }
    }

    /// Ends a fetch without records. What it has acquired so far does not count as a delivery attempt.
    pub(super) fn cancel_fetch(&mut self, cx: &mut Cx<'_, '_>, request: RequestId) {
        let Some(fetch) = self.take_fetch(cx, request) else { return };
        self.runnable.insert(request);
        for part in fetch.parts {
            if let (Ok(id), Some(delivery)) = (part.source, part.delivery)
                && cx.now < delivery.locked_until
                && let Some(partition) = self.cache.get_mut(&id).and_then(|cached| cached.partition_mut())
            {
                partition.cancel_acquisition(&fetch.session.member, &delivery.acquired);
                self.changed.insert(id);
            }
        }
    }

    /// Removes a fetch from its request, its session and its partitions.
    fn take_fetch(&mut self, cx: &mut Cx<'_, '_>, request: RequestId) -> Option<Fetch> {
        let mut fetch = self.requests.get_mut(&request)?.fetch.take()?;
        fetch.expire(cx);
        for id in fetch.parts.iter().filter_map(|part| part.source.as_ref().ok()) {
            if let Some(cached) = self.cache.get_mut(id) {
                cached.fetches.remove(&request);
            }
        }
        if let Some(requests) = self.fetches.get_mut(&fetch.session) {
            requests.retain(|other| *other != request);
            if requests.is_empty() {
                self.fetches.remove(&fetch.session);
            }
        }
        Some(fetch)
    }
}
