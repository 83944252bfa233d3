//! Checks that `messages.txt` and `schema.txt` are up to date, by regenerating them with Apache Kafka's classes.

use crate::installed::installed;
use crate::lines::{Job, LISTS, with_type};
use kq::api::TABLE;
use kq::wire::Message;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// How to regenerate the golden files.
pub const HINT: &str = "run: UPDATE_EXPECT=1 tests/run golden";

struct Name;

impl<'a> Job<'a> for Name {
    type Output = &'static str;
    fn run<M: Message<'a>>(self) -> &'static str {
        M::NAME
    }
}

/// The messages for `Golden.java` to generate, as `kind:key:Name:first:last`.
fn message_specs() -> Vec<String> {
    let mut wanted = vec!["header:0:RequestHeader:1:2".to_owned(), "header:1:ResponseHeader:0:1".to_owned()];
    for row in TABLE {
        let (first, last) = row.served;
        wanted.push(format!("request:{}:{}Request:{first}:{last}", row.key, row.name));
        wanted.push(format!("response:{}:{}Response:{first}:{last}", row.key, row.name));
    }
    for (kind, keys) in LISTS {
        for key in keys {
            let name = with_type(kind, *key, Name).expect("the key is declared");
            wanted.push(format!("{}:{key}:{name}:0:{}", kind.name(), i16::MAX));
        }
    }
    wanted
}

/// Returns a `java` command that runs `program` from this directory with Kafka's jars.
pub fn kafka(program: &str) -> Command {
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
    java.arg("-cp").arg(format!("{}/*", installed("KAFKA_JARS"))).arg(golden_dir().join(program));
    java
}

/// Asserts that a Java program succeeded and returns its stdout.
pub fn golden_java(output: Output) -> String {
    assert!(output.status.success(), "java failed:\n{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

fn golden_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

#[test]
fn the_committed_files_match_kafka() {
    let mut java = kafka("Golden.java");
    let made = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("golden");
    std::fs::create_dir_all(&made).expect("create the output directory");
    golden_java(java.arg(&made).args(message_specs()).output().expect("java runs"));
    for name in ["messages.txt", "schema.txt"] {
        let fresh = std::fs::read(made.join(name)).expect("Golden.java wrote the file");
        if std::env::var_os("UPDATE_EXPECT").is_some() {
            std::fs::write(golden_dir().join(name), &fresh).expect("the committed file can be written");
        }
        let kept = std::fs::read(golden_dir().join(name)).expect("the committed file exists");
        assert!(kept == fresh, "tests/golden/{name} is stale; {HINT}");
    }
}
