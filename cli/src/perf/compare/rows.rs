//! The single-broker rows of the comparison, each with its workload and targets.

use super::measure::Measure::{self, *};
use super::plan::{
    Baseline, Durability, MirrorLoad, Produce, SerialLoad, ShareConsumers, Transactions, VolumeLoad, Workload,
};
use super::target::Goal::{self, AtLeast, AtMost, AtMostPlus, Minimum, Within};
use kq_base::collections::SharedSort;
use kq_base::record::Codec;

/// One benchmark of the comparison.
pub struct Row {
    /// The name accepted by `--row`.
    pub name: &'static str,
    /// Human-readable description.
    pub about: &'static str,
    pub work: Workload,
    pub targets: &'static [(Measure, Goal)],
    /// The metrics that are shown although they have no target.
    pub headline: &'static [Measure],
    /// Maximum number of Kafka runs: low if a run is slow or the targets are absolute, zero to leave Kafka out.
    pub kafka_rounds_max: u32,
    /// The hardware baseline and the metric in which it is expressed.
    pub baseline: Option<(Baseline, Measure)>,
}

impl Row {
    pub fn has_target(&self, measure: Measure) -> bool {
        self.targets.iter().any(|target| target.0 == measure)
    }

    /// Whether the metric is one of the row's main results.
    pub fn features(&self, measure: Measure) -> bool {
        self.has_target(measure) || self.headline.contains(&measure)
    }
}

/// One small record per request.
pub(crate) const TINY: Produce = Produce {
    record_bytes: 100,
    records_per_batch: 1,
    connections: 64,
    in_flight: 2,
    partitions: 1,
    rate: None,
    idempotent: false,
    codec: Codec::None,
};
/// 16 KB batches on one connection. Also used to fill topics for other benchmarks.
pub(crate) const ONE: Produce = Produce {
    record_bytes: 1024,
    records_per_batch: 16,
    connections: 1,
    in_flight: 5,
    partitions: 1,
    rate: None,
    idempotent: false,
    codec: Codec::None,
};
/// 16 KB batches on many connections.
pub(crate) const SIXTEEN: Produce = Produce { connections: 16, ..ONE };
/// The same, compressed with zstd.
const SIXTEEN_ZSTD: Produce = Produce { codec: Codec::Zstd, ..SIXTEEN };
/// 1 MB batches.
pub(crate) const LARGE: Produce = Produce { records_per_batch: 1000, connections: 4, ..ONE };
/// Requests at a fixed rate.
pub(crate) const PACED: Produce = Produce {
    records_per_batch: 1,
    connections: 16,
    in_flight: 64,
    rate: Some(2_000),
    idempotent: false,
    record_bytes: 1024,
    partitions: 1,
    codec: Codec::None,
};
/// Partition count of the rows that use many partitions.
pub(crate) const MANY: u32 = 1_000;
/// Partition count of the `partitions-5000` row.
pub(crate) const VERY_MANY: u32 = 5_000;
/// Partition count of the rows that measure the serial figure.
pub(crate) const SERIAL_PARTITIONS: u32 = 8;
/// Handing work to other threads must not cost much more CPU time than doing it inline.
pub(crate) const THREAD_OVERHEAD_TARGET: (Measure, Goal) = (ThreadOverhead, Within(1.4));
const STEADY_TARGETS: &[(Measure, Goal)] = &[(P50, AtMostPlus(1.0, 2.0)), (P99, AtMostPlus(1.5, 2.0))];
const SHARE: ShareConsumers = ShareConsumers { consumers: 8, record_bytes: 100, records_per_batch: 100 };
const ALWAYS: u32 = u32::MAX;
/// Approximate wire size of a request with one small record.
const TINY_BYTES: u32 = 210;
const BATCH_BYTES: u32 = 16_640;

/// A row with the same number of runs for Kafka and kqd.
pub(crate) const fn row(
    name: &'static str,
    about: &'static str,
    work: Workload,
    targets: &'static [(Measure, Goal)],
) -> Row {
    Row { name, about, work, targets, headline: &[], kafka_rounds_max: ALWAYS, baseline: None }
}

/// A row that measures the serial figure.
pub(crate) const fn serial_row(
    name: &'static str,
    about: &'static str,
    work: Workload,
    targets: &'static [(Measure, Goal)],
) -> Row {
    Row { headline: &[CpuPerRequest, StateThread, LoopCpuPerRequest, BusiestThread], ..row(name, about, work, targets) }
}

/// A row that compares the brokers' defaults under a real client.
pub(crate) const fn steady_row(
    name: &'static str,
    about: &'static str,
    work: Workload,
    targets: &'static [(Measure, Goal)],
) -> Row {
    Row { headline: &[P99, DiskWritesPerSec, DiskBytesPerByte], ..row(name, about, work, targets) }
}

/// A row in which groups follow the end of a topic. Its latencies are the writer's.
const fn tail_row(name: &'static str, about: &'static str, groups: u32, records_per_sec: u32) -> Row {
    let work = Workload::Tail { groups, partitions: 6, records_per_sec };
    Row { headline: &[P50], ..row(name, about, work, &[(SteadyCpu, AtMost(0.33)), (P99, AtMost(1.0))]) }
}

/// A row that compares the brokers' defaults under full load.
const fn full_row(name: &'static str, about: &'static str, work: Workload, targets: &'static [(Measure, Goal)]) -> Row {
    Row { headline: &[MbPerSec, DiskBytesPerByte], ..row(name, about, work, targets) }
}

/// All rows, in output order.
pub const ROWS: &[Row] = &[
    steady_row(
        "steady-1",
        "default settings, librdkafka end to end, 3,000 keyed 1 KB records/s, 1 partition",
        Workload::Steady(1),
        STEADY_TARGETS,
    ),
    steady_row(
        "steady-100",
        "default settings, librdkafka end to end, 3,000 keyed 1 KB records/s, 100 partitions",
        Workload::Steady(100),
        STEADY_TARGETS,
    ),
    steady_row(
        "steady-1000",
        "default settings, librdkafka end to end, 3,000 keyed 1 KB records/s, 1,000 partitions",
        Workload::Steady(MANY),
        STEADY_TARGETS,
    ),
    tail_row("tail-1", "1 librdkafka group at the end of 6 partitions, 500 records/s of 1 KB, page cache", 1, 500),
    tail_row("tail-30", "30 librdkafka groups at the end of 6 partitions, 100 records/s of 1 KB, page cache", 30, 100),
    tail_row("tail-300", "300 librdkafka groups at the end of 6 partitions, 20 records/s of 1 KB, page cache", 300, 20),
    full_row(
        "full-tool-3",
        "default settings, Kafka's ProducerPerformance, 1 KB records, 3 partitions",
        Workload::Volume(VolumeLoad::ProducerTool, 3),
        &[(ShareOfVolume, Minimum(75.0)), (DiskBytesPerByte, Within(1.3))],
    ),
    full_row(
        "full-tool-30",
        "default settings, Kafka's ProducerPerformance, 1 KB records, 30 partitions",
        Workload::Volume(VolumeLoad::ProducerTool, 30),
        &[(ShareOfVolume, Minimum(75.0))],
    ),
    full_row(
        "full-16k-1",
        "default settings, 16 KB batches, 16 connections × 5 in flight, 1 partition",
        Workload::Volume(VolumeLoad::Batches, 1),
        &[(ShareOfVolume, Minimum(94.0))],
    ),
    full_row(
        "full-16k-30",
        "default settings, 16 KB batches, 16 connections × 5 in flight, 30 partitions",
        Workload::Volume(VolumeLoad::Batches, 30),
        &[(ShareOfVolume, Minimum(77.0))],
    ),
    full_row(
        "full-16k-300",
        "default settings, 16 KB batches, 16 connections × 5 in flight, 300 partitions",
        Workload::Volume(VolumeLoad::Batches, 300),
        &[(ShareOfVolume, Minimum(45.0))],
    ),
    Row {
        baseline: Some((
            Baseline::Echo { request_bytes: TINY_BYTES, answer_bytes: 60, connections: 64, in_flight: 2 },
            RequestsPerSec,
        )),
        headline: &[RequestsPerSec, CpuPerRequest],
        ..row(
            "tiny",
            "1 record of 100 B a request, 64 connections × 2 in flight, page cache",
            Workload::Produce(TINY, Durability::PageCache),
            &[(ShareOfBare, Minimum(85.0))],
        )
    },
    Row {
        baseline: Some((Baseline::Sync { bytes: TINY_BYTES, at_once: 128, files: 1 }, RequestsPerSec)),
        ..row(
            "tiny-synced",
            "1 record of 100 B a request, 64 connections × 2 in flight, synced",
            Workload::Produce(TINY, Durability::Synced),
            &[(RequestsPerSec, AtLeast(10.0))],
        )
    },
    Row {
        baseline: Some((Baseline::Copy(BATCH_BYTES), MbPerSec)),
        ..row(
            "16k-1",
            "16 KB batches, 1 connection × 5 in flight, page cache",
            Workload::Produce(ONE, Durability::PageCache),
            &[(MbPerSec, AtLeast(3.0)), (CpuPerGb, AtMost(0.25))],
        )
    },
    Row {
        baseline: Some((Baseline::Copy(BATCH_BYTES), MbPerSec)),
        headline: &[MbPerSec, CpuPerGb],
        ..row(
            "16k-16",
            "16 KB batches, 16 connections × 5 in flight, page cache",
            Workload::Produce(SIXTEEN, Durability::PageCache),
            &[(ShareOfBare, Minimum(90.0))],
        )
    },
    row(
        "16k-16-lz4",
        "16 KB batches of JSON with lz4, 16 connections × 5 in flight, page cache",
        Workload::Produce(Produce { codec: Codec::Lz4, ..SIXTEEN }, Durability::PageCache),
        &[(MbPerSec, AtLeast(2.5)), (CpuPerGb, AtMost(0.35))],
    ),
    row(
        "16k-16-zstd",
        "16 KB batches of JSON with zstd, 16 connections × 5 in flight, page cache",
        Workload::Produce(SIXTEEN_ZSTD, Durability::PageCache),
        &[(MbPerSec, AtLeast(2.5)), (CpuPerGb, AtMost(0.35))],
    ),
    Row {
        baseline: Some((Baseline::Sync { bytes: BATCH_BYTES, at_once: 80, files: 1 }, MbPerSec)),
        ..row(
            "16k-16-synced",
            "16 KB batches, 16 connections × 5 in flight, synced",
            Workload::Produce(SIXTEEN, Durability::Synced),
            &[(MbPerSec, AtLeast(8.0))],
        )
    },
    Row {
        baseline: Some((Baseline::Copy(1 << 20), MbPerSec)),
        headline: &[MbPerSec, CpuPerGb],
        ..row(
            "1m-4",
            "1 MB batches, 4 connections × 5 in flight, page cache",
            Workload::Produce(LARGE, Durability::PageCache),
            &[(ShareOfBare, Minimum(95.0)), (MbPerSec, AtLeast(1.15))],
        )
    },
    Row {
        headline: &[MbPerSec],
        ..row(
            "1m-4-synced",
            "1 MB batches, 4 connections × 5 in flight, synced",
            Workload::Produce(LARGE, Durability::Synced),
            &[(DiskBytesPerByte, Within(1.1))],
        )
    },
    Row {
        baseline: Some((Baseline::Send(64 << 10), MbPerSec)),
        ..row(
            "fetch-64k",
            "fetch from cache, 64 KB at a time, 1 connection",
            Workload::Fetch(64 << 10),
            &[(MbPerSec, AtLeast(2.5)), (CpuPerGb, AtMost(0.35))],
        )
    },
    Row {
        baseline: Some((Baseline::Send(1 << 20), MbPerSec)),
        ..row(
            "fetch-1m",
            "fetch from cache, 1 MB at a time, 1 connection",
            Workload::Fetch(1 << 20),
            &[(MbPerSec, AtLeast(1.3)), (CpuPerGb, AtMost(0.75))],
        )
    },
    // Kafka has compiled the code for these workloads in the rows above.
    serial_row(
        "serial-tiny",
        "1 record of 100 B a request, 64 connections × 2 in flight, 8 partitions",
        Workload::Serial(SerialLoad::Produce(Produce { partitions: SERIAL_PARTITIONS, ..TINY })),
        &[(SerialFigure, Minimum(12.0)), THREAD_OVERHEAD_TARGET],
    ),
    serial_row(
        "serial-16k",
        "16 KB batches, 16 connections × 5 in flight, 8 partitions",
        Workload::Serial(SerialLoad::Produce(Produce { partitions: SERIAL_PARTITIONS, ..SIXTEEN })),
        &[(SerialFigure, Minimum(24.0)), THREAD_OVERHEAD_TARGET],
    ),
    serial_row(
        "serial-1m",
        "1 MB batches, 4 connections × 5 in flight, 8 partitions",
        Workload::Serial(SerialLoad::Produce(Produce { partitions: SERIAL_PARTITIONS, ..LARGE })),
        &[(SerialFigure, Minimum(24.0)), THREAD_OVERHEAD_TARGET],
    ),
    serial_row(
        "serial-fetch-64k",
        "fetch from cache, 64 KB at a time, 8 connections, 8 partitions",
        Workload::Serial(SerialLoad::Fetch(64 << 10)),
        &[(SerialFigure, Minimum(16.0)), THREAD_OVERHEAD_TARGET],
    ),
    serial_row(
        "serial-fetch-1m",
        "fetch from cache, 1 MB at a time, 8 connections, 8 partitions",
        Workload::Serial(SerialLoad::Fetch(1 << 20)),
        &[(SerialFigure, Minimum(16.0)), THREAD_OVERHEAD_TARGET],
    ),
    // This evicts the topic of the fetch rows from the page cache, so it follows them.
    row(
        "cold-read",
        "2,000 requests/s of 1 KB while a consumer reads from the disk, page cache",
        Workload::ColdRead(PACED),
        &[(P99, AtMost(0.3))],
    ),
    Row {
        baseline: Some((Baseline::Sync { bytes: 1100, at_once: 1, files: 1 }, SyncedP50)),
        ..row(
            "open-loop",
            "2,000 requests/s of 1 KB over 16 connections, page cache and synced",
            Workload::OpenLoop(PACED),
            &[(P99, AtMost(0.4)), (SyncedP99, AtMost(0.4)), (SyncedP50, AtMost(0.5))],
        )
    },
    row(
        "tls-16k",
        "16 KB batches over SASL_SSL, 16 connections × 5 in flight, page cache",
        Workload::SecureProduce(SIXTEEN),
        &[(MbPerSec, AtLeast(2.0))],
    ),
    Row {
        kafka_rounds_max: 0,
        ..row(
            "tls-zstd",
            "16 KB batches of JSON with zstd over SASL_SSL, 16 connections × 5 in flight, page cache",
            Workload::SecureProduce(SIXTEEN_ZSTD),
            &[(StateThread, Within(25.0))],
        )
    },
    row(
        "tls-fetch",
        "fetch of 16 KB batches over SASL_SSL from cache, 1 MB at a time, 1 connection",
        Workload::SecureFetch(1 << 20, 1),
        &[(MbPerSec, AtLeast(2.0))],
    ),
    row(
        "tls-fetch-16k",
        "fetch of 16 KB batches over SASL_SSL from cache, one at a time, 16 connections",
        // A batch has 16,589 bytes. Kafka fills the rest with a part of the next one, so the limit is barely larger.
        Workload::SecureFetch(16_600, 16),
        &[(MbPerSec, AtLeast(2.0))],
    ),
    Row {
        kafka_rounds_max: 0,
        ..row(
            "acls",
            "1 record of 100 B a request with 10,000 ACLs, compared with no authorizer",
            Workload::Acls(TINY, 10_000),
            &[(AclOverhead, Within(10.0))],
        )
    },
    row(
        "producer-tool",
        "Kafka's ProducerPerformance, 1 KB records, defaults",
        Workload::ProducerTool(250_000, 1024, 1),
        &[(RecordsPerSec, AtLeast(1.0)), (CpuPerGb, AtMost(0.3))],
    ),
    Row {
        kafka_rounds_max: 1,
        ..row(
            "producer-tool-1000",
            "Kafka's ProducerPerformance, a million 200 B records into 1,000 partitions",
            Workload::ProducerTool(1_000_000, 200, MANY),
            &[(RecordsPerSec, AtLeast(10.0)), (FailedRecords, Within(0.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        baseline: Some((Baseline::Sync { bytes: TINY_BYTES, at_once: 128, files: VERY_MANY }, P50)),
        ..row(
            "partitions-5000",
            "5,000 partitions written round-robin, synced, 64 connections × 2 in flight",
            Workload::Produce(Produce { partitions: VERY_MANY, ..TINY }, Durability::Synced),
            &[(P50, Within(10.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        ..row(
            "partitions-50000",
            "50,000 partitions against 5,000: create, write to each, restart after kill -9, synced",
            Workload::Scaling(10, VERY_MANY),
            &[
                (CreateGrowth, Within(12.0)),
                (WriteGrowth, Within(12.0)),
                (RestartGrowth, Within(12.0)),
                (MemoryGrowth, Within(12.0)),
            ],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "compaction",
            "compaction of ten million 8 B keys, each written twice, in one partition",
            Workload::Compaction(10_000_000),
            &[(Compacted, AtMost(1.0))],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "memory",
            "resident memory, idle and under the loads above",
            Workload::Memory,
            &[(IdleMemory, Within(16.0)), (PeakMemory, Within(128.0))],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "start",
            "start to serving, empty and with 1,000 partitions of data after a clean stop",
            Workload::Start(MANY),
            &[(StartEmpty, Within(50.0)), (StartFull, Within(300.0))],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "kill",
            "kill -9 with 1,000 partitions of data, restart to serving",
            Workload::Killed(MANY),
            &[(StartKilled, Within(1000.0))],
        )
    },
    // This row compares two releases of kqd, by way of `--kqd`.
    Row {
        kafka_rounds_max: 0,
        ..row(
            "kill-wal",
            "kill -9 after 100 MB of synced 4 KB appends to 1,000 partitions, restart to serving (no target)",
            Workload::KilledAfterAppends(MANY),
            &[],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row("topic-list", "`kq topic list`, whole process", Workload::TopicList, &[(WholeProcess, Within(15.0))])
    },
    Row {
        kafka_rounds_max: 2,
        ..row(
            "mirror-backlog",
            "copy a backlog of 1 KB records in 8 partitions from Kafka, against MirrorMaker 2",
            Workload::Mirror(MirrorLoad::Backlog),
            &[
                (MbPerSec, AtLeast(2.0)),
                (CpuPerGb, AtMost(0.2)),
                (PeakMemory, Within(128.0)),
                (MemoryGrowth, Within(1.5)),
            ],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "mirror-lag",
            "lag of a copy from Kafka at 2,000 records/s of 1 KB, against MirrorMaker 2",
            Workload::Mirror(MirrorLoad::Steady),
            &[(P50, Within(100.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        ..row(
            "mirror-idle",
            "5,000 idle partitions mirrored from Kafka",
            Workload::Mirror(MirrorLoad::Idle(VERY_MANY)),
            &[(IdleCpu, Within(2.0))],
        )
    },
    row(
        "group-join",
        "100 members join one group (classic protocol), until all have their assignment",
        Workload::GroupJoin(100),
        &[(Stable, AtMost(0.5))],
    ),
    row(
        "group-commits",
        "10,000 OffsetCommits a second from 100 groups, page cache",
        Workload::GroupCommits(100, 10_000),
        &[(CpuPerRequest, AtMost(0.3))],
    ),
    Row {
        kafka_rounds_max: 1,
        ..row(
            "group-load",
            "start to the last of 1,000,000 committed offsets in 1,000 groups",
            Workload::GroupLoad(1_000),
            &[(StartLoaded, AtMost(0.3)), (StartLoaded, Within(2000.0))],
        )
    },
    row(
        "consumer-tool",
        "Kafka's ConsumerPerformance, 1 KB records, in a group (no target)",
        Workload::ConsumerTool(500_000, 1024),
        &[],
    ),
    row(
        "txn",
        "transactions of 10 records of 100 B over 3 partitions, 16 producers, synced",
        Workload::Transactions(Transactions { producers: 16, records: 10, record_bytes: 100, partitions: 3 }),
        &[(CommitsPerSec, AtLeast(3.0))],
    ),
    row(
        "share",
        "8 share consumers on one partition accept 100 records of 100 B a request, synced",
        Workload::Share(SHARE),
        &[(RecordsPerSec, AtLeast(2.0))],
    ),
    Row {
        kafka_rounds_max: 0,
        headline: &[RecordsPerSec, PeakMemory],
        ..row(
            "share-waiting",
            "one released record waits while 8 share consumers accept 1,000,000 others, synced",
            Workload::ShareWaiting(SHARE, 1_000_000),
            &[(MemoryGrowth, Within(1.2))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        headline: &[RecordsPerSec, SentBytesPerByte],
        ..row(
            "share-keys",
            "the share row with 10,000 random keys and share.ordering=key",
            Workload::ShareKeys(SHARE, 10_000),
            &[(ShareOfUnordered, Minimum(50.0))],
        )
    },
];

/// The order in which to run `rows`, as indexes. Rows that share a broker are adjacent, so that it starts only once and
/// does not run beside unrelated rows. Otherwise the order is kept.
pub fn execution_order(rows: &[&Row]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..rows.len()).collect();
    order.shared_sort_by_key(|index| {
        let presets = rows[*index].work.presets();
        (presets.is_empty(), presets)
    });
    order
}

/// The workloads that the `memory` row runs in sequence.
pub(crate) const MEMORY_LOADS: [Produce; 4] = [TINY, SIXTEEN, LARGE, Produce { partitions: MANY, ..TINY }];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::plan::Preset;

    #[test]
    fn row_names_are_unique_and_all_but_two_rows_have_goals() {
        let mut names: Vec<&str> = ROWS.iter().map(|row| row.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), ROWS.len());
        assert_eq!(ROWS.iter().filter(|row| !row.targets.is_empty()).count(), ROWS.len() - 2);
    }

    #[test]
    fn each_shared_broker_starts_once() {
        let rows: Vec<&Row> = ROWS.iter().collect();
        let mut running = Vec::new();
        let mut started = Vec::new();
        for index in execution_order(&rows) {
            let presets = rows[index].work.presets();
            started.extend(presets.iter().copied().filter(|preset| !running.contains(preset)));
            running = presets.to_vec();
        }
        assert_eq!(
            started,
            [Preset::PageCache, Preset::Synced, Preset::Tls, Preset::Cleaner, Preset::MirrorSource, Preset::Defaults]
        );
    }

    /// A relative target needs a result from Kafka.
    #[test]
    fn rows_without_kafka_have_goals_of_their_own() {
        for row in ROWS.iter().filter(|row| row.kafka_rounds_max == 0) {
            assert!(row.targets.iter().all(|target| matches!(target.1, Within(_) | Minimum(_))), "{}", row.name);
        }
    }
}
