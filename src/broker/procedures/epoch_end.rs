//! Finds where a leader epoch ends in a partition that this broker leads.

use crate::broker::Broker;
use kq_base::types::{ErrorCode, Offset, Partition};

/// The latest leader epoch up to `epoch`, and its end offset. `None` if `epoch` is negative or has not begun.
pub(crate) fn epoch_end(
    broker: &Broker,
    topic: &str,
    partition: Partition,
    current_epoch: i32,
    epoch: i32,
) -> Result<Option<(i32, Offset)>, ErrorCode> {
    let log = broker.cache().log_of_name(topic, partition)?;
    let leader = broker.replicas.table().leader_at(log, current_epoch)?;
    // The current epoch ends at the log end offset, even if it has no records yet.
    if epoch == leader.epoch {
        return Ok(Some((epoch, leader.end())));
    }
    if !(0..leader.epoch).contains(&epoch) {
        return Ok(None);
    }
    let end = leader.epochs().end_of(epoch, leader.end()).unwrap_or_else(|| {
        // The epoch's records have been deleted, so it ends where the earliest remaining epoch starts.
        let first = leader.epochs().entries().first().map_or(leader.end(), |(_, first)| *first);
        (epoch, first)
    });
    Ok(Some(end))
}
