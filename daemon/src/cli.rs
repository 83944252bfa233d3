//! Command-line parsing: kqd's own flags, plus the syntax of Kafka's start script (`server.properties --override
//! key=value`).

use crate::environment::Variables;
use crate::{input, memory_plan};
use clap::Parser;
use kq_base::limits::MemoryLimit;
use kq_base::types::{NodeId, Uuid};
use kq_config::table::{self, KnownName};
use kq_config::{BrokerSettings, ConfigError, Entry, excerpt, jaas, load, parse_toml, provider, roles};
use kq_meta::NewTopic;
use std::ffi::OsString;
use std::path::PathBuf;

const AFTER_HELP: &str = "SIGTERM and SIGINT start a clean shutdown; a second signal exits immediately.
Exit codes: 0 stopped cleanly, 1 startup or runtime failure, 2 invalid usage or configuration.";

/// A Kafka-compatible broker
#[derive(Clone, Default, PartialEq, Eq, Parser)]
#[command(name = "kqd", version, after_help = AFTER_HELP, no_binary_name = true, args_override_self = true)]
pub(crate) struct Options {
    /// Configuration file; same as --config
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// server.toml or a Kafka server.properties; without a file, the defaults apply
    #[arg(long = "config", value_name = "FILE", allow_hyphen_values = true)]
    config_flags: Vec<PathBuf>,
    /// Override one setting of the file; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = parse_override)]
    pub overrides: Vec<(String, String)>,
    /// Read settings from KAFKA_* variables and the cluster id from CLUSTER_ID, as Kafka's container image does; they
    /// override the file, and --override overrides them
    #[arg(long)]
    env: bool,
    /// Run as in kq's container image: log to stderr only, log the lines that Testcontainers waits for, and fail
    /// /readyz while an internal topic cannot be created
    #[arg(long, conflicts_with = "quiet")]
    pub container: bool,
    /// Short for --override log.dirs=DIR
    #[arg(long, value_name = "DIR", allow_hyphen_values = true)]
    data_dir: Option<String>,
    /// Report all configuration problems and exit, without touching ports or directories
    #[arg(long, group = "action")]
    pub check_config: bool,
    /// Print one line to stdout when the broker accepts clients: READY NAME://HOST:PORT[,...] http=HOST:PORT (or
    /// http=off), and registry=URL if it serves the schema registry
    #[arg(long = "ready")]
    pub ready_line: bool,
    /// Log to server.log only, not to stderr
    #[arg(long)]
    pub quiet: bool,
    /// Include DEBUG messages in the log, also those of Raft and the ZooKeeper client
    #[arg(long)]
    pub debug: bool,
    /// Start even if the metadata log has lost flushed records; logs of topics that the remaining metadata does not
    /// have are set aside
    #[arg(long)]
    pub accept_damaged_metadata: bool,
    /// Serve partitions whose only replica is lost or incomplete, with the records that remain
    #[arg(long)]
    pub accept_lost_logs: bool,
    /// Print the position of this node's metadata log and exit. The latest has the greatest formation, term and index
    #[arg(long, group = "action")]
    pub describe_metadata: bool,
    /// Write this node's metadata to a new file and exit
    #[arg(long, value_name = "FILE", group = "action")]
    pub export_metadata: Option<PathBuf>,
    /// After the loss of a majority of the quorum or of the data in ZooKeeper: prepare this stopped node and exit. Run
    /// it once on each node that still has its data, with the ids of all of them. The first must have the latest
    /// metadata, and becomes the only voter or writes it to ZooKeeper
    #[arg(long, value_name = "ID,...", value_delimiter = ',', group = "action", action = clap::ArgAction::Set)]
    pub recover_quorum: Vec<NodeId>,
    /// With --recover-quorum: the first node takes the metadata from this export, not from its own log
    #[arg(long, value_name = "FILE", requires = "recover_quorum")]
    pub recover_from: Option<PathBuf>,
    /// Shut down, as on SIGTERM, when the parent process exits
    #[arg(long)]
    pub exit_with_parent: bool,
    /// The file given in either way.
    #[arg(skip)]
    pub config: Option<PathBuf>,
    /// The directory at which a relative path of a JAAS file starts. Empty for the current one.
    #[arg(skip)]
    pub working_dir: PathBuf,
    /// `KAFKA_OPTS`, and the environment variables that `--env` selects.
    #[arg(skip)]
    variables: Variables,
    #[arg(skip)]
    memory_limit: MemoryLimit,
}

impl Options {
    /// Derives the defaults of the large buffers from a memory limit.
    pub(crate) fn limited_to(self, memory_limit: MemoryLimit) -> Options {
        Options { memory_limit, ..self }
    }
}

/// Leaves out the overrides, which may contain passwords.
impl std::fmt::Debug for Options {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options").field("config", &self.config).finish_non_exhaustive()
    }
}

/// Parses the arguments, excluding the program name. `--help` and `--version` are returned as errors, as clap does.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Options, clap::Error> {
    parse_in(args, std::env::vars_os())
}

/// Like [`parse`], with the given environment variables.
pub(crate) fn parse_in(
    args: impl IntoIterator<Item = OsString>,
    environment: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Options, clap::Error> {
    let mut command = <Options as clap::CommandFactory>::command();
    let matches = command.try_get_matches_from_mut(args)?;
    let mut options = <Options as clap::FromArgMatches>::from_arg_matches(&matches)?;
    let mut files = options.file.iter().chain(&options.config_flags);
    options.config = files.next().cloned();
    if let (Some(first), Some(second)) = (&options.config, files.next()) {
        let message = format!("more than one configuration file: {} and {}", first.display(), second.display());
        return Err(command.error(clap::error::ErrorKind::ArgumentConflict, message));
    }
    if let (Some(dir), Some(index)) = (options.data_dir.take(), matches.index_of("data_dir")) {
        // It counts as an override at its position, so that the last one wins.
        let position = matches.indices_of("overrides").into_iter().flatten().filter(|other| *other < index).count();
        options.overrides.insert(position, (kq_config::declared!(Broker, "log.dirs").to_owned(), dir));
    }
    let environment: Vec<(OsString, OsString)> = environment.into_iter().collect();
    let java_options = environment.iter().find(|(name, _)| name == jaas::JAVA_OPTIONS).map(|(_, value)| value.clone());
    if options.env {
        let variables = Variables::select(environment);
        options.variables = variables.map_err(|why| command.error(clap::error::ErrorKind::InvalidValue, why))?;
    }
    options.variables.set_java_options(&java_options.unwrap_or_default().to_string_lossy());
    Ok(options)
}

fn parse_override(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// A valid configuration.
#[derive(Debug)]
pub(crate) struct LoadedConfig {
    pub settings: BrokerSettings,
    /// Lines to log as warnings.
    pub warnings: Vec<String>,
    /// Lines to log at INFO level.
    pub notes: Vec<String>,
    /// The id that the cluster must have, from `CLUSTER_ID`.
    pub cluster_id: Option<Uuid>,
    /// The text of `CLUSTER_ID`, which clients see.
    pub cluster_name: Option<String>,
    /// The topics of `KAFKA_CREATE_TOPICS`.
    pub topics: Vec<NewTopic>,
}

/// Reads the configuration file, applies the environment and the overrides, resolves config providers, and reads the
/// JAAS file.
///
/// # Errors
/// Returns one line per problem, with its location and a suggested fix. Warnings come first.
pub(crate) fn settings(options: &Options) -> Result<LoadedConfig, Vec<String>> {
    let mut entries = Vec::new();
    let mut prefix = String::new();
    let mut is_toml = false;
    if let Some(file) = &options.config {
        prefix = format!("{}: ", file.display());
        is_toml = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"));
        let unreadable = |error| vec![format!("cannot read {}: {error}", file.display())];
        entries = match is_toml {
            true => {
                parse_toml(&input::read_config(file).map_err(unreadable)?).map_err(|e| vec![format!("{prefix}{e}")])?
            }
            false => input::read_properties(file).map_err(unreadable)?,
        };
    }
    options.variables.apply(&mut entries);
    for (key, value) in &options.overrides {
        entries.retain(|entry: &Entry| !replaces(key, &entry.key));
        entries.push(Entry { line: 0, key: key.clone(), value: value.clone() });
    }
    let mut errors = provider::resolve(&mut entries, &input::Process, load::is_used);
    let memory_limit = memory_plan::lowest_limit(options.memory_limit, &entries);
    memory_plan::add_defaults(memory_limit, &mut entries);
    roles::advertise_hostname(&mut entries, &rustix::system::uname().nodename().to_string_lossy());
    let jaas_problem = jaas::load_file(&mut entries, &input::Process, &options.working_dir).err();
    // Kafka ignores unknown keys in properties files and variables. TOML and overrides are written for kqd, so unknown
    // keys there are errors.
    let is_variable = |line| options.variables.name_at(line).is_some();
    let mut report = BrokerSettings::check(&entries, |entry| is_variable(entry.line) || (!is_toml && entry.line > 0));
    // The settings are invalid if they need a JAAS file that could not be read. Otherwise the file does not matter.
    (if report.settings.is_some() { &mut report.warnings } else { &mut errors }).extend(jaas_problem);
    report.warnings.extend(options.overrides.iter().filter_map(|(key, value)| exposed_secret(key, value)));
    report.errors.retain(|error| error.name.is_none() || errors.iter().all(|unresolved| unresolved.name != error.name));
    errors.append(&mut report.errors);
    errors.sort_by_key(|error| error.line);
    let locate = |text: String| {
        let located = text.strip_prefix("line ").and_then(|rest| rest.split_once(": "));
        let source = located.and_then(|(line, rest)| match line.parse::<usize>().ok()? {
            0 => Some(format!("--override: {rest}")),
            line => Some(format!("{}: {rest}", options.variables.name_at(line)?)),
        });
        source.unwrap_or_else(|| format!("{prefix}{text}"))
    };
    let lines =
        |problems: &[ConfigError]| problems.iter().map(|problem| locate(problem.to_string())).collect::<Vec<_>>();
    let mut warnings = lines(&report.warnings);
    match report.settings.filter(|_| errors.is_empty()) {
        Some(settings) => {
            warnings.extend(memory_plan::warning(memory_limit, &settings));
            let notes = report.notes.into_iter().map(locate).collect();
            let variables = &options.variables;
            let topics = variables.topics().map_err(|why| vec![why])?;
            let cluster_id = variables.cluster_id;
            let cluster_name = variables.cluster_name.clone();
            Ok(LoadedConfig { settings, warnings, notes, cluster_id, cluster_name, topics })
        }
        None => Err(warnings.iter().map(|warning| format!("warning: {warning}")).chain(lines(&errors)).collect()),
    }
}

/// A warning if an override puts a secret on the command line.
fn exposed_secret(key: &str, value: &str) -> Option<ConfigError> {
    let is_secret = matches!(table::known(key), Some(KnownName::Setting(setting)) if setting.sensitive);
    (is_secret && !value.is_empty() && !value.contains("${")).then(|| {
        let warning = ConfigError::new(format!("other users can read {} in the process list", excerpt(key)));
        warning.at(0).hint("set it in the configuration file, or with a config provider")
    })
}

/// Whether an override of `key` replaces the file's entry for `other`.
fn replaces(key: &str, other: &str) -> bool {
    let same = |a: &str, b: &str| (key == a && other == b) || (key == b && other == a);
    key == other
        || same(kq_config::declared!(Broker, "log.dir"), kq_config::declared!(Broker, "log.dirs"))
        || same(kq_config::declared!(Broker, "node.id"), kq_config::declared!(Broker, "broker.id"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(args: &[&str]) -> Result<Options, String> {
        parse(args.iter().map(OsString::from)).map_err(|error| error.to_string())
    }

    #[test]
    fn parses_kafka_and_kqd_arguments() {
        let options = run(&["server.properties", "--override", "a=b=c", "--override=x = y", "--ready"]).unwrap();
        assert_eq!(options.config, Some("server.properties".into()));
        assert_eq!(options.overrides, [("a".into(), "b=c".into()), ("x".into(), "y".into())]);
        assert!(options.ready_line && !options.quiet);
        assert_eq!(run(&["--config=a.toml"]).unwrap().config, Some("a.toml".into()));
        assert_eq!(run(&["--data-dir", "/d"]).unwrap().overrides, [("log.dirs".into(), "/d".into())]);
        let dirs = |args| run(args).unwrap().overrides.into_iter().map(|(_, dir)| dir).collect::<Vec<_>>();
        assert_eq!(dirs(&["--data-dir", "/a", "--override", "log.dirs=/b"]), ["/a", "/b"]);
        assert_eq!(dirs(&["--override", "log.dirs=/b", "--data-dir", "/a", "--quiet", "--quiet"]), ["/b", "/a"]);
        for (args, message) in [
            (&["--override"][..], "a value is required for '--override <KEY=VALUE>'"),
            (&["--override", "a"], "expected KEY=VALUE"),
            (&["--wat"], "unexpected argument '--wat'"),
            (&["a", "--config", "b"], "more than one configuration file: a and b"),
        ] {
            assert!(run(args).unwrap_err().contains(message), "{:?}", run(args));
        }
        assert_eq!(run(&["--version"]), Err(format!("kqd {}\n", env!("CARGO_PKG_VERSION"))));
    }

    #[test]
    fn variables_are_between_the_file_and_the_overrides() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.toml");
        std::fs::write(&file, "\"node.id\" = 4\n\"num.partitions\" = 2\n\"num.io.threads\" = 2\n").unwrap();
        let load = |flags: &[&str], variables: &[(&str, &str)]| {
            let args = flags.iter().map(OsString::from).chain([file.clone().into_os_string()]);
            let variables = variables.iter().map(|(name, value)| (OsString::from(name), OsString::from(value)));
            settings(&parse_in(args, variables).unwrap())
        };
        let variables = [("KAFKA_BROKER_ID", "5"), ("KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_SERVICE_PORT_X", "1")];
        let loaded = load(&["--env", "--override", "num.partitions=4"], &variables).unwrap();
        let settings = loaded.settings;
        assert_eq!((settings.node_id, settings.num_partitions, settings.num_io_threads), (5, 4, 2));
        assert!(loaded.warnings[0].starts_with("KAFKA_SERVICE_PORT_X: unknown setting"), "{:?}", loaded.warnings);
        assert_eq!(load(&[], &variables).unwrap().settings.node_id, 4);
        let why = load(&["--env"], &[("KAFKA_NUM_PARTITIONS", "x")]).unwrap_err().join("\n");
        assert!(why.starts_with("KAFKA_NUM_PARTITIONS: Invalid value x"), "{why}");
    }

    #[test]
    fn the_jaas_file_comes_from_kafka_opts_and_secrets_stay_hidden() {
        let dir = tempfile::tempdir().unwrap();
        let load = |listeners: &str| {
            let args = [listeners, "sasl.enabled.mechanisms=PLAIN", "ssl.key.password=hunter2"];
            let args = args.map(|setting| OsString::from(format!("--override={setting}")));
            let java = "-Xmx1g -Djava.security.auth.login.config=jaas.conf -Dzookeeper.ssl.keyStore.password=hunter2";
            let mut options = parse_in(args, [(OsString::from("KAFKA_OPTS"), OsString::from(java))]).unwrap();
            options.working_dir = dir.path().to_owned();
            let loaded = settings(&options);
            assert!(!format!("{options:?} {loaded:?}").contains("hunter2"));
            loaded
        };
        let sasl = "listeners=SASL_PLAINTEXT://127.0.0.1:0";
        let problems = load(sasl).unwrap_err();
        assert_eq!(problems.len(), 2, "{problems:?}");
        assert!(problems[0].starts_with("warning: --override: other users can read ssl.key.password"), "{problems:?}");
        assert!(problems[1].starts_with("KAFKA_OPTS: cannot use the JAAS file jaas.conf: "), "{problems:?}");
        assert!(load("listeners=PLAINTEXT://127.0.0.1:0").unwrap().warnings[0].starts_with("KAFKA_OPTS: "));
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"hunter2\"";
        std::fs::write(dir.path().join("jaas.conf"), format!("KafkaServer {{\n{module}\n}};")).unwrap();
        assert!(load(sasl).unwrap_err()[1].contains("jaas.conf: line 3: expected a semicolon"));
        std::fs::write(dir.path().join("jaas.conf"), format!("KafkaServer {{\n{module};\n}};")).unwrap();
        let security = load(sasl).unwrap().settings.security;
        assert_eq!(security.listeners[0].sasl.as_ref().unwrap().plain_users["a"].expose(), "hunter2");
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
