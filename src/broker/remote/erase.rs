//! The bucket's copies of records that a partition no longer has: how long they stay, and their erasure.

use super::leader::LeaderState;
use super::{RemoteLogManager, interval_ms};
use crate::broker::context::Cx;
use crate::broker::replica_manager::HostedReplica;
use kq_base::types::{LogId, Millis};
use kq_config::remote::RemoteSettings;
use kq_log::removal::Retention;
use kq_meta::backup::RestoredTopic;
use kq_meta::mirror::State;
use kq_remote::{GRACE_STEPS, GraceRules, Mode};

pub(super) fn grace_rules(
    cx: &Cx<'_, '_>,
    hosted: &HostedReplica,
    settings: &RemoteSettings,
    state: &LeaderState,
) -> GraceRules {
    let id = hosted.name.topic_id;
    let keeps_none = state.erases || Mode::of(&hosted.remote.settings) == Some(Mode::Purge);
    // A longer time without a task is an outage of the store, or a pause of the process.
    let unrecorded_ms_max = settings.delete_grace_ms / GRACE_STEPS + 2 * interval_ms(settings);
    GraceRules {
        retention: Retention::of(&hosted.settings),
        shortest: hosted.remote.shortest_retention,
        grace_ms: if keeps_none { 0 } else { settings.delete_grace_ms },
        unrecorded_ms: (cx.now - state.grace_recorded_at).min(unrecorded_ms_max),
        follows_source: matches!(cx.image.mirror_state(&hosted.name.topic), Some(State::Mirroring | State::Promoting)),
        is_expiry_suspended: RestoredTopic::is_copying_from(cx.image, id)
            || (!keeps_none && cx.image.keeps_objects(id)),
    }
}

impl RemoteLogManager {
    /// Has a leader delete those copies. Returns whether any may be left. The caller repeats that, since leaders change.
    pub(crate) fn erase(&mut self, now: Millis, hosted: &HostedReplica, log: LogId, begins: bool) -> bool {
        let (Some(tracked), Ok(leader)) = (self.partitions.get_mut(&log), hosted.leader()) else { return false };
        let state = &mut tracked.leader;
        let is_erased = state.manifest.as_ref().is_some_and(|manifest| {
            manifest.grace.is_empty()
                && manifest.diverged_at == 0
                && (manifest.is_tiered || manifest.start >= leader.start())
        });
        if state.erases || (is_erased && !begins) {
            return state.erases;
        }
        state.erases = true;
        self.expedite(now, log);
        true
    }
}
