//! Share sessions: the partitions that a member fetches from one broker, and the epoch that orders its requests.
//!
//! A session has no ID of its own. It belongs to a group and a member, and ends with the connection that opened it.

use kq_base::types::{ConnId, ErrorCode, Partition, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The epoch of a request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;
/// The epoch of a request that closes a session.
pub const FINAL_EPOCH: i32 = -1;

/// Maximum length of a member ID, in characters: that of a UUID.
const MEMBER_ID_CHARS_MAX: usize = 36;
/// Maximum number of partitions in one session.
const SESSION_PARTITIONS_MAX: usize = 65_536;
/// The memory of a session and of each of its partitions, while a fetch waits.
const SESSION_BYTES: usize = 1_000;
const PARTITION_BYTES: usize = 180;

pub type TopicPartition = (TopicId, Partition);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareSessionKey {
    pub group: Arc<str>,
    pub member: Arc<str>,
}

impl ShareSessionKey {
    /// `None` unless the group is named and the member ID is valid. Membership is not checked, as in Kafka.
    pub fn new(group: Option<&str>, member: Option<&str>) -> Option<Self> {
        let member = member.filter(|member| (1..=MEMBER_ID_CHARS_MAX).contains(&member.chars().count()))?;
        Some(ShareSessionKey { group: group?.into(), member: member.into() })
    }
}

#[derive(Debug)]
pub struct ShareSession {
    conn: ConnId,
    /// The epoch that the next request must have.
    epoch: i32,
    /// For each partition, whether the next response must list it even without records.
    partitions: BTreeMap<TopicPartition, bool>,
    /// The partition that delivered records last.
    last_served: Option<TopicPartition>,
}

impl ShareSession {
    /// The partitions, beginning after the one that was served last, so that a backlog in one cannot starve the others.
    pub fn fetch_order(&self) -> Vec<TopicPartition> {
        let mut order: Vec<TopicPartition> = self.partitions.keys().copied().collect();
        let served = order.partition_point(|partition| Some(*partition) <= self.last_served);
        order.rotate_left(served);
        order
    }

    /// Records a partition's result, and returns whether an incremental response lists it: with records, with an
    /// error, and once after it was added or its error has cleared.
    pub fn record_result(&mut self, partition: TopicPartition, has_records: bool, has_error: bool) -> bool {
        if has_records {
            self.last_served = Some(partition);
        }
        let was_due = self.partitions.get_mut(&partition).is_some_and(|due| std::mem::replace(due, has_error));
        was_due || has_records || has_error
    }
}

#[derive(Debug)]
pub struct ShareSessions {
    sessions: BTreeMap<ShareSessionKey, ShareSession>,
    by_conn: BTreeMap<ConnId, BTreeSet<ShareSessionKey>>,
    partition_count: usize,
    bytes_max: usize,
}

impl Default for ShareSessions {
    fn default() -> Self {
        ShareSessions { sessions: BTreeMap::new(), by_conn: BTreeMap::new(), partition_count: 0, bytes_max: usize::MAX }
    }
}

impl ShareSessions {
    pub fn count(&self) -> usize {
        self.sessions.len()
    }

    pub fn memory_bytes(&self) -> usize {
        self.sessions.len() * SESSION_BYTES + self.partition_count * PARTITION_BYTES
    }

    /// Whether a session may grow from `before` to `after` partitions.
    fn fits(&self, before: usize, after: usize) -> bool {
        let bytes = self.memory_bytes() + after.saturating_sub(before) * PARTITION_BYTES;
        after <= before || (after <= SESSION_PARTITIONS_MAX && bytes <= self.bytes_max)
    }

    pub fn set_bytes_max(&mut self, bytes: usize) {
        self.bytes_max = bytes;
    }

    pub fn get_mut(&mut self, key: &ShareSessionKey) -> Option<&mut ShareSession> {
        self.sessions.get_mut(key)
    }

    pub fn topics_of(&self, key: &ShareSessionKey) -> Vec<TopicId> {
        let partitions = self.sessions.get(key).into_iter().flat_map(|session| session.partitions.keys());
        let mut topics: Vec<TopicId> = partitions.map(|(topic, _)| *topic).collect();
        topics.dedup();
        topics
    }

    pub fn has_group(&self, group: &Arc<str>) -> bool {
        let first = ShareSessionKey { group: Arc::clone(group), member: Arc::default() };
        self.sessions.range(first..).next().is_some_and(|(key, _)| key.group == *group)
    }

    /// The sessions that were opened on a connection.
    pub fn opened_on(&self, conn: ConnId) -> Vec<ShareSessionKey> {
        self.by_conn.get(&conn).into_iter().flatten().cloned().collect()
    }

    /// Opens a session, or replaces the member's earlier one. A refused request changes nothing.
    pub fn open(
        &mut self,
        key: &ShareSessionKey,
        conn: ConnId,
        partitions: &[TopicPartition],
        sessions_max: usize,
    ) -> Result<(), ErrorCode> {
        let replaced = self.sessions.get(key).map(|session| session.partitions.len());
        if (replaced.is_none() && self.sessions.len() >= sessions_max)
            || !self.fits(replaced.unwrap_or(0), partitions.len())
        {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        self.close(key);
        let partitions: BTreeMap<_, _> = partitions.iter().map(|partition| (*partition, false)).collect();
        self.partition_count += partitions.len();
        self.sessions.insert(key.clone(), ShareSession { conn, epoch: 1, partitions, last_served: None });
        self.by_conn.entry(conn).or_default().insert(key.clone());
        Ok(())
    }

    /// Checks a request in an open session, then advances the epoch and changes the partitions. A refused request
    /// changes nothing. Neither does one with [`FINAL_EPOCH`], after which the caller closes the session.
    pub fn update(
        &mut self,
        key: &ShareSessionKey,
        epoch: i32,
        added: &[TopicPartition],
        forgotten: &[TopicPartition],
    ) -> Result<(), ErrorCode> {
        if epoch == INITIAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let session = self.sessions.get(key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch == FINAL_EPOCH {
            return Ok(());
        }
        if epoch != session.epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let others = self.partition_count - session.partitions.len();
        let new = added.iter().filter(|partition| !session.partitions.contains_key(*partition)).count();
        if !self.fits(session.partitions.len(), session.partitions.len() + new) {
            return Err(ErrorCode::ShareSessionLimitReached);
        }

        let session = self.sessions.get_mut(key).expect("the session was just found");
        for partition in added {
            session.partitions.entry(*partition).or_insert(true);
        }
        for partition in forgotten {
            session.partitions.remove(partition);
        }
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        self.partition_count = others + session.partitions.len();
        Ok(())
    }

    pub fn close(&mut self, key: &ShareSessionKey) {
        let Some(session) = self.sessions.remove(key) else { return };
        self.partition_count -= session.partitions.len();
        if let Some(keys) = self.by_conn.get_mut(&session.conn) {
            keys.remove(key);
            if keys.is_empty() {
                self.by_conn.remove(&session.conn);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::types::Uuid;

    fn key(group: &str, member: &str) -> ShareSessionKey {
        ShareSessionKey::new(Some(group), Some(member)).unwrap()
    }

    fn partitions(indexes: impl IntoIterator<Item = Partition>) -> Vec<TopicPartition> {
        indexes.into_iter().map(|index| (Uuid([1; 16]), index)).collect()
    }

    /// A cache with one session on connection 1, with partitions 0 to 2.
    fn opened() -> (ShareSessions, ShareSessionKey) {
        let mut sessions = ShareSessions::default();
        let key = key("g", "a");
        sessions.open(&key, ConnId(1), &partitions(0..3), 1).unwrap();
        (sessions, key)
    }

    #[test]
    fn a_member_id_has_1_to_36_characters() {
        let is_valid = |member: &str| ShareSessionKey::new(Some("g"), Some(member)).is_some();
        assert_eq!([0, 1, 36, 37].map(|length| is_valid(&"é".repeat(length))), [false, true, true, false]);
        assert_eq!(ShareSessionKey::new(None, Some("a")), None);
        assert_eq!(ShareSessionKey::new(Some("g"), None), None);
    }

    #[test]
    fn epochs_advance_by_one_and_wrap_to_one() {
        let (mut sessions, a) = opened();
        let invalid = Err(ErrorCode::InvalidShareSessionEpoch);
        for (epoch, expected) in [(0, invalid), (2, invalid), (1, Ok(())), (1, invalid), (-2, invalid), (2, Ok(()))] {
            assert_eq!(sessions.update(&a, epoch, &[], &[]), expected, "epoch {epoch}");
        }
        sessions.get_mut(&a).unwrap().epoch = i32::MAX;
        assert_eq!([i32::MAX, 1, FINAL_EPOCH].map(|epoch| sessions.update(&a, epoch, &[], &[])), [Ok(()); 3]);
        for (other, epoch) in [(key("g", "b"), 1), (key("h", "a"), FINAL_EPOCH)] {
            assert_eq!(sessions.update(&other, epoch, &[], &[]), Err(ErrorCode::ShareSessionNotFound));
        }
    }

    #[test]
    fn a_reopened_session_belongs_to_its_new_connection() {
        let (mut sessions, a) = opened();
        sessions.open(&a, ConnId(2), &partitions([7]), 1).unwrap();
        assert_eq!((sessions.opened_on(ConnId(1)), sessions.opened_on(ConnId(2))), (vec![], vec![a.clone()]));
        assert_eq!(sessions.get_mut(&a).unwrap().fetch_order(), partitions([7]));
        assert!(sessions.has_group(&a.group) && !sessions.has_group(&Arc::from("f")));
        sessions.close(&a);
        assert!(!sessions.has_group(&a.group) && sessions.by_conn.is_empty());
        assert_eq!((sessions.count(), sessions.partition_count), (0, 0));
    }

    #[test]
    fn sessions_and_their_partitions_are_limited() {
        let (mut sessions, a) = opened();
        let full = Err(ErrorCode::ShareSessionLimitReached);
        let many = partitions(0..=SESSION_PARTITIONS_MAX as i32);
        assert_eq!(sessions.open(&key("g", "b"), ConnId(2), &[], 1), full);
        assert_eq!(sessions.open(&a, ConnId(2), &many, 1), full);
        assert_eq!(sessions.update(&a, 1, &many, &[]), full);
        sessions.set_bytes_max(sessions.memory_bytes());
        assert_eq!(sessions.update(&a, 1, &partitions([3]), &[]), full);
        assert_eq!(sessions.update(&a, 1, &partitions([2]), &[]), Ok(()));
    }

    #[test]
    fn requests_are_incremental_and_partitions_rotate() {
        let (mut sessions, a) = opened();
        sessions.update(&a, 1, &partitions([3]), &partitions([1, 9])).unwrap();
        let session = sessions.get_mut(&a).unwrap();
        assert_eq!(session.fetch_order(), partitions([0, 2, 3]));
        let mut is_listed = |index, records, error| session.record_result((Uuid([1; 16]), index), records, error);
        assert_eq!([is_listed(0, false, false), is_listed(2, true, false)], [false, true]);
        assert_eq!([is_listed(3, false, false), is_listed(3, false, false)], [true, false]);
        assert_eq!([true, false, false].map(|error| is_listed(0, false, error)), [true, true, false]);
        assert_eq!(session.fetch_order(), partitions([3, 0, 2]));
    }
}
