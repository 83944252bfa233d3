//! What a sync, a kill and a power failure do to the unsynced changes of a file or directory.

use super::{ContentChange, Directory, File, NameChange, SECTOR_BYTES, write_into};
use crate::collections::resize_with_zeros;
use std::collections::BTreeMap;

impl Directory {
    pub(super) fn evict(&mut self) {
        if std::mem::take(&mut self.sync_failed) {
            self.names = self.durable.clone();
            for change in &self.pending {
                change.apply(&mut self.names);
            }
        }
    }

    pub(super) fn power_cut(&mut self, chance: &mut dyn FnMut() -> u64) {
        let pending = std::mem::take(&mut self.pending);
        // Journaling file systems keep a prefix of the changes, but that is not guaranteed in general.
        let journal = chance().is_multiple_of(2);
        let kept = chance() % (pending.len() as u64 + 1);
        for (i, change) in pending.into_iter().enumerate() {
            if if journal { (i as u64) < kept } else { !chance().is_multiple_of(2) } {
                change.apply(&mut self.durable);
            }
        }
        self.names = self.durable.clone();
    }
}

impl NameChange {
    pub(super) fn apply(&self, names: &mut BTreeMap<String, u64>) {
        match self {
            NameChange::Put(name, node) => {
                names.insert(name.clone(), *node);
            }
            NameChange::Remove(name) => {
                names.remove(name);
            }
            NameChange::Rename(from, to) => {
                if let Some(node) = names.remove(from) {
                    names.insert(to.clone(), node);
                }
            }
        }
    }
}

impl File {
    pub(super) fn evict(&mut self) {
        if std::mem::take(&mut self.sync_failed) {
            self.content = self.durable.clone();
            for change in &self.pending {
                change.apply(&mut self.content);
            }
        }
    }

    pub(super) fn power_cut(&mut self, chance: &mut dyn FnMut() -> u64) {
        for change in std::mem::take(&mut self.pending) {
            match (chance() % 6, change) {
                (0 | 1, ContentChange::Write(at, bytes)) => {
                    // The write is lost, but the file may already have grown, filled with zeros or garbage.
                    let filler = match chance() % 4 {
                        1 => 0,
                        2 => chance() as u8,
                        _ => continue,
                    };
                    let end = at as usize + bytes.len();
                    if self.durable.len() < end {
                        self.durable.resize(end, filler);
                    }
                }
                (2 | 3, ContentChange::Write(at, bytes)) => self.tear(at as usize, &bytes, chance),
                (4 | 5, change) => change.apply(&mut self.durable),
                (_, ContentChange::SetLen(_)) => {}
                (_, change) => change.apply(&mut self.durable),
            }
        }
        self.content = self.durable.clone();
    }

    /// Persists a random subset of a write's sectors.
    fn tear(&mut self, at: usize, bytes: &[u8], chance: &mut dyn FnMut() -> u64) {
        let mut from = 0;
        while from < bytes.len() {
            let to = (from + SECTOR_BYTES - (at + from) % SECTOR_BYTES).min(bytes.len());
            if !chance().is_multiple_of(2) {
                write_into(&mut self.durable, at + from, &bytes[from..to]);
            }
            from = to;
        }
    }
}

impl ContentChange {
    pub(super) fn apply(&self, content: &mut Vec<u8>) {
        match self {
            ContentChange::Write(at, bytes) => write_into(content, *at as usize, bytes),
            ContentChange::SetLen(len) => resize_with_zeros(content, *len as usize),
        }
    }
}
