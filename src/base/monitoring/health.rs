//! The evidence of a node's health. Health checks, probes, metrics and the controller all use the same.

use crate::types::{DiskSpace, Millis, NodeId, Offset};
use std::ops::Range;

/// The first line of `/readyz` on a node that has started, but has a fault of its own.
pub const OUT_OF_SERVICE: &str = "out of service";

/// A certificate is due for renewal this many days before it expires.
pub const RENEWAL_DAYS: u64 = 30;

/// The expiry of a certificate that a node presents, or of one of its issuers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateExpiry {
    pub subject: String,
    pub is_issuer: bool,
    /// By the wall clock.
    pub expires_at: Millis,
}

/// What storage has last observed of a log directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirHealth {
    pub path: String,
    /// When it last completed a synced write.
    pub synced_at: Option<Millis>,
    /// The start of a write or sync that has taken longer than `log.dir.stall.timeout.ms`, and has not ended.
    pub stalled_since: Option<Millis>,
    /// During that stall, appends still reach the page cache.
    pub only_syncs_stall: bool,
    /// The median duration of the recent probe writes, without their wait in a queue.
    pub probe_ms: Millis,
    /// `None` is unknown.
    pub space: Option<DiskSpace>,
    /// Equal for this node's directories on one file system.
    pub file_system: u64,
    /// Only the reserve is left, so producers and replication must not use more space.
    pub is_full: bool,
    /// Why no file can be created or extended, as without inodes or quota.
    pub allocation_error: Option<String>,
    /// It holds the metadata log.
    pub has_metadata: bool,
    /// About how many bytes fetches have loaded from the disk since the start.
    pub loaded_bytes: u64,
    /// The broker epoch that this process has stored in the directory.
    pub epoch: Option<i64>,
    /// Logs from an outdated copy of the directory wait for a leader or an operator.
    pub has_outdated_logs: bool,
}

/// Offsets of a replica that cannot be read.
pub type DamagedRange = Range<Offset>;

/// Something that an operator should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub node: NodeId,
    /// A stable name for programs, such as `disk_stalled`.
    pub kind: &'static str,
    /// The cluster still counts as healthy.
    pub is_warning: bool,
    pub cause: String,
    /// The next command.
    pub hint: String,
}

impl DirHealth {
    /// Whether less than 15 % is free, as in the alert `KqDiskSpaceLow`.
    pub fn is_nearly_full(&self) -> bool {
        self.is_full || self.space.is_some_and(|space| space.usable_bytes < space.total_bytes / 100 * 15)
    }
}
