//! Apache Kafka, and the tests that need Java or another program.

use crate::broker::{Broker, STARTUP_TIMEOUT, fresh_dir, kqd};
use crate::installed::installed;
use crate::transcript::kq;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// The shared broker. It starts on first use and exits with the test process.
pub fn apache_kafka() -> &'static Broker {
    static KAFKA: OnceLock<Broker> = OnceLock::new();
    KAFKA.get_or_init(start_apache_kafka)
}

fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).expect("a free port").port()
}

/// A command that runs a main class of Apache Kafka.
fn java(class: &str) -> Command {
    let mut command = Command::new("java");
    command.args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=OFF", "-cp"]);
    command.arg(format!("{}/*", installed("KAFKA_JARS"))).arg(class);
    command
}

/// Kills `pid` when the test process exits for any reason, using a shell that waits for EOF on its stdin.
fn kill_on_exit(pid: u32) {
    let script = format!("cat >/dev/null; kill {pid}");
    let guard = Command::new("sh").args(["-c", &script]).stdin(Stdio::piped()).spawn().expect("sh");
    std::mem::forget(guard);
}

fn start_apache_kafka() -> Broker {
    let dir = fresh_dir("kafka");
    let port = free_port();
    let controller = free_port();
    let address = format!("127.0.0.1:{port}");
    let data = dir.join("data").display().to_string();
    let file = dir.join("server.properties");
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n\
         listeners=PLAINTEXT://{address},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://{address}\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\nlog.dirs={data}\n\
         offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\nshare.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\n"
    );
    std::fs::File::create(&file).and_then(|mut file| file.write_all(text.as_bytes())).expect("server.properties");
    let mut format = java("kafka.tools.StorageTool");
    format.args(["format", "-t", "3AXdAY5dRhakvj7VsqMjTQ", "-c"]).arg(&file).stdout(Stdio::null());
    assert!(format.status().expect("run java").success(), "formatting the storage failed");
    let mut server = java("kafka.Kafka");
    let child =
        server.arg(&file).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("run java");
    kill_on_exit(child.id());
    std::mem::forget(child);
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    while TcpStream::connect(&address).is_err() {
        assert!(Instant::now() < deadline, "Apache Kafka is not listening on {address}");
        std::thread::sleep(Duration::from_millis(100));
    }
    // Kafka accepts connections before it can serve requests.
    loop {
        let mut probe = kq("none");
        probe.args(["topic", "create", "probe", "--if-not-exists", "--wait", "-q", "-b", &address]);
        if probe.output().expect("run kq").status.success() {
            return Broker { name: "kafka", address, data };
        }
        assert!(Instant::now() < deadline, "Apache Kafka is not serving requests on {address}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn describe_as_tsv_is_what_kafkas_tool_prints() {
    for broker in [kqd(), apache_kafka()] {
        let run = |words: &[&str]| {
            let output = kq("none").env("KQ_BOOTSTRAP_SERVER", &broker.address).args(words).output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8(output.stdout).unwrap()
        };
        run(&["topic", "create", "same-text", "-p", "3", "-c", "retention.ms=3600000", "--wait"]);
        let ours = run(&["topic", "describe", "same-text", "-o", "tsv"]);
        let mut tool = java("org.apache.kafka.tools.TopicCommand");
        tool.args(["--bootstrap-server", &broker.address, "--describe", "--topic", "same-text"]);
        let theirs = tool.output().unwrap();
        assert_eq!(ours, String::from_utf8_lossy(&theirs.stdout), "on {}", broker.name);
        run(&["topic", "delete", "same-text", "-y"]);
    }
}

#[test]
fn a_concurrently_deleted_topic_counts_as_deleted() {
    // kq sees this when a controller deletes the topic and fails over before responding. Here a second kq deletes the
    // topic while the first waits for confirmation on a terminal.
    let address = &kqd().address;
    let other =
        |verb: &[&str]| kq("none").arg("topic").args(verb).args(["twice", "-b", address]).output().unwrap().status;
    assert!(other(&["create"]).success());
    let line = format!("'{}' topic delete twice -b {address}", env!("CARGO_BIN_EXE_kq"));
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = terminal.spawn().expect("run script from util-linux");
    let mut screen = BufReader::new(child.stdout.take().unwrap());
    screen.read_until(b'?', &mut Vec::new()).unwrap();
    assert!(other(&["delete", "-y"]).success());
    child.stdin.as_mut().unwrap().write_all(b"y\n").unwrap();
    let mut rest = String::new();
    screen.read_to_string(&mut rest).unwrap();
    assert!(child.wait().unwrap().success() && rest.contains("deleted"), "{rest}");
}
