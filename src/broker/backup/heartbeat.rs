//! The heartbeat, which tells a restore that a backup's cluster is still running. An idle one writes nothing else.

use super::backup_prefix;
use super::tasks::Io;
use crate::broker::Pool;
use crate::remote::format::{seal, unseal};
use crate::remote::{PutMode, Store, StoreErrorKind, StoreResult};
use crate::types::{Millis, Uuid};
use crate::wire::Reader;

const MAGIC: &[u8; 4] = b"KQBH";
/// The range of the time between heartbeats.
const INTERVAL_MS_MIN: Millis = 250;
const INTERVAL_MS_MAX: Millis = 10_000;
/// The number of intervals for which a heartbeat is valid.
const VALID_INTERVALS: Millis = 4;

fn key_of(id: Uuid) -> String {
    format!("{}heartbeat", backup_prefix(id))
}

pub(super) async fn run(io: Io) {
    loop {
        let interval_ms = (io.settings().await.backup_max_age_ms / 4).clamp(INTERVAL_MS_MIN, INTERVAL_MS_MAX);
        io.sleep(interval_ms).await;
        let state = io.with(|cx, parts| {
            (
                cx.image.backup_id().filter(|_| cx.status.is_controller && parts.remote.is_store_known()),
                cx.state.clocks().1,
            )
        });
        let (Some(id), now) = state.await else { continue };
        let bytes = seal(MAGIC, |w| w.i64(now + VALID_INTERVALS * interval_ms));
        let write = io.job(Pool::Metadata, "write the heartbeat", move |store| async move {
            // The health check reports a failing store.
            let _ = store.put(&key_of(id), bytes, PutMode::Overwrite).await;
        });
        write.await;
    }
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
