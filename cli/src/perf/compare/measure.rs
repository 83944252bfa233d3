//! Benchmark metrics: names, units and formatting.

/// A benchmark metric. The variants are in output order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Measure {
    /// Completed requests per second.
    RequestsPerSec,
    /// Records per second.
    RecordsPerSec,
    /// Committed transactions per second.
    CommitsPerSec,
    /// Megabytes (1048576 bytes) of values or batches per second.
    MbPerSec,
    /// Median latency, in milliseconds.
    P50,
    /// 99th percentile latency.
    P99,
    /// 99.9th percentile latency.
    P999,
    /// [`Measure::P50`] with an fsync before every response.
    SyncedP50,
    /// [`Measure::P99`] with an fsync before every response.
    SyncedP99,
    /// [`Measure::P999`] with an fsync before every response.
    SyncedP999,
    /// Broker CPU time per request, in microseconds.
    CpuPerRequest,
    /// Broker CPU time per committed transaction, in microseconds.
    CpuPerCommit,
    /// Broker CPU time per gigabyte (1073741824 bytes), in seconds.
    CpuPerGb,
    /// [`Measure::CpuPerGb`] of consuming, in a row that also produces.
    ConsumeCpuPerGb,
    /// Percentage of the JVM's CPU time spent on JIT compilation. A high value means that the JVM is not warmed up.
    Compiling,
    /// Resident memory one second after startup.
    IdleMemory,
    /// Peak resident memory.
    PeakMemory,
    /// The sum of [`Measure::PeakMemory`] over all brokers.
    TotalPeakMemory,
    /// Time from process start to ready, with no data.
    StartEmpty,
    /// Startup time with data in many partitions, after a clean shutdown.
    StartFull,
    /// Startup time with data in many partitions, after kill -9.
    StartKilled,
    /// Time from process start until the group coordinator has loaded all offsets.
    StartLoaded,
    /// Time from the first JoinGroup request until every member has its assignment.
    Stable,
    /// Wall-clock time of a command, from start to exit.
    WholeProcess,
    /// Longest time without an acknowledgement after kill -9 of the leader.
    GapKilled,
    /// Longest time without an acknowledgement after a clean shutdown of the leader.
    GapStopped,
    /// Longest time during which a group member could not commit.
    Pause,
    /// Time until all partitions of a new topic have a leader.
    LeadersElected,
    /// Time until all partitions have a leader again after a broker failure.
    LeadersReelected,
    /// CPU usage of an idle broker, in percent of one core.
    IdleCpu,
    /// Additional broker CPU time per request with ACLs, in percent of the time without an authorizer.
    AclOverhead,
    /// Records that were sent but not written.
    FailedRecords,
    /// Megabytes per second that the broker read from the disk.
    DiskRead,
    /// Percentage of kqd's CPU time spent on its state thread.
    StateThread,
    /// Time from enabling compaction until no superseded record is left.
    Compacted,
    /// Time to write one record to every partition.
    WrittenToEach,
    /// [`Measure::LeadersElected`] with many partitions, as a multiple of its value with few.
    CreateGrowth,
    /// The same for [`Measure::WrittenToEach`].
    WriteGrowth,
    /// The same for [`Measure::StartKilled`].
    RestartGrowth,
    /// The same for [`Measure::PeakMemory`]. In `share-waiting`, the base is the peak after a tenth of the records.
    MemoryGrowth,
    /// CPU time of kqd's event loop per request, in microseconds.
    LoopCpuPerRequest,
    /// [`Measure::CpuPerRequest`] of a kqd that assumes one core.
    InlineCpuPerRequest,
    /// [`Measure::CpuPerRequest`] as a multiple of [`Measure::InlineCpuPerRequest`].
    ThreadOverhead,
    /// The largest percentage of a kqd's CPU time that one thread other than the event loop used.
    BusiestThread,
    /// Kafka's CPU time per request divided by the event loop's. It estimates the cores that Kafka needs to catch up.
    SerialFigure,
    /// [`Measure::RequestsPerSec`] of the bare server.
    BareRequestsPerSec,
    /// [`Measure::CpuPerRequest`] of the bare server.
    BareCpuPerRequest,
    /// kqd's throughput in percent of the bare server's.
    ShareOfBare,
    /// Writes per second that the block devices completed, per broker.
    DiskWritesPerSec,
    /// Bytes that the block devices wrote for each byte of values sent, per broker.
    DiskBytesPerByte,
    /// CPU time of all brokers under a steady load, in percent of one core.
    SteadyCpu,
    /// The system calls of all brokers for each record.
    CallsPerRecord,
    /// The context switches of all brokers for each record.
    SwitchesPerRecord,
    /// A share group's rate with key order, in percent of its rate without.
    ShareOfUnordered,
    /// Bytes of batches in ShareFetch responses for each byte of the acquired records.
    SentBytesPerByte,
    /// Values per second until all are on disk, in percent of the volume's rate for large writes.
    ShareOfVolume,
    /// The syncs in series that a write to an idle cluster waits for.
    IdleWriteSyncs,
    /// The same beside light traffic, as are the next three.
    WriteSyncs,
    /// An offset commit.
    CommitSyncs,
    /// A transaction with offsets that follows another at once.
    TransactionSyncs,
    /// A transaction over 30 partitions that is aborted, and three writes.
    AbortSyncs,
    /// Duration of an event of the day.
    EventTime,
    /// The time until a broker or the consumers that were behind have caught up under load.
    CatchUpTime,
    /// 99th percentile of a light producer's wait with acks=1.
    AcksOneP99,
    /// The longest such wait.
    AcksOneLongest,
    /// 99th percentile of a light producer's wait with acks=all.
    AcksAllP99,
    /// The longest such wait.
    AcksAllLongest,
    /// 99th percentile of the time until a light record reaches its consumer.
    EndToEndP99,
    /// The longest such time.
    EndToEndLongest,
    /// Records that were acknowledged with acks=1 and cannot be read.
    AcksOneLost,
    /// The same with acks=all.
    AcksAllLost,
    /// Megabytes read from the volumes of all brokers.
    VolumeRead,
    /// The sum of the next five.
    AutomaticActions,
    /// Automatic demotions of a broker.
    Demotions,
    /// How often a log directory was declared stalled.
    StalledDirs,
    /// Replicas that self-healing started to move.
    HealingMoves,
    /// Replicas that left an ISR although the event did not ask for it.
    IsrShrinks,
    /// Leader changes that the event did not ask for.
    LeaderChanges,
    /// Steps of an event that timed out or could not be verified.
    EventFailures,
}

use Measure::*;

/// All metrics, in output order.
pub(crate) const MEASURES: [Measure; 79] = [
    RequestsPerSec,
    RecordsPerSec,
    CommitsPerSec,
    MbPerSec,
    P50,
    P99,
    P999,
    SyncedP50,
    SyncedP99,
    SyncedP999,
    CpuPerRequest,
    CpuPerCommit,
    CpuPerGb,
    ConsumeCpuPerGb,
    Compiling,
    IdleMemory,
    PeakMemory,
    TotalPeakMemory,
    StartEmpty,
    StartFull,
    StartKilled,
    StartLoaded,
    Stable,
    WholeProcess,
    GapKilled,
    GapStopped,
    Pause,
    LeadersElected,
    LeadersReelected,
    IdleCpu,
    AclOverhead,
    FailedRecords,
    DiskRead,
    StateThread,
    Compacted,
    WrittenToEach,
    CreateGrowth,
    WriteGrowth,
    RestartGrowth,
    MemoryGrowth,
    LoopCpuPerRequest,
    InlineCpuPerRequest,
    ThreadOverhead,
    BusiestThread,
    SerialFigure,
    BareRequestsPerSec,
    BareCpuPerRequest,
    ShareOfBare,
    DiskWritesPerSec,
    DiskBytesPerByte,
    SteadyCpu,
    CallsPerRecord,
    SwitchesPerRecord,
    ShareOfUnordered,
    SentBytesPerByte,
    ShareOfVolume,
    IdleWriteSyncs,
    WriteSyncs,
    CommitSyncs,
    TransactionSyncs,
    AbortSyncs,
    EventTime,
    CatchUpTime,
    AcksOneP99,
    AcksOneLongest,
    AcksAllP99,
    AcksAllLongest,
    EndToEndP99,
    EndToEndLongest,
    AcksOneLost,
    AcksAllLost,
    VolumeRead,
    AutomaticActions,
    Demotions,
    StalledDirs,
    HealingMoves,
    IsrShrinks,
    LeaderChanges,
    EventFailures,
];

impl Measure {
    /// The name used in JSON output.
    pub fn name(self) -> &'static str {
        match self {
            RequestsPerSec => "requests_per_sec",
            RecordsPerSec => "records_per_sec",
            CommitsPerSec => "commits_per_sec",
            MbPerSec => "mb_per_sec",
            P50 => "p50_ms",
            P99 => "p99_ms",
            P999 => "p999_ms",
            SyncedP50 => "synced_p50_ms",
            SyncedP99 => "synced_p99_ms",
            SyncedP999 => "synced_p999_ms",
            CpuPerRequest => "cpu_us_per_request",
            CpuPerCommit => "cpu_us_per_commit",
            CpuPerGb => "cpu_s_per_gb",
            ConsumeCpuPerGb => "consume_cpu_s_per_gb",
            Compiling => "compiling_percent",
            IdleMemory => "memory_idle_mib",
            PeakMemory => "memory_peak_mib",
            TotalPeakMemory => "memory_peak_total_mib",
            StartEmpty => "start_empty_ms",
            StartFull => "start_full_ms",
            StartKilled => "start_killed_ms",
            StartLoaded => "start_loaded_ms",
            Stable => "stable_ms",
            WholeProcess => "process_ms",
            GapKilled => "gap_killed_ms",
            GapStopped => "gap_stopped_ms",
            Pause => "pause_ms",
            LeadersElected => "led_ms",
            LeadersReelected => "led_again_ms",
            IdleCpu => "cpu_idle_percent",
            AclOverhead => "acl_overhead_percent",
            FailedRecords => "failed_records",
            DiskRead => "disk_read_mb_per_sec",
            StateThread => "state_thread_percent",
            Compacted => "compacted_ms",
            WrittenToEach => "written_to_each_ms",
            CreateGrowth => "create_growth_factor",
            WriteGrowth => "write_growth_factor",
            RestartGrowth => "restart_growth_factor",
            MemoryGrowth => "memory_growth_factor",
            LoopCpuPerRequest => "loop_cpu_us_per_request",
            InlineCpuPerRequest => "inline_cpu_us_per_request",
            ThreadOverhead => "thread_overhead_factor",
            BusiestThread => "busiest_thread_percent",
            SerialFigure => "serial_figure_cores",
            BareRequestsPerSec => "bare_requests_per_sec",
            BareCpuPerRequest => "bare_cpu_us_per_request",
            ShareOfBare => "share_of_bare_percent",
            DiskWritesPerSec => "disk_writes_per_sec",
            DiskBytesPerByte => "disk_bytes_per_byte",
            SteadyCpu => "cpu_percent",
            CallsPerRecord => "system_calls_per_record",
            SwitchesPerRecord => "context_switches_per_record",
            ShareOfUnordered => "share_of_unordered_percent",
            SentBytesPerByte => "sent_bytes_per_byte",
            ShareOfVolume => "share_of_volume_percent",
            IdleWriteSyncs => "idle_write_syncs",
            WriteSyncs => "write_syncs",
            CommitSyncs => "commit_syncs",
            TransactionSyncs => "transaction_syncs",
            AbortSyncs => "abort_syncs",
            EventTime => "event_s",
            CatchUpTime => "catch_up_s",
            AcksOneP99 => "acks_1_p99_ms",
            AcksOneLongest => "acks_1_longest_ms",
            AcksAllP99 => "acks_all_p99_ms",
            AcksAllLongest => "acks_all_longest_ms",
            EndToEndP99 => "end_to_end_p99_ms",
            EndToEndLongest => "end_to_end_longest_ms",
            AcksOneLost => "acks_1_lost_records",
            AcksAllLost => "acks_all_lost_records",
            VolumeRead => "volume_read_mb",
            AutomaticActions => "automatic_actions",
            Demotions => "demotions",
            StalledDirs => "stalled_dirs",
            HealingMoves => "healing_moves",
            IsrShrinks => "isr_shrinks",
            LeaderChanges => "leader_changes",
            EventFailures => "failed_steps",
        }
    }

    /// The human-readable label and unit.
    pub fn label_and_unit(self) -> (&'static str, &'static str) {
        match self {
            RequestsPerSec => ("requests", "/s"),
            RecordsPerSec => ("records", "/s"),
            CommitsPerSec => ("commits", "/s"),
            MbPerSec => ("throughput", "MB/s"),
            P50 => ("p50", "ms"),
            P99 => ("p99", "ms"),
            P999 => ("p99.9", "ms"),
            SyncedP50 => ("p50 synced", "ms"),
            SyncedP99 => ("p99 synced", "ms"),
            SyncedP999 => ("p99.9 synced", "ms"),
            CpuPerRequest => ("CPU per request", "µs"),
            CpuPerCommit => ("CPU per commit", "µs"),
            CpuPerGb => ("CPU per GB", "s"),
            ConsumeCpuPerGb => ("CPU per GB consumed", "s"),
            Compiling => ("CPU spent compiling", "%"),
            IdleMemory => ("memory idle", "MiB"),
            PeakMemory => ("memory peak", "MiB"),
            TotalPeakMemory => ("memory peak of all brokers", "MiB"),
            StartEmpty => ("start empty", "ms"),
            StartFull => ("start with data", "ms"),
            StartKilled => ("start after kill -9", "ms"),
            StartLoaded => ("start to all offsets", "ms"),
            Stable => ("until stable", "ms"),
            WholeProcess => ("whole process", "ms"),
            GapKilled => ("longest gap after kill -9", "ms"),
            GapStopped => ("longest gap after a clean stop", "ms"),
            Pause => ("longest pause", "ms"),
            LeadersElected => ("until all have a leader", "ms"),
            LeadersReelected => ("until all have a leader again", "ms"),
            IdleCpu => ("CPU when idle", "%"),
            AclOverhead => ("additional CPU per request", "%"),
            FailedRecords => ("failed records", ""),
            DiskRead => ("read from disk", "MB/s"),
            StateThread => ("CPU on the state thread", "%"),
            Compacted => ("until compacted", "ms"),
            WrittenToEach => ("write to each partition", "ms"),
            CreateGrowth => ("growth of creation time", "×"),
            WriteGrowth => ("growth of write time", "×"),
            RestartGrowth => ("growth of restart time", "×"),
            MemoryGrowth => ("growth of peak memory", "×"),
            LoopCpuPerRequest => ("event loop CPU per request", "µs"),
            InlineCpuPerRequest => ("CPU per request, inline", "µs"),
            ThreadOverhead => ("CPU with threads ÷ inline", "×"),
            BusiestThread => ("CPU on the busiest other thread", "%"),
            SerialFigure => ("serial figure (estimate)", "cores"),
            BareRequestsPerSec => ("requests of the bare server", "/s"),
            BareCpuPerRequest => ("CPU per request of the bare server", "µs"),
            ShareOfBare => ("share of the bare server's throughput", "%"),
            DiskWritesPerSec => ("disk writes", "/s"),
            DiskBytesPerByte => ("disk bytes per byte", ""),
            SteadyCpu => ("CPU", "%"),
            CallsPerRecord => ("system calls per record", ""),
            SwitchesPerRecord => ("context switches per record", ""),
            ShareOfUnordered => ("share of the unordered rate", "%"),
            SentBytesPerByte => ("bytes sent per byte delivered", ""),
            ShareOfVolume => ("share of the volume", "%"),
            IdleWriteSyncs => ("write to an idle cluster", "syncs"),
            WriteSyncs => ("write", "syncs"),
            CommitSyncs => ("offset commit", "syncs"),
            TransactionSyncs => ("transaction", "syncs"),
            AbortSyncs => ("abort and three writes", "syncs"),
            EventTime => ("duration", "s"),
            CatchUpTime => ("catching up", "s"),
            AcksOneP99 => ("acks=1 p99", "ms"),
            AcksOneLongest => ("acks=1 longest wait", "ms"),
            AcksAllP99 => ("acks=all p99", "ms"),
            AcksAllLongest => ("acks=all longest wait", "ms"),
            EndToEndP99 => ("end-to-end p99", "ms"),
            EndToEndLongest => ("end-to-end longest wait", "ms"),
            AcksOneLost => ("acks=1 lost records", ""),
            AcksAllLost => ("acks=all lost records", ""),
            VolumeRead => ("read from the volumes", "MB"),
            AutomaticActions => ("automatic actions", ""),
            Demotions => ("demotions", ""),
            StalledDirs => ("stalled directories", ""),
            HealingMoves => ("healing moves", ""),
            IsrShrinks => ("unplanned ISR shrinks", ""),
            LeaderChanges => ("unplanned leader changes", ""),
            EventFailures => ("failed steps", ""),
        }
    }

    /// Formats a value with its unit.
    pub fn show(self, value: f64) -> String {
        let (_, unit) = self.label_and_unit();
        let number = number(value);
        if unit.is_empty() || unit.starts_with('/') { format!("{number}{unit}") } else { format!("{number} {unit}") }
    }
}

/// Formats a number with about three significant digits, or with thousands separators from 1,000 up.
pub(crate) fn number(value: f64) -> String {
    let size = value.abs();
    if size >= 1000.0 {
        let digits = format!("{:.0}", size);
        let mut text = String::new();
        for (index, digit) in digits.chars().enumerate() {
            if index > 0 && (digits.len() - index) % 3 == 0 {
                text.push(',');
            }
            text.push(digit);
        }
        return if value < 0.0 { format!("-{text}") } else { text };
    }
    match size {
        0.0 => "0".into(),
        _ if size >= 99.95 => format!("{value:.0}"),
        _ if size >= 9.995 => format!("{value:.1}"),
        _ if size >= 0.0995 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_three_significant_digits() {
        let texts = [0.0, 0.0123, 0.5, 7.25, 12.34, 99.96, 512.4, 1234.0, 1_234_567.8, -1234.0].map(number);
        assert_eq!(texts, ["0", "0.012", "0.50", "7.25", "12.3", "100", "512", "1,234", "1,234,568", "-1,234"]);
        assert_eq!((RequestsPerSec.show(58_000.0), P50.show(0.2)), ("58,000/s".into(), "0.20 ms".into()));
        assert_eq!((FailedRecords.show(0.0), MbPerSec.show(130.0)), ("0".into(), "130 MB/s".into()));
    }

    #[test]
    fn every_measure_is_in_the_list_once_and_has_its_own_name() {
        let mut names: Vec<&str> = MEASURES.iter().map(|measure| measure.name()).collect();
        assert!(MEASURES.is_sorted());
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), MEASURES.len());
    }
}
