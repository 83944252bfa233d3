//! Cluster upgrade and rollback, under load and with failures.

use crate::Story;
use crate::cluster::{pids, topology};
use crate::load::Load;
use crate::net::address;
use crate::programs::kq_path;
use crate::release::{OWN, next, pack, pack_next};
use crate::stage::{CommandOutput, Stage};
use aws_lc_rs::digest::{SHA256, digest};
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

pub const STORIES: &[Story] = &[
    ("upgrade_load", 3, load),
    ("upgrade_stops", 3, stops),
    ("upgrade_killed", 3, killed),
    ("soak_upgrade_from_0_1", 3, from_first_release),
    ("soak_upgrade_from_0_2", 3, from_second_release),
    ("soak_upgrade_from_0_3", 3, from_third_release),
    ("soak_upgrade_from_0_4", 3, from_fourth_release),
    ("soak_upgrade_from_0_5", 3, from_fifth_release),
    ("soak_upgrade_from_0_6", 3, from_sixth_release),
    ("soak_upgrade_from_0_7", 3, from_seventh_release),
    ("soak_upgrade_from_0_8", 3, from_eighth_release),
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
fn versions(stage: &Stage) -> Vec<String> {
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
    transactions(stage);
}

/// A release without transactions is refused once the cluster has enabled them, even while the cluster is stopped.
fn transactions(stage: &Stage) {
    let next = next();
    let upgrade = ["cluster", "upgrade", &next, "-y"];
    let rollback = ["cluster", "rollback", &next, "-y"];
    let with = |command: [&str; 4], flag: &str| stage.kq(&[&command[..], &[flag]].concat());
    let local = stage.home.join(format!("kq/releases/{next}"));
    let remote = stage.machines[2].path(&format!("/opt/kq/releases/{next}"));
    // Without the feature's name, kqd looks like one that predates transactions.
    let feature = "transaction.version";
    let other = "transaction.unknown";
    patch_kqd(&local, feature, other);
    with(upgrade, "--dry-run").exits_with(0);

    // Such a build must not overwrite the active release of the same version.
    let active = stage.home.join(format!("kq/releases/{OWN}"));
    patch_kqd(&active, feature, other);
    stage.kq(&["cluster", "upgrade", OWN, "-y"]).exits_with(3).prints("is an older build than the one on kq1");
    patch_kqd(&active, other, feature);

    // The level is recorded, but the state log does not exist yet.
    stage.kq(&["feature", "upgrade", "-C", "prod", "transaction.version=2"]).exits_with(0);
    let before = pids(stage);
    let refusal = format!("release {next} does not support transactions");
    stage.kq(&upgrade).exits_with(3).prints(&refusal).prints("transaction.version is recorded");
    with(rollback, "--dry-run").exits_with(0);
    patch_kqd(&remote, feature, other);
    stage.kq(&rollback).exits_with(3).prints(&refusal);
    assert_eq!(pids(stage), before);
    patch_kqd(&local, other, feature);
    with(upgrade, "--dry-run").exits_with(0);

    // The same check covers share groups and security records.
    patch_kqd(&local, "share.version", "share.unknown");
    stage.kq(&["feature", "upgrade", "-C", "prod", "share.version=1"]).exits_with(0);
    stage.kq(&upgrade).exits_with(3).prints("does not support share groups");
    patch_kqd(&local, "share.unknown", "share.version");
    patch_kqd(&local, "kq.security.records", "kq.security.unknown");
    patch_kqd(&local, "kqd_security_entries", "kqd_security_unknown");
    stage.kq(&upgrade).exits_with(3).prints("does not support ACLs, quotas and SCRAM users");

    stage.write("record", "one\n");
    let produce = ["console-producer", "-C", "prod", "-t", "java", "--file", "record", "--transactional-id", "t"];
    stage.kq(&produce).exits_with(0);
    stage.kq(&["cluster", "stop"]).exits_with(0);
    with(rollback, "--offline").exits_with(3).prints(&refusal).prints("__transaction_state-");
    assert_eq!(pids(stage), [0, 0, 0]);
}

/// The version that the first two releases report.
const RELEASED: &str = "0.1.0";

fn from_first_release(stage: &mut Stage) {
    upgrade_released(stage, "8bd6161", RELEASED);
    let said = stage.kq(&["cluster", "rollback", "-y"]).exits_with(3);
    said.prints(&format!("release {RELEASED} does not support transactions"));
    assert_eq!(versions(stage), [OWN; 3]);
}

/// This release has transactions, although it reports the same version as the first.
fn from_second_release(stage: &mut Stage) {
    upgrade_released(stage, "f8c150d9", RELEASED);
    stage.kq(&["cluster", "rollback", "-y"]).exits_with(0);
    assert_eq!(versions(stage), [RELEASED; 3]);
    let consume = ["console-consumer", "-C", "prod", "-t", "paid", "--from-beginning", "-e"];
    let said = stage.kq(&[&consume[..], &["--isolation-level", "read_committed"]].concat()).exits_with(0);
    assert_eq!(said.stdout, "one\n");
}

/// The hosts get their first revision of the topology from the upgrade.
fn from_third_release(stage: &mut Stage) {
    upgrade_released(stage, "3b140b85", "0.3.0");
    stage.run("cluster pull kq1 --topology pulled.toml").exits_with(0).prints("revision 1,");
}

fn from_fourth_release(stage: &mut Stage) {
    upgrade_released(stage, "1dddd6ac", "0.4.0");
}

fn from_fifth_release(stage: &mut Stage) {
    upgrade_released(stage, "2703051e", "0.5.0");
}

fn from_sixth_release(stage: &mut Stage) {
    upgrade_released(stage, "52c000a6", "0.6.0");
}

/// This release creates a cluster with commit sets. It can read them, so they do not prevent the rollback.
fn from_seventh_release(stage: &mut Stage) {
    upgrade_released(stage, "81c761be", "0.7.0");
    stage.run("topic describe -C prod java").exits_with(0).prints("on disk on all in-sync replicas but one");
}

fn from_eighth_release(stage: &mut Stage) {
    upgrade_released(stage, "8f3909f0", "0.8.0");
}

/// Deploys with the real kq and kqd of a release. Under load, this build then upgrades the cluster, rolls it back,
/// manages the old kqd and upgrades again. Last, it commits a transaction.
fn upgrade_released(stage: &Stage, commit: &str, version: &str) {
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

/// Replaces text in the kqd of an installed release, and updates the manifest so that the release stays intact.
pub fn patch_kqd(release: &Path, from: &str, to: &str) {
    let program = release.join("bin/kqd");
    let manifest = release.join("MANIFEST");
    let script = format!("s/{}/{to}/g", from.replace('.', "\\."));
    assert!(
        Command::new("sed").env("LC_ALL", "C").args(["-i", &script]).arg(&program).status().expect("sed").success()
    );
    let text = fs::read_to_string(&manifest).expect("a manifest");
    let before = text.lines().find_map(|line| line.strip_suffix("  bin/kqd")).expect("kqd's checksum");
    let after = digest(&SHA256, &fs::read(&program).expect("a program"));
    let after = after.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    fs::write(&manifest, text.replace(before, &after)).expect("a manifest");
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
