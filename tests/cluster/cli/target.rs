//! Which cluster a command addresses, and the logins that kq stores for it.

use crate::broker::{kqd, start_kqd};
use crate::transcript::{kq, scratch};
use std::fs;

/// Runs a command that must succeed, and returns its stderr.
fn run(home: &str, line: &str) -> String {
    let output = kq(home).current_dir(scratch(home)).args(line.split_whitespace()).output().expect("run kq");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn write_topology(home: &str, address: &str, more: &str) {
    let (host, port) = address.rsplit_once(':').unwrap();
    let text = format!("[cluster]\nname = 'staging'\n[[nodes]]\nid = 1\nhost = '{host}'\nport = {port}\n{more}");
    fs::create_dir_all(scratch(home)).unwrap();
    fs::write(scratch(home).join("cluster.toml"), text).unwrap();
}

#[test]
fn commands_warn_if_the_directory_and_the_profile_differ() {
    let home = "two-clusters";
    let address = &kqd().address;
    write_topology(home, "kq1:9092", "");
    assert_eq!(run(home, "cluster show"), "");
    run(home, &format!("profile create prod -b {address}"));
    run(home, "profile create staging -b kq1:9092");

    let plan = format!("Plan for cluster prod at {address}\n");
    let warning = format!(
        "warning: connecting to {address} (profile prod), which is not listed in cluster.toml; for cluster staging, \
         add -C staging\n"
    );
    assert_eq!(run(home, "topic create aimed --dry-run"), format!("{warning}{plan}"));
    assert_eq!(run(home, "topic create aimed --dry-run -C prod"), plan);
    run(home, "topic create aimed --wait");
    assert!(run(home, "consume aimed -e").starts_with(&warning));
    for line in [
        "topic delete aimed -y",
        "produce aimed -Z",
        "consume aimed -g billing -e",
        "consume aimed --queue workers --timeout-ms 1",
        "ui",
    ] {
        let refused = kq(home).current_dir(scratch(home)).args(line.split(' ')).output().expect("run kq");
        let advice = String::from_utf8_lossy(&refused.stderr);
        assert!(refused.status.code() == Some(2) && advice.contains("add -C staging, or -C prod"), "{refused:?}");
    }
    run(home, "topic delete aimed -y -C prod");
    assert!(run(home, "cluster show").starts_with("warning: using cluster staging from cluster.toml, but"));
    assert_eq!(run(home, "cluster show --topology cluster.toml"), "");

    run(home, "profile use staging");
    assert_eq!(run(home, "cluster show"), "");
    let plan = format!("Plan for the cluster at {address}\n");
    assert_eq!(run(home, &format!("topic create aimed --dry-run -b {address}")), plan);

    // A pasted hint must not act on staging.
    let output = kq(home).args(["topic", "describe", "absent", "-C", "prod"]).output().expect("run kq");
    assert!(String::from_utf8_lossy(&output.stderr).contains("`kq -C prod topic "), "{output:?}");
}

#[test]
fn a_new_password_reaches_only_the_logins_that_it_replaces() {
    let home = "new-password";
    let address = start_kqd("new-password-broker", &[]).address;
    write_topology(home, &address, "[security]\n");
    run(home, "cluster init --secure-existing");
    for (name, server, user, mechanism) in [
        ("own", address.as_str(), "admin", "SCRAM-SHA-512"),
        ("other-cluster", "kq1:9092", "admin", "SCRAM-SHA-512"),
        ("other-user", address.as_str(), "alice", "SCRAM-SHA-512"),
        ("other-mechanism", address.as_str(), "admin", "PLAIN"),
    ] {
        let login = format!("-X sasl.mechanism={mechanism} -X sasl.username={user} -X sasl.password=before");
        run(home, &format!("profile create {name} -b {server} {login}"));
    }

    fs::write(scratch(home).join("password"), "a\\b\"密").unwrap();
    let messages = run(home, "user create admin --password-file password");
    assert!(messages.contains("profile own has the new password"), "{messages}");
    assert!(messages.contains("admin.properties has the new password"), "{messages}");
    let profiles = fs::read_to_string(scratch(home).join("profiles.toml")).unwrap();
    assert_eq!(profiles.matches("\"before\"").count(), 3, "{profiles}");
}
