//! Real-world Kafka `server.properties` files.

use crate::broker::{Broker, KQD, command, read_server_log, run_to_exit};
use crate::kqd;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

fn with_file(dir: &Path, content: &[u8]) -> Command {
    std::fs::write(dir.join("server.properties"), content).unwrap();
    let mut command = command(dir, &[]);
    command.arg(dir.join("server.properties"));
    command
}

#[test]
fn a_legacy_encoding_and_unknown_keys_do_not_prevent_a_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = b"# \xb7\xd6\xc7\xf8\xb8\xf6\xca\xfd\r\nnum.partitions 7\r\nconfluent.support.metrics.enable=false\r\n\
                 delete.topic.enble=true\r\n";
    let broker = Broker::run(with_file(dir.path(), file), dir.path());
    let mut client = broker.client();
    assert_eq!(client.create("t", -1, &[]), 0);
    assert!(dir.path().join("data/t-6").exists() && !dir.path().join("data/t-7").exists());
    assert_eq!(broker.stop(), Some(0));
    let log = read_server_log(dir.path());
    let warned = |text: &str| log.lines().any(|line| line.contains("WARN") && line.contains(text));
    assert!(warned("confluent.support.metrics.enable") && warned("delete.topic.enable?"), "{log}");
}

#[test]
fn check_config_reports_every_problem_and_touches_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut check = with_file(dir.path(), b"num.partitions=many\nlistners=PLAINTEXT://:1\nlog.retention.hours=soon\n");
    check.arg("--check-config");
    let (code, errors) = run_to_exit(check);
    assert_eq!(code, Some(2));
    assert!(["line 1", "line 2", "line 3"].iter().all(|line| errors.contains(line)), "{errors}");

    let mut check = with_file(dir.path(), b"max.request.size=1\n");
    check.arg("--check-config");
    let (code, warnings) = run_to_exit(check);
    assert_eq!(code, Some(0));
    assert!(warnings.contains("warning") && warnings.contains("max.request.size"), "{warnings}");
    assert!(!dir.path().join("data").exists());
}

#[test]
fn policy_classes_are_guards() {
    let dir = tempfile::tempdir().unwrap();
    for key in ["create.topic.policy.class.name", "alter.config.policy.class.name"] {
        let (code, error) = run_to_exit(with_file(dir.path(), format!("{key}=com.example.Policy").as_bytes()));
        assert!(code == Some(2) && error.contains(key), "{error}");
    }
}

#[test]
fn a_taken_http_port_is_fatal_only_when_it_was_asked_for() {
    // If the bind fails, the default port is already in use, which works just as well.
    let _taken = TcpListener::bind("127.0.0.1:9644");
    let dir = tempfile::tempdir().unwrap();
    let (code, error) = run_to_exit(command(dir.path(), &["http.listener=127.0.0.1:9644"]));
    assert!(code == Some(1) && error.contains("http.listener"), "{error}");

    let mut default_port = kqd::command(&[KQD, "--quiet"], &["listeners=PLAINTEXT://127.0.0.1:0".to_owned()]);
    default_port.arg("--data-dir").arg(dir.path().join("data"));
    let ready = Broker::run(default_port, dir.path()).ready_line.clone();
    assert!(ready.starts_with("READY ") && ready.ends_with("http=off\n"), "{ready}");
}
