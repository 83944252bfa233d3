//! Rewrites the command lines that people know from other Kafka tools into the form that the command tree defines.
//! Every form that is rewritten here would otherwise be a usage error.

use super::uniform::size_in_bytes;
use crate::args::{ConnectArgs, TimeoutArgs};
use clap::{Arg, Args, Command};
use std::cell::Cell;
use std::ffi::OsString;

/// Moves connection flags behind the subcommand, drops `topic` before `produce` and `consume`, and expands the
/// arguments of those two and of the `topic` and `cluster` commands. Sizes become numbers of bytes. `words` starts
/// with the program's name.
pub(crate) fn expand(root: &Command, words: &[OsString]) -> Vec<OsString> {
    let connection = TimeoutArgs::augment_args(ConnectArgs::augment_args(Command::new("connection")));
    let (program, mut rest) = words.split_at(words.len().min(1));
    let mut command = root;
    let mut path = Vec::new();
    let mut flags = Vec::new();
    while let Some(word) = rest.first().filter(|_| command.is_subcommand_required_set()) {
        if let Some(flag) = Flag::first(&connection, rest) {
            flags.extend_from_slice(flag.words);
            rest = &rest[flag.words.len()..];
        } else if command.get_name() == "topic" && (word == "produce" || word == "consume") {
            path.clear();
            command = root;
        } else if let Some(subcommand) = command.find_subcommand(word) {
            path.push(word.clone());
            command = subcommand;
            rest = &rest[1..];
        } else {
            // With the flags last, clap reports this word, or shows the help that it asks for.
            return [program, path.as_slice(), rest, flags.as_slice()].concat();
        }
    }
    let mut arguments = [flags.as_slice(), rest].concat();
    arguments = rewrite(command, &arguments, |word, value| Some(vec![size_in_bytes(command, word, value?)?]));
    if matches!(command.get_name(), "console-producer" | "console-consumer") {
        arguments = expand_console(command, &arguments);
    }
    match path.first().and_then(|group| root.find_subcommand(group)).map(Command::get_name) {
        Some("cluster") => arguments = expand_cluster_name(command, &arguments),
        Some("topic") if command.get_positionals().next().is_some() => arguments = drop_topic_flag(command, &arguments),
        _ => {}
    }
    [program, path.as_slice(), arguments.as_slice()].concat()
}

/// Turns a bare word into `--topic WORD` unless a topic is named already, and `-o FORMAT` into `--output FORMAT`. No format is a valid offset.
fn expand_console(command: &Command, arguments: &[OsString]) -> Vec<OsString> {
    let output = command.get_arguments().find(|arg| arg.get_id() == "output");
    let formats = output.map(Arg::get_possible_values).unwrap_or_default();
    let has_topic = Cell::new(false);
    rewrite(command, arguments, |word, value| {
        has_topic.set(has_topic.get() || (value.is_some() && (word.starts_with("-t") || word.starts_with("--topic"))));
        None
    });
    rewrite(command, arguments, |word, value| match value {
        Some(value) if word.starts_with("-o") && formats.iter().any(|format| format.matches(value, false)) => {
            Some(vec![format!("--output={value}")])
        }
        None if !word.starts_with('-') && !has_topic.replace(true) => Some(vec!["--topic".into(), word.into()]),
        _ => None,
    })
}

/// Turns a bare word into the cluster's name, unless the command may take it for a host or a version.
fn expand_cluster_name(command: &Command, arguments: &[OsString]) -> Vec<OsString> {
    let flag = command.get_arguments().filter_map(Arg::get_long).find(|long| *long == "cluster");
    let is_name = |word: &str| {
        let may_be_version = word.starts_with(|c: char| c.is_ascii_digit()) || word.contains('.');
        !word.starts_with('-') && command.get_positionals().all(|arg| arg.get_id() == "version" && !may_be_version)
    };
    rewrite(command, arguments, |word, _| Some(vec![format!("--{}={word}", flag.filter(|_| is_name(word))?)]))
}

/// Turns `--topic NAME` and `-t NAME` into `NAME`.
fn drop_topic_flag(command: &Command, arguments: &[OsString]) -> Vec<OsString> {
    let with_flag = command.clone().arg(Arg::new("topic-flag").short('t').long("topic"));
    rewrite(&with_flag, arguments, |word, value| {
        let is_flag = word == "--topic" || word.starts_with("--topic=") || word == "-t";
        Some(vec![value.filter(|name| is_flag && !name.starts_with('-'))?.to_owned()])
    })
}

/// Calls `replace` with each argument before `--`, and with its value if it is a flag. `None` keeps the argument.
fn rewrite(
    command: &Command,
    mut rest: &[OsString],
    replace: impl Fn(&str, Option<&str>) -> Option<Vec<String>>,
) -> Vec<OsString> {
    let mut rewritten: Vec<OsString> = Vec::new();
    while let Some(word) = rest.first().filter(|word| *word != "--") {
        let flag = Flag::first(command, rest);
        let (words, later) = rest.split_at(flag.as_ref().map_or(1, |flag| flag.words.len()));
        match replace(&word.to_string_lossy(), flag.and_then(|flag| flag.value).as_deref()) {
            Some(replacement) => rewritten.extend(replacement.into_iter().map(OsString::from)),
            None => rewritten.extend_from_slice(words),
        }
        rest = later;
    }
    rewritten.extend_from_slice(rest);
    rewritten
}

/// A flag that takes a value.
struct Flag<'a> {
    /// The flag, and its value if that is a separate word.
    words: &'a [OsString],
    /// `None` if the value is left out.
    value: Option<String>,
}

impl<'a> Flag<'a> {
    /// The flag of `command` that `words` starts with: `--name VALUE`, `--name=VALUE`, `-n VALUE` or `-nVALUE`. A short
    /// flag may follow switches, as in `-en 5`.
    fn first(command: &Command, words: &'a [OsString]) -> Option<Flag<'a>> {
        let word = words.first()?.to_string_lossy();
        let with_value = || command.get_arguments().filter(|arg| arg.get_action().takes_values());
        let (arg, attached) = match word.strip_prefix("--") {
            Some(long) => {
                let (name, attached) = long.split_at(long.find('=').unwrap_or(long.len()));
                let is_alias = |arg: &Arg| arg.get_all_aliases().unwrap_or_default().contains(&name);
                (with_value().find(|arg| arg.get_long() == Some(name) || is_alias(arg))?, attached)
            }
            None => {
                let shorts = word.strip_prefix('-')?;
                shorts.char_indices().find_map(|(at, short)| {
                    let arg = with_value().find(|arg| arg.get_short() == Some(short))?;
                    Some((arg, &shorts[at + short.len_utf8()..]))
                })?
            }
        };
        if !attached.is_empty() {
            let value = attached.strip_prefix('=').unwrap_or(attached);
            return Some(Flag { words: &words[..1], value: Some(value.to_owned()) });
        }
        let next = words.get(1).map(|next| next.to_string_lossy().into_owned());
        let value = next.filter(|next| !next.starts_with('-') || next == "-" || arg.is_allow_hyphen_values_set());
        Some(Flag { words: &words[..1 + usize::from(value.is_some())], value })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cmd::Cli;
    use clap::CommandFactory;

    fn check(typed: &str, expected: &str) {
        let words = |line: &str| format!("kq {line}").split_whitespace().map(OsString::from).collect::<Vec<_>>();
        assert_eq!(expand(&Cli::command(), &words(typed)), words(expected), "{typed}");
    }

    #[test]
    fn short_forms_are_expanded() {
        check("produce t -k a", "produce --topic t -k a");
        check("topics consume -g t -en 5 t", "consume -g t -en 5 --topic t");
        check("-b h:1 topic -Cprod --timeout=5s list -v", "topic list -b h:1 -Cprod --timeout=5s -v");
        check("--broker-list h:1 topic produce t", "produce --broker-list h:1 --topic t");
        check("-C topic xcall uptime", "xcall -C topic uptime");
        check("consume -o -10 t -o json", "consume -o -10 --topic t --output=json");
        check("consume t -ohex", "consume --topic t --output=hex");
        check("-b h:1 topic frobnicate", "topic frobnicate -b h:1");
        check("topic create --topic first -p 3 -t b --topic=c", "topic create first -p 3 b c");
        check("cluster rebalance --throttle 50MB/s", "cluster rebalance --throttle=52428800");
        check("produce 1K --batch-size=1.5K -k 1K", "produce --topic 1K --batch-size=1536 -k 1K");
        check("cluster start prod -N kq2", "cluster start --cluster=prod -N kq2");
        check("cluster upgrade prod 0.5.0", "cluster upgrade --cluster=prod 0.5.0");
    }

    #[test]
    fn full_forms_are_unchanged() {
        for line in [
            "",
            "--version",
            "console-producer -z -t t --acks -1 --file - --compress zstd",
            "console-consumer --topic json -o start:end -g json --output json",
            "topic create produce consume -o json",
            "bench produce -t t",
            "dump-log --max-bytes 18446744073709551615",
            "cluster scale-out kq4 --rack a",
            "cluster destroy --yes-name prod",
            "cluster deploy 0.5.0",
            "cluster init test --hosts a,b",
            "topic delete --topic=--regex",
            "topic delete -topic keep",
            "xcall -- kq -b h:1 consume t",
        ] {
            check(line, line);
        }
    }
}
