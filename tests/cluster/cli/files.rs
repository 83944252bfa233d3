//! Input files as users save them: byte order marks, other separators and line ends, config providers, odd values.

use crate::broker::kqd;
use crate::transcript::{check_kqd, kq, scratch};
use expect_test::expect;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

/// Writes a file for one test and returns its path.
fn file(name: &str, content: impl AsRef<[u8]>) -> String {
    let dir = scratch("files");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join(name), content).unwrap();
    dir.join(name).display().to_string()
}

/// A `kq` command for the shared broker, with `line` split into arguments.
fn command(line: &str) -> Command {
    let mut command = kq("none");
    command.env("KQ_BOOTSTRAP_SERVER", &kqd().address).args(line.split_whitespace());
    command
}

#[track_caller]
fn stdout(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).unwrap()
}

fn produce(topic: &str, flags: &str, input: impl AsRef<[u8]>) {
    let input = File::open(file(&format!("{topic}.input"), input)).unwrap();
    stdout(&mut command(&format!("topic create {topic} -p 2 --wait --if-not-exists")));
    stdout(command(&format!("console-producer -t {topic} {flags}")).stdin(input));
}

fn consume(topic: &str, format: &str) -> String {
    stdout(command(&format!("console-consumer -t {topic} -o start:end")).args(["-f", format]))
}

#[test]
fn client_properties_name_the_broker_in_every_form() {
    let address = &kqd().address;
    let port = address.rsplit(':').next().unwrap();
    for (name, text) in [
        ("space", format!("bootstrap.servers {address}\n")),
        ("bom", format!("\u{feff}bootstrap.servers={address}\r\n")),
        ("continued", format!("! comment\rbootstrap.servers : PLAINTEXT://\\\r   {address} \r")),
    ] {
        let listed = stdout(kq("none").args(["broker", "list", "--command-config", &file(name, text)]));
        assert!(listed.contains(port), "{name}: {listed}");
    }
}

#[test]
fn the_env_provider_supplies_the_group() {
    produce("files-env", "-p 0", "one\n");
    let config = file(
        "env.properties",
        "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
         group.id=${env:GRP}\nauto.offset.reset=earliest\n",
    );
    let mut consumer = command("console-consumer -t files-env --max-messages 1 --consumer.config");
    assert_eq!(stdout(consumer.arg(config).env("GRP", "billing")), "one\n");
    assert!(stdout(&mut command("group describe billing --offsets")).contains("files-env"));
}

#[test]
fn reader_properties_may_use_colons() {
    let config = file("reader.properties", "parse.key: true\nkey.separator: |\n");
    produce("files-reader", &format!("--reader-config {config}"), "k|v\n");
    assert_eq!(consume("files-reader", "%k=%v"), "k=v");
}

#[test]
fn the_first_row_of_offsets_counts_after_a_byte_order_mark() {
    produce("files-seek", "-p 0", "x\n".repeat(9));
    produce("files-seek", "-p 1", "x\n".repeat(9));
    let offsets = file("offsets.csv", "\u{feff}files-g,files-seek,0,5\r\nfiles-g,files-seek,1,7\r\n");
    stdout(&mut command(&format!("group seek files-g --to file:{offsets} -y")));
    let exported = stdout(&mut command("group seek files-g --to current --export -"));
    assert_eq!(exported, "files-seek,0,5\nfiles-seek,1,7\n");
}

#[test]
fn a_quote_inside_a_csv_field_is_text() {
    produce("files-csv", "--input csv -p 0", "value\n5\" disk\ntwo\nthree\n");
    assert_eq!(consume("files-csv", "%v;"), "5\" disk;two;three;");
}

#[test]
fn a_csv_file_without_values_needs_the_flag_for_tombstones() {
    produce("files-keys", "--input csv", "key,value\na,b\n");
    let path = file("keys.csv", "key\na\n");
    for (flag, code, values) in [("", 3, "1;"), ("-Z", 0, "1;-1;")] {
        let output =
            command(&format!("console-producer -t files-keys --input csv --file {path} {flag}")).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_eq!(consume("files-keys", "%V;"), values);
    }
}

#[test]
fn json_numbers_stay_as_written_and_typed_fields_are_used() {
    let value = r#"{"id":123456789012345678901234,"amount":12345678901234567.89,"price":1.10}"#;
    produce("files-numbers", "--input json", format!("{{\"value\":{value}}}\n"));
    assert_eq!(consume("files-numbers", "%v"), value);
    let typed = r#"{"key":"a","value":"x","partition":"1","timestamp":"1700000000000"}
                   {"key":"b","value":"y","partition":1.0,"timestamp":"2023-11-14T22:13:20Z"}"#;
    // The default retention would delete records of that age.
    stdout(&mut command("topic create files-typed -p 2 -c retention.ms=-1 --wait"));
    produce("files-typed", "--input json", typed);
    assert_eq!(consume("files-typed", "%k %p %T;"), "a 1 1700000000000;b 1 1700000000000;");
}

#[test]
fn oversized_inputs_are_refused_with_a_short_error() {
    stdout(&mut command("topic create files-huge --wait"));
    let path = file("huge", "");
    let mut huge = File::options().append(true).open(&path).unwrap();
    huge.write_all(b"{\"value\":\"").unwrap();
    (0..100).for_each(|_| huge.write_all(&[b'x'; 1 << 20]).unwrap());
    for (line, limit) in [
        ("console-producer -t files-huge --input json".to_owned(), "64 MiB"),
        ("console-producer -t files-huge --input csv".to_owned(), "64 MiB"),
        (format!("group seek files-huge --to file:{path}"), "64 "),
        (format!("topic move --plan {path}"), "64 MiB"),
        (format!("broker list --command-config {path}"), "4 MiB"),
        (format!("cluster status --topology {path}"), "4 MiB"),
    ] {
        let output = command(&line).stdin(File::open(&path).unwrap()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(matches!(output.status.code(), Some(1 | 2)), "{line}: {}", output.status);
        assert!(error.contains(limit) && error.len() < 1_000, "{line}: {error:.1000}");
    }
    std::fs::remove_file(path).unwrap();
}

#[test]
fn a_group_name_cannot_forge_a_line() {
    produce("files-forged", "-p 0", "x\ny\n");
    let group = "g\x1b[2J\nerror: forged";
    stdout(command("group seek --to earliest --topic files-forged -y").arg(group));
    for format in ["table", "yaml", "tsv", "json"] {
        let output = command(&format!("group lag --max-lag 1 -o {format}")).arg(group).output().unwrap();
        assert_eq!(output.status.code(), Some(10));
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains("forged") && !text.contains('\x1b') && !text.contains("\nerror: forged"), "{text}");
    }
}

#[test]
fn the_scripts_escape_control_characters_in_a_pipe_too() {
    produce("files-scripts", "-p 0", "x\x1b[2J\ty\n");
    let name = "s\x1b[2J\t\r\nError: forged";
    let shown = r"s\u{1b}[2J\t\r\nError: forged";
    stdout(command("group seek --to earliest --topic files-scripts -y").arg(name));
    let script = |line: &str, last: &[&str]| {
        let (program, flags) = line.split_once(' ').unwrap();
        let mut command = kq("none");
        command.arg0(program).args(["--bootstrap-server", &kqd().address]).args(flags.split(' ')).args(last);
        stdout(&mut command)
    };
    for (line, last) in [
        ("kafka-consumer-groups.sh --list", &[][..]),
        ("kafka-consumer-groups.sh --list --state", &[][..]),
        ("kafka-consumer-groups.sh --describe --group", &[name][..]),
        ("kafka-consumer-groups.sh --describe --state --group", &[name][..]),
        ("kafka-consumer-groups.sh --reset-offsets --all-topics --to-latest --dry-run --group", &[name][..]),
        ("kafka-configs.sh --describe --entity-type groups --entity-name", &[name][..]),
        ("kafka-consumer-groups.sh --delete --group", &[name][..]),
        // The group no longer exists, so this prints an error.
        ("kafka-consumer-groups.sh --describe --group", &[name][..]),
    ] {
        let text = script(line, last);
        assert!(text.contains(shown) && !text.contains(|c: char| c.is_control() && c != '\n'), "{line}: {text:?}");
    }
    let record =
        script("kafka-console-consumer.sh --topic files-scripts --partition 0 --offset 0 --max-messages 1", &[]);
    assert_eq!(record, "x\x1b[2J\ty\n");
}

#[test]
fn impossible_dates_and_settings_without_effect_are_reported() {
    check_kqd(
        "~ topic create files-dates --wait
         topic trim files-dates --to @2025-02-31 -y
         config set cluster log.cleaner.io.buffer.size=524288 --dry-run",
        expect![[r#"
            $ kq topic trim files-dates --to @2025-02-31 -y
            ! error: --to: `2025-02-31` is not a valid time since 1970: use milliseconds, -1h, 2026-11-23 or 2026-11-23T01:02:03Z
            exit 2
            $ kq config set cluster log.cleaner.io.buffer.size=524288 --dry-run
            NAME                        BEFORE  AFTER   RESULT
            log.cleaner.io.buffer.size  -       524288  valid
            ! Plan for the cluster at BROKER
            ! warning: log.cleaner.io.buffer.size has no effect: kq sizes the compaction buffers for each log
            exit 0
        "#]],
    );
}
