//! The counters that no single component owns: metadata changes, errors in responses, and throttling.

use super::Slice;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use kq_base::monitoring::metrics;
use kq_base::types::{ErrorCode, Millis};
use kq_step::Effect;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub isr_shrinks: u64,
    pub isr_expansions: u64,
    pub leader_elections: u64,
    /// By the names of the API and the error. Both come from fixed tables.
    errors: BTreeMap<(&'static str, &'static str), u64>,
    /// The number of throttled requests and their total delay, by API.
    throttled: BTreeMap<&'static str, (u64, Millis)>,
}

/// The debug message for an [`Effect::RequestFailed`].
pub(crate) fn request_failure_note(api: &str, code: ErrorCode, count: u64) -> Effect<'static> {
    let message = LogMessage::new("request failed").field("api", api).field("error", code.name());
    Effect::Log { level: Level::Debug, message: message.field("count", count).finish() }
}

impl Counters {
    /// Counts each [`Effect::RequestFailed`] in `out[earlier..]`, and removes it or turns it into a debug message.
    /// `on_failure` sees each of those, and each [`Effect::Close`].
    #[inline]
    pub(crate) fn count_errors(
        &mut self,
        log_level: Level,
        earlier: usize,
        out: &mut Vec<Effect<'_>>,
        mut on_failure: impl FnMut(&Effect<'_>),
    ) {
        let is_failure = |effect: &Effect<'_>| matches!(effect, Effect::RequestFailed { .. } | Effect::Close { .. });
        if !out[earlier..].iter().any(is_failure) {
            return;
        }
        let is_removed = |effect: &mut Effect<'_>| {
            on_failure(effect);
            let Effect::RequestFailed { api, code, count, .. } = *effect else { return false };
            *self.errors.entry((api, code.name())).or_default() += count;
            if log_level == Level::Debug {
                *effect = request_failure_note(api, code, count);
            }
            log_level > Level::Debug
        };
        out.extract_if(earlier.., is_removed).for_each(drop);
    }

    pub(crate) fn count_throttled(&mut self, api: &'static str, delay_ms: Millis) {
        let (requests, total_ms) = self.throttled.entry(api).or_default();
        *requests += 1;
        *total_ms = total_ms.saturating_add(delay_ms);
    }

    pub(super) fn collect(&self, slice: &mut Slice<'_>) {
        slice.count(&metrics::ISR_SHRINKS, self.isr_shrinks);
        slice.count(&metrics::ISR_EXPANSIONS, self.isr_expansions);
        slice.count(&metrics::LEADER_ELECTIONS, self.leader_elections);
        for ((api, error), count) in &self.errors {
            slice.labeled(&metrics::REQUEST_ERRORS, &[("api", api), ("error", error)], *count as f64);
        }
        for (&api, &(requests, total_ms)) in &self.throttled {
            slice.labeled(&metrics::THROTTLED_REQUESTS, &[("api", api)], requests as f64);
            slice.labeled(&metrics::THROTTLE_TIME, &[("api", api)], total_ms as f64 / 1000.0);
        }
    }
}
