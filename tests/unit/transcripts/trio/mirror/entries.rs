//! Quotas as an example of the entries that follow a source, and that are merged with it after a failover.

use super::pair::{Network, Pair, SYNC_MS};
use super::requests::connect;
use crate::trio::world::{World, call};
use kq::api::alter_client_quotas::{AlterClientQuotas, AlterClientQuotasRequest, EntityData, EntryData, OpData};
use kq::api::alter_mirror::MirrorAction;
use kq::api::describe_client_quotas::{DescribeClientQuotas, DescribeClientQuotasRequest};
use kq_base::types::ErrorCode;

/// A rate of 0 deletes the user's quota.
fn set(world: &mut World, rates: &[(&'static str, i32)]) {
    let entries = rates.iter().map(|&(user, rate)| EntryData {
        entity: vec![EntityData { entity_type: "user".into(), entity_name: Some(user.into()) }],
        ops: vec![OpData { key: "producer_byte_rate".into(), value: rate.into(), remove: rate == 0 }],
    });
    let request = AlterClientQuotasRequest { entries: entries.collect(), validate_only: false };
    let conn = connect(world);
    assert!(call::<AlterClientQuotas>(world, conn, 1, &request).entries.iter().all(|entry| entry.error_code == 0));
}

fn quotas(world: &mut World) -> Vec<String> {
    let conn = connect(world);
    let response = call::<DescribeClientQuotas>(world, conn, 1, &DescribeClientQuotasRequest::default());
    let entries = response.entries.into_iter().flatten();
    entries
        .map(|entry| format!("{}={}", entry.entity[0].entity_name.as_deref().unwrap(), entry.values[0].value))
        .collect()
}

#[test]
fn quotas_follow_unless_they_are_this_clusters_own() {
    let mut pair = Pair::new(&[1]);
    set(&mut pair.source, &[("a", 1), ("b", 1), ("c", 1), ("d", 1)]);
    set(&mut pair.target, &[("a", 7), ("c", 1)]);
    pair.create(&[]);
    pair.run(SYNC_MS);
    set(&mut pair.target, &[("b", 5)]);
    pair.target.power_cycle(&[1]);
    set(&mut pair.source, &[("a", 2), ("b", 2), ("c", 2), ("d", 0)]);
    pair.run(SYNC_MS);
    assert_eq!(quotas(&mut pair.target), ["a=7", "b=5", "c=2"]);

    let warnings = pair.status().warnings;
    let listed: Vec<&str> = warnings.iter().filter_map(|line| Some(line.split_once(" does not follow")?.0)).collect();
    assert_eq!(listed, ["quota producer_byte_rate of user a", "quota producer_byte_rate of user b"]);
}

#[test]
fn unreadable_quotas_are_a_warning() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    pair.rewrite::<DescribeClientQuotas>(|response| response.error_code = ErrorCode::ClusterAuthorizationFailed.code());
    assert!(pair.until(|pair| pair.status().warnings.pop()).contains("quotas"));
    assert!(pair.status().problems.is_empty());
    pair.cut_over(MirrorAction::Promote);
}

#[test]
fn a_merge_waits_for_the_source_and_keeps_the_changes_of_both_sides() {
    let mut pair = Pair::mirroring(&[1], &["a"]);
    set(&mut pair.source, &[("a", 1), ("b", 1), ("c", 1)]);
    pair.run(SYNC_MS);
    pair.network = Network::Refusing;
    pair.cut_over(MirrorAction::Failover);
    set(&mut pair.source, &[("a", 0), ("b", 2), ("c", 2), ("d", 2)]);
    set(&mut pair.target, &[("a", 3), ("b", 0), ("c", 3)]);
    pair.act(MirrorAction::Merge, &[]);
    pair.await_problem("refused");
    pair.network = Network::Up;
    pair.until(|pair| (pair.status().state == "reversed").then_some(()));
    assert_eq!(quotas(&mut pair.target), ["c=3", "d=2"]);
}
