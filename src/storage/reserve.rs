//! Keeps the space that freeing a full disk needs.
//!
//! A directory counts as full below `log.dir.reserve.bytes`, and the node then refuses producers. Other programs ignore
//! that, so each directory also has a preallocated file, which is released in parts as operations need them: whatever
//! is released early goes to the program that fills the disk.

use super::context::Cx;
use super::job::{Work, Worker};
use kq_base::event::Level;
use kq_base::types::{DiskSpace, Millis};
use kq_log::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult};

const RESERVE_FILE: &str = ".kq_reserve";
const FILE_BYTES_MIN: u64 = 2 << 20;
const FILE_BYTES_MAX: u64 = 8 << 20;
/// The free space that XFS may need to create a file.
const WORKING_BYTES: u64 = 1 << 20;
/// What is released before an operation is tried again.
const PART_BYTES: u64 = 512 << 10;
/// The least that is appended between two samples.
const SAMPLE_BYTES_MIN: u64 = 64 << 10;
/// How often a full directory is sampled between two probes.
const SAMPLES_PER_PROBE: Millis = 10;

/// One directory's free space, and the state of its reserve.
#[derive(Default)]
pub(crate) struct Reserve {
    space: Option<DiskSpace>,
    is_full: bool,
    /// The bytes that may be appended before the next sample. `None` while the directory is not watched.
    budget: Option<u64>,
    /// The size of the file. `None` is unknown.
    file_bytes: Option<u64>,
    /// Less than half of the reserve is left.
    is_low: bool,
    /// A write that may use the first half of the file has failed since the last job began.
    is_needed: bool,
    is_sampling: bool,
    /// The running sample may be outdated.
    is_sample_outdated: bool,
    sample_at: Option<Millis>,
}

impl Reserve {
    #[cfg(test)]
    pub(crate) fn sampled(space: DiskSpace, is_full: bool) -> Reserve {
        Reserve { space: Some(space), is_full, ..Reserve::default() }
    }

    /// The latest sample, without the space for privileged users. `None` is unknown.
    pub(crate) fn space(&self) -> Option<DiskSpace> {
        self.space
    }

    /// Whether only the reserve is left, so that producers and replication must not use more space.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full
    }

    /// When a full directory is sampled next.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.sample_at
    }
}

/// Samples the free space, and creates or releases the file accordingly.
pub(crate) struct SpaceJob<D: Disk> {
    dir: usize,
    disk: D,
    reserve_bytes: u64,
    is_needed: bool,
    file_bytes: Option<u64>,
}

pub(crate) struct SpaceSample {
    dir: usize,
    space: Option<DiskSpace>,
    file_bytes: Option<u64>,
}

impl<D: Disk> SpaceJob<D> {
    /// Errors are left to the directory's other work, and the next sample tries again.
    pub(crate) fn run(self) -> SpaceSample {
        if self.is_needed {
            ensure_working_space(&self.disk, Purpose::Writing);
        }
        // Other workers shorten the file. The length of one that an earlier process left proves no allocation.
        let length = |known| self.disk.open(RESERVE_FILE).and_then(|file| file.len()).unwrap_or(known);
        let mut space = sample(&self.disk);
        let mut file_bytes = self.file_bytes.map(length);
        if let Some(bytes) = space.and_then(|space| due_file_bytes(space, self.reserve_bytes, file_bytes)) {
            let resized = if bytes == 0 { release_file(&self.disk) } else { allocate_file(&self.disk, bytes) };
            space = sample(&self.disk);
            file_bytes = if resized.is_ok() { Some(bytes) } else { None };
        }
        SpaceSample { dir: self.dir, space, file_bytes }
    }
}

fn sample<D: Disk>(disk: &D) -> Option<DiskSpace> {
    disk.space().ok().flatten().map(|space| space.without(disk.privileged_bytes()))
}

fn default_file_bytes(space: DiskSpace) -> u64 {
    (space.total_bytes / 100).clamp(FILE_BYTES_MIN, FILE_BYTES_MAX)
}

/// The size that the file has to be given, if any. It is at most half of the reserve, so that its release admits no
/// producers.
fn due_file_bytes(space: DiskSpace, reserve_bytes: u64, current: Option<u64>) -> Option<u64> {
    let bytes = default_file_bytes(space).min(reserve_bytes / 2);
    if bytes == 0 {
        if current != Some(0) { Some(0) } else { None }
    } else {
        if space.usable_bytes >= 4 * bytes && current.is_none_or(|current| current < bytes) {
            Some(bytes)
        } else {
            None
        }
    }
}

fn allocate_file<D: Disk>(disk: &D, bytes: u64) -> DiskResult<()> {
    let file = disk.open(RESERVE_FILE).or_else(|_| disk.create(RESERVE_FILE))?;
    file.set_len(bytes)?;
    file.reserve(bytes);
    if file.is_sparse() {
        // Without `fallocate`, only a write takes the space. Zeros would be compressed away.
        let words = std::iter::successors(Some(bytes), |word| {
            Some(word.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29) ^ 1)
        })
        .flat_map(u64::to_le_bytes);
        file.write_at(&[&words.take(bytes as usize).collect::<Vec<u8>>()], 0)?;
        file.sync()?;
    }
    Ok(())
}

/// Truncates the file, because XFS frees the blocks of a removed one only later. ext4 needs the sync to reuse them.
pub(super) fn release_file<D: Disk>(disk: &D) -> DiskResult<()> {
    super::ignore_missing(disk.open(RESERVE_FILE).and_then(|file| file.set_len(0).and_then(|()| file.sync())))
}

/// What a part of the file is released for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Leaves half of the file.
    Writing,
    /// A trim, retention or a deletion, which may use all of it.
    Freeing,
}

/// Releases as much as is missing to create a file.
pub(super) fn ensure_working_space<D: Disk>(disk: &D, purpose: Purpose) {
    if let Some(space) = sample(disk).filter(|space| space.usable_bytes < WORKING_BYTES) {
        let kept_bytes = if purpose == Purpose::Writing { default_file_bytes(space) / 2 } else { 0 };
        shorten_file(disk, WORKING_BYTES - space.usable_bytes, kept_bytes);
    }
}

/// Releases a part after an operation that frees space has failed. Returns whether to try it again.
pub(super) fn release_part<D: Disk>(disk: &D, error: &DiskError) -> bool {
    // A lack of file descriptors has the same kind.
    error.kind == DiskErrorKind::Full
        && sample(disk).is_some_and(|space| space.usable_bytes < FILE_BYTES_MAX)
        && shorten_file(disk, PART_BYTES, 0)
}

/// Returns whether anything was released. Errors are left to the operation that needs the space.
fn shorten_file<D: Disk>(disk: &D, by_bytes: u64, kept_bytes: u64) -> bool {
    let Ok(file) = disk.open(RESERVE_FILE) else { return false };
    let Ok(before) = file.len() else { return false };
    let after = before.saturating_sub(by_bytes).max(kept_bytes);
    after < before && file.set_len(after).and_then(|()| file.sync()).is_ok()
}

/// Takes a probe's sample. Returns whether the directory has become full.
pub(super) fn space_probed<D: Disk>(cx: &mut Cx<'_, D>, now: Millis, dir: usize, space: Option<DiskSpace>) -> bool {
    cx.dirs[dir].reserve.space = space;
    let state = &cx.dirs[dir];
    // The probe may have failed, and some disks report no size.
    let Some(space) = space else { return false };
    let reserve_bytes = cx.options.healing.reserve_of(space.total_bytes);
    let is_file_due = due_file_bytes(space, reserve_bytes, state.reserve.file_bytes).is_some();
    // This sample may be older than the last one of a job, so only the first decides anything.
    let has_filled_up = match state.reserve.budget {
        Some(budget) => {
            cx.dirs[dir].reserve.budget = Some(budget.min(sample_budget(cx, space)));
            false
        }
        None => apply_sample(cx, now, dir, space),
    };
    if is_file_due || space.usable_bytes < reserve_bytes || cx.dirs[dir].reserve.is_full {
        sample_space(cx, dir);
    }
    has_filled_up
}

/// Counts batches of one log. Samples become more frequent as the reserve comes closer.
pub(super) fn count_appended<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, bytes: u64) {
    let Some(budget) = &mut cx.dirs[dir].reserve.budget else { return };
    *budget = budget.saturating_sub(bytes);
    if *budget == 0 {
        sample_space(cx, dir);
    }
}

/// The error alone does not prove a full disk: a lack of file descriptors has the same kind.
pub(super) fn sample_space_after<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, error: &DiskError) {
    if error.kind == DiskErrorKind::Full {
        sample_space(cx, dir);
    }
}

/// Releases space for the next attempt of a failed write. A directory that counts as full gets only those that may use
/// the reserve, such as the writes of internal topics.
pub(super) fn release_space_after<D: Disk>(cx: &mut Cx<'_, D>, dir: usize, error: &DiskError) {
    let state = &mut cx.dirs[dir];
    state.reserve.is_needed |= state.reserve.is_full && error.kind == DiskErrorKind::Full;
    sample_space_after(cx, dir, error);
}

pub(super) fn sample_due_space<D: Disk>(cx: &mut Cx<'_, D>, now: Millis) {
    for dir in 0..cx.dirs.len() {
        if cx.dirs[dir].reserve.sample_at.take_if(|at| *at <= now).is_some() {
            sample_space(cx, dir);
        }
    }
}

pub(super) fn sample_space<D: Disk>(cx: &mut Cx<'_, D>, dir: usize) {
    let state = &mut cx.dirs[dir];
    if !state.is_online() {
        return;
    }
    let Some(space) = state.reserve.space else { return };
    state.reserve.is_sample_outdated = std::mem::replace(&mut state.reserve.is_sampling, true);
    if !state.reserve.is_sample_outdated {
        let reserve_bytes = cx.options.healing.reserve_of(space.total_bytes);
        let is_needed = std::mem::take(&mut state.reserve.is_needed);
        let file_bytes = state.reserve.file_bytes;
        let job = SpaceJob { dir, disk: state.disk.clone(), reserve_bytes, is_needed, file_bytes };
        cx.spawn(Worker::Roller(dir), Work::Space(job));
    }
}

/// Returns whether the directory has become full.
pub(super) fn space_job_done<D: Disk>(
    cx: &mut Cx<'_, D>,
    now: Millis,
    SpaceSample { dir, space, file_bytes }: SpaceSample,
) -> bool {
    let state = &mut cx.dirs[dir];
    let is_released = file_bytes.is_some() && file_bytes < state.reserve.file_bytes;
    state.reserve.is_sampling = false;
    state.reserve.file_bytes = file_bytes;
    let has_filled_up = match space.or(state.reserve.space) {
        Some(space) => apply_sample(cx, now, dir, space),
        None => false,
    };
    if is_released && cx.dirs[dir].reserve.is_full {
        let path = cx.dirs[dir].path.display();
        let message = format!("released a part of {path}/{RESERVE_FILE}, because the disk has no other space");
        cx.report(Level::Warn, message);
    }
    if cx.dirs[dir].reserve.is_sample_outdated {
        sample_space(cx, dir);
    }
    has_filled_up
}

/// Other directories may be on the same file system.
fn sample_budget<D: Disk>(cx: &Cx<'_, D>, space: DiskSpace) -> u64 {
    let above_reserve = space.usable_bytes.saturating_sub(cx.options.healing.reserve_of(space.total_bytes));
    (above_reserve / (2 * cx.dirs.len() as u64)).max(SAMPLE_BYTES_MIN)
}

/// Returns whether the directory has become full.
fn apply_sample<D: Disk>(cx: &mut Cx<'_, D>, now: Millis, dir: usize, space: DiskSpace) -> bool {
    let reserve_bytes = cx.options.healing.reserve_of(space.total_bytes);
    let budget = sample_budget(cx, space);
    let pause_ms = (cx.options.healing.probe_interval_ms() / SAMPLES_PER_PROBE).max(10);
    let state = &mut cx.dirs[dir];
    let was_full = state.reserve.is_full;
    let was_low = state.reserve.is_low;
    let free = space.usable_bytes;
    // The margin keeps temporary files from switching the state back and forth.
    let resume_bytes = reserve_bytes + reserve_bytes / 8;
    let is_full = free < if was_full { resume_bytes } else { reserve_bytes };
    let is_low = cx.options.healing.is_reserve_low(space.total_bytes, free);
    let allows_restores =
        |space: DiskSpace| cx.options.healing.has_space_for_restores(space.total_bytes, space.usable_bytes);
    let stops_restores = state.reserve.space.is_some_and(allows_restores) && !allows_restores(space);
    state.reserve.space = Some(space);
    state.reserve.is_full = is_full;
    state.reserve.budget = Some(budget);
    state.reserve.is_low = is_low;
    state.reserve.sample_at = if is_full { Some(now + pause_ms) } else { None };
    let path = cx.dirs[dir].path.display();
    if is_full && !was_full {
        let message = format!(
            "log directory {path} is full: {free} bytes are free, and it refuses producers until {resume_bytes} are \
             (hint: delete a topic, run kq topic trim, or lower a retention)"
        );
        cx.report(Level::Warn, message);
    } else if was_full && !is_full {
        cx.report(Level::Info, format!("log directory {path} accepts producers again: {free} bytes are free"));
    }
    if (is_full, is_low) != (was_full, was_low) || stops_restores {
        cx.report_dir_health(dir);
    }
    is_full && !was_full
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_kept_on_a_full_disk_and_returns_with_space() {
        const MIB: u64 = 1 << 20;
        let due = |free: u64, reserve: u64, current| {
            due_file_bytes(DiskSpace { total_bytes: 100 * MIB, usable_bytes: free * MIB }, reserve * MIB, current)
        };
        assert_eq!(due(50, 4, None), Some(2 * MIB));
        assert_eq!(due(3, 4, Some(2 * MIB)), None);
        assert_eq!(due(0, 4, Some(2 * MIB)), None);
        assert_eq!(due(8, 4, Some(MIB)), Some(2 * MIB));
        assert_eq!(due(5, 4, Some(0)), None);
        assert_eq!(due(8, 4, Some(0)), Some(2 * MIB));
        assert_eq!(due(50, 0, Some(2 * MIB)), Some(0));
    }
}
