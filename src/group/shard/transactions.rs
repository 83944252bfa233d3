//! Offset commits in transactions (KIP-447): TxnOffsetCommit, and the markers that end them.

use super::offsets_and_admin::{check_consumer_commit, commit_records};
use super::{Group, Shard, not_a_consumer_group};
use crate::error::ErrorCode;
use crate::group::command::{Commit, Reply, Token, UnstablePartitions};
use crate::group::{Cx, Outcome, Record, Refusal};
use crate::types::{Millis, ProducerId};

/// The first version of TxnOffsetCommit that knows STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (KIP-1319).
const GROUP_ERRORS_FROM: i16 = 6;

impl Shard {
    /// TxnOffsetCommit. The caller must append all records of the outcome as part of the producer's transaction. The
    /// request's retention and version are ignored.
    pub fn commit_transactional(
        &mut self,
        cx: &Cx<'_>,
        token: Token,
        group: &str,
        producer_id: ProducerId,
        commit: Commit,
    ) -> Outcome {
        self.commit_transactional_at_version(cx, token, group, producer_id, Commit { version: 0, ..commit })
    }

    /// Like [`Self::commit_transactional`], with the errors of the request's version.
    pub(crate) fn commit_transactional_at_version(
        &mut self,
        cx: &Cx<'_>,
        token: Token,
        group: &str,
        producer_id: ProducerId,
        commit: Commit,
    ) -> Outcome {
        let cx = &cx.for_group(group);
        let mut out = Outcome::default();
        let reply = match self.check_transactional_commit(group, &commit) {
            Ok(()) => commit_records(cx, group, Commit { retention_ms: -1, ..commit }, &mut out.records),
            Err(refusal) if refusal.code == ErrorCode::StaleMemberEpoch && commit.version < GROUP_ERRORS_FROM => {
                Reply::Refused(Refusal { code: ErrorCode::IllegalGeneration, ..refusal })
            }
            Err(refusal) => Reply::Refused(refusal),
        };
        for record in &out.records {
            self.load_transactional(producer_id, record, cx.written_at);
        }
        out.replies.push((token, reply));
        out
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

    /// Applies a record of a transactional batch. As in Kafka, only offsets wait for the marker.
    pub(in crate::group) fn load_transactional(
        &mut self,
        producer_id: ProducerId,
        record: &Record<'_>,
        written_at: Millis,
    ) {
        let Record::Offset(key, Some(value)) = record else { return self.load(record, written_at) };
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
