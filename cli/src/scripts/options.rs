//! Command lines as Kafka's tools parse them, and the connection options that the tools share.

use crate::args::ConnectArgs;
use crate::output::{printable, printable_lines};
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Args, Parser};
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::profile::Profiles;
use kq_client::connection::zookeeper::bootstrap_servers;
use kq_client::connection::{Kafka, Settings};
use kq_config::excerpt;
use std::ffi::OsString;
use std::path::PathBuf;

/// Kafka's tools use this exit code for every failure.
pub(crate) const FAILED: u8 = 1;

/// Parses a script's command line.
///
/// # Errors
/// The exit code, after the help, the version or the mistake has been printed.
pub(crate) fn parse<T: Parser>(words: &[OsString]) -> Result<T, u8> {
    let mut command = T::command().version(env!("CARGO_PKG_VERSION"));
    command.build();
    if words.len() <= 1 {
        eprint!("{}", command.render_help());
        return Err(FAILED);
    }
    let words = with_double_dashes(&command, words);
    let matches = command.try_get_matches_from_mut(words);
    matches.and_then(|matches| T::from_arg_matches(&matches)).map_err(|error| match error.kind() {
        ErrorKind::DisplayVersion => {
            println!("{}", env!("CARGO_PKG_VERSION"));
            0
        }
        // Kafka prints its help to stderr, and fails.
        ErrorKind::DisplayHelp => {
            eprint!("{error}");
            FAILED
        }
        ErrorKind::UnknownArgument => {
            let option = error.get(ContextKind::InvalidArg).map(ToString::to_string).unwrap_or_default();
            let error = printable_lines(&error.to_string());
            eprint!("{} is not a recognized option\n{error}", option.trim_start_matches('-').escape_debug());
            FAILED
        }
        _ => {
            eprint!("{}", printable_lines(&error.to_string()));
            FAILED
        }
    })
}

/// Rewrites `-topic` as `--topic`: Kafka's option parser accepts both. The value of an option is left as it is.
fn with_double_dashes(command: &clap::Command, words: &[OsString]) -> Vec<OsString> {
    let option = |name: &str| {
        command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(name) || arg.get_all_aliases().is_some_and(|all| all.contains(&name)))
    };
    let mut is_value = false;
    let rewrite = |word: &OsString| {
        let text = word.to_str().filter(|_| !std::mem::take(&mut is_value));
        let Some(text) = text.and_then(|text| text.strip_prefix('-')) else { return word.clone() };
        let text = text.strip_prefix('-').unwrap_or(text);
        let Some(arg) = option(text.split_once('=').map_or(text, |(name, _)| name)) else { return word.clone() };
        is_value = !text.contains('=') && arg.get_num_args().is_some_and(|count| count.min_values() > 0);
        format!("--{text}").into()
    };
    words.iter().map(rewrite).collect()
}

/// Removes the old name of `--bootstrap-server`, for the scripts in which `--broker-list` holds broker ids.
pub(crate) fn without_broker_list(bootstrap_server: Arg) -> Arg {
    bootstrap_server.alias(None::<&'static str>)
}

/// Parses the broker ids of `--broker-list`.
///
/// # Errors
/// An item is not a number.
pub(crate) fn broker_ids(list: &str) -> Result<Vec<i32>, Failure> {
    let ids: Result<Vec<i32>, _> = list.split(',').map(str::trim).filter(|id| !id.is_empty()).map(str::parse).collect();
    ids.map_err(|_| Failure::usage(format!("--broker-list {}: expected broker ids, such as 1,2", excerpt(list))))
}

/// Selects the cluster, in the current form or in one that older releases of Kafka had.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ClusterOptions {
    /// The brokers to connect to, comma-separated
    #[arg(long, alias = "broker-list", value_name = "HOST:PORT")]
    pub bootstrap_server: Option<String>,
    /// Look the brokers up in this ZooKeeper ensemble
    #[arg(long, value_name = "HOST:PORT[/CHROOT]", conflicts_with = "bootstrap_server")]
    pub zookeeper: Option<String>,
    /// A properties file with the zookeeper.ssl.* settings for --zookeeper
    #[arg(long, value_name = "FILE")]
    pub zk_tls_config_file: Option<PathBuf>,
    /// A properties file with client settings
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
}

impl ClusterOptions {
    /// The equivalent flags of a `kq` command.
    ///
    /// # Errors
    /// No cluster was given, or ZooKeeper lists no broker.
    pub(crate) fn connect_args(&self) -> Result<ConnectArgs, Failure> {
        let bootstrap = match (&self.bootstrap_server, &self.zookeeper) {
            (Some(servers), _) => servers.clone(),
            (None, Some(connect)) => bootstrap_servers(connect, self.zk_tls_config_file.as_deref())?,
            (None, None) => return Err(Failure::usage("--bootstrap-server must be specified")),
        };
        let command_config = self.command_config.clone();
        Ok(ConnectArgs { bootstrap_server: Some(bootstrap), command_config, ..ConnectArgs::default() })
    }

    /// Creates a client, which connects on first use. Profiles do not apply, as Kafka's tools have none.
    ///
    /// # Errors
    /// As for [`ClusterOptions::connect_args`], or a client setting is invalid.
    pub(crate) fn client(&self) -> Result<Kafka, Failure> {
        let settings = Settings::resolve(&self.connect_args()?.sources(), None, &Profiles::default())?;
        settings.warnings.iter().for_each(|warning| eprintln!("WARN {}", printable(warning)));
        Ok(Kafka::new(settings))
    }
}

/// Selects the controllers' listeners instead of the brokers' (KIP-919).
#[derive(Args, Debug)]
pub(crate) struct ControllerOptions {
    /// The controllers to connect to instead of brokers, comma-separated
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["bootstrap_server", "zookeeper"])]
    bootstrap_controller: Option<String>,
}

impl ControllerOptions {
    /// Creates a client for the brokers or the controllers.
    ///
    /// # Errors
    /// See [`ClusterOptions::client`].
    pub(crate) fn client(&self, cluster: &ClusterOptions) -> Result<(Kafka, Bootstrap), Failure> {
        let (cluster, bootstrap) = self.select(cluster);
        Ok((cluster.client()?, bootstrap))
    }

    /// Returns `cluster`, with the controllers as its bootstrap servers if any were given.
    pub(crate) fn select(&self, cluster: &ClusterOptions) -> (ClusterOptions, Bootstrap) {
        let Some(controllers) = &self.bootstrap_controller else { return (cluster.clone(), Bootstrap::Brokers) };
        (ClusterOptions { bootstrap_server: Some(controllers.clone()), ..cluster.clone() }, Bootstrap::Controllers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Parser, Debug)]
    struct Example {
        #[command(flatten)]
        cluster: ClusterOptions,
        #[arg(long, allow_hyphen_values = true)]
        topic: Option<String>,
        #[arg(long)]
        list: bool,
    }

    fn parsed(line: &str) -> Result<Example, u8> {
        parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn long_options_may_have_one_dash() {
        let example = parsed("script -broker-list=a:1 -topic -list").unwrap();
        assert_eq!(example.cluster.bootstrap_server.as_deref(), Some("a:1"));
        assert_eq!((example.topic.as_deref(), example.list), (Some("-list"), false));
        assert!(parsed("script -list").unwrap().list);
    }

    #[test]
    fn mistakes_exit_with_1() {
        for line in ["script", "script --lst", "script --topic", "script --zookeeper z --bootstrap-server b"] {
            assert_eq!(parsed(line).unwrap_err(), FAILED, "{line}");
        }
    }
}
