//! Startup, shutdown and startup failures.

use crate::broker::{Broker, KQD, command, eventually, read_server_log, run_to_exit, wrapped};
use crate::client::fetch;
use crate::kqd;
use kq::api::fetch::Fetch;
use rustix::process::{Signal, kill_process};
use std::io::Write;
use std::net::TcpListener;
use std::time::{Duration, Instant};

#[test]
fn a_clean_stop_and_a_start_keep_everything() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["num.partitions=2"]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &["a", "b"]), (0, 0));
    assert_eq!(client.produce_values("t", &["c"]), (0, 2));
    assert_eq!(broker.stop(), Some(0));
    let data = dir.path().join("data");
    assert!(data.join(".kafka_cleanshutdown").exists());
    let points = std::fs::read_to_string(data.join("recovery-point-offset-checkpoint")).unwrap();
    assert!(points.contains("t 0 3\n"), "{points}");

    let broker = Broker::start(dir.path(), &[]);
    assert!(!data.join(".kafka_cleanshutdown").exists());
    let mut client = broker.client();
    assert_eq!(client.read_all("t", 0), [(0, "a".into()), (1, "b".into()), (2, "c".into())]);
    assert_eq!(client.produce_values("t", &["d"]), (0, 3));
    assert_eq!(broker.stop(), Some(0));
    let log = read_server_log(dir.path());
    for text in [
        concat!("kqd ", env!("CARGO_PKG_VERSION"), " is starting: node 1, cluster "),
        &format!("data is in {}: no logs yet", data.display()),
        &format!("data is in {}: 2 logs, cleanly stopped", data.display()),
        "writes are acknowledged after fsync (log.flush.interval.messages = 1",
        "serving clients at PLAINTEXT://127.0.0.1:",
        "stopped cleanly",
    ] {
        assert!(log.contains(text), "'{text}' is missing in\n{log}");
    }
}

/// Consumers fetch again as soon as they get a response, so there is always another delayed fetch.
#[test]
fn shutdown_does_not_wait_for_clients_that_keep_sending() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    let readers: Vec<_> = (0..10)
        .map(|at| {
            let mut client = broker.client();
            std::thread::spawn(move || {
                std::thread::sleep(Duration::from_millis(30 * at));
                let mut ask =
                    || client.send::<Fetch>(6, &fetch("t", 0, 0, 1 << 20, 300)).and_then(|_| client.receive());
                while ask().is_ok() {}
            })
        })
        .collect();
    std::thread::sleep(Duration::from_millis(600));
    let started = Instant::now();
    assert_eq!(broker.stop(), Some(0));
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
    readers.into_iter().for_each(|reader| reader.join().unwrap());
}

/// A supervisor forwards a signal that its broker has also received directly.
#[test]
fn two_simultaneous_signals_count_as_one() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    kill_process(broker.pid(), Signal::TERM).unwrap();
    std::thread::sleep(Duration::from_millis(2));
    // The process may have exited already.
    let _ = kill_process(broker.pid(), Signal::TERM);
    assert_eq!(broker.wait(), Some(0));
    assert!(dir.path().join("data/.kafka_cleanshutdown").exists());
}

#[test]
fn a_second_broker_on_the_same_directory_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let (code, why) = run_to_exit(command(dir.path(), &[]));
    assert_eq!(code, Some(1));
    let data = dir.path().join("data");
    let expected =
        format!("kqd: the log directory {} is in use by another process (pid {})\n", data.display(), broker.pid());
    assert_eq!(why, expected);
    assert_eq!(broker.client().create("still-there", 1, &[]), 0);
}

#[test]
fn a_taken_port_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let (code, why) = run_to_exit(command(dir.path(), &[&format!("listeners=PLAINTEXT://127.0.0.1:{port}")]));
    assert_eq!(code, Some(1));
    let expected = format!("kqd: cannot listen on 127.0.0.1:{port}: port {port} is in use by pid ");
    assert!(why.starts_with(&expected) && why.lines().count() == 1, "{why}");
    let (code, why) = run_to_exit(command(dir.path(), &[&format!("http.listener=127.0.0.1:{port}")]));
    assert_eq!(code, Some(1));
    assert!(why.starts_with("kqd: http.listener: cannot listen on "), "{why}");
}

#[test]
fn an_invalid_setting_is_reported_in_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let (code, why) = run_to_exit(command(dir.path(), &["num.partitons=3"]));
    assert_eq!(
        (code, why.as_str()),
        (Some(2), "kqd: --override: unknown setting num.partitons (hint: did you mean num.partitions?)\n")
    );
    let file = dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    let (code, why) = run_to_exit(command(dir.path(), &[&format!("log.dirs={}/data", file.display())]));
    assert_eq!(code, Some(1));
    assert!(why.starts_with(&format!("kqd: cannot create the log directory {}/data: ", file.display())), "{why}");
    let (code, why) = run_to_exit(command(dir.path(), &["num.partitions=many"]));
    assert_eq!(code, Some(2));
    assert_eq!(why.lines().count(), 1, "{why}");
}

#[test]
fn a_directory_of_another_node_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Broker::start(dir.path(), &["node.id=7"]).stop(), Some(0));
    let (code, why) = run_to_exit(command(dir.path(), &["node.id=8"]));
    assert_eq!(code, Some(1));
    assert!(why.contains("belongs to node 7, but node.id is 8 (hint: set node.id = 7)"), "{why}");
}

#[test]
fn a_server_properties_file_of_kafkas_starts_it_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("server.properties");
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let text = format!(
        "# as Kafka ships it, but for the paths and the ports\n\
         process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:{port}\n\
         listeners=PLAINTEXT://localhost:0,CONTROLLER://:{port}\ninter.broker.listener.name=PLAINTEXT\n\
         controller.listener.names=CONTROLLER\nbackground.threads=10\nnum.io.threads=8\n\
         socket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\nsocket.request.max.bytes=104857600\n\
         num.partitions=1\nnum.recovery.threads.per.data.dir=2\noffsets.topic.replication.factor=1\n\
         transaction.state.log.min.isr=1\n\
         log.retention.hours=168\nlog.segment.bytes=1073741824\nlog.retention.check.interval.ms=300000\n\
         log.dirs={0}/data\n",
        dir.path().display()
    );
    std::fs::write(&file, text).unwrap();
    let command = kqd::command(&[KQD, file.to_str().unwrap()], &["http.listener=127.0.0.1:0".to_owned()]);
    let broker = Broker::run(command, dir.path());
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    assert!(broker.server_log().contains("background.threads is accepted"), "{}", broker.server_log());
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn a_second_signal_stops_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    broker.client().create("t", 1, &[]);
    let pid = broker.pid();
    kill_process(pid, Signal::TERM).unwrap();
    // The process may have exited already, leaving no shutdown to interrupt.
    let _ = kill_process(pid, Signal::INT);
    let code = broker.wait();
    assert!(matches!(code, Some(0 | 1)), "{code:?}");
}

#[test]
fn listening_on_localhost_answers_both_families() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["listeners=PLAINTEXT://localhost:0"]);
    assert!(broker.ready_line.starts_with("READY PLAINTEXT://localhost:"), "{}", broker.ready_line);
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    // Skip the IPv6 check on machines without IPv6.
    if TcpListener::bind("[::1]:0").is_ok() {
        std::net::TcpStream::connect(("::1", broker.address.port())).unwrap();
    }
}

/// With a blocked stderr (a waiting pager, a hung log driver), the broker keeps serving and still handles signals.
#[test]
fn an_unread_stderr_does_not_block_the_broker() {
    let dir = tempfile::tempdir().unwrap();
    // Repeated warnings are logged at DEBUG.
    let command = kqd::command(&[KQD, "--debug"], &kqd::local_settings(dir.path(), &[]));
    let broker = Broker::run(command, dir.path());
    for _ in 0..1_000 {
        broker.connect().write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    }
    eventually("the log output exceeds the pipe buffer", || broker.server_log().len() > 100_000);
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    assert_eq!(broker.stop(), Some(0));
}

/// SIGHUP shuts the broker down cleanly, unless it was started with the signal ignored.
#[test]
fn sighup_stops_the_broker() {
    let dir = tempfile::tempdir().unwrap();
    // The tests themselves may have been started with nohup.
    let plain = wrapped(&["env", "--default-signal=HUP"], dir.path(), &[]);
    let broker = Broker::run(plain, dir.path());
    kill_process(broker.pid(), Signal::HUP).unwrap();
    assert_eq!(broker.wait(), Some(0));
    let nohup = wrapped(&["sh", "-c", "trap '' HUP; exec \"$@\"", "sh"], dir.path(), &[]);
    let broker = Broker::run(nohup, dir.path());
    kill_process(broker.pid(), Signal::HUP).unwrap();
    assert_eq!(broker.client().create("t", 1, &[]), 0);
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn sigterm_ends_the_wait_for_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let connect = format!("zookeeper.connect={}", silent.local_addr().unwrap());
    let mut child = command(dir.path(), &[&connect, "zookeeper.connection.timeout.ms=120000"]).spawn().unwrap();
    let _connection = silent.accept().unwrap();
    kill_process(rustix::process::Pid::from_child(&child), Signal::TERM).unwrap();
    eventually("kqd exits", || child.try_wait().unwrap().is_some());
    assert_eq!(child.wait().unwrap().code(), Some(0));
}
