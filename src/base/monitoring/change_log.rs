//! [`ChangeLog`]: one log message for each state change, and a summary when many changes have the same cause.

use crate::event::Level;
use crate::monitoring::log_message::{LogMessage, list};
use crate::types::Millis;
use std::fmt::Display;

/// The period in which [`LINES_MAX`] applies.
const WINDOW_MS: Millis = 10_000;
/// Maximum number of changes with the same text and reason that are logged individually in one window.
const LINES_MAX: usize = 20;
/// Further changes are counted for this long before their summary is logged.
const SUMMARY_DELAY_MS: Millis = 1_000;
/// Maximum number of subjects that a summary names.
const EXAMPLES_MAX: usize = 5;

#[derive(Clone, Copy)]
pub struct Change<'a> {
    pub level: Level,
    pub text: &'static str,
    /// The partition, topic or group, as a summary names it.
    pub subject: &'a dyn Display,
    /// Empty if there is none. Each distinct reason has its own limit, so it must not contain a client's text.
    pub reason: &'a str,
}

impl<'a> Change<'a> {
    pub fn info(text: &'static str, subject: &'a dyn Display, reason: &'a str) -> Self {
        Change { level: Level::Info, text, subject, reason }
    }
}

/// The recent changes with one level, text and reason.
#[derive(Debug)]
struct RecentChanges {
    level: Level,
    text: &'static str,
    reason: String,
    ends_at: Millis,
    logged: usize,
    omitted: u64,
    examples: Vec<String>,
}

#[derive(Debug, Default)]
pub struct ChangeLog {
    windows: Vec<RecentChanges>,
    pending: Vec<(Level, String)>,
    summary_at: Option<Millis>,
}

impl ChangeLog {
    /// Records a change. `fields` runs only if the change gets a line of its own.
    pub fn record(&mut self, now: Millis, change: Change<'_>, fields: impl FnOnce(LogMessage) -> LogMessage) {
        if self.admit(now, change) {
            self.pending.push((change.level, with_reason(fields(LogMessage::new(change.text)), change.reason)));
        }
    }

    /// Returns whether the change is within its limit, and otherwise adds it to the next summary.
    fn admit(&mut self, now: Millis, Change { level, text, subject, reason }: Change<'_>) -> bool {
        self.windows.retain(|window| window.ends_at > now || window.omitted > 0);
        let is_same =
            |window: &&mut RecentChanges| (window.level, window.text, &*window.reason) == (level, text, reason);
        let Some(window) = self.windows.iter_mut().find(is_same) else {
            let reason = reason.to_owned();
            let ends_at = now.saturating_add(WINDOW_MS);
            self.windows.push(RecentChanges {
                level,
                text,
                reason,
                ends_at,
                logged: 1,
                omitted: 0,
                examples: Vec::new(),
            });
            return true;
        };
        if window.logged < LINES_MAX {
            window.logged += 1;
            return true;
        }
        window.omitted += 1;
        if window.examples.len() < EXAMPLES_MAX {
            window.examples.push(subject.to_string());
        }
        self.summary_at.get_or_insert(now.saturating_add(SUMMARY_DELAY_MS));
        false
    }

    /// When a summary is due.
    pub fn deadline(&self) -> Option<Millis> {
        self.summary_at
    }

    /// Takes the new lines, and the summaries that are due by `now`.
    #[inline]
    pub fn take(&mut self, now: Millis) -> Vec<(Level, String)> {
        if self.summary_at.take_if(|at| *at <= now).is_some() {
            self.summarize();
        }
        std::mem::take(&mut self.pending)
    }

    fn summarize(&mut self) {
        for window in self.windows.iter_mut().filter(|window| window.omitted > 0) {
            let message = LogMessage::new(window.text)
                .field("more", std::mem::take(&mut window.omitted))
                .field("including", list(window.examples.drain(..)));
            self.pending.push((window.level, with_reason(message, &window.reason)));
        }
    }
}

fn with_reason(message: LogMessage, reason: &str) -> String {
    if reason.is_empty() { message.finish() } else { message.field("reason", reason).finish() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_of_changes_are_summarized_and_do_not_hide_another_reason() {
        let mut log = ChangeLog::default();
        let record = |log: &mut ChangeLog, now: Millis, index: i32, reason: &str| {
            log.record(now, Change::info("leader changed", &index, reason), |line| line.field("partition", index));
        };
        (0..5_000).for_each(|index| record(&mut log, 0, index, "broker 1 is fenced"));
        record(&mut log, 0, 7, "reassignment");
        let lines = log.take(0);
        assert_eq!(lines.len(), LINES_MAX + 1);
        assert_eq!(lines[LINES_MAX].1, "leader changed partition=7 reason=reassignment");
        assert_eq!(log.deadline(), Some(SUMMARY_DELAY_MS));
        let summary = r#"leader changed more=4980 including=20,21,22,23,24 reason="broker 1 is fenced""#;
        assert_eq!(log.take(SUMMARY_DELAY_MS), [(Level::Info, summary.to_owned())]);
        record(&mut log, WINDOW_MS, 0, "broker 1 is fenced");
        assert_eq!((log.take(WINDOW_MS).len(), log.deadline(), log.windows.len()), (1, None, 1));
    }
}
