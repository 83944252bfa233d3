//! The flusher's side of the write-ahead log: it writes entries, and decides when to grow and when to checkpoint.

use super::Limits;
use super::background::{NewFile, Step, Urgency};
use super::bypass::{BackgroundWaits, Bypass, Gauges, Round};
use super::format::{
    Control, append_bytes, begin_aligned, encode_entry, entry_bytes, put_append, put_cancel, unused_block,
};
use super::replay::remove_files;
use kq_base::simulation::Flaw;
use kq_log::checkpoint::add_write_ahead_marker;
use kq_log::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, NO_ENTRY, TailAppend, UnsyncedTail};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The payload at which a round starts another entry, which bounds the buffers.
const ENTRY_BYTES_MAX: usize = 2 << 20;

/// What `StorageManager` asks of the write-ahead log, besides appends.
pub(crate) enum Request<F> {
    /// Use a new file.
    Add { file: F, bytes: u64 },
    /// There is no space for another file.
    StopGrowing,
    /// Start a checkpoint of all entries, however few.
    Checkpoint,
    /// The segments have everything in the entries below this number.
    Free(i64),
}

/// The state after a round, and the background work that it calls for.
pub(crate) struct RoundReport<F> {
    pub steps: Vec<Step<F>>,
    pub new_file: Option<NewFile<F>>,
    pub used_bytes: u64,
    /// The number of logs that have appends in it.
    pub logs: usize,
    pub urgency: Urgency,
    /// The appends since startup that found no space.
    pub overflows: u64,
    /// The appends since startup that bypassed it.
    pub bypassed: u64,
    /// See [`Bypass::copy_round_us`].
    pub copy_round_us: Option<u64>,
}

struct WalFile<F> {
    file: F,
    bytes: u64,
    /// The number of its first entry, while it is in use.
    first: i64,
}

pub(crate) struct WriteAheadLog<F> {
    limits: Limits,
    control: Control,
    control_file: Option<F>,
    /// Oldest first. Entries go to the last.
    used: VecDeque<WalFile<F>>,
    free: VecDeque<WalFile<F>>,
    /// The bytes that are left in the last used file.
    remaining_bytes: u64,
    next_number: i64,
    /// The logs that have appends in the used files.
    logs: BTreeMap<String, Arc<UnsyncedTail<F>>>,
    overflows: u64,
    bypass: Bypass,
    bypassed: u64,
    /// The bytes that this round has copied.
    copied_bytes: u64,
    is_growing: bool,
    lacks_space: bool,
    is_checkpoint_requested: bool,
    is_checkpointing: bool,
    payload: Vec<u8>,
    blocks: Vec<u8>,
}

impl<F> Default for WriteAheadLog<F> {
    fn default() -> Self {
        WriteAheadLog {
            limits: Limits::default(),
            control: Control::default(),
            control_file: None,
            used: VecDeque::new(),
            free: VecDeque::new(),
            remaining_bytes: 0,
            next_number: 0,
            logs: BTreeMap::new(),
            overflows: 0,
            bypass: Bypass::default(),
            bypassed: 0,
            copied_bytes: 0,
            is_growing: false,
            lacks_space: false,
            is_checkpoint_requested: false,
            is_checkpointing: false,
            payload: Vec::new(),
            blocks: Vec::new(),
        }
    }
}

impl<F: DiskFile> WriteAheadLog<F> {
    /// Carries out the requests. They precede the appends, because a round that finds no space syncs each of its
    /// segments, and the appends that queue up meanwhile make the next round as slow.
    pub(crate) fn begin_round<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        limits: Limits,
        requests: Vec<Request<F>>,
    ) -> DiskResult<()> {
        self.limits = limits;
        for request in requests {
            match self.carry_out(disk, request) {
                // A copy-on-write file system needs space even to overwrite the control file.
                Err(error) if error.kind == DiskErrorKind::Full => self.lacks_space = true,
                done => done?,
            }
        }
        Ok(())
    }

    fn carry_out<D: Disk<File = F>>(&mut self, disk: &D, request: Request<F>) -> DiskResult<()> {
        match request {
            Request::Add { file, bytes } => self.add(disk, file, bytes)?,
            Request::StopGrowing => {
                self.is_growing = false;
                self.lacks_space = true;
            }
            Request::Checkpoint => {
                self.is_checkpoint_requested = true;
                self.lacks_space = false;
            }
            Request::Free(number) => {
                self.is_checkpointing = false;
                self.free_below(number)?;
            }
        }
        Ok(())
    }

    /// Takes out the appends that are to sync their segments, because the device cannot take them twice.
    pub(crate) fn take_bypassing(&mut self, appends: &mut Vec<TailAppend<F>>) -> Vec<Arc<UnsyncedTail<F>>> {
        if !self.bypass.is_on() {
            return Vec::new();
        }
        let copied_bytes_max = self.limits.bypass_append_bytes();
        let bypassing = appends.extract_if(.., |append| append.positions.len() as u64 > copied_bytes_max);
        let tails: Vec<_> = bypassing.map(|append| append.tail).collect();
        self.bypassed += tails.len() as u64;
        tails
    }

    /// Records that a round has just made its appends durable, in whichever way.
    pub(crate) fn note_round<D: Disk<File = F>>(&mut self, disk: &D, round: Round, background: BackgroundWaits) {
        if self.limits.total_bytes == 0 {
            return;
        }
        let round =
            Round { ended_us: disk.elapsed_us(), copied_bytes: std::mem::take(&mut self.copied_bytes), ..round };
        self.bypass.note_round(round, self.limits.sample_bytes(), || Gauges {
            scheduled_us: disk.scheduled_us(),
            background,
            backlog_bytes: self.logs.values().map(|tail| tail.bytes()).sum(),
            file_bytes: self.control.bytes,
        });
    }

    /// Makes appends durable, and returns those that have to sync their segments instead.
    pub(crate) fn append(&mut self, appends: Vec<TailAppend<F>>) -> DiskResult<Vec<TailAppend<F>>> {
        let mut refused = Vec::new();
        let mut copied = Vec::with_capacity(appends.len());
        for append in appends {
            let bytes = append_bytes(&append);
            let together = self.payload.len() + bytes;
            if together > ENTRY_BYTES_MAX || entry_bytes(together) > self.remaining_bytes {
                self.commit(&mut copied, &mut refused)?;
            }
            let has_space = self.find_space(bytes);
            self.overflows += u64::from(!has_space);
            if has_space && put_append(&append, &mut self.payload) { copied.push(append) } else { refused.push(append) }
        }
        self.commit(&mut copied, &mut refused)?;
        Ok(refused)
    }

    fn commit(&mut self, copied: &mut Vec<TailAppend<F>>, refused: &mut Vec<TailAppend<F>>) -> DiskResult<()> {
        let number = self.next_number;
        if copied.is_empty() || !self.write_entry()? {
            refused.append(copied);
        }
        for TailAppend { tail, positions, .. } in copied.drain(..) {
            self.copied_bytes += positions.len() as u64;
            if tail.last_entry.swap(number, Relaxed) == NO_ENTRY {
                let earlier = self.logs.insert(tail.dir.clone(), tail);
                assert!(earlier.is_none(), "a log's appends are cancelled when it is reopened");
            }
        }
        Ok(())
    }

    /// Syncs the segments of these logs, and keeps a replay from touching them. They may then be truncated or replaced.
    pub(crate) fn cancel(&mut self, dirs: &BTreeSet<String>) -> DiskResult<()> {
        let tails: Vec<_> = dirs.iter().filter_map(|dir| self.logs.remove(dir)).collect();
        tails.iter().for_each(|tail| tail.last_entry.store(NO_ENTRY, Relaxed));
        sync_tails(&tails)?;
        if tails.is_empty() || Flaw::TruncatedRecordsReplayed.is_planted() {
            return Ok(());
        }
        tails.iter().for_each(|tail| put_cancel(&tail.dir, &mut self.payload));
        if self.find_space(self.payload.len()) && self.write_entry()? {
            return Ok(());
        }
        self.payload.clear();
        sync_tails(&self.tails())?;
        self.free_below(self.next_number)
    }

    /// Releases the segment of a log whose deletion is durable.
    pub(crate) fn discard(&self, dir: &str) {
        if let Some(tail) = self.logs.get(dir) {
            tail.discard();
        }
    }

    /// Plans the background work. `has_appends`: the round had a use for this log.
    pub(crate) fn end_round(&mut self, has_appends: bool) -> RoundReport<F> {
        let [taken, free] = [&self.used, &self.free].map(|files| files.iter().map(|file| file.bytes).sum::<u64>());
        let total = taken + free;
        let used_bytes = taken - self.remaining_bytes;
        let bytes = total.clamp(self.limits.first_file_bytes(), self.limits.file_bytes());
        let may_grow = !self.lacks_space && total + bytes <= self.limits.total_bytes;
        let capacity = if may_grow { self.limits.total_bytes } else { total };
        let spare_bytes_min = taken.min(self.limits.file_bytes());
        let grows = has_appends && may_grow && !self.is_growing && free <= spare_bytes_min;
        self.is_growing |= grows;
        let new_file = if grows { Some(NewFile::new(self.control.files, bytes, total)) } else { None };
        let is_half_full = has_appends && used_bytes >= capacity / 2;
        let is_checkpoint_due = std::mem::take(&mut self.is_checkpoint_requested) || is_half_full;
        let steps = if is_checkpoint_due { self.start_checkpoint() } else { Vec::new() };
        // An append that finds no space syncs its segment, which costs more than a burst of background work.
        let is_file_late = self.is_growing && total - used_bytes < spare_bytes_min / 2;
        let urgency = if used_bytes > capacity / 4 * 3 {
            Urgency::NearlyFull
        } else if is_file_late {
            Urgency::FileLate
        } else {
            Urgency::None
        };
        RoundReport {
            steps,
            new_file,
            used_bytes,
            logs: self.logs.len(),
            urgency,
            overflows: self.overflows,
            bypassed: self.bypassed,
            copy_round_us: self.bypass.copy_round_us(),
        }
    }

    /// Syncs the segments and removes the write-ahead log, at a clean shutdown.
    pub(crate) fn close<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<()> {
        sync_tails(&self.tails())?;
        *self = WriteAheadLog::default();
        remove_files(disk)
    }

    pub(crate) fn check_invariants(&self) {
        let files = || self.used.iter().chain(&self.free);
        assert_eq!(files().count(), self.control.files as usize, "the control file counts every file");
        assert!(files().map(|file| file.bytes).sum::<u64>() <= self.limits.total_bytes, "the size is limited");
        assert!(self.used.iter().is_sorted_by_key(|file| file.first), "the used files are in the order of a replay");
        assert!(
            self.remaining_bytes <= self.used.back().map_or(0, |file| file.bytes),
            "the remaining bytes are in the last used file"
        );
        assert!(self.payload.is_empty(), "a round leaves no entry unwritten");
        let oldest = self.used.front().map_or(self.next_number, |file| file.first).max(self.control.first);
        for (dir, tail) in &self.logs {
            let last = tail.last_entry.load(Relaxed);
            assert!((oldest..self.next_number).contains(&last), "a replay would find the last entry of {dir}");
        }
    }

    fn tails(&self) -> Vec<Arc<UnsyncedTail<F>>> {
        self.logs.values().cloned().collect()
    }

    /// Ends the current file, so that the checkpoint frees whole files.
    fn start_checkpoint(&mut self) -> Vec<Step<F>> {
        if self.is_checkpointing || self.used.is_empty() {
            return Vec::new();
        }
        self.is_checkpointing = true;
        self.remaining_bytes = 0;
        let tails = if Flaw::WriteAheadFreedBeforeSync.is_planted() { Vec::new() } else { self.tails() };
        tails.into_iter().map(Step::Sync).chain([Step::Free(self.next_number)]).collect()
    }

    fn add<D: Disk<File = F>>(&mut self, disk: &D, file: F, bytes: u64) -> DiskResult<()> {
        self.is_growing = false;
        disk.sync_dir("").map_err(DiskError::unsynced)?;
        if self.control_file.is_none() {
            let control_file = Control::create(disk)?;
            add_write_ahead_marker(disk)?;
            self.control_file = Some(control_file);
        }
        self.set_control(Control { files: self.control.files + 1, bytes: self.control.bytes + bytes, ..self.control })?;
        self.free.push_back(WalFile { file, bytes, first: 0 });
        Ok(())
    }

    /// Syncs the segments and overwrites all entries, so that no copy of deleted records is left.
    pub(crate) fn erase(&mut self) -> DiskResult<()> {
        sync_tails(&self.tails())?;
        self.free_below(self.next_number)?;
        let blocks = unused_block().repeat(64);
        for WalFile { file, bytes, .. } in &self.free {
            for position in (0..*bytes).step_by(blocks.len()) {
                file.write_at(&[&blocks[..blocks.len().min((bytes - position) as usize)]], position)?;
            }
            file.sync()?;
        }
        Ok(())
    }

    fn free_below(&mut self, number: i64) -> DiskResult<()> {
        if number > self.control.first {
            self.set_control(Control { first: number, ..self.control })?;
        }
        let is_empty = number == self.next_number;
        while let Some(file) = self.used.pop_front_if(|file| is_empty || file.first < number) {
            self.free.push_back(file);
        }
        if self.used.is_empty() {
            self.remaining_bytes = 0;
        }
        for (_, tail) in self.logs.extract_if(.., |_, tail| tail.last_entry.load(Relaxed) < number) {
            tail.last_entry.store(NO_ENTRY, Relaxed);
        }
        Ok(())
    }

    fn set_control(&mut self, control: Control) -> DiskResult<()> {
        control.write(self.control_file.as_ref().expect("the control file comes with the first file"))?;
        self.control = control;
        Ok(())
    }

    /// Goes on to the next file if an entry with this payload needs that. Returns whether it fits.
    fn find_space(&mut self, payload_bytes: usize) -> bool {
        let bytes = entry_bytes(payload_bytes);
        if bytes > self.remaining_bytes
            && let Some(file) = self.free.pop_front_if(|file| bytes <= file.bytes)
        {
            self.remaining_bytes = file.bytes;
            self.used.push_back(WalFile { first: self.next_number, ..file });
        }
        bytes <= self.remaining_bytes
    }

    /// Writes and syncs the payload. Returns false if the disk is full.
    fn write_entry(&mut self) -> DiskResult<bool> {
        let padding = begin_aligned(&mut self.blocks, entry_bytes(self.payload.len()) as usize);
        encode_entry(self.next_number, &self.payload, &mut self.blocks);
        self.payload.clear();

        let blocks = &self.blocks[padding..];
        let WalFile { file, bytes, .. } = self.used.back().expect("an entry has space in a file");
        match file.write_uncached(blocks, bytes - self.remaining_bytes) {
            Err(error) if error.kind == DiskErrorKind::Full => return Ok(false),
            written => written?,
        }
        file.sync().map_err(DiskError::unsynced)?;
        self.remaining_bytes -= blocks.len() as u64;
        self.next_number += 1;
        Ok(true)
    }
}

/// Starts all writes, and waits for the last one first. One commit of the file system's journal then mostly covers all of them.
pub(crate) fn sync_tails<F: DiskFile>(tails: &[Arc<UnsyncedTail<F>>]) -> DiskResult<()> {
    tails.iter().for_each(|tail| tail.start_writeback());
    tails.iter().rev().try_for_each(|tail| tail.sync())
}
