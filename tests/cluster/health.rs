//! DescribeHealth, the probes and the metrics report the same problems.

use crate::broker::{Broker, eventually};
use crate::roles::start_all;
use crate::setup::{ports, scratch};
use kq::api::describe_health::{DescribeHealth, DescribeHealthRequest};

/// The kinds of the problems. Warnings depend on this machine's disk.
fn kinds(broker: &Broker, of_controller: bool) -> Vec<String> {
    broker.client().call::<DescribeHealth, _>(0, &DescribeHealthRequest { of_controller }, |response| {
        response.problems.iter().filter(|it| !it.is_warning).map(|it| it.kind.to_string()).collect()
    })
}

#[test]
fn a_full_disk_is_a_problem_but_the_broker_stays_ready() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["log.dir.reserve.bytes=1000000000000000"]);
    eventually("the disk is full", || kinds(&broker, false).contains(&"disk_full".to_owned()));
    for path in ["/readyz", "/healthz"] {
        let (status, text) = broker.http_get(path);
        assert!(status == "HTTP/1.1 200 OK" && text.contains("\ndisk_full: node "), "{status} {text}");
    }
    assert_eq!(broker.metric("kqd_health_problems{kind=\"disk_full\"}"), Some(1.0));
}

#[test]
fn a_broker_reports_the_loss_of_the_controller() {
    let nodes = start_all(&scratch("health"), ports());
    for node in &nodes {
        eventually("it is healthy", || kinds(node, false).is_empty() && kinds(node, true).is_empty());
    }
    let [survivor, second, third] = nodes;
    second.kill();
    third.kill();
    eventually("it has no controller", || {
        kinds(&survivor, false).iter().any(|kind| kind == "controller_unreachable" || kind == "isolated")
    });
}
