//! Completions and man pages are up to date, every command and flag has help text, and previews are marked.

use crate::transcript::{kq, scratch};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const FIX: &str = "run: rm -r completions; cargo run --bin kq -- generate completions";

fn files(dir: &Path, below: &Path, found: &mut BTreeMap<PathBuf, String>) {
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = below.join(entry.file_name());
        if path.is_dir() {
            files(&path, &name, found);
        } else {
            found.insert(name, std::fs::read_to_string(&path).unwrap());
        }
    }
}

#[test]
fn completions_and_man_pages_are_fresh() {
    let fresh = scratch("generated");
    assert!(kq("none").arg("generate").arg(&fresh).status().unwrap().success());
    let mut have = BTreeMap::new();
    let mut want = BTreeMap::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../completions"), Path::new(""), &mut have);
    files(&fresh, Path::new(""), &mut want);
    for name in ["kqd.bash", "_kqd", "kqd.fish", "_kqd.ps1", "man/kqd.1"] {
        assert!(want.get(Path::new(name)).is_some_and(|text| text.contains("override")), "{name}");
    }
    for name in ["kq.bash", "_kq", "kq.fish", "_kq.ps1"] {
        assert!(want[Path::new(name)].contains("kq --complete "), "{name} does not complete names");
    }
    assert_eq!(have.keys().collect::<Vec<_>>(), want.keys().collect::<Vec<_>>(), "{FIX}");
    for (name, text) in &want {
        assert!(have[name] == *text, "completions/{} is stale; {FIX}", name.display());
    }
}

#[test]
fn every_command_explains_itself() {
    let output = kq("none").arg("--help-json").output().unwrap();
    let tree: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut silent = Vec::new();
    walk(&tree, "", &mut silent);
    assert!(silent.is_empty(), "missing help text: {silent:?}");
    let output = kq("none").args(["topic", "create", "--help-json"]).output().unwrap();
    let tree: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(tree["name"], "create");
}

/// The previews of docs/limitations.md. A row without flags needs the mark in the command's own text.
#[test]
fn the_help_marks_previews() {
    let previews = [
        ("mirror failback", ""),
        ("mirror switch", ""),
        ("restore", ""),
        ("cluster init", ""),
        ("apply", "--owner --take-over --prune --scope"),
        ("diff", "--owner --take-over --prune --scope"),
        ("topic list", "--unused"),
        ("console-consumer", "--exec --reject-exit-code --max-backoff --max-hold"),
        ("push", ""),
        ("push", "--reject-status --reject-immediately --max-backoff --max-hold"),
    ];
    let is_marked = |help: &serde_json::Value| help.as_str().is_some_and(|text| text.contains("preview"));
    for (command, flags) in previews {
        let output = kq("none").args(command.split(' ')).arg("--help-json").output().unwrap();
        let tree: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        if flags.is_empty() {
            assert!(is_marked(&tree["about"]) || is_marked(&tree["help"]), "kq {command} is not marked");
        }
        for name in flags.split_whitespace() {
            let flag = tree["flags"].as_array().unwrap().iter().find(|flag| flag["long"] == name);
            assert!(flag.is_some_and(|flag| is_marked(&flag["help"])), "kq {command} {name} is not marked");
        }
    }
}

/// Collects the commands and flags that have no help text.
fn walk(command: &serde_json::Value, path: &str, silent: &mut Vec<String>) {
    let path = format!("{path} {}", command["name"].as_str().unwrap_or("?"));
    let is_empty = |value: &serde_json::Value| value.as_str().is_none_or(str::is_empty);
    if is_empty(&command["about"]) {
        silent.push(path.clone());
    }
    for flag in command["flags"].as_array().into_iter().flatten() {
        if is_empty(&flag["help"]) {
            silent.push(format!("{path} {}", flag["id"]));
        }
    }
    for sub in command["commands"].as_array().into_iter().flatten() {
        walk(sub, &path, silent);
    }
}
