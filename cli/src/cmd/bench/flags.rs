//! Flags shared by the benchmarks, and the assignment of connections to partition leaders.

use crate::args::{ConnectArgs, key_value};
use crate::client::Kafka;
use crate::client::offsets::{LATEST, TopicPartition};
use crate::failure::Failure;
use crate::output::Ui;
use kq::error::ErrorCode;
use kq::types::NodeId;
use rustix::net::sockopt::set_tcp_congestion;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The default topic.
pub const TOPIC: &str = "kq-bench";

/// Flags that select the topic and control its creation.
#[derive(clap::Args, Debug)]
pub struct TopicArgs {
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
pub struct KafkaArgs {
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
    pub fn connect(&self, ui: &Ui, flags: &ConnectArgs) -> Result<ConnectArgs, Failure> {
        let mut connect = flags.clone();
        let mut settings = Vec::new();
        for text in &self.command_property {
            let (name, _) = key_value("--command-property", text)?;
            if kq::config::client::is_used(name) {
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

    /// The interval between progress reports.
    pub fn interval(&self) -> Duration {
        Duration::from_millis(self.reporting_interval)
    }
}

/// Flags that control the benchmark's connections.
#[derive(clap::Args, Debug)]
pub struct DialArgs {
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

/// The broker and partitions assigned to one connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionTarget {
    pub leader: NodeId,
    /// Index of this connection among the connections to the same leader.
    pub index: usize,
    /// Number of connections to the same leader.
    pub count: usize,
    /// The partitions that this broker leads.
    pub partitions: Vec<i32>,
}

/// Distributes connections evenly over the leaders of `partitions`. Every leader gets at least one.
pub fn assign_connections(partitions: &[(i32, NodeId)], connections: usize) -> Vec<ConnectionTarget> {
    let mut leaders: Vec<NodeId> = partitions.iter().map(|(_, leader)| *leader).collect();
    leaders.sort_unstable();
    leaders.dedup();
    let connections = connections.max(leaders.len());
    let spot = |index: usize| {
        let turn = index % leaders.len().max(1);
        let leader = *leaders.get(turn)?;
        let led = partitions.iter().filter(|(_, by)| *by == leader).map(|(partition, _)| *partition);
        let of = (connections - turn).div_ceil(leaders.len());
        Some(ConnectionTarget { leader, index: index / leaders.len(), count: of, partitions: led.collect() })
    };
    (0..connections).filter_map(spot).collect()
}

impl DialArgs {
    /// Assigns the connections to the topic's leaders.
    ///
    /// # Errors
    /// Fails if a partition does not exist or has no leader.
    pub fn targets(&self, ui: &Ui, kafka: &Kafka, topic: &str) -> Result<Vec<ConnectionTarget>, Failure> {
        let known = kafka.cluster.topics.get(topic).map_or(&[][..], |topic| &topic.partitions);
        let mut partitions = Vec::new();
        for partition in known.iter().filter(|known| self.partition.is_none_or(|wanted| wanted == known.index)) {
            let what = || format!("topic {topic}, partition {}", partition.index);
            let leader = kafka.cluster.leader(topic, partition.index);
            partitions.push((partition.index, leader.map_err(|code| Failure::from_error_code(code, what(), None))?.id));
        }
        if partitions.is_empty() {
            let what =
                self.partition.map_or(format!("topic {topic}"), |index| format!("topic {topic}, partition {index}"));
            return Err(Failure::from_error_code(ErrorCode::UnknownTopicOrPartition, what, None));
        }
        let spots = assign_connections(&partitions, usize::from(self.connections));
        if spots.len() > usize::from(self.connections) {
            ui.note(format!("using {} connections, one for each broker that leads a partition", spots.len()));
        }
        Ok(spots)
    }

    /// Applies the socket options to a connection.
    ///
    /// # Errors
    /// Fails if the congestion control algorithm is not available.
    pub fn prepare(&self, stream: &TcpStream) -> Result<(), Failure> {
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
    pub fn ensure(&self, ui: &Ui, kafka: &mut Kafka) -> Result<(), Failure> {
        let topic = self.topic.as_str();
        kafka.refresh(&[topic])?;
        let known = kafka.cluster.topics.get(topic);
        let missing = known.is_none_or(|known| known.error == ErrorCode::UnknownTopicOrPartition);
        if missing && (self.create_topic || topic == TOPIC) {
            kafka.ensure_topic(topic, self.partitions, self.replication_factor)?;
            ui.note(format!(
                "created topic {topic} with {} partition(s); remove it with `kq topic delete {topic}`",
                self.partitions
            ));
            kafka.await_topics(&[topic])?;
        }
        kafka.require_topics(&[topic]).map_err(|failure| match failure.code.as_str() {
            "UNKNOWN_TOPIC_OR_PARTITION" => failure.hint("create it with --create-topic and --partitions N"),
            _ => failure,
        })?;
        // A newly elected leader may not have applied the change yet. ListOffsets is retried until it has.
        let known = kafka.cluster.topics.get(topic).map_or(&[][..], |topic| &topic.partitions);
        let keys: Vec<TopicPartition> = known.iter().map(|partition| (topic.to_string(), partition.index)).collect();
        kafka.list_offsets(&keys, LATEST).map(drop)
    }
}

/// CPU time of this process in seconds, which shows whether the client is the bottleneck.
pub fn cpu_seconds() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/self/schedstat").ok()?;
    text.split_whitespace().next()?.parse().ok().map(|ns: f64| ns / 1e9)
}

/// Disables the default timer slack of 50 µs, which would be included in the measured latencies.
pub fn disable_timer_slack() {
    let _ = std::fs::write("/proc/self/timerslack_ns", "1");
}

/// Resets the client's deadline, so that the timeout applies to each setup step separately.
pub fn reset_deadline(kafka: &mut Kafka) {
    let timeout = kafka.settings().timeout;
    kafka.set_deadline(Instant::now() + timeout);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_dealt_out_evenly() {
        let partitions = [(0, 1), (1, 2), (2, 1), (3, 2)];
        let dealt = assign_connections(&partitions, 3);
        let short: Vec<_> = dealt.iter().map(|spot| (spot.leader, spot.index, spot.count)).collect();
        assert_eq!(short, [(1, 0, 2), (2, 0, 1), (1, 1, 2)]);
        assert_eq!((dealt[0].partitions.as_slice(), dealt[1].partitions.as_slice()), (&[0, 2][..], &[1, 3][..]));
        assert_eq!(assign_connections(&partitions, 1).len(), 2);
        assert!(assign_connections(&[], 4).is_empty());
    }
}
