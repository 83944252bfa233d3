//! Finds out which features a release supports, which its version does not show: releases 0.1.0 and 0.2.0 both
//! report 0.1.0.

use super::home::cannot;
use crate::failure::Failure;
use kq::meta::feature::{SHARE, STREAMS, TRANSACTION};
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::BufRead;
use std::path::Path;

/// A feature that stores data which a release without the feature cannot read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StoredFeature {
    Transactions,
    ShareGroups,
    /// ACLs, quotas and SCRAM users.
    SecurityRecords,
    /// Metadata for which Kafka has no records, such as mirrors.
    TableRecords,
    StreamsGroups,
    ReversedMirrors,
    /// The group configs for back-off, delay and key order.
    ShareWaits,
    /// Tiered topics that were restored in place, and so still have the objects of another cluster.
    AdoptedTopics,
    /// In use only while a kqd that did not stop cleanly is down.
    WriteAheadLog,
    /// The limits for topics, and their protection from deletion.
    GuardRails,
    /// A metadata log outside `log.dirs`.
    SeparateMetadataDir,
    /// Partitions in which one in-sync replica need not have flushed a committed record.
    CommitSets,
}

impl StoredFeature {
    const ALL: [StoredFeature; 12] = [
        StoredFeature::Transactions,
        StoredFeature::ShareGroups,
        StoredFeature::SecurityRecords,
        StoredFeature::TableRecords,
        StoredFeature::StreamsGroups,
        StoredFeature::ReversedMirrors,
        StoredFeature::ShareWaits,
        StoredFeature::AdoptedTopics,
        StoredFeature::WriteAheadLog,
        StoredFeature::GuardRails,
        StoredFeature::SeparateMetadataDir,
        StoredFeature::CommitSets,
    ];

    /// The gauge of kqd that is not 0 once the cluster uses the feature. ApiVersions lists features even before that.
    pub fn gauge(self) -> Option<&'static str> {
        match self {
            StoredFeature::Transactions => Some("kqd_transactions_enabled"),
            StoredFeature::ShareGroups => Some("kqd_share_groups_enabled"),
            StoredFeature::StreamsGroups => Some("kqd_streams_groups_enabled"),
            StoredFeature::SecurityRecords => Some("kqd_security_entries"),
            StoredFeature::TableRecords => Some("kqd_table_rows"),
            StoredFeature::ReversedMirrors => Some("kqd_reversed_topics"),
            StoredFeature::ShareWaits => Some("kqd_share_groups_with_waits"),
            StoredFeature::AdoptedTopics => Some("kqd_adopted_topics"),
            StoredFeature::WriteAheadLog => Some("kqd_write_ahead_bytes"),
            StoredFeature::GuardRails => Some("kqd_guard_rails"),
            StoredFeature::CommitSets => Some("kqd_commit_sets"),
            StoredFeature::SeparateMetadataDir => None,
        }
    }

    /// A kqd that supports a feature contains its name, because it sends the name to clients or to the controller.
    fn is_supported_by(self, program: &[u8]) -> bool {
        let has_gauge = || self.gauge().is_some_and(|gauge| contains(program, gauge));
        match self {
            StoredFeature::Transactions => contains(program, TRANSACTION.name),
            StoredFeature::ShareGroups => contains(program, SHARE.name),
            StoredFeature::StreamsGroups => contains(program, STREAMS.name),
            StoredFeature::ReversedMirrors
            | StoredFeature::ShareWaits
            | StoredFeature::WriteAheadLog
            | StoredFeature::CommitSets
            | StoredFeature::GuardRails => has_gauge(),
            StoredFeature::SeparateMetadataDir => contains(program, kqd::internal::LOCATION_FILE),
            // Release 0.4.0 added both, but had no gauge for this one.
            StoredFeature::AdoptedTopics => StoredFeature::ReversedMirrors.is_supported_by(program),
            // This name is not in a table, so the optimizer may split it into instruction operands.
            StoredFeature::SecurityRecords => contains(program, "kq.security.records") || has_gauge(),
            StoredFeature::TableRecords => contains(program, "kq.table.records") || has_gauge(),
        }
    }
}

/// Returns the features that the kqd of the release in `dir` lacks. The file is searched and not run, because the agent
/// may be root and the file's owner not.
///
/// # Errors
/// The release's kqd cannot be read.
pub fn missing_features(dir: &Path) -> Result<Vec<StoredFeature>, Failure> {
    let path = dir.join("bin/kqd");
    let program = fs::read(&path).map_err(|error| cannot("read", &path, &error))?;
    Ok(StoredFeature::ALL.into_iter().filter(|feature| !feature.is_supported_by(&program)).collect())
}

/// Whether the kqd of the release in `dir` has self-healing. False if it cannot be read.
pub fn has_self_healing(dir: &Path) -> bool {
    fs::read(dir.join("bin/kqd")).is_ok_and(|program| contains(&program, kq::declared!(Broker, "self.healing.enable")))
}

pub(super) fn contains(program: &[u8], text: &str) -> bool {
    let text = text.as_bytes();
    let mut rest = program;
    // Unlike a comparison at every position, this is also fast in an unoptimized build.
    while rest.skip_until(text[0]).is_ok_and(|skipped| skipped > 0) {
        if rest.starts_with(&text[1..]) {
            return true;
        }
    }
    false
}
