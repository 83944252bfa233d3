//! `.kq_epoch`: the broker epoch in which a log directory has last served, and then a line `topic-id partition` for each
//! of its logs that comes from an outdated copy.

use super::checkpoint::CHECKPOINT_BYTES_MAX;
use super::disk::{Disk, DiskResult};
use super::names::{read_optional, replace_file};
use crate::types::{Partition, TopicId};
use std::collections::BTreeSet;
use std::fmt::Write as _;

const FILE: &str = ".kq_epoch";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirEpoch {
    pub epoch: i64,
    pub outdated_logs: BTreeSet<(TopicId, Partition)>,
}

impl DirEpoch {
    /// `None` if the file is missing or malformed, which is no evidence of the directory's age.
    pub(crate) fn read<D: Disk>(disk: &D) -> DiskResult<Option<DirEpoch>> {
        let bytes = read_optional(disk, FILE, CHECKPOINT_BYTES_MAX)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = text.lines();
        let epoch = lines.next().and_then(|line| line.parse().ok());
        Ok(epoch.map(|epoch| DirEpoch { epoch, outdated_logs: lines.filter_map(parse_log).collect() }))
    }

    pub(crate) fn write<D: Disk>(&self, disk: &D) -> DiskResult<()> {
        let mut text = format!("{}\n", self.epoch);
        for (topic, partition) in &self.outdated_logs {
            let _ = writeln!(text, "{topic} {partition}");
        }
        replace_file(disk, "", FILE, text.as_bytes())
    }
}

fn parse_log(line: &str) -> Option<(TopicId, Partition)> {
    let (topic, partition) = line.split_once(' ')?;
    Some((TopicId::from_text(topic)?, partition.parse().ok()?))
}
