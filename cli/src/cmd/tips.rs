//! Replaces clap's tips for an unknown argument or command, which go by spelling alone, where they would mislead.

use super::Cli;
use clap::CommandFactory;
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

/// Commands of tiup that kq has under another name, and what to do instead.
const TIUP_COMMANDS: &[(&str, &str)] = &[
    ("clean", "use `kq topic delete` to remove records, or `kq cluster destroy` to remove the cluster"),
    ("display", "use `kq cluster status`"),
    ("edit-config", "edit cluster.toml, then run `kq cluster apply`"),
    ("exec", "use `kq xcall`"),
    ("import", "use `kq cluster init --from server.properties`"),
    ("list", "use `kq cluster list` for clusters, `kq topic list` for topics, or `kq releases`"),
    ("meta", "the hosts keep a copy of cluster.toml, which `kq cluster pull` gets"),
    ("patch", "use `kq cluster upgrade`"),
    ("prune", "there is nothing to prune, because `kq cluster scale-in` removes a node completely"),
    ("push", "use `kq dist`"),
    ("reload", "use `kq cluster apply`"),
    ("rename", "a deployed cluster cannot be renamed"),
    ("replay", "use `kq resume`"),
    ("show-config", "use `kq cluster show`"),
    ("template", "use `kq cluster init`"),
    ("tls", "use `kq cluster init --secure-existing`"),
];

pub(crate) fn correct(error: clap::Error, words: &[OsString]) -> clap::Error {
    match error.kind() {
        ErrorKind::InvalidSubcommand => correct_command(error, words),
        _ => correct_argument(error, words),
    }
}

fn correct_command(mut error: clap::Error, words: &[OsString]) -> clap::Error {
    let typed = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
    if let Some(tip) = typed.and_then(|typed| command_tip(&typed, words)) {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// The tip for a word after `kq` or `kq cluster` that is tiup's, or that belongs after the other of the two.
fn command_tip(typed: &str, words: &[OsString]) -> Option<String> {
    let root = Cli::command();
    let (other, prefix) = match words {
        [_, word, ..] if word == typed => (root.find_subcommand("cluster")?, "kq cluster"),
        [_, group, word, ..] if group == "cluster" && word == typed => (&root, "kq"),
        _ => return None,
    };
    if let Some((_, tip)) = TIUP_COMMANDS.iter().find(|(name, _)| *name == typed) {
        return Some((*tip).to_owned());
    }
    let command = other.find_subcommand(typed)?;
    Some(format!("use `{prefix} {}`", command.get_name()))
}

fn correct_argument(mut error: clap::Error, words: &[OsString]) -> clap::Error {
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
            ("kq start", "`kq cluster start`", "transactions"),
            ("kq -C prod status", "`kq cluster status`", "set-aside"),
            ("kq cluster display prod", "`kq cluster status`", "disable"),
            ("kq cluster reload", "`kq cluster apply`", "replace"),
            ("kq cluster prune", "nothing to prune", "similar"),
            ("kq cluster rename", "cannot be renamed", "similar"),
            ("kq cluster audit", "`kq audit`", "similar"),
            ("kq cluster statsu", "'status'", "use `"),
            ("kq consume orders --from-begining", "--from-beginning", "--color"),
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let text = Cli::from_words(&words).unwrap_err().to_string();
            assert!(text.contains(tip) && !text.contains(misleading), "{text}");
        }
    }
}
