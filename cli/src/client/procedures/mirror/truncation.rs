//! What it costs to truncate one cluster of a pair, so that it can follow the other.

use crate::admin::groups::{GroupState, list_groups};
use crate::admin::visibility::sees_all_groups;
use crate::connection::Kafka;
use crate::procedures::topics::split_keys::loss_of_more_partitions;
use kq::mirror::failback::{Plan, ReplacedSetting, Side};
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::safety::Safety;
use std::collections::BTreeSet;

/// A running consumer keeps a position beyond the truncation, and would skip the records that take those offsets.
pub fn check_consumers(truncated: &mut Kafka, side: Side) -> Safety {
    let side = side.name();
    truncated.reset_deadline();
    let found = list_groups(truncated, &[GroupState::Stable.to_string()], &[]).and_then(|listed| {
        if listed.is_empty() {
            return sees_all_groups(truncated).map(|()| None);
        }
        let causes =
            listed.iter().map(|listing| format!("group {} has members on the {side}", listing.group)).collect();
        let refusal = Failure::refusal(
            "FAILBACK_REFUSED",
            format!("consumers on the {side} may skip records once it is truncated"),
        );
        let hint = "stop them, and repeat the command once their sessions have ended; --force goes on anyway";
        Ok(Some(Failure { causes, ..refusal }.hint(hint)))
    });
    Safety::of(&format!("consumers are running on the {side}"), found)
}

/// `followed` is the cluster that is not truncated.
pub fn losses(plan: &Plan, followed: &mut Kafka) -> Vec<Loss> {
    let Some(side) = plan.truncated else { return Vec::new() };
    let here = side.name();
    let there = side.other().name();
    let line = |ReplacedSetting { topic, name, old, new }: &ReplacedSetting| {
        format!("{topic}: {name} changes from {old} to {new}")
    };
    let summary =
        format!("the {there}'s settings replace those of the {here}, unless you first set the values on the {there}");
    let settings = Loss::of(LossKind::Settings, summary, plan.replaced_settings.iter().map(line).collect());

    let growing = plan.divergences.iter().filter(|found| found.active.is_none()).map(|found| found.topic.clone());
    let growing = Vec::from_iter(growing.collect::<BTreeSet<String>>());
    let compacts = |it: &&ReplacedSetting| {
        it.name == kq_config::declared!(Topic, "cleanup.policy")
            && !it.old.contains("compact")
            && it.new.contains("compact")
    };
    let compacted = plan.replaced_settings.iter().filter(compacts).map(line).collect();
    let records =
        Loss::of(LossKind::Records, format!("the {here} would keep only the last record of each key"), compacted);
    [settings, records, loss_of_more_partitions(followed, &growing, &[])].into_iter().flatten().collect()
}
