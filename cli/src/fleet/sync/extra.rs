//! Finds extraneous paths: those that exist in a listed directory on the host but are not in the listing.

use super::entry::{Entry, Kind};
use super::replace::PARTIAL;
use kq_base::collections::CollectSet;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;

/// Tracks the directories being traversed, outermost first, each with the names that it should contain.
#[derive(Default)]
pub(crate) struct Extras {
    open: Vec<(PathBuf, BTreeSet<OsString>)>,
    keep: BTreeSet<PathBuf>,
    found: Vec<PathBuf>,
}

impl Extras {
    /// `keep` holds paths that were deliberately left out of the listing.
    pub(crate) fn except(keep: Vec<PathBuf>) -> Extras {
        Extras { keep: keep.into_iter().collect_set(), ..Extras::default() }
    }

    /// Marks another path as not extraneous.
    pub(crate) fn keep(&mut self, path: PathBuf) {
        self.keep.insert(path);
    }

    /// Processes the next entry of the listing. A directory's contents follow it, and entries may be repeated.
    pub(crate) fn see(&mut self, entry: &Entry) {
        while self.open.last().is_some_and(|(dir, _)| entry.path.parent() != Some(dir)) {
            self.close();
        }
        if let (Some((_, names)), Some(name)) = (self.open.last_mut(), entry.path.file_name()) {
            names.insert(name.to_owned());
        }
        if entry.kind == Kind::Directory {
            self.open.push((entry.path.clone(), BTreeSet::new()));
        }
    }

    fn close(&mut self) {
        let Some((dir, names)) = self.open.pop() else { return };
        // Skip a directory that does not exist yet, and never follow a symlink in its place.
        if !fs::symlink_metadata(&dir).is_ok_and(|there| there.is_dir()) {
            return;
        }
        for entry in fs::read_dir(&dir).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let partial = name.as_encoded_bytes().starts_with(PARTIAL.as_bytes());
            if !partial && !names.contains(&name) && !self.keep.contains(&entry.path()) {
                self.found.push(entry.path());
            }
        }
    }

    /// Returns all extraneous paths. Call after the last entry.
    pub(crate) fn all(mut self) -> Vec<PathBuf> {
        while !self.open.is_empty() {
            self.close();
        }
        self.found.sort_unstable();
        self.found.dedup();
        self.found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sync::entry::Meta;

    #[test]
    fn listed_entries_are_never_extraneous() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::create_dir(at("conf")).unwrap();
        for name in ["a", "b", "conf/x", "conf/old", "e", "old", "socket"] {
            fs::write(at(name), "").unwrap();
        }
        let mut extras = Extras::except(vec![at("socket")]);
        let meta = Meta { mode: 0, mtime_s: 0, mtime_ns: 0 };
        let file = Kind::File { size: 0, stored: 0, sum: None };
        for (name, kind) in [
            ("", Kind::Directory),
            ("a", file.clone()),
            ("b", file.clone()),
            ("conf", Kind::Directory),
            ("conf/x", file.clone()),
            ("e", file.clone()),
            ("conf", Kind::Directory),
            ("conf/x", file),
        ] {
            let path = if name.is_empty() { dir.path().to_owned() } else { at(name) };
            extras.see(&Entry { path, kind, meta });
        }
        assert_eq!(extras.all(), [at("conf/old"), at("old")]);
    }
}
