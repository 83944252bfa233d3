//! Checks that the golden messages and schemas are up to date, by regenerating them with Apache Kafka's classes.

use crate::installed::installed;
use crate::lines::{Job, LISTS, with_type};
use crate::schema::kafka_versions;
use kq::api::{Row, TABLE};
use kq_base::wire::Message;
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
    wanted.extend(TABLE.iter().flat_map(|row| api_specs(row, row.served.1)));
    for (kind, keys) in LISTS {
        for key in keys {
            let name = with_type(kind, *key, Name).expect("the key is declared");
            wanted.push(format!("{}:{key}:{name}:0:{}", kind.name(), i16::MAX));
        }
    }
    wanted
}

fn api_specs(row: &Row, last: i16) -> [String; 2] {
    let Row { key, name, served: (first, _), .. } = row;
    [format!("request:{key}:{name}Request:{first}:{last}"), format!("response:{key}:{name}Response:{first}:{last}")]
}

/// Returns a `java` command that runs `program` from this directory with Kafka's jars.
pub fn kafka(program: &str) -> Command {
    java(&format!("{}/*", installed("KAFKA_JARS")), program)
}

fn java(class_path: &str, program: &str) -> Command {
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
    java.arg("-cp").arg(class_path).arg(golden_dir().join(program));
    java
}

/// Asserts that a Java program succeeded and returns its stdout.
pub fn golden_java(output: Output) -> String {
    assert!(output.status.success(), "java failed:\n{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

fn golden_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/unit/golden")
}

/// Runs `Golden.java` and returns its output directory.
fn generate(mut java: Command, name: &str, specs: &[String]) -> PathBuf {
    let made = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::create_dir_all(&made).expect("create the output directory");
    golden_java(java.arg(&made).args(specs).output().expect("java runs"));
    made
}

fn assert_fresh(name: &str, generated: &Path) {
    let fresh = std::fs::read(generated).expect("Golden.java wrote the file");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(golden_dir().join(name), &fresh).expect("the committed file can be written");
    }
    let kept = std::fs::read(golden_dir().join(name)).expect("the committed file exists");
    assert!(kept == fresh, "tests/unit/golden/{name} is stale; {HINT}");
}

#[test]
fn the_committed_files_match_kafka() {
    let made = generate(kafka("Golden.java"), "golden", &message_specs());
    for name in ["messages.txt", "schema.txt", "required.txt"] {
        assert_fresh(name, &made.join(name));
    }
}

#[test]
fn the_removed_versions_match_kafka_3_9() {
    let jars = installed("KAFKA_JARS");
    let old_jar = format!("{jars}/../kafka-clients-3.9.1.jar");
    assert!(Path::new(&old_jar).exists(), "{old_jar} does not exist (hint: tests/run golden installs it)");
    let ranges = TABLE.iter().map(|row| (row, kafka_versions(row).0 - 1));
    let removed = ranges.filter(|(row, last)| row.served.0 <= *last);
    let specs: Vec<String> = removed.flat_map(|(row, last)| api_specs(row, last)).collect();
    let made = generate(java(&format!("{old_jar}:{jars}/*"), "Golden.java"), "golden-removed", &specs);
    assert_fresh("removed.txt", &made.join("messages.txt"));
}
