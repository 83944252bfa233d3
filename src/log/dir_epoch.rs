//! `.kq_epoch`: the broker epoch in which a log directory has last served, and then a line `topic-id partition` for each
//! of its logs that comes from an outdated copy.
//!
//! `broker-epoch-checkpoint` has the same, because `mv data/* spare/` leaves dot files behind. Release 0.6.0 writes only
//! the first.

use super::checkpoint::CHECKPOINT_BYTES_MAX;
use super::disk::{Disk, DiskResult};
use super::names::{read_optional, replace_file};
use kq_base::types::{Partition, TopicId};
use std::collections::BTreeSet;
use std::fmt::Write as _;

const DOT_FILE: &str = ".kq_epoch";
const PLAIN_FILE: &str = "broker-epoch-checkpoint";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirEpoch {
    pub epoch: i64,
    pub outdated_logs: BTreeSet<(TopicId, Partition)>,
}

/// What the two files of a directory say.
pub struct StoredEpoch {
    /// `None` if both are missing or malformed, which is no evidence of the directory's age.
    pub latest: Option<DirEpoch>,
    /// The other files have served in an epoch that the directory's dot files have missed.
    pub has_old_dot_files: bool,
}

impl DirEpoch {
    pub fn read<D: Disk>(disk: &D) -> DiskResult<StoredEpoch> {
        let dot = DirEpoch::read_file(disk, DOT_FILE)?;
        let plain = DirEpoch::read_file(disk, PLAIN_FILE)?;
        let epoch_of = |stored: &Option<DirEpoch>| stored.as_ref().map(|stored| stored.epoch);
        let has_old_dot_files = epoch_of(&dot) < epoch_of(&plain);
        Ok(StoredEpoch { latest: if has_old_dot_files { plain } else { dot }, has_old_dot_files })
    }

    fn read_file<D: Disk>(disk: &D, name: &str) -> DiskResult<Option<DirEpoch>> {
        let bytes = read_optional(disk, name, CHECKPOINT_BYTES_MAX)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = text.lines();
        let epoch = lines.next().and_then(|line| line.parse().ok());
        Ok(epoch.map(|epoch| DirEpoch { epoch, outdated_logs: lines.filter_map(parse_log).collect() }))
    }

    pub fn write<D: Disk>(&self, disk: &D) -> DiskResult<()> {
        let mut text = format!("{}\n", self.epoch);
        for (topic, partition) in &self.outdated_logs {
            let _ = writeln!(text, "{topic} {partition}");
        }
        // In this order, a crash between the two cannot make the dot files look old.
        replace_file(disk, "", DOT_FILE, text.as_bytes())?;
        replace_file(disk, "", PLAIN_FILE, text.as_bytes())
    }
}

fn parse_log(line: &str) -> Option<(TopicId, Partition)> {
    let (topic, partition) = line.split_once(' ')?;
    Some((TopicId::from_text(topic)?, partition.parse().ok()?))
}
