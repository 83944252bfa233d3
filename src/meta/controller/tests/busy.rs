//! Long waits mark a broker as slow only if its load does not explain them.

use super::handovers::{BROKER_EPOCH, BROKERS, cluster};
use crate::meta::Controller;
use crate::meta::healing::{DirReport, HealthReport};
use crate::types::{Millis, NodeId};

/// In bytes per second.
const HIGH_RATE: u64 = 100_000_000;
/// Far below [`HIGH_RATE`], but above the rate that never counts as busy.
const LOW_RATE: u64 = 5_000_000;
const SHORT_WAIT_MS: Millis = 5;
const LONG_WAIT_MS: Millis = 2_000;
const UNHEALTHY_WAIT_MS: Millis = 4_000;

#[derive(Clone, Copy, Debug)]
enum Device {
    Disk,
    Link,
}

/// A load on one device of broker 1.
struct Load {
    controller: Controller,
    device: Device,
    moved_bytes: u64,
    /// The part of the load that each other broker's disk has too, and its wait.
    others_percent: u64,
    others_wait_ms: Millis,
}

impl Load {
    fn on(device: Device) -> Load {
        Load { controller: cluster(&[1, 2, 3]), device, moved_bytes: 0, others_percent: 0, others_wait_ms: 0 }
    }

    /// Sends every broker's report once a second, and returns the brokers that are marked afterwards.
    fn run(&mut self, seconds: Millis, rate: u64, wait_ms: Millis) -> Vec<NodeId> {
        for _ in 0..seconds {
            let now = self.controller.now + 1_000;
            self.moved_bytes += rate;
            for id in BROKERS {
                let report = self.report(id, wait_ms);
                self.controller.on_health_report(now, id, BROKER_EPOCH, report);
            }
        }
        self.controller.state().tables().demotions.iter().map(|(id, _)| *id).collect()
    }

    fn report(&self, id: NodeId, wait_ms: Millis) -> HealthReport {
        let mut report = HealthReport { dirs: vec![DirReport::default()], ..HealthReport::default() };
        match self.device {
            _ if id != 1 => {
                report.dirs[0].probe_ms = self.others_wait_ms;
                report.moved.disk = self.moved_bytes / 100 * self.others_percent;
            }
            Device::Disk => {
                report.dirs[0].probe_ms = wait_ms;
                report.moved.written = self.moved_bytes;
                report.moved.disk = self.moved_bytes;
            }
            Device::Link => {
                report.round_trips_ms.insert(2, wait_ms);
                report.round_trips_ms.insert(3, wait_ms);
                report.moved.sent = self.moved_bytes;
            }
        }
        report
    }
}

#[test]
fn long_waits_under_load_and_just_after_it_give_no_mark() {
    for device in [Device::Disk, Device::Link] {
        // The low rate is a full load for a cluster that has never sustained more.
        for rate in [HIGH_RATE, LOW_RATE] {
            let mut load = Load::on(device);
            assert!(load.run(60, rate, LONG_WAIT_MS).is_empty(), "{device:?} at {rate}");

            // Reports have the waits of a load for a stall timeout after its end.
            assert!(load.run(15, 0, LONG_WAIT_MS).is_empty(), "{device:?} after {rate}");
            assert!(load.run(30, 0, SHORT_WAIT_MS).is_empty(), "{device:?} when idle");
        }
    }
}

#[test]
fn long_waits_far_below_the_sustained_rate_give_a_mark() {
    for device in [Device::Disk, Device::Link] {
        let mut load = Load::on(device);
        assert!(load.run(60, HIGH_RATE, LONG_WAIT_MS).is_empty(), "{device:?}");
        assert_eq!(load.run(30, LOW_RATE, LONG_WAIT_MS), [1], "{device:?}");
    }
}

#[test]
fn long_waits_that_appear_only_at_the_end_of_a_load_give_no_mark() {
    for device in [Device::Disk, Device::Link] {
        let mut load = Load::on(device);
        load.run(60, HIGH_RATE, SHORT_WAIT_MS);
        load.run(6, 0, SHORT_WAIT_MS);
        assert!(load.run(9, 0, LONG_WAIT_MS).is_empty(), "{device:?}");
    }
}

#[test]
fn load_does_not_excuse_an_unhealthy_disk_if_others_carry_it_with_ease() {
    for (wait_ms, others_percent, others_wait_ms, expected) in [
        (UNHEALTHY_WAIT_MS, 100, SHORT_WAIT_MS, vec![1]),
        (UNHEALTHY_WAIT_MS, 30, SHORT_WAIT_MS, vec![]),
        (UNHEALTHY_WAIT_MS, 100, LONG_WAIT_MS, vec![]),
        (LONG_WAIT_MS, 100, SHORT_WAIT_MS, vec![]),
    ] {
        let mut load = Load { others_percent, others_wait_ms, ..Load::on(Device::Disk) };
        let marked = load.run(60, HIGH_RATE, wait_ms);
        assert_eq!(marked, expected, "{wait_ms} ms, and others {others_wait_ms} ms at {others_percent}%");
    }
}
