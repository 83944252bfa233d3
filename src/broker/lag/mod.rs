//! Lag in seconds: the age of the oldest record that a group has not processed.
//!
//! A partition's leader finds it, with [`LagSearches`]. For a scrape, a coordinator asks the leaders through
//! [`LagTimes`].

mod bucket;
mod searches;
mod times;

pub(crate) use searches::{LagSearches, POSITIONS_MAX};
pub(crate) use times::LagTimes;

use kq_base::types::{ErrorCode, Millis, Offset, Partition, TopicId};
use std::sync::Arc;

/// How far a group has come in a partition.
#[derive(Clone, Debug)]
pub(crate) struct Position {
    pub topic: TopicId,
    pub partition: Partition,
    /// The committed offset or a share-partition's start offset. -1 stands for the log start offset.
    pub offset: Offset,
    pub group: Arc<str>,
    /// The group's delay and retries are no lag.
    pub is_share_group: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct LagTime {
    /// `None` if the record has no timestamp.
    pub age_ms: Option<Millis>,
    /// The record's age over `retention.ms`, or the bytes from it on over `retention.bytes`, whichever is larger.
    pub retention_ratio: f64,
    /// The record is only in the bucket, which is not read.
    pub is_estimate: bool,
}

impl LagTime {
    pub(crate) const NONE: LagTime = LagTime { age_ms: Some(0), retention_ratio: 0.0, is_estimate: false };
}

pub(crate) type LagResult = Result<LagTime, ErrorCode>;
