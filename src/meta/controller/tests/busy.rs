//! Long waits cause a warning that names their likely cause, and never a demotion.

use super::handovers::{BROKER_EPOCH, BROKERS, cluster};
use crate::Controller;
use crate::controller::set_demoted;
use crate::healing::{DirReport, HealthReport, ManualDemotion};
use kq_base::types::{Millis, NodeId};

const SHORT_WAIT_MS: Millis = 5;
const LONG_WAIT_MS: Millis = 2_000;

/// The part of broker 1 that commits wait for. As a follower, it follows broker 2.
#[derive(Clone, Copy, Debug)]
enum Device {
    LeaderDisk,
    LeaderLink,
    FollowerDisk,
    FollowerLink,
}

fn report(id: NodeId, device: Device, wait_ms: Millis) -> HealthReport {
    let dir = DirReport { path: format!("/data{id}"), ..DirReport::default() };
    let mut report = HealthReport { dirs: vec![dir], ..HealthReport::default() };
    match (device, id) {
        (Device::LeaderDisk, 1) => {
            report.sync_wait_ms = wait_ms;
            report.own_wait_ms = Some(wait_ms);
            report.follower_waits_ms.extend([(2, SHORT_WAIT_MS), (3, SHORT_WAIT_MS)]);
        }
        (Device::LeaderLink, 1) => report.follower_waits_ms.extend([(2, wait_ms), (3, wait_ms)]),
        (Device::FollowerDisk, 1) => report.sync_wait_ms = wait_ms,
        (Device::FollowerDisk | Device::FollowerLink, 2) => {
            report.follower_waits_ms.extend([(1, wait_ms), (3, SHORT_WAIT_MS)]);
        }
        _ => {}
    }
    report
}

/// Sends every broker's report once a second.
fn run(controller: &mut Controller, seconds: Millis, device: Device, wait_ms: Millis) {
    for _ in 0..seconds {
        let now = controller.cx.now() + 1_000;
        for id in BROKERS {
            controller.on_health_report(now, id, BROKER_EPOCH, report(id, device, wait_ms));
        }
    }
}

#[test]
fn long_waits_only_warn_while_they_last() {
    for (device, cause) in [
        (Device::LeaderDisk, "/data1"),
        (Device::FollowerDisk, "/data1"),
        (Device::LeaderLink, "to reach each of its followers"),
        (Device::FollowerLink, "to acknowledge records"),
    ] {
        let controller = &mut cluster(&[1, 2, 3]);
        run(controller, 600, device, LONG_WAIT_MS);
        assert_eq!(controller.state().tables().demotions.count(), 0, "{device:?}");

        let problems = controller.problems();
        let [problem] = problems.as_slice() else { panic!("{device:?}: {problems:?}") };
        assert_eq!((problem.node, problem.kind, problem.is_warning), (1, "broker_slow", true), "{device:?}");
        assert!(problem.cause.contains(cause), "{problem:?}");
        assert!(problem.hint.contains("`kq broker demote 1 --leave-isrs`"), "{problem:?}");
        assert!(problem.hint.contains("`kq broker promote 1`"), "{problem:?}");

        run(controller, 1, device, SHORT_WAIT_MS);
        assert!(controller.problems().is_empty(), "{device:?}");
    }
}

#[test]
fn the_advice_stays_after_a_demotion_that_keeps_the_isrs() {
    let controller = &mut cluster(&[2, 1, 3]);
    set_demoted(&mut controller.cx, 1, ManualDemotion::KeepsIsrs).unwrap();
    run(controller, 10, Device::FollowerDisk, LONG_WAIT_MS);
    let problems = controller.problems();
    assert!(problems.iter().any(|it| it.kind == "broker_slow" && it.hint.contains("--leave-isrs")), "{problems:?}");
}
