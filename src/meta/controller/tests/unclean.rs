//! Unclean elections choose the replica with the most data (rules 14 and 15).

use super::script_runner::ScriptRunner;

/// Runs the script and returns the leaders that were elected uncleanly, each with the command that led to it.
fn elections(script: &str) -> Vec<String> {
    let mut command = "";
    let mut elected = Vec::new();
    let transcript = ScriptRunner::default().run_script(script);
    for line in transcript.lines() {
        command = line.strip_prefix("> ").unwrap_or(command);
        if let Some((_, rest)) = line.split_once("unclean election: broker ") {
            elected.push(format!("{command} => {}", &rest[..1]));
        }
    }
    elected
}

const UNCLEAN: &str =
    "brokers 1 2 3; create t 1,2,3 min.insync.replicas=1 unclean.leader.election.enable=true; propose t-0 1";

#[test]
fn rule_15_an_election_waits_for_the_log_ends_of_all_live_replicas() {
    let script = format!(
        "{UNCLEAN}; gone 1; wait 500; beat 2 end=-1:0; new-controller; wait 0; beat 2 end=-1:0; beat 3 end=0:9"
    );
    assert_eq!(elections(&script), ["beat 3 end=0:9 => 3"]);
}

#[test]
fn rule_15_the_latest_epoch_wins_unless_its_log_is_empty() {
    for (two, three, leader) in [("1:5", "0:9", 2), ("7:0", "0:9", 3), ("0:8", "0:9", 3), ("0:9", "0:9", 2)] {
        let script = format!("{UNCLEAN}; gone 1; wait 500; beat 2 end={two}; beat 3 end={three}");
        assert_eq!(elections(&script), [format!("beat 3 end={three} => {leader}")]);
    }
}

#[test]
fn rule_15_an_empty_replica_is_not_elected_while_another_broker_is_starting() {
    let down =
        format!("{UNCLEAN}; gone 2; gone 3; wait 500; gone 1; wait 500; register 2; register 3; beat 2 end=-1:0");
    assert_eq!(elections(&format!("{down}; beat 3 end=0:9")), ["beat 3 end=0:9 => 3"]);
    assert_eq!(elections(&format!("{down}; gone 3; beat 2 end=-1:0 again")), ["beat 2 end=-1:0 again => 2"]);
}

#[test]
fn rule_15_a_requested_election_is_refused_until_the_log_ends_are_known() {
    let script = "brokers 1 2 3; create t 1,2,3 min.insync.replicas=1; propose t-0 1; gone 1; wait 500; beat 2 end=-1:0; \
                  elect unclean t-0";
    assert!(ScriptRunner::default().run_script(script).contains("ELIGIBLE_LEADERS_NOT_AVAILABLE"));
    assert_eq!(elections(&format!("{script}; beat 3 end=0:9; elect unclean")), ["elect unclean => 3"]);
}

#[test]
fn rule_14_the_last_leader_yields_to_a_replica_with_more_data() {
    let lost = "brokers 1 2; create t 1,2 min.insync.replicas=1; propose t-0 1";
    let returns = "gone 1; wait 500; register 1; beat 1 end=-1:0";
    assert_eq!(elections(&format!("{lost}; {returns}; beat 2 end=0:9")), ["beat 2 end=0:9 => 2"]);
    let script = format!("{lost}; gone 2; wait 500; {returns}; register 2; beat 2 end=0:9");
    assert_eq!(elections(&script), ["beat 2 end=0:9 => 2"], "an empty last leader waits for a broker that is down");
}
