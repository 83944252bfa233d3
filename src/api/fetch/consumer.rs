//! Serves a consumer's fetch. Each attempt checks the partitions that are due, locates their records, and responds or waits.

use super::plan::{self, PartitionPlan};
use super::{FetchRequest, aborted, bytes_of, old_records, remote, response, session};
use crate::api::Context;
use crate::broker::{
    Broker, Caller, Delayed, LeadershipChecks, ReadOptions, ReaderTask, ReplyTo, SetRef, WAIT_MS_MAX, Waiting,
    WakeReason, cx,
};
use kq_base::event::{QueryResult, Read, StorageQuery};
use kq_base::types::{ErrorCode, LogId, Millis};
use kq_base::wire::Records;
use kq_step::Effect;

/// A fetch that lacks the memory to wait is answered, and the next one waits unread for at most this long instead.
const PAUSE_MS_MAX: Millis = 1_000;

/// The state of a consumer's fetch, kept while it is delayed.
pub(super) struct DelayedFetch {
    pub to: ReplyTo,
    pub listener: usize,
    /// `None` without an authorizer.
    pub caller: Option<Caller>,
    pub options: ReadOptions,
    pub deadline: Millis,
    pub min_bytes: u64,
    pub max_bytes: u32,
    pub session: SessionMode,
    pub set: SetRef,
    /// The logs whose leadership is confirmed; `None` before the check.
    pub confirmed_leaders: Option<Vec<LogId>>,
    /// A log that is read up to its last stable offset, however many aborted transactions that includes.
    pub unlimited: Option<LogId>,
    pub reads_old_records: bool,
    pub remote: remote::RemoteResults,
}

/// How the fetch uses a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionMode {
    /// A sessionless fetch.
    None,
    /// A full fetch that may open a session.
    Open,
    /// An incremental fetch in this session: only changed partitions are returned.
    Continue(i32),
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: &Context<'_>,
    request: &FetchRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) -> Result<(), ErrorCode> {
    let mut caller = None;
    if broker.state.settings.security.authorizer.is_some() {
        caller = Some(broker.security.caller(cx.to.conn, cx.to.slot, cx.peer));
    }
    let options = ReadOptions {
        conn: cx.to.conn,
        version: cx.to.version,
        is_committed_only: request.isolation_level == 1,
        rack: request.rack_id.to_string(),
    };
    let (session, set) = session::start(broker, caller.as_ref(), options.clone(), request)?;

    broker.fetch.consumers.count_fetch(set, 0);
    broker.fetch.old_reads.end_turn(cx.to.conn);
    let bytes_max = broker.state.settings.fetch_max_bytes.min(broker.security.quotas.fetch_bytes_max(cx.to));
    let fetch = DelayedFetch {
        to: cx.to,
        listener: cx.peer.listener,
        caller,
        options,
        deadline: cx.now.saturating_add(i64::from(request.max_wait_ms.max(0)).min(WAIT_MS_MAX)),
        min_bytes: request.min_bytes.max(0) as u64,
        max_bytes: request.max_bytes.min(bytes_max).max(0) as u32,
        session,
        set,
        confirmed_leaders: None,
        unlimited: None,
        reads_old_records: false,
        remote: remote::RemoteResults::new(),
    };
    attempt(broker, Box::new(fetch), out);
    Ok(())
}

/// Checks the partitions that are due, then reads the available records or delays the fetch.
pub(super) fn attempt(broker: &mut Broker, fetch: Box<DelayedFetch>, out: &mut Vec<Effect<'_>>) {
    if !broker.fetch.consumers.is_held(fetch.set) {
        return response::send_empty(&fetch, out);
    }
    let mut plans = plan::check_due(broker, &fetch);
    let unconfirmed: Vec<LogId> = plans.iter().filter(|it| it.needs_leader_check).filter_map(|it| it.log).collect();
    if !unconfirmed.is_empty() && fetch.confirmed_leaders.is_none() {
        return LeadershipChecks::confirm_partitions(cx!(broker, out), broker.replicas.table(), &unconfirmed, fetch);
    }

    let Some(fetch) = remote::fill(broker, fetch, &mut plans, out) else { return };
    locate(broker, fetch, plans, out);
}

/// Has storage locate the local records, after it has looked up the aborted transactions that are not in memory.
fn locate(broker: &mut Broker, mut fetch: Box<DelayedFetch>, mut plans: Vec<PartitionPlan>, out: &mut Vec<Effect<'_>>) {
    let remote_bytes: u64 = plans.iter().map(|plan| bytes_of(&plan.data)).sum();
    if let Some(first) = plans.iter_mut().find_map(|plan| plan.read.as_mut()) {
        first.at_least_one = remote_bytes == 0;
    }
    let reads: Vec<Read> = plans.iter().filter_map(|plan| plan.read).collect();
    if reads.is_empty() {
        return respond_or_delay(broker, fetch, plans, out);
    }

    if old_records::must_wait(broker, &mut fetch, &reads) {
        return broker.fetch.old_reads.delay_until_turn(cx!(broker, out), fetch.to.conn, fetch);
    }
    if plans.iter().any(|plan| plan.lacks_aborts) {
        let consumers = &mut broker.fetch.consumers;
        let count_max = consumers.aborts_per_partition(plans.len());
        let searches = aborted::searches(&plans, fetch.unlimited, count_max);
        consumers.count_fetch(fetch.set, aborted::count(&plans) + searches.len() * count_max);
        return broker.query_storage(StorageQuery::Aborts(searches), Box::new(SearchingFetch { fetch, plans }), out);
    }
    if fetch.options.is_committed_only {
        broker.fetch.consumers.count_fetch(fetch.set, aborted::count(&plans));
    }
    let max_bytes = u64::from(fetch.max_bytes).saturating_sub(remote_bytes) as u32;
    broker.query_storage(StorageQuery::Locate { reads, max_bytes }, Box::new(LocatingFetch { fetch, plans }), out);
}

/// The leadership of these logs is confirmed.
impl Delayed<Vec<LogId>> for DelayedFetch {
    fn complete(mut self: Box<Self>, broker: &mut Broker, logs: Vec<LogId>, out: &mut Vec<Effect<'_>>) {
        self.confirmed_leaders = Some(logs);
        attempt(broker, self, out);
    }
}

impl Delayed<WakeReason> for DelayedFetch {
    fn complete(mut self: Box<Self>, broker: &mut Broker, reason: WakeReason, out: &mut Vec<Effect<'_>>) {
        match reason {
            WakeReason::Grown => attempt(broker, self, out),
            // Many fetches expire together, so they take turns.
            WakeReason::Late => {
                self.deadline = self.deadline.min(broker.state.now);
                broker.readers.push(ReaderTask::Expired(self));
            }
        }
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

/// A fetch that waits for storage to search the transaction indexes.
struct SearchingFetch {
    fetch: Box<DelayedFetch>,
    plans: Vec<PartitionPlan>,
}

impl Delayed<QueryResult> for SearchingFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, result: QueryResult, out: &mut Vec<Effect<'_>>) {
        let SearchingFetch { fetch, mut plans } = *self;
        if !broker.fetch.consumers.is_held(fetch.set) || plans.iter().any(|plan| plan.is_stale(broker)) {
            return attempt(broker, fetch, out);
        }
        let QueryResult::Aborts(results) = result else { unreachable!("{result:?} answers another query") };
        aborted::fill(&mut plans, results);
        locate(broker, fetch, plans, out);
    }
}

/// A fetch that waits for storage to locate its records.
struct LocatingFetch {
    fetch: Box<DelayedFetch>,
    plans: Vec<PartitionPlan>,
}

impl Delayed<QueryResult> for LocatingFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, result: QueryResult, out: &mut Vec<Effect<'_>>) {
        let LocatingFetch { mut fetch, mut plans } = *self;
        // File ranges from an earlier generation of a log must not be read.
        if !broker.fetch.consumers.is_held(fetch.set) || plans.iter().any(|plan| plan.is_stale(broker)) {
            return attempt(broker, fetch, out);
        }
        let QueryResult::Located(found) = result else { return respond_or_delay(broker, fetch, plans, out) };

        let mut total: u64 = plans.iter().map(|plan| bytes_of(&plan.data)).sum();
        for (plan, found) in plans.iter_mut().filter(|plan| plan.read.is_some()).zip(found) {
            match found {
                // The first batch is always returned. Later ranges that do not fit wait for the next fetch.
                Ok(Some(range)) if total == 0 || total + u64::from(range.len) <= u64::from(fetch.max_bytes) => {
                    total += u64::from(range.len);
                    plan.data.records = Some(Records::Range(range));
                }
                // Compaction has removed every batch of the shortened read.
                Ok(None) if plan.is_shortened() && plan.read.is_some_and(|read| read.at_least_one) => {
                    fetch.unlimited = plan.log;
                    return attempt(broker, fetch, out);
                }
                Ok(_) => {}
                Err(fault) => plan.data.error_code = fault.code.code(),
            }
        }
        respond_or_delay(broker, fetch, plans, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

/// Responds if there is enough data, an error or a timeout. Otherwise delays the fetch until enough may have arrived.
fn respond_or_delay(
    broker: &mut Broker,
    fetch: Box<DelayedFetch>,
    plans: Vec<PartitionPlan>,
    out: &mut Vec<Effect<'_>>,
) {
    let may_wait = broker.fetch.consumers.may_wait(fetch.set);
    let set = broker.fetch.consumers.set_mut(fetch.set);
    let sizes = || plans.iter().map(|plan| bytes_of(&plan.data));
    let bytes: u64 = sizes().sum();
    let has_nothing_to_wait_for = set.len() == 0 || plans.iter().any(|plan| plan.has_error() || plan.is_full());
    // Kafka also counts the ready records that do not fit. Only the next fetch can return them, so it must not be delayed.
    let has_overflowed = bytes > 0 && plans.iter().any(PartitionPlan::is_left_out);
    if bytes >= fetch.min_bytes || has_overflowed || has_nothing_to_wait_for || broker.state.now >= fetch.deadline {
        return response::send(broker, *fetch, plans, out);
    }
    if !may_wait {
        let pause_ms = (fetch.deadline - broker.state.now).min(PAUSE_MS_MAX);
        broker.state.memory.pauses.add(fetch.to.conn, fetch.to.slot, pause_ms);
        return response::send(broker, *fetch, plans, out);
    }

    set.end_attempt(plans.iter().filter_map(PartitionPlan::if_quiet));
    let until_full = set.bytes_until_full(sizes().max().unwrap_or(0), bytes, fetch.max_bytes);
    let missing_bytes = (fetch.min_bytes - bytes).min(until_full);
    // Records may have been committed during the storage query.
    if set.arrived_bytes() >= missing_bytes {
        return attempt(broker, fetch, out);
    }
    let deadline = fetch.deadline;
    set.wait_for(broker.purgatory.put(Waiting::Fetch { operation: fetch }, Some(deadline)), missing_bytes);
}
