//! Fault profile of a run, derived from its seed: duration and frequency of faults, and which optional faults and
//! reassignments are enabled.

use kq::types::Millis;

/// All durations are maximums, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct FaultProfile {
    /// How long a fault lasts.
    pub fault_ms: Millis,
    /// Pause between two faults.
    pub pause_ms: Millis,
    /// Pause between two reassignments, if they are enabled.
    pub moves_ms: Option<Millis>,
    /// Records of the first topic are deleted.
    pub deletes_records: bool,
    /// Brokers have different static `min.insync.replicas` values, which change on each restart.
    pub min_isr_differs: bool,
    /// Disks fill up and fail.
    pub bad_disks: bool,
    /// Records are acknowledged from the page cache, as in Kafka. With an ISR of two, that tolerates power loss on one
    /// broker, so only the first broker loses power and the others are only paused.
    pub page_cache: bool,
    /// Replicas move between log directories.
    pub moves_between_dirs: bool,
}

const NO_FAULTS: FaultProfile = FaultProfile {
    fault_ms: 0,
    pause_ms: 0,
    moves_ms: None,
    deletes_records: false,
    min_isr_differs: false,
    bad_disks: false,
    page_cache: false,
    moves_between_dirs: false,
};

impl FaultProfile {
    /// Returns the profile for a seed.
    pub fn of(seed: u64) -> FaultProfile {
        // Four consecutive seeds share a profile, so each quarter of the seeds covers every profile.
        let profile = match seed / 4 % 8 {
            // Faults outlast the session, election and replica lag timeouts.
            0..=3 => FaultProfile { fault_ms: 500, pause_ms: 250, ..NO_FAULTS },
            4 => FaultProfile { fault_ms: 500, pause_ms: 250, moves_ms: Some(200), ..NO_FAULTS },
            5 => FaultProfile { fault_ms: 300, pause_ms: 120, moves_ms: Some(30), ..NO_FAULTS },
            6 => FaultProfile { fault_ms: 150, pause_ms: 60, moves_ms: Some(20), ..NO_FAULTS },
            _ => FaultProfile { fault_ms: 100, pause_ms: 50, moves_ms: Some(5), ..NO_FAULTS },
        };
        let kind = seed / 32 % 5;
        FaultProfile {
            min_isr_differs: kind == 1,
            deletes_records: kind == 2,
            bad_disks: kind == 3,
            page_cache: kind == 4,
            moves_between_dirs: seed / 160 % 2 == 1,
            ..profile
        }
    }

    /// Returns the profile for a seed of the transaction, share or streams simulation. Its runs are short, so faults
    /// are short and frequent. Every acknowledged write has two durable copies.
    pub fn of_transactions(seed: u64) -> FaultProfile {
        let profile = FaultProfile::of(seed);
        FaultProfile {
            fault_ms: profile.fault_ms.min(250),
            pause_ms: profile.pause_ms.min(150),
            moves_ms: profile.moves_ms.map(|pause_ms| pause_ms.max(60)),
            bad_disks: profile.bad_disks,
            moves_between_dirs: profile.moves_between_dirs,
            ..NO_FAULTS
        }
    }
}
