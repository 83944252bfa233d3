//! Epochs, reconciliation, timeouts, static members, statuses and reloads.

use super::*;
use crate::streams::wire::{Endpoint, KeyValue, TaskOffset};

#[test]
fn an_active_task_waits_until_its_owner_has_released_it() {
    let mut c = Coordinator::revoking();
    c.check(heartbeat("a", 2, None), 2, None);
    c.check(heartbeat("b", 3, Some("")), 3, None);
    assert_eq!(c.describe().state, "Reconciling");
    assert_eq!(c.shard.streams_group("g").unwrap().task_counts(), [("active", 1), ("standby", 0), ("pending", 1)]);
    c.check(heartbeat("a", 2, Some("A0")), 3, None);
    c.check(heartbeat("b", 3, None), 3, Some("A1"));
    assert_eq!(c.describe().state, "Stable");
    let records = c.log.len();
    c.check(heartbeat("b", 3, Some("A1")), 3, None);
    assert_eq!(c.log.len(), records);
}

#[test]
fn tasks_are_sent_again_after_a_lost_response() {
    let mut c = Coordinator::revoking();
    c.check(heartbeat("a", 2, Some("A0 A1")), 2, Some("A0"));
    c.check(heartbeat("a", 2, Some("A0")), 3, None);
    c.check(heartbeat("a", 2, Some("A0")), 3, Some("A0"));
    c.check(heartbeat("b", 3, None), 3, Some("A1"));
    c.restart();
    c.check(heartbeat("b", 3, Some("")), 3, Some("A1"));
}

#[test]
fn a_fenced_member_can_rejoin() {
    let mut c = Coordinator::revoking();
    c.check(heartbeat("a", 2, Some("A0")), 3, None);
    for (epoch, owned) in [(4, Some("")), (1, Some("")), (2, None), (2, Some("A0 A1"))] {
        assert_eq!(c.error(heartbeat("a", epoch, owned)), ErrorCode::FencedMemberEpoch);
    }
    c.check(join("a"), 3, Some("A0"));
}

#[test]
fn unknown_and_surplus_members_and_unknown_tasks_are_refused() {
    assert_eq!(Coordinator::new().error(heartbeat("a", 1, None)), ErrorCode::GroupIdNotFound);
    let mut c = Coordinator::revoking();
    assert_eq!(c.error(heartbeat("c", 3, None)), ErrorCode::UnknownMemberId);
    assert_eq!(c.error(heartbeat("b", 3, Some("A2"))), ErrorCode::InvalidRequest);
    let tags = vec![KeyValue { key: "k".repeat(30_000).into(), value: "".into() }; 40];
    assert_eq!(c.error(Heartbeat { client_tags: Some(tags), ..join("c") }), ErrorCode::InvalidRequest);
    c.settings.max_size = 2;
    assert_eq!(c.error(join("c")), ErrorCode::GroupMaxSizeReached);
    c.check(join("b"), 3, Some(""));
}

#[test]
fn a_task_changes_its_role_on_a_member_in_one_step() {
    let mut c = Coordinator::new();
    c.settings.num_standby_replicas = 1;
    c.check(join("a"), 2, Some("A0 A1"));
    c.check(join("b"), 3, Some("S0"));
    c.check(heartbeat("a", 2, None), 2, Some("A0 S1"));
    c.check(heartbeat("a", 2, Some("A0 S1")), 3, None);
    c.check(heartbeat("b", 3, None), 3, Some("A1 S0"));
    c.check(heartbeat("a", -1, None), -1, None);
    c.check(heartbeat("b", 3, None), 4, Some("A0 A1"));
}

#[test]
fn a_standby_waits_for_another_thread_of_its_process() {
    let mut c = Coordinator::new();
    c.settings.num_standby_replicas = 1;
    c.check(join("a"), 2, Some("A0 A1"));
    c.check(join("b"), 3, Some("S0"));
    c.check(Heartbeat { process_id: Some("a".into()), ..join("c") }, 4, Some(""));
    assert_eq!(c.describe().members[2].target, tasks("S1"));
    c.check(heartbeat("a", 2, None), 2, Some("A0"));
    c.check(heartbeat("c", 4, None), 4, None);
    c.check(heartbeat("a", 2, Some("A0")), 4, None);
    c.check(heartbeat("c", 4, None), 4, Some("S1"));
}

#[test]
fn a_new_number_of_standbys_starts_an_epoch() {
    let mut c = Coordinator::revoking();
    c.settings.num_standby_replicas = 1;
    c.check(heartbeat("b", 3, None), 4, Some("S0"));
}

#[test]
fn members_that_do_not_revoke_or_heartbeat_are_removed() {
    for restarts in [false, true] {
        let mut c = Coordinator::revoking();
        if restarts {
            c.restart();
        }
        c.wait(Millis::from(REBALANCE_TIMEOUT_MS) - 1);
        c.check(heartbeat("a", 2, None), 2, None);
        c.wait(1);
        c.check(heartbeat("b", 3, None), 4, Some("A0 A1"));
        c.wait(44_999);
        assert_eq!(c.describe().state, "Stable");
        c.wait(1);
        assert_eq!(c.describe().state, "Empty");
    }
}

#[test]
fn assignments_wait_for_the_initial_delay_and_the_interval() {
    let mut c = Coordinator::new();
    c.settings.initial_rebalance_delay_ms = 3_000;
    c.settings.assignment_interval_ms = 1_000;
    assert_eq!(c.statuses(join("a")), [5]);
    c.wait(2_999);
    // The reported state decides who gets which task.
    let offsets = vec![TaskOffset { subtopology_id: "0".into(), partition: 0, offset: 9 }];
    c.check(Heartbeat { task_offsets: Some(offsets.clone()), ..join("b") }, 1, Some(""));
    assert_eq!(c.describe().state, "Assigning");
    c.wait(1);
    c.check(heartbeat("b", 1, None), 3, Some("A0"));
    assert_eq!(c.describe().members[1].task_offsets, offsets);
    assert_eq!(c.statuses(join("c")), [5]);
    c.wait(1_000);
    c.check(heartbeat("c", 3, None), 4, None);
}

#[test]
fn a_static_member_returns_to_its_tasks_without_a_rebalance() {
    let instance =
        |request: Heartbeat| Heartbeat { instance_id: Some("i".into()), process_id: Some("p".into()), ..request };
    let mut c = Coordinator::new();
    c.settings.max_size = 1;
    c.check(instance(join("a")), 2, Some("A0 A1"));
    assert_eq!(c.error(instance(join("b"))), ErrorCode::UnreleasedInstanceId);
    c.check(instance(heartbeat("a", -2, None)), -2, None);
    c.restart();
    c.check(instance(join("b")), 2, Some("A0 A1"));
    c.restart();
    assert_eq!(c.error(instance(heartbeat("a", 2, None))), ErrorCode::FencedInstanceId);
    c.check(instance(heartbeat("b", -2, None)), -2, None);
    c.wait(45_000);
    assert_eq!(c.describe().state, "Empty");
}

#[test]
fn a_shutdown_request_reaches_every_member_until_the_group_is_empty() {
    let mut c = Coordinator::revoking();
    c.send(Heartbeat { shutdown_application: true, ..heartbeat("a", -1, None) });
    assert_eq!(c.statuses(heartbeat("b", 3, None)), [4]);
    c.send(heartbeat("b", -1, None));
    assert!(c.statuses(join("a")).is_empty());
}

#[test]
fn missing_client_tags_are_a_status() {
    let mut c = Coordinator::new();
    c.settings.required_tags = vec!["zone".to_owned()];
    assert_eq!(c.statuses(join("a")), [6]);
    let tags = vec![KeyValue { key: "zone".into(), value: "1".into() }];
    assert!(c.statuses(Heartbeat { client_tags: Some(tags), ..join("b") }).is_empty());
}

#[test]
fn endpoints_are_sent_when_their_epoch_differs() {
    let mut c = Coordinator::new();
    let reply = c.send(Heartbeat { endpoint: Some(Endpoint { host: "h".into(), port: 1 }), ..join("a") });
    let active = &reply.endpoints.as_ref().unwrap()[0].active_partitions[0];
    assert_eq!((&*active.topic, active.partitions.clone()), ("in", vec![0, 1]));
    assert_eq!(c.send(join("b")).endpoints, reply.endpoints);
    let informed = Heartbeat { endpoint_epoch: reply.endpoint_epoch, ..heartbeat("b", 3, None) };
    assert_eq!(c.send(informed.clone()).endpoints, None);
    c.restart();
    assert_eq!(c.send(informed.clone()).endpoints, reply.endpoints);
    c.send(heartbeat("a", -1, None));
    assert_eq!(c.send(informed).endpoints, Some(Vec::new()));
}

#[test]
fn a_compacted_log_loads_in_any_order() {
    for rotation in 0..9 {
        let mut c = Coordinator::revoking();
        let before = c.describe();
        c.log = BTreeMap::from_iter(std::mem::take(&mut c.log)).into_iter().collect();
        assert_eq!(c.log.iter().map(|(key, _)| key[1]).collect::<Vec<u8>>(), [17, 19, 19, 20, 21, 21, 22, 22, 23]);
        c.log.rotate_left(rotation);
        c.restart();
        assert_eq!(c.describe(), before);
        c.check(heartbeat("b", 3, None), 3, None);
        c.check(heartbeat("a", 2, Some("A0")), 3, None);
        c.check(heartbeat("b", 3, None), 3, Some("A1"));
    }
}
