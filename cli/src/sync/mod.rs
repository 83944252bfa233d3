//! Files and folders from here to hosts: modes, symlinks and times kept, only what changed, and each file whole or not at
//! all. A [`Source`] is looked at once and pushed to many hosts, each of which says what it lacks; [`put`] is for a file
//! that stands in memory. Owners, hard links and extended attributes are not kept: new
//! files belong to who logs in, and a file that replaces another keeps that one's owner.

mod aside;
mod blocks;
mod compare;
mod contents;
mod delta;
mod diff;
mod entry;
mod extra;
mod op;
mod pace;
mod pieces;
mod place;
mod protect;
mod put;
mod replace;
mod room;
mod send;
mod source;
mod switch;
mod take;

pub use protect::Excludes;
pub use put::{Put, put, put_with};
pub use source::Source;
pub use switch::Switch;
pub use take::Take;

use crate::failure::Failure;
use crate::ui::Ui;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// A file or folder here, and its absolute place on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// Here.
    pub from: PathBuf,
    /// There.
    pub to: PathBuf,
}

/// How to copy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Compare contents, not sizes and times.
    pub checksum: bool,
    /// Remove what is not here from folders there.
    pub delete: bool,
    /// Change nothing.
    pub dry_run: bool,
    /// Bytes sent to all hosts together in a second, at most.
    pub bytes_per_s: Option<u64>,
    /// Say how text files differ.
    pub diff: bool,
}

/// What was done on a host, or would be.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// Files, links and folders that are as here now, and were not.
    pub changed: u64,
    /// Those that were already.
    pub unchanged: u64,
    /// Those that are not as here.
    pub failed: u64,
    /// What is not here, and not there any more; a folder counts as one.
    pub deleted: u64,
    /// Those that were left alone because they are in a data directory there.
    pub skipped: u64,
    /// The data directories that were left alone.
    pub data_dirs: Vec<PathBuf>,
    /// Bytes that went over the line for the content of files.
    pub sent_bytes: u64,
    /// Why some failed: the first of them.
    pub failures: Vec<Failure>,
    /// What was done to which path: the first of them.
    pub paths: Vec<String>,
    /// How text files differ, as `diff -u` says it.
    pub diffs: Vec<String>,
}

impl Outcome {
    /// One more thing that was done, or was so already.
    pub fn count(&mut self, changed: bool, what: &str) {
        *(if changed { &mut self.changed } else { &mut self.unchanged }) += 1;
        self.paths.extend(changed.then(|| what.to_owned()));
    }

    /// What went wrong on the host, as one failure; when there was more, each is told by itself.
    pub fn failure(&self, ui: &Ui, host: &str) -> Option<Failure> {
        if self.failures.len() > 1 {
            self.failures.iter().for_each(|failure| ui.error(failure));
            let message = format!("{} things on {host} are not as here", self.failed);
            return Some(Failure::new(&self.failures[0].code, message).on(host));
        }
        self.failures.first().cloned()
    }
}
