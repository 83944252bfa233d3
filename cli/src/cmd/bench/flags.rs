//! Flags shared by the benchmarks.

use crate::args::{ConnectArgs, key_value};
use crate::output::{Ui, Verbosity};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::admin::topics::create::ensure_topic;
use kq_client::connection::Kafka;
use kq_perf::stats::Reporter;
use kq_perf::targets::{self, ConnectionTarget};
use rustix::net::sockopt::set_tcp_congestion;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

/// The default topic.
pub(crate) const TOPIC: &str = "kq-bench";

/// Flags that select the topic and control its creation.
#[derive(clap::Args, Debug)]
pub(crate) struct TopicArgs {
    /// Topic to use. `kq-bench` is created automatically; other topics need --create-topic
    #[arg(short = 't', long, value_name = "NAME", default_value = TOPIC)]
    pub topic: String,
    /// Create the topic if it does not exist
    #[arg(long)]
    pub create_topic: bool,
    /// Number of partitions, if the topic is created
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: i32,
    /// Replication factor, if the topic is created [default: the broker's default]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub replication_factor: Option<i16>,
}

/// Flags for compatibility with Kafka's performance tools.
#[derive(clap::Args, Debug)]
pub(crate) struct KafkaArgs {
    /// Client setting, like -X, except that unknown settings are ignored
    #[arg(
        long,
        value_name = "K=V",
        num_args = 1..,
        aliases = ["producer-props", "producer-property", "consumer-property"],
        help_heading = "Kafka compatibility"
    )]
    pub command_property: Vec<String>,
    #[arg(long = "producer.config", alias = "consumer.config", value_name = "FILE", hide = true)]
    pub old_config: Option<PathBuf>,
    /// Milliseconds between progress reports on stderr
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(1..), help_heading = "Kafka compatibility")]
    pub reporting_interval: u64,
    /// Accepted but ignored; use -o json for all metrics
    #[arg(long, help_heading = "Kafka compatibility")]
    pub print_metrics: bool,
}

impl KafkaArgs {
    /// Merges these settings into the connection flags, which take precedence.
    ///
    /// # Errors
    /// Returns a usage error for a property that is not NAME=VALUE.
    pub(crate) fn connect(&self, ui: &Ui, flags: &ConnectArgs) -> Result<ConnectArgs, Failure> {
        let mut connect = flags.clone();
        let mut settings = Vec::new();
        for text in &self.command_property {
            let (name, _) = key_value("--command-property", text)?;
            if kq_config::client::is_used(name) {
                settings.push(text.clone());
            } else {
                ui.warn(format!("--command-property {name}: ignored, because kq's clients do not use this setting"));
            }
        }
        settings.append(&mut connect.settings);
        connect.settings = settings;
        connect.command_config = connect.command_config.or_else(|| self.old_config.clone());
        Ok(connect)
    }

    /// Shows a progress bar up to `total` records, and a line for each reporting interval.
    pub(crate) fn reporter(&self, ui: &Ui, label: &str, total: u64) -> Reporter {
        let progress = ui.progress(label, total);
        let prints_lines = ui.verbosity() > Verbosity::Quiet;
        Reporter::new(Duration::from_millis(self.reporting_interval), move |done, line| {
            progress.at(done);
            if let Some(line) = line.filter(|_| prints_lines) {
                progress.line(line);
            }
        })
    }
}

/// Flags that control the benchmark's connections.
#[derive(clap::Args, Debug)]
pub(crate) struct DialArgs {
    /// Number of connections
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub connections: u16,
    /// Use only this partition
    #[arg(long, value_name = "N")]
    pub partition: Option<i32>,
    /// TCP congestion control algorithm, such as cubic [default: the system's default]
    #[arg(long, value_name = "NAME")]
    pub tcp_congestion: Option<String>,
}

impl DialArgs {
    /// Assigns the connections to the topic's leaders.
    ///
    /// # Errors
    /// Fails if a partition does not exist or has no leader.
    pub(crate) fn targets(&self, ui: &Ui, kafka: &Kafka, topic: &str) -> Result<Vec<ConnectionTarget>, Failure> {
        let broker_targets = targets::for_topic(kafka, topic, self.partition, usize::from(self.connections))?;
        if broker_targets.len() > usize::from(self.connections) {
            ui.note(format!("using {} connections, one for each broker that leads a partition", broker_targets.len()));
        }
        Ok(broker_targets)
    }

    /// Applies the socket options to a connection.
    ///
    /// # Errors
    /// Fails if the congestion control algorithm is not available.
    pub(crate) fn prepare(&self, stream: &TcpStream) -> Result<(), Failure> {
        let Some(name) = &self.tcp_congestion else { return Ok(()) };
        set_tcp_congestion(stream, name).map_err(|error| {
            Failure::usage(format!("--tcp-congestion {name}: rejected by the kernel"))
                .because(error)
                .hint("`sysctl net.ipv4.tcp_available_congestion_control` lists the available algorithms")
        })
    }
}

impl TopicArgs {
    /// Loads the topic's metadata, creating the topic first if requested.
    ///
    /// # Errors
    /// Fails if the topic does not exist or cannot be created.
    pub(crate) fn ensure(&self, ui: &Ui, kafka: &mut Kafka) -> Result<(), Failure> {
        let topic = self.topic.as_str();
        kafka.refresh(&[topic])?;
        let known = kafka.cluster.topics.get(topic);
        let missing = known.is_none_or(|known| known.error == ErrorCode::UnknownTopicOrPartition);
        if missing && (self.create_topic || topic == TOPIC) {
            ensure_topic(kafka, topic, self.partitions, self.replication_factor)?;
            ui.note(format!(
                "created topic {topic} with {} partition(s); remove it with `kq topic delete {topic}`",
                self.partitions
            ));
            kafka.await_topics(&[topic])?;
        }
        kafka.require_topics(&[topic]).map_err(|failure| match failure.is(ErrorCode::UnknownTopicOrPartition) {
            true => failure.hint("create it with --create-topic and --partitions N"),
            false => failure,
        })?;
        targets::await_leaders(kafka, topic)
    }
}

/// CPU time of this process in seconds, which shows whether the client is the bottleneck.
pub(crate) fn cpu_seconds() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/self/schedstat").ok()?;
    text.split_whitespace().next()?.parse().ok().map(|ns: f64| ns / 1e9)
}
