//! [`FlushTimers`]: the syncs that `flush.ms` asks for in page-cache mode.

use super::hosted::HostedReplicas;
use super::{HostedReplica, State};
use crate::broker::context::Cx;
use crate::step::Effect;
use crate::types::{LogId, Millis};
use std::collections::BTreeSet;

/// An entry may be outdated, so each replica is asked again when its time has come.
#[derive(Debug, Default)]
pub(super) struct FlushTimers(BTreeSet<(Millis, LogId)>);

impl FlushTimers {
    pub fn deadline(&self) -> Option<Millis> {
        self.0.first().map(|(at, _)| *at)
    }

    #[inline]
    pub fn watch(&mut self, log: LogId, hosted: &HostedReplica) {
        if let Some(at) = hosted.flush_deadline() {
            self.0.insert((at, log));
        }
    }

    pub fn request_due(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut HostedReplicas) {
        while let Some(&(at, log)) = self.0.first()
            && at <= cx.now
        {
            self.0.pop_first();
            let Some(hosted) = replicas.get_mut(log) else { continue };
            let (is_due, later) = match &mut hosted.state {
                State::Online(leader) => (leader.flush_due(cx.now), leader.flush_deadline()),
                State::Following(follower) => (follower.flush_due(cx.now), follower.flush_deadline()),
                State::Opening | State::Offline(_) => continue,
            };
            if is_due {
                cx.out.push(Effect::Sync { log, generation: hosted.generation });
            } else if let Some(later) = later {
                self.0.insert((later, log));
            }
        }
    }
}
