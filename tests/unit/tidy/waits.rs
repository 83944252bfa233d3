//! The CLI polls, retries and pauses through `cli/src/base/wait.rs`, so that deadlines and Ctrl-C work in one way.

use crate::none;
use crate::tree::{code, rust};

const SLEEP_FUNCTIONS: [&str; 3] = ["sleep", "sleep_until", "park_timeout"];

/// The files of `cli/src` that sleep by themselves, with the number of their sleeps and the reason.
const EXEMPT: [(&str, usize, &str); 7] = [
    ("base/wait.rs", 1, "it implements the wait"),
    ("client/connection/zookeeper.rs", 1, "async code must not block its runtime"),
    ("web/server.rs", 1, "async code must not block its runtime"),
    ("fleet/distribute/mod.rs", 1, "another thread unparks the progress thread"),
    ("perf/compare/day/light_clients.rs", 1, "a load generator paces its records"),
    ("perf/compare/groups.rs", 2, "load generators pace their heartbeats and commits"),
    ("perf/compare/trio/kcat.rs", 1, "a load generator paces its records"),
];

/// Counts the calls of sleep functions and the paths to them. Unit tests may sleep, to play a slow peer.
fn count_sleeps(text: &str) -> usize {
    let product = text.split_once("#[cfg(test)]\nmod tests {").map_or(text, |(product, _)| product);
    let code = code(product);
    let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
    let mut count = 0;
    for name in SLEEP_FUNCTIONS {
        for (at, _) in code.match_indices(name) {
            let before = &code[..at];
            let after = &code[at + name.len()..];
            let is_whole_name = !before.ends_with(is_in_name) && !after.starts_with(is_in_name);
            if is_whole_name && (before.ends_with("::") || after.starts_with('(')) {
                count += 1;
            }
        }
    }
    count
}

#[test]
fn the_cli_has_one_way_to_wait() {
    let files = rust();
    let mut wrong = Vec::new();
    for file in files.iter().filter(|file| !file.path.ends_with("/tests.rs")) {
        let Some(path) = file.path.strip_prefix("cli/src/") else { continue };
        let found = count_sleeps(&file.text);
        match EXEMPT.iter().find(|row| row.0 == path) {
            Some((_, allowed, reason)) if found != *allowed => {
                wrong.push(format!("{}: {found} sleeps, but {allowed} are exempt because {reason}", file.path));
            }
            None if found > 0 => wrong.push(format!("{}: a hand-written wait", file.path)),
            _ => {}
        }
    }
    for (path, _, _) in EXEMPT {
        if !files.iter().any(|file| file.path.strip_prefix("cli/src/") == Some(path)) {
            wrong.push(format!("cli/src/{path}: exempt, but does not exist"));
        }
    }
    none(&wrong, "use `Wait` or a pause from cli/src/base/wait.rs, or correct EXEMPT in tests/unit/tidy/waits.rs");
}

#[test]
fn hand_written_waits_are_found() {
    for (text, expected) in [
        ("std::thread::sleep(PAUSE);", 1),
        ("use std::thread::{self, sleep};\nsleep(A);\nsleep(B);", 2),
        ("use std::thread::sleep as nap;", 1),
        ("tokio::time::sleep_until(due).await; thread::park_timeout(TICK);", 2),
        ("wait::pause(IDLE_SLEEP); asleep(); sleep_ms_of(x); // sleep(A)", 0),
        ("const SCRIPT: &str = \"\nkill 0; sleep 2\n\";", 0),
        ("#[cfg(test)]\nmod tests {\n    std::thread::sleep(A);\n}", 0),
        ("#[cfg(test)]\nmod tests;\nfn f() { std::thread::sleep(A); }", 1),
    ] {
        assert_eq!(count_sleeps(text), expected, "{text}");
    }
}
