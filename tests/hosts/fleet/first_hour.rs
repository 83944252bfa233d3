//! A new user's first commands on bare hosts: those of the README, and the same ones in other orders.

use crate::cluster::pids;
use crate::faults::on;
use crate::programs::kq_path;
use crate::release::pack;
use crate::rolling::eventually;
use crate::secure::init;
use crate::stage::{CommandOutput, Stage};
use crate::sudo::log_in_as_user;
use crate::{Story, inherited};
use std::os::unix::fs::symlink;
use std::path::Path;

pub const STORIES: &[Story] = &[
    ("first_readme", 3, readme),
    ("first_tutorial", 3, tutorial),
    ("first_orders_root", 3, as_root),
    ("first_orders_owner", 3, as_owner),
];

const README: &str = include_str!("../../../README.md");
const TUTORIAL: &str = include_str!("../../../docs/tutorial.md");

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
    symlink(kq_path(), stage.home.join("repo/kq")).expect("a link");
    let install = README.lines().find(|line| line.contains("kq install ")).expect("the README installs a release");
    // rustup puts this directory into the PATH of every new shell.
    let installed = stage.home.join(".cargo/bin/kq");
    let output = shell_with(stage, &installed, "env", install).exits_with(0);
    assert!(!output.stderr.contains("PATH"), "{}", output.stderr);
    std::fs::remove_dir_all(stage.home.join("target")).expect("the build is removed");
    follow_readme(stage, &installed, "env");
    shell_with(stage, &installed, "env", "xcall.sh hostname").exits_with(0).prints("kq3 | kq3");
    inherited::assert_all_can_be_hidden(&stage.machines[0]);
}

/// Runs the tutorial's kq commands in order, and checks the first and the last word of what each one shows.
/// Before step 2 it adds the README's topic and records, as a reader who comes from the README has them.
fn tutorial(stage: &mut Stage) {
    assert_eq!(blocks(TUTORIAL), blocks(include_str!("../../../docs/tutorial.zh-CN.md")));
    let (first_step, later_steps) = TUTORIAL.split_once("\n## 2. ").expect("step 2");
    let start = kq_commands(first_step);
    let in_readme: Vec<(&str, &str)> = commands(transcript(README)).collect();
    let (readme_start, readme_records) = in_readme.split_at(start.len());
    for (ours, readmes) in start.iter().zip(readme_start) {
        assert_eq!(ours.0, readmes.0, "a reader of the README skips step 1");
    }
    let entries = start.into_iter().chain(readme_records.iter().copied()).chain(kq_commands(later_steps));

    let stage = &*stage;
    let run = |command: &str, shown: &str| {
        let output = shell(stage, command).exits_with(0);
        let first = shown.split_whitespace().next();
        let last = shown.split_whitespace().last();
        // A table ends with a value that varies.
        let is_table = first.is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_uppercase()));
        let varies = |word: &&str| word.contains(|c: char| c.is_ascii_digit()) && word.ends_with('s');
        first
            .into_iter()
            .chain(last.filter(|word| !is_table && !varies(word)))
            .fold(output, |output, word| output.prints(word));
    };
    std::thread::scope(|scope| {
        let mut second_terminal = None;
        for (command, shown) in entries {
            let mut command = command.to_owned();
            let shown = shown.to_owned();
            if command.starts_with("for n in") {
                second_terminal = Some(scope.spawn(move || run(&command, &shown)));
                let has_lag = || shell(stage, "kq group lag billing --max-lag 0").code == 10;
                eventually("the producer is writing", has_lag);
                continue;
            }
            if command.contains("kill -9 856") {
                command = command.replace("856", &pids(stage)[1].to_string());
            } else if command.contains("seq 3000") {
                second_terminal.take().expect("the producer").join().expect("the producer succeeds");
            }
            run(&command, &shown);
        }
    });
}

fn blocks(page: &str) -> Vec<&str> {
    page.split("```").skip(1).step_by(2).collect()
}

/// Each command of a console block, with the output that the block shows for it.
fn commands(block: &str) -> impl Iterator<Item = (&str, &str)> {
    block.split("\n$ ").skip(1).map(|entry| entry.split_once('\n').unwrap_or((entry, "")))
}

fn kq_commands(page: &str) -> Vec<(&str, &str)> {
    blocks(page).into_iter().flat_map(commands).filter(|(command, _)| command.contains("kq ")).collect()
}

fn transcript(readme: &str) -> &str {
    readme.split("```").find(|block| block.contains("\n$ kq dist\n")).expect("the commands for a cluster")
}

/// Runs the README's commands for a cluster through `launcher`, and checks that they print what it shows.
pub fn follow_readme(stage: &Stage, kq: &Path, launcher: &str) {
    // Counts and times vary, and with them the widths of columns.
    let shape = |line: &str| line.replace(|c: char| c.is_ascii_digit() || " .".contains(c), "");
    let mut last = String::new();
    for (command, shown) in commands(transcript(README)) {
        let output = shell_with(stage, kq, launcher, command).exits_with(0);
        let printed: Vec<String> = output.stdout.lines().chain(output.stderr.lines()).map(shape).collect();
        for line in shown.lines().filter(|line| *line != "…") {
            assert!(printed.contains(&shape(line)), "{command}: no `{line}` in\n{}{}", output.stdout, output.stderr);
        }
        last = output.stdout;
    }
    assert_eq!(last, "one\ntwo\nthree\n");
}

/// Runs a command line on a machine that has `kq` in its `PATH`, and resolves the hosts' names as the file `hosts` says.
/// By default, that is a copy of the first host's.
pub fn shell(stage: &Stage, line: &str) -> CommandOutput {
    shell_with(stage, kq_path().as_ref(), "env", line)
}

fn shell_with(stage: &Stage, kq: &Path, launcher: &str, line: &str) -> CommandOutput {
    if !stage.home.join("hosts").exists() {
        stage.write("hosts", &stage.machines[0].read("/etc/hosts"));
    }
    let script = r#"mount --bind hosts /etc/hosts && PATH=${0%/*}:$PATH exec "$1" bash -c "$2""#;
    CommandOutput::run(stage.command("unshare").args(["--mount", "sh", "-c", script]).arg(kq).args([launcher, line]))
}

/// The first text in backticks that starts with `program`.
#[track_caller]
pub fn advised_command<'a>(output: &'a CommandOutput, program: &str) -> &'a str {
    let mut quoted = [&output.stderr, &output.stdout].into_iter().flat_map(|text| text.split('`').skip(1).step_by(2));
    quoted
        .find(|text| text.starts_with(program))
        .unwrap_or_else(|| panic!("no `{program}…` in\n{}{}", output.stdout, output.stderr))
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
