//! Unified diffs between a local text file and the host's copy.

use super::entry::Entry;
use super::op::Op;
use crate::agent::Link;
use kq_cli_base::diff::unified;
use std::path::Path;
use std::{fs, io};

/// Fetches the host's copy of a file and returns the diff.
pub(crate) fn show(link: &mut Link, number: u32, from: &Path, entry: &Entry) -> io::Result<Option<String>> {
    link.send(&Op::Show(number).encode())?;
    link.flush()?;
    let mut old = Vec::new();
    link.receive(&mut old)?;
    let Ok(new) = fs::read(from) else { return Ok(None) };
    let path = entry.path.display().to_string();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    Ok(match (text(old), text(new)) {
        (Some(old), Some(new)) => unified([&path, &path], &old, &new),
        _ => Some(format!("--- {path}\n+++ {path}\n(not text)\n")),
    })
}
