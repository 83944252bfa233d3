//! The rows of the three-broker comparison: replication factor 3, `min.insync.replicas` 2, acks=all.

use crate::compare::measure::Measure::{self, *};
use crate::compare::plan::{ClusterWorkload, Durability, Produce, ToolSetup, Workload};
use crate::compare::rows::{
    LARGE, MANY, PACED, Row, SERIAL_PARTITIONS, SIXTEEN, THREAD_OVERHEAD_TARGET, TINY, row, serial_row, steady_row,
};
use crate::compare::serial::MANY_CORES;
use crate::compare::steady::RECORDS_PER_SEC;
use crate::compare::target::Goal::{self, AtLeast, AtMost, AtMostPlus, Minimum, Within};

/// Partition count of the `kill` row.
const VERY_MANY: u32 = 3_000;
const TOOL_TARGETS: &[(Measure, Goal)] = &[
    (MbPerSec, AtLeast(1.4)),
    (CpuPerGb, AtMost(0.25)),
    (ConsumeCpuPerGb, AtMost(0.36)),
    (TotalPeakMemory, Within(182.0)),
    (FailedRecords, Within(0.0)),
    (DiskBytesPerByte, Within(1.3)),
];

/// A row with one batch of this many 1 KB records in each request, to each of the partitions in turn.
const fn keyed_row(name: &'static str, about: &'static str, partitions: u32, records_per_batch: u32) -> Row {
    let work = ClusterWorkload::Keyed(Produce { partitions, records_per_batch, ..SIXTEEN });
    Row {
        headline: &[MbPerSec, LoopCpuPerRequest],
        ..row(name, about, Workload::Cluster(work), &[(CpuPerGb, AtMost(0.25))])
    }
}

/// A row with a steady load that shows the work for each record.
const fn light_row(name: &'static str, about: &'static str, records_per_sec: u32) -> Row {
    let work = ClusterWorkload::Steady { partitions: 100, records_per_sec, cores: Some(MANY_CORES) };
    Row {
        headline: &[P99, SteadyCpu, CallsPerRecord, SwitchesPerRecord],
        ..row(name, about, Workload::Cluster(work), &[(P50, AtMostPlus(1.0, 4.0))])
    }
}

/// All rows, in execution order.
pub const ROWS: &[Row] = &[
    row(
        "tiny",
        "3 replicas: 1 record of 100 B a request, 64 connections × 2 in flight, page cache",
        Workload::Cluster(ClusterWorkload::Produce(TINY, Durability::PageCache)),
        &[(RequestsPerSec, AtLeast(3.0)), (CpuPerRequest, AtMost(0.3))],
    ),
    row(
        "16k-16",
        "3 replicas: 16 KB batches, 16 connections × 5 in flight, page cache",
        Workload::Cluster(ClusterWorkload::Produce(SIXTEEN, Durability::PageCache)),
        &[(MbPerSec, AtLeast(2.0)), (CpuPerGb, AtMost(0.3))],
    ),
    // Kafka's load is the same as in the previous row, so it needs no further warm-up.
    row(
        "16k-16-synced",
        "3 replicas: 16 KB batches, 16 connections × 5 in flight, kqd on disk, Kafka in its page cache",
        Workload::Cluster(ClusterWorkload::Produce(SIXTEEN, Durability::Synced)),
        &[(MbPerSec, AtLeast(1.0))],
    ),
    serial_row(
        "serial-16k",
        "3 replicas: 16 KB batches, 16 connections × 5 in flight, 8 partitions",
        Workload::Cluster(ClusterWorkload::Serial(Produce { partitions: SERIAL_PARTITIONS, ..SIXTEEN })),
        &[(SerialFigure, Minimum(16.0)), THREAD_OVERHEAD_TARGET],
    ),
    keyed_row("keyed-250k-30", "3 replicas: default settings, 250 KB batches, 30 partitions, KQD_CORES=8", 30, 250),
    keyed_row("keyed-16k-30", "3 replicas: default settings, 16 KB batches, 30 partitions, KQD_CORES=8", 30, 16),
    keyed_row("keyed-16k-600", "3 replicas: default settings, 16 KB batches, 600 partitions, KQD_CORES=8", 600, 16),
    keyed_row("keyed-1k-600", "3 replicas: default settings, 1 KB batches, 600 partitions, KQD_CORES=8", 600, 1),
    row(
        "1m-2",
        "3 replicas: 1 MB batches, 2 connections × 2 in flight, page cache",
        Workload::Cluster(ClusterWorkload::Produce(
            Produce { connections: 2, in_flight: 2, ..LARGE },
            Durability::PageCache,
        )),
        &[(MbPerSec, AtLeast(1.5)), (CpuPerGb, AtMost(0.5))],
    ),
    row(
        "open-loop",
        "3 replicas: 1,000 requests/s of 1 KB over 16 connections, page cache",
        Workload::Cluster(ClusterWorkload::Produce(Produce { rate: Some(1_000), ..PACED }, Durability::PageCache)),
        &[(P99, AtMost(0.4))],
    ),
    steady_row(
        "steady-100",
        "3 replicas: default settings, librdkafka end to end, 3,000 keyed 1 KB records/s, 100 partitions",
        Workload::Cluster(ClusterWorkload::Steady { partitions: 100, records_per_sec: RECORDS_PER_SEC, cores: None }),
        &[(P50, AtMostPlus(1.0, 4.0))],
    ),
    light_row("light-200", "3 replicas: like steady-100, with 200 records/s and KQD_CORES=8", 200),
    light_row("light-1000", "3 replicas: like steady-100, with 1,000 records/s and KQD_CORES=8", 1_000),
    Row {
        kafka_rounds_max: 0,
        ..row(
            "syncs",
            "3 replicas: default settings, syncs in series for librdkafka's operations",
            Workload::Cluster(ClusterWorkload::Syncs),
            &[
                (IdleWriteSyncs, Within(1.2)),
                (WriteSyncs, Within(2.0)),
                (CommitSyncs, Within(2.0)),
                (TransactionSyncs, Within(10.0)),
                (AbortSyncs, Within(18.0)),
            ],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "leader",
            "an unmodified librdkafka producer during leader failover",
            Workload::Cluster(ClusterWorkload::LeaderFailover),
            &[(GapKilled, Within(1100.0)), (GapStopped, Within(300.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        ..row(
            "coordinator",
            "10 of Kafka's consumers in a group whose coordinator is killed",
            Workload::Cluster(ClusterWorkload::Coordinator(10)),
            &[(Pause, Within(3000.0))],
        )
    },
    Row {
        kafka_rounds_max: 1,
        ..row(
            "start",
            "3 empty brokers, start to serving",
            Workload::Cluster(ClusterWorkload::Start),
            &[(StartEmpty, Within(1000.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        ..row(
            "create",
            "creating a topic of 1,000 partitions with 3 replicas",
            Workload::Cluster(ClusterWorkload::CreateTopic(MANY)),
            &[(LeadersElected, Within(1000.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        ..row(
            "kill",
            "3,000 partitions with 3 replicas, kill -9 of a broker",
            Workload::Cluster(ClusterWorkload::KillBroker(VERY_MANY)),
            &[(LeadersReelected, Within(3000.0))],
        )
    },
    Row {
        kafka_rounds_max: 0,
        ..row(
            "idle",
            "each of 3 brokers: memory when empty, CPU with 1,000 idle partitions",
            Workload::Cluster(ClusterWorkload::Idle(MANY)),
            &[(IdleMemory, Within(24.0)), (IdleCpu, Within(0.5))],
        )
    },
    row(
        "tools",
        "3 replicas: default settings, Kafka's performance tools, 1 KB records, 30 partitions",
        Workload::Cluster(ClusterWorkload::Tools(ToolSetup::Plaintext)),
        TOOL_TARGETS,
    ),
    row(
        "tools-cores-8",
        "3 replicas: default settings, Kafka's performance tools, 1 KB records, 30 partitions, KQD_CORES=8",
        Workload::Cluster(ClusterWorkload::Tools(ToolSetup::Cores(8))),
        TOOL_TARGETS,
    ),
    row(
        "tools-tls",
        "3 replicas: default settings, Kafka's performance tools, 1 KB records, 30 partitions, TLS, SCRAM and ACLs",
        Workload::Cluster(ClusterWorkload::Tools(ToolSetup::Tls)),
        TOOL_TARGETS,
    ),
];
