//! Coordinators: state machines whose state is kept in the partitions of an internal topic.

mod confirmation;
mod end_offsets;
mod groups;
mod load;
mod runtime;
mod topics;

pub use confirmation::{Confirmations, RoundNews, Tenure, Witnesses};
pub use end_offsets::{EndOffsetWaiters, PartitionEnds};
pub use groups::GroupCoordinator;
pub use load::ShardRead;
pub use runtime::{CoordinatorRuntime, NO_TOKEN, SEGMENT_BYTES_MIN, Shard, ShardMemory, Write};
