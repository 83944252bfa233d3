//! A copier's progress, for the controller and for metrics.

use super::Copier;
use crate::api::report_mirrors::{NeededLimit, PartitionReport, TopicReport};
use crate::broker::memory::StateKind;
use crate::broker::{NodeState, Replicas};
use crate::mirror::partition::{Copy, SILENCE_MS_MAX};
use crate::mirror::size_limit::needed_bytes;
use crate::mirror::task::Plan;
use kq_base::monitoring::metrics::{self, Metric};
use kq_base::simulation::Flaw;
use kq_base::types::Millis;
use kq_meta::mirror::State;
use std::collections::BTreeMap;

/// The shortest time over which the byte rate is measured.
const RATE_WINDOW_MS: Millis = 900;

impl Copier {
    /// The bytes copied per second, lately.
    pub(crate) fn measure_rate(&mut self, now: Millis) -> i64 {
        let (at, bytes, _) = self.measured;
        if now - at >= RATE_WINDOW_MS {
            self.measured = (now, self.bytes, (self.bytes - bytes) as i64 * 1000 / (now - at));
        }
        self.measured.2
    }

    pub(crate) fn report(&self, state: &NodeState, replicas: &Replicas, plan: &Plan) -> Vec<TopicReport<'static>> {
        let mut topics: BTreeMap<&str, TopicReport<'static>> = BTreeMap::new();
        for (log, copy) in &self.copies {
            let (Some(topic), Ok(leader)) = (plan.topics.get(&*copy.topic), replicas.leader_at(*log, -1)) else {
                continue;
            };
            let has_open_transaction = leader.producers().first_open_txn().is_some();
            // A follower with an earlier leader's tail could be elected, and bring back records beyond the recorded
            // end. Below the minimum ISR, a failover must not wait for replicas that may never return.
            let has_final_end = || leader.is_matched_by_isr() || leader.is_under_min_isr();
            let is_sealed = match topic.state {
                State::Fencing => !has_open_transaction && has_final_end(),
                State::Stopping => has_final_end(),
                State::Truncating => copy.is_truncated && leader.is_matched_by_isr(),
                State::Sealing => !has_open_transaction || Flaw::OpenTransactionsKept.is_planted(),
                _ => true,
            };
            let waiting = || match topic.state {
                State::Fencing if has_open_transaction => {
                    Some("a transaction is open until it times out, or `kq txn abort` ends it".to_owned())
                }
                State::Truncating if topic.truncation(copy.index).is_none() => {
                    Some("waiting until the mirror can read the source's topic".to_owned())
                }
                State::Truncating if !is_sealed => Some("waiting for the replicas and the remote store".to_owned()),
                _ if copy.is_active() && state.now - copy.contact_at > SILENCE_MS_MAX && self.is_throttled(copy) => {
                    Some("the source throttles the fetches (hint: raise the mirror's quota there)".to_owned())
                }
                // Before the first response, there is no age of a contact that would show the silence.
                _ if copy.is_active() && copy.source_end < 0 && state.now - copy.contact_at > SILENCE_MS_MAX => {
                    copy.delay.clone().or_else(|| Some("the source has not answered a fetch yet".to_owned()))
                }
                _ => copy.delay.clone(),
            };
            let under_min_isr = || leader.is_under_min_isr().then(|| "the ISR is below min.insync.replicas".to_owned());
            let lacks_capacity = || {
                if !copy.is_active() {
                    None
                } else if replicas.is_at_reserve(state, leader.log) {
                    Some("the log directory is full, apart from its reserve".to_owned())
                } else if state.memory.refuses_growth(StateKind::Producers) {
                    Some("the broker has no memory for more producers".to_owned())
                } else {
                    None
                }
            };
            let stalled = || copy.is_stalled.then(|| "nothing has been copied for over a minute".to_owned());
            let partition = PartitionReport {
                partition_index: copy.index,
                leader_epoch: leader.epoch,
                high_watermark: leader.high_watermark(),
                is_committed: leader.high_watermark() == leader.end() && is_sealed,
                is_verified: copy.is_verified,
                source_start_offset: copy.source_start,
                source_end_offset: copy.source_end,
                lag_ms: copy.lag_ms(state.clocks().1, leader.end()),
                contact_age_ms: if copy.source_end < 0 { -1 } else { state.now - copy.contact_at },
                failure: copy.failure.clone().map(Into::into),
                delay: lacks_capacity().or_else(under_min_isr).or_else(waiting).or_else(stalled).map(Into::into),
            };
            let new = || TopicReport {
                topic_id: topic.id,
                state: topic.state as i8,
                attempt: topic.attempt,
                ..Default::default()
            };
            topics.entry(&copy.topic).or_insert_with(new).partitions.push(partition);
        }
        topics.into_values().collect()
    }

    fn is_throttled(&self, copy: &Copy) -> bool {
        copy.source_leader.and_then(|(node, _)| self.fetchers.get(&node)).is_some_and(|fetcher| fetcher.is_throttled)
    }

    pub(crate) fn needed_limits(&self, state: &NodeState, replicas: &Replicas, plan: &Plan) -> Vec<NeededLimit> {
        let mut limits = BTreeMap::new();
        for (log, copy) in &self.copies {
            if let Some((topic, bytes)) = plan.topics.get(&*copy.topic).zip(needed_bytes(state, replicas, *log, copy)) {
                let limit = limits.entry(topic.id).or_default();
                *limit = bytes.max(*limit);
            }
        }
        limits.into_iter().map(|(topic_id, retention_bytes)| NeededLimit { topic_id, retention_bytes }).collect()
    }

    pub(crate) fn collect_metrics(
        &self,
        state: &NodeState,
        replicas: &Replicas,
        plan: &Plan,
        sample: &mut dyn FnMut(&'static Metric, f64),
    ) {
        let mut failed = 0;
        let mut lag = 0;
        let mut lag_ms = 0;
        let mut silent_ms = 0;
        let mut is_known = true;
        for (log, copy) in &self.copies {
            let (Some(topic), Ok(leader)) = (plan.topics.get(&*copy.topic), replicas.leader_at(*log, -1)) else {
                continue;
            };
            is_known &= copy.is_enabled && copy.source_end >= 0 && copy.delay.is_none();
            if copy.failure.is_some() || topic.failure.is_some() || topic.failures.contains_key(&copy.index) {
                failed += 1;
            } else if copy.is_enabled {
                lag += (copy.source_end - leader.high_watermark()).max(0);
                lag_ms = copy.lag_ms(state.clocks().1, leader.end()).max(lag_ms);
                silent_ms = (state.now - copy.contact_at).max(silent_ms);
            }
        }
        is_known &= failed == 0 && silent_ms <= SILENCE_MS_MAX;
        // A lower bound is of use, except that 0 would claim that the copy is complete.
        let or_unknown = |lag: i64| if is_known || lag > 0 { lag as f64 } else { f64::NAN };
        sample(&metrics::MIRROR_BYTES, self.bytes as f64);
        sample(&metrics::MIRROR_PARTITIONS, self.copies.len() as f64);
        sample(&metrics::MIRROR_FAILED, f64::from(failed));
        sample(&metrics::MIRROR_STALLED, self.stalled_count as f64);
        sample(&metrics::MIRROR_LAG, or_unknown(lag));
        sample(&metrics::MIRROR_LAG_TIME, or_unknown(lag_ms) / 1000.0);
        sample(&metrics::MIRROR_CONTACT_AGE, silent_ms as f64 / 1000.0);
    }
}
