//! Disks that are full, slow, failing or missing, and files that are lost, shortened, damaged or unreadable.

use super::processes::any_crash;
use super::{Condition, Faults};
use kq_log::checkpoint::{CLEANED, HIGH_WATERMARKS, LOG_STARTS, write_offsets};
use kq_log::{DiskFile, DiskResult};

use crate::rng::Rng;
use crate::scenario::Part;
use crate::world::host::{DISK_BYTES, SYNC_US, StopKind};
use crate::world::storage::StorageEvent;
use crate::world::{Cluster, Event, FOREVER_MS};
use kq_base::record::batches;
use kq_base::types::{Millis, Offset};
use kq_log::checkpoint::{RECOVERY_POINTS, WRITE_AHEAD_PREFIX, read_offsets};
use kq_log::memory::MemoryDisk;
use kq_log::{Disk, DiskErrorKind, parse_dir_name};
use kq_meta::METADATA_TOPIC;
use kq_storage::Worker;

/// How often the jobs of a hung disk are looked at.
const HUNG_POLL_MS: Millis = 20;

impl Faults {
    /// When a job that is due `now` is looked at again, if its disk is slow or hangs.
    pub fn disk_resumes_at(&self, now: Millis, h: usize, event: &StorageEvent) -> Option<Millis> {
        self.conditions().find_map(|condition| match *condition {
            Condition::SlowDisk { host, dir, sync_ms } if host == h && event.dir() == Some(dir) => match sync_ms {
                None => Some(now + HUNG_POLL_MS),
                Some(_) if matches!(event, StorageEvent::Write(_)) => None,
                Some(ms) => Some(now + (-now).rem_euclid(ms)),
            },
            Condition::SlowWrites { host, ms } if host == h && matches!(event, StorageEvent::Write(_)) => {
                Some(now + (-now).rem_euclid(ms))
            }
            Condition::HeldSyncs(host) if host == h => {
                matches!(event, StorageEvent::Run(Worker::Flusher(_) | Worker::Roller(_))).then_some(now + HUNG_POLL_MS)
            }
            _ => None,
        })
    }

    pub fn has_full_disk(&self, h: usize) -> bool {
        self.conditions().any(|condition| matches!(condition, Condition::FullDisk { host, .. } if *host == h))
    }
}

impl Cluster {
    pub(super) fn disturb_disk(&mut self, h: usize, fault: Part, rng: &mut Rng, ms: Millis) {
        // These faults can end the process.
        let h = if self.keeps_page_cache(h) && self.faults.afflicted.is_none() { self.faults.victim } else { h };
        let host = &mut self.hosts[h];
        let dir = rng.below(host.disks.len());
        let incarnation = host.incarnation;
        let disk = host.disks[dir].clone();
        match fault {
            Part::FullDisk => {
                let space = disk.space().ok().flatten().expect("every disk has a size");
                // Another program has taken all the space, or has left some of the reserve.
                let free_bytes = if rng.one_in(2) { 0 } else { rng.below(24_000_u64) };
                disk.set_capacity(Some(space.total_bytes - space.usable_bytes + free_bytes));
                host.has_bad_disk = true;
                self.impose(Condition::FullDisk { host: h, dir }, ms);
            }
            Part::SlowDisk | Part::HungDisk => {
                // A cluster avoids a disk only at five times the others' time, and those take up to 10 ms.
                let sync_ms_min = if ms == FOREVER_MS { 60 } else { 0 };
                let sync_ms = (fault == Part::SlowDisk).then(|| sync_ms_min.max(20 + rng.below(130)));
                disk.set_sync_us(sync_ms.map_or(0, |ms: Millis| ms as u64 * 1000));
                self.impose(Condition::SlowDisk { host: h, dir, sync_ms }, ms);
            }
            Part::FailingDisk if host.process.is_some() => {
                match rng.one_in(2) {
                    true => disk.fail_sync(1 + rng.below(20_u64)),
                    false => disk.fail_change(1 + rng.below(40_u64), DiskErrorKind::Io),
                }
                host.has_bad_disk = true;
                // The operator repairs the disk and restarts the node.
                self.at(self.now + ms, Event::KillIfRunning { host: h, incarnation });
            }
            Part::UnmountedDisk if host.disks.len() > 1 => {
                host.loses_mount = true;
                self.end(h, StopKind::Kill, ms);
            }
            _ => {}
        }
    }

    pub(super) fn restore_disk(&mut self, condition: &Condition) {
        match *condition {
            Condition::SlowDisk { host, dir, .. } => self.hosts[host].disks[dir].set_sync_us(SYNC_US),
            Condition::FullDisk { host, dir } => self.hosts[host].disks[dir].set_capacity(Some(DISK_BYTES)),
            _ => {}
        }
    }

    /// Destroys data of the victim: while it runs, when it stops, or when all nodes lose power.
    pub(super) fn destroy(&mut self, fault: Part, rng: &mut Rng, down_ms: Millis) {
        let h = self.faults.victim;
        self.trace(|| format!("fault: {fault:?} at n{}", h + 1));
        self.hosts[h].damage_at_stop = Some((fault, Rng(rng.bits())));
        // A voter that is replaced needs the other voters, which must not be recovering meanwhile.
        let may_cut_all = fault != Part::LostDisk && self.scenario.has(Part::PowerCutOfAll);
        match rng.below(4) {
            0 | 1 if may_cut_all => self.cut_power(false, rng, down_ms),
            0 | 2 if [Part::DamagedFile, Part::UnreadableFile].contains(&fault) => self.damage_stopped_host(h),
            3 => self.request_shutdown(h),
            _ => self.end(h, any_crash(rng), down_ms),
        }
    }

    /// Applies the damage that waits for a stop.
    pub fn damage_stopped_host(&mut self, h: usize) {
        let Some((fault, mut rng)) = self.hosts[h].damage_at_stop.take() else { return };
        // During the shutdown, a topic may have been created that only this node has.
        let is_everywhere = self.hosts.iter().enumerate().all(|(other, host)| other == h || host.is_settled());
        let host = &mut self.hosts[h];
        host.has_lost_data = true;
        self.faults.damaged_at = self.now;
        match fault {
            Part::LostDisk if is_everywhere => host.replace_disks(rng.below(host.disks.len()), &mut rng),
            Part::LostDisk => {}
            Part::LostTails => host.disks.iter().for_each(|disk| damage_tails(disk, &mut rng)),
            _ => {
                let Some((disk, path, bytes)) = pick_file(&host.disks, &mut rng) else {
                    return;
                };
                // The end of a file is where a crash does harm.
                let at = if rng.one_in(2) { rng.below(bytes) } else { bytes - 1 - rng.below(bytes.min(200)) };
                self.oracle.trace(|| format!("{} n{} {fault:?}: {path} at {at} of {bytes}", self.now, h + 1));

                match fault {
                    Part::LostFile if rng.one_in(4) => take_directory_away(&disk, &path),
                    Part::LostFile => _ = disk.take_away(&path),
                    Part::ShortenedFile => _ = disk.tamper(&path, |content| content.truncate(at)),
                    Part::UnreadableFile => disk.make_unreadable(&path, at as u64),
                    _ => _ = disk.tamper(&path, |content| host.damaged_batches.extend(flip_bit(content, at, &mut rng))),
                }
            }
        }
    }

    /// The operator moves a partition's directory to the other disk of a stopped host, with its checkpoint entries.
    pub fn move_directory_by_hand(&mut self, h: usize) {
        let disks = &self.hosts[h].disks;
        let from = self.rng.below(2_usize);
        let [source, target] = [&disks[from], &disks[1 - from]];
        let mut names = source.list("").unwrap_or_default();
        let is_movable = |name: &String| {
            parse_dir_name(name).is_some_and(|(topic, _)| topic != METADATA_TOPIC) && !target.is_dir(name)
        };
        names.retain(is_movable);
        let Some(name) = names.get(self.rng.below(names.len())) else { return };
        let key = parse_dir_name(name).map(|(topic, partition)| (topic.to_owned(), partition)).expect("a partition");
        let run = || -> DiskResult<()> {
            target.create_dir(name)?;
            for (path, bytes) in source.image().iter().filter(|(path, _)| path.starts_with(&format!("{name}/"))) {
                let file = target.create(path)?;
                file.write_at(&[bytes], 0)?;
                file.sync()?;
            }
            target.sync_dir(name)?;
            source.remove_dir(name)?;
            for file in [RECOVERY_POINTS, LOG_STARTS, CLEANED, HIGH_WATERMARKS] {
                let mut old = read_offsets(source, file)?;
                let mut new = read_offsets(target, file)?;
                new.remove(&key);
                new.extend(old.remove_entry(&key));
                write_offsets(source, file, &old)?;
                write_offsets(target, file, &new)?;
            }
            Ok(())
        };
        run().expect("the disks work");
        self.oracle.trace(|| format!("{} n{}: {name} is moved by hand from disk {from}", self.now, h + 1));
    }

    /// The host never returns, unless the run starts it.
    pub fn lose_host(&mut self, h: usize) {
        self.end(h, StopKind::PowerCut, FOREVER_MS);
    }
}

/// Picks a segment, an index or a file of the write-ahead log. Returns its disk, its path and the bytes in use.
fn pick_file(disks: &[MemoryDisk], rng: &mut Rng) -> Option<(MemoryDisk, String, usize)> {
    let mut logs: Vec<Vec<(MemoryDisk, String, usize)>> = Vec::new();
    let suffix = if rng.one_in(8) { "index" } else { ".log" };
    for disk in disks {
        let mut last_log = String::new();
        for (path, bytes) in disk.image() {
            let log = match path.split_once('/') {
                Some((dir, name)) if parse_dir_name(dir).is_some() && name.ends_with(suffix) => dir,
                None if path.strip_prefix(WRITE_AHEAD_PREFIX).is_some_and(|it| it != "control") => WRITE_AHEAD_PREFIX,
                _ => continue,
            };
            let Some(last_used) = bytes.iter().rposition(|byte| *byte != 0) else { continue };
            if std::mem::replace(&mut last_log, log.to_owned()) != log {
                logs.push(Vec::new());
            }
            logs.last_mut()?.push((disk.clone(), path, last_used + 1));
        }
    }
    let files = logs.get(rng.below(logs.len()))?;
    // The oldest and the newest segment have roles of their own.
    let any = rng.below(files.len());
    files.get(*rng.pick(&[0, files.len() - 1, any])).cloned()
}

/// Removes the file at `path`, and all others in its partition's directory.
fn take_directory_away(disk: &MemoryDisk, path: &str) {
    let prefix = path.split_inclusive('/').next().unwrap_or(path);
    disk.image().keys().filter(|other| other.starts_with(prefix)).for_each(|other| _ = disk.take_away(other));
}

/// Returns the damaged batch, if the position is in one.
fn flip_bit(content: &mut [u8], at: usize, rng: &mut Rng) -> Option<Vec<u8>> {
    let mut end = 0;
    let sizes = batches(content).map_while(Result::ok).map(|(_, batch)| batch.len());
    let mut ranges = sizes.map(|size| {
        end += size;
        end - size..end
    });
    let batch = ranges.find(|batch| batch.contains(&at));
    content[at] ^= 1 << rng.below(8_u8);
    batch.map(|batch| content[batch].to_vec())
}

/// Corrupts every partition's log from a batch below the recovery point to its end, which recovery must truncate.
fn damage_tails(disk: &MemoryDisk, rng: &mut Rng) {
    let files = disk.image();
    for ((topic, partition), point) in read_offsets(disk, RECOVERY_POINTS).expect("working disks") {
        let dir_prefix = format!("{topic}-{partition}/");
        let base = |path: &str| path.strip_prefix(&dir_prefix)?.strip_suffix(".log")?.parse::<Offset>().ok();
        let mut segments = files.iter().rev().filter(|(path, _)| base(path).is_some_and(|base| base < point));
        let Some((path, bytes)) = segments.next() else { continue };
        let mut all = batches(bytes);
        let mut ends = Vec::new();
        while let Some(Ok((header, _))) = all.next()
            && header.base_offset < point
        {
            ends.push(all.position());
        }
        if !ends.is_empty() {
            let end = *rng.pick(&ends);
            disk.tamper(path, |bytes| bytes[end - 1..].iter_mut().for_each(|byte| *byte ^= 1));
            for later in files.keys().filter(|other| base(other) > base(path)) {
                disk.take_away(later);
            }
        }
    }
}
