//! Chooses the log level for failed connections to other nodes. A planned restart closes and refuses connections just
//! as a crash does, so only an outage that lasts is worth a warning.

use kq_base::event::Level;
use kq_base::types::{Millis, NodeId};
use kq_step::Channel;
use std::collections::BTreeMap;

/// Length of an outage at which a warning is logged.
const WARN_AFTER_MS: Millis = 60_000;
/// An outage ends after this long without a failure. A brief connection does not end it, because a listener with
/// another security protocol accepts connections and then closes them.
const QUIET_MS: Millis = 15_000;

/// The current outages, by node and channel. They outlive a channel that the core resets.
#[derive(Debug, Default)]
pub(crate) struct Outages(BTreeMap<(NodeId, Channel), Outage>);

#[derive(Debug)]
struct Outage {
    last_failure: Millis,
    /// `None` once the warning is logged.
    warn_at: Option<Millis>,
}

impl Outages {
    /// Ends an outage, because a connection has stayed open.
    pub(crate) fn end(&mut self, key: (NodeId, Channel)) {
        self.0.remove(&key);
    }

    /// Returns the level for a failure: INFO for an outage's first, WARN for one after a while, and otherwise DEBUG.
    pub(crate) fn record_failure(&mut self, now: Millis, key: (NodeId, Channel)) -> Level {
        self.0.retain(|_, outage| now - outage.last_failure < QUIET_MS);
        let Some(outage) = self.0.get_mut(&key) else {
            self.0.insert(key, Outage { last_failure: now, warn_at: Some(now + WARN_AFTER_MS) });
            return Level::Info;
        };
        outage.last_failure = now;
        if outage.warn_at.take_if(|at| *at <= now).is_some() { Level::Warn } else { Level::Debug }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_outage_is_a_warning() {
        let mut outages = Outages::default();
        let seconds = (0..100).chain(200..230);
        let levels = seconds.map(|second| (second, outages.record_failure(second * 1000, (2, Channel::Quorum))));
        let logged: Vec<_> = levels.filter(|(_, level)| *level != Level::Debug).collect();
        assert_eq!(logged, [(0, Level::Info), (60, Level::Warn), (200, Level::Info)]);
    }
}
