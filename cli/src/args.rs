//! Flags shared between commands. They come in small sets to flatten, so that `-o` can mean output in one command and
//! offset in another.

use crate::output::{Color, Format, Settings, Ui, Verbosity};
use clap::Args;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Consent, LossKind};
use kq_cli_base::safety::Override;
use kq_cli_base::time;
use kq_cli_base::units::setting_value;
pub(crate) use kq_client::connection::key_value;
use kq_client::connection::{SettingSources, URL_SETTING};
use std::path::PathBuf;
use std::time::Duration;

/// Selects the cluster and the client settings.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ConnectArgs {
    /// Bootstrap servers, comma-separated [env: KQ_BOOTSTRAP_SERVER] [default: from the profile, else 127.0.0.1:9092]
    #[arg(short = 'b', long, alias = "broker-list", value_name = "HOST:PORT", help_heading = "Connection")]
    pub bootstrap_server: Option<String>,
    /// Use this profile (see `kq profile`) [env: KQ_CLUSTER]
    #[arg(short = 'C', long = "cluster", value_name = "NAME", help_heading = "Connection")]
    pub cluster: Option<String>,
    /// Set a client setting by its Kafka name; `-X list` lists the settings
    #[arg(short = 'X', value_name = "K=V", help_heading = "Connection")]
    pub settings: Vec<String>,
    /// Read client settings from a Kafka properties file
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    pub command_config: Option<PathBuf>,
}

impl ConnectArgs {
    /// The flags as the client library takes them.
    pub(crate) fn sources(&self) -> SettingSources {
        let ConnectArgs { bootstrap_server, cluster, settings, command_config } = self.clone();
        SettingSources { bootstrap_server, cluster, settings, command_config }
    }
}

/// The flag that lets a command go on without its evidence.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct UncheckedArgs {
    /// Go on if a safety check cannot see its evidence, because a right or an answer is missing
    #[arg(long)]
    pub allow_unchecked: bool,
}

impl UncheckedArgs {
    pub(crate) fn as_override(self) -> Override<'static> {
        Override::allow_unchecked(self.allow_unchecked)
    }
}

/// The flag that accepts the loss of records.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct DataLossArgs {
    /// Go on without asking if the change deletes or replaces existing records
    #[arg(long)]
    pub allow_data_loss: bool,
}

impl DataLossArgs {
    pub(crate) fn consent(self, is_dry_run: bool) -> Consent {
        Consent::new(is_dry_run).with(LossKind::Records, self.allow_data_loss)
    }
}

/// The flags that accept what a new configuration of the hosts costs.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct DeployLossArgs {
    #[command(flatten)]
    records: DataLossArgs,
    /// Go on without asking if the security stage `secured` cuts off clients that have no login
    #[arg(long)]
    cut_off_plaintext: bool,
}

impl From<DataLossArgs> for DeployLossArgs {
    fn from(records: DataLossArgs) -> DeployLossArgs {
        DeployLossArgs { records, cut_off_plaintext: false }
    }
}

impl DeployLossArgs {
    pub(crate) fn consent(self, is_dry_run: bool) -> Consent {
        self.records.consent(is_dry_run).with(LossKind::PlaintextClients, self.cut_off_plaintext)
    }
}

/// Selects the schema registry.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct RegistryArgs {
    /// Schema registry URLs, comma-separated [default: schema.registry.url, as from the profile]
    #[arg(long, value_name = "URL", help_heading = "Connection")]
    pub registry: Option<String>,
}

impl RegistryArgs {
    /// Adds the flag's value to the client settings.
    pub(crate) fn add_to(&self, mut connect: ConnectArgs) -> ConnectArgs {
        connect.settings.extend(self.registry.iter().map(|urls| format!("{URL_SETTING}={urls}")));
        connect
    }
}

/// The command timeout.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct TimeoutArgs {
    /// Give up after this long (30s, 500ms, 2m) with exit code 124 [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = time::parse_duration, help_heading = "Connection")]
    pub timeout: Option<Duration>,
}

impl TimeoutArgs {
    /// The flag's value, if it was given.
    pub(crate) fn get(&self) -> Option<Duration> {
        self.timeout
    }
}

/// Verbosity and colour flags.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct VerbosityArgs {
    /// Print progress details; repeat (-vv) to print every request
    #[arg(short = 'v', action = clap::ArgAction::Count, help_heading = "Output", conflicts_with = "quiet")]
    pub verbose: u8,
    /// Print only errors
    #[arg(short = 'q', long, help_heading = "Output")]
    pub quiet: bool,
    /// When to use colours: auto (on a terminal, unless NO_COLOR is set), always, never
    #[arg(
        long,
        value_name = "WHEN",
        value_enum,
        default_value_t,
        hide_possible_values = true,
        hide_default_value = true,
        help_heading = "Output"
    )]
    pub color: Color,
}

impl VerbosityArgs {
    /// The UI settings for these flags and the given output format.
    pub(crate) fn settings(&self, format: Format) -> Settings {
        let verbosity = match (self.quiet, self.verbose) {
            (true, _) => Verbosity::Quiet,
            (_, 0) => Verbosity::Normal,
            (_, 1) => Verbosity::Verbose,
            _ => Verbosity::Trace,
        };
        Settings { format, color: self.color, verbosity }
    }
}

/// Output format, verbosity and colour flags.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct OutputArgs {
    /// Output format: table, wide, json, yaml, tsv, or schema (describes the fields)
    #[arg(
        short = 'o',
        long = "output",
        value_name = "FORM",
        value_enum,
        default_value_t,
        hide_possible_values = true,
        hide_default_value = true,
        help_heading = "Output"
    )]
    pub format: Format,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

impl OutputArgs {
    pub(crate) fn settings(&self) -> Settings {
        self.verbosity.settings(self.format)
    }
}

/// Flags accepted by every admin subcommand.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct CommonArgs {
    #[command(flatten)]
    pub connect: ConnectArgs,
    #[command(flatten)]
    pub timeout: TimeoutArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl CommonArgs {
    pub(crate) fn settings(&self) -> Settings {
        self.output.settings()
    }
}

/// Flags for subcommands that make changes.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct ChangeArgs {
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Show what would be done and have the broker validate it, without changing anything
    #[arg(long)]
    pub dry_run: bool,
}

impl ChangeArgs {
    /// Asks for confirmation of an irreversible action, unless `-y` was given.
    ///
    /// # Errors
    /// The user declines, or there is no terminal to prompt on.
    pub(crate) fn confirm(&self, ui: &mut Ui, question: &str) -> Result<(), Failure> {
        if self.yes { Ok(()) } else { ui.confirm(question) }
    }

    /// Asks for confirmation before deleting the named items. `with` describes what is deleted along with them.
    ///
    /// # Errors
    /// See [`ChangeArgs::confirm`].
    pub(crate) fn confirm_delete(&self, ui: &mut Ui, kind: &str, names: &[String], with: &str) -> Result<(), Failure> {
        let what = match names {
            [only] => format!("{kind} {only}"),
            _ => format!("{} {kind}s ({})", names.len(), names.join(", ")),
        };
        self.confirm(ui, &format!("delete {what} with {with}?"))
    }
}

/// Splits `K=V`, and converts a duration or a size into the setting's unit.
///
/// # Errors
/// A usage failure if there is no `=`, or the value does not fit the setting's unit.
pub(crate) fn setting<'a>(flag: &str, text: &'a str) -> Result<(&'a str, String), Failure> {
    let (name, value) = key_value(flag, text)?;
    Ok((name, setting_value(name, value)?))
}

/// Converts flag values to Kafka's spelling, ignoring case, dashes and underscores.
///
/// # Errors
/// A usage failure that lists the `known` values.
pub(crate) fn canonicalize(flag: &str, words: &[String], known: &[&str]) -> Result<Vec<String>, Failure> {
    let plain = |word: &str| word.replace(['-', '_'], "").to_lowercase();
    let one = |word: &String| {
        let found = known.iter().find(|known| plain(known) == plain(word));
        found
            .map(|known| (*known).to_string())
            .ok_or_else(|| Failure::usage(format!("{flag} {word}: expected one of {}", known.join(", "))))
    };
    words.iter().map(one).collect()
}
