//! `kq --complete LINE [WORD]`, which the completion scripts run to offer topics, groups and profiles.
//!
//! `LINE` is the command line up to the cursor. The output has one completion per line, and the exit code is 1 if no
//! name belongs at the cursor. Only bash passes `WORD`, the end of the line that it will replace.

use super::line::Line;
use crate::args::ConnectArgs;
use crate::cmd::uniform;
use clap::{ArgMatches, Command};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::is_unprintable;
use kq_client::admin::groups::list_groups;
use kq_client::connection::profile::Profiles;
use kq_client::connection::{Kafka, Settings};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// The first argument that selects this mode.
pub(crate) const FLAG: &str = "--complete";
/// The longest that the shell waits for names.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Stands for the word at the cursor, so that the parser shows which argument receives it.
const CURSOR: &str = "kq-word-at-the-cursor";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Topic,
    Group,
    Profile,
}

/// Prints the completions. `arguments` are those after [`FLAG`].
pub(crate) fn run(tree: Command, arguments: &[OsString]) -> ExitCode {
    let mut arguments = arguments.iter().map(|argument| argument.to_str().unwrap_or_default());
    let text = arguments.next().unwrap_or_default();
    let kept_by_bash = arguments.next().map(|word| Line::split(text.strip_suffix(word).unwrap_or(text)));
    let line = Line::split(text);
    let Some((kind, connect)) = expected_name(tree, &line) else { return ExitCode::FAILURE };

    // The thread also bounds the waits that the client's timeout does not, such as for a file or a login.
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send(list(kind, &connect).unwrap_or_default()));
    let names = receiver.recv_timeout(TIMEOUT).unwrap_or_default();

    let flag = attached_flag(&line.current);
    let words = names.iter().filter(|name| stays_text(name)).map(|name| format!("{flag}{name}"));
    for word in words.filter(|word| word.starts_with(line.current.as_str())) {
        let completion = match &kept_by_bash {
            Some(kept) => kept.bash_suffix(&word),
            None => Some(word),
        };
        if let Some(completion) = completion {
            let _ = writeln!(std::io::stdout(), "{completion}");
        }
    }
    ExitCode::SUCCESS
}

/// Any client can choose a group's name. It must not become a flag, a home directory or a command to the terminal.
fn stays_text(name: &str) -> bool {
    !name.is_empty() && !name.starts_with(['-', '~']) && !name.contains(is_unprintable)
}

/// The `--topic=` of `--topic=orders`, and empty for other words.
fn attached_flag(word: &str) -> &str {
    word.find('=').filter(|_| word.starts_with("--")).map_or("", |at| &word[..=at])
}

/// The kind of name that belongs at the cursor, and the connection flags before it.
fn expected_name(tree: Command, line: &Line) -> Option<(Kind, ConnectArgs)> {
    let flag = attached_flag(&line.current);
    if flag.is_empty() && line.current.starts_with('-') {
        return None;
    }
    // This flag may come before the subcommand, where the parser does not know it.
    if line.words.last().is_some_and(|word| word == "-C" || word == "--cluster") {
        return Some((Kind::Profile, ConnectArgs::default()));
    }

    let words: Vec<OsString> =
        line.words.iter().cloned().chain([format!("{flag}{CURSOR}")]).map(OsString::from).collect();
    let root = uniform::parse(tree.ignore_errors(true), &words).ok()?;

    let mut path = Vec::new();
    let mut matches = &root;
    while let Some((name, inner)) = matches.subcommand() {
        path.push(name);
        matches = inner;
    }
    let id = matches.ids().find(|id| values(matches, id.as_str()).iter().any(|value| value == CURSOR))?;
    let connect = ConnectArgs {
        bootstrap_server: values(matches, "bootstrap_server").pop(),
        cluster: values(matches, "cluster").pop(),
        settings: values(matches, "settings"),
        command_config: values(matches, "command_config").pop().as_deref().map(expand_home),
    };
    Some((kind_of(&path, id.as_str(), matches)?, connect))
}

/// The kind of existing name that the argument `id` of the command at `path` takes.
fn kind_of(path: &[&str], id: &str, matches: &ArgMatches) -> Option<Kind> {
    match (path, id) {
        (_, "cluster") => Some(Kind::Profile),
        // These take new names or patterns.
        ([_, "create"] | ["mirror", "update"] | ["playground"], _) => None,
        (["profile", _], "name") => Some(Kind::Profile),
        (["topic", _], "name" | "names") | (["set-aside", "copy"], "to") | (["mirror", _], "replace") => {
            Some(Kind::Topic)
        }
        (_, "topic" | "topics" | "schemas_topic") => Some(Kind::Topic),
        (_, "group" | "groups" | "queue") | (["group", "copy"], "from" | "to") | (["group", _], "named" | "more") => {
            Some(Kind::Group)
        }
        (["config", _], "words") => match [values(matches, "entity"), values(matches, "words")].concat().as_slice() {
            [entity, _] if entity == "topic" => Some(Kind::Topic),
            [entity, _] if entity == "group" => Some(Kind::Group),
            _ => None,
        },
        _ => None,
    }
}

fn values(matches: &ArgMatches, id: &str) -> Vec<String> {
    let raw = matches.try_get_raw(id).ok().flatten();
    raw.into_iter().flatten().map(|value| value.to_string_lossy().into_owned()).collect()
}

fn expand_home(path: &str) -> PathBuf {
    match path.strip_prefix("~/").zip(std::env::var_os("HOME")) {
        Some((inside, home)) => PathBuf::from(home).join(inside),
        None => PathBuf::from(path),
    }
}

fn list(kind: Kind, connect: &ConnectArgs) -> Result<BTreeSet<String>, Failure> {
    let profiles = Profiles::load()?;
    if kind == Kind::Profile {
        return Ok(profiles.profiles.into_keys().collect_set());
    }
    let mut kafka = Kafka::new(Settings::resolve(&connect.sources(), Some(TIMEOUT), &profiles)?);
    if kind == Kind::Group {
        return Ok(list_groups(&mut kafka, &[], &[])?.into_iter().map(|listing| listing.group).collect_set());
    }
    kafka.refresh_all()?;
    Ok(kafka.cluster.topics.values().filter(|topic| !topic.internal).map(|topic| topic.name.clone()).collect_set())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cmd::Cli;
    use clap::CommandFactory;

    fn check(expected: Option<Kind>, lines: &[&str]) {
        for line in lines {
            let found = expected_name(Cli::command(), &Line::split(&format!("kq {line}")));
            assert_eq!(found.map(|(kind, _)| kind), expected, "{line}");
        }
    }

    #[test]
    fn the_argument_at_the_cursor_selects_the_names() {
        check(Some(Kind::Topic), &["produce ", "topics delete a o", "group seek g --topic=o", "config get topic "]);
        check(
            Some(Kind::Group),
            &["-b h:1 group lag ", "group describe --group ", "consume t -g ", "group copy a ", "config set group b"],
        );
        check(Some(Kind::Profile), &["-C ", "topic create -C ", "profile use ", "cluster start p"]);
        check(None, &["", "topic ", "topic create ", "topic delete --", "produce t --file ", "config get topic t "]);
    }

    #[test]
    fn names_that_would_act_are_not_offered() {
        assert!(stays_text("a b;é"));
        assert!(!["", "-y", "~root", "a\nb", "a\tb", "\u{1b}[2J"].into_iter().any(stays_text));
    }
}
