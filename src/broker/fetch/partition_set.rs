//! [`PartitionSet`]: the partitions of a fetch session, or of one fetch without a session.
//!
//! A partition is *due* while it may have something to report: records, an error or new offsets. An attempt to answer the
//! fetch visits only those. A partition that turns out to be quiet leaves the list, until its log changes. Whatever
//! else can change an answer, such as a leader or an ACL, changes the broker's view version, which makes all of them due.

use crate::broker::purgatory::Token;
use kq_base::types::{ConnId, Epoch, LogId, Millis, Offset, Partition, TopicId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// All partitions are checked this often, which also renews the list of topics.
const SCAN_INTERVAL_MS: Millis = 30_000;

/// A partition: by name up to Fetch v12, by id from v13 on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartitionKey {
    pub topic_id: TopicId,
    pub partition: Partition,
    pub topic: Arc<str>,
}

/// The cached state of a partition in a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionPart {
    pub fetch_offset: Offset,
    pub max_bytes: i32,
    /// The consumer's current leader epoch; -1 if unknown.
    pub current_epoch: Epoch,
    /// The epoch of the consumer's last fetched record; -1 if unknown.
    pub last_fetched_epoch: Epoch,
    /// The high watermark last sent; -1 before the first response.
    pub sent_high_watermark: Offset,
    /// The log start offset last sent; -1 before the first response.
    pub sent_log_start: Offset,
    /// Position in the read order. Partitions that returned data move to the back.
    pub turn: u64,
}

/// What a response says of a partition's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offsets {
    pub high_watermark: Offset,
    pub last_stable: Offset,
    pub log_start: Offset,
}

/// The parts of a request that affect the answer for every partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReadOptions {
    pub conn: ConnId,
    pub version: i16,
    /// The consumer reads only committed transactions (KIP-98).
    pub is_committed_only: bool,
    /// For the choice of a preferred read replica. Empty if the consumer sent none.
    pub rack: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    No,
    Yes,
    /// The current attempt has checked the partition, and its log has not changed since.
    Checked,
}

/// What a commit has to bring before a partition has more records to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Baseline {
    /// The log's appended bytes beyond this count are new.
    Bytes(u64),
    /// An open transaction begins here. Its small marker may release any amount, and no other commit releases anything.
    LastStable(Offset),
    /// Any commit may bring any amount.
    Unknown,
}

/// How a log has changed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogChange {
    Commit { appended_bytes: u64, last_stable: Offset },
    Other,
}

#[derive(Debug)]
pub(crate) struct Member {
    pub key: PartitionKey,
    pub wanted: SessionPart,
    /// As of the last check.
    pub offsets: Offsets,
    due: Due,
    /// The log that this partition watches, and the number of that registration.
    watch: Option<(LogId, u64)>,
    baseline: Baseline,
}

#[derive(Debug)]
pub(crate) struct PartitionSet {
    /// Without a session, these are in the order of the request.
    members: Vec<Option<Member>>,
    free: Vec<usize>,
    /// Only a session has this index.
    by_key: Option<BTreeMap<PartitionKey, usize>>,
    /// Until the next attempt, the list may have duplicates and partitions that are gone.
    due: Vec<usize>,
    last_turn: u64,
    options: ReadOptions,
    /// The view version and the time of the last check of all partitions.
    scanned: Option<(u64, Millis)>,
    /// The topics that this check has found, and when their use was last recorded.
    pub topics: Vec<TopicId>,
    pub topics_noted_at: Millis,
    smallest_max_bytes: u64,
    /// At most this much has been committed since the current attempt began.
    arrived_bytes: u64,
    /// The delayed fetch, and the bytes that it lacks.
    wait: Option<(Token, u64)>,
}

impl PartitionSet {
    /// A set without a session. No partition may be repeated.
    pub(crate) fn new(options: ReadOptions, partitions: Vec<(PartitionKey, SessionPart)>) -> Self {
        let mut set = PartitionSet {
            members: Vec::with_capacity(partitions.len()),
            free: Vec::new(),
            by_key: None,
            due: Vec::with_capacity(partitions.len()),
            last_turn: 0,
            options,
            scanned: None,
            topics: Vec::new(),
            topics_noted_at: 0,
            smallest_max_bytes: u64::MAX,
            arrived_bytes: 0,
            wait: None,
        };
        for (key, wanted) in partitions {
            set.add(key, wanted);
        }
        set
    }

    pub(crate) fn len(&self) -> usize {
        self.members.len() - self.free.len()
    }

    pub(crate) fn options(&self) -> &ReadOptions {
        &self.options
    }

    pub(crate) fn member(&self, index: usize) -> &Member {
        self.members[index].as_ref().expect("no partition leaves a set during a fetch")
    }

    fn member_mut(&mut self, index: usize) -> &mut Member {
        self.members[index].as_mut().expect("no partition leaves a set during a fetch")
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = (usize, &Member)> {
        self.members.iter().enumerate().filter_map(|(index, member)| Some((index, member.as_ref()?)))
    }

    /// The partitions that an attempt skips.
    pub(crate) fn quiet_members(&self) -> impl Iterator<Item = (usize, &Member)> {
        self.members().filter(|(_, member)| member.due == Due::No)
    }

    fn add(&mut self, key: PartitionKey, wanted: SessionPart) -> usize {
        self.last_turn += 1;
        self.smallest_max_bytes = self.smallest_max_bytes.min(wanted.max_bytes.max(0) as u64);
        let wanted = SessionPart { turn: self.last_turn, ..wanted };
        let member = Member {
            key,
            wanted,
            offsets: Offsets::default(),
            due: Due::Yes,
            watch: None,
            baseline: Baseline::Unknown,
        };
        let index = self.free.pop().unwrap_or(self.members.len());
        if index == self.members.len() {
            self.members.push(None);
        }
        self.members[index] = Some(member);
        self.due.push(index);
        index
    }

    /// Makes the set a session's, whose first response has all partitions.
    pub(super) fn begin_session(&mut self) {
        let mut by_key = BTreeMap::new();
        for (index, member) in self.members.iter_mut().flatten().enumerate() {
            by_key.insert(member.key.clone(), index);
            member.wanted.sent_high_watermark = member.offsets.high_watermark;
            member.wanted.sent_log_start = member.offsets.log_start;
        }
        self.by_key = Some(by_key);
    }

    pub(super) fn set_options(&mut self, options: ReadOptions) {
        if options != self.options {
            self.options = options;
            self.scanned = None;
        }
    }

    /// Adds a partition to a session, or changes its position.
    pub(crate) fn update(&mut self, key: PartitionKey, wanted: SessionPart) {
        let by_key = self.by_key.as_ref().expect("only a session changes");
        let Some(&index) = by_key.get(&key) else {
            let index = self.add(key.clone(), wanted);
            self.by_key.as_mut().expect("only a session changes").insert(key, index);
            return;
        };
        self.smallest_max_bytes = self.smallest_max_bytes.min(wanted.max_bytes.max(0) as u64);
        let known = &mut self.member_mut(index).wanted;
        let SessionPart { sent_high_watermark, sent_log_start, turn, .. } = *known;
        *known = SessionPart { sent_high_watermark, sent_log_start, turn, ..wanted };
        self.mark_due(index);
    }

    pub(crate) fn forget(&mut self, key: &PartitionKey) {
        if let Some(index) = self.by_key.as_mut().expect("only a session changes").remove(key) {
            self.members[index] = None;
            self.free.push(index);
        }
    }

    fn mark_due(&mut self, index: usize) {
        if std::mem::replace(&mut self.member_mut(index).due, Due::Yes) == Due::No {
            self.due.push(index);
        }
    }

    /// Begins an attempt. Returns the partitions to check, in the order in which they are read, and whether those are all.
    pub(crate) fn begin_attempt(&mut self, now: Millis, view_version: u64) -> (Vec<usize>, bool) {
        self.arrived_bytes = 0;
        self.wait = None;
        let is_scan = self.scanned.is_none_or(|(version, at)| version != view_version || now - at >= SCAN_INTERVAL_MS);
        let mut due = std::mem::take(&mut self.due);
        if is_scan {
            self.scanned = Some((view_version, now));
            due.clear();
            due.extend(0..self.members.len());
        }

        due.retain(|index| self.members[*index].is_some());
        due.sort_unstable_by_key(|index| self.member(*index).wanted.turn);
        due.dedup();
        for index in &due {
            self.member_mut(*index).due = Due::Checked;
        }
        self.due = due.clone();
        (due, is_scan)
    }

    /// Records the result of a partition's check. Returns whether `log` has yet to learn of the partition.
    pub(super) fn set_checked(&mut self, index: usize, log: LogId, baseline: Baseline, number: u64) -> bool {
        let member = self.member_mut(index);
        member.baseline = baseline;
        let is_new = member.watch.is_none_or(|(watched, _)| watched != log);
        if is_new {
            member.watch = Some((log, number));
        }
        is_new
    }

    /// Whether a registration with a log is still valid.
    pub(super) fn is_watching(&self, index: usize, number: u64) -> bool {
        let member = self.members.get(index).and_then(Option::as_ref);
        member.is_some_and(|member| member.watch.is_some_and(|(_, own)| own == number))
    }

    /// Ends a partition's registration. The partition must be due, so that its next check registers it again.
    pub(super) fn unwatch(&mut self, index: usize) {
        self.member_mut(index).watch = None;
    }

    /// Marks the partitions of these logs as due, before the logs notify their watchers.
    pub(super) fn mark_logs_due(&mut self, has_changed: impl Fn(LogId) -> bool) {
        for index in 0..self.members.len() {
            if self.members[index].as_ref().and_then(|member| member.watch).is_some_and(|(log, _)| has_changed(log)) {
                self.mark_due(index);
            }
        }
    }

    /// Marks a partition as due. Returns the delayed fetch if that may be complete now.
    pub(super) fn mark_changed(&mut self, index: usize, change: LogChange) -> Option<Token> {
        self.mark_due(index);
        let arrived_bytes = match (change, &mut self.member_mut(index).baseline) {
            (LogChange::Commit { appended_bytes, .. }, Baseline::Bytes(counted)) if appended_bytes >= *counted => {
                (appended_bytes - std::mem::replace(counted, appended_bytes)).max(1)
            }
            (LogChange::Commit { last_stable, .. }, Baseline::LastStable(known)) if last_stable == *known => 0,
            _ => u64::MAX,
        };
        self.arrived_bytes = self.arrived_bytes.saturating_add(arrived_bytes);
        self.wait.take_if(|(_, missing_bytes)| self.arrived_bytes >= *missing_bytes).map(|(token, _)| token)
    }

    /// Records that a response has these offsets, or an error. Returns whether the consumer knew other ones.
    pub(crate) fn record_sent(&mut self, index: usize, offsets: Option<Offsets>, has_records: bool) -> bool {
        self.last_turn += 1;
        let turn = self.last_turn;
        let known = &mut self.member_mut(index).wanted;
        if has_records {
            known.turn = turn;
        }
        let Some(Offsets { high_watermark, log_start, .. }) = offsets else {
            // The offsets are sent again once the error clears.
            known.sent_high_watermark = -1;
            return true;
        };
        let last_sent = (known.sent_high_watermark, known.sent_log_start);
        known.sent_high_watermark = high_watermark;
        known.sent_log_start = log_start;
        last_sent != (high_watermark, log_start)
    }

    /// Ends an attempt. It has found nothing but these offsets in the `quiet` partitions.
    pub(crate) fn end_attempt(&mut self, quiet: impl Iterator<Item = (usize, Offsets)>) {
        let is_session = self.by_key.is_some();
        for (index, offsets) in quiet {
            let member = self.member_mut(index);
            member.offsets = offsets;
            let last_sent = (member.wanted.sent_high_watermark, member.wanted.sent_log_start);
            let has_news = is_session && last_sent != (offsets.high_watermark, offsets.log_start);
            if member.due == Due::Checked && !has_news {
                member.due = Due::No;
            }
        }
        self.due.retain(|index| self.members[*index].as_ref().is_some_and(|member| member.due != Due::No));
    }

    /// How many more bytes may exceed the limit of one partition or of the response. The fullest partition has
    /// `largest_bytes`, and the response has `total_bytes`.
    pub(crate) fn bytes_until_full(&self, largest_bytes: u64, total_bytes: u64, response_max_bytes: u32) -> u64 {
        let left_in_partition = self.smallest_max_bytes.saturating_sub(largest_bytes);
        let left_in_response = u64::from(response_max_bytes).saturating_sub(total_bytes);
        left_in_partition.min(left_in_response) + 1
    }

    pub(crate) fn arrived_bytes(&self) -> u64 {
        self.arrived_bytes
    }

    pub(crate) fn wait_for(&mut self, token: Token, missing_bytes: u64) {
        self.wait = Some((token, missing_bytes));
    }

    pub(super) fn take_waiter(&mut self) -> Option<Token> {
        self.wait.take().map(|(token, _)| token)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn set_of(conn: u64, count: i32) -> PartitionSet {
        let options = ReadOptions { conn: ConnId(conn), version: 11, is_committed_only: false, rack: String::new() };
        let wanted = SessionPart {
            fetch_offset: 0,
            max_bytes: 1_000,
            current_epoch: -1,
            last_fetched_epoch: -1,
            sent_high_watermark: -1,
            sent_log_start: -1,
            turn: 0,
        };
        let key = |partition| PartitionKey { topic: "t".into(), topic_id: TopicId::default(), partition };
        PartitionSet::new(options, (0..count).map(|partition| (key(partition), wanted)).collect())
    }

    pub(crate) fn commit(appended_bytes: u64) -> LogChange {
        LogChange::Commit { appended_bytes, last_stable: 0 }
    }

    /// Runs an attempt that finds nothing, and returns the partitions that it has visited.
    fn attempt(set: &mut PartitionSet, view_version: u64) -> Vec<usize> {
        let (due, _) = set.begin_attempt(0, view_version);
        for index in &due {
            set.set_checked(*index, LogId(*index as u32), Baseline::Bytes(0), 1);
        }
        set.end_attempt(due.iter().map(|index| (*index, Offsets::default())));
        due
    }

    #[test]
    fn an_attempt_visits_only_what_has_changed() {
        let mut set = set_of(1, 4);
        assert_eq!(attempt(&mut set, 1), [0, 1, 2, 3]);
        assert!(attempt(&mut set, 1).is_empty());
        set.mark_changed(2, commit(10));
        assert_eq!(attempt(&mut set, 1), [2]);
        assert_eq!(attempt(&mut set, 2), [0, 1, 2, 3]);
    }

    #[test]
    fn an_open_transaction_lets_only_its_end_wake_a_fetch() {
        let mut set = set_of(1, 1);
        set.set_checked(0, LogId(0), Baseline::LastStable(0), 1);
        set.wait_for(7, 100);
        assert_eq!(set.mark_changed(0, commit(1_000)), None);
        assert_eq!(set.mark_changed(0, LogChange::Commit { appended_bytes: 1_001, last_stable: 5 }), Some(7));
    }

    #[test]
    fn a_change_during_an_attempt_is_not_lost() {
        let mut set = set_of(1, 2);
        set.begin_attempt(0, 1);
        set.mark_changed(1, commit(10));
        set.end_attempt([0, 1].map(|index| (index, Offsets::default())).into_iter());
        assert_eq!(attempt(&mut set, 1), [1]);
    }

    #[test]
    fn a_fetch_wakes_when_its_bytes_have_arrived_or_a_log_has_changed_otherwise() {
        let mut set = set_of(1, 2);
        attempt(&mut set, 1);
        set.wait_for(7, 100);
        assert_eq!([set.mark_changed(0, commit(60)), set.mark_changed(0, commit(90))], [None, None]);
        assert_eq!(set.mark_changed(1, commit(10)), Some(7));

        attempt(&mut set, 1);
        set.wait_for(8, 100);
        assert_eq!(set.mark_changed(0, LogChange::Other), Some(8));
    }
}
