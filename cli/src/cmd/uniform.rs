//! Rules for every command: each accepts `-y`, and each flag whose value is named `BYTES` accepts a size with a unit.

use super::{shorthand, tips};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Command};
use kq_cli_base::units::{SIZE_EXPECTED, whole_bytes};
use std::ffi::OsString;

/// Parses a command line, which starts with the program's name.
///
/// # Errors
/// The command line is invalid, or asks for help.
pub(crate) fn parse(tree: Command, words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let words = shorthand::expand(&tree, words);
    accept_yes(tree).try_get_matches_from(&words).map_err(|error| tips::correct(explain_sizes(error), &words))
}

/// Gives a hidden `-y` to the commands that have none, so that a script can pass it to all.
fn accept_yes(command: Command) -> Command {
    let command = command.mut_subcommands(accept_yes);
    if command.is_subcommand_required_set() || command.get_arguments().any(|arg| arg.get_short() == Some('y')) {
        return command;
    }
    command.arg(Arg::new("yes").short('y').long("yes").action(ArgAction::SetTrue).hide(true))
}

/// If `word` is a size flag of `command` and its `value` has a unit, returns the flag with a number of bytes. The
/// flag's own parser then checks the range.
pub(crate) fn size_in_bytes(command: &Command, word: &str, value: &str) -> Option<String> {
    let long = word.strip_prefix("--")?.split('=').next()?;
    let flag = command.get_arguments().find(|arg| arg.get_long() == Some(long) && takes_bytes(arg))?;
    if value.parse::<f64>().is_ok() {
        return None;
    }
    let size = value.strip_suffix("/s").filter(|_| is_rate(flag)).unwrap_or(value);
    Some(format!("--{long}={}", whole_bytes(size)?))
}

fn takes_bytes(arg: &Arg) -> bool {
    arg.get_value_names().unwrap_or_default().iter().any(|name| name.as_str() == "BYTES")
}

fn is_rate(arg: &Arg) -> bool {
    arg.get_help().is_some_and(|help| help.to_string().contains("bytes per second"))
}

fn explain_sizes(mut error: clap::Error) -> clap::Error {
    let is_size = error.get(ContextKind::InvalidArg).is_some_and(|flag| flag.to_string().ends_with("<BYTES>"));
    if is_size && error.kind() == ErrorKind::ValueValidation {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![SIZE_EXPECTED.into()]));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cmd::Cli;
    use clap::CommandFactory;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    /// Every command that can run, with the words that name it.
    fn commands<'a>(command: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
        let own = (!command.is_subcommand_required_set()).then(|| (path.to_owned(), command));
        let below = command.get_subcommands().flat_map(|sub| commands(sub, &format!("{path} {}", sub.get_name())));
        below.chain(own).collect()
    }

    #[test]
    fn every_command_accepts_yes_and_the_same_sizes() {
        let tree = Cli::command();
        let mut parser = accept_yes(Cli::command());
        let mut accepts = |line: String| {
            let error = parser.try_get_matches_from_mut(shorthand::expand(&tree, &words(&line))).err();
            assert!(
                error.as_ref().is_none_or(|it| it.kind() == ErrorKind::MissingRequiredArgument),
                "{line}: {error:?}"
            );
        };
        for (path, command) in commands(&tree, "kq") {
            accepts(format!("{path} -y"));
            accepts(format!("{path} --yes"));
            for flag in command.get_arguments().filter(|arg| arg.get_action().takes_values()) {
                let long = flag.get_long().unwrap_or_default();
                if is_rate(flag) || long == "throttle" {
                    accepts(format!("{path} --{long}=2MiB/s"));
                }
                if takes_bytes(flag) || is_rate(flag) || long.ends_with("-size") || long.ends_with("-bytes") {
                    for size in ["2048", "2k", "2KB", "2Ki", "1.1MiB"] {
                        accepts(format!("{path} --{long} {size}"));
                    }
                }
            }
        }
    }

    #[test]
    fn a_size_must_suit_its_flag() {
        for size in ["0K", "2G", "1M/s", "5X"] {
            let error = parse(Cli::command(), &words(&format!("kq bench consume --fetch-size {size}"))).unwrap_err();
            assert!(error.to_string().contains(SIZE_EXPECTED), "{error}");
        }
    }

    #[test]
    fn a_remote_command_keeps_its_own_yes() {
        let matches = parse(Cli::command(), &words("kq xcall -y apt -y upgrade --yes")).unwrap();
        let command: Vec<_> = matches.subcommand_matches("xcall").unwrap().get_raw("command").unwrap().collect();
        assert_eq!(command, ["apt", "-y", "upgrade", "--yes"]);
    }
}
