//! Tiered storage and backups (KIP-405): the bucket's format, and the work on it as futures over [`ObjectStore`].
//!
//! Begin with [`Manifest`], which lists a partition's objects. `leader.rs` uploads them, and `read.rs` reads them.
//!
//! ```text
//! topics/<topic id>/<partition>/manifest                             the only mutable object
//! topics/<topic id>/<partition>/<offset>-<version>-<writer>.segment  record batches, then their index
//! topics/<topic id>/<partition>/<offset>-<version>-<writer>.page     older entries of the manifest
//! ```
//!
//! Three rules keep the bucket consistent under any failure:
//!
//! 1. Every write of a manifest is conditional on the version before it. A leader begins with such a write, its claim,
//!    and claims again after any failure. So each version has one holder, who makes one attempt to replace it.
//! 2. An object is written before the manifest that refers to it, and its name has the version that is being replaced.
//! 3. An object is deleted only if a later version does not refer to it. By the first two rules, none ever will again.

#![warn(unreachable_pub)]

mod cache;
mod claim;
mod damage;
mod delete;
pub mod erasure;
mod follower;
pub mod format;
mod grace;
mod join;
mod leader;
mod manifest;
mod read;
mod retention;
mod rollback;
mod segment;
mod store;
pub use grace::{GRACE_STEPS, GraceRules, with_grace_copies};

#[cfg(test)]
mod tests;
mod truncate;

pub use manifest::{Manifest, RemoteSegment, TOPICS_PREFIX, TopicInfo, manifest_key, partition_prefix, topic_prefix};
pub use store::{
    ObjectStore, ObjectVersion, PutMode, Store, StoreError, StoreErrorKind, StoreFuture, StoreResult, Upload,
};

pub use cache::Cache;
pub use claim::{Claim, ClaimRequest, Claimed, OpenTransaction, adopt, load_manifest, mark_deleted, version_in};
pub use damage::{Gap, add_lost_end, lacks_manifest, load_or_rebuild};
pub use delete::delete_obsolete;
pub use follower::FollowerTask;
pub use join::join_all;
pub use leader::{Backlog, LeaderTask, Mode, Progress, RewriteLimit, Safeguards};
pub use manifest::MANIFEST_NAME;
pub use read::{RemoteLog, RemoteRead};
pub use truncate::TruncationTask;
