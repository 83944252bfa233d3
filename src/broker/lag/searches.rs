//! [`LagSearches`]: finds the oldest unprocessed record in the partitions that this broker leads.

use super::{LagResult, LagTime, Position, bucket};
use crate::broker::continuation::SearchTimeout;
use crate::broker::purgatory::{Token, Waiting};
use crate::broker::share::SharePartitionManager;
use crate::broker::{Callback, Cx, Replicas};
use kq_base::event::StorageError;
use kq_base::types::{ErrorCode, Millis, Offset};
use kq_log::{FoundRecord, RecordSearch};
use kq_share::SharePartitionKey;
use kq_step::Effect;
use std::collections::{BTreeMap, VecDeque};

/// The most positions in one request.
pub(crate) const POSITIONS_MAX: usize = 200;
const REQUESTS_MAX: usize = 256;
/// The searches that storage has at once. They share a thread with clients' lookups by time.
const RUNNING_MAX: usize = 32;
/// A request is answered after this long with what has been found.
const TIMEOUT_MS: Millis = 2_000;

type Sources<'a> = (&'a Replicas, &'a SharePartitionManager);

#[derive(Debug)]
struct Request {
    /// The searches that have not begun.
    waiting: VecDeque<Search>,
    results: Vec<LagResult>,
    running: usize,
    timer: Token,
    operation: Callback<Vec<LagResult>>,
}

impl Request {
    fn is_complete(&self) -> bool {
        self.running == 0 && self.waiting.is_empty()
    }

    fn record_result(&mut self, search: Search, result: LagResult) {
        match (result, search.due_offset) {
            (Ok(LagTime { retention_ratio, .. }), Some(offset)) => {
                let position = Position { offset, ..search.position };
                self.waiting.push_front(Search { position, due_offset: None, ratio_min: retention_ratio, ..search });
            }
            _ => self.results[search.index] = result,
        }
    }
}

#[derive(Debug)]
struct Search {
    /// The position's index in its request.
    index: usize,
    position: Position,
    /// Set if a share group's first records wait. Retention threatens those, but the lag begins here, so a second
    /// search follows.
    due_offset: Option<Offset>,
    /// The retention ratio that the first search has found.
    ratio_min: f64,
}

/// What turns a record into a [`LagTime`].
#[derive(Clone, Copy, Debug)]
struct Scale {
    delay_ms: Millis,
    /// Negative if there is no limit.
    retention_ms: Millis,
    retention_bytes: i64,
    /// 1 if records that the group has not processed are deleted already.
    ratio_min: f64,
}

impl Scale {
    fn lag_time(self, wall_time: Millis, record: FoundRecord) -> LagTime {
        let age_ms = (record.timestamp >= 0).then(|| (wall_time - record.timestamp).max(0));
        let share = |amount: f64, limit: i64| if limit < 0 { 0.0 } else { amount / limit.max(1) as f64 };
        let by_time = share(age_ms.unwrap_or(0) as f64, self.retention_ms);
        let by_size = share(record.remaining_bytes as f64, self.retention_bytes);
        LagTime {
            age_ms: age_ms.map(|age_ms| (age_ms - self.delay_ms).max(0)),
            retention_ratio: by_time.max(by_size).max(self.ratio_min),
            is_estimate: false,
        }
    }
}

enum Begun {
    Known(LagTime),
    Searching(Scale),
}

#[derive(Debug, Default)]
pub(crate) struct LagSearches {
    requests: BTreeMap<u64, Request>,
    /// Each search, with the id of its request.
    running: BTreeMap<u64, (u64, Search, Scale)>,
    last_id: u64,
}

impl LagSearches {
    /// `operation` gets a result for each position, in order.
    pub(crate) fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        sources: Sources<'_>,
        positions: Vec<Position>,
        operation: Callback<Vec<LagResult>>,
    ) {
        let results = vec![Err(ErrorCode::RequestTimedOut); positions.len()];
        if self.requests.len() >= REQUESTS_MAX {
            return cx.complete(operation, results);
        }
        self.last_id += 1;
        let timeout = Waiting::Fetch { operation: Box::new(SearchTimeout(self.last_id)) };
        let timer = cx.purgatory.put(timeout, Some(cx.now.saturating_add(TIMEOUT_MS)));
        let search = |(index, position): (usize, Position)| {
            let key = || SharePartitionKey {
                group: position.group.clone(),
                topic_id: position.topic,
                partition: position.partition,
            };
            let first_due = position.is_share_group.then(|| sources.1.first_due_offset(&key())).flatten();
            Search { index, due_offset: first_due.filter(|first| *first > position.offset), position, ratio_min: 0.0 }
        };
        let waiting = positions.into_iter().enumerate().map(search).collect();
        self.requests.insert(self.last_id, Request { waiting, results, running: 0, timer, operation });
        self.advance(cx, sources);
    }

    pub(crate) fn on_found(
        &mut self,
        cx: &mut Cx<'_, '_>,
        sources: Sources<'_>,
        token: u64,
        found: Result<Option<FoundRecord>, StorageError>,
    ) {
        if let Some((id, search, scale)) = self.running.remove(&token)
            && let Some(request) = self.requests.get_mut(&id)
        {
            let lag_time = |record| scale.lag_time(cx.state.wall_time(), record);
            request.record_result(
                search,
                found.map(|found| found.map_or(without_record(scale.ratio_min), lag_time)).map_err(|error| error.code),
            );
            request.running -= 1;
            if request.is_complete() {
                self.finish(cx, id);
            }
        }
        self.advance(cx, sources);
    }

    /// Answers a request with the results that it has.
    pub(crate) fn finish(&mut self, cx: &mut Cx<'_, '_>, id: u64) {
        if let Some(request) = self.requests.remove(&id) {
            cx.purgatory.take(request.timer);
            cx.complete(request.operation, request.results);
        }
    }

    /// Begins searches, for the oldest request first.
    fn advance(&mut self, cx: &mut Cx<'_, '_>, sources: Sources<'_>) {
        let mut complete = Vec::new();
        for (id, request) in &mut self.requests {
            while self.running.len() < RUNNING_MAX
                && let Some(search) = request.waiting.pop_front()
            {
                self.last_id += 1;
                match begin(cx, sources.0, self.last_id, &search) {
                    Ok(Begun::Searching(scale)) => {
                        self.running.insert(self.last_id, (*id, search, scale));
                        request.running += 1;
                    }
                    Ok(Begun::Known(lag_time)) => request.record_result(search, Ok(lag_time)),
                    Err(code) => request.record_result(search, Err(code)),
                }
            }
            complete.extend(request.is_complete().then_some(*id));
        }
        complete.into_iter().for_each(|id| self.finish(cx, id));
    }
}

fn without_record(retention_ratio: f64) -> LagTime {
    LagTime { retention_ratio, ..LagTime::NONE }
}

fn begin(cx: &mut Cx<'_, '_>, replicas: &Replicas, token: u64, search: &Search) -> Result<Begun, ErrorCode> {
    let at = &search.position;
    let log = replicas.find(at.topic, at.partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
    let leader = replicas.leader_at(log, -1)?;
    let hosted = replicas.hosted(log).expect("a leader is hosted");
    if !leader.knows_high_watermark() {
        return Err(ErrorCode::OffsetNotAvailable);
    }
    let delay_ms = if at.is_share_group { cx.state.share_group_settings(&at.group).delivery_delay_ms } else { 0 };
    let offsets = at.offset.max(leader.log_start())..leader.high_watermark();
    // One missing offset may have been a transaction marker.
    let ratio_min = search.ratio_min.max(f64::from(at.offset >= 0 && offsets.start - at.offset > 1));
    if offsets.is_empty() {
        return Ok(Begun::Known(without_record(ratio_min)));
    }

    let settings = &hosted.settings;
    let limit = |value: i64| if settings.delete { value } else { -1 };
    let retention_ms = limit(settings.retention_ms);
    let retention_bytes = limit(settings.retention_bytes);
    let scale = Scale { delay_ms, retention_ms, retention_bytes, ratio_min };
    if offsets.start < leader.start() {
        let found = hosted.remote.manifest.as_deref().and_then(|manifest| bucket::estimate(manifest, offsets.start));
        let lag_time = scale.lag_time(cx.state.wall_time(), found.ok_or(ErrorCode::OffsetNotAvailable)?);
        return Ok(Begun::Known(LagTime { is_estimate: true, ..lag_time }));
    }
    cx.out.push(Effect::FindRecord { token, log, search: Box::new(RecordSearch { offsets }) });
    Ok(Begun::Searching(scale))
}
