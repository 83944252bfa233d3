//! Command-line parsing: kqd's own flags, plus the syntax of Kafka's start script (`server.properties --override
//! key=value`).

use crate::input;
use kq::config::{BrokerSettings, ConfigError, Entry, load, parse_toml, provider};
use std::ffi::OsString;
use std::path::PathBuf;

/// The `--help` text.
pub const HELP: &str = "\
kqd: a Kafka-compatible broker

Usage: kqd [OPTIONS] [FILE]

  FILE                     configuration file; same as --config
  --config FILE            server.toml or a Kafka server.properties; without a file, the defaults apply
  --override KEY=VALUE     override one setting from the file; may be repeated
  --data-dir DIR           short for --override log.dirs=DIR
  --check-config           report all configuration problems and exit without touching ports or directories
  --ready                  print one line to stdout when the broker accepts clients:
                           READY NAME://HOST:PORT[,NAME://HOST:PORT...] http=HOST:PORT (or http=off)
  --quiet                  log to server.log only, not to stderr
  --debug                  include DEBUG messages in the log
  --accept-damaged-metadata
                           start even if the metadata log has lost flushed records; logs of topics missing
                           from the remaining metadata are set aside
  --accept-lost-logs       recreate partitions as empty if their only replica was in a lost log directory
  --exit-with-parent       shut down (as on SIGTERM) when the parent process exits
  --version                print the version
  --help                   print this help

SIGTERM and SIGINT start a clean shutdown; a second signal exits immediately.
Exit codes: 0 stopped cleanly, 1 startup or runtime failure, 2 invalid usage or configuration.
";

/// Parsed command-line options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    pub config: Option<PathBuf>,
    /// Key-value pairs that override the configuration file.
    pub overrides: Vec<(String, String)>,
    /// Check the configuration instead of running.
    pub check_config: bool,
    /// Print the `READY` line when the broker accepts clients.
    pub ready_line: bool,
    /// Write only startup errors to stderr.
    pub quiet: bool,
    /// Log debug messages.
    pub debug: bool,
    /// Start with the remainder of a damaged metadata log.
    pub accept_damaged_metadata: bool,
    /// Recreate logs from lost directories as empty.
    pub accept_lost_logs: bool,
    /// Shut down when the parent process exits.
    pub exit_with_parent: bool,
}

/// The action selected on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Run the broker.
    Run(Options),
    /// Print the text and exit.
    Print(String),
}

/// Parses the arguments, excluding the program name.
///
/// # Errors
/// Returns a one-line usage error for stderr.
pub fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Command, String> {
    let mut options = Options::default();
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let text = arg.to_str().unwrap_or("");
        let (flag, inline) = match text.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => (flag, Some(OsString::from(value))),
            _ => (text, None),
        };
        let mut value = || inline.clone().or_else(|| args.next()).ok_or_else(|| format!("{flag} needs a value"));
        match flag {
            "--help" | "-h" => return Ok(Command::Print(HELP.to_owned())),
            "--version" | "-V" => return Ok(Command::Print(format!("kqd {}\n", env!("CARGO_PKG_VERSION")))),
            "--config" => set_config(&mut options, value()?.into())?,
            "--override" => options.overrides.push(pair(value()?)?),
            "--data-dir" => {
                let dir = value()?.into_string().map_err(|_| "--data-dir must be UTF-8".to_owned())?;
                options.overrides.push(("log.dirs".to_owned(), dir));
            }
            "--check-config" => options.check_config = true,
            "--ready" => options.ready_line = true,
            "--quiet" => options.quiet = true,
            "--debug" => options.debug = true,
            "--accept-damaged-metadata" => options.accept_damaged_metadata = true,
            "--accept-lost-logs" => options.accept_lost_logs = true,
            "--exit-with-parent" => options.exit_with_parent = true,
            _ if text.starts_with('-') && text.len() > 1 => return Err(format!("unknown option {text}")),
            _ => set_config(&mut options, arg.into())?,
        }
    }
    Ok(Command::Run(options))
}

fn set_config(options: &mut Options, file: PathBuf) -> Result<(), String> {
    match options.config.replace(file) {
        None => Ok(()),
        Some(first) => Err(format!("more than one configuration file given (the first is {})", first.display())),
    }
}

fn pair(value: OsString) -> Result<(String, String), String> {
    let text = value.into_string().map_err(|_| "--override must be UTF-8".to_owned())?;
    let (key, value) = text.split_once('=').ok_or_else(|| format!("--override {text}: expected KEY=VALUE"))?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// A valid configuration.
#[derive(Debug)]
pub struct Loaded {
    pub settings: BrokerSettings,
    /// Lines to log as warnings.
    pub warnings: Vec<String>,
    /// Lines to log at INFO level.
    pub notes: Vec<String>,
}

/// Reads the configuration file, applies the overrides and resolves config providers.
///
/// # Errors
/// Returns one line per problem, with its location and a suggested fix. Warnings come first.
pub fn settings(options: &Options) -> Result<Loaded, Vec<String>> {
    let (mut entries, mut place, mut is_toml) = (Vec::new(), String::new(), false);
    if let Some(file) = &options.config {
        place = format!("{}: ", file.display());
        is_toml = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
        let unreadable = |error| vec![format!("cannot read {}: {error}", file.display())];
        entries = match is_toml {
            true => {
                parse_toml(&input::read_config(file).map_err(unreadable)?).map_err(|e| vec![format!("{place}{e}")])?
            }
            false => input::read_properties(file).map_err(unreadable)?,
        };
    }
    for (key, value) in &options.overrides {
        entries.retain(|entry: &Entry| !replaces(key, &entry.key));
        entries.push(Entry { line: 0, key: key.clone(), value: value.clone() });
    }
    let mut errors = provider::resolve(&mut entries, &input::Process, load::is_used);
    // Kafka ignores unknown keys in properties files. TOML and overrides are written for kqd, so unknown keys there are
    // errors.
    let mut report = BrokerSettings::check(&entries, |entry| !is_toml && entry.line > 0);
    report.errors.retain(|error| error.name.is_none() || errors.iter().all(|unresolved| unresolved.name != error.name));
    errors.append(&mut report.errors);
    errors.sort_by_key(|error| error.line);
    let locate = |text: String| match text.strip_prefix("line 0: ") {
        Some(rest) => format!("--override: {rest}"),
        None => format!("{place}{text}"),
    };
    let lines =
        |problems: &[ConfigError]| problems.iter().map(|problem| locate(problem.to_string())).collect::<Vec<_>>();
    let warnings = lines(&report.warnings);
    match report.settings.filter(|_| errors.is_empty()) {
        Some(settings) => Ok(Loaded { settings, warnings, notes: report.notes.into_iter().map(locate).collect() }),
        None => Err(warnings.iter().map(|warning| format!("warning: {warning}")).chain(lines(&errors)).collect()),
    }
}

/// Whether an override of `key` replaces the file's entry for `other`.
fn replaces(key: &str, other: &str) -> bool {
    let same = |a: &str, b: &str| (key == a && other == b) || (key == b && other == a);
    key == other || same("log.dir", "log.dirs") || same("node.id", "broker.id")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(args: &[&str]) -> Result<Options, String> {
        match parse(args.iter().map(OsString::from))? {
            Command::Run(options) => Ok(options),
            Command::Print(text) => Err(text),
        }
    }

    #[test]
    fn kafkas_shape_and_ours() {
        let options = run(&["server.properties", "--override", "a=b=c", "--override=x = y", "--ready"]).unwrap();
        assert_eq!(options.config, Some("server.properties".into()));
        assert_eq!(options.overrides, [("a".into(), "b=c".into()), ("x".into(), "y".into())]);
        assert!(options.ready_line && !options.quiet);
        assert_eq!(run(&["--config=a.toml"]).unwrap().config, Some("a.toml".into()));
        assert_eq!(run(&["--data-dir", "/d"]).unwrap().overrides, [("log.dirs".into(), "/d".into())]);
        assert_eq!(run(&["--override"]), Err("--override needs a value".into()));
        assert_eq!(run(&["--override", "a"]), Err("--override a: expected KEY=VALUE".into()));
        assert_eq!(run(&["--wat"]), Err("unknown option --wat".into()));
        assert_eq!(run(&["a", "--config", "b"]), Err("more than one configuration file given (the first is a)".into()));
        assert_eq!(run(&["--version"]), Err(format!("kqd {}\n", env!("CARGO_PKG_VERSION"))));
    }

    #[test]
    fn overrides_win_and_errors_say_where() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties");
        std::fs::write(&file, "num.partitions=3\nlog.dir=/a\nnode.id=4\n").unwrap();
        let mut options = Options { config: Some(file.clone()), ..Options::default() };
        options.overrides = vec![("log.dirs".into(), "/b".into()), ("broker.id".into(), "7".into())];
        let settings = settings(&options).unwrap().settings;
        assert_eq!((settings.num_partitions, settings.node_id), (3, 7));
        assert_eq!(settings.log_dirs, ["/b"]);
        options.overrides = vec![("num.partitons".into(), "1".into())];
        let why = super::settings(&options).unwrap_err().join("\n");
        assert_eq!(why, "--override: unknown setting num.partitons (hint: did you mean num.partitions?)");
        std::fs::write(&file, "\nnum.partitions=x\n").unwrap();
        options.overrides.clear();
        let why = super::settings(&options).unwrap_err().join("\n");
        assert!(why.starts_with(&format!("{}: line 2: ", file.display())), "{why}");
    }
}
