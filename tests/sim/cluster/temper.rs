//! How restless a world is: how long its faults last and how quickly they follow one another, and whether somebody moves
//! partitions about during all of it. Its number says it.

use kq::types::Millis;

/// See the module. All times are the longest ones, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Temper {
    /// How long a fault lasts.
    pub fault_ms: Millis,
    /// How long nothing happens after one.
    pub pause_ms: Millis,
    /// How long nobody moves a partition after the last one was moved, where somebody does.
    pub moves_ms: Option<Millis>,
    /// Records of the first topic are deleted.
    pub deletes_records: bool,
    /// Brokers' files ask for different `min.insync.replicas`, and for others after each restart.
    pub files_differ: bool,
    /// Disks fill up, and fail.
    pub bad_disks: bool,
    /// Acknowledged means in the page cache, as in Kafka. With two in sync that bears one broker which loses its power: the first
    /// does, again and again, and the others only sleep.
    pub page_cache: bool,
    /// Replicas move between log directories.
    pub moves_between_dirs: bool,
}

const CALM: Temper = Temper {
    fault_ms: 0,
    pause_ms: 0,
    moves_ms: None,
    deletes_records: false,
    files_differ: false,
    bad_disks: false,
    page_cache: false,
    moves_between_dirs: false,
};

impl Temper {
    /// That of a world.
    pub fn of(seed: u64) -> Temper {
        // Four worlds in a row are alike: each quarter of a run has some of all.
        let temper = match seed / 4 % 8 {
            // Faults longer than sessions, elections and lags.
            0..=3 => Temper { fault_ms: 500, pause_ms: 250, ..CALM },
            4 => Temper { fault_ms: 500, pause_ms: 250, moves_ms: Some(200), ..CALM },
            5 => Temper { fault_ms: 300, pause_ms: 120, moves_ms: Some(30), ..CALM },
            6 => Temper { fault_ms: 150, pause_ms: 60, moves_ms: Some(20), ..CALM },
            _ => Temper { fault_ms: 100, pause_ms: 50, moves_ms: Some(5), ..CALM },
        };
        let kind = seed / 32 % 5;
        Temper {
            files_differ: kind == 1,
            deletes_records: kind == 2,
            bad_disks: kind == 3,
            page_cache: kind == 4,
            moves_between_dirs: seed / 160 % 2 == 1,
            ..temper
        }
    }
}
