//! Recognizes a consumer that is far behind, and throttles it in favor of replication.

use super::consumer::DelayedFetch;
use crate::broker::Broker;
use crate::broker::replica_manager::estimate_bytes;
use kq_base::event::Read;
use kq_base::types::ConnId;
use kq_step::Effect;

/// Limits the response of a fetch that reads old records, because nothing can overtake it once it is sent. Returns
/// whether the fetch has to wait for its turn.
#[inline]
pub(super) fn must_wait(broker: &mut Broker, fetch: &mut DelayedFetch, reads: &[Read]) -> bool {
    let state = &broker.state;
    if fetch.reads_old_records || !broker.replicas.flow().is_replicating(state) {
        return false;
    }
    let threshold = state.tuning.old_read_bytes;
    let lags =
        reads.iter().map(|read| estimate_bytes(state, broker.replicas.table(), read.log, read.upto - read.offset));
    if lags.fold(0, u64::saturating_add) <= threshold {
        return false;
    }

    // The largest batch that the consumer allows still fits behind another partition's records.
    let largest_read = reads.iter().map(|read| read.max_bytes).max().unwrap_or(0);
    let first_limit = largest_read.saturating_mul(2).max(threshold as u32);
    let is_late = broker.replicas.flow().is_replication_late(state);
    let limit =
        if is_late { first_limit } else { broker.fetch.old_reads.grow_limit(state, fetch.to.conn, first_limit) };
    fetch.max_bytes = fetch.max_bytes.min(limit);
    fetch.min_bytes = fetch.min_bytes.min(1);
    fetch.reads_old_records = true;
    is_late
}

/// Asks to learn when a consumer's turn ends. Call it after the response.
#[inline]
pub(super) fn await_end_of_turn(broker: &Broker, conn: ConnId, out: &mut Vec<Effect<'_>>) {
    if broker.fetch.old_reads.has_turn(conn) {
        out.push(Effect::AwaitSent { conn });
    }
}
