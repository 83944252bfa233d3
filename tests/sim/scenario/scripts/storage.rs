//! A single broker loses every unsynced write just when a missing sync would show.

use super::{UNSYNCED, one_partition, run};
use crate::faults::Condition;
use crate::scenario::Scenario;
use crate::world::host::StopKind;
use crate::world::{Cluster, FOREVER_MS};
use kq_base::types::Millis;
use kq_log::Disk;
use kq_log::checkpoint::{RECOVERY_POINTS, read_offsets};

/// The number of power cuts in a run.
const POWER_CUTS: usize = 4;
/// A single broker starts within this time.
const START_MS: Millis = 30;

/// The power fails after a checkpoint of a log with an unsynced tail. The log must not count as damaged.
pub fn cut_after_checkpoint(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.topics[0].sync_only_at_rolls();
    cut_power_after(cluster, |cluster| {
        let recovery_point = |cluster: &Cluster| {
            let mut points = read_offsets(&cluster.hosts[0].disks[0], RECOVERY_POINTS).expect("a working disk");
            points.remove(&(cluster.topics[0].name.clone(), 0))
        };
        let before = recovery_point(cluster);
        cluster.stop_when("the recovery point does not move", |cluster| recovery_point(cluster) != before);
    })
}

/// The power fails when a replica has just moved to another log directory.
pub fn cut_after_move(scenario: Scenario) -> Result<(), String> {
    cut_power_after(one_partition(scenario), |cluster| {
        let is_on_first_disk = |cluster: &Cluster| cluster.hosts[0].disks[0].is_dir("topic-0-0");
        let before = is_on_first_disk(cluster);
        cluster.stop_when("the replica does not move", |cluster| is_on_first_disk(cluster) != before);
    })
}

/// The metadata does not know that the log is on the second disk. The broker starts without that several times, and each
/// time it is killed at a later point of its start.
pub fn unmount_after_move(scenario: Scenario) -> Result<(), String> {
    run(one_partition(scenario), "", |cluster| {
        for target in [0, 1] {
            cluster.busy = true;
            cluster.await_service("before a move");
            cluster.hosts[0].stays_down = true;
            cluster.shut_down(0);
            while !cluster.hosts[0].disks[target].is_dir("topic-0-0") {
                cluster.move_directory_by_hand(0);
            }
            cluster.hosts[0].stays_down = false;
            cluster.hosts[0].loses_mount = target == 1;
            if target == 0 && cluster.rng.one_in(2) {
                // The run may end when only the first disk has stored its epoch.
                cluster.impose(Condition::SlowDisk { host: 0, dir: 1, sync_ms: Some(START_MS) }, 4 * START_MS);
            }
            cluster.start(0);
        }
        for ms in 1..=START_MS {
            cluster.advance(cluster.now + ms);
            cluster.end(0, StopKind::Kill, FOREVER_MS);
            cluster.hosts[0].loses_mount = true;
            cluster.start(0);
        }
        cluster.await_service("after the disk has been mounted");
    })
}

/// Writes take longer than syncs, and the power fails after the last acknowledgement.
pub fn cut_after_slow_write(scenario: Scenario) -> Result<(), String> {
    let mut cluster = one_partition(scenario);
    cluster.impose(Condition::SlowWrites { host: 0, ms: 15 }, FOREVER_MS);
    cut_power_after(cluster, |cluster| {
        cluster.write_to(0, 20);
        cluster.stop_when("the producers do not finish", Cluster::is_idle);
    })
}

/// Cuts the power several times under load, each time when `wait` returns.
fn cut_power_after(cluster: Cluster, wait: impl Fn(&mut Cluster)) -> Result<(), String> {
    run(cluster, UNSYNCED, |cluster| {
        for _ in 0..POWER_CUTS {
            cluster.busy = true;
            cluster.await_service("after a start");
            wait(cluster);
            cluster.end(0, StopKind::TotalPowerCut, 1);
        }
    })
}
