//! Runs command lines and records their output in a form that is identical on every machine.

use crate::broker::{Broker, brokers, kqd};
use expect_test::Expect;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

/// A `kq` command in an isolated environment: no profile, no colours and no terminal.
pub fn kq(home: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kq"));
    command
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("KQ_CONFIG_HOME", scratch(home))
        .env("COLUMNS", "100")
        .stdin(Stdio::null());
    command
}

/// A directory for one test's files.
pub fn scratch(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("cli-{}", std::process::id())).join(name)
}

/// Splits a command line at whitespace, except inside single quotes.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (index, part) in line.split('\'').enumerate() {
        if index % 2 == 1 {
            words.push(part.to_string());
        } else {
            words.extend(part.split_whitespace().map(str::to_string));
        }
    }
    words
}

/// Replaces values that differ between runs (addresses, IDs, paths, times) with fixed placeholders.
fn normalize(text: &str, broker: Option<&Broker>) -> String {
    let mut text = text.to_string();
    // The resolver's answer for an unknown name depends on whether it reaches a DNS server.
    for reason in ["Name or service not known", "Temporary failure in name resolution"] {
        text = text.replace(reason, "REASON");
    }
    if let Some(broker) = broker {
        text = text.replace(&broker.address, "BROKER");
        if !broker.data.is_empty() {
            text = text.replace(&broker.data, "DATA");
        }
    }
    let mut steady = String::new();
    let is_id = |word: &str| word.len() == 22 && word.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b));
    let is_time = |word: &str| word.len() == 24 && word.starts_with("20") && word.ends_with('Z');
    for line in text.split_inclusive('\n') {
        for part in line.split_inclusive([' ', '\t', '"', ',', '\n']) {
            let word = part.trim_end_matches([' ', '\t', '"', ',', '\n']);
            if is_time(word) {
                steady.push_str("2026-01-02T03:04:05.678Z");
                steady.push_str(&part[word.len()..]);
            } else if is_id(word) {
                steady.push_str("THE-22-LETTERS-OF-A-ID");
                steady.push_str(&part[word.len()..]);
            } else {
                steady.push_str(part);
            }
        }
    }
    steady
}

/// The transcript of one command: command line, stdout, stderr (prefixed with `!`) and exit code.
pub fn transcript(line: &str, output: &Output, broker: Option<&Broker>) -> String {
    let mut text = format!("$ kq {line}\n");
    let stdout = String::from_utf8_lossy(&output.stdout);
    // That last column depends on the machine's speed. The clients stage checks it, with fixed timestamps.
    match stdout.lines().next().and_then(|header| header.strip_suffix("LAG-SECONDS")) {
        Some(kept) => stdout.lines().for_each(|row| text.push_str(&format!("{}\n", row[..kept.len()].trim_end()))),
        None => text.push_str(&stdout),
    }
    // Whether a wait lasts long enough to be explained depends on the machine's load.
    for stderr_line in
        String::from_utf8_lossy(&output.stderr).lines().filter(|line| !line.starts_with("still waiting: "))
    {
        text.push_str(&format!("! {stderr_line}\n"));
    }
    let code = output.status.code().map_or("killed".to_string(), |code| code.to_string());
    text.push_str(&format!("exit {code}\n"));
    normalize(&text, broker)
}

fn run_script(lines: &str, broker: &Broker) -> String {
    let mut text = String::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let mut command = kq("none");
        command.env("KQ_BOOTSTRAP_SERVER", &broker.address);
        if let Some(prelude) = line.strip_prefix("~ ") {
            let output = command.args(words(prelude)).output().expect("run kq");
            assert!(output.status.success(), "{}", transcript(prelude, &output, Some(broker)));
            continue;
        }
        // `'text' | command` passes the text on stdin.
        let (input, words_of) = match line.strip_prefix('\'').and_then(|line| line.split_once("' | ")) {
            Some((input, rest)) => (Some(input.replace("\\n", "\n").replace("\\t", "\t")), rest),
            None => (None, line),
        };
        command.args(words(words_of));
        let output = match input {
            Some(input) => run_with_stdin(command, &input),
            None => command.output().expect("run kq"),
        };
        text.push_str(&transcript(line, &output, Some(broker)));
    }
    text
}

/// Runs a command with `input` on its stdin.
fn run_with_stdin(mut command: Command, input: &str) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("run kq");
    if let Some(mut stdin) = child.stdin.take() {
        // kq may reject its flags and exit without reading stdin.
        let _ = stdin.write_all(input.as_bytes());
    }
    child.wait_with_output().expect("wait for kq")
}

/// Runs a script on every available broker and compares its transcript with `expected`. The script has one command per
/// line. A command prefixed with `~` must succeed and is left out of the transcript.
pub fn check(lines: &str, expected: Expect) {
    for broker in brokers() {
        println!("on {}", broker.name);
        expected.assert_eq(&run_script(lines, broker));
    }
}

/// Like [`check`], but only on kqd, for behaviour that Apache Kafka does not share.
pub fn check_kqd(lines: &str, expected: Expect) {
    check_on(kqd(), lines, expected);
}

/// Like [`check`], but on a broker that the test has started.
pub fn check_on(broker: &Broker, lines: &str, expected: Expect) {
    expected.assert_eq(&run_script(lines, broker));
}

/// Like [`check`], but without a broker.
pub fn check_without_broker(home: &str, lines: &str, expected: Expect) {
    let _ = std::fs::remove_dir_all(scratch(home));
    let mut text = String::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let output = kq(home).args(words(line)).output().expect("run kq");
        let scratch_dir = scratch(home).display().to_string();
        text.push_str(&transcript(line, &output, None).replace(&scratch_dir, "HOME"));
    }
    expected.assert_eq(&text);
}
