//! A promotion: waits until the copy has everything that the source has, and refuses if the source is still in use.
//! Afterwards it watches whether the source grows.

use super::ends::{ByPartition, Ends, EndsReader};
use super::reports::{Reports, indexes};
use super::topics::{TopicSync, is_wanted};
use super::{decide, log};
use crate::mirror::Cx;
use crate::mirror::source::{Purpose, Source};
use crate::mirror::task::Plan;
use kq_base::collections::CollectMap;
use kq_base::event::Level;
use kq_base::types::{Millis, Offset, Partition};
use kq_meta::controller::mirror::sync::{decide_mirror_rows, decide_promotion_refused};
use kq_meta::mirror::{MirroredTopic, Promotion, State};
use std::collections::BTreeMap;

/// The interval at which a promotion reads the source's ends, and at which they are read after it.
const CHECK_MS: Millis = 200;
const WATCH_MS: Millis = 5_000;
/// For how long the source must not grow.
const QUIET_MS: Millis = 1_000;
const UNREACHABLE_MS_MAX: Millis = 10_000;
const STALLED_MS_MAX: Millis = 60_000;

/// What a promotion does after a reading of the source.
enum Verdict {
    Wait(String),
    SyncGroups,
    Stop,
}

#[derive(Debug, Default)]
struct Attempt {
    id: i32,
    started_at: Millis,
    /// The first reading: its time, and the ends that must not change.
    first: Option<(Millis, ByPartition)>,
    reached_at: Millis,
    /// When all groups were known to be synced. Only a later reading shows that nothing was written before that.
    synced_at: Option<Millis>,
    /// What it waits for, and since when.
    waiting: (String, Millis),
    error: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Promoter {
    attempt: Option<Attempt>,
    reader: Option<EndsReader>,
    read_at: Millis,
    /// The promoted topics that have grown at the source, with a warning for each.
    pub grown: BTreeMap<String, String>,
}

impl Promoter {
    pub(crate) fn restart(&mut self) {
        self.reader = None;
    }

    /// What a promotion waits for.
    pub(crate) fn step(&self) -> Option<String> {
        self.attempt.as_ref().map(|attempt| attempt.error.clone().unwrap_or_else(|| attempt.waiting.0.clone()))
    }

    pub(crate) fn poll(
        &mut self,
        cx: &mut Cx<'_, '_>,
        source: &mut Source,
        plan: &Plan,
        reports: &Reports,
        sync: &mut TopicSync,
    ) {
        let running = plan.mirror.promotion.map(|_| plan.mirror.promotions);
        if running != self.attempt.as_ref().map(|attempt| attempt.id) {
            source.close(cx, |purpose| purpose == Purpose::Ends);
            let now = cx.now;
            let waiting = ("reading the source's end offsets".to_owned(), cx.now);
            self.attempt =
                running.map(|id| Attempt { id, started_at: now, reached_at: now, waiting, ..Attempt::default() });
            self.reader = None;
            self.read_at = now;
            if running.is_some() {
                sync.read_everything();
            }
        }
        let Some((attempt, promotion)) = self.attempt.as_mut().zip(plan.mirror.promotion) else {
            return self.watch(cx, source, plan);
        };
        if cx.is_due(attempt.reached_at + UNREACHABLE_MS_MAX) {
            let why = attempt.error.as_deref().unwrap_or("no response arrived in time");
            attempt.reached_at = cx.now;
            return refuse(
                cx,
                plan,
                &format!("the source cannot be read: {why} (hint: if it is gone, use `kq mirror failover`)"),
            );
        }
        if self.reader.is_none() && cx.is_due(self.read_at) {
            self.reader = Some(EndsReader::new(cx.now, promoting(plan).map(|(name, _)| name.clone()).collect()));
        }
        let Some(ends) = self.reader.as_mut().and_then(|reader| reader.poll(cx, source)) else { return };
        match ends {
            Err(why) => attempt.error = Some(why),
            Ok(ends) => {
                attempt.reached_at = cx.now;
                attempt.error = None;
                let verdict = check_source(attempt, source, plan, promotion, ends)
                    .and_then(|()| check_copy(cx, attempt, (plan, promotion), (reports, sync), source, ends));
                match verdict {
                    Ok(Verdict::Wait(what)) if what != attempt.waiting.0 => attempt.waiting = (what, cx.now),
                    Ok(Verdict::Wait(_)) if cx.now - attempt.waiting.1 < STALLED_MS_MAX => {}
                    Ok(Verdict::Wait(what)) => {
                        refuse(cx, plan, &format!("there was no progress for a minute while {what}"))
                    }
                    Ok(Verdict::SyncGroups) => proceed(cx, plan, ends, false),
                    Ok(Verdict::Stop) => proceed(cx, plan, ends, true),
                    Err(why) => refuse(cx, plan, &why),
                }
            }
        }
        self.reader = None;
        self.read_at = cx.now + CHECK_MS;
        cx.wake_at(self.read_at);
    }

    /// Warns if records are written at the source after their topic was promoted. A source that is gone is no problem.
    fn watch(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) {
        // The source of a reversed mirror grows because it copies this cluster.
        if self.reader.is_none() && !plan.mirror.wants_merge && cx.is_due(self.read_at) {
            let promoted = plan.topics.iter().filter(|(_, topic)| topic.is_promoted && topic.state == State::Stopped);
            let names = promoted.map(|(name, _)| name.clone()).collect::<std::collections::BTreeSet<_>>();
            self.reader = (!names.is_empty()).then(|| EndsReader::new(cx.now, names));
            self.read_at = cx.now + WATCH_MS;
        }
        let Some(ends) = self.reader.as_mut().and_then(|reader| reader.poll(cx, source)) else { return };
        let mut grown: BTreeMap<&str, Offset> = BTreeMap::new();
        for ((name, index), end) in ends.iter().flat_map(|ends| &ends.high_watermarks) {
            let copied = plan.topics.get(name).and_then(|topic| topic.ends.get(index)).copied().unwrap_or(0);
            *grown.entry(name).or_default() += (end - copied).max(0);
        }
        if let Ok(ends) = &ends {
            record_growth(cx, plan, ends);
        }
        for (name, records) in grown.into_iter().filter(|(_, records)| *records > 0) {
            let warning = format!(
                "{name} has {records} offsets at the source that were written after its promotion, and are not here"
            );
            if self.grown.insert(name.to_owned(), warning).is_none() {
                log(cx, Level::Warn, "a promoted topic has grown at the source", plan, |line| {
                    line.field("topic", name)
                });
            }
        }
        self.reader = None;
    }
}

/// Stores the first end that a source's partition has beyond its promoted copy. The fact then outlives the source and
/// this controller.
fn record_growth(cx: &mut Cx<'_, '_>, plan: &Plan, ends: &Ends) {
    let unrecorded = |name: &str, topic: &MirroredTopic| -> Vec<(Partition, Offset)> {
        let grown = topic.ends.iter().filter_map(|(index, copied)| {
            let end = ends.high_watermarks.get(&(name.to_owned(), *index))?;
            let is_new = end > copied && topic.source_ends.get(index) <= Some(copied);
            (is_new && topic.state == State::Stopped).then_some((*index, *end))
        });
        grown.collect()
    };
    if plan.topics.iter().all(|(name, topic)| unrecorded(name, topic).is_empty()) {
        return;
    }
    decide(cx, |controller| {
        decide_mirror_rows(controller, &plan.name, |mirror, topics| {
            for (name, topic) in topics.iter_mut().filter(|_| !mirror.wants_merge) {
                let grown = unrecorded(name, topic);
                topic.source_ends.extend(grown);
            }
        })
    });
}

fn promoting(plan: &Plan) -> impl Iterator<Item = (&String, &MirroredTopic)> {
    plan.topics.iter().filter(|(_, topic)| topic.state == State::Promoting)
}

/// Refuses a source that is still in use.
fn check_source(
    attempt: &mut Attempt,
    source: &Source,
    plan: &Plan,
    promotion: Promotion,
    ends: &Ends,
) -> Result<(), String> {
    let (_, first) = attempt.first.get_or_insert_with(|| (ends.started_at, ends.high_watermarks.clone()));
    for (key @ (name, index), end) in &ends.high_watermarks {
        let recorded = plan.topics.get(name).and_then(|topic| topic.ends.get(index));
        let stable = ends.last_stable.get(key).unwrap_or(end);
        if first.get(key) != Some(end) || recorded.is_some_and(|recorded| recorded != end) || stable > end {
            return Err(format!("{name}-{index} is still growing at the source (hint: stop its producers first)"));
        }
        if stable < end {
            return Err(format!(
                "{name}-{index} has an open transaction at the source, from offset {stable} \
                 (hint: let it end or time out, or abort it)"
            ));
        }
    }
    let is_left_out = |name: &str| plan.topics.get(name).is_none_or(|topic| topic.state < State::Promoting);
    let mut wanted = ends.cluster.topics.values().filter(|topic| promotion.is_whole && is_wanted(source, topic));
    match wanted.find(|topic| is_left_out(&topic.name) && !plan.left_out.contains(&topic.name)) {
        None => Ok(()),
        Some(topic) => Err(format!(
            "the source has the topic {}, which was not mirrored when the promotion began \
             (hint: see `kq mirror status`, and try again or name the topics to promote)",
            kq_config::excerpt(&topic.name)
        )),
    }
}

fn check_copy(
    cx: &Cx<'_, '_>,
    attempt: &mut Attempt,
    (plan, promotion): (&Plan, Promotion),
    (reports, sync): (&Reports, &TopicSync),
    source: &Source,
    ends: &Ends,
) -> Result<Verdict, String> {
    let image = cx.image();
    let mut missing = 0;
    let mut delay = None;
    for (name, topic) in promoting(plan) {
        if let Some(failure) = topic.first_failure() {
            return Err(format!("{name} has failed: {failure}"));
        }
        let found =
            ends.cluster.topics.get(name).filter(|found| topic.source_id.is_zero() || found.id == topic.source_id);
        let found = found.ok_or_else(|| {
            format!(
                "{name} was deleted or recreated at the source, or its ACLs hide it from the mirror \
                 (hint: grant the mirror's user READ and DESCRIBE_CONFIGS on it, or fail it over)"
            )
        })?;
        if found.partitions.len() != indexes(image, topic).len() {
            return Err(format!(
                "{name} has another number of partitions at the source (hint: try again once they are copied)"
            ));
        }
        for index in indexes(image, topic) {
            let end = ends.high_watermarks.get(&(name.clone(), index)).copied().unwrap_or(Offset::MAX);
            let report = reports.current(image, topic, index);
            if report.is_some_and(|report| report.is_verified && report.high_watermark == end) {
                continue;
            }
            missing += report.map_or(0, |report| end.saturating_sub(report.high_watermark).max(0));
            let why = report.map_or(Some("no leader has reported"), |report| report.delay.as_deref());
            delay = delay.or(Some(why.map(|why| format!(" ({name}-{index}: {why})")).unwrap_or_default()));
        }
    }
    if let Some(delay) = delay {
        let step = match missing {
            0 => format!("waiting for the leaders to confirm that all is copied{delay}"),
            _ => format!("waiting for {missing} offsets to be copied{delay}"),
        };
        return Ok(Verdict::Wait(step));
    }
    if !sync.has_read_everything_since(attempt.started_at) {
        let problem = sync.problems(plan).next().map(|why| format!(" ({why})")).unwrap_or_default();
        return Ok(Verdict::Wait(format!("copying settings and ACLs{problem}")));
    }
    if !promotion.syncs_groups {
        return Ok(Verdict::SyncGroups);
    }
    if !source.settings.groups.is_empty() && !reports.has_synced_groups(image, attempt.id) {
        let problem = reports.group_problems(cx.now).next().map(|why| format!(" ({why})")).unwrap_or_default();
        return Ok(Verdict::Wait(format!("copying group offsets{problem}")));
    }
    let quiet_at = attempt.first.as_ref().map_or(cx.now, |(at, _)| *at) + QUIET_MS;
    if ends.started_at < quiet_at.max(*attempt.synced_at.get_or_insert(cx.now)) {
        return Ok(Verdict::Wait("checking that the source no longer grows".to_owned()));
    }
    Ok(Verdict::Stop)
}

/// Records the ends, which starts the last sync of the groups, or after that stops the topics.
fn proceed(cx: &mut Cx<'_, '_>, plan: &Plan, ends: &Ends, is_last: bool) {
    let wall_clock = cx.wall_clock();
    decide(cx, |controller| {
        decide_mirror_rows(controller, &plan.name, |mirror, topics| {
            let Some(promotion) = mirror.promotion.filter(|_| mirror.promotions == plan.mirror.promotions) else {
                return;
            };
            mirror.promotion = (!is_last).then_some(Promotion { syncs_groups: true, ..promotion });
            if is_last && promotion.is_whole {
                mirror.state = State::Stopped;
            }
            for (name, topic) in topics.iter_mut().filter(|(_, topic)| topic.state == State::Promoting) {
                topic.finish_replacing(wall_clock);
                let own = ends.high_watermarks.range((name.clone(), 0)..=(name.clone(), i32::MAX));
                topic.ends = own.map(|((_, index), end)| (*index, *end)).collect_map();
                if is_last {
                    topic.state = State::Stopping;
                    topic.is_promoted = true;
                    topic.attempt_at = wall_clock;
                }
            }
        })
    });
}

fn refuse(cx: &mut Cx<'_, '_>, plan: &Plan, why: &str) {
    log(cx, Level::Warn, "a promotion is refused", plan, |line| line.field("reason", why));
    decide(cx, |controller| decide_promotion_refused(controller, &plan.name, plan.mirror.promotions, why));
}
