//! Long waits demote a broker only if they are for its own disk, and a peer stores as much without long waits.

use super::handovers::{BROKER_EPOCH, BROKERS, cluster};
use crate::Controller;
use crate::controller::set_demoted;
use crate::healing::{DirReport, HealthReport};
use kq_base::types::{Millis, NodeId};

/// In bytes per second.
const HIGH_RATE: u64 = 100_000_000;
/// Below the rate that any sound device moves.
const IDLE_RATE: u64 = 2_000_000;
const SHORT_WAIT_MS: Millis = 5;
const LONG_WAIT_MS: Millis = 2_000;

#[derive(Clone, Copy, Debug)]
enum Device {
    Disk,
    Link,
    /// Broker 1 only follows broker 2, which waits for it.
    Follower {
        sync_wait_ms: Millis,
    },
}

/// A load on one device of broker 1, which usually leads.
struct Load {
    controller: Controller,
    device: Device,
    moved_bytes: u64,
    /// The part of the load that each other broker has too, and the wait for their disks.
    others_percent: u64,
    others_wait_ms: Millis,
}

impl Load {
    fn on(device: Device) -> Load {
        Load { controller: cluster(&[1, 2, 3]), device, moved_bytes: 0, others_percent: 0, others_wait_ms: 0 }
    }

    /// Sends every broker's report once a second, and returns the brokers that are demoted afterwards.
    fn run(&mut self, seconds: Millis, rate: u64, wait_ms: Millis) -> Vec<NodeId> {
        for _ in 0..seconds {
            let now = self.controller.cx.now() + 1_000;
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
        let moved = if id == 1 { self.moved_bytes } else { self.moved_bytes / 100 * self.others_percent };
        let (own_ms, followers_ms) = match self.device {
            Device::Disk => {
                report.moved.disk = moved;
                report.sync_wait_ms = if id == 1 { wait_ms } else { self.others_wait_ms };
                (wait_ms, self.others_wait_ms)
            }
            Device::Link => {
                report.moved.sent = moved;
                (0, wait_ms)
            }
            Device::Follower { sync_wait_ms } => {
                match id {
                    1 => report.sync_wait_ms = sync_wait_ms,
                    2 => report.follower_waits_ms.extend([(1, wait_ms), (3, SHORT_WAIT_MS)]),
                    _ => {}
                }
                return report;
            }
        };
        if id == 1 {
            report.own_wait_ms = Some(own_ms);
            report.follower_waits_ms.extend([(2, followers_ms), (3, followers_ms)]);
        }
        report
    }
}

#[test]
fn long_waits_under_a_load_that_no_peer_has_cause_no_demotion() {
    for device in [Device::Disk, Device::Link] {
        for rate in [HIGH_RATE, 3 * IDLE_RATE] {
            let mut load = Load::on(device);
            assert!(load.run(60, rate, LONG_WAIT_MS).is_empty(), "{device:?} at {rate}");

            // Reports have the waits of a load for some time after its end.
            assert!(load.run(6, 0, LONG_WAIT_MS).is_empty(), "{device:?} after {rate}");
            assert!(load.run(30, 0, SHORT_WAIT_MS).is_empty(), "{device:?} when idle");
        }
    }
}

#[test]
fn long_waits_for_an_idle_disk_cause_a_demotion_whatever_came_before() {
    for earlier_rate in [0, HIGH_RATE] {
        let mut load = Load::on(Device::Disk);
        assert!(load.run(60, earlier_rate, SHORT_WAIT_MS).is_empty());
        assert_eq!(load.run(20, IDLE_RATE, LONG_WAIT_MS), [1]);
    }
}

#[test]
fn long_waits_across_the_network_only_warn() {
    for device in [Device::Link, Device::Follower { sync_wait_ms: SHORT_WAIT_MS }] {
        let mut load = Load::on(device);
        assert!(load.run(60, IDLE_RATE, LONG_WAIT_MS).is_empty(), "{device:?}");
        let problems = load.controller.problems();
        assert_eq!(problems.iter().map(|it| (it.node, it.kind)).collect::<Vec<_>>(), [(1, "broker_slow")]);
        assert!(problems[0].hint.contains("kq broker demote 1"), "{problems:?}");

        set_demoted(&mut load.controller.cx, 1, true).unwrap();
        let problems = load.controller.problems();
        assert!(problems.iter().any(|it| it.kind == "broker_slow" && it.hint.contains("stop it")), "{problems:?}");
    }
}

#[test]
fn a_follower_whose_own_syncs_are_far_behind_is_demoted_if_commits_wait() {
    let mut load = Load::on(Device::Follower { sync_wait_ms: LONG_WAIT_MS });
    assert!(load.run(60, IDLE_RATE, SHORT_WAIT_MS).is_empty());
    assert_eq!(load.run(20, IDLE_RATE, LONG_WAIT_MS), [1]);
}

#[test]
fn load_does_not_excuse_a_disk_if_peers_are_fast_under_the_same_load() {
    for (others_percent, others_wait_ms, expected) in
        [(100, SHORT_WAIT_MS, vec![1]), (85, SHORT_WAIT_MS, vec![1]), (60, SHORT_WAIT_MS, vec![]), (100, 1_000, vec![])]
    {
        let mut load = Load { others_percent, others_wait_ms, ..Load::on(Device::Disk) };
        assert_eq!(load.run(60, HIGH_RATE, LONG_WAIT_MS), expected, "others {others_wait_ms} ms at {others_percent}%");
    }
}
