//! A dry run has the same exit code as the real run.

use crate::broker::kqd;
use crate::transcript::kq;

fn exit_code(line: &str) -> Option<i32> {
    let mut command = kq("none");
    command.env("KQ_BOOTSTRAP_SERVER", &kqd().address).args(line.split_whitespace());
    command.output().unwrap().status.code()
}

#[test]
fn a_dry_run_ends_as_the_real_run_does() {
    for line in [
        "topic create dry --wait",
        "topic create dry-compacted --wait --config cleanup.policy=compact",
        "group seek dry-group --to earliest --topic dry -y",
    ] {
        assert_eq!(exit_code(line), Some(0), "{line}");
    }
    for (line, confirm, expected) in [
        ("topic create dry", "", 1),
        ("topic create dry-wide --replication-factor 5", "", 1),
        ("topic trim dry --to 100", "-y", 1),
        ("topic trim dry-compacted --to 0", "-y", 1),
        ("topic trim dry --to 0", "-y", 0),
        ("topic move dry -p 0:9", "-y", 2),
        ("topic delete dry-missing", "-y", 1),
        ("group delete dry-missing", "-y", 1),
        ("group delete-offsets dry-missing --topic dry", "-y", 1),
        ("config set topic dry retention.ms=soon", "", 1),
        ("group delete dry-group", "-y", 0),
        ("topic delete dry", "-y", 0),
    ] {
        let codes = (exit_code(&format!("{line} --dry-run")), exit_code(&format!("{line} {confirm}")));
        assert_eq!(codes, (Some(expected), Some(expected)), "{line}");
    }
}
