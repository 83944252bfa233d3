//! Offset commits in transactions (KIP-447): TxnOffsetCommit, and the markers that end them.

use super::offsets_and_admin::{check_consumer_commit, commit_records};
use super::{Group, Shard, not_a_consumer_group};
use crate::command::{Commit, UnstablePartitions};
use crate::record::{OffsetCommitKey, OffsetCommitValue};
use crate::{Cx, GroupOutcome, GroupRecord, GroupReply, Refusal};
use kq_base::types::{ErrorCode, ProducerId};

/// The first version of TxnOffsetCommit that knows STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (KIP-1319).
const GROUP_ERRORS_FROM: i16 = 6;

impl Shard {
    /// TxnOffsetCommit, with the errors of the request's version. Applies the records, and adds them to `all`.
    pub(super) fn commit_pending(
        &mut self,
        cx: &Cx<'_>,
        group: &str,
        producer_id: ProducerId,
        commit: Commit,
        all: &mut GroupOutcome,
    ) -> GroupReply {
        let mut records = Vec::new();
        let reply = match self.check_transactional_commit(group, &commit) {
            Ok(()) => commit_records(cx, group, Commit { retention_ms: -1, ..commit }, &mut records),
            Err(refusal) if refusal.code == ErrorCode::StaleMemberEpoch && commit.version < GROUP_ERRORS_FROM => {
                GroupReply::Refused(Refusal { code: ErrorCode::IllegalGeneration, ..refusal })
            }
            Err(refusal) => GroupReply::Refused(refusal),
        };
        for record in &records {
            let GroupRecord::Offset(key, Some(value)) = record else { unreachable!("a commit writes only offsets") };
            self.apply_pending_offset(producer_id, key, value);
        }
        all.records.extend(records);
        reply
    }

    /// Applies a transaction marker: the producer's pending offsets take effect, or are dropped.
    pub fn end_transaction(&mut self, producer_id: ProducerId, commit: bool) {
        self.offsets.end_transaction(producer_id, commit);
    }

    /// The partitions for which a group has offsets in an open transaction.
    pub fn unstable_partitions(&self, group: &str) -> UnstablePartitions {
        let mut unstable = UnstablePartitions::new();
        for (topic, partition) in self.offsets.pending().of_group(group) {
            unstable.entry(topic.to_owned()).or_default().insert(partition);
        }
        unstable
    }

    /// Applies an offset that waits for the marker of its transaction.
    pub(crate) fn apply_pending_offset(
        &mut self,
        producer_id: ProducerId,
        key: &OffsetCommitKey<'_>,
        value: &OffsetCommitValue<'_>,
    ) {
        if !self.groups.contains_key(&*key.group) {
            self.classic(&key.group);
        }
        self.offsets.replay_pending(producer_id, key, value);
    }

    /// Checks the member, if the request names one. Producers from before KIP-447 name none.
    fn check_transactional_commit(&self, group: &str, commit: &Commit) -> Result<(), Refusal> {
        match self.groups.get(group) {
            Some(Group::Streams(group)) => group.check_commit(commit, None),
            Some(Group::Classic(group)) => group.check_transactional_commit(&commit.who).map_err(Refusal::from),
            Some(Group::Consumer(group)) => check_consumer_commit(group, commit, None),
            Some(Group::Share(_)) => Err(not_a_consumer_group(group)),
            None if commit.who.generation < 0 => Ok(()),
            None if commit.version >= GROUP_ERRORS_FROM => Err(ErrorCode::GroupIdNotFound.into()),
            None => Err(ErrorCode::IllegalGeneration.into()),
        }
    }
}
