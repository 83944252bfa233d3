//! Coordinators: state machines whose state is kept in the partitions of an internal topic.
//!
//! To add a coordinator, follow `src/broker/txn/coordinator.rs`:
//!
//! 1. Write the state machine and its records in a module like `src/txn`, and add it to the layer table in `src/lib.rs`.
//! 2. Add a component to `src/broker` that implements `Shard` and creates the internal topic. List it in `Broker` and in
//!    `tests/unit/tidy/components.rs`.
//! 3. Connect it wherever the transaction coordinator is connected: in `continuation.rs`, `purgatory.rs`, `context.rs`,
//!    `events.rs` and `inputs.rs` of `src/broker`, and in `src/engine/shutdown.rs`. If it depends on topics or configs, also
//!    add it to `src/broker/publish.rs`.
//! 4. Serve its key type in `src/api/find_coordinator.rs`, and check that Metadata lists its topic as internal.
//!
//! A new group type needs no coordinator. Follow `src/group/share`, and add variants in `src/group/shard.rs` and
//! `src/group/operation.rs`. The compiler reports every match that you must extend, except `GroupRecord::decode`.

mod confirmation;
mod end_offsets;
mod groups;
mod load;
mod runtime;
mod topics;

pub(crate) use confirmation::{Confirmations, RoundNews, Tenure, Witnesses};
pub(crate) use end_offsets::{EndOffsetWaiters, PartitionEnds};
pub(crate) use groups::GroupCoordinator;
pub(crate) use load::ShardRead;
pub(crate) use runtime::{CoordinatorRuntime, NO_TOKEN, SEGMENT_BYTES_MIN, Shard, ShardMemory, Write};
