//! Checks free disk space before anything is written.

use super::compare::State;
use super::entry::{Entry, Kind};
use kq_cli_base::failure::Failure;
use rustix::fs::statvfs;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns a failure if the new files need more than the free space plus the space of the files they replace.
pub(crate) fn check_free_space(entries: &[Entry], states: &[State]) -> Option<Failure> {
    let mut needs: BTreeMap<u64, (&Path, i64)> = BTreeMap::new();
    let mut last: Option<(&Path, u64)> = None;
    for (entry, state) in entries.iter().zip(states) {
        let (Kind::File { stored, .. }, State::Differs { new, .. }) = (&entry.kind, state) else { continue };
        let dir = entry.path.parent().unwrap_or(Path::new("/"));
        let device = match last {
            Some((known, device)) if known == dir => device,
            _ => dir.ancestors().find_map(|above| fs::metadata(above).ok())?.dev(),
        };
        last = Some((dir, device));
        let old = if *new { 0 } else { fs::symlink_metadata(&entry.path).map_or(0, |meta| meta.blocks() * 512) };
        needs.entry(device).or_insert((dir, 0)).1 += *stored as i64 - old as i64;
    }
    let mib = |bytes: u64| bytes as f64 / 1_048_576.0;
    needs.into_values().find_map(|(dir, need)| {
        let there = dir.ancestors().find(|above| above.exists())?;
        let room = statvfs(there).ok()?;
        let need = u64::try_from(need).ok()?;
        let free = room.f_bavail.saturating_mul(room.f_frsize);
        let there = there.display();
        let message = format!("not enough space in {there}: {:.1} MiB needed, {:.1} MiB free", mib(need), mib(free));
        let hint = "free some space on the host and try again; existing files are intact";
        (need > free).then(|| Failure::new("NO_ROOM", message).hint(hint))
    })
}
