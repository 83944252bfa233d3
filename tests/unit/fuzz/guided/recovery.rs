//! Segment recovery. After a crash, the log is a prefix of its files that consists of valid batches, keeps all leading
//! batches that are intact, and accepts appends.
//!
//! The input is a byte of options, and one part for each of [`FILES`]. An empty part means that the file is missing.

use super::batches::seal;
use super::split;
use kq_base::event::LogName;
use kq_base::record::batch::{self, batches};
use kq_base::record::crc::crc32c;
use kq_base::record::{Builder, Codec};
use kq_base::types::{Offset, Uuid};
use kq_log::memory::MemoryDisk;
use kq_log::{AppendBatch, Disk, DiskFile, Log, LogConfig, Opening};
use std::sync::Arc;

const FILES: [&str; 8] = [
    "00000000000000000000.log",
    "00000000000000000008.log",
    "00000000000000000008.index",
    "00000000000000000008.timeindex",
    "00000000000000000008.snapshot",
    "00000000000000000000.txnindex",
    "txnindex-checkpoint",
    "leader-epoch-checkpoint",
];
/// Repair the checksums, so that mutations get past them.
const REPAIR: u8 = 0x80;
/// The shutdown was clean, and the lowest six bits are the recovery point.
const CLEAN: u8 = 0x40;

pub fn check(input: &[u8]) -> bool {
    let Some((&options, files)) = input.split_first() else { return false };
    let name = LogName { topic: "t".to_owned(), topic_id: Uuid([1; 16]), partition: 0 };
    let disk = MemoryDisk::new();
    disk.create_dir(&name.dir_name()).expect("a working disk");
    let mut segments = Vec::new();
    for (file_name, part) in FILES.into_iter().zip(split(files)) {
        if part.is_empty() && file_name != FILES[0] {
            continue;
        }
        let bytes = if options & REPAIR != 0 { repair(file_name, part) } else { part.to_vec() };
        let file = disk.create(&format!("{}/{file_name}", name.dir_name())).expect("a working disk");
        file.write_at(&[&bytes[..]], 0).expect("a working disk");
        if file_name.ends_with(".log") {
            segments.push(bytes);
        }
    }
    let config = Arc::new(LogConfig { index_interval_bytes: 100, ..LogConfig::default() });
    if options & CLEAN != 0 {
        // Checksums are not verified after a clean shutdown, so corruption may remain or cause an error.
        let opening = Opening { clean: true, recovery_point: Offset::from(options & 0x3f), log_start: 0 };
        return Log::open(disk, &name, config, opening, 0).is_ok_and(|(mut log, _)| log.segments.read_all().is_ok());
    }
    let (mut log, _) = Log::open(disk, &name, config, Opening::default(), 0).expect("corruption is not an error");
    let content = log.segments.read_all().expect("a recovered log is readable");
    assert!(segments.concat().starts_with(&content), "the log is not a prefix of its files");
    assert!(content.len() >= intact_bytes(&segments[0]), "an intact batch was dropped");
    let mut rest = batches(&content);
    let mut end = 0;
    for found in rest.by_ref() {
        let header = found.and_then(|(_, bytes)| batch::check(bytes)).expect("a recovered batch is valid");
        assert!(header.base_offset >= end, "the offsets do not ascend");
        end = header.next_offset();
    }
    assert_eq!((rest.position(), log.end()), (content.len(), end));
    check_append(&mut log, &content);
    !content.is_empty()
}

fn repair(file_name: &str, part: &[u8]) -> Vec<u8> {
    let mut bytes = part.to_vec();
    if file_name.ends_with(".log") {
        let mut position = 0;
        for (header, _) in batches(part).flatten() {
            seal(&mut bytes[position..position + header.size()]);
            position += header.size();
        }
    } else if (file_name.ends_with(".snapshot") || file_name == "txnindex-checkpoint") && part.len() >= 6 {
        bytes[2..6].copy_from_slice(&crc32c(&part[6..]).to_be_bytes());
    }
    bytes
}

/// The size of the first segment's leading batches that are valid and have consecutive offsets.
fn intact_bytes(segment: &[u8]) -> usize {
    let mut size = 0;
    let mut end = 0;
    for (header, bytes) in batches(segment).flatten() {
        if batch::check(bytes).is_err() || header.base_offset != end || header.last_offset() > Offset::from(i32::MAX) {
            break;
        }
        size += bytes.len();
        end = header.next_offset();
    }
    size
}

fn check_append(log: &mut Log<MemoryDisk>, content: &[u8]) {
    let base_offset = log.end();
    let epoch = i32::MAX;
    let mut builder = Builder::new(Codec::None, None);
    builder.push(0, None, None, &[]);
    let mut bytes = builder.finish();
    batch::patch(&mut bytes, base_offset, epoch);
    log.append(0, &[AppendBatch { base_offset, epoch, bytes: &bytes }]).expect("a recovered log accepts appends");
    assert_eq!(log.segments.read_all().expect("a readable log"), [content, &bytes[..]].concat());
}
