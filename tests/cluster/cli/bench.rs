//! `kq bench`: benchmarks finish, count correctly and print Kafka's output format.

use crate::broker::brokers;
use crate::transcript::{check_without_broker, kq, scratch};
use expect_test::expect;
use serde_json::Value;
use std::process::Command;
use std::time::{Duration, Instant};

fn run(address: &str, line: &str) -> (Option<i32>, String, String) {
    let output = kq("none").env("KQ_BOOTSTRAP_SERVER", address).args(line.split_whitespace()).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[test]
fn produced_records_are_consumed() {
    for broker in brokers() {
        let run = |line: &str| run(&broker.address, line);
        let (code, out, err) = run(
            "bench produce -t bench-count --create-topic --partitions 3 --num-records 5000 --connections 2 -z zstd",
        );
        assert_eq!(code, Some(0), "{err}");
        // The format of the last line of kafka-producer-perf-test.
        let shape: String = out.chars().map(|c| if c.is_ascii_digit() { '9' } else { c }).collect();
        let mut shape = shape.replace("999,999", "9");
        while shape.contains("99") {
            shape = shape.replace("99", "9");
        }
        assert_eq!(
            shape,
            "9 records sent, 9.9 records/sec (9.9 MB/sec), 9.9 ms avg latency, 9.9 ms max latency, 9 ms 9th, 9 ms 9th, \
             9 ms 9th, 9 ms 9.9th.\n",
            "{out}"
        );
        let (code, out, err) = run("bench consume -t bench-count --connections 3 -o json");
        let value: Value = serde_json::from_str(&out).expect("JSON");
        assert_eq!((code, value["data"]["records"].as_i64()), (Some(0), Some(5000)), "{err}");
        let (code, out, err) = run("bench e2e -t bench-count --num-records 20 -o json");
        let value: Value = serde_json::from_str(&out).expect("JSON");
        assert_eq!((code, value["data"]["records"].as_i64()), (Some(0), Some(20)), "{err}");
        let (code, ..) = run("topic delete bench-count -y");
        assert_eq!(code, Some(0));
    }
}

#[test]
fn a_rate_is_kept() {
    for broker in brokers() {
        let (code, out, err) = run(
            &broker.address,
            "bench produce -t bench-rate --create-topic --num-records 200 --throughput 400 --batch-size 1 -o json",
        );
        let value: Value = serde_json::from_str(&out).expect("JSON");
        let seconds = value["data"]["seconds"].as_f64().unwrap_or(0.0);
        assert!(code == Some(0) && (0.45..5.0).contains(&seconds), "{seconds} s: {err}");
        run(&broker.address, "topic delete bench-rate -y");
    }
}

/// Every record reported as sent is stored, for each combination of acks, idempotence and connections.
#[test]
fn every_producer_mode_stores_its_records() {
    for broker in brokers() {
        let run = |line: &str| run(&broker.address, line);
        for (index, flags) in
            ["--acks 0", "--acks 1 --in-flight 64", "--idempotent --warmup-records 100"].iter().enumerate()
        {
            let topic = format!("bench-ways-{index}");
            let (code, out, err) = run(&format!(
                "bench produce -t {topic} --create-topic --partitions 3 --num-records 2001 --records-per-batch 5 \
                 --connections 4 --command-property linger.ms=0 batch.size=9 {flags}"
            ));
            assert!(code == Some(0) && out.starts_with("2001 records sent, "), "{flags}: {out}{err}");
            assert_eq!(out.lines().count(), 1 + usize::from(flags.contains("warmup")), "{out}");
            // Consumers only see flushed records, and only acks=all waits for the flush.
            let end = |line: &str| line.split('\t').nth(2).and_then(|end| end.parse::<u64>().ok()).unwrap_or(0);
            let written = || run(&format!("topic offsets {topic} -o tsv")).1.lines().map(end).sum::<u64>();
            let deadline = Instant::now() + Duration::from_secs(10);
            while written() < 2001 && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(20));
            }
            let (code, out, err) = run(&format!("bench consume -t {topic} --num-records 2001 --verify --hide-header"));
            assert!(code == Some(0) && out.contains(", 2001, "), "{flags}: {out}{err}");
            let again = format!("bench consume -t {topic} --num-records 5000 --repeat --connections 7 -o json");
            let (code, out, err) = run(&again);
            let value: Value = serde_json::from_str(&out).expect("JSON");
            assert!(code == Some(0) && value["data"]["records"].as_u64() >= Some(5000), "{out}{err}");
            run(&format!("topic delete {topic} -y -q"));
        }
        let (code, _, err) = run("bench produce -t bench-missing --num-records 1");
        assert!(code == Some(1) && err.contains("--create-topic"), "{err}");
    }
}

#[test]
fn a_refused_record_is_a_failure() {
    for broker in brokers() {
        let run = |line: &str| run(&broker.address, line);
        run("topic create bench-small -c max.message.bytes=100 --wait -q");
        let (code, _, err) = run("bench produce -t bench-small --num-records 10 --record-size 1000 -q");
        assert_eq!(code, Some(1), "{err}");
        assert!(err.starts_with("error: 10 of 10 records failed: MESSAGE_TOO_LARGE"), "{err}");
        run("topic delete bench-small -y -q");
    }
}

/// A short kqd-only comparison without warm-up reports its measurements and leaves no files behind.
#[test]
fn a_row_of_the_comparison_runs() {
    let dir = scratch("compare");
    std::fs::create_dir_all(&dir).unwrap();
    let dir = dir.display().to_string();
    let short = format!("--rounds 1 --seconds 0.5 --warm-seconds 0 --warm-bytes 0 --data-dir {dir}");
    let svg = format!("{dir}.svg");
    let markdown = format!("{dir}.md");
    let (code, out, err) = run(
        "",
        &format!(
            "bench compare --only kqd --row tiny --row topic-list {short} -o json --svg {svg} --markdown {markdown}"
        ),
    );
    assert_eq!(code, Some(0), "{err}");
    let value: Value = serde_json::from_str(&out).expect("JSON");
    let measured = |row: usize, name: &str| {
        let measures = value["data"]["rows"][row]["measures"].as_array().expect("measures");
        measures.iter().find(|measure| measure["measure"] == name).and_then(|measure| measure["kqd"].as_f64())
    };
    for (row, name) in
        [(0, "requests_per_sec"), (0, "p99_ms"), (0, "cpu_us_per_request"), (0, "memory_peak_mib"), (1, "process_ms")]
    {
        assert!(measured(row, name).is_some_and(|value| value > 0.0), "{name}: {out}");
    }
    assert!(value["data"]["rows"][0]["limit"]["value"].as_f64().is_some_and(|value| value > 0.0), "{out}");
    assert!(std::fs::read_to_string(svg).unwrap().starts_with("<svg "));
    assert!(std::fs::read_to_string(markdown).unwrap().contains("| `kq topic list`, whole process"));
    let (code, out, err) = run("", &format!("bench curves --curve producers --most 1000 {short} -o tsv"));
    assert_eq!((code, out.lines().count()), (Some(0), 2), "{out}{err}");
    assert!(out.contains("\t1000 producer ids\t"), "{out}");
    assert_eq!(std::fs::read_dir(dir).unwrap().count(), 0, "files were left behind");
}

/// The command fails unless a `read_committed` consumer finds the records of all commits, including the warm-up's,
/// and the share consumers receive each offset once.
#[test]
fn the_transaction_and_share_rows_run_alone() {
    let dir = scratch("compare-txn");
    std::fs::create_dir_all(&dir).unwrap();
    let short = format!("--rounds 1 --seconds 0.3 --warm-seconds 0.1 --warm-bytes 0 --data-dir {}", dir.display());
    let (code, out, err) = run("", &format!("bench compare --only kqd --row txn --row share {short} -o json"));
    assert_eq!(code, Some(0), "{err}");
    let value: Value = serde_json::from_str(&out).expect("JSON");
    let transactions = ["commits_per_sec", "p50_ms", "p99_ms", "cpu_us_per_commit"].map(|name| (0, name));
    for (row, name) in transactions.into_iter().chain([(1, "records_per_sec"), (1, "p50_ms")]) {
        let measures = value["data"]["rows"][row]["measures"].as_array().expect("measures");
        let found = measures.iter().find(|measure| measure["measure"] == name);
        assert!(found.and_then(|measure| measure["kqd"].as_f64()).is_some_and(|value| value > 0.0), "{name}: {out}");
    }
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "files were left behind");
}

/// Like `a_row_of_the_comparison_runs`, with three replicating brokers.
#[test]
fn a_row_of_three_brokers_runs() {
    let dir = scratch("compare-three");
    std::fs::create_dir_all(&dir).unwrap();
    let short = format!("--rounds 1 --seconds 0.5 --warm-seconds 0 --warm-bytes 0 --data-dir {}", dir.display());
    let (code, out, err) =
        run("", &format!("bench compare --brokers 3 --only kqd --row tiny --row start {short} -o json"));
    assert_eq!(code, Some(0), "{err}");
    let value: Value = serde_json::from_str(&out).expect("JSON");
    for (row, name) in [(0, "requests_per_sec"), (0, "cpu_us_per_request"), (1, "start_empty_ms")] {
        let measures = value["data"]["rows"][row]["measures"].as_array().expect("measures");
        let found = measures.iter().find(|measure| measure["measure"] == name);
        assert!(found.and_then(|measure| measure["kqd"].as_f64()).is_some_and(|value| value > 0.0), "{name}: {out}");
    }
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "files were left behind");
}

/// Runs a short kqd-only comparison, and returns its rows.
fn compare_briefly(name: &str, flags: &str) -> Vec<Value> {
    let dir = scratch(name);
    std::fs::create_dir_all(&dir).unwrap();
    let short = format!("--rounds 1 --seconds 0.2 --warm-seconds 0 --warm-bytes 0 --data-dir {}", dir.display());
    let (code, out, err) = run("", &format!("bench compare --only kqd {flags} {short} -o json"));
    assert_eq!(code, Some(0), "{err}");
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "files were left behind");
    let value: Value = serde_json::from_str(&out).expect("JSON");
    value["data"]["rows"].as_array().expect("rows").clone()
}

fn kqd_value(row: &Value, name: &str) -> Option<f64> {
    row["measures"].as_array()?.iter().find(|measure| measure["measure"] == name)?["kqd"].as_f64()
}

#[test]
fn the_serial_rows_run_without_kafka() {
    let mut rows = compare_briefly("compare-serial", "--row serial-tiny --row serial-fetch-64k");
    rows.extend(compare_briefly("compare-serial", "--brokers 3 --row serial-16k"));
    assert_eq!(rows.len(), 3);
    for row in &rows {
        for name in ["loop_cpu_us_per_request", "inline_cpu_us_per_request", "thread_overhead_factor"] {
            assert!(kqd_value(row, name).is_some_and(|value| value > 0.0), "{name}: {row}");
        }
        for name in ["state_thread_percent", "busiest_thread_percent"] {
            assert!(kqd_value(row, name).is_some_and(|value| value > 0.0 && value < 100.0), "{name}: {row}");
        }
        assert_eq!(kqd_value(row, "serial_figure_cores"), None, "{row}");
        assert!(row["notes"][0].as_str().is_some_and(|note| note.contains("event loop: kqd")), "{row}");
    }
}

#[test]
fn a_keyed_row_reports_the_cpu_of_the_brokers_and_of_their_event_loops() {
    let rows = compare_briefly("compare-keyed", "--brokers 3 --row keyed-16k-30");
    for name in ["mb_per_sec", "cpu_s_per_gb", "loop_cpu_us_per_request"] {
        assert!(kqd_value(&rows[0], name).is_some_and(|value| value > 0.0), "{name}: {}", rows[0]);
    }
}

#[test]
fn a_full_row_reports_its_share_of_the_volume() {
    let rows = compare_briefly("compare-full", "--row full-16k-30");
    assert!(kqd_value(&rows[0], "share_of_volume_percent").is_some_and(|value| value > 0.0), "{}", rows[0]);
}

#[test]
fn each_broker_can_have_a_directory() {
    let dir = scratch("compare-disks");
    std::fs::create_dir_all(&dir).unwrap();
    let flag = format!(" --broker-dir {}", dir.display());
    let rows = compare_briefly("compare-placed", &format!("--brokers 3 --row start{}", flag.repeat(3)));
    assert!(kqd_value(&rows[0], "start_empty_ms").is_some(), "{}", rows[0]);
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0, "files were left behind");
    let (code, _, err) = run("", &format!("bench compare --only kqd --brokers 3 --row start{flag}"));
    assert_eq!(code, Some(2), "{err}");
}

#[test]
fn a_steady_row_says_how_to_get_its_client() {
    let (code, _, err) = run("", "bench compare --only kqd --row steady-1 --python false");
    assert_eq!(code, Some(1), "{err}");
    assert!(err.contains("pip install confluent-kafka"), "{err}");
}

#[test]
fn kqd_is_compared_with_the_bare_server() {
    let dir = scratch("bare-server");
    std::fs::create_dir_all(&dir).unwrap();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/bench/bare_server.c");
    let program = dir.join("server");
    assert!(Command::new("cc").arg("-o").arg(&program).arg(source).status().unwrap().success());
    let rows = compare_briefly("compare-bare", &format!("--row 1m-4 --bare-server {}", program.display()));
    let [kqd, bare, percent] = ["requests_per_sec", "bare_requests_per_sec", "share_of_bare_percent"]
        .map(|name| kqd_value(&rows[0], name).expect(name));
    assert!(bare > 0.0 && (percent - 100.0 * kqd / bare).abs() < 1e-6, "{}", rows[0]);
}

#[test]
fn a_comparison_reports_missing_prerequisites() {
    check_without_broker(
        "compare-usage",
        "bench compare --row nonsense
         bench compare --brokers 2
         bench compare --brokers 3 --row fetch-1m
         bench compare --rounds 0
         bench compare --seconds 0
         bench compare --kafka-jars nowhere --row tiny
         bench compare --bare-server nowhere
         bench curves --curve tall",
        expect![[r#"
            $ kq bench compare --row nonsense
            ! error: invalid value 'nonsense' for '--row <NAME>'
            !   [possible values: steady-1, steady-100, steady-1000, tail-1, tail-30, tail-300, full-tool-3, full-tool-30, full-16k-1, full-16k-30, full-16k-300, tiny, tiny-synced, 16k-1, 16k-16, 16k-16-lz4, 16k-16-zstd, 16k-16-synced, 1m-4, 1m-4-synced, fetch-64k, fetch-1m, serial-tiny, serial-16k, serial-1m, serial-fetch-64k, serial-fetch-1m, cold-read, open-loop, tls-16k, tls-zstd, tls-fetch, tls-fetch-16k, acls, producer-tool, producer-tool-1000, partitions-5000, partitions-50000, compaction, memory, start, kill, kill-wal, topic-list, mirror-backlog, mirror-lag, mirror-idle, group-join, group-commits, group-load, consumer-tool, txn, share, share-waiting, share-keys, keyed-250k-30, keyed-16k-30, keyed-16k-600, keyed-1k-600, 1m-2, light-200, light-1000, syncs, leader, coordinator, create, idle, tools, tools-cores-8, tools-tls, day, day-backfill, day-bulk, day-compaction, day-scrub, day-retention, day-reassignment, day-restart, day-kill, day-catch-up, day-file-copy, day-busy-restart, day-lagging]
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq bench compare --brokers 2
            ! error: invalid value '2' for '--brokers <N>': expected 1 or 3
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq bench compare --brokers 3 --row fetch-1m
            ! error: there is no row fetch-1m for --brokers 3
            !   hint:  available rows: tiny, 16k-16, 16k-16-synced, serial-16k, keyed-250k-30, keyed-16k-30, keyed-16k-600, keyed-1k-600, 1m-2, open-loop, steady-100, light-200, light-1000, syncs, leader, coordinator, start, create, kill, idle, tools, tools-cores-8, tools-tls
            exit 2
            $ kq bench compare --rounds 0
            ! error: invalid value '0' for '--rounds <N>': 0 is not in 1..=100
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq bench compare --seconds 0
            ! error: invalid value '0' for '--seconds <S>': expected more than 0
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq bench compare --kafka-jars nowhere --row tiny
            ! error: cannot find the Apache Kafka 4.4.0 jars in nowhere
            !   hint:  download them with `tests/run golden`, set --kafka-jars DIR (or KAFKA_JARS), or skip Kafka with --only kqd
            exit 1
            $ kq bench compare --bare-server nowhere
            ! error: invalid value 'nowhere' for '--bare-server <FILE>': No such file or directory (os error 2)
            ! 
            ! For more information, try '--help'.
            exit 2
            $ kq bench curves --curve tall
            ! error: invalid value 'tall' for '--curve <NAME>'
            !   [possible values: partitions, idle-partitions, connections, producers, log]
            ! 
            ! For more information, try '--help'.
            exit 2
        "#]],
    );
}
