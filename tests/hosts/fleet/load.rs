//! External producers that run while the hosts change: librdkafka and Apache Kafka's Java client. Each reports the
//! result of every record.

use crate::installed::installed;
use crate::stage::Stage;
use crate::verifiable::is_shutdown_error;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Records per second for each producer.
const RATE: &str = "200";

/// A running producer.
pub struct Load {
    topic: &'static str,
    child: Child,
    stdout_path: PathBuf,
}

impl Load {
    /// Starts both producers, each with its own topic, and waits for their first acknowledgements.
    pub fn start(stage: &Stage, bootstrap: &str) -> [Load; 2] {
        Load::start_with(stage, bootstrap, "-p 6")
    }

    /// Like [`Load::start`], with these flags of `kq topic create`.
    pub fn start_with(stage: &Stage, bootstrap: &str, flags: &str) -> [Load; 2] {
        stage.run(&format!("topic create -C prod librdkafka java {flags}")).exits_with(0);
        let is_secured = stage.read("cluster.toml").contains("[security]");
        let java_login = if is_secured { create_user(stage) } else { String::new() };
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/hosts/librdkafka.py");
        let python = installed("KQ_PYTHON");
        let jars = format!("{}/*", installed("KAFKA_JARS"));
        // VerifiableProducer disables retries by default. These settings restore the Java client's defaults.
        stage.write("java.properties", &format!("{java_login}retries=2147483647\nenable.idempotence=true\n"));
        let mut librdkafka = stage.command(&python);
        librdkafka.args([script, bootstrap, "librdkafka", RATE]).args(is_secured.then_some("load.conf"));
        let mut java = stage.command("java");
        java.args([
            "-Xmx256m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            &jars,
            "org.apache.kafka.tools.VerifiableProducer",
        ]);
        java.args(["--bootstrap-server", bootstrap, "--topic", "java", "--throughput", RATE, "--acks", "-1"]);
        java.args(["--command-config", "java.properties"]);
        let loads =
            [("librdkafka", librdkafka), ("java", java)].map(|(topic, command)| Load::run(stage, topic, command));
        for load in &loads {
            let deadline = Instant::now() + Duration::from_secs(60);
            while load.acknowledged().is_empty() {
                assert!(Instant::now() < deadline, "{} had no record acknowledged: {}", load.topic, load.stderr());
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        loads
    }

    fn run(stage: &Stage, topic: &'static str, mut command: Command) -> Load {
        let said = stage.home.join(format!("{topic}.out"));
        command.stdin(Stdio::piped()).stdout(File::create(&said).expect("a file"));
        command.stderr(File::create(stage.home.join(format!("{topic}.err"))).expect("a file"));
        Load { topic, child: command.spawn().expect("a producer"), stdout_path: said }
    }

    fn stderr(&self) -> String {
        fs::read_to_string(self.stdout_path.with_extension("err")).unwrap_or_default()
    }

    fn lines(&self, name: &str) -> Vec<serde_json::Value> {
        let said = fs::read_to_string(&self.stdout_path).unwrap_or_default();
        let lines = said.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        lines.filter(|line| line["name"] == name).collect()
    }

    /// Returns the numbers that were acknowledged.
    pub fn acknowledged(&self) -> Vec<u64> {
        let lines = self.lines("producer_send_success");
        lines.iter().filter_map(|line| line["value"].as_str()?.parse().ok()).collect()
    }

    /// Stops the producer and checks that there were no errors, lost records or duplicates.
    pub fn check(mut self, stage: &Stage) {
        drop(self.child.stdin.take());
        if self.topic == "java" {
            let pid = rustix::process::Pid::from_child(&self.child);
            rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("a signal");
        }
        self.child.wait().expect("the process exits");
        let mut errors = self.lines("producer_send_error");
        errors.retain(|line| !line["message"].as_str().is_some_and(is_shutdown_error));
        assert!(errors.is_empty(), "{}: {} errors, the first: {}", self.topic, errors.len(), errors[0]);
        let read =
            stage.kq(&["console-consumer", "-C", "prod", "-t", self.topic, "--from-beginning", "-e"]).exits_with(0);
        let mut found: BTreeMap<u64, usize> = BTreeMap::new();
        for number in read.stdout.lines().filter_map(|line| line.parse().ok()) {
            *found.entry(number).or_default() += 1;
        }
        let acknowledged = self.acknowledged();
        let lost = acknowledged.iter().filter(|number| !found.contains_key(number)).count();
        let twice = found.values().filter(|count| **count > 1).count();
        println!("  {}: {} acknowledged, {lost} lost, {twice} duplicated, 0 errors", self.topic, acknowledged.len());
        assert_eq!((lost, twice), (0, 0), "{}", self.topic);
    }
}

/// Gives the producers a login in the two commands of the tutorial, and returns the file for Java.
fn create_user(stage: &Stage) -> String {
    stage.run("user create -C prod load --java-config load.properties --librdkafka-config load.conf").exits_with(0);
    stage.run("acl add -C prod load --producer --topic librdkafka --topic java").exits_with(0);
    stage.read("load.properties")
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
