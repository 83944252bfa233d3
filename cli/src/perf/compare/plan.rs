//! Definitions of workloads, durability settings and hardware baselines.

use super::day::rows::Event;
use kq_base::record::Codec;

/// How durable a record is when it is acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Durability {
    /// In the page cache, which is Kafka's default.
    PageCache,
    /// On disk: `log.flush.interval.messages=1`.
    Synced,
    /// Each broker's default: on disk for kqd, in the page cache for Kafka.
    Defaults,
}

/// The settings of a broker that several rows share.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Preset {
    /// [`Durability::PageCache`].
    PageCache,
    /// [`Durability::Synced`], for the internal topics too.
    Synced,
    /// Page cache, and a SASL_SSL listener for the load.
    Tls,
    /// Page cache, and a log cleaner that looks for work often.
    Cleaner,
    /// Page cache, as the source of a mirror.
    MirrorSource,
    /// [`Durability::Defaults`].
    Defaults,
}

/// A workload of pipelined requests for `kq bench produce`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Produce {
    /// Size of each record value.
    pub record_bytes: u32,
    pub records_per_batch: u32,
    pub connections: u16,
    /// Maximum in-flight requests per connection.
    pub in_flight: u16,
    /// Number of partitions, written round-robin.
    pub partitions: u32,
    /// Total requests per second (open loop), or `None` for unthrottled.
    pub rate: Option<u32>,
    /// Whether each connection acts as an idempotent producer.
    pub idempotent: bool,
    /// With compression, the values are JSON events instead of random text. Throughput counts uncompressed bytes.
    pub codec: Codec,
}

/// A workload of transactional producers, each with its own transactional id and connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Transactions {
    pub producers: u16,
    /// Records per transaction, at least one for each partition.
    pub records: u32,
    /// Size of each record value.
    pub record_bytes: usize,
    /// Number of partitions that every transaction writes to.
    pub partitions: u32,
}

/// A workload of share consumers on one partition, each with its own connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShareConsumers {
    pub consumers: usize,
    /// Size of each record value.
    pub record_bytes: u32,
    /// Records in each batch of the partition. A request acquires one batch and accepts the previous one.
    pub records_per_batch: u16,
}

/// A workload for the serial figure.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum SerialLoad {
    /// Pipelined Produce requests, to the page cache.
    Produce(Produce),
    /// One connection for each partition reads from the page cache with the given fetch size.
    Fetch(u32),
}

/// What a mirror copies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MirrorLoad {
    /// Records that were written before it started.
    Backlog,
    /// Records that arrive at a fixed rate.
    Steady,
    /// The given number of partitions without traffic.
    Idle(u32),
}

/// What fills a volume.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum VolumeLoad {
    /// Kafka's `ProducerPerformance` with its defaults.
    ProducerTool,
    /// Pipelined batches of 16 KB on many connections.
    Batches,
}

/// The workload of a row.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Workload {
    /// Pipelined Produce requests.
    Produce(Produce, Durability),
    /// Produce requests at a fixed rate, once for each durability setting.
    OpenLoop(Produce),
    /// One connection reads from the page cache with the given fetch size.
    Fetch(u32),
    /// The event loop's CPU time when kqd assumes many cores.
    Serial(SerialLoad),
    /// Produce requests at a fixed rate, while a consumer reads another topic from the disk.
    ColdRead(Produce),
    /// Compaction of the given number of keys, each written twice.
    Compaction(u32),
    /// The cost of several topics relative to that of one: topic count, partitions per topic.
    Scaling(u32, u32),
    /// Pipelined Produce requests over SASL_SSL, to the page cache.
    SecureProduce(Produce),
    /// Like [`Workload::Fetch`], over SASL_SSL: bytes per fetch, connection count.
    SecureFetch(u32, u32),
    /// Pipelined Produce requests, once without an authorizer and once with the given number of ACLs.
    Acls(Produce, u32),
    /// Kafka's `ProducerPerformance`: record count, record size, partition count.
    ProducerTool(u32, u32, u32),
    /// Kafka's `ConsumerPerformance`: record count, record size.
    ConsumerTool(u32, u32),
    /// Resident memory when idle and after a series of workloads.
    Memory,
    /// Startup time when empty, and with the given number of filled partitions after a clean shutdown.
    Start(u32),
    /// Startup time after kill -9, with the given number of filled partitions.
    Killed(u32),
    /// Like [`Workload::Killed`], right after many small synced appends.
    KilledAfterAppends(u32),
    /// Keyed records at a fixed rate through librdkafka, over the given number of partitions.
    Steady(u32),
    /// Groups of one librdkafka consumer follow the end of a topic.
    Tail { groups: u32, partitions: u32, records_per_sec: u32 },
    /// Full load on the given number of partitions, until all records are on disk.
    Volume(VolumeLoad, u32),
    /// The given number of members join one group.
    GroupJoin(u32),
    /// Offset commits: group count, total commits per second.
    GroupCommits(u32, u32),
    /// The coordinator loads the offsets of the given number of groups.
    GroupLoad(u32),
    /// Transactions that are committed one after another, synced.
    Transactions(Transactions),
    /// Share consumers that accept every record, synced.
    Share(ShareConsumers),
    /// Like [`Workload::Share`], but one released record waits while the given number of others are accepted.
    ShareWaiting(ShareConsumers, usize),
    /// Like [`Workload::Share`] with the given number of keys, once without ordering and once ordered by key.
    ShareKeys(ShareConsumers, usize),
    /// A copy from Apache Kafka into kqd, by a mirror or by MirrorMaker 2.
    Mirror(MirrorLoad),
    /// Wall-clock time of the command that lists topics.
    TopicList,
    /// A workload on a replicated three-broker cluster.
    Cluster(ClusterWorkload),
    /// One event on a full, busy cluster, which all such rows share.
    Day(Event),
}

impl Workload {
    /// The settings of the shared brokers that the workload runs on. Empty if it starts its own brokers.
    pub fn presets(&self) -> &'static [Preset] {
        match self {
            Workload::Produce(_, Durability::PageCache)
            | Workload::Fetch(_)
            | Workload::Serial(_)
            | Workload::ColdRead(_)
            | Workload::ProducerTool(..)
            | Workload::ConsumerTool(..)
            | Workload::GroupJoin(_)
            | Workload::GroupCommits(..)
            | Workload::Tail { .. }
            | Workload::TopicList => &[Preset::PageCache],
            Workload::OpenLoop(_) => &[Preset::PageCache, Preset::Synced],
            Workload::Produce(_, Durability::Synced) | Workload::Transactions(_) | Workload::Share(_) => {
                &[Preset::Synced]
            }
            Workload::SecureProduce(_) | Workload::SecureFetch(..) => &[Preset::Tls],
            Workload::Produce(_, Durability::Defaults) | Workload::Steady(_) | Workload::Volume(..) => {
                &[Preset::Defaults]
            }
            Workload::Compaction(_) => &[Preset::Cleaner],
            Workload::Mirror(_) => &[Preset::MirrorSource],
            Workload::Acls(..)
            | Workload::Scaling(..)
            | Workload::Memory
            | Workload::Start(_)
            | Workload::Killed(_)
            | Workload::KilledAfterAppends(_)
            | Workload::GroupLoad(_)
            | Workload::ShareWaiting(..)
            | Workload::ShareKeys(..)
            | Workload::Day(_)
            | Workload::Cluster(_) => &[],
        }
    }
}

/// The cluster that Kafka's performance tools run against.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ToolSetup {
    Plaintext,
    /// Plaintext, and kqd assumes the given number of cores.
    Cores(u32),
    /// The security of a cluster from `kq cluster init`.
    Tls,
}

/// The workload of a three-broker row.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum ClusterWorkload {
    /// Pipelined Produce requests. The durability setting applies to kqd; Kafka uses its default.
    Produce(Produce, Durability),
    /// Like [`Workload::Serial`], for the three event loops together.
    Serial(Produce),
    /// Pipelined Produce requests to brokers on their defaults. kqd uses its threads as on a large machine.
    Keyed(Produce),
    /// Like [`Workload::Steady`], at this rate. kqd assumes `cores`, if there are any.
    Steady { partitions: u32, records_per_sec: u32, cores: Option<u32> },
    /// Kafka's `ProducerPerformance` and then `ConsumerPerformance`, with default settings.
    Tools(ToolSetup),
    /// The syncs in series that librdkafka's operations wait for.
    Syncs,
    /// A producer's partition leader is killed in one run and shut down cleanly in another.
    LeaderFailover,
    /// The coordinator of a group with the given number of members is killed.
    Coordinator(u32),
    /// Cluster startup time.
    Start,
    /// A topic with the given number of partitions is created.
    CreateTopic(u32),
    /// A broker is killed in a cluster with the given number of partitions.
    KillBroker(u32),
    /// An idle cluster with the given number of partitions.
    Idle(u32),
}

/// The hardware baseline that a row is compared with.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Baseline {
    /// One thread only responds to small requests.
    Echo {
        request_bytes: u32,
        answer_bytes: u32,
        connections: u16,
        /// Maximum in-flight requests per connection.
        in_flight: u16,
    },
    /// One thread sends chunks of the given size over loopback, and another writes them to a file.
    Copy(u32),
    /// One thread appends all pending requests and then syncs them.
    Sync {
        /// Size of each request.
        bytes: u32,
        /// Requests per sync.
        at_once: u32,
        /// Number of files, written round-robin.
        files: u32,
    },
    /// One thread responds to each request with the given number of bytes of a cached file, over loopback.
    Send(u32),
}
