//! Prints `.snapshot` (producer state) and `.txnindex` (aborted transaction) files.

use super::segment::optional_long;
use crate::output::Ui;
use kq_base::record::batch::sub_sequence;
use kq_cli_base::failure::Failure;
use kq_client::log_files::snapshot::{aborted_transactions, producers};
use std::path::Path;

/// Prints a producer state snapshot.
pub(crate) fn dump_producers(ui: &mut Ui, path: &Path) -> Result<(), Failure> {
    for p in producers(path)? {
        let txn = optional_long(p.txn_first_offset);
        let mut line =
            format!("producerId: {} producerEpoch: {} coordinatorEpoch: {} ", p.id, p.epoch, p.coordinator_epoch);
        line += &format!("currentTxnFirstOffset: {txn} lastTimestamp: {} ", p.last_timestamp);
        if let Some(sent) = p.batches.front() {
            let first = sub_sequence(sent.last_sequence, sent.offset_delta);
            line += &format!(
                "firstSequence: {first} lastSequence: {} lastOffset: {} ",
                sent.last_sequence, sent.last_offset
            );
            line += &format!("offsetDelta: {} timestamp: {}", sent.offset_delta, sent.timestamp);
        }
        ui.text(&format!("{}\n", line.trim_end()))?;
    }
    Ok(())
}

/// Prints an index of aborted transactions.
pub(crate) fn dump_transactions(ui: &mut Ui, path: &Path) -> Result<(), Failure> {
    for t in aborted_transactions(path)? {
        ui.text(&format!("version: {} producerId: {} firstOffset: {} ", t.version, t.producer_id, t.first_offset))?;
        ui.text(&format!("lastOffset: {} lastStableOffset: {}\n", t.last_offset, t.last_stable_offset))?;
    }
    Ok(())
}
