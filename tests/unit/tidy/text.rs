//! Text that must not be committed: reminders, disabled tests and machine-specific paths.

use crate::none;
use crate::tree::{files, root};

/// Split in two, so that this file does not match itself.
const MARKS: [(&str, &str); 11] = [
    ("TO", "DO"),
    ("FIX", "ME"),
    ("XX", "X"),
    ("to", "do!("),
    ("unimple", "mented!("),
    ("db", "g!("),
    ("#[ign", "ore"),
    ("allow(dead", "_code)"),
    ("allow(un", "used"),
    ("<<<<", "<<< "),
    (">>>>", ">>> "),
];

fn find(marks: &[String]) -> Vec<String> {
    let mut wrong = Vec::new();
    for file in files() {
        if file.path == "Cargo.lock" {
            continue;
        }
        for (at, line) in file.text.lines().enumerate() {
            if let Some(mark) = marks.iter().find(|mark| has_word(line, mark)) {
                wrong.push(format!("{}:{}: {mark}", file.path, at + 1));
            }
        }
    }
    wrong
}

/// `mark` in `line`, not as a part of a longer word.
fn has_word(line: &str, mark: &str) -> bool {
    let edge = |c: Option<char>| !c.is_some_and(|c| c.is_alphanumeric() || c == '_');
    line.match_indices(mark).any(|(at, _)| {
        let before = &line[..at];
        let after = &line[at + mark.len()..];
        edge(before.chars().next_back()) && (!mark.ends_with(char::is_alphanumeric) || edge(after.chars().next()))
    })
}

#[test]
fn no_file_has_a_marker_of_unfinished_work() {
    let marks: Vec<String> = MARKS.iter().map(|(a, b)| format!("{a}{b}")).collect();
    none(&find(&marks), "do it now, or open an issue");
}

/// Home directories and the path of this checkout.
#[test]
fn no_file_has_a_machine_specific_path() {
    let mut marks = vec![["/ho", "me/"].concat(), ["/Us", "ers/"].concat()];
    const ORDINARY: [&str; 12] =
        ["home", "Users", "root", "tmp", "var", "opt", "usr", "srv", "mnt", "data", "src", "build"];
    let first = root().components().nth(1).and_then(|part| part.as_os_str().to_str()).unwrap_or_default();
    if first.len() >= 4 && !ORDINARY.contains(&first) {
        marks.push(format!("/{first}/"));
    }
    none(&find(&marks), "write the path relative to the repository, or take it from the environment");
}

#[test]
fn markers_match_whole_words() {
    assert!(has_word("// FOO: later", "FOO"));
    assert!(!has_word("FOOD", "FOO") && !has_word("AFOO", "FOO"));
    assert!(has_word("x = bar!(1)", "bar!("));
}
