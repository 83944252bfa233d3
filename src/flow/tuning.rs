//! Every size and time of flow control, and of the warnings about a slow broker.

use kq_base::types::Millis;

/// The constants of flow control. No setting changes them. They form a value so that the simulator can scale them down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// The target queueing delay: how long bulk traffic may delay latency-sensitive traffic. It covers one sync on a
    /// throttled volume, which grants its writes in slices of up to 100 ms, plus a fetch. Also the interval between
    /// replication scans.
    pub queue_ms: Millis,
    /// The smallest window, and thus the guaranteed share of bulk traffic. The slowest healthy volume writes it in 100
    /// ms.
    pub floor_bytes: u64,
    /// The largest window. A device may slow down at any time, as a cloud volume does when it has used up its credits.
    pub window_bytes_max: u64,
    /// The bytes that a connection may append per `queue_ms` without queueing: three batches of the default
    /// `batch.size`.
    pub light_bytes: u64,
    /// The period over which rates are averaged, which spans several windows. A window that is idle for this long
    /// restarts at `floor_bytes`.
    pub period_ms: Millis,
    /// How long an observation stays valid, such as a client that waits for syncs, a late follower or a window's
    /// minimum delay. Periodic jobs run about this often.
    pub memory_ms: Millis,
    /// A commit that waits longer than this is overdue, and a replica that lags by more is behind. It is over three
    /// times `queue_ms`, so queueing in the window cannot explain such a delay.
    pub slow_ms: Millis,
    /// A lagging broker's credit: it may lag by the bytes that it syncs in this time. With one more large batch,
    /// syncing them takes about `slow_ms`.
    pub credit_ms: Millis,
    /// A fault that lasts this long is reported or acted on. It spans a heartbeat interval, so two reports must agree.
    /// Producers are not throttled for a follower that syncs nothing for this long.
    pub lasting_ms: Millis,
    /// The bytes per second that any healthy disk or link sustains. A lower load never explains a long wait.
    pub idle_rate: u64,
    /// The unsynced bytes that a directory may hold while commits proceed without its syncs. Linux blocks writers at
    /// about a fifth of the memory, and a slow volume syncs this much in 10 s.
    pub backlog_bytes_max: u64,
    /// A log in page-cache mode is synced once it has this many new bytes, if other clients wait for the directory's
    /// syncs. The size is just above what the write-ahead log accepts.
    pub page_cache_sync_bytes: u64,
    /// The number of recent commit waits from which the median is taken. There is no median until more than half of
    /// them are measured.
    pub wait_samples: usize,
    /// A slow broker takes this many times as long as a peer.
    pub slow_factor: Millis,
    /// A consumer that lags by more than this reads old records. While replication is late, such consumers take turns,
    /// and this caps their responses unless twice their limit per partition is more.
    pub old_read_bytes: u64,
    /// While consumers of old records take turns, one in this many may have a response in flight.
    pub consumers_per_turn: usize,
    /// A turn ends after this time, because its consumer may not be reading.
    pub turn_ms: Millis,
    /// The most aborted transactions that a replica keeps in memory, however much there is. They take 2 MiB.
    pub recent_aborts_max: usize,
    pub gather: GatherTuning,
    pub spacing: SpacingTuning,
}

/// Constants of `Spacing`: which rounds of group commit count as sparse, and how long the next one is delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpacingTuning {
    /// The time from the start of a sparse round to the start of the next.
    pub interval_us: u64,
    /// A round is sparse if it syncs at most `synced_logs_max` logs while at least `written_logs_min` have appends in
    /// the write-ahead log.
    pub synced_logs_max: usize,
    pub written_logs_min: usize,
    /// Spacing applies for this many rounds after a flush job had to queue behind a round. Such concurrency suggests
    /// that a pause lets the next round serve more jobs.
    pub overlap_rounds: u32,
}

/// Constants of `Gathering`: how long syncs linger for a larger round of group commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatherTuning {
    /// The longest wait, which leaves most of `queue_ms` to the round.
    pub wait_ms_max: Millis,
    /// Producers that send nothing for this long have no more in flight.
    pub quiet_ms: Millis,
    /// The wait is also capped at this multiple of the interval between rounds with the write-ahead log. Gathered rounds cannot
    /// serve as the reference, because waiting makes them longer.
    pub wait_rounds_max: u64,
    /// A round starts once this many bytes are pending, because a larger one gains little.
    pub round_bytes_max: u64,
    /// The limit for one log in a round, which lets producers send the next round's data while this one is synced.
    pub log_bytes_max: u64,
}

impl Tuning {
    pub const DEFAULT: Tuning = Tuning {
        queue_ms: 150,
        floor_bytes: 800 << 10,
        window_bytes_max: 64 << 20,
        light_bytes: 50 << 10,
        period_ms: 1_000,
        memory_ms: 60_000,
        slow_ms: 500,
        credit_ms: 300,
        lasting_ms: 3_000,
        idle_rate: 3_000_000,
        backlog_bytes_max: 256 << 20,
        page_cache_sync_bytes: 160 << 10,
        wait_samples: 5,
        slow_factor: 5,
        old_read_bytes: 3_200 << 10,
        consumers_per_turn: 8,
        turn_ms: 300,
        recent_aborts_max: 65_536,
        gather: GatherTuning {
            wait_ms_max: 40,
            quiet_ms: 10,
            wait_rounds_max: 4,
            round_bytes_max: 4 << 20,
            log_bytes_max: 512 << 10,
        },
        spacing: SpacingTuning { interval_us: 800, synced_logs_max: 4, written_logs_min: 32, overlap_rounds: 32 },
    };

    /// The defaults scaled down for a simulation, with times and sizes divided.
    pub fn scaled(time_divisor: u64, size_divisor: u64) -> Tuning {
        let full = Tuning::DEFAULT;
        let time = |ms: Millis| (ms / time_divisor as Millis).max(1);
        Tuning {
            queue_ms: time(full.queue_ms),
            floor_bytes: full.floor_bytes / size_divisor,
            window_bytes_max: full.window_bytes_max / size_divisor,
            light_bytes: full.light_bytes / size_divisor,
            period_ms: time(full.period_ms),
            memory_ms: time(full.memory_ms),
            slow_ms: time(full.slow_ms),
            credit_ms: time(full.credit_ms),
            lasting_ms: time(full.lasting_ms),
            idle_rate: full.idle_rate * time_divisor / size_divisor,
            backlog_bytes_max: full.backlog_bytes_max / size_divisor,
            page_cache_sync_bytes: full.page_cache_sync_bytes / size_divisor,
            old_read_bytes: full.old_read_bytes / size_divisor,
            turn_ms: time(full.turn_ms),
            gather: GatherTuning {
                wait_ms_max: time(full.gather.wait_ms_max),
                quiet_ms: time(full.gather.quiet_ms),
                round_bytes_max: full.gather.round_bytes_max / size_divisor,
                log_bytes_max: full.gather.log_bytes_max / size_divisor,
                ..full.gather
            },
            spacing: SpacingTuning { interval_us: full.spacing.interval_us / time_divisor, ..full.spacing },
            ..full
        }
    }

    /// How long a measured commit wait stays in health reports. A wait that lasts longer is a health problem.
    pub fn wait_span_ms(&self) -> Millis {
        2 * self.lasting_ms
    }
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning::DEFAULT
    }
}
