//! Observability: HTTP endpoints, `server.log`, and the wakeups of an idle broker.

use crate::broker::{Broker, command, eventually, read_server_log};
use crate::client::closed;
use crate::roles::start_all;
use crate::setup::{ports, scratch};
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

#[test]
fn the_http_port_serves_health_and_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 2, &[]), 0);
    assert_eq!(client.produce_values("t", &["abc"]).0, 0);
    assert_eq!(client.read_all("t", 0).len(), 1);
    assert_eq!(broker.http_get("/healthz"), ("HTTP/1.1 200 OK".into(), "alive\n".into()));
    assert_eq!(broker.http_get("/readyz"), ("HTTP/1.1 200 OK".into(), "ready\n".into()));
    assert_eq!(broker.http_get("/nothing").0, "HTTP/1.1 404 Not Found");
    for (series, least) in [
        ("kqd_requests_total{api=\"Produce\"}", 1.0),
        ("kqd_requests_total{api=\"Fetch\"}", 1.0),
        ("kqd_request_seconds_count{api=\"Produce\"}", 1.0),
        ("kqd_bytes_in_total", 100.0),
        ("kqd_bytes_out_total", 100.0),
        ("kqd_connections", 1.0),
        ("kqd_log_size_bytes{topic=\"t\",partition=\"0\"}", 70.0),
        ("kqd_log_end_offset{topic=\"t\",partition=\"0\"}", 1.0),
        ("kqd_log_size_bytes{topic=\"t\",partition=\"1\"}", 0.0),
        ("kqd_topic_bytes_in_total{topic=\"t\"}", 70.0),
        ("kqd_active_controller", 1.0),
        ("kqd_event_loop_pass_seconds_count", 1.0),
        ("kqd_event_loop_stalls_total", 0.0),
        ("process_cpu_seconds_total", 1e-6),
        ("process_resident_memory_bytes", 1e5),
        ("process_open_fds", 5.0),
        ("process_start_time_seconds", 1.7e9),
        (concat!("kqd_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\"}"), 1.0),
    ] {
        let value = broker.metric(series);
        assert!(value >= Some(least), "{series} is {value:?}");
    }
    let data = dir.path().join("data");
    let syncs = format!("kqd_fsync_seconds_count{{dir=\"{}\"}}", data.display());
    assert!(broker.metric(&syncs) >= Some(1.0));
    assert!(broker.metric(&format!("kqd_log_dir_free_bytes{{dir=\"{}\"}}", data.display())) >= Some(1.0));
}

#[test]
fn concurrent_scrapes_each_list_every_partition_once() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    // More partitions than one step of a scrape samples.
    assert_eq!(broker.client().create("t", 520, &[]), 0);
    eventually("all logs are open", || {
        broker.http_get("/metrics").1.matches("kqd_log_end_offset{topic=\"t\"").count() == 520
    });
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                let (_, page) = broker.http_get("/metrics");
                assert_eq!(page.lines().nth(2), Some("kqd_transactions_enabled 0"));
                assert_eq!(page.matches("kqd_log_size_bytes{topic=\"t\"").count(), 520);
                assert_eq!(page.lines().collect::<BTreeSet<_>>().len(), page.lines().count());
            });
        }
    });
}

#[test]
fn a_repeated_warning_is_logged_once_as_json() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["server.log.format=json"]);
    for _ in 0..5 {
        let mut stream = broker.connect();
        stream.write_all(&[255; 4]).unwrap();
        assert!(closed(&mut stream));
    }
    assert_eq!(broker.metric("kqd_log_messages_suppressed_total"), Some(4.0));
    assert_eq!(broker.stop(), Some(0));
    let log = read_server_log(dir.path());
    let lines = log.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let warnings: Vec<_> = lines.filter(|line| line["level"] == "WARN").collect();
    assert_eq!(warnings.len(), 1, "{log}");
    assert!(warnings[0]["message"].as_str().unwrap().contains("a request of -1 bytes"), "{log}");
}

#[test]
fn a_planned_stop_logs_no_warning_on_any_node() {
    let dir = scratch("observability-stop");
    let [first, second, third] = start_all(&dir, ports());
    assert_eq!(first.client().create("t", 3, &[]), 0);
    assert!(first.metric("kqd_requests_total{api=\"QuorumMessage\"}") >= Some(1.0));
    assert_eq!(first.metric("kqd_requests_total{api=\"unknown\"}"), None);
    let logs = || [1, 2, 3].map(|id| read_server_log(&dir.join(format!("node{id}"))));
    let before = logs();
    assert_eq!(third.stop(), Some(0));
    eventually("the controller has fenced node 3", || {
        [&first, &second].into_iter().filter_map(|node| node.metric("kqd_active_brokers")).sum::<f64>() == 2.0
    });
    for (log, before) in logs().iter().zip(&before) {
        let added = &log[before.len()..];
        assert!(!added.contains(" WARN ") && !added.contains(" ERROR "), "{added}");
    }
}

#[test]
fn server_log_is_rotated() {
    let dir = tempfile::tempdir().unwrap();
    let mut kqd = command(dir.path(), &["server.log.max.bytes=65536", "server.log.files=2"]);
    // Repeated warnings are logged at DEBUG.
    kqd.arg("--debug");
    let broker = Broker::run(kqd, dir.path());
    let logs = dir.path().join("data-logs");
    for _ in 0..2000 {
        // Each connection logs a line of about 150 bytes.
        broker.connect().write_all(&[255; 4]).unwrap();
    }
    let names = || {
        let entries = std::fs::read_dir(&logs).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    };
    eventually("server.log is rotated", || names() == ["server.log", "server.log.1", "server.log.2"]);
    eventually("all protocol errors are counted", || broker.metric("kqd_protocol_errors_total") == Some(2000.0));

    // Another rotation may be in progress until a stop has flushed the log.
    assert_eq!(broker.stop(), Some(0));
    let names = names();
    assert_eq!(names, ["server.log", "server.log.1", "server.log.2"]);
    for name in names {
        assert!(std::fs::metadata(logs.join(name)).unwrap().len() <= 65536);
    }
}

#[test]
fn an_idle_broker_sleeps() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    std::thread::sleep(Duration::from_millis(500));
    let before = broker.status("voluntary_ctxt_switches");
    std::thread::sleep(Duration::from_secs(2));
    let woken = broker.status("voluntary_ctxt_switches") - before;
    assert!(woken <= 4, "{woken} wakeups in two idle seconds");
}
