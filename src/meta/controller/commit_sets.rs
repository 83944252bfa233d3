//! Applies the changes of [commit sets](crate::commit_set) that leaders propose, and keeps the sets away from nodes
//! that would ignore them.

use super::ControllerContext;
use super::command::{ConfigChange, Refusal};
use super::elect::PartitionChangeBuilder;
use super::replication_policy::{ReplicationPolicy, has_own_unclean_elections};
use super::voter_support::VoterSupport;
use crate::MetadataRecord;
use crate::commit_set::{COMMIT_SETS_FEATURE, CommitSetChange, FinalEnds, voters_support_record};
use kq_base::types::{ErrorCode, NodeId};
use kq_config::CommitRule;

fn supports_commit_sets(features: &[(String, i16, i16)]) -> bool {
    features.iter().any(|(name, ..)| name == COMMIT_SETS_FEATURE)
}

/// Handles the changes of commit sets and the final log ends that arrive with a heartbeat.
pub(super) fn on_commit_sets(
    cx: &mut ControllerContext,
    id: NodeId,
    epoch: i64,
    changes: Vec<CommitSetChange>,
    ends: FinalEnds,
) {
    if cx.check_broker_epoch(id, epoch).is_err() {
        return;
    }
    cx.keep_final_ends(id, ends);
    // Leaders propose sets only while this is recorded, and withdraw theirs otherwise.
    let have_voters_support =
        voter_without_commit_sets(cx).is_none() && cx.settings().cluster.is_cluster() && !has_own_unclean_elections(cx);
    if have_voters_support != cx.image().commit_defaults().have_voters_support {
        cx.apply(vec![voters_support_record(have_voters_support)]);
    }

    let is_supported = !changes.is_empty() && cx.image().supports_commit_sets();
    for change in changes {
        let records = decide_commit_set(cx, id, change, is_supported);
        cx.apply(records);
    }
}

/// A change always bumps the partition epoch, so the leader knows that any duplicate of it is stale.
fn decide_commit_set(
    cx: &mut ControllerContext,
    id: NodeId,
    wanted: CommitSetChange,
    is_supported: bool,
) -> Vec<MetadataRecord> {
    let CommitSetChange { topic, partition: index, partition_epoch, takes_isr } = wanted;
    let current =
        cx.image().partition(topic, index).filter(|it| (it.leader, it.partition_epoch) == (id, partition_epoch));
    let Some((known, partition)) = cx.image().topic_by_id(topic).zip(current) else { return Vec::new() };
    let members = if takes_isr && is_supported { partition.isr.clone() } else { Vec::new() };

    let name = known.name.clone();
    let policy = ReplicationPolicy::of(cx, &name);
    let mut change = PartitionChangeBuilder::new(cx.image(), (topic, index), partition, &policy);
    change.replace_commit_set(members);
    let built = change.build(&|id, directory| cx.may_serve(id, directory));
    built.map(|built| cx.accept_change(&name, built)).unwrap_or_default()
}

/// A voter that is down counts as it did when all were last in contact.
fn voter_without_commit_sets(cx: &ControllerContext) -> Option<NodeId> {
    match cx.voter_support().commit_sets {
        VoterSupport::Complete => None,
        VoterSupport::Unknown(id) => (!cx.image().commit_defaults().have_voters_support).then_some(id),
        VoterSupport::Lacking(id) => Some(id),
    }
}

fn node_without_commit_sets(cx: &ControllerContext) -> Option<NodeId> {
    let broker = cx.image().brokers().find(|broker| !supports_commit_sets(&broker.features));
    broker.map(|broker| broker.id).or(voter_without_commit_sets(cx))
}

/// Refuses to choose a rule that could not apply. It can always be switched off.
pub(super) fn check_commit_rule_change(cx: &ControllerContext, changes: &[ConfigChange]) -> Option<Refusal> {
    let (name, _) = changes.iter().flat_map(|change| &change.values).find(|(name, value)| {
        CommitRule::SETTINGS.contains(&name.as_str())
            && value.as_deref().and_then(CommitRule::parse) == Some(CommitRule::AllButOne)
    })?;
    let message = format!(
        "{name}=all-but-one needs release 0.7.0 or later on every node, which node {} has not shown. Upgrade, start or \
         remove it first.",
        node_without_commit_sets(cx)?
    );
    Some(Refusal::new(ErrorCode::InvalidConfig, message))
}
