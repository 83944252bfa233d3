//! The registry's state, which is built only by replaying the records of `_schemas`.

mod record;
mod state;
#[cfg(test)]
mod tests;

pub use record::Record;
pub(crate) use record::{Change, Content, Key, Setting, Settings, parse};
pub(crate) use state::{Entry, State, context_of};

use std::sync::{PoisonError, RwLock, RwLockReadGuard};

/// The state, shared between the thread that replays the log and those that answer requests.
///
/// A request holds the lock only to copy what it needs, never while it parses. The state can therefore change during a
/// request, so the records of a change may be appended only if the log still ends where it did when the request began.
#[derive(Default)]
pub struct Registry {
    state: RwLock<State>,
}

impl Registry {
    /// Applies a committed record.
    ///
    /// # Errors
    /// Returns a warning about a record that was skipped or that conflicts with another. Replay can go on.
    pub fn replay(&self, offset: i64, key: &[u8], value: Option<&[u8]>) -> Result<(), String> {
        let Some(change) = parse(key, value)? else { return Ok(()) };
        self.state.write().unwrap_or_else(PoisonError::into_inner).apply(offset, key, change)
    }

    /// The number of subjects and of versions, including soft-deleted ones.
    pub fn counts(&self) -> (usize, usize) {
        self.read().counts()
    }

    /// The highest ID that any record has had.
    pub fn highest_id(&self) -> i32 {
        self.read().highest_id()
    }

    /// Keeps the IDs up to `id` from being given out, although the log may have lost their records.
    pub fn reserve_ids(&self, id: i32) {
        self.state.write().unwrap_or_else(PoisonError::into_inner).reserve_ids(id);
    }

    /// The record that keeps the next `count` IDs from being given out. An import can still use them.
    pub fn skip_ids(&self, count: i32) -> Record {
        Record::highest_id(self.highest_id().saturating_add(count))
    }

    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }
}
