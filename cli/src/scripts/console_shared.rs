//! The parts that the producer and consumer scripts share: client settings, topic lookup, signals and retries.

use super::admin;
use super::options::ClusterOptions;
use crate::args::ConnectArgs;
use crate::output::Ui;
use clap::Args;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::{graceful_stop_flag_on, stop_flag};
use kq_cli_base::wait::Wait;
use kq_client::connection::profile::Profiles;
use kq_client::connection::transient::is_transient;
use kq_client::connection::{Kafka, Settings};
use kq_client::records::console::properties::name_and_value;
use signal_hook::consts::SIGTERM;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Pause between attempts to reach a broker or find a topic.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The JVM's exit code after SIGINT.
const INTERRUPTED: u8 = 130;
/// The JVM's exit code after SIGTERM.
const TERMINATED: u8 = 143;

/// Settings that only the consumer script implements, so kq's table of client settings does not list them.
const SCRIPT_SETTINGS: [&str; 2] = [AUTO_CREATE, EXCLUDE_INTERNAL];
const AUTO_CREATE: &str = "allow.auto.create.topics";
const EXCLUDE_INTERNAL: &str = "exclude.internal.topics";

/// The options that configure the client.
#[derive(Args, Debug)]
pub(crate) struct ClientOptions {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// A client setting, which overrides the file; may be repeated
    #[arg(long, value_name = "K=V")]
    command_property: Vec<String>,
    /// Kafka's tools ignore words that belong to no option
    #[arg(hide = true)]
    operands: Vec<String>,
}

impl ClientOptions {
    /// Resolves the client settings. `old_config` is the file under the option's old name, and `overrides` are
    /// `NAME=VALUE` pairs from other options.
    ///
    /// # Errors
    /// A setting is invalid, or no bootstrap server has an address.
    pub(crate) fn settings(
        &self,
        ui: &Ui,
        old_config: Option<&Path>,
        overrides: &[String],
    ) -> Result<Settings, Failure> {
        let mut connect = self.cluster.connect_args()?;
        connect.command_config = connect.command_config.or_else(|| old_config.map(Path::to_path_buf));
        client_settings(ui, &connect, &[self.command_property.as_slice(), overrides].concat())
    }
}

/// Resolves the client settings. `properties` are `NAME=VALUE` pairs that override the file.
///
/// # Errors
/// A setting is invalid, or no bootstrap server has an address.
pub(crate) fn client_settings(ui: &Ui, connect: &ConnectArgs, properties: &[String]) -> Result<Settings, Failure> {
    let properties: Vec<(&str, &str)> = properties.iter().map(String::as_str).map(name_and_value).collect();
    let settings = Settings::resolve_with(&connect.sources(), &properties, None, &Profiles::default())?;
    for warning in &settings.warnings {
        if !SCRIPT_SETTINGS.into_iter().any(|name| warning.contains(name)) {
            ui.warn(warning);
        }
    }
    refuse_setting(
        &settings,
        kq_config::declared!(Client, "interceptor.classes"),
        "kq cannot load Java classes",
        str::is_empty,
    )?;
    let Some(servers) = settings.get(kq_config::declared!(Client, "bootstrap.servers")) else {
        return Err(Failure::usage("--bootstrap-server must be specified"));
    };
    // Kafka's clients wait for a broker that is down, but not for a hostname that does not resolve.
    if !settings.seeds.iter().any(|(host, _)| kq_connect::client::resolve(host).is_ok()) {
        return Err(Failure::usage(format!("--bootstrap-server {servers}: cannot resolve any of the hostnames")));
    }
    Ok(settings)
}

/// The number of partitions of `topic`, which the broker may create, or else of each topic that `include` matches.
///
/// # Errors
/// A transient failure if a broker or the topic is missing.
pub(crate) fn partition_counts(
    kafka: &mut Kafka,
    topic: Option<&str>,
    selects: &dyn Fn(&str) -> bool,
) -> Result<BTreeMap<String, usize>, Failure> {
    let is_disabled = |name: &str| kafka.settings().get(name).is_some_and(|value| value.eq_ignore_ascii_case("false"));
    let creates = !is_disabled(AUTO_CREATE);
    let reads_internal = is_disabled(EXCLUDE_INTERNAL);
    if let Some(name) = topic {
        if creates {
            kafka.refresh_creating(&[name])?;
        } else {
            kafka.refresh(&[name])?;
        }
        return Ok(BTreeMap::from([(name.to_string(), kafka.topic(name)?.partitions.len())]));
    }
    kafka.refresh_all()?;
    let counts: BTreeMap<String, usize> = kafka
        .cluster
        .topics
        .values()
        .filter(|topic| topic.error.is_none() && (reads_internal || !topic.internal))
        .filter(|topic| selects(&topic.name))
        .map(|topic| (topic.name.clone(), topic.partitions.len()))
        .collect_map();
    if counts.is_empty() {
        return Err(Failure::new(
            ErrorCode::UnknownTopicOrPartition.name(),
            "no topic matches --include, or --blacklist leaves none",
        ));
    }
    Ok(counts)
}

/// Refuses a setting that would change the result and that kq does not implement.
///
/// # Errors
/// The setting is present, and `is_supported` rejects its value.
pub(crate) fn refuse_setting(
    settings: &Settings,
    name: &str,
    reason: &str,
    is_supported: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    match settings.get(name) {
        Some(value) if !is_supported(value) => {
            Err(Failure::usage(format!("{name}={value}: {reason}")).hint("remove the setting"))
        }
        _ => Ok(()),
    }
}

/// Records SIGINT and SIGTERM, so that a script can flush or commit before it exits.
pub(crate) struct Signals {
    /// Set by either signal.
    pub stop: Arc<AtomicBool>,
    terminated: Arc<AtomicBool>,
}

impl Signals {
    /// Installs the handlers. A second Ctrl-C exits immediately.
    ///
    /// # Errors
    /// The handlers cannot be installed.
    pub(crate) fn install() -> Result<Signals, Failure> {
        let terminated = graceful_stop_flag_on(&[SIGTERM])?;
        Ok(Signals { stop: stop_flag()?, terminated })
    }

    /// Whether a signal has arrived.
    pub(crate) fn received(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// The exit code for the signal that has arrived, or `otherwise` if none has.
    pub(crate) fn exit_code(&self, otherwise: u8) -> u8 {
        if self.terminated.load(Ordering::Relaxed) {
            TERMINATED
        } else if self.received() {
            INTERRUPTED
        } else {
            otherwise
        }
    }
}

/// Like [`admin::run`], for work that stops at a signal.
pub(crate) fn run_until_signal(work: impl FnOnce(&mut Ui, &Signals) -> Result<(), Failure>) -> u8 {
    match Signals::install() {
        Ok(signals) => signals.exit_code(admin::run(&[], |ui| work(ui, &signals))),
        Err(failure) => admin::run(&[], |_| Err(failure)),
    }
}

/// Repeats `attempt` after transient failures, until the deadline passes or a signal arrives.
///
/// # Errors
/// The failure of the last attempt.
pub(crate) fn retry<T>(
    ui: &Ui,
    signals: &Signals,
    deadline: Option<Instant>,
    mut attempt: impl FnMut() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let wait = Wait::every(RETRY_BACKOFF).until(deadline).stop_on(&signals.stop);
    let mut reported = String::new();
    loop {
        let failure = match attempt() {
            Err(failure) if is_transient(&failure) => failure,
            result => return result,
        };
        if failure.message != reported {
            ui.warn(format!("{failure}; retrying"));
            reported.clone_from(&failure.message);
        }
        wait.pause();
        if wait.is_interrupted() || wait.is_expired() {
            return Err(failure);
        }
    }
}
