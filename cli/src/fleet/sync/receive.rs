//! The receiving side: compares each batch of the listing with the file system, requests the missing contents and
//! writes them. After an error that would affect every file, it makes no more changes and only drains the stream.

use super::Outcome;
use super::compare::{Need, State, existing_metadata, state};
use super::entry::{Entry, Kind, Meta, decode};
use super::extra::Extras;
use super::free_space::check_free_space;
use super::fs_ops::{make_folder, remove, touch, with_parent};
use super::identity::{Identity, IdentityChange};
use super::protect::{Excludes, Protected, enclosing_data_dir, find_protected, is_data_dir};
use super::replace::{PendingReplacements, io_failure, is_fatal};
use super::staging::StagedDir;
use crate::agent::{AgentRequest, Link};
use kq_base::wire::{Reader, WireError};
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum number of failures reported. The rest are only counted.
const FAILURES_MAX: usize = 20;
/// Maximum number of paths reported after a copy and after a dry run.
const PATHS_MAX: (usize, usize) = (1_000, 20_000);

/// Request: receive the files whose listing follows.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReceiveFiles {
    pub checksum: bool,
    pub delete: bool,
    pub dry_run: bool,
    /// Directories to create atomically.
    pub whole: Vec<PathBuf>,
    /// Paths that were skipped by the sender and must not be deleted.
    pub keep: Vec<PathBuf>,
    /// The destinations of the copied items.
    pub roots: Vec<PathBuf>,
    /// Patterns of paths that are not deleted.
    pub excludes: Vec<String>,
    /// The files that are brokers' configurations.
    pub identities: BTreeMap<PathBuf, Identity>,
}

impl AgentRequest for ReceiveFiles {
    const NAME: &'static str = "take";
    type Response = Outcome;

    fn idle_timeout(&self) -> Duration {
        // The agent sends nothing while it compares and syncs files. With `checksum` it reads all their contents.
        Duration::from_secs(if self.checksum { 3600 } else { 600 })
    }

    fn handle(mut self, link: &mut Link) -> Result<Outcome, Failure> {
        let extras = Extras::except(std::mem::take(&mut self.keep));
        let whole: Vec<PathBuf> =
            self.whole.iter().filter(|destination| !self.dry_run && !destination.exists()).cloned().collect();
        let mut taking = FileReceiver {
            staged: Vec::new(),
            seen: 0,
            excludes: Excludes::new(&self.excludes)?,
            skipping: None,
            request: self,
            outcome: Outcome::default(),
            replacing: PendingReplacements::default(),
            folders: Vec::new(),
            extras,
            missing: None,
            lost: None,
            stopped: false,
        };
        for destination in whole {
            match StagedDir::begin(&destination) {
                Ok(aside) => taking.staged.push(aside),
                Err(failure) => taking.stop(failure),
            }
        }
        taking.receive(link).map_err(|error| Failure::new("AGENT", "the copy was interrupted").because(error))?;
        taking.finish();
        taking.place_folders();
        Ok(taking.outcome)
    }
}

/// The receiver's state during a copy.
pub(super) struct FileReceiver {
    pub(super) request: ReceiveFiles,
    pub(super) outcome: Outcome,
    pub(super) replacing: PendingReplacements,
    folders: Vec<(PathBuf, Meta)>,
    staged: Vec<StagedDir>,
    seen: u64,
    extras: Extras,
    excludes: Excludes,
    /// A protected entry, which is skipped together with everything below it.
    skipping: Option<PathBuf>,
    /// A directory that does not exist, so that nothing below it needs to be checked.
    missing: Option<PathBuf>,
    /// A directory that could not be created. Entries below it are not reported separately.
    lost: Option<PathBuf>,
    pub(super) stopped: bool,
}

impl FileReceiver {
    fn receive(&mut self, link: &mut Link) -> io::Result<()> {
        let mut frame = Vec::new();
        loop {
            link.receive(&mut frame)?;
            if frame.is_empty() {
                return Ok(());
            }
            let mut entries = entries(&frame).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            self.seen += entries.len() as u64;
            for entry in &mut entries {
                self.staged.iter().for_each(|aside| aside.redirect(&mut entry.path));
            }
            let mut states: Vec<State> = entries.iter().map(|entry| self.compare(entry)).collect();
            if let Some(failure) = check_free_space(&entries, &states) {
                self.stop(failure);
            }
            if self.stopped {
                states.fill(State::Blocked);
            }
            let lacks: Vec<u8> = states.iter().map(|state| state.need() as u8).collect();
            link.send(&lacks)?;
            link.flush()?;
            for (entry, state) in entries.iter().zip(&mut states) {
                self.prepare(entry, state);
            }
            if lacks.iter().any(|lack| *lack != Need::Nothing as u8) {
                self.contents(link, &entries, &states, &lacks)?;
            }
        }
    }

    /// Whether an entry would be written into a data directory or would replace a protected path.
    fn must_skip(&mut self, entry: &Entry) -> bool {
        let path = &entry.path;
        if self.skipping.as_ref().is_some_and(|skipped| path.starts_with(skipped)) {
            return true;
        }
        let enclosing = if self.request.roots.contains(path) { enclosing_data_dir(path) } else { None };
        let protected = match enclosing {
            Some(dir) => Some(Protected::Data(dir)),
            None if entry.kind == Kind::Directory => is_data_dir(path).then(|| Protected::Data(path.clone())),
            None if path.is_dir() => self.find_protected(path),
            None => None,
        };
        let Some(protected) = protected else { return false };
        self.report(protected);
        self.extras.keep(path.clone());
        self.skipping = Some(path.clone());
        true
    }

    fn find_protected(&self, path: &Path) -> Option<Protected> {
        find_protected(path, &|path| {
            self.request.roots.iter().any(|root| path != root && self.excludes.matches(root, path))
        })
    }

    fn report(&mut self, protected: Protected) {
        if let Protected::Data(dir) = protected
            && !self.outcome.data_dirs.contains(&dir)
        {
            self.outcome.data_dirs.push(dir);
        }
    }

    fn compare(&mut self, entry: &Entry) -> State {
        if self.must_skip(entry) {
            self.outcome.skipped += 1;
            return State::Blocked;
        }
        if self.request.delete {
            self.extras.see(entry);
        }
        if self.missing.as_ref().is_some_and(|missing| !entry.path.starts_with(missing)) {
            self.missing = None;
        }
        let there = if self.missing.is_some() { Ok(None) } else { existing_metadata(entry) };
        let found = there.and_then(|there| Ok((state(entry, there.as_ref(), self.request.checksum)?, there)));
        let (state, there) = match found {
            Ok(found) => found,
            Err(error) => {
                self.fail(&entry.path, &error);
                return State::Blocked;
            }
        };
        if entry.kind == Kind::Directory && !there.is_some_and(|there| there.is_dir()) && self.missing.is_none() {
            self.missing = Some(entry.path.clone());
        }
        match state {
            State::Blocked if self.request.delete => {
                let lack = if matches!(entry.kind, Kind::File { .. }) { Need::Content } else { Need::Nothing };
                State::Differs { new: false, lack }
            }
            State::Blocked => {
                let failure =
                    Failure::new("FILE", format!("cannot write {}: a directory is in the way", entry.path.display()));
                self.record_failure(failure.hint("remove it on the host, or use --delete"));
                State::Blocked
            }
            State::Differs { new: false, .. } if self.must_keep_identity(entry) => {
                self.outcome.skipped += 1;
                State::Blocked
            }
            state => state,
        }
    }

    /// Whether an entry would part a broker from its data. Warns about any change of a broker's identity.
    fn must_keep_identity(&mut self, entry: &Entry) -> bool {
        let new = self.request.identities.get(&entry.path).cloned().unwrap_or_default();
        let is_file = entry.kind != Kind::Directory && entry.path.is_file();
        let Some(change) = is_file.then(|| new.replacing(&entry.path)).flatten() else { return false };
        let IdentityChange { description, foreign_dir, dropped_dir } = change;
        let path = entry.path.display();
        let data_dir = foreign_dir.or(dropped_dir);
        self.outcome.warnings.push(match &data_dir {
            Some(dir) => format!(
                "skipped {path}: it would change {description}, which does not fit the data in {dir} (hint: make your \
                 other changes in that host's own file)"
            ),
            None => format!("the copy of {path} changes {description} (hint: each broker needs an ID of its own)"),
        });
        data_dir.is_some()
    }

    /// Applies the changes that need no content: directories, symlinks, permissions and times.
    fn prepare(&mut self, entry: &Entry, state: &mut State) {
        let Entry { path, kind, meta } = entry;
        if self.lost.as_ref().is_some_and(|lost| path.starts_with(lost)) {
            *state = State::Blocked;
        }
        if self.stopped {
            return;
        }
        match *state {
            State::Same => self.outcome.unchanged += 1,
            State::Blocked => return,
            _ if !self.request.dry_run => {}
            State::Touch => return self.record_change("touch", path),
            State::Differs { new, .. } => return self.record_change(if new { "new" } else { "change" }, path),
        }
        let done = match (kind, *state) {
            (Kind::Directory, state) => {
                self.folders.push((path.clone(), *meta));
                if matches!(state, State::Differs { .. }) { make_folder(path) } else { Ok(()) }
            }
            (_, State::Touch) => touch(path, kind, meta),
            (Kind::Link(target), State::Differs { .. }) => self.make_link(path, target, meta),
            _ => return,
        };
        match (done, *state) {
            (Ok(()), State::Touch) => self.record_change("touch", path),
            (Ok(()), State::Differs { new, .. }) => self.record_change(if new { "new" } else { "change" }, path),
            (Ok(()), _) => {}
            (Err(error), _) => {
                if *kind == Kind::Directory {
                    self.lost = Some(path.clone());
                }
                self.fail(path, &error);
                *state = State::Blocked;
            }
        }
    }

    fn make_link(&mut self, path: &Path, target: &Path, meta: &Meta) -> io::Result<()> {
        let partial = self.replacing.temp_path(path);
        with_parent(path, || symlink(target, &partial))?;
        let placed = touch(&partial, &Kind::Link(PathBuf::new()), meta)
            .and_then(|()| self.make_way(path))
            .and_then(|()| fs::rename(&partial, path));
        placed.inspect_err(|_| {
            let _ = fs::remove_file(&partial);
        })
    }

    /// Removes a directory that is in the way of a file, if deletion is enabled.
    pub(super) fn make_way(&self, path: &Path) -> io::Result<()> {
        let dir = self.request.delete && fs::symlink_metadata(path).is_ok_and(|meta| meta.is_dir());
        if dir { fs::remove_dir_all(path) } else { Ok(()) }
    }

    /// Deletes extraneous paths, then sets the directories' permissions and times, since every earlier change updates
    /// the times.
    fn finish(&mut self) {
        for path in std::mem::take(&mut self.extras).all() {
            if self.stopped {
                break;
            }
            if let Some(protected) = self.find_protected(&path) {
                self.report(protected);
                continue;
            }
            match if self.request.dry_run { Ok(()) } else { remove(&path) } {
                Ok(()) => {
                    self.note("delete", &path);
                    self.outcome.deleted += 1;
                }
                Err(error) => {
                    self.outcome.failed += 1;
                    self.fail(&path, &error);
                }
            }
        }
        for (path, meta) in std::mem::take(&mut self.folders).iter().rev() {
            let there = fs::symlink_metadata(path).map(|there| Meta::of(&there));
            if there.is_ok_and(|there| there.mode != meta.mode || !there.same_time(meta))
                && let Err(error) = touch(path, &Kind::Directory, meta)
            {
                self.fail(path, &error);
            }
        }
    }

    pub(super) fn record_change(&mut self, what: &str, path: &Path) {
        self.outcome.changed += 1;
        self.note(what, path);
    }

    /// Renames the staged directories into place if the copy is complete.
    fn place_folders(&mut self) {
        let complete = self.outcome.failures.is_empty()
            && self.outcome.changed + self.outcome.unchanged == self.seen
            && !self.request.dry_run;
        let aside = std::mem::take(&mut self.staged);
        for aside in aside.iter().filter(|_| complete) {
            if let Err(error) = aside.commit() {
                self.fail(&aside.destination, &error);
            }
        }
    }

    pub(super) fn note(&mut self, what: &str, path: &Path) {
        let most = if self.request.dry_run { PATHS_MAX.1 } else { PATHS_MAX.0 };
        if self.outcome.paths.len() < most {
            self.outcome.paths.push(format!("{what} {}", path.display()));
        }
    }

    /// Records a write error.
    pub(super) fn fail(&mut self, path: &Path, error: &io::Error) {
        let failure = io_failure(path, error);
        if is_fatal(error) { self.stop(failure) } else { self.record_failure(failure) }
    }

    pub(super) fn record_failure(&mut self, failure: Failure) {
        if self.outcome.failures.len() < FAILURES_MAX {
            self.outcome.failures.push(failure);
        }
    }

    fn stop(&mut self, failure: Failure) {
        if !self.stopped {
            self.outcome.failures.insert(0, failure);
        }
        self.stopped = true;
        // Discard uncommitted files to free their disk space.
        self.replacing = PendingReplacements::default();
    }
}

fn entries(frame: &[u8]) -> Result<Vec<Entry>, WireError> {
    let mut listing = Reader::new(frame);
    let mut entries = Vec::<Entry>::new();
    while listing.remaining() > 0 {
        let before = entries.last().map_or(Path::new(""), |entry| &entry.path);
        entries.push(decode(before, &mut listing)?);
    }
    Ok(entries)
}
