//! Every size and time of flow control, and of the rule that distinguishes a slow broker from a busy one.

use crate::types::Millis;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tuning {
    /// The time for which bulk traffic may delay live traffic. It spans a round of a throttled volume, which grants its writes
    /// in slices of up to 100 ms, and a fetch. Replication is looked at this often.
    pub queue_ms: Millis,
    /// The smallest window, which is the guaranteed share of bulk traffic. The slowest sound volume takes 100 ms for it.
    pub floor_bytes: u64,
    /// The largest window. A device may slow down at any time, as a cloud volume does when it has used up its credits.
    pub window_bytes_max: u64,
    /// What a client may append in each `queue_ms` without waiting: three batches of the default `batch.size`.
    pub light_bytes: u64,
    /// The time over which a rate is measured, which spans several windows. A window that is empty for so long starts again.
    pub period_ms: Millis,
    /// For how long a sign of live traffic or of a full link counts. Periodic jobs run about this often.
    pub memory_ms: Millis,
    /// A commit that waits longer is overdue, and a replica is behind. No window explains that, because it is over three
    /// times `queue_ms`.
    pub slow_ms: Millis,
    /// A broker that is behind may lack what it syncs in this time. With a large batch more, that takes it about `slow_ms`.
    pub credit_ms: Millis,
    /// A fault that lasts this long is reported or acted on. It spans a heartbeat, so two reports must agree. A follower
    /// that stores nothing for so long is not waited for.
    pub lasting_ms: Millis,
    /// The bytes per second that any sound disk or link moves, so no lower load explains a wait.
    pub idle_rate: u64,
    /// The unsynced bytes that a directory may hold while commits go on without it. Linux blocks writers at about a fifth of
    /// the memory, and a slow volume syncs this much in 10 s.
    pub backlog_bytes_max: u64,
    /// A log in page-cache mode is synced once it has this much. That is just too much for the write-ahead log.
    pub page_cache_sync_bytes: u64,
    /// The number of commit waits whose median counts. It takes more than half of them to make one.
    pub wait_samples: usize,
    /// A slow broker takes this many times as long as a peer.
    pub slow_factor: Millis,
    /// The highest load on a disk that is like a peer's. Replicas store the same bytes, so this allows only for reports from
    /// different times, and a broker that catches up counts as busy.
    pub like_load_percent: u64,
    /// A consumer that lags by this much reads old records. While it takes turns, its responses are no larger.
    pub old_read_bytes: u64,
    /// One in this many consumers of old records has a turn, which is their guaranteed share.
    pub consumers_per_turn: usize,
    /// A turn ends after this time, because its consumer may not be reading.
    pub turn_ms: Millis,
    pub gather: GatherTuning,
    pub bypass: BypassTuning,
    pub spacing: SpacingTuning,
}

/// When a round is sparse, and how long the next one waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpacingTuning {
    /// The time from the start of a sparse round to the start of the next.
    pub interval_us: u64,
    /// A sparse round syncs at most this many logs, while at least that many are being written.
    pub synced_logs_max: usize,
    pub written_logs_min: usize,
    /// For this many rounds after a job had to wait, a pause is likely to let the next round serve more.
    pub overlap_rounds: u32,
}

/// How long syncs wait for a larger round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatherTuning {
    /// The longest wait, which leaves most of `queue_ms` to the round.
    pub wait_ms_max: Millis,
    /// Producers that send nothing for this long have no more in flight.
    pub quiet_ms: Millis,
    /// The wait is also no longer than this many rounds took with the write-ahead log. The gathered rounds are no measure,
    /// because waiting makes them longer.
    pub wait_rounds_max: u64,
    /// A round of this size gains too little from more.
    pub round_bytes_max: u64,
    /// The same for each of its logs. The producers can then send the next round while this one is synced.
    pub log_bytes_max: u64,
}

/// When rounds sync their segments instead of writing the write-ahead log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BypassTuning {
    /// A period spans several slices of a throttled volume. A bypass may lose two against the write-ahead log, so that one
    /// slow round does not end it.
    pub period_us: u64,
    /// A bypass begins after this many costly periods in a row. A stall of the disk causes two at most.
    pub begin_periods: usize,
    /// A bypass begins when copying takes this part of the time, and ends when it would take less than the second.
    pub begin_percent: u64,
    pub end_percent: u64,
    /// Below this part of the earlier rate, either the bypass slows the producers down, or they no longer need it.
    pub rate_percent_min: u64,
    /// After a loss, the write-ahead log is used for this long. The disk or the load may be another one by then.
    pub pause_us: u64,
    /// The average size of appends from which a bypass may be faster: half a batch of the default `batch.size`.
    pub append_bytes_min: u64,
    /// Below this size, an append is a single such batch. Its own sync takes about four writes, which pays only if the copies
    /// limit the rate: they keep the flusher busy for this part of the time, in more periods than a
    /// checkpoint's burst of syncs lasts.
    pub queued_bytes_min: u64,
    pub saturated_percent: u64,
    pub saturated_periods: usize,
    /// The average size of rounds from which a bypass may be faster. In smaller ones, appends hardly wait for each other.
    pub round_bytes_min: u64,
    /// The bytes per second that the paced syncs of segments are sure to keep up with.
    pub bulk_rate: u64,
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
        like_load_percent: 125,
        old_read_bytes: 3_200 << 10,
        consumers_per_turn: 8,
        turn_ms: 300,
        gather: GatherTuning {
            wait_ms_max: 40,
            quiet_ms: 10,
            wait_rounds_max: 4,
            round_bytes_max: 4 << 20,
            log_bytes_max: 512 << 10,
        },
        bypass: BypassTuning {
            period_us: 250_000,
            begin_periods: 3,
            begin_percent: 15,
            end_percent: 4,
            rate_percent_min: 75,
            pause_us: 30_000_000,
            append_bytes_min: 8 << 10,
            queued_bytes_min: 17 << 10,
            saturated_percent: 90,
            saturated_periods: 8,
            round_bytes_min: 64 << 10,
            bulk_rate: 20 << 20,
        },
        spacing: SpacingTuning { interval_us: 800, synced_logs_max: 4, written_logs_min: 32, overlap_rounds: 32 },
    };

    /// The shipped rules for a simulation, with all times and all sizes divided.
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
            bypass: BypassTuning {
                period_us: full.bypass.period_us / time_divisor,
                pause_us: full.bypass.pause_us / time_divisor,
                append_bytes_min: full.bypass.append_bytes_min / size_divisor,
                queued_bytes_min: full.bypass.queued_bytes_min / size_divisor,
                round_bytes_min: full.bypass.round_bytes_min / size_divisor,
                bulk_rate: full.bypass.bulk_rate * time_divisor / size_divisor,
                ..full.bypass
            },
            spacing: SpacingTuning { interval_us: full.spacing.interval_us / time_divisor, ..full.spacing },
            ..full
        }
    }

    /// For how long a wait stays in the reports, and after which one that goes on is a matter of health.
    pub fn wait_span_ms(&self) -> Millis {
        2 * self.lasting_ms
    }

    /// The time over which loads are compared. It covers the waits that a report has, and the time for which they must last.
    pub fn load_span_ms(&self) -> Millis {
        2 * self.wait_span_ms()
    }
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning::DEFAULT
    }
}
