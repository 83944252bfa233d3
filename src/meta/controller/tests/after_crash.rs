//! Elections among replicas that have all crashed compare their logs (rule 12).

use super::check;
use super::script_runner::ScriptRunner;
use expect_test::expect;

/// All three brokers lose power, and a new controller takes over.
fn after_power_cut(min_isr: u32) -> String {
    format!(
        "register 1 dir=1; register 2 dir=2; register 3 dir=3; beat 1; beat 2; beat 3; \
         create t 1,2,3 min.insync.replicas={min_isr}; new-controller; wait 0"
    )
}

/// Registers a broker after its crash, and sends its first heartbeat.
fn returns(id: u32, end: &str) -> String {
    format!("register {id} dir={id}; beat {id} end={end}")
}

/// The partition's last leader, or `None`, and whether any election was unclean.
fn leader(steps: &[&str]) -> (Option<i32>, bool) {
    let runner = ScriptRunner::default();
    let transcript = runner.run_script(&steps.join("; "));
    let of_line = |line: &str| line.strip_prefix("t-0: leader ")?.split(',').next()?.parse::<i32>().ok();
    (transcript.lines().rev().find_map(of_line).filter(|id| *id >= 0), transcript.contains("unclean election"))
}

#[test]
fn the_longest_log_leads_in_every_order_of_return() {
    for min_isr in [1, 2] {
        for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
            for short in 1..=3 {
                let back = order.map(|id| returns(id, if id == short { "0:5" } else { "0:9" })).join("; ");
                let (elected, is_unclean) = leader(&[&after_power_cut(min_isr), &back]);
                assert!(elected.is_some_and(|id| id != short as i32) && !is_unclean, "{min_isr} {back}: {elected:?}");
            }
        }
    }
}

#[test]
fn a_replica_that_stays_down_is_awaited_only_for_a_while() {
    let two = format!("{}; {}; {}; refuses 3; wait 0", after_power_cut(2), returns(1, "0:5"), returns(2, "0:9"));
    assert_eq!(leader(&[&two, "wait 4000; beat 1 end=0:5; beat 2 end=0:9"]), (None, false));
    assert_eq!(leader(&[&two, "wait 4600; beat 1 end=0:5; beat 2 end=0:9"]), (Some(2), false));
}

#[test]
fn a_lone_replica_leads_only_if_it_could_commit_alone_or_an_operator_asks() {
    let alone = format!("{}; refuses 2; refuses 3; wait 0; wait 4600; beat 1 end=0:5", returns(1, "0:5"));
    assert_eq!(leader(&[&after_power_cut(1), &alone]), (Some(1), false));
    assert_eq!(leader(&[&after_power_cut(2), &alone]), (None, false));
    assert_eq!(leader(&[&after_power_cut(2), &alone, "elect unclean t-0"]), (Some(1), true));
}

#[test]
fn the_log_names_the_brokers_that_an_election_waits_for_once() {
    let alone = format!("{}; refuses 2; refuses 3; wait 0", returns(1, "0:5"));
    let beats = ["wait 4600; beat 1 end=0:5"; 4].join("; ");
    let transcript = ScriptRunner::default().run_script(&[after_power_cut(2), alone, beats].join("; "));
    assert_eq!(
        transcript.matches("t-0 has no leader, and waits for a complete replica on broker 2 or 3").count(),
        1,
        "{transcript}"
    );
}

/// A follower that has not read the change would report unsynced records as synced.
#[test]
fn a_switch_to_disk_mode_starts_a_new_leader_epoch() {
    let epochs_after = |from: u32| {
        let script = format!(
            "register 1; beat 1; register 2; beat 2; create t 1,2 flush.messages={from}; config t flush.messages=1; show t-0"
        );
        let transcript = ScriptRunner::default().run_script(&script);
        transcript.split_once("t-0 leader 1 in ").expect("the partition").1[..3].to_owned()
    };
    assert_eq!([10, 1].map(epochs_after), ["1/1", "0/0"]);
}

/// A leader that has not read the change would take such reports for the syncs that spare its own.
#[test]
fn a_switch_from_disk_mode_starts_a_new_leader_epoch_under_a_commit_set() {
    let transcript = ScriptRunner::default().run_script(
        "brokers 1 2 3; create t 1,2,3 flush.messages=1; commit-set 1,2,3; config t flush.messages=10; show t-0",
    );
    assert!(transcript.contains("t-0 leader 1 in 1/1"), "{transcript}");
}

/// The broker may only lack a mount, and its log may be the longest that is left.
#[test]
fn a_recreated_member_stays_in_the_commit_set_until_its_leader_is_known_to_live() {
    let is_refused = |heartbeat: &str| {
        let script = format!(
            "register 1 dir=1; register 2 dir=2; register 3 dir=3; beat 1; beat 2; beat 3; \
             create t 1,2,3 min.insync.replicas=2; commit-set 1,2,3; refuses 2; wait 100; register 2 dir=4 sets; beat 2; \
             wait 100; {heartbeat}; place t-0 on=2 dir=4"
        );
        ScriptRunner::default().run_script(&script).contains("LEADER_NOT_AVAILABLE")
    };
    assert_eq!(["beat 3", "beat 1"].map(is_refused), [true, false]);
}

#[test]
fn a_replica_that_has_not_crashed_leads_at_once() {
    assert_eq!(leader(&[&after_power_cut(2), &returns(1, "0:9"), "refuses 2; beat 3; wait 0"]), (Some(3), false));
}

#[test]
fn a_new_controller_waits_for_the_reports_too() {
    let first = format!("{}; {}; {}", after_power_cut(2), returns(1, "0:5"), returns(2, "0:9"));
    let next = "register 3 dir=3; new-controller; wait 0; beat 3 end=0:9; beat 2 end=0:9";
    assert_eq!(leader(&[&first, next]), (None, false));
    assert_eq!(leader(&[&first, next, "beat 1 end=0:5"]), (Some(2), false));
}

#[test]
fn an_empty_member_yields_to_a_former_one_once_no_member_is_missing() {
    let back = format!("{}; refuses 2; beat 3 end=0:9; wait 0; wait 4600; beat 3 end=0:9", returns(1, "-1:0"));
    let cut = after_power_cut(2).replace("new-controller", "propose t-0 1,2; new-controller");
    assert_eq!(leader(&[&cut, &back, "beat 1 end=-1:0"]), (None, false));
    assert_eq!(leader(&[&cut, &back, &returns(2, "0:12")]), (Some(2), false));
    assert_eq!(leader(&[&cut, &back, &returns(2, "-1:0")]), (Some(3), false));
}

#[test]
fn a_crashed_leader_keeps_the_records_that_the_elr_lacks() {
    let alone = "register 1 dir=1; register 2 dir=2; beat 1; beat 2; create t 1,2 min.insync.replicas=2; \
                 refuses 2; wait 0; refuses 1; wait 0";
    let steps = [alone, &returns(1, "0:80"), "register 2 dir=2 clean; beat 2"];
    assert_eq!(leader(&steps), (None, false));
    assert_eq!(leader(&[&steps.join("; "), "beat 2 end=0:50"]), (Some(1), false));
}

#[test]
fn the_first_replica_back_after_a_full_crash_may_lead() {
    // Broker 1 never returns. The others have all records and must not wait for it.
    check(
        "register 1 dir=1; beat 1; register 2 dir=2; beat 2; register 3 dir=3; beat 3; \
         create t 1,2,3 min.insync.replicas=1 flush.messages=1; new-controller; register 2 dir=2; beat 2; register 3 dir=3; \
         beat 3; wait 8999; beat 2; beat 3; wait 1; show t-0",
        expect![[r#"
            > register 1 dir=1
            broker 1 under epoch 1
            > beat 1
            broker 1 is unfenced
            > register 2 dir=2
            broker 2 under epoch 2
            > beat 2
            broker 2 is unfenced
            > register 3 dir=3
            broker 3 under epoch 3
            > beat 3
            broker 3 is unfenced
            > create t 1,2,3 min.insync.replicas=1 flush.messages=1
            topic t
            config t flush.messages=1
            config t min.insync.replicas=1
            t-0: leader 1, replicas [1, 2, 3], isr [1, 2, 3]
            > new-controller
            > register 2 dir=2
            broker 2 under epoch 4
            > beat 2
            broker 2 is unfenced
            > register 3 dir=3
            broker 3 under epoch 5
            t-0: isr [1, 2]
            > beat 3
            broker 3 is unfenced
            > wait 8999
            > beat 2
            > beat 3
            > wait 1
            broker 1 is fenced
            t-0: leader 2, isr [2]
            Warn: fencing an unresponsive broker broker=1 reason="no heartbeat for 9000 ms"
            > show t-0
              t-0 leader 2 in 1/2, replicas [1, 2, 3], isr [2]
        "#]],
    );
}
