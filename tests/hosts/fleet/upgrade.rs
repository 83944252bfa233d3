//! Cluster upgrade and rollback, under load and with failures.

use crate::Story;
use crate::cluster::{pids, topology};
use crate::faults::on;
use crate::load::Load;
use crate::net::address;
use crate::programs::kq_path;
use crate::release::{OWN, next, pack, pack_next};
use crate::stage::{CommandOutput, Stage};
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

pub const STORIES: &[Story] = &[
    ("upgrade_load", 3, load),
    ("upgrade_stops", 3, stops),
    ("upgrade_killed", 3, killed),
    ("soak_upgrade_from_0_1", 3, |stage| upgrade_offline(stage, "8bd6161", "0.1.0")),
    ("soak_upgrade_from_0_2", 3, |stage| upgrade_offline(stage, "f8c150d9", "0.1.0")),
    ("soak_upgrade_from_0_3", 3, |stage| upgrade_offline(stage, "3b140b85", "0.3.0")),
    ("soak_upgrade_from_0_4", 3, |stage| upgrade_offline(stage, "1dddd6ac", "0.4.0")),
    ("soak_upgrade_from_0_5", 3, |stage| upgrade_offline(stage, "2703051e", "0.5.0")),
    ("soak_upgrade_from_0_6", 3, |stage| upgrade_offline(stage, "52c000a6", "0.6.0")),
    ("soak_upgrade_from_0_7", 3, |stage| upgrade_offline(stage, "81c761be", "0.7.0")),
    ("soak_upgrade_from_0_8", 3, from_last_release),
];

/// Installs two releases locally and starts a cluster with the first.
fn running(stage: &Stage) {
    pack(stage);
    pack_next(stage);
    stage.kq(&["install", OWN, "--mirror", "repo"]).exits_with(0);
    stage.kq(&["install", &next(), "--mirror", "repo"]).exits_with(0);
    topology(stage);
    stage.kq(&["cluster", "deploy", OWN, "--start"]).exits_with(0);
}

/// Returns the version that the running broker reports on each host.
pub fn versions(stage: &Stage) -> Vec<String> {
    let said = stage.kq(&["ps", "-o", "tsv"]).exits_with(0);
    said.stdout.lines().map(|line| line.split('\t').nth(2).unwrap_or_default().to_owned()).collect()
}

/// Upgrades and rolls back under load, without producer errors.
fn load(stage: &mut Stage) {
    running(stage);
    let bootstrap: Vec<String> = (1..=3).map(|id| format!("{}:9092", address(id))).collect();
    let loads = Load::start(stage, &bootstrap.join(","));
    let next = next();
    stage.kq(&["cluster", "upgrade", &next]).exits_with(2).prints("add -y");
    stage.kq(&["cluster", "upgrade", &next, "--dry-run"]).exits_with(0).prints(&format!("from {OWN} to {next}"));
    assert_eq!(versions(stage), [OWN, OWN, OWN]);
    let said = stage.kq(&["cluster", "upgrade", &next, "--canary", "3", "-y"]).exits_with(0);
    println!("{}  upgrade: {:?}", said.stderr, said.took);
    assert_eq!(versions(stage), [next.as_str(), &next, &next]);
    stage.kq(&["cluster", "upgrade", &next]).exits_with(0).prints("already running this release");
    let said = stage.kq(&["cluster", "rollback", "-y"]).exits_with(0);
    println!("{}  rollback: {:?}", said.stderr, said.took);
    assert_eq!(versions(stage), [OWN, OWN, OWN]);
    stage.kq(&["cluster", "rollback"]).exits_with(1).prints("no older release is installed on all hosts");
    loads.into_iter().for_each(|load| load.check(stage));
    refuses_old_releases(stage);
}

/// This build stands in for release 0.7.0, because kq knows a release by the name of its directory.
fn refuses_old_releases(stage: &Stage) {
    let on_all = |script: &str| stage.machines.iter().for_each(|machine| on(stage, &machine.name, script));
    on_all(&format!("cp -a /opt/kq/releases/{OWN} /opt/kq/releases/0.7.0"));
    stage.run("cluster rollback -y").exits_with(3).prints("cannot go back to release 0.7.0");

    stage.run("cluster stop").exits_with(0);
    on_all("ln -sfn releases/0.7.0 /opt/kq/current");
    stage.run("cluster start").exits_with(0);
    let before = pids(stage);
    let upgrade = format!("cluster upgrade {OWN} -y");
    stage.run(&upgrade).exits_with(3).prints("upgrade to 0.8.0 first").prints("--offline");
    on_all(&format!("ln -sfn releases/{OWN} /opt/kq/current"));
    stage.run("cluster restart --rolling").exits_with(3).prints("upgrade to 0.8.0 first");
    assert_eq!(pids(stage), before);
    stage.run(&format!("{upgrade} --offline")).exits_with(0);
    assert!(pids(stage).iter().zip(before).all(|(now, before)| *now != before));
}

/// Deploys with the real kq and kqd of a release.
fn deploy_released(stage: &Stage, commit: &str, version: &str) {
    let cache = std::env::var("KQ_CACHE").expect("KQ_CACHE is not set: use tests/run soak fleet, which sets it");
    let kq = format!("{cache}/release-{commit}/kq");
    assert!(Path::new(&kq).exists(), "{kq} is missing: use tests/run soak fleet, which builds it");
    let released = |args: &[&str]| CommandOutput::run(stage.command(&kq).args(args)).exits_with(0);
    released(&["cluster", "init", "--name", "prod", "--hosts", "kq1,kq2,kq3"]);
    let mut text = fs::read_to_string(stage.home.join("cluster.toml")).expect("the generated topology");
    for machine in &stage.machines {
        let host = format!("host = \"{}\"\n", machine.name);
        text = text.replace(&host, &format!("{host}address = \"{}\"\n", address(machine.id)));
    }
    stage.write("cluster.toml", &text);
    released(&["cluster", "deploy", "--start"]);
    assert_eq!(versions(stage), [version; 3]);

    pack(stage);
    stage.kq(&["install", OWN, "--mirror", "repo", "--use"]).exits_with(0);
}

/// A cluster of an earlier release is upgraded with downtime, and cannot go back.
fn upgrade_offline(stage: &Stage, commit: &str, version: &str) {
    deploy_released(stage, commit, version);
    stage.write("record", "one\n");
    let client = format!("-b {}:9092", address(1));
    stage.run(&format!("topic create paid --wait {client}")).exits_with(0);
    stage.run(&format!("produce paid --file record {client}")).exits_with(0);

    stage.run(&format!("cluster upgrade {OWN} -y")).exits_with(3).prints("--offline");
    stage.run(&format!("cluster upgrade {OWN} -y --offline")).exits_with(0);
    stage.run("cluster rollback -y").exits_with(3).prints("cannot go back");
    assert_eq!(versions(stage), [OWN; 3]);
    let said = stage.run(&format!("console-consumer -t paid --from-beginning -e {client}")).exits_with(0);
    assert_eq!(said.stdout, "one\n");
}

/// Under load, this build upgrades a cluster of the last release, rolls it back, manages the old kqd and upgrades again.
/// Last, it commits a transaction.
fn from_last_release(stage: &mut Stage) {
    let version = "0.8.0";
    deploy_released(stage, "8f3909f0", version);
    let bootstrap: Vec<String> = (1..=3).map(|id| format!("{}:9092", address(id))).collect();
    let loads = Load::start(stage, &bootstrap.join(","));
    let upgrade = || {
        stage.kq(&["cluster", "upgrade", OWN, "-y"]).exits_with(0).prints(&format!("from {version} to {OWN}"));
        assert_eq!(versions(stage), [OWN; 3]);
    };
    upgrade();
    stage.kq(&["cluster", "rollback", "-y"]).exits_with(0);
    stage.kq(&["cluster", "apply"]).exits_with(0);
    assert_eq!(versions(stage), [version; 3]);
    upgrade();
    stage.kq(&["cluster", "apply"]).exits_with(0);
    stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy");
    loads.into_iter().for_each(|load| load.check(stage));

    stage.kq(&["topic", "create", "-C", "prod", "paid", "--wait"]).exits_with(0);
    stage.write("record", "one\n");
    stage
        .kq(&["console-producer", "-C", "prod", "-t", "paid", "--file", "record", "--transactional-id", "t"])
        .exits_with(0);
}

/// The upgrade stops at the first host that does not come back.
fn stops(stage: &mut Stage) {
    running(stage);
    let before = pids(stage);
    let next = next();
    // Damage meta.properties, so that kqd fails at startup.
    let owner = stage.machines[1].path("/var/lib/kq/meta.properties");
    let sound = fs::read_to_string(&owner).expect("meta.properties");
    fs::write(&owner, sound.replace("version=1", "version=9")).expect("change the version");
    let upgrade = ["cluster", "upgrade", &next, "--canary", "2", "-y"];
    let said = stage.kq(&upgrade).exits_with(5).prints("kqd exited during startup").prints("server.log ends with");
    println!("{}", said.stderr);
    let after = pids(stage);
    assert_eq!([after[0], after[1], after[2]], [before[0], 0, before[2]]);
    // The rollback does not touch the other hosts.
    fs::write(&owner, &sound).expect("restore the version");
    stage.kq(&["cluster", "rollback", "-y"]).exits_with(0);
    assert_eq!(versions(stage), [OWN, OWN, OWN]);
    assert_eq!([pids(stage)[0], pids(stage)[2]], [before[0], before[2]]);
    // The journal records the target version, so that a resumed rollback does not go back a further release.
    let runs = stage.kq(&["audit", "-o", "json"]).exits_with(0);
    let runs: serde_json::Value = serde_json::from_str(&runs.stdout).expect("JSON");
    let last = runs["data"].as_array().and_then(|runs| runs.last()).expect("a run");
    assert_eq!(last["command"], serde_json::json!(["cluster", "rollback", "-y", OWN]));
    // A damaged release is detected before any broker is stopped.
    let program = stage.machines[2].path(&format!("/opt/kq/releases/{next}/bin/kqd"));
    fs::write(program, "cut").expect("damage");
    let before = pids(stage);
    stage.kq(&["cluster", "rollback", &next, "-y"]).exits_with(3).prints("is damaged");
    assert_eq!(pids(stage), before);
    // The upgrade copies the release again.
    stage.kq(&upgrade).exits_with(0);
    assert_eq!(versions(stage), [next.as_str(), &next, &next]);
    hooks(stage);
    stage.kq(&["cluster", "rollback", OWN, "--offline", "-y"]).exits_with(0).prints("all hosts at once, with downtime");
    assert_eq!(versions(stage), [OWN, OWN, OWN]);
}

/// Hooks run for each host in turn, and a failing pre-hook prevents the restart.
fn hooks(stage: &Stage) {
    let hook = |name: &str, then: &str| {
        stage.write(name, &format!("#!/bin/sh\necho \"{name} $KQ_HOST $KQ_NODE $KQ_CLUSTER_NAME\" >>told\n{then}\n"));
        fs::set_permissions(stage.home.join(name), Permissions::from_mode(0o755)).expect("a program");
    };
    hook("before", "");
    hook("after", "");
    hook("never", "echo 'not on a Friday' >&2; exit 3");
    let restart = ["cluster", "restart", "--rolling", "-N", "kq1", "--post-hook", "after", "--pre-hook"];
    stage.kq(&[&restart[..], &["before"]].concat()).exits_with(0);
    let before = pids(stage);
    stage.kq(&[&restart[..], &["never"]].concat()).exits_with(5).prints("not on a Friday");
    stage.kq(&[&restart[..], &["nowhere"]].concat()).exits_with(1).prints("cannot run nowhere");
    assert_eq!(pids(stage), before);
    let hook_output = fs::read_to_string(stage.home.join("told")).expect("the hooks' output");
    assert_eq!(hook_output, "before kq1 1 prod\nafter kq1 1 prod\nnever kq1 1 prod\n");
    // `kq resume` reruns a failed post-hook without another restart.
    hook("moody", "[ -e calm ] || { touch calm; exit 1; }");
    let restart = ["cluster", "restart", "--rolling", "-N", "kq1", "--post-hook", "moody"];
    stage.kq(&restart).exits_with(5).prints("moody failed");
    let before = pids(stage);
    stage.kq(&["resume"]).exits_with(0);
    assert_eq!(pids(stage), before);
    let hook_output = fs::read_to_string(stage.home.join("told")).expect("the hooks' output");
    assert!(hook_output.ends_with("moody kq1 1 prod\nmoody kq1 1 prod\n"), "{hook_output}");
}

/// Runs kq and kills it after `lines` progress lines. Returns the last of them, or `None` if kq finished earlier.
fn killed_after(stage: &Stage, lines: usize, args: &[&str]) -> Option<String> {
    let mut kq = stage.command(kq_path());
    let mut kq = kq.args(args).stderr(Stdio::piped()).spawn().expect("kq");
    let said = BufReader::new(kq.stderr.take().expect("stderr is piped")).lines().map_while(Result::ok);
    let said: Vec<String> = said.filter(|line| line.starts_with(['+', ' '])).take(lines).collect();
    kq.kill().expect("kill the process");
    kq.wait().expect("the process exits");
    said.into_iter().nth(lines - 1)
}

/// Kills kq at later and later progress lines, half of the time during a resumed run. The final state must always be
/// that of an uninterrupted upgrade.
fn killed(stage: &mut Stage) {
    running(stage);
    let releases = [next(), OWN.to_owned()];
    for (number, lines) in (1..).step_by(2).enumerate() {
        let wanted = &releases[number % 2];
        let Some(first) = killed_after(stage, lines, &["cluster", "upgrade", wanted, "-y"]) else { return };
        if let Some(second) = killed_after(stage, lines + 1, &["resume"]) {
            let resumed = stage.kq(&["resume"]);
            // The run may have completed just before the kill.
            let resumed = match resumed.code {
                2 => resumed.prints("the last run is already complete"),
                _ => resumed.exits_with(0),
            };
            println!("  killed after `{}` and `{}`, resumed in {:?}", first.trim(), second.trim(), resumed.took);
        }
        assert_eq!(versions(stage), [wanted.as_str(), wanted, wanted]);
        stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy");
    }
}
