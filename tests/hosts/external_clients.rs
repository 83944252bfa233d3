//! External producers: unmodified librdkafka and Apache Kafka's Java client, with their default settings. Each writes
//! numbers to its own topic and reports the result of every record.

use crate::history::History;
use crate::host::PORT;
use crate::installed::installed;
use crate::net::address;
use crate::reader::read_all;
use crate::stage::{BROKERS, until};
use crate::verifiable::is_shutdown_error;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Records per second for each producer.
const RATE: &str = "200";
/// VerifiableProducer disables retries by default. These settings restore the Java client's defaults.
const JAVA_DEFAULTS: &str = "retries=2147483647\nenable.idempotence=true\n";

/// JVM flags for a fast start and low CPU use. Runs have PID namespaces, so their performance data files would collide.
pub const JAVA: [&str; 4] = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"];

/// The client library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Librdkafka,
    Java,
}

/// A running external producer.
pub struct ExternalProducer {
    kind: Kind,
    child: Child,
    stdout_path: PathBuf,
}

impl Kind {
    pub fn topic(self) -> &'static str {
        match self {
            Kind::Librdkafka => "librdkafka",
            Kind::Java => "java",
        }
    }

    /// The Python interpreter, or the directory of the jars.
    pub fn location(self) -> String {
        installed(match self {
            Kind::Librdkafka => "KQ_PYTHON",
            Kind::Java => "KAFKA_JARS",
        })
    }
}

impl ExternalProducer {
    pub fn start(kind: Kind, dir: &Path) -> std::io::Result<ExternalProducer> {
        let location = kind.location();
        let brokers = bootstrap();
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/hosts/librdkafka.py");
        let config = dir.join("java.properties");
        std::fs::write(&config, JAVA_DEFAULTS)?;
        let mut command = match kind {
            Kind::Librdkafka => Command::new(&location),
            Kind::Java => Command::new("java"),
        };
        match kind {
            Kind::Librdkafka => command.args([script, &brokers, kind.topic(), RATE]),
            Kind::Java => command.args(JAVA).args(["-cp", &format!("{location}/*")]).args([
                "org.apache.kafka.tools.VerifiableProducer",
                "--bootstrap-server",
                &brokers,
                "--topic",
                kind.topic(),
                "--throughput",
                RATE,
                "--acks",
                "-1",
                "--command-config",
                &config.display().to_string(),
            ]),
        };
        let output_path = dir.join(format!("{}.out", kind.topic()));
        command.stdin(Stdio::piped()).stdout(File::create(&output_path)?);
        command.stderr(File::create(dir.join(format!("{}.log", kind.topic())))?);
        Ok(ExternalProducer { kind, child: command.spawn()?, stdout_path: output_path })
    }

    /// Whether at least one record has been acknowledged.
    pub fn has_acks(&self) -> bool {
        std::fs::read_to_string(&self.stdout_path)
            .is_ok_and(|output_path| output_path.contains("producer_send_success"))
    }

    /// Stops the producer and waits for it to finish its in-flight records.
    pub fn stop(mut self, history: &History) -> (Kind, PathBuf) {
        drop(self.child.stdin.take());
        if self.kind == Kind::Java {
            let _ = rustix::process::kill_process(
                rustix::process::Pid::from_child(&self.child),
                rustix::process::Signal::TERM,
            );
        }
        if !until(Duration::from_secs(40), || matches!(self.child.try_wait(), Ok(Some(_)))) {
            history.wrong(format!("{:?} did not exit", self.kind));
        }
        (self.kind, self.stdout_path.clone())
    }
}

impl Drop for ExternalProducer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The value of `bootstrap.servers`.
pub fn bootstrap() -> String {
    (1..=BROKERS).map(|id| format!("{}:{PORT}", address(id))).collect::<Vec<_>>().join(",")
}

/// Extracts a field from a line of flat JSON.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let at = line.find(&format!("\"{name}\":"))? + name.len() + 3;
    let rest = &line[at..];
    let end = rest.find([',', '}'])?;
    Some(rest[..end].trim_matches('"'))
}

/// Checks that every acknowledged number is at its reported offset (I1, I2), appears once (I3) and is in order (I5),
/// that no send failed permanently, and that the producer never bumped its epoch. Returns the numbers of acknowledged
/// and of lost records.
pub fn check_records(kind: Kind, output_path: &Path, partitions: i32, history: &History) -> (usize, usize) {
    let text = std::fs::read_to_string(output_path).unwrap_or_default();
    let mut acks: Vec<(u64, i32, i64)> = Vec::new();
    let mut failed = Vec::new();
    let mut epoch = 0;
    for line in text.lines() {
        let number = |name: &str| field(line, name).and_then(|text| text.parse::<i64>().ok());
        match field(line, "name") {
            Some("producer_send_success") => {
                if let (Some(value), Some(partition), Some(offset)) =
                    (number("value"), number("partition"), number("offset"))
                {
                    acks.push((value as u64, partition as i32, offset));
                }
            }
            Some("producer_send_error") if !is_shutdown_error(line) => failed.push(line),
            Some("producer_epoch") => epoch = number("epoch").unwrap_or(epoch),
            _ => {}
        }
    }
    if epoch > 0 {
        // An epoch bump can cause duplicates, so it is a violation even if none occurred.
        history.wrong(format!(
            "I3: {kind:?} bumped its epoch {epoch} times, so brokers could not deduplicate its retries"
        ));
    }
    if let Some(first) = failed.first() {
        history.wrong(format!("{kind:?} failed to send {} records, the first: {first}", failed.len()));
    }
    let mut found: BTreeMap<(i32, i64), u64> = BTreeMap::new();
    let mut positions: BTreeMap<u64, (i32, i64)> = BTreeMap::new();
    for partition in 0..partitions {
        let all = match read_all(kind.topic(), partition, BROKERS) {
            Ok(all) => all,
            Err(why) => {
                history.wrong(format!("I1: {kind:?}: {why}"));
                continue;
            }
        };
        let mut last = None;
        for (offset, value) in all {
            let Some(number) = std::str::from_utf8(&value).ok().and_then(|text| text.parse().ok()) else { continue };
            found.insert((partition, offset), number);
            if let Some(before) = positions.insert(number, (partition, offset)) {
                history.wrong(format!("I3: {kind:?}: {number} is at {before:?} and at {:?}", (partition, offset)));
            }
            if failed.is_empty() && last.is_some_and(|last| last > number) {
                history.wrong(format!("I5: {kind:?}: {number} comes after {last:?} in partition {partition}"));
            }
            last = Some(number);
        }
    }
    let mut lost = 0;
    for (number, partition, offset) in &acks {
        // For a retried batch, the broker may confirm the write without knowing its offset.
        let is_there = match offset {
            -1 => positions.get(number).is_some_and(|(there, _)| there == partition),
            _ => found.get(&(*partition, *offset)) == Some(number),
        };
        if !is_there {
            lost += 1;
            if lost == 1 {
                let there = positions.get(number);
                history.wrong(format!(
                    "I1: {kind:?}: {number} was acknowledged at {partition}-{offset}, but is at {there:?}"
                ));
            }
        }
    }
    if acks.is_empty() {
        history.wrong(format!("{kind:?} had no record acknowledged, see {}", output_path.display()));
    }
    (acks.len(), lost)
}
