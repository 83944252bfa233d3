//! What an operator does to the files of a stopped broker.

use crate::world::host::Host;
use kq_base::types::Offset;
use kq_log::memory::MemoryDisk;
use kq_log::{Disk, DiskFile, DiskResult};
use std::collections::BTreeMap;

pub const PARTITION_DIR: &str = "topic-0-0";

/// The contents of files, by path.
pub type Files = BTreeMap<String, Vec<u8>>;

/// The disk that holds the partition.
pub fn partition_disk(host: &Host) -> &MemoryDisk {
    host.disks.iter().find(|disk| disk.is_dir(PARTITION_DIR)).unwrap_or(&host.disks[0])
}

/// The offset in the name of a segment, an index or a snapshot.
pub fn offset_of(name: &str) -> Option<Offset> {
    name.split_once('.')?.0.parse().ok()
}

/// The base offsets of the partition's segments, ascending.
pub fn segments(host: &Host) -> Vec<Offset> {
    let names = partition_disk(host).list(PARTITION_DIR).unwrap_or_default();
    names.iter().filter(|name| name.ends_with(".log")).filter_map(|name| offset_of(name)).collect()
}

/// Deletes the partition's files with the chosen names.
pub fn delete(host: &Host, is_chosen: impl Fn(&str) -> bool) {
    let disk = partition_disk(host);
    for name in disk.list(PARTITION_DIR).unwrap_or_default().iter().filter(|name| is_chosen(name)) {
        disk.take_away(&format!("{PARTITION_DIR}/{name}"));
    }
}

/// Replaces everything whose path begins with `prefix`, and returns the files that were there.
pub fn exchange(disk: &MemoryDisk, prefix: &str, files: &Files) -> Files {
    let mut former = disk.image();
    former.retain(|path, _| path.starts_with(prefix));
    replace(disk, prefix, files).expect("the disk works");
    former
}

fn replace(disk: &MemoryDisk, prefix: &str, files: &Files) -> DiskResult<()> {
    for name in disk.list("")?.iter().filter(|name| name.starts_with(prefix)) {
        if disk.is_dir(name) { disk.remove_dir(name)? } else { disk.remove(name)? }
    }
    for (path, bytes) in files {
        let dir = path.split_once('/').map_or("", |(dir, _)| dir);
        if !dir.is_empty() && !disk.is_dir(dir) {
            disk.create_dir(dir)?;
        }
        let file = disk.create(path)?;
        file.write_at(&[bytes], 0)?;
        file.sync()?;
        disk.sync_dir(dir)?;
    }
    disk.sync_dir("")
}
