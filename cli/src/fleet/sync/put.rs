//! Writes a single file on a host atomically, unless it is already up to date.

use super::Options;
use super::entry::Meta;
use super::replace::{PendingReplacements, io_failure};
use crate::agent::{AgentRequest, Link};
use crate::host::Agent;
use kq_cli_base::diff::unified;
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// Maximum size of an existing file to include in a diff.
const SHOWN_BYTES_MAX: u64 = 1 << 20;

/// Request: write a file. Its content follows in frames, terminated by an empty one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Put {
    to: PathBuf,
    mode: u32,
    dry_run: bool,
    /// Return the previous content.
    diff: bool,
}

/// Writes `content` to the absolute path `to` on a host, creating parent directories. Returns whether the file changed.
///
/// # Errors
/// The disk is full, permission is denied, or a directory is in the way. The old file is left intact.
pub(crate) fn put(agent: &mut Agent, to: &Path, content: &[u8], mode: u32) -> Result<bool, Failure> {
    Ok(put_with(agent, to, content, mode, &Options::default())?.0)
}

/// Like [`put`], with the `dry_run` and `diff` options. Also returns the diff, if one was requested.
///
/// # Errors
/// As for [`put`].
pub(crate) fn put_with(
    agent: &mut Agent,
    to: &Path,
    content: &[u8],
    mode: u32,
    options: &Options,
) -> Result<(bool, Option<String>), Failure> {
    agent.begin(&Put { to: to.to_owned(), mode, dry_run: options.dry_run, diff: options.diff })?;
    let link = agent.link();
    let mut chunks = content.chunks(1 << 20).chain([&[][..]]);
    let sent = chunks.try_for_each(|part| link.send(part)).and_then(|()| link.flush());
    sent.map_err(|error| agent.connection_failure(error))?;
    let (changed, old) = agent.end::<Put>()?;
    let path = to.display().to_string();
    let diff = old.and_then(|old| unified([&path, &path], &old, &String::from_utf8_lossy(content)));
    Ok((changed, diff))
}

impl AgentRequest for Put {
    const NAME: &'static str = "put";
    type Response = (bool, Option<String>);

    fn handle(self, link: &mut Link) -> Result<(bool, Option<String>), Failure> {
        let mut content = Vec::new();
        let mut part = Vec::new();
        loop {
            link.receive(&mut part)
                .map_err(|error| Failure::new("AGENT", "cannot receive the file content").because(error))?;
            if part.is_empty() {
                break;
            }
            content.extend_from_slice(&part);
        }
        let there = fs::symlink_metadata(&self.to).ok().filter(fs::Metadata::is_file);
        let old = there.as_ref().filter(|there| there.len() <= SHOWN_BYTES_MAX.max(content.len() as u64));
        let old = old.and_then(|_| fs::read(&self.to).ok());
        if there.is_some_and(|there| Meta::of(&there).mode == self.mode) && old.as_ref() == Some(&content) {
            return Ok((false, None));
        }
        if !self.dry_run {
            self.write(&content).map_err(|error| io_failure(&self.to, &error))?;
        }
        let shown = self.diff.then(|| String::from_utf8_lossy(&old.unwrap_or_default()).into_owned());
        Ok((true, shown))
    }
}

impl Put {
    fn write(&self, content: &[u8]) -> io::Result<()> {
        fs::create_dir_all(self.to.parent().unwrap_or(Path::new("/")))?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let meta = Meta { mode: self.mode, mtime_s: now.as_secs() as i64, mtime_ns: now.subsec_nanos() };
        let mut replacing = PendingReplacements::default();
        let mut partial = replacing.begin(&self.to)?;
        partial.file.write_all(content)?;
        replacing.finish(partial, &meta)?;
        replacing.commit(|_| Ok(())).1.into_iter().next().map_or(Ok(()), |(_, error)| Err(error))
    }
}
