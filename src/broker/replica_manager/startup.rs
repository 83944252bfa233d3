//! [`Startup`]: counts the logs that startup waits for, and knows whether the metadata has reached this process's registration.
//! Until it has, leader epochs and ISRs may describe an earlier run.

use super::integrity::Standing;
use super::partition::partition_of;
use super::{HostedReplica, Replicas, State};
use crate::broker::context::{Cx, Event};

#[derive(Debug, Default)]
pub(crate) struct Startup {
    /// The number of logs that startup still waits for.
    pending_opens: Option<usize>,
    has_unclean_log: bool,
    is_registered: bool,
}

impl Startup {
    /// The count begins at one, so that it cannot reach zero before all logs are requested.
    pub(super) fn begin_opens(&mut self) {
        self.pending_opens = Some(1);
    }

    pub(super) fn open_requested(&mut self) {
        if let Some(pending) = &mut self.pending_opens {
            *pending += 1;
        }
    }

    /// Counts a log as opened or failed. The last one that startup waits for causes [`Event::LogsLoaded`].
    pub(super) fn open_ended(&mut self, cx: &mut Cx<'_, '_>) {
        if let Some(pending) = &mut self.pending_opens {
            *pending -= 1;
        }
        if self.pending_opens.take_if(|pending| *pending == 0).is_some() {
            cx.emit(Event::LogsLoaded);
        }
    }

    pub(super) fn unclean_log_found(&mut self) {
        self.has_unclean_log = true;
    }

    pub(crate) fn stopped_cleanly(&self) -> bool {
        !self.has_unclean_log
    }

    /// Call when this process has registered. After a crash, even a log that was not found may have had records.
    pub(super) fn registration_replayed(&mut self, cx: &Cx<'_, '_>, replicas: &mut Replicas, has_crashed: bool) {
        self.is_registered = true;
        for log in replicas.logs() {
            let hosted = replicas.expect_mut(log);
            if has_crashed {
                hosted.integrity.crashed();
            }
            self.update_completeness(cx, hosted);
        }
    }

    /// Call after a log is opened or its partition changes.
    pub(super) fn update_completeness(&self, cx: &Cx<'_, '_>, hosted: &mut HostedReplica) {
        if self.is_registered()
            && hosted.integrity.is_unverified()
            && let Some(known) = partition_of(cx.state, hosted)
        {
            hosted.integrity.standing_changed(match hosted.state {
                State::Leading(_) => Standing::Leader,
                _ if known.isr.contains(&cx.node) => Standing::InSync,
                _ => Standing::OutOfSync,
            });
        }
    }

    /// Whether this process's registration has been replayed, so that later leader epochs belong to it.
    pub(super) fn is_registered(&self) -> bool {
        self.is_registered
    }
}
