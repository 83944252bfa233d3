//! The audit log: failed logins, denials and admin changes, as log messages that start with `audit: `. Each kind has
//! its own rate limit, so that a client cannot hide one by causing another.

use kq_base::event::Level;
use kq_base::monitoring::log_message::shorten;
use kq_base::types::Millis;
use kq_step::Effect;
use std::collections::BTreeSet;
use std::fmt;

/// The period of the rate limits.
const WINDOW_MS: Millis = 10_000;
/// Maximum number of distinct denials, and of distinct failed logins, that are logged in one window.
const DENIALS_MAX: usize = 200;
/// Maximum number of changes that are logged in one window.
const CHANGES_MAX: usize = 10_000;
/// Longer names are truncated.
const NAME_CHARS_MAX: usize = 256;

/// Displays a client's text in quotes, truncated, and with line breaks and control characters escaped.
pub(crate) struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", shorten(self.0, NAME_CHARS_MAX))
    }
}

#[derive(Debug)]
pub(crate) struct AuditLog {
    pub(super) logins: Entries,
    pub(super) denials: Entries,
    pub(super) changes: Entries,
    /// The user and the reason of the SASL login that has failed in this step.
    pub(crate) failed_login: Option<(String, String)>,
}

impl Default for AuditLog {
    fn default() -> Self {
        AuditLog {
            // Clients retry a failed login or a denied request, so repeats are only counted.
            logins: Entries { logged: Some(BTreeSet::new()), ..Entries::new("failed_logins", DENIALS_MAX) },
            denials: Entries { logged: Some(BTreeSet::new()), ..Entries::new("denials", DENIALS_MAX) },
            changes: Entries::new("changes", CHANGES_MAX),
            failed_login: None,
        }
    }
}

impl AuditLog {
    /// The numbers of failed logins and of denials since startup, including suppressed ones.
    pub(crate) fn failure_counts(&self) -> (u64, u64) {
        (self.logins.total, self.denials.total)
    }

    pub(crate) fn record_failed_login(
        &mut self,
        now: Millis,
        user: &str,
        host: &str,
        listener: &str,
        how: &str,
        why: &str,
    ) {
        let user = Quoted(user);
        let how = Quoted(how);
        let why = Quoted(why);
        let line =
            || format!("audit: failed_login user={user} host={host} listener={listener} mechanism={how} reason={why}");
        self.logins.record(now, line);
    }

    /// When the count of suppressed entries is due.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        [&self.logins, &self.denials, &self.changes].into_iter().filter_map(Entries::deadline).min()
    }

    pub(crate) fn flush(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        self.logins.flush(now, out);
        self.denials.flush(now, out);
        self.changes.flush(now, out);
    }
}

/// The entries of one kind, with their rate limit.
#[derive(Debug)]
pub(super) struct Entries {
    kind: &'static str,
    limit: usize,
    window_end: Millis,
    count: usize,
    suppressed: u64,
    /// The number of entries since startup.
    total: u64,
    /// The lines of this window, if repeats are suppressed.
    logged: Option<BTreeSet<String>>,
    pending: Vec<String>,
}

impl Entries {
    fn new(kind: &'static str, limit: usize) -> Self {
        Entries {
            kind,
            limit,
            window_end: Millis::MIN,
            count: 0,
            suppressed: 0,
            total: 0,
            logged: None,
            pending: Vec::new(),
        }
    }

    pub(crate) fn record(&mut self, now: Millis, line: impl FnOnce() -> String) {
        self.total += 1;
        if self.window_end <= now {
            self.end_window();
            self.window_end = now.saturating_add(WINDOW_MS);
        }
        let line = (self.count < self.limit).then(line);
        match line.filter(|line| self.logged.as_mut().is_none_or(|logged| logged.insert(line.clone()))) {
            Some(line) => {
                self.count += 1;
                self.pending.push(line);
            }
            None => self.suppressed += 1,
        }
    }

    fn end_window(&mut self) {
        if self.suppressed > 0 {
            let kind = self.kind;
            let count = self.suppressed;
            self.pending.push(format!("audit: suppressed {kind}={count} window_ms={WINDOW_MS}"));
        }
        self.count = 0;
        self.suppressed = 0;
        if let Some(logged) = &mut self.logged {
            logged.clear();
        }
    }

    fn deadline(&self) -> Option<Millis> {
        (self.suppressed > 0).then_some(self.window_end)
    }

    fn flush(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        if self.deadline().is_some_and(|at| at <= now) {
            self.end_window();
        }
        if !self.pending.is_empty() {
            out.extend(self.pending.drain(..).map(|message| Effect::Log { level: Level::Info, message }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flushed(log: &mut AuditLog, now: Millis) -> Vec<String> {
        let mut out = Vec::new();
        log.flush(now, &mut out);
        let message = |effect| if let Effect::Log { message, .. } = effect { Some(message) } else { None };
        out.into_iter().filter_map(message).collect()
    }

    #[test]
    fn repeats_and_excess_denials_are_counted_and_do_not_displace_changes() {
        let mut log = AuditLog::default();
        for index in 0..2 * (DENIALS_MAX + 5) {
            log.denials.record(0, || format!("denial {}", index / 2));
        }
        (0..2).for_each(|_| log.changes.record(0, || "change".to_owned()));
        let lines = flushed(&mut log, 0);
        assert_eq!((lines.len(), lines[1].as_str(), lines[DENIALS_MAX].as_str()), (202, "denial 1", "change"));
        assert_eq!(log.deadline(), Some(WINDOW_MS));
        assert_eq!(flushed(&mut log, WINDOW_MS), ["audit: suppressed denials=210 window_ms=10000"]);
        log.denials.record(WINDOW_MS, || "denial 0".to_owned());
        assert_eq!(flushed(&mut log, WINDOW_MS), ["denial 0"]);
        assert_eq!(log.deadline(), None);
    }

    #[test]
    fn names_are_escaped_and_truncated() {
        assert_eq!(Quoted("a\n\"\u{1b}").to_string(), r#""a\n\"\u{1b}""#);
        assert_eq!(
            Quoted(&"é".repeat(300)).to_string(),
            format!("\"{}...7250b66610f8b7db\"", "é".repeat(NAME_CHARS_MAX))
        );
    }
}
