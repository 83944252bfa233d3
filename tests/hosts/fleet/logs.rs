//! `kq logs`: merges the logs that kqd's logger writes on several hosts into one stream.

use crate::Story;
use crate::diagnostics::check_partial_bundle;
use crate::programs::kq_path;
use crate::stage::Stage;
use kq_base::event::Level;
use kqd::logging::Logger;
use rustix::process::Signal;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

pub const STORIES: &[Story] = &[("logs_merged", 3, merged), ("logs_followed", 3, followed)];

/// Returns one logger per host, with files small enough to rotate constantly.
fn writers(stage: &Stage) -> Vec<Logger> {
    let writer = |machine: &crate::machine::Machine| {
        let dir = machine.path("/var/log/kq");
        std::fs::create_dir_all(&dir).expect("a directory");
        let mut loggers = Logger::new();
        loggers.open(&dir.join("server.log"), 2048, 40).expect("a log");
        loggers
    };
    stage.machines.iter().map(writer).collect()
}

/// Logs the messages numbered `from..to`, round-robin across the hosts.
fn write(loggers: &mut [Logger], from: usize, to: usize) {
    for n in from..to {
        let level = if n.is_multiple_of(50) { Level::Warn } else { Level::Info };
        let host = n % loggers.len();
        loggers[host].write(level, &format!("note {n} of many, with words enough to fill a file"));
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Parses the host number and the message number of a line.
fn read(line: &str) -> (usize, usize) {
    let (host, note) = line.split_once(" | ").expect("a prefix");
    let number = note.split_once(" note ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
    (host.trim_start_matches("kq").parse().expect("a host"), number.expect("a number"))
}

fn merged(stage: &mut Stage) {
    let mut loggers = writers(stage);
    write(&mut loggers, 0, 600);
    let numbers = |said: &str| said.lines().map(|line| read(line).1).collect::<Vec<_>>();
    let all = ["logs", "-N", "kq[1-3]"];
    let said = |more: &[&str]| stage.kq(&[&all, more].concat());
    assert_eq!(numbers(&said(&["-n", "1000"]).exits_with(0).stdout), (0..600).collect::<Vec<_>>());
    assert_eq!(numbers(&said(&[]).exits_with(0).stdout), (300..600).collect::<Vec<_>>());
    assert_eq!(numbers(&said(&["-n", "2", "--level", "warn"]).exits_with(0).stdout), [300, 350, 400, 450, 500, 550]);
    assert_eq!(numbers(&said(&["--grep", "note (7|8)3 "]).exits_with(0).stdout), [73, 83]);
    let text = said(&["-n", "1000"]).exits_with(0).stdout;
    let stamp = |n: usize| text.lines().nth(n).and_then(|line| line.split(' ').nth(2)).expect("a stamp").to_owned();
    let some = said(&["--since", &stamp(200), "--until", &stamp(210)]).exits_with(0).stdout;
    assert_eq!(numbers(&some), (200..=210).collect::<Vec<_>>());
    assert!(said(&["--since", "1h"]).exits_with(0).stdout.lines().count() == 600);
    let by_host: Vec<usize> = said(&["-n", "2", "--merge", "none"]).stdout.lines().map(|line| read(line).0).collect();
    assert_eq!(by_host, [1, 1, 2, 2, 3, 3]);

    std::fs::remove_dir_all(stage.machines[0].path("/var/log/kq")).expect("remove the log directory");
    let said = said(&["-n", "1"])
        .exits_with(1)
        .prints("/var/log/kq/server.log does not exist")
        .prints("check that kqd has been started on this host");
    assert_eq!(said.stdout.lines().count(), 2, "{}", said.stdout);
    stage.machines[1].signal("sshd", Signal::KILL);
    stage.close_ssh_connections();
    let said = stage.kq(&["logs", "-N", "kq[2-3]", "-n", "1"]).exits_with(4).prints("cannot reach kq2 over ssh");
    assert_eq!(numbers(&said.stdout), [599]);
    check_partial_bundle(stage);
}

/// Follows the logs across many rotations and a broken connection.
fn followed(stage: &mut Stage) {
    let mut loggers = writers(stage);
    write(&mut loggers, 0, 30);
    let mut command = stage.command(kq_path());
    command.args(["logs", "-f", "-n", "1", "-N", "kq[1-3]"]);
    let mut kq = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("kq");
    let mut lines = BufReader::new(kq.stdout.take().expect("stdout is piped")).lines().map(|line| line.expect("text"));
    let mut next = |count: usize| lines.by_ref().take(count).map(|line| read(&line)).collect::<Vec<_>>();
    assert_eq!(next(3).iter().map(|line| line.1).collect::<Vec<_>>(), [27, 28, 29]);
    write(&mut loggers, 30, 330);
    assert_eq!(next(300).iter().map(|line| line.1).collect::<Vec<_>>(), (30..330).collect::<Vec<_>>());

    assert!(stage.machines[1].signal("root@notty", Signal::KILL) > 0, "no sshd session found");
    write(&mut loggers, 330, 930);
    let mut seen = next(600);
    // Lines from other hosts are not held back for the disconnected host, so only the order per host is checked.
    seen.sort_by_key(|line| line.0);
    let own = |host: usize| (330..930).filter(move |n| n % 3 == host).map(move |n| (host + 1, n));
    assert_eq!(seen, (0..3).flat_map(own).collect::<Vec<_>>());
    kq.kill().expect("the process exits");
    let said = std::io::read_to_string(kq.stderr.take().expect("stderr is piped")).expect("text");
    kq.wait().expect("the process exits");
    assert!(said.contains("lost connection to kq2") && said.contains("reconnected to kq2"), "{said}");
    // No agent is left running on the hosts.
    std::thread::sleep(Duration::from_secs(2));
    let left: usize = stage.machines.iter().map(|machine| machine.processes("--agent").len()).sum();
    assert_eq!(left, 0, "orphaned agents");
}
