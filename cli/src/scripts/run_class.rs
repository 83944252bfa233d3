//! `kafka-run-class.sh`: runs the script that replaces a Java class of Kafka 0.11 or later.

use super::options::FAILED;
use crate::output::printable;
use std::ffi::OsString;

const USAGE: &str = "USAGE: kafka-run-class.sh [-daemon] [-name servicename] [-loggc] classname [opts]";
const SERVER_START: &str = "kafka-server-start.sh";

/// The packages between which Kafka has moved its tools. The classes have kept their names.
const PACKAGES: [&str; 7] = [
    "kafka",
    "kafka.admin",
    "kafka.tools",
    "org.apache.kafka.tools",
    "org.apache.kafka.tools.consumer",
    "org.apache.kafka.tools.consumer.group",
    "org.apache.kafka.tools.reassign",
];

/// Each main class with its script.
const CLASSES: [(&str, &str); 19] = [
    ("AclCommand", "kafka-acls.sh"),
    ("BrokerApiVersionsCommand", "kafka-broker-api-versions.sh"),
    ("ConfigCommand", "kafka-configs.sh"),
    ("ConsoleConsumer", "kafka-console-consumer.sh"),
    ("ConsoleProducer", "kafka-console-producer.sh"),
    ("ConsumerGroupCommand", "kafka-consumer-groups.sh"),
    ("ConsumerPerformance", "kafka-consumer-perf-test.sh"),
    ("DelegationTokenCommand", "kafka-delegation-tokens.sh"),
    ("DeleteRecordsCommand", "kafka-delete-records.sh"),
    ("DumpLogSegments", "kafka-dump-log.sh"),
    ("GetOffsetShell", "kafka-get-offsets.sh"),
    ("Kafka", SERVER_START),
    ("LeaderElectionCommand", "kafka-leader-election.sh"),
    ("LogDirsCommand", "kafka-log-dirs.sh"),
    ("MetadataQuorumCommand", "kafka-metadata-quorum.sh"),
    ("ProducerPerformance", "kafka-producer-perf-test.sh"),
    ("ReassignPartitionsCommand", "kafka-reassign-partitions.sh"),
    ("StorageTool", "kafka-storage.sh"),
    ("TopicCommand", "kafka-topics.sh"),
];

pub(crate) fn main(words: &[OsString]) -> u8 {
    if words.len() <= 1 {
        println!("{USAGE}");
        return FAILED;
    }
    match command_line(&words[1..]) {
        Ok(words) => super::run(&words).expect("every class has a script"),
        Err(message) => {
            eprintln!("{}", printable(&message));
            FAILED
        }
    }
}

/// The name and the arguments of the script to run.
fn command_line(args: &[OsString]) -> Result<Vec<OsString>, String> {
    let mut args = args.iter();
    let mut is_daemon = false;
    let script = loop {
        let word = args.next().ok_or(USAGE)?.to_string_lossy();
        match &*word {
            "-daemon" => is_daemon = true,
            // These two concern only the log files of a JVM.
            "-loggc" => {}
            "-name" => {
                args.next();
            }
            option if option.starts_with('-') => {
                return Err(format!("{option} is not a recognized option (hint: put Java options in KAFKA_OPTS)"));
            }
            class => break script_of(class)?,
        }
    };

    let mut words = vec![OsString::from(script)];
    if is_daemon {
        if script != SERVER_START {
            return Err(format!("-daemon works only with kafka.Kafka (hint: run {script} with nohup)"));
        }
        words.push("-daemon".into());
    }
    words.extend(args.cloned());
    Ok(words)
}

fn script_of(class: &str) -> Result<&'static str, String> {
    let (package, name) = class.rsplit_once('.').unwrap_or_default();
    match CLASSES.into_iter().find(|(known, _)| *known == name) {
        Some((_, script)) if PACKAGES.contains(&package) => Ok(script),
        _ => Err(format!(
            "Error: Could not find or load main class {class} (hint: kq has no JVM, and knows only the classes of its \
             own scripts, such as kafka.tools.GetOffsetShell; run other classes from an installation of Kafka)"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_fleet::release::scripts::NAMES;

    fn translated(line: &str) -> Result<String, String> {
        let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let words = command_line(&args)?;
        Ok(words.iter().map(|word| word.to_str().unwrap()).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn every_java_tool_has_its_class() {
        let mut scripts = vec!["kafka-run-class.sh", "kafka-server-stop.sh"];
        scripts.extend(CLASSES.map(|(_, script)| script));
        scripts.sort_unstable();
        assert_eq!(scripts, NAMES);
    }

    #[test]
    fn only_the_options_before_the_class_are_interpreted() {
        assert_eq!(translated("kafka.admin.TopicCommand -name -loggc").unwrap(), "kafka-topics.sh -name -loggc");
        assert_eq!(translated("-daemon -name a -loggc kafka.Kafka b").unwrap(), "kafka-server-start.sh -daemon b");
    }

    #[test]
    fn other_classes_and_options_are_refused() {
        for (line, message) in [
            ("-name", "USAGE"),
            ("kafka.tools.JmxTool", "main class kafka.tools.JmxTool"),
            ("com.example.ConsoleConsumer", "main class com.example.ConsoleConsumer"),
            ("-Da=b kafka.Kafka", "KAFKA_OPTS"),
            ("-daemon kafka.tools.ConsoleConsumer", "only with kafka.Kafka"),
        ] {
            assert!(translated(line).unwrap_err().contains(message), "{line}");
        }
    }
}
