//! The production `StorageManager` on an in-memory disk. Jobs run as soon as they are created.

use kq_base::event::Tombstones;
use kq_base::types::{LogId, META_LOG, Millis};
use kq_base::wire::Chunk;
use kq_config::BrokerSettings;
use kq_log::DiskFile;
use kq_log::memory::MemoryDisk;
use kq_step::{Effect, Input};
use kq_storage::{LogDir, Pass, StorageManager};
use std::collections::{BTreeMap, VecDeque};

#[derive(Default)]
pub struct Disk {
    disk: MemoryDisk,
    manager: Option<StorageManager<MemoryDisk>>,
    /// Appends to partitions fail for lack of space. The metadata log has its space reserved, as in the daemon.
    pub is_full: bool,
    /// The tombstone policy of the last compaction request.
    pub tombstones: Option<Tombstones>,
    /// The logs that have been opened, by directory name.
    pub logs: BTreeMap<String, LogId>,
    completions: VecDeque<Input<'static>>,
}

impl Disk {
    pub fn open(&mut self, settings: &BrokerSettings) {
        let dir = LogDir::load("/data".into(), self.disk.clone(), None).expect("a working disk");
        self.manager = Some(StorageManager::new(vec![dir], Vec::new(), Vec::new(), settings));
    }

    pub fn next_completion(&mut self) -> Option<Input<'static>> {
        self.completions.pop_front()
    }

    /// Loses everything that was not synced.
    pub fn crash(&mut self) {
        self.manager = None;
        self.completions.clear();
        self.disk = self.disk.power_cut_all_lost();
    }

    pub fn close(&mut self) {
        self.completions.clear();
        self.manager.take().expect("a running node").close().expect("a clean shutdown");
    }

    pub fn has_value(&self, value: &str) -> bool {
        self.disk.image().into_iter().any(|(_, bytes)| bytes.windows(value.len()).any(|part| part == value.as_bytes()))
    }

    pub fn has_set_aside(&self, value: &str) -> bool {
        let mut strays = self.disk.image().into_iter().filter(|(path, _)| path.contains("-stray/"));
        strays.any(|(_, bytes)| bytes.windows(value.len()).any(|part| part == value.as_bytes()))
    }

    pub fn bytes_of(&mut self, chunks: &[Chunk]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for chunk in chunks {
            match chunk {
                Chunk::Bytes(more) => bytes.extend_from_slice(more),
                Chunk::Range(range) => {
                    let file = self.manager.as_mut().expect("a running node").file_of(range).expect("a segment");
                    let start = bytes.len();
                    bytes.resize(start + range.len as usize, 0);
                    assert_eq!(file.read_at(&mut bytes[start..], range.position), Ok(range.len as usize));
                }
            }
        }
        bytes
    }

    /// Carries out a storage effect, and returns any other.
    pub fn perform<'a>(&mut self, now: Millis, effect: Effect<'a>) -> Option<Effect<'a>> {
        match effect {
            Effect::Append { log, .. } if self.is_full && log != META_LOG => self.disk.set_capacity(Some(0)),
            Effect::Retain { log, tombstones, .. } if log != META_LOG => self.tombstones = Some(tombstones),
            Effect::Open { log, ref name, .. } => {
                self.logs.insert(name.dir_name(), log);
            }
            _ => {}
        }
        let manager = self.manager.as_mut().expect("a running node");
        let mut pass = Pass::default();
        manager.set_record_clock(now);
        let other = manager.submit(now, effect, &mut pass);
        manager.end_pass(now, &mut pass);
        self.disk.set_capacity(None);
        while !manager.output().jobs.is_empty() {
            let job = manager.output().jobs.remove(0);
            manager.complete(now, job.run());
        }
        manager.drop_loaded();
        manager.output().log_events.clear();
        self.completions.extend(manager.output().inputs.drain(..));
        other
    }
}
