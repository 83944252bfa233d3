//! `MemoryDisk`: an in-memory disk for crash testing. It tracks which writes and directory entries are synced, and a
//! power failure keeps, loses, tears or reorders the rest. It can also freeze at the n-th sync or change, fill up, and
//! fail writes and syncs. It is deterministic, because the caller supplies the randomness.

use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};
use super::sync_guard::SyncGuard;
use kq_base::collections::resize_with_zeros;
use kq_base::types::DiskSpace;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// The unit of atomic writes.
const SECTOR_BYTES: usize = 512;
/// Node id of the root directory.
const ROOT: u64 = 0;

/// An in-memory log directory. Clones share the same state.
#[derive(Clone)]
pub struct MemoryDisk {
    state: Arc<Mutex<State>>,
    incarnation: u64,
}

/// An open file of a [`MemoryDisk`].
#[derive(Clone)]
pub struct MemoryFile {
    disk: MemoryDisk,
    node: u64,
}

#[derive(Default)]
struct State {
    nodes: BTreeMap<u64, Node>,
    next_node: u64,
    /// Incremented on every crash, which invalidates older handles.
    incarnation: u64,
    frozen: bool,
    syncs: u64,
    changes: u64,
    reads: u64,
    freeze_at_sync: Option<u64>,
    freeze_at_change: Option<u64>,
    fail_sync: Option<u64>,
    guard: Option<SyncGuard>,
    fail_change: Option<(u64, DiskErrorKind)>,
    capacity_bytes: Option<u64>,
    used_bytes: u64,
    sync_us: u64,
    elapsed_us: u64,
}

enum Node {
    Dir(Directory),
    File(File),
}

#[derive(Default)]
struct Directory {
    names: BTreeMap<String, u64>,
    durable: BTreeMap<String, u64>,
    pending: Vec<NameChange>,
    /// A sync failed, so `names` may have entries that will never be durable.
    sync_failed: bool,
}

enum NameChange {
    Put(String, u64),
    Remove(String),
    Rename(String, String),
}

#[derive(Default)]
struct File {
    content: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<ContentChange>,
    /// A sync failed, so `content` may have data that will never be durable.
    sync_failed: bool,
    /// A position at which reads fail until it is written again.
    bad_sector: Option<u64>,
}

enum ContentChange {
    Write(u64, Vec<u8>),
    SetLen(u64),
}

impl Default for MemoryDisk {
    fn default() -> Self {
        MemoryDisk::new()
    }
}

impl MemoryDisk {
    /// Creates an empty directory.
    pub fn new() -> MemoryDisk {
        let mut state = State { next_node: ROOT + 1, ..State::default() };
        state.nodes.insert(ROOT, Node::Dir(Directory::default()));
        MemoryDisk { state: Arc::new(Mutex::new(state)), incarnation: 0 }
    }

    /// Simulates a process kill: handles become invalid, but unsynced writes survive. Data from a failed sync is lost,
    /// because the kernel marks those pages clean and may evict them. Returns the disk for the next process.
    pub fn kill(&self) -> MemoryDisk {
        let mut state = self.lock();
        for node in state.nodes.values_mut() {
            match node {
                Node::Dir(directory) => directory.evict(),
                Node::File(file) => file.evict(),
            }
        }
        state.revive();
        MemoryDisk { state: self.state.clone(), incarnation: state.incarnation }
    }

    /// Simulates a power failure: `chance` decides which unsynced changes are kept, lost, torn or reordered. Returns
    /// the disk for the next process.
    pub fn power_cut(&self, chance: &mut dyn FnMut() -> u64) -> MemoryDisk {
        let mut state = self.lock();
        for node in state.nodes.values_mut() {
            match node {
                Node::Dir(directory) => directory.power_cut(chance),
                Node::File(file) => file.power_cut(chance),
            }
        }
        state.collect_garbage();
        state.revive();
        MemoryDisk { state: self.state.clone(), incarnation: state.incarnation }
    }

    /// Simulates a power failure that loses all unsynced changes.
    pub fn power_cut_all_lost(&self) -> MemoryDisk {
        self.power_cut(&mut || 0)
    }

    /// Makes the `n`-th sync from now (1 is the next) and all later changes fail without effect, until the next crash.
    pub fn freeze_at_sync(&self, n: u64) {
        let mut state = self.lock();
        state.freeze_at_sync = Some(state.syncs + n);
    }

    /// Makes the `n`-th change from now (1 is the next; syncs count) and all later ones fail without effect, until the
    /// next crash.
    pub fn freeze_at_change(&self, n: u64) {
        let mut state = self.lock();
        state.freeze_at_change = Some(state.changes + n);
    }

    /// Makes the `n`-th sync from now fail. As on Linux, its data never becomes durable, even if later syncs succeed.
    pub fn fail_sync(&self, n: u64) {
        let mut state = self.lock();
        state.fail_sync = Some(state.syncs + n);
    }

    /// Passes syncs through a [`SyncGuard`] until the next crash, as the daemon's disks do.
    pub fn guard_syncs(&self) {
        self.lock().guard = Some(SyncGuard::default());
    }

    /// Makes only the `n`-th change from now fail, without effect.
    pub fn fail_change(&self, n: u64, kind: DiskErrorKind) {
        let mut state = self.lock();
        state.fail_change = Some((state.changes + n, kind));
    }

    /// Limits the total size of all files, or removes the limit for `None`. A write that exceeds it is partially
    /// applied and fails with [`DiskErrorKind::Full`].
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock().capacity_bytes = bytes;
    }

    /// Makes each sync advance [`Disk::elapsed_us`] by `us`.
    pub fn set_sync_us(&self, us: u64) {
        self.lock().sync_us = us;
    }

    /// Whether a freeze has taken effect.
    pub fn is_frozen(&self) -> bool {
        self.lock().frozen
    }

    /// Number of file and directory syncs so far.
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// Number of changes so far, including syncs.
    pub fn changes(&self) -> u64 {
        self.lock().changes
    }

    /// The number of reads of files so far.
    pub fn reads(&self) -> u64 {
        self.lock().reads
    }

    /// The paths and contents of all files, including unsynced changes.
    pub fn image(&self) -> BTreeMap<String, Vec<u8>> {
        let mut image = BTreeMap::new();
        self.lock().collect(ROOT, String::new(), &mut image);
        image
    }

    /// Durably modifies a file, simulating external corruption. Returns false if the file does not exist.
    pub fn tamper(&self, path: &str, change: impl FnOnce(&mut Vec<u8>)) -> bool {
        let mut state = self.lock();
        let node = state.find(path);
        let Some(Node::File(file)) = node.and_then(|node| state.nodes.get_mut(&node)) else { return false };
        change(&mut file.content);
        file.durable = file.content.clone();
        file.pending.clear();
        true
    }

    /// Makes reads of one position of a file fail, as with a bad sector, until that position is written again.
    pub fn make_unreadable(&self, path: &str, position: u64) {
        let mut state = self.lock();
        if let Some(Ok(file)) = state.find(path).map(|node| state.file(node)) {
            file.bad_sector = Some(position);
        }
    }

    /// Durably removes a file, simulating external deletion. Returns false if the file does not exist.
    pub fn take_away(&self, path: &str) -> bool {
        let mut state = self.lock();
        let Ok((directory, name)) = state.parent(path) else { return false };
        directory.durable.remove(name);
        directory.pending.retain(|change| !matches!(change, NameChange::Put(put, _) if put == name));
        directory.names.remove(name).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("the disk mutex is not poisoned")
    }

    /// Locks the state, or fails if this handle predates a crash.
    fn alive(&self) -> DiskResult<MutexGuard<'_, State>> {
        let state = self.lock();
        match state.incarnation == self.incarnation {
            true => Ok(state),
            false => Err(error(DiskErrorKind::Io, "this process is dead")),
        }
    }
}

impl State {
    fn revive(&mut self) {
        self.guard = None;
        self.incarnation += 1;
        self.frozen = false;
        self.freeze_at_sync = None;
        self.freeze_at_change = None;
        self.fail_sync = None;
        self.fail_change = None;
    }

    fn change(&mut self, operation: &str, path: &str) -> DiskResult<()> {
        self.changes += 1;
        self.frozen |= self.freeze_at_change.is_some_and(|n| self.changes >= n);
        if self.frozen {
            return Err(error(DiskErrorKind::Io, &format!("{operation} {path}: the disk is frozen")));
        }
        match self.fail_change {
            Some((n, kind)) if n == self.changes => Err(error(kind, &format!("{operation} {path}: injected failure"))),
            _ => Ok(()),
        }
    }

    /// Counts a sync. Returns `Ok(false)` if it must fail and lose its data.
    fn sync(&mut self, path: &str) -> DiskResult<bool> {
        self.syncs += 1;
        self.elapsed_us += self.sync_us;
        self.frozen |= self.freeze_at_sync.is_some_and(|n| self.syncs >= n);
        self.change("sync", path)?;
        let works = self.fail_sync != Some(self.syncs);
        let Some(guard) = &self.guard else { return Ok(works) };
        guard.check()?;
        Ok(guard
            .run(path, || if works { Ok(()) } else { Err(error(DiskErrorKind::Io, "sync: injected failure")) })
            .is_ok())
    }

    fn find(&self, path: &str) -> Option<u64> {
        let mut node = ROOT;
        for name in path.split('/').filter(|name| !name.is_empty()) {
            let Some(Node::Dir(directory)) = self.nodes.get(&node) else { return None };
            node = *directory.names.get(name)?;
        }
        Some(node)
    }

    fn directory(&mut self, path: &str) -> DiskResult<&mut Directory> {
        let node = self.find(path);
        match node.and_then(|node| self.nodes.get_mut(&node)) {
            Some(Node::Dir(directory)) => Ok(directory),
            _ => Err(error(DiskErrorKind::NotFound, &format!("no directory {path}"))),
        }
    }

    fn parent<'p>(&mut self, path: &'p str) -> DiskResult<(&mut Directory, &'p str)> {
        let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
        Ok((self.directory(directory)?, name))
    }

    fn file(&mut self, node: u64) -> DiskResult<&mut File> {
        match self.nodes.get_mut(&node) {
            Some(Node::File(file)) => Ok(file),
            _ => Err(error(DiskErrorKind::NotFound, "no such file")),
        }
    }

    fn add(&mut self, path: &str, node: Node) -> DiskResult<u64> {
        let id = self.next_node;
        let (directory, name) = self.parent(path)?;
        directory.names.insert(name.to_owned(), id);
        directory.pending.push(NameChange::Put(name.to_owned(), id));
        self.nodes.insert(id, node);
        self.next_node += 1;
        Ok(id)
    }

    fn collect(&self, node: u64, path: String, image: &mut BTreeMap<String, Vec<u8>>) {
        match self.nodes.get(&node) {
            Some(Node::File(file)) => {
                image.insert(path, file.content.clone());
            }
            Some(Node::Dir(directory)) => {
                for (name, child) in &directory.names {
                    let path = if path.is_empty() { name.clone() } else { format!("{path}/{name}") };
                    self.collect(*child, path, image);
                }
            }
            None => {}
        }
    }

    fn size_of(&self, node: u64) -> u64 {
        match self.nodes.get(&node) {
            Some(Node::File(file)) => file.content.len() as u64,
            Some(Node::Dir(directory)) => directory.names.values().map(|child| self.size_of(*child)).sum(),
            None => 0,
        }
    }

    fn collect_garbage(&mut self) {
        let mut reached = vec![ROOT];
        let mut i = 0;
        while i < reached.len() {
            if let Some(Node::Dir(directory)) = self.nodes.get(&reached[i]) {
                reached.extend(directory.names.values().copied());
            }
            i += 1;
        }
        reached.sort_unstable();
        self.nodes.retain(|node, _| reached.binary_search(node).is_ok());
        self.used_bytes = self.size_of(ROOT);
    }
}

fn write_into(content: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    if at == content.len() {
        return content.extend_from_slice(bytes);
    }
    if content.len() < at + bytes.len() {
        resize_with_zeros(content, at + bytes.len());
    }
    content[at..at + bytes.len()].copy_from_slice(bytes);
}

fn error(kind: DiskErrorKind, message: &str) -> DiskError {
    DiskError { kind, what: message.to_owned() }
}

impl Directory {
    fn evict(&mut self) {
        if std::mem::take(&mut self.sync_failed) {
            self.names = self.durable.clone();
            for change in &self.pending {
                change.apply(&mut self.names);
            }
        }
    }

    fn power_cut(&mut self, chance: &mut dyn FnMut() -> u64) {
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
    fn apply(&self, names: &mut BTreeMap<String, u64>) {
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
    fn evict(&mut self) {
        if std::mem::take(&mut self.sync_failed) {
            self.content = self.durable.clone();
            for change in &self.pending {
                change.apply(&mut self.content);
            }
        }
    }

    fn power_cut(&mut self, chance: &mut dyn FnMut() -> u64) {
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
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            ContentChange::Write(at, bytes) => write_into(content, *at as usize, bytes),
            ContentChange::SetLen(len) => resize_with_zeros(content, *len as usize),
        }
    }
}

impl Disk for MemoryDisk {
    type File = MemoryFile;

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        let mut state = self.alive()?;
        if state.find(path).is_none() {
            state.change("create directory", path)?;
            state.add(path, Node::Dir(Directory::default()))?;
        }
        Ok(())
    }

    fn list(&self, path: &str) -> DiskResult<Vec<String>> {
        Ok(self.alive()?.directory(path)?.names.keys().cloned().collect())
    }

    fn open(&self, path: &str) -> DiskResult<MemoryFile> {
        let mut state = self.alive()?;
        let Some(node) = state.find(path) else {
            return Err(error(DiskErrorKind::NotFound, &format!("no file {path}")));
        };
        state.file(node)?;
        Ok(MemoryFile { disk: self.clone(), node })
    }

    fn create(&self, path: &str) -> DiskResult<MemoryFile> {
        let mut state = self.alive()?;
        state.change("create", path)?;
        let node = match state.find(path) {
            Some(node) => {
                let file = state.file(node)?;
                let freed = file.content.len() as u64;
                file.content.clear();
                file.bad_sector = None;
                file.pending.push(ContentChange::SetLen(0));
                state.used_bytes = state.used_bytes.saturating_sub(freed);
                node
            }
            None => state.add(path, Node::File(File::default()))?,
        };
        Ok(MemoryFile { disk: self.clone(), node })
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        let mut state = self.alive()?;
        state.change("rename", from)?;
        let (directory, target) = to.rsplit_once('/').unwrap_or(("", to));
        assert_eq!(from.rsplit_once('/').map_or("", |(f, _)| f), directory, "renames must stay within one directory");
        let target_node = state.find(to);
        if target_node.is_some_and(|node| matches!(state.nodes.get(&node), Some(Node::Dir(_)))) {
            return Err(error(DiskErrorKind::Exists, &format!("rename {from}: directory {to} already exists")));
        }
        let replaced = target_node.map_or(0, |node| state.size_of(node));
        let (directory, source) = state.parent(from)?;
        let Some(node) = directory.names.remove(source) else {
            return Err(error(DiskErrorKind::NotFound, &format!("rename {from}: no such file or directory")));
        };
        directory.names.insert(target.to_owned(), node);
        directory.pending.push(NameChange::Rename(source.to_owned(), target.to_owned()));
        state.used_bytes = state.used_bytes.saturating_sub(replaced);
        Ok(())
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        let mut state = self.alive()?;
        state.change("remove", path)?;
        let freed = state.find(path).map_or(0, |node| state.size_of(node));
        let (directory, name) = state.parent(path)?;
        if directory.names.remove(name).is_none() {
            return Err(error(DiskErrorKind::NotFound, &format!("remove {path}: no such file")));
        }
        directory.pending.push(NameChange::Remove(name.to_owned()));
        state.used_bytes = state.used_bytes.saturating_sub(freed);
        Ok(())
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        self.remove(path)
    }

    fn try_link(&self, from: &str, to: &str) -> bool {
        let link = || {
            let mut state = self.alive().ok()?;
            state.change("link", from).ok()?;
            let node = state.find(from)?;
            let (directory, name) = state.parent(to).ok()?;
            directory.names.insert(name.to_owned(), node);
            directory.pending.push(NameChange::Put(name.to_owned(), node));
            // Each name counts, because removing one subtracts the file's size.
            state.used_bytes += state.size_of(node);
            Some(())
        };
        link().is_some()
    }

    fn space(&self) -> DiskResult<Option<DiskSpace>> {
        let state = self.lock();
        let space =
            |total_bytes: u64| DiskSpace { total_bytes, usable_bytes: total_bytes.saturating_sub(state.used_bytes) };
        Ok(state.capacity_bytes.map(space))
    }

    fn elapsed_us(&self) -> u64 {
        self.lock().elapsed_us
    }

    fn sync_dir(&self, path: &str) -> DiskResult<()> {
        let mut state = self.alive()?;
        let works = state.sync(path)?;
        let directory = state.directory(path)?;
        for change in std::mem::take(&mut directory.pending) {
            if works {
                change.apply(&mut directory.durable);
            }
        }
        directory.sync_failed |= !works;
        if works { Ok(()) } else { Err(error(DiskErrorKind::Io, &format!("sync {path}: injected failure"))) }
    }
}

impl DiskFile for MemoryFile {
    fn len(&self) -> DiskResult<u64> {
        Ok(self.disk.alive()?.file(self.node)?.content.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> DiskResult<usize> {
        let mut state = self.disk.alive()?;
        state.reads += 1;
        let File { content, bad_sector, .. } = state.file(self.node)?;
        let rest = content.get(position as usize..).unwrap_or(&[]);
        let n = rest.len().min(buffer.len());
        if bad_sector.is_some_and(|bad| (position..position + n as u64).contains(&bad)) {
            return Err(error(DiskErrorKind::Damaged, "read: bad sector"));
        }
        buffer[..n].copy_from_slice(&rest[..n]);
        Ok(n)
    }

    fn write_at(&self, parts: &[&[u8]], position: u64) -> DiskResult<()> {
        let mut state = self.disk.alive()?;
        state.change("write", "a file")?;
        let mut bytes = parts.concat();
        let wanted = bytes.len();
        let length = state.file(self.node)?.content.len() as u64;
        if let Some(capacity) = state.capacity_bytes {
            let free_bytes = (length + capacity.saturating_sub(state.used_bytes)).saturating_sub(position);
            bytes.truncate(free_bytes.try_into().unwrap_or(usize::MAX));
        }
        let is_complete = bytes.len() == wanted;
        state.used_bytes += (position + bytes.len() as u64).saturating_sub(length);
        let file = state.file(self.node)?;
        file.bad_sector.take_if(|bad| (position..position + bytes.len() as u64).contains(bad));
        if !bytes.is_empty() {
            write_into(&mut file.content, position as usize, &bytes);
            file.pending.push(ContentChange::Write(position, bytes));
        }
        if is_complete { Ok(()) } else { Err(error(DiskErrorKind::Full, "write: no space left")) }
    }

    fn set_len(&self, bytes: u64) -> DiskResult<()> {
        let mut state = self.disk.alive()?;
        state.change("set the length of", "a file")?;
        let file = state.file(self.node)?;
        let before = file.content.len() as u64;
        resize_with_zeros(&mut file.content, bytes as usize);
        file.bad_sector.take_if(|bad| *bad >= bytes);
        file.pending.push(ContentChange::SetLen(bytes));
        state.used_bytes = (state.used_bytes + bytes).saturating_sub(before);
        Ok(())
    }

    fn sync(&self) -> DiskResult<()> {
        let mut state = self.disk.alive()?;
        let works = state.sync("a file")?;
        let file = state.file(self.node)?;
        for change in std::mem::take(&mut file.pending) {
            if works {
                change.apply(&mut file.durable);
            }
        }
        file.sync_failed |= !works;
        if works { Ok(()) } else { Err(error(DiskErrorKind::Io, "sync: injected failure")) }
    }
}
