//! The heartbeat, which tells a restore that a backup's cluster is still running. An idle one writes nothing else.

use super::{BackupResult, Parts, Task, backup_prefix};
use crate::broker::Cx;
use crate::broker::continuation::to_backups;
use kq_base::types::{Millis, Uuid};
use kq_base::wire::Reader;
use kq_meta::MetadataRecord;
use kq_meta::backup_state::{BackupField, set};
use kq_remote::format::{seal, unseal};
use kq_remote::{PutMode, Store, StoreErrorKind, StoreResult};
use kq_step::Pool;

const MAGIC: &[u8; 4] = b"KQBH";
/// The range of the time between heartbeats.
const INTERVAL_MS_MIN: Millis = 250;
const INTERVAL_MS_MAX: Millis = 10_000;
/// The number of intervals for which a heartbeat is valid.
const VALID_INTERVALS: Millis = 4;

#[derive(Debug, Default)]
pub(super) struct Heartbeat {
    phase: Phase,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Stopped,
    Paused {
        until: Millis,
        interval_ms: Millis,
    },
    Writing,
}

impl Heartbeat {
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Stopped)
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        if let Phase::Paused { until, .. } = self.phase { Some(until) } else { None }
    }

    pub(crate) fn pause(&mut self, now: Millis, parts: &Parts<'_>) {
        let interval_ms = interval_ms(parts);
        self.phase = Phase::Paused { until: now.saturating_add(interval_ms), interval_ms };
    }

    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, parts: &Parts<'_>) {
        if let Phase::Paused { until, interval_ms } = self.phase
            && until <= cx.now
        {
            match cx.image.backup_id().filter(|_| cx.status.is_controller && parts.remote.is_store_known()) {
                Some(id) => self.write(cx, id, interval_ms),
                None => self.pause(cx.now, parts),
            }
        }
    }

    fn write(&mut self, cx: &mut Cx<'_, '_>, id: Uuid, interval_ms: Millis) {
        let bytes = seal(MAGIC, |w| w.i64(cx.state.clocks().1 + VALID_INTERVALS * interval_ms));
        let write = move |store: Store| async move {
            // The health check reports a failing store.
            let _ = store.put(&key_of(id), bytes, PutMode::Overwrite).await;
        };
        cx.run_remote(Pool::Metadata, "write the heartbeat", write, to_backups(|()| BackupResult(Task::Heartbeat)));
        self.phase = Phase::Writing;
    }
}

fn interval_ms(parts: &Parts<'_>) -> Millis {
    (parts.settings().backup_max_age_ms / 4).clamp(INTERVAL_MS_MIN, INTERVAL_MS_MAX)
}

/// The record that stores for how long a restore must watch the heartbeat. Without one, it takes the longest time.
pub(super) fn changed_validity(cx: &Cx<'_, '_>, parts: &Parts<'_>) -> Option<MetadataRecord> {
    let valid_ms = Some(interval_ms(parts)).filter(|ms| *ms < INTERVAL_MS_MAX).map(|ms| ms * VALID_INTERVALS);
    let state = cx.image.backup_state();
    (state.id.is_some() && state.heartbeat_ms != valid_ms).then(|| set(BackupField::Heartbeat(valid_ms)))
}

fn key_of(id: Uuid) -> String {
    format!("{}heartbeat", backup_prefix(id))
}

/// The time at which the last heartbeat expires, or 0. A damaged one must not prevent a restore.
pub(super) async fn expiry(store: &Store, id: Uuid) -> StoreResult<Millis> {
    let key = key_of(id);
    match store.get(&key).await {
        Ok((bytes, _)) => Ok(unseal(&key, MAGIC, &bytes, Reader::i64).unwrap_or(0)),
        Err(error) if error.kind == StoreErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}
