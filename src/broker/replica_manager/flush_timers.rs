//! [`FlushTimers`]: the syncs that `flush.ms` asks for in page-cache mode.

use super::{HostedReplica, Replicas, State};
use crate::broker::context::Cx;
use kq_base::types::{LogId, Millis};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

/// A log has one timer at most. That may be too early, so each replica is asked again when its time has come.
#[derive(Debug, Default)]
pub(super) struct FlushTimers {
    by_time: BTreeSet<(Millis, LogId)>,
    by_log: BTreeMap<LogId, Millis>,
}

impl FlushTimers {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.by_time.first().map(|(at, _)| *at)
    }

    #[inline]
    pub(crate) fn watch(&mut self, log: LogId, hosted: &HostedReplica) {
        if let Some(at) = hosted.flush_deadline() {
            self.set(log, at);
        }
    }

    fn set(&mut self, log: LogId, at: Millis) {
        if self.by_log.get(&log).is_some_and(|earlier| *earlier <= at) {
            return;
        }
        if let Some(later) = self.by_log.insert(log, at) {
            self.by_time.remove(&(later, log));
        }
        self.by_time.insert((at, log));
    }

    pub(crate) fn request_due(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut Replicas) {
        while let Some(&(at, log)) = self.by_time.first()
            && at <= cx.now
        {
            self.by_time.pop_first();
            self.by_log.remove(&log);
            let Some(hosted) = replicas.hosted_mut(log) else { continue };
            let (is_due, later) = match &mut hosted.state {
                State::Leading(leader) => (leader.flush_due(cx.now), leader.flush_deadline()),
                State::Following(follower) => (follower.flush_due(cx.now), follower.flush_deadline()),
                State::Opening | State::Offline(_) => continue,
            };
            if is_due {
                cx.out.push(Effect::Sync { log, generation: hosted.generation() });
            } else if let Some(later) = later {
                self.set(log, later);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_keeps_only_its_earliest_timer() {
        let mut timers = FlushTimers::default();
        for at in [300, 400, 200, 500] {
            timers.set(LogId(1), at);
        }
        timers.set(LogId(2), 250);
        assert_eq!(timers.by_time, BTreeSet::from([(200, LogId(1)), (250, LogId(2))]));
    }
}
