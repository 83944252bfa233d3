//! Fetch responses when `sendfile` fails. strace injects the errors.

use crate::broker::{Broker, command};
use crate::client::fetch;
use kq::api::fetch::Fetch;
use std::path::Path;
use std::process::{Command, Stdio};

const SEGMENT: &str = "data/t-0/00000000000000000000.log";

/// Starts a broker in which every `sendfile` fails with `error`.
fn start(dir: &Path, error: &str) -> Broker {
    let kqd = command(dir, &[]);
    // With -D, kqd is this process's child, and strace exits when kqd does.
    let mut strace = Command::new("strace");
    strace.args(["-D", "-f", "-qq", "--seccomp-bpf", "--signal=none", "-o"]).arg(dir.join("trace"));
    strace.arg("--trace=sendfile").arg(format!("--inject=sendfile:error={error}"));
    strace.arg(kqd.get_program()).args(kqd.get_args()).stdin(Stdio::null());
    Broker::run(strace, dir)
}

#[test]
fn records_are_copied_with_one_warning_where_sendfile_is_unsupported() {
    // Each value fills the buffer several times, and does not repeat itself.
    let values: Vec<String> = (0..3_u32).map(|i| (0..100_000_u32).map(|n| (n + i).to_string()).collect()).collect();
    for error in ["EINVAL", "ENOSYS", "EOPNOTSUPP", "EPERM"] {
        let dir = tempfile::tempdir().unwrap();
        let broker = start(dir.path(), error);
        let mut client = broker.client();
        assert_eq!(client.create("t", 1, &[]), 0);
        for value in &values {
            assert_eq!(client.produce_values("t", &[value]).0, 0);
        }
        for _ in 0..2 {
            assert!(client.read_all("t", 0).iter().map(|(_, value)| value).eq(&values), "{error}");
        }
        broker.wait_for_log("fetch responses are copied through memory");
        assert_eq!(broker.server_log().matches("sendfile failed").count(), 1, "{error}");
    }
}

#[test]
fn a_segment_that_cannot_be_read_for_a_response_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), "EIO");
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce_values("t", &[&"x".repeat(500_000)]), (0, 0));
    assert_eq!(client.read_all("t", 0).len(), 1);
    broker.wait_for_log("sendfile failed for");

    std::fs::File::options().write(true).open(dir.path().join(SEGMENT)).unwrap().set_len(400_000).unwrap();
    assert!(client.try_call::<Fetch, _>(6, &fetch("t", 0, 0, 1 << 20, 0), |_| ()).is_err());
    broker.wait_for_log("00000000000000000000.log is shorter than expected");
}
