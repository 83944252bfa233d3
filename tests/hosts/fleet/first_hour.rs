//! A new user's first commands on bare hosts: those of the README, and the same ones in other orders.

use crate::Story;
use crate::faults::on;
use crate::release::pack;
use crate::secure::init;
use crate::stage::{CommandOutput, Stage};
use crate::sudo::log_in_as_user;
use std::os::unix::fs::symlink;
use std::path::Path;

pub const STORIES: &[Story] =
    &[("first_readme", 3, readme), ("first_orders_root", 3, as_root), ("first_orders_owner", 3, as_owner)];

const README: &str = include_str!("../../../README.md");

/// Each row begins on bare hosts. `A>B` means that A fails and names the command B.
const ORDERS: &[&str] = &[
    "dist>init deploy>init start>init stop>init status>init init status>deploy start>deploy stop dist start status",
    "init dist status>start stop start start dist deploy status stop status>start start status",
    "init deploy status>start dist start status stop stop deploy start",
    "init dist dist deploy start stop dist start status",
];

fn readme(stage: &mut Stage) {
    assert_eq!(transcript(README), transcript(include_str!("../../../README.zh-CN.md")));
    // This stands for the README's build.
    pack(stage);
    std::fs::create_dir(stage.home.join("target")).expect("a directory");
    symlink("../repo", stage.home.join("target/dist")).expect("a link");
    let install = README.lines().find(|line| line.starts_with("kq install ")).expect("the README installs a release");
    shell(stage, env!("CARGO_BIN_EXE_kq").as_ref(), "env", install).exits_with(0);
    follow_readme(stage, env!("CARGO_BIN_EXE_kq").as_ref(), "env");
}

fn transcript(readme: &str) -> &str {
    readme.split("```").find(|block| block.contains("\n$ kq dist\n")).expect("the commands for a cluster")
}

/// Runs the README's commands for a cluster through `launcher`, and checks that they print what it shows.
pub fn follow_readme(stage: &Stage, kq: &Path, launcher: &str) {
    // Counts and times vary, and with them the widths of columns.
    let shape = |line: &str| line.replace(|c: char| c.is_ascii_digit() || " .".contains(c), "");
    let mut last = String::new();
    for entry in transcript(README).split("\n$ ").skip(1) {
        let (command, shown) = entry.split_once('\n').unwrap_or((entry, ""));
        let output = shell(stage, kq, launcher, command).exits_with(0);
        let printed: Vec<String> = output.stdout.lines().chain(output.stderr.lines()).map(shape).collect();
        for line in shown.lines().filter(|line| *line != "…") {
            assert!(printed.contains(&shape(line)), "{command}: no `{line}` in\n{}{}", output.stdout, output.stderr);
        }
        last = output.stdout;
    }
    assert_eq!(last, "one\ntwo\nthree\n");
}

/// Runs a command line on a machine that has `kq` in its `PATH`, and resolves the hosts' names.
fn shell(stage: &Stage, kq: &Path, launcher: &str, line: &str) -> CommandOutput {
    stage.write("hosts", &stage.machines[0].read("/etc/hosts"));
    let script = r#"mount --bind hosts /etc/hosts && PATH=${0%/*}:$PATH exec "$1" sh -c "$2""#;
    CommandOutput::run(stage.command("unshare").args(["--mount", "sh", "-c", script]).arg(kq).args([launcher, line]))
}

fn as_root(stage: &mut Stage) {
    try_orders(stage, &[]);
}

/// The hosts appear to run systemd. The user has no sudo, and owns one directory.
fn as_owner(stage: &mut Stage) {
    for machine in &stage.machines {
        on(stage, &machine.name, "mkdir -p /run/systemd/system && install -d -o 1500 /opt/module");
    }
    log_in_as_user(stage);
    for machine in &stage.machines {
        std::fs::remove_file(machine.path("/etc/sudoers.d/operator")).expect("remove the sudo rule");
    }
    stage.run("cluster init --hosts kq1 --file system.toml").exits_with(0);
    stage.run("dist --topology system.toml").exits_with(3).prints("set deploy_dir, data_dirs and log_dir");
    try_orders(stage, &["--dir", "/opt/module/kq"]);
}

fn try_orders(stage: &Stage, flags: &[&str]) {
    for order in ORDERS {
        for word in order.split(' ') {
            let (verb, missing) = word.split_once('>').unwrap_or((word, ""));
            if verb == "init" {
                init(stage, flags);
                continue;
            }
            let output = if verb == "dist" { stage.run(verb) } else { stage.kq(&["cluster", verb]) };
            let is_named = output.stderr.contains(&format!("`kq cluster {missing}"));
            let is_right = if missing.is_empty() { output.code == 0 } else { output.code != 0 && is_named };
            assert!(is_right, "{word} in `{order}`: {}", output.stderr);
        }
        stage.run("topic create -C prod orders --wait").exits_with(0);
        stage.run("cluster destroy --yes-name prod").exits_with(0);
        std::fs::remove_file(stage.home.join("cluster.toml")).expect("remove the topology");
    }
}
