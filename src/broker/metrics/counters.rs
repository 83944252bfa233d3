//! The counters that no single component owns: metadata changes, errors in responses, and throttling.

use super::Slice;
use crate::error::ErrorCode;
use crate::event::{Effect, Level};
use crate::log_message::{LogMessage, split};
use crate::metrics;
use crate::types::Millis;
use std::collections::BTreeMap;

/// The text of the debug message that reports an error code in a response.
const REQUEST_FAILED: &str = "request failed";

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub isr_shrinks: u64,
    pub isr_expansions: u64,
    pub leader_elections: u64,
    /// By the names of the API and the error. Both come from fixed tables.
    errors: BTreeMap<(String, String), u64>,
    /// The number of throttled requests and their total delay, by API.
    throttled: BTreeMap<&'static str, (u64, Millis)>,
}

/// Reports that a response has an error code `count` times. Handlers send responses with only the effect list at hand,
/// so the report is a debug message, which [`Counters::count_errors`] reads at the end of the step.
pub(crate) fn report_errors(api: &str, code: i16, count: u64, out: &mut Vec<Effect<'_>>) {
    let message = LogMessage::new(REQUEST_FAILED).field("api", api).field("error", ErrorCode::from_code(code).name());
    out.push(Effect::Note { level: Level::Debug, message: message.field("count", count).finish() });
}

impl Counters {
    /// Counts the reports of [`report_errors`] in `out[earlier..]`, and removes them unless they are to be logged.
    #[inline]
    pub fn count_errors(&mut self, log_level: Level, earlier: usize, out: &mut Vec<Effect<'_>>) {
        let is_report = |effect: &mut Effect<'_>| match effect {
            Effect::Note { level: Level::Debug, message } => self.count_error(message) && log_level > Level::Debug,
            _ => false,
        };
        out.extract_if(earlier.., is_report).for_each(drop);
    }

    fn count_error(&mut self, message: &str) -> bool {
        let (text, fields) = split(message);
        let (REQUEST_FAILED, [(_, api), (_, error), (_, count)]) = (text, fields.as_slice()) else { return false };
        let key = (api.as_str().to_owned(), error.as_str().to_owned());
        *self.errors.entry(key).or_default() += count.as_integer().map_or(1, i64::unsigned_abs);
        true
    }

    pub fn count_throttled(&mut self, api: &'static str, delay_ms: Millis) {
        let (requests, total_ms) = self.throttled.entry(api).or_default();
        (*requests, *total_ms) = (*requests + 1, total_ms.saturating_add(delay_ms));
    }

    pub(super) fn collect(&self, slice: &mut Slice<'_>) {
        slice.count(&metrics::ISR_SHRINKS, self.isr_shrinks);
        slice.count(&metrics::ISR_EXPANSIONS, self.isr_expansions);
        slice.count(&metrics::LEADER_ELECTIONS, self.leader_elections);
        for ((api, error), count) in &self.errors {
            slice.labeled(&metrics::REQUEST_ERRORS, &[("api", api.as_str()), ("error", error.as_str())], *count as f64);
        }
        for (&api, &(requests, total_ms)) in &self.throttled {
            slice.labeled(&metrics::THROTTLED_REQUESTS, &[("api", api)], requests as f64);
            slice.labeled(&metrics::THROTTLE_TIME, &[("api", api)], total_ms as f64 / 1000.0);
        }
    }
}
