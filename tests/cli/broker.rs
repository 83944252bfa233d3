//! The brokers that the tests run against: kqd and Apache Kafka.

use crate::installed::installed;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

#[derive(Debug)]
pub struct Broker {
    /// `kqd` or `kafka`.
    pub name: &'static str,
    pub address: String,
    /// The log directory, or empty if unknown.
    pub data: String,
}

/// How long a broker may take to start.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);

fn fresh_dir(name: &str) -> PathBuf {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("cli-broker-{name}"));
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).expect("create the broker directory");
    dir
}

/// Starts `command` and waits for a stdout line that satisfies `is_ready`. The spawning thread never exits, because the
/// parent-death signal fires when that thread ends, not the process.
fn start(mut command: Command, is_ready: fn(&str) -> bool) -> (Child, String) {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("spawn the broker");
        let stdout = child.stdout.take().expect("piped stdout");
        let mut child = Some(child);
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            if let Some(child) = child.take_if(|_| is_ready(&line)) {
                let _ = sender.send((child, line));
            }
        }
        loop {
            std::thread::park();
        }
    });
    receiver.recv_timeout(STARTUP_TIMEOUT).expect("the broker should become ready")
}

/// The shared kqd. It starts on first use and exits with the test process.
pub fn kqd() -> &'static Broker {
    static KQD: OnceLock<Broker> = OnceLock::new();
    KQD.get_or_init(|| {
        if let Ok(address) = std::env::var("KQ_TEST_BOOTSTRAP") {
            return Broker { name: "KQ_TEST_BOOTSTRAP", address, data: String::new() };
        }
        start_kqd("kqd", &[])
    })
}

/// Starts a kqd with additional `NAME=VALUE` settings in the directory `name`. It exits with the test process.
pub fn start_kqd(name: &str, settings: &[&str]) -> Broker {
    let dir = fresh_dir(name);
    let mut command = Command::new(env!("CARGO_BIN_EXE_kq"));
    command
        .args(["--daemon", "--ready", "--quiet", "--exit-with-parent", "--data-dir"])
        .arg(dir.join("data"))
        .args(["--override", "listeners=PLAINTEXT://127.0.0.1:0", "--override", "http.listener=127.0.0.1:0"])
        .args(["--override", "log.segment.bytes=1048576"]);
    command.args(settings.iter().copied().flat_map(|setting| ["--override", setting]));
    let (_child, line) = start(command, |line| line.starts_with("READY"));
    let address = line.split_once("://").and_then(|(_, rest)| rest.split([' ', ',']).next());
    let address = address.expect("READY NAME://HOST:PORT").to_string();
    Broker { name: "kqd", address, data: dir.join("data").display().to_string() }
}

/// Both brokers.
pub fn brokers() -> Vec<&'static Broker> {
    static KAFKA: OnceLock<Broker> = OnceLock::new();
    let kafka = KAFKA.get_or_init(start_apache_kafka);
    vec![kqd(), kafka]
}

fn free_port() -> u16 {
    TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).expect("a free port").port()
}

/// A command that runs a main class of Apache Kafka.
pub fn java(class: &str) -> Command {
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
    let (port, controller) = (free_port(), free_port());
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
        let mut probe = crate::transcript::kq("none");
        probe.args(["topic", "create", "probe", "--if-not-exists", "--wait", "-q", "-b", &address]);
        if probe.output().expect("run kq").status.success() {
            return Broker { name: "kafka", address, data };
        }
        assert!(Instant::now() < deadline, "Apache Kafka is not serving requests on {address}");
        std::thread::sleep(Duration::from_millis(200));
    }
}
