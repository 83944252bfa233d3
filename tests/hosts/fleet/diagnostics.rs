//! Checks of `kq doctor --bundle` and `metrics_port`. Other stories call them, which saves starting more hosts.

use crate::net::address;
use crate::stage::{CommandOutput, Stage};
use flate2::read::GzDecoder;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::read_to_string;
use std::os::unix::fs::MetadataExt;

/// The files of `bundle.tar.gz`, by their path below its top directory.
fn unpack(stage: &Stage) -> BTreeMap<String, String> {
    let file = File::open(stage.home.join("bundle.tar.gz")).expect("a bundle");
    assert_eq!(file.metadata().expect("metadata").mode() & 0o777, 0o600);
    let mut archive = tar::Archive::new(GzDecoder::new(file));
    let mut files = BTreeMap::new();
    for entry in archive.entries().expect("an archive") {
        let entry = entry.expect("an entry");
        let name = String::from_utf8_lossy(&entry.path_bytes()).replace("kq-bundle/", "");
        files.insert(name, read_to_string(entry).expect("text"));
    }
    files
}

/// Collects and returns the bundle of a healthy cluster with three hosts and the topic `orders`.
pub fn check_bundle(stage: &Stage) -> BTreeMap<String, String> {
    stage.kq(&["doctor", "--bundle", "bundle.tar.gz"]).exits_with(0);
    stage.kq(&["doctor", "--bundle", "bundle.tar.gz"]).exits_with(2).prints("cannot create bundle.tar.gz");
    let files = unpack(stage);
    for id in 1..=3 {
        let setting = format!("node.id={id}\n");
        for (name, text) in [
            ("host.json", "uptime_ms"),
            ("metrics.txt", "kqd_build_info"),
            ("server.log", "INFO"),
            ("server.properties", setting.as_str()),
        ] {
            let file = files.get(&format!("hosts/kq{id}/{name}"));
            assert!(file.is_some_and(|file| file.contains(text)), "{name} of kq{id}: {}", files["manifest.json"]);
        }
    }
    let metadata: Value = serde_json::from_str(&files["metadata.json"]).expect("JSON");
    assert!(!files["metadata.json"].contains("\"error\""), "{metadata:#}");
    assert!(metadata["topic_settings"]["orders"].is_object(), "{metadata:#}");
    assert_eq!(metadata["broker_settings"]["2"]["log.dirs"]["value"], "/var/lib/kq");
    files
}

/// Collects a bundle without a topology or a broker, while kq2 is unreachable and kq3 has a log.
pub fn check_partial_bundle(stage: &Stage) {
    let broker = format!("{}:9092", address(3));
    let args = ["doctor", "--bundle", "bundle.tar.gz", "-b", broker.as_str(), "--timeout", "500ms", "-N", "kq[2-3]"];
    stage.kq(&args).exits_with(4).prints("cannot reach kq2 over ssh");
    let files = unpack(stage);
    assert_eq!(files.keys().collect::<Vec<_>>(), ["hosts/kq3/host.json", "hosts/kq3/server.log", "manifest.json"]);
    assert_eq!(files["hosts/kq3/server.log"].lines().count(), 200, "the lines of all rotated files");
    assert!(files["manifest.json"].contains("cannot reach kq2"), "{}", files["manifest.json"]);
}

/// With `metrics_port = 9644`, another host needs TLS and a login for the metrics, and cannot request a reload or a drain.
pub fn check_metrics_port(stage: &Stage) {
    let admin = stage.read("prod-secrets/admin.properties");
    let login = format!("admin:{}", admin.split('"').nth(3).expect("a password"));
    for (path, flags, status) in [
        ("metrics", &[][..], "401"),
        ("metrics", &["-u", &login], "200"),
        ("healthz", &[], "200"),
        ("config/reload", &["-u", &login, "-X", "POST"], "403"),
        ("drain", &["-u", &login, "-X", "POST"], "403"),
    ] {
        let mut curl = stage.command("curl");
        curl.args([
            "-sS",
            "--noproxy",
            "*",
            "--cacert",
            "prod-secrets/ca.pem",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
        ]);
        let output = CommandOutput::run(curl.args(flags).arg(format!("https://{}:9644/{path}", address(1))));
        assert_eq!(output.stdout, status, "{path} {flags:?}: {}", output.stderr);
    }
}
