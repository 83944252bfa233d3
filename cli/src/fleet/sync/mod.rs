//! Copies files and directories to hosts. Only changes are sent, each file is replaced atomically, and modes, symlinks
//! and modification times are preserved. A [`Source`] is scanned once and pushed to many hosts, each of which reports
//! what it needs. [`put`] writes a single file from memory.
//!
//! Owners, hard links and extended attributes are not copied. New files belong to the login user, and a replaced file
//! keeps its owner.

mod blocks;
mod chunk_cache;
mod compare;
mod contents;
mod delta;
mod diff;
mod entry;
mod extra;
mod free_space;
mod fs_ops;
mod identity;
mod op;
mod protect;
mod put;
mod rate_limit;
mod receive;
mod replace;
mod send;
mod source;
mod staging;
mod switch;

pub(crate) use identity::{CompareIdentity, Identity, IdentityChange};
pub(crate) use protect::Excludes;
pub(crate) use put::{Put, put, put_with};
pub(crate) use receive::ReceiveFiles;
pub(crate) use source::Source;
pub(crate) use switch::Switch;

use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// A local file or directory and its destination on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The local path.
    pub from: PathBuf,
    /// The absolute path on the host.
    pub to: PathBuf,
}

/// Options for a copy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Compare checksums instead of sizes and modification times.
    pub checksum: bool,
    /// Delete extraneous files from the destination directories.
    pub delete: bool,
    /// Change nothing.
    pub dry_run: bool,
    /// Bandwidth limit in bytes per second, shared by all hosts.
    pub bytes_per_s: Option<u64>,
    /// Produce diffs of changed text files.
    pub diff: bool,
}

/// The result of a copy or dry run on one host.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// Files, symlinks and directories that were created or updated.
    pub changed: u64,
    /// Entries that were already up to date.
    pub unchanged: u64,
    /// Entries that could not be copied or deleted.
    pub failed: u64,
    /// Extraneous paths that were deleted. A directory counts as one.
    pub deleted: u64,
    /// Entries skipped because they are in a data directory on the host, or would part a broker from its data.
    pub skipped: u64,
    /// The data directories that were skipped.
    pub data_dirs: Vec<PathBuf>,
    /// What the copy did about the identity of a broker.
    pub warnings: Vec<String>,
    /// Bytes of file content sent over the connection.
    pub sent_bytes: u64,
    /// The failures, truncated to a limit.
    pub failures: Vec<Failure>,
    /// The action taken for each path, truncated to a limit.
    pub paths: Vec<String>,
    /// Unified diffs of the changed text files.
    pub diffs: Vec<String>,
}

impl Outcome {
    /// Counts one item as changed or unchanged.
    pub fn count(&mut self, changed: bool, what: &str) {
        *(if changed { &mut self.changed } else { &mut self.unchanged }) += 1;
        self.paths.extend(changed.then(|| what.to_owned()));
    }

    /// Summarises the host's failures as one. If there are several, each is reported first.
    pub fn failure(&self, reporter: &dyn Reporter, host: &str) -> Option<Failure> {
        if self.failures.len() > 1 {
            self.failures.iter().for_each(|failure| reporter.error(failure));
            let message = format!("{} paths could not be updated on {host}", self.failed);
            return Some(Failure::new(&self.failures[0].code, message).on(host));
        }
        self.failures.first().cloned()
    }
}
