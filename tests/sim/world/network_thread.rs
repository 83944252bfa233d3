//! The checks that kqd's network threads run on a frame, and that the node then skips.

use super::Cluster;
use crate::coverage;
use crate::scenario::Part;
use kq::api::produce::summarize;
use kq::api::verify_fetch_response;
use kq_base::record::{HEADER_BYTES, ValidationSummary};
use kq_step::{Channel, VerifiedFetch};

/// The bytes that kqd decompresses for one read of a connection.
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;

impl Cluster {
    pub(super) fn summarize_request(&self, conn: u64, frame: &[u8]) -> Option<ValidationSummary> {
        if !self.is_checked_by_thread(frame) {
            return None;
        }

        // As in kqd, only some connections have a budget.
        let mut budget = if conn.is_multiple_of(2) { DECOMPRESSED_BYTES_MAX } else { 0 };
        let summary = summarize(frame, &mut budget)?;
        coverage::work("requests checked by a network thread", 1);
        Some(summary)
    }

    pub(super) fn verify_peer_response(&self, channel: Channel, frame: &[u8]) -> Option<VerifiedFetch> {
        if channel != Channel::Fetch || !self.is_checked_by_thread(frame) {
            return None;
        }

        let verified = verify_fetch_response(frame)?;
        coverage::work("responses checked by a network thread", 1);
        Some(verified)
    }

    fn is_checked_by_thread(&self, frame: &[u8]) -> bool {
        // A shorter frame has no batch.
        frame.len() > HEADER_BYTES && self.scenario.has(Part::NetworkThreads)
    }
}
