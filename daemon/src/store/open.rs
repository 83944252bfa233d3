//! Opening, making and deleting logs: on helper threads, as many at a time as `num.recovery.threads.per.data.dir` says.

use super::dirs::empty_folder;
use super::{Done, Entry, HELD_FILES_LOGS_MAX, OpenDone, OpenRequest, Store, storage_fault};
use crate::disk::RealDisk;
use crate::flusher::Task;
use kq::broker::META_LOG;
use kq::event::{Input, Level, LogName, Opened, StorageFault};
use kq::log::checkpoint::HIGH_WATERMARKS;
use kq::log::{
    Disk, DiskResult, Log, Opening, aside_dir_name, exists, give_way, is_aside_dir, is_stray_dir, move_away,
    parse_dir_name, quarantine, stray_dir_name, stray_of_aside, take_back, topic_id_of,
};
use kq::types::{LogId, Millis, Offset, TopicId};
use std::collections::{BTreeSet, btree_map};
use std::sync::Arc;

/// How a log is to be opened.
enum How {
    /// It may be there already: what the last stop left tells what to believe.
    /// `clean` says whether that stop was, and `point` up to where the log had been on disk by then.
    AtStart { clean: bool, point: Option<Offset>, start: Option<Offset>, high_watermark: Offset },
    /// It was open in this process until an append failed: its bytes are what we wrote. Of a damaged one, `point` is up to where it
    /// is to be on disk.
    Again { old: Box<Log<RealDisk>>, start: Offset, point: Offset },
}

impl Store {
    pub(super) fn open(&mut self, now: Millis, request: OpenRequest, inputs: &mut Vec<Input<'_>>) {
        let name = request.name.dir_name();
        if let btree_map::Entry::Occupied(mut waiting) = self.deleting.entry(name.clone()) {
            waiting.get_mut().push(request);
            return;
        }
        let index = request.log.0 as usize;
        if self.entries.len() <= index {
            self.entries.resize_with(index + 1, || None);
        }
        let old = self.entries[index].take();
        let wished = old.as_ref().and_then(|entry| entry.wished);
        let (dir, how) = match old.map(|entry| (entry.dir, entry.log, entry.start, entry.point, entry.lacks)) {
            // Nobody may be told of a start that is not durable.
            Some((dir, Some(log), start, _, lacks)) => {
                let point = lacks.filter(|(end, _)| *end == log.end()).map_or(0, |(_, point)| point);
                (Some(dir), How::Again { old: Box::new(log), start: start.unwrap_or(0), point })
            }
            old => {
                // What the last stop left is not true any more of one that was written to since.
                let (again, tried) = (old.is_some(), old.as_ref().and_then(|(.., point, _)| *point));
                let (dir, start) = old.map_or((None, None), |(dir, _, start, ..)| (Some(dir), start));
                let dir = dir.or_else(|| self.choose_dir(&request.name, request.dir, request.must_exist));
                let state = dir.map(|dir| &self.dirs[dir]);
                let key = (request.name.topic.clone(), request.name.partition);
                let high_watermark = state.and_then(|dir| dir.high_watermarks.get(&key).copied()).unwrap_or(0);
                let known = state.and_then(|dir| dir.recovery_points.get(&key).copied());
                let how = How::AtStart {
                    high_watermark,
                    clean: !again && known.is_some() && state.is_some_and(|dir| dir.clean),
                    point: if again { tried } else { known },
                    // An earlier attempt that failed has not unmade what became durable before it.
                    start: start.or_else(|| state.and_then(|dir| dir.starts.get(&key).copied())),
                };
                (dir, how)
            }
        };
        let start = match &how {
            How::Again { start, .. } => Some(*start),
            // While it is being opened, and if it cannot be, the checkpoint keeps what it says of it.
            How::AtStart { start, .. } => *start,
        };
        if let Some(dir) = dir {
            // Also in a directory out of service: a checkpoint that is being written there keeps its start.
            let (generation, name) = (request.generation, request.name.clone());
            let point = match &how {
                How::AtStart { point, .. } => *point,
                How::Again { old, point, .. } => Some(old.recovery_point().max(*point)),
            };
            self.entries[index] = Some(Box::new(Entry {
                generation,
                name,
                dir,
                log: None,
                start,
                point,
                lacks: None,
                held: None,
                away: false,
                wished,
            }));
        }
        let Some(dir) = dir.filter(|dir| self.dirs[*dir].online) else {
            let message = match request.must_exist {
                true => "the log directory that has it is not there (hint: is a disk not mounted? If it is lost, kqd \
                         --accept-lost-logs, once, begins the partition anew)"
                    .to_owned(),
                false => format!("no log directory is in service for {name}"),
            };
            let fault = StorageFault::new(message);
            return inputs.push(Input::Opened { log: request.log, generation: request.generation, result: Err(fault) });
        };
        if let Some(entry) = self.entries[index].as_mut() {
            entry.away = true;
        }
        let (disk, mailbox) = (self.dirs[dir].disk.clone(), self.mailbox.clone());
        let knows_topics = self.knows_topics;
        self.dirs[dir].openers.run(move || {
            let (mut taken_back, mut notes) = (false, Vec::new());
            let result = open_log(disk, dir, &request, how, now, knows_topics, (&mut taken_back, &mut notes));
            let (log, generation) = (request.log, request.generation);
            let topic_id = request.name.topic_id;
            let done = OpenDone { log, generation, name, topic_id, dir, result, taken_back, notes };
            mailbox.post(Done::Opened(Box::new(done)));
        });
    }

    /// Where a log is: as the metadata have it, if there are several. A new one goes where they want it, or else to the
    /// directory with the fewest logs; to a cordoned one only if no other is in service.
    fn choose_dir(&mut self, name: &LogName, wanted: Option<usize>, must_exist: bool) -> Option<usize> {
        let wanted = wanted.filter(|dir| *dir < self.dirs.len());
        let folder = name.dir_name();
        let is_there = |dir: &usize| self.dirs[*dir].found.contains(&folder);
        if let Some(dir) = wanted.into_iter().chain(0..self.dirs.len()).find(is_there) {
            self.dirs[dir].found.remove(&folder);
            return Some(dir);
        }
        if !self.knows_topics && self.dirs.len() > 1 {
            let aside = aside_dir_name(name);
            if let Some(dir) = self.dirs.iter().position(|dir| dir.online && dir.disk.is_folder(&aside)) {
                return Some(dir);
            }
        }
        if must_exist {
            return None;
        }
        let online = (0..self.dirs.len()).filter(|dir| self.dirs[*dir].online);
        let dir = wanted.or_else(|| {
            online.min_by_key(|dir| (self.cordoned.contains(&self.dirs[*dir].path), self.dirs[*dir].logs))
        })?;
        self.dirs[dir].logs += 1;
        Some(dir)
    }

    pub(super) fn opened(&mut self, done: OpenDone, inputs: &mut Vec<Input<'_>>) {
        for line in done.notes {
            self.note(Level::Warn, line);
        }
        let name = done.name.clone();
        if self.deleting.contains_key(&name) {
            // Deleted while it was being opened.
            match done.result {
                Ok((log, _)) => self.tasks[done.dir].push(Task::Delete(name, Box::new(log))),
                Err(_) => self.clear_away(done.dir, name, done.topic_id),
            }
            return;
        }
        // What the checkpoints say of its name is of the log that was there meanwhile.
        self.dirs[done.dir].points_due |= done.taken_back;
        self.dirs[done.dir].starts_due |= done.taken_back;
        let key = self.entry(done.log).map(|entry| (entry.name.topic.clone(), entry.name.partition));
        let begins = done.result.as_ref().is_ok_and(|(log, opened)| log.end() == 0 && !opened.damaged);
        let is_made = begins && done.result.as_ref().is_ok_and(|(_, opened)| opened.high_watermark == 0);
        let mut forgets = false;
        if let Some(key) = key.as_ref().filter(|_| begins) {
            // The checkpoints may speak of an earlier topic of this name.
            let dir = &mut self.dirs[done.dir];
            dir.points_due |= dir.recovery_points.get(key).is_some_and(|point| *point > 0);
            dir.cleaned_due |= dir.cleaned.remove(key).is_some_and(|to| to > 0);
            if is_made && dir.high_watermarks.remove(key).is_some_and(|offset| offset > 0) {
                let offsets = dir.high_watermarks.clone();
                self.tasks[done.dir].push(Task::Checkpoint(HIGH_WATERMARKS, offsets));
                forgets = true;
            }
        }
        let cleaned = key.as_ref().and_then(|key| self.dirs[done.dir].cleaned.get(key).copied());
        let known_start = key.and_then(|key| self.dirs[done.dir].starts.get(&key).copied());
        let (id, generation, dir) = (done.log, done.generation, done.dir);
        let Some(entry) = self.entry(id).filter(|entry| entry.generation == generation) else { return };
        // A log whose move came to nothing is where it was.
        (entry.away, entry.dir) = (false, dir);
        let (mut log, opened) = match done.result {
            Ok(done) => done,
            Err(error) => {
                let result = Err(storage_fault(&error));
                self.disk_failed(dir, &error, inputs);
                return inputs.push(Input::Opened { log: id, generation, result });
            }
        };
        log.set_cleaned_to(cleaned.unwrap_or(0).min(log.end()));
        // It speaks of what is not there any more: what comes in its place is not compacted.
        let less = (cleaned > Some(log.end())).then(|| ((log.name().topic.clone(), log.name().partition), log.end()));
        // Nothing is written to a new log before the checkpoint stops speaking of the earlier one.
        let waits = forgets || log.recovery_point() < log.end();
        let dirty = (forgets || log.is_dirty()).then(|| log.take_dirty());
        // The checkpoint speaks of an earlier topic of this name, whose deletion a crash cut short.
        let stale = known_start.is_some_and(|known| known > opened.start);
        entry.start = Some(opened.start);
        let point = entry.point.take().unwrap_or(0);
        entry.lacks = opened.damaged.then(|| (opened.end, point.max(opened.end + 1)));
        entry.log = Some(log);
        if let Some((key, end)) = less {
            self.dirs[dir].cleaned.insert(key, end);
            self.dirs[dir].cleaned_due = true;
        }
        if id == META_LOG {
            self.reserve_metadata();
        }
        let Some(entry) = self.entry(id) else { return };
        if waits {
            entry.held = Some(Box::new(opened));
            self.held += 1;
        } else {
            inputs.push(Input::Opened { log: id, generation, result: Ok(opened) });
        }
        // A new log goes to disk, too, though nobody waits for that yet.
        if let Some(mut dirty) = dirty {
            if self.held > HELD_FILES_LOGS_MAX {
                (dirty.files, dirty.dirs) = (Vec::new(), Vec::new());
                self.tasks[dir].push(Task::Everything);
            }
            self.tasks[dir].push(Task::Sync { log: id, generation, dirty });
        }
        if stale {
            let starts = self.starts_of(dir);
            self.tasks[dir].push(Task::Starts { starts, moved: Vec::new() });
        }
    }

    /// The metadata log keeps room of its own: on a full disk it still takes what makes room, the deletion of a topic, and
    /// what a broker must hear to do its part in that.
    pub(super) fn reserve_metadata(&mut self) {
        let Some(Entry { dir, log: Some(open), .. }) = self.entry(META_LOG) else { return };
        let Some((base, _)) = open.segments().last() else { return };
        let (dir, path) = (*dir, format!("{}/{base:020}.log", open.name().dir_name()));
        let bytes = u64::from(open.config().segment_bytes);
        if let Ok(file) = self.dirs[dir].disk.open(&path) {
            file.reserve(bytes);
        }
    }

    /// Takes a log away; its files go on a helper thread.
    pub(super) fn delete(&mut self, log: LogId) {
        self.forget_copy(log);
        // It may not have got its name yet.
        self.deleting.values_mut().for_each(|waiting| waiting.retain(|request| request.log != log));
        let Some(entry) = self.entries.get_mut(log.0 as usize).and_then(Option::take) else { return };
        self.dirs[entry.dir].logs = self.dirs[entry.dir].logs.saturating_sub(1);
        // The next topic of its name begins with nothing, also where this log was before it moved.
        let key = (entry.name.topic.clone(), entry.name.partition);
        for dir in &mut self.dirs {
            for known in [&mut dir.recovery_points, &mut dir.starts] {
                if known.contains_key(&key) {
                    Arc::make_mut(known).remove(&key);
                }
            }
            dir.cleaned.remove(&key);
        }
        let name = entry.name.dir_name();
        self.held -= usize::from(entry.held.is_some());
        match entry.log {
            Some(open) => {
                self.deleting.insert(name.clone(), Vec::new());
                self.tasks[entry.dir].push(Task::Delete(name, Box::new(open)));
            }
            // It goes when whoever has it is done.
            None if entry.away => _ = self.deleting.insert(name, Vec::new()),
            None if self.dirs[entry.dir].online => self.clear_away(entry.dir, name, entry.name.topic_id),
            None => {}
        }
    }

    /// A deleted log that could not be opened goes like any other, and gives its room back; unless what lies in its place is of
    /// another topic.
    pub(super) fn clear_away(&mut self, dir: usize, folder: String, id: TopicId) {
        self.deleting.entry(folder.clone()).or_default();
        let (disk, mailbox) = (self.dirs[dir].disk.clone(), self.mailbox.clone());
        self.dirs[dir].openers.run(move || {
            let gone = topic_id_of(&disk, &folder).and_then(|other| {
                // A directory without a topic id is not provably the deleted topic's.
                if !other.is_some_and(|other| is_nearly(other, id)) {
                    return Ok(None);
                }
                let gone = move_away(&disk, &name_of(&folder, id))?;
                disk.sync_dir("").map(|()| Some(gone))
            });
            mailbox.post(Done::ClearedAway { dir, name: folder, gone });
        });
    }

    /// A deleted log's folder has another name: its files go, and the checkpoints forget it.
    pub(super) fn moved_away(&mut self, dir: usize, name: &str, gone: &str) {
        self.released[dir].push(name.to_owned());
        let (disk, gone) = (self.dirs[dir].disk.clone(), gone.to_owned());
        // The folder itself shows, after a crash, that the checkpoints speak of a deleted log: it goes when they do not.
        self.emptied.insert(name.to_owned(), gone.clone());
        self.dirs[dir].openers.run(move || empty_folder(&disk, &gone));
    }

    /// The metadata are current now: a directory that gave way to another topic and was not taken back is a stray.
    pub fn know_topics(&mut self) {
        self.knows_topics = true;
        // One that could not be opened for lack of room is tried again.
        let closed = self.entries.iter().flatten().filter(|entry| entry.log.is_none());
        let wanted: Arc<BTreeSet<String>> = Arc::new(closed.map(|entry| aside_dir_name(&entry.name)).collect());
        for dir in self.dirs.iter().filter(|dir| dir.online) {
            let (disk, wanted, mailbox) = (dir.disk.clone(), Arc::clone(&wanted), self.mailbox.clone());
            let path = dir.path.clone();
            dir.openers.run(move || {
                let names = disk.list("").unwrap_or_default();
                let warn = |message| mailbox.post(Done::Note { level: Level::Warn, message });
                for name in names.iter().filter(|name| is_aside_dir(name) && !wanted.contains(*name)) {
                    // After a failure the next start tries again.
                    if let Ok(Some(kept)) = quarantine(&disk, name, &stray_of_aside(name)) {
                        warn(stray_warning(&path.join(name).display().to_string(), &kept));
                    }
                }
                let earlier = names.iter().filter(|name| is_stray_dir(name)).count();
                if earlier > 0 {
                    warn(format!(
                        "{} holds {earlier} *-stray directories of unknown topics (hint: delete them if their records are \
                         not needed)",
                        path.display()
                    ));
                }
            });
        }
    }

    /// A deleted log's folder is out of the way: whoever waits for its name may have it.
    pub(super) fn name_is_free(&mut self, now: Millis, name: &str, inputs: &mut Vec<Input<'_>>) {
        for request in self.deleting.remove(name).unwrap_or_default() {
            self.open(now, request, inputs);
        }
    }

    /// Gives logs that belong to no topic names that no topic's log has; what is to be said of it.
    pub fn set_strays_aside(&mut self) -> Vec<String> {
        let mut notes = Vec::new();
        for dir in &mut self.dirs {
            let (points, starts) = (Arc::make_mut(&mut dir.recovery_points), Arc::make_mut(&mut dir.starts));
            dir.found.retain(|name| {
                let moved = topic_id_of(&dir.disk, name).and_then(|id| {
                    let aside = stray_dir_name(&name_of(name, id.unwrap_or(TopicId::ZERO)));
                    dir.disk.rename(name, &aside)?;
                    dir.disk.sync_dir("")?;
                    Ok(aside)
                });
                if let (Ok(_), Some((topic, partition))) = (&moved, parse_dir_name(name)) {
                    // The next topic of that name has nothing to do with it.
                    let key = (topic.to_owned(), partition);
                    points.remove(&key);
                    starts.remove(&key);
                    dir.cleaned.remove(&key);
                    (dir.points_due, dir.starts_due) = (true, true);
                }
                let path = dir.path.join(name);
                notes.push(match &moved {
                    Ok(aside) => format!("{} belongs to no topic: it is called {aside} now", path.display()),
                    Err(error) => format!("{} belongs to no topic, and stays as it is: {error}", path.display()),
                });
                moved.is_err()
            });
            // Those that gave way to a topic's logs, and are of none themselves.
            for name in dir.disk.list("").unwrap_or_default().iter().filter(|name| is_aside_dir(name)) {
                let stray = stray_of_aside(name);
                let moved = dir.disk.rename(name, &stray).and_then(|()| dir.disk.sync_dir(""));
                let path = dir.path.join(name);
                notes.push(match moved {
                    Ok(()) => format!("{} belongs to no topic: it is called {stray} now", path.display()),
                    Err(error) => format!("{} belongs to no topic, and stays as it is: {error}", path.display()),
                });
            }
        }
        notes
    }

    /// Logs that are in the directories but belong to no topic: they are left alone.
    pub fn strays(&self) -> Vec<String> {
        let found = self.dirs.iter().flat_map(|dir| dir.found.iter().map(|name| dir.path.join(name)));
        found.map(|path| path.display().to_string()).collect()
    }
}

fn open_log(
    disk: RealDisk,
    dir: usize,
    request: &OpenRequest,
    how: How,
    now: Millis,
    knows_topics: bool,
    (taken_back, notes): (&mut bool, &mut Vec<String>),
) -> DiskResult<(Log<RealDisk>, Opened)> {
    let (name, folder) = (&request.name, request.name.dir_name());
    let mut epochs = None;
    let (mut opening, mut unclean, mut high_watermark) = match how {
        How::AtStart { clean, point, start, high_watermark } => {
            let opening = Opening { clean, recovery_point: point.unwrap_or(0), log_start: start.unwrap_or(0) };
            (opening, !clean, high_watermark)
        }
        How::Again { mut old, start, point } => {
            // What the old handle had written is synced through it, or it would be taken for synced.
            old.sync_all()?;
            if !request.replay
                && let Some(found) = old.go_on(start)?
            {
                old.configure(Arc::clone(&request.config));
                let (start, end, producers, epochs) = (found.start, found.end, found.producers, found.epochs);
                let opened = Opened {
                    dir,
                    start,
                    end,
                    synced: end,
                    producers,
                    epochs,
                    damaged: end < point,
                    ..Opened::default()
                };
                return Ok((*old, opened));
            }
            epochs = Some(old.epochs().clone());
            // The core knows the high watermark better.
            (Opening { clean: true, recovery_point: old.recovery_point().max(point), log_start: start }, false, 0)
        }
    };
    let mut there = exists(&disk, name)?;
    let is_lost = !there && opening.recovery_point > 0;
    let mut id = if there { topic_id_of(&disk, &folder)? } else { None };
    let is_strange = match id {
        Some(id) => !is_nearly(id, name.topic_id),
        // A power cut took the id of one that was just made, before anything in it was promised: it may be a deleted topic's.
        None => unclean && opening.recovery_point == 0,
    };
    if there && is_strange {
        match id.filter(|_| !knows_topics) {
            Some(id) => give_way(&disk, name, id, (opening, high_watermark))?,
            None => {
                let stray = stray_dir_name(&name_of(&folder, id.unwrap_or(TopicId::ZERO)));
                notes.extend(quarantine(&disk, &folder, &stray)?.map(|kept| stray_warning(&folder, &kept)));
            }
        }
        there = false;
    }
    if !there && let Some(known) = take_back(&disk, name)? {
        *taken_back = true;
        (there, id) = (true, Some(name.topic_id));
        (opening, high_watermark) = known;
        unclean = !opening.clean;
    }
    if !there {
        if is_lost {
            let point = opening.recovery_point;
            notes.push(format!("{folder}: its folder is gone, and everything below {point} had been on disk"));
        }
        let log = Log::create(disk, name, Arc::clone(&request.config), now)?;
        return Ok((log, Opened { dir, damaged: is_lost, ..Opened::default() }));
    }
    if unclean {
        // A write that failed as the process ended may be in the page cache only, and count as written there.
        forget_cached(&disk, &folder, opening.recovery_point)?;
    }
    let (mut log, mut found) = Log::open_unsynced(disk, name, Arc::clone(&request.config), opening, now)?;
    if let Some(epochs) = epochs {
        // The flusher may be at the file just now: what the old handle knew counts, and is saved again.
        found.epochs = log.inherit_epochs(epochs);
    }
    if id != Some(name.topic_id) {
        log.claim()?;
    }
    notes.extend(found.notes);
    let content = if request.replay { log.read_all()? } else { Vec::new() };
    let (start, end) = (found.start, found.end);
    let (producers, epochs) = (found.producers, found.epochs);
    let (synced, damaged) = (end, found.damaged);
    Ok((log, Opened { dir, start, end, synced, high_watermark, producers, epochs, unclean, damaged, content }))
}

fn stray_warning(dir: &str, renamed_to: &str) -> String {
    format!(
        "{dir} holds records of another topic with the same name, and was renamed to {renamed_to} (hint: delete it if that \
         topic was deleted)"
    )
}

/// Has a log's segments read from the disk from an offset on.
fn forget_cached(disk: &RealDisk, folder: &str, from: Offset) -> DiskResult<()> {
    let names = disk.list(folder)?;
    let base = |name: &String| name.strip_suffix(".log").and_then(|digits| digits.parse::<Offset>().ok());
    let mut segments: Vec<(Offset, &String)> = names.iter().filter_map(|name| Some((base(name)?, name))).collect();
    segments.sort_unstable();
    let first = segments.partition_point(|(base, _)| *base <= from).saturating_sub(1);
    for (_, name) in &segments[first..] {
        disk.open(&format!("{folder}/{name}"))?.forget_cached();
    }
    Ok(())
}

/// A log's name, by that of its folder.
fn name_of(folder: &str, topic_id: TopicId) -> LogName {
    let (topic, partition) = parse_dir_name(folder).unwrap_or_default();
    LogName { topic: topic.to_owned(), topic_id, partition }
}

/// Whether two ids are the same but for one damaged character of a file: those of two topics differ in dozens of bits.
fn is_nearly(id: TopicId, other: TopicId) -> bool {
    let differ: u32 = id.0.iter().zip(other.0).map(|(a, b)| (a ^ b).count_ones()).sum();
    differ <= 6
}
