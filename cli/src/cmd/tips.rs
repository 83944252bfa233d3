//! Replaces clap's tips for an unknown argument, which go by spelling alone, where they would mislead.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use std::ffi::OsString;

/// A flag that differs from the typed one in more characters, and does not contain it, is no likely typo.
const EDITS_MAX: usize = 2;

const CONSUME: &[&str] = &["consume", "console-consumer"];
const PRODUCE: &[&str] = &["produce", "console-producer"];
const SEEK: &[&str] = &["seek", "reset-offsets"];

/// The names of a command, a flag that people know from another tool, and what to do instead.
const HABITS: &[(&[&str], &str, &str)] = &[
    (CONSUME, "--follow", "kq follows the topic unless you pass -e, so leave the flag out"),
    (SEEK, "--to-earliest", "use --to beginning"),
    (SEEK, "--to-latest", "use --to end"),
    (SEEK, "--to-current", "use --to current"),
    (SEEK, "--to-offset", "use --to with the offset, as in --to 42"),
    (SEEK, "--to-datetime", "use --to with the date, as in --to 2026-11-23T08:00Z"),
    (SEEK, "--by-duration", "use --to with the age, as in --to -1h"),
    (SEEK, "--shift-by", "use --to with a sign, as in --to -10"),
    (SEEK, "--from-file", "use --to file:PATH"),
    (SEEK, "--all-topics", "all topics with a committed offset are the default, so leave the flag out"),
];

pub(crate) fn correct(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let typed = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let Some(typed) = typed.filter(|_| error.kind() == ErrorKind::UnknownArgument) else { return error };

    let tip = tip(&typed, words);
    let suggested = error.get(ContextKind::SuggestedArg).map(ToString::to_string);
    let is_far = |flag: String| strsim::osa_distance(&flag, &typed) > EDITS_MAX && !is_related(&flag, &typed);
    if tip.is_some() || suggested.is_some_and(is_far) {
        error.remove(ContextKind::SuggestedArg);
        // It has the suggested flag too.
        error.remove(ContextKind::Usage);
    }
    if let Some(tip) = tip {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn is_related(flag: &str, typed: &str) -> bool {
    let flag = flag.trim_start_matches('-');
    let typed = typed.trim_start_matches('-');
    flag.contains(typed) || typed.contains(flag)
}

fn tip(typed: &str, words: &[OsString]) -> Option<&'static str> {
    let is_command = |names: &[&str]| words.iter().any(|word| names.iter().any(|name| word == name));
    match typed.starts_with('-') {
        true => HABITS.iter().find(|(names, flag, _)| *flag == typed && is_command(names)).map(|(.., tip)| *tip),
        false if is_command(PRODUCE) => Some("to write it as a record, put --value before it"),
        false if is_command(CONSUME) => Some("to read several topics, use --include with a regular expression"),
        false => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::cmd::Cli;
    use std::ffi::OsString;

    #[test]
    fn tips_point_the_right_way() {
        for (line, tip, misleading) in [
            ("kq produce orders hello", "--value", "multiple times"),
            ("kq produce -t orders hello", "--value", "multiple times"),
            ("kq consume orders --follow", "unless you pass -e", "--color"),
            ("kq group reset-offsets g --to-earliest", "--to beginning", "--broker-list"),
            ("kq consume orders --from-begining", "--from-beginning", "--color"),
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let text = Cli::from_words(&words).unwrap_err().to_string();
            assert!(text.contains(tip) && !text.contains(misleading), "{text}");
        }
    }
}
