//! Scalability curves.

pub(crate) mod idle_clients;
pub mod point;
pub(crate) mod sparse;

/// The dimension to scale.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Curve {
    /// Number of partitions, written round-robin
    Partitions,
    /// Number of idle partitions with data, alongside one active partition
    IdlePartitions,
    /// Number of idle connections, alongside 16 active ones
    Connections,
    /// Number of producer IDs tracked by the broker
    Producers,
    /// Size of the existing log, in gigabytes
    Log,
}

impl Curve {
    pub const ALL: [Curve; 5] =
        [Curve::Partitions, Curve::IdlePartitions, Curve::Connections, Curve::Producers, Curve::Log];

    pub fn name(self) -> &'static str {
        match self {
            Curve::Partitions => "partitions",
            Curve::IdlePartitions => "idle-partitions",
            Curve::Connections => "connections",
            Curve::Producers => "producers",
            Curve::Log => "log",
        }
    }

    /// The curve's points and their unit label.
    pub fn points(self) -> (&'static [u32], &'static str) {
        match self {
            Curve::Partitions => (&[1, 10, 100, 1_000, 5_000], "partitions"),
            Curve::IdlePartitions => (&[1, 100, 1_000, 5_000], "idle partitions"),
            Curve::Connections => (&[1, 100, 1_000, 5_000, 10_000], "idle connections"),
            Curve::Producers => (&[0, 1_000, 10_000, 100_000], "producer ids"),
            Curve::Log => (&[0, 1, 10, 50], "GB"),
        }
    }
}
