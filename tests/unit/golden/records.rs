//! Record batch compatibility in both directions: `records.txt` is written by Apache Kafka, and Kafka reads the batches
//! that kq compresses.

use crate::lines::unhex;
use crate::stale::{golden_java, kafka};
use kq_base::record::producer::Producers;
use kq_base::record::records::recompress;
use kq_base::record::{BatchHeader, Builder, Codec};
use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, Stdio};

/// Maximum decompressed size of a batch in `records.txt`.
const UNPACKED_BYTES_MAX: usize = 1 << 20;

#[test]
fn the_committed_batches_are_what_kafka_writes() {
    let mut java = kafka("GoldenRecords.java");
    let output = java.arg("write").output().expect("java runs");
    let fresh = golden_java(output);
    let kept = include_str!("records.txt");
    assert!(fresh == kept, "tests/unit/golden/records.txt is stale; see GoldenRecords.java for how to regenerate it");
}

#[test]
fn kafka_reads_every_codec_that_we_write() {
    let java = kafka("GoldenRecords.java");
    let mut sent = String::new();
    let mut wanted = String::new();
    for codec in Codec::ALL {
        let mut was = String::new();
        let mut first = false;
        for line in include_str!("records.txt").lines() {
            if let Some(batch) = line.strip_prefix("batch ") {
                let (name, hex) = batch.split_once(' ').expect("a name and bytes");
                let bytes = unhex(hex).expect("bytes in hex");
                was = kq_base::record::check(&bytes)
                    .and_then(|header| header.codec())
                    .expect("a valid batch")
                    .to_string();
                let ours =
                    recompress(&bytes, codec, None, &mut { UNPACKED_BYTES_MAX }).expect("the batch decompresses");
                writeln!(sent, "batch {name}-as-{codec} {}", crate::hex(&ours)).expect("memory");
                writeln!(wanted, "batch {name}-as-{codec}").expect("memory");
                first = true;
            } else if line.starts_with("  ") {
                // The first line of a batch describes its header, including the codec. The other lines are its records.
                let line =
                    if first { line.replacen(&format!(" {was} "), &format!(" {codec} "), 1) } else { line.into() };
                writeln!(wanted, "{line}").expect("memory");
                first = false;
            }
        }
    }
    let read = read_with_kafka(java, sent);
    assert!(wanted.lines().count() > 100, "records.txt has batches");
    for (ours, kafkas) in wanted.lines().zip(read.lines()) {
        assert_eq!(ours, kafkas, "Kafka decoded different content");
    }
    assert_eq!(wanted.lines().count(), read.lines().count());
}

/// kq's snapshots hold several batches per producer. Kafka uses the latest.
#[test]
fn kafka_loads_our_producer_snapshots() {
    let java = kafka("GoldenRecords.java");
    let mut producers = Producers::new();
    for number in 0..7 {
        for (id, count) in [(7, 10), (8, 1)] {
            let mut builder = Builder::new(Codec::None, None);
            (0..count).for_each(|_| builder.push(1_700_000_000_000, None, Some(b"value"), &[]));
            builder.set_producer(id, 3, number * count);
            let header = BatchHeader::peek(&builder.finish()).expect("a batch");
            producers.apply(&header, 100 * i64::from(number) + id, 1_700_000_000_000);
        }
    }
    let read = read_with_kafka(java, format!("snapshot seven {}\n", crate::hex(&producers.encode())));
    assert_eq!(read, "snapshot seven\n  7/3 sequence 60..69 up to 616\n  8/3 sequence 6..6 up to 608\n");
}

/// Decodes `lines` with Kafka's classes and returns their output.
fn read_with_kafka(mut java: Command, lines: String) -> String {
    let mut child = java
        .arg("read")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("java runs");
    let mut stdin = child.stdin.take().expect("a pipe");
    let feeder = std::thread::spawn(move || stdin.write_all(lines.as_bytes()));
    let read = golden_java(child.wait_with_output().expect("java exits"));
    feeder.join().expect("no panic").expect("java reads all input");
    read
}
