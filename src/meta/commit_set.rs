//! The commit set of a partition: the ISR under which one member need not have synced a committed record.
//!
//! Each of its members has had every committed record, and at most one has not synced it. So a member that has not crashed is
//! complete, and so is the longer log of any two. Only the leader can check that this holds for another set, so only it
//! proposes a change. `tests/sim/model` checks the rules.

use super::backup_state::ClusterKey;
use super::codec::fields::{Text, row};
use super::comparison::ReportedStart;
use super::rows::TableRow;
use super::{Image, MetadataRecord};
use kq_base::types::{Epoch, NodeId, Offset, Partition, TopicId};
use kq_config::CommitRule;
use std::collections::BTreeMap;

/// A broker that registers this keeps commit sets as a leader, and respects them as the controller.
pub(crate) const COMMIT_SETS_FEATURE: &str = "kq.commit.sets";

row! {
    struct CommitDefaults, enum CommitDefaultsField {
        /// The cluster has never promised that every in-sync replica syncs, so that is not its default.
        is_all_but_one: bool => AllButOne("all.but.one"),
        /// Every voter of the quorum supported commit sets when all were last in contact, and the controller's own file does not
        /// rule them out.
        have_voters_support: bool => VotersSupport("voters.support"),
    }
}

row! {
    /// The commit sets of one topic.
    struct CommitSets, enum CommitSetField {
        members: BTreeMap<Partition, Members> => Members("members:"),
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members(Vec<NodeId>);

impl Text for Members {
    const EXPECTED: &'static str = "a list of broker ids";

    fn to_stored(&self) -> String {
        self.0.iter().map(NodeId::to_string).collect::<Vec<_>>().join(",")
    }

    fn from_stored(text: &str) -> Option<Self> {
        text.split(',').map(|id| id.parse().ok()).collect::<Option<_>>().map(Members)
    }
}

/// A leader's request to replace the commit set. It holds until the partition epoch changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitSetChange {
    pub topic: TopicId,
    pub partition: Partition,
    pub partition_epoch: Epoch,
    /// The ISR becomes the set. Otherwise the partition is left without one.
    pub takes_isr: bool,
}

/// Where the log of a replica ends while its partition has no leader. It cannot change in that leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinalEnd {
    pub leader_epoch: Epoch,
    /// The epoch of the last record, and the log end offset.
    pub end: (Epoch, Offset),
    pub start: Option<ReportedStart>,
}

pub type FinalEnds = BTreeMap<(TopicId, Partition), FinalEnd>;

impl Image {
    /// Empty if every member of the ISR has synced all committed records.
    pub fn commit_set(&self, topic: TopicId, partition: Partition) -> &[NodeId] {
        let members = self.tables().commit_sets.get_or_default(&topic).members.get(&partition);
        members.map_or(&[], |members| &members.0)
    }

    /// The partitions whose commit set has this broker.
    pub(crate) fn commit_sets_of(&self, id: NodeId) -> impl Iterator<Item = (TopicId, Partition)> {
        self.tables().commit_sets.iter().flat_map(move |(topic, row)| {
            let own = row.members.iter().filter(move |(_, members)| members.0.contains(&id));
            own.map(|(partition, _)| (*topic, *partition))
        })
    }

    /// The number of partitions that have a commit set.
    pub(crate) fn commit_set_count(&self) -> usize {
        self.tables().commit_sets.iter().map(|(_, row)| row.members.len()).sum()
    }

    pub(crate) fn commit_defaults(&self) -> &CommitDefaults {
        self.tables().commit_defaults.get_or_default(&ClusterKey)
    }

    pub fn supports_commit_sets(&self) -> bool {
        self.commit_defaults().have_voters_support && self.all_brokers_support(COMMIT_SETS_FEATURE)
    }

    /// The rule of a topic for which no setting chooses one.
    pub fn default_commit_rule(&self) -> CommitRule {
        if self.commit_defaults().is_all_but_one { CommitRule::AllButOne } else { CommitRule::All }
    }
}

pub fn commit_set_record(topic: TopicId, partition: Partition, members: &[NodeId]) -> MetadataRecord {
    let members = (!members.is_empty()).then(|| Members(members.to_vec()));
    CommitSets::record(topic, CommitSetField::Members((partition, members)))
}

pub fn default_rule_record(rule: CommitRule) -> MetadataRecord {
    CommitDefaults::record(ClusterKey, CommitDefaultsField::AllButOne(rule == CommitRule::AllButOne))
}

pub(crate) fn voters_support_record(has_support: bool) -> MetadataRecord {
    CommitDefaults::record(ClusterKey, CommitDefaultsField::VotersSupport(has_support))
}
