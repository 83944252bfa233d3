//! The released cache of fetch sessions (KIP-227). The broker keeps its own in `ConsumerFetches`.

use crate::broker::SessionPart;
use crate::types::{ConnId, Millis, Partition, TopicId};
use std::collections::BTreeMap;

/// A session used within this time is not evicted for a new one, in milliseconds (as in Kafka).
const EVICTION_AGE_MS: Millis = 120_000;

/// A partition in a session: by name up to Fetch v12, by id from v13 on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey {
    /// Empty if the client uses topic ids.
    pub topic: String,
    /// Zero if the client uses topic names.
    pub topic_id: TopicId,
    pub partition: Partition,
}

#[derive(Clone, Debug)]
pub struct Session {
    /// The epoch that the next request must carry.
    pub epoch: i32,
    pub parts: BTreeMap<SessionKey, SessionPart>,
    conn: ConnId,
    used_at: Millis,
    last_order: u64,
}

impl Session {
    /// The next position at the back of the read order.
    pub fn next_order(&mut self) -> u64 {
        self.last_order += 1;
        self.last_order
    }
}

/// All sessions, at most `max.incremental.fetch.session.cache.slots` of them.
#[derive(Debug)]
pub struct Sessions {
    slots: usize,
    by_id: BTreeMap<i32, Session>,
    /// While the cache is full, no session is old enough for eviction before this time.
    next_eviction_at: Millis,
    random: u64,
}

impl Sessions {
    /// Creates an empty cache. `seed` makes session ids hard for other clients to guess.
    pub fn new(slots: usize, seed: u64) -> Self {
        Sessions { slots, by_id: BTreeMap::new(), next_eviction_at: 0, random: seed | 1 }
    }

    /// Changes the limit. Existing sessions are kept.
    pub fn set_slots(&mut self, slots: usize) {
        self.slots = slots;
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Opens a session. `None` if the cache is full of active sessions, in which case the client continues without one.
    pub fn open(
        &mut self,
        now: Millis,
        conn: ConnId,
        parts: impl FnOnce() -> BTreeMap<SessionKey, SessionPart>,
    ) -> Option<i32> {
        if self.by_id.len() >= self.slots {
            if now < self.next_eviction_at {
                return None;
            }
            let (oldest, used_at) = self.by_id.iter().map(|(id, s)| (*id, s.used_at)).min_by_key(|(_, at)| *at)?;
            self.next_eviction_at = used_at.saturating_add(EVICTION_AGE_MS);
            if now < self.next_eviction_at {
                return None;
            }
            self.by_id.remove(&oldest);
        }
        let parts = parts();
        let id = self.new_id();
        let last_order = parts.len() as u64;
        self.by_id.insert(id, Session { epoch: 1, parts, conn, used_at: now, last_order });
        Some(id)
    }

    /// Looks up a session and marks it as used.
    pub fn get_mut(&mut self, now: Millis, id: i32) -> Option<&mut Session> {
        let session = self.by_id.get_mut(&id)?;
        session.used_at = now;
        Some(session)
    }

    pub fn close(&mut self, id: i32) {
        self.by_id.remove(&id);
    }

    /// Makes the sessions of a closed connection immediately evictable.
    pub fn disconnected(&mut self, conn: ConnId) {
        for session in self.by_id.values_mut().filter(|session| session.conn == conn) {
            session.used_at = 0;
            self.next_eviction_at = 0;
        }
    }

    /// An unused random positive id (xorshift64).
    fn new_id(&mut self) -> i32 {
        loop {
            self.random ^= self.random << 13;
            self.random ^= self.random >> 7;
            self.random ^= self.random << 17;
            let id = (self.random >> 33) as i32;
            if id > 0 && !self.by_id.contains_key(&id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_freed_by_eviction_or_disconnect() {
        let mut sessions = Sessions::new(1, 7);
        let first = sessions.open(1, ConnId(1), BTreeMap::new).unwrap();
        assert_eq!(sessions.open(2, ConnId(2), BTreeMap::new), None);
        sessions.get_mut(100_000, first);
        assert_eq!(sessions.open(120_001, ConnId(2), BTreeMap::new), None, "the session was used meanwhile");
        sessions.disconnected(ConnId(1));
        assert!(sessions.open(120_002, ConnId(2), BTreeMap::new).is_some());
        assert_eq!(sessions.open(240_001, ConnId(3), BTreeMap::new), None);
        assert!(sessions.open(240_002, ConnId(3), BTreeMap::new).is_some());
    }
}
