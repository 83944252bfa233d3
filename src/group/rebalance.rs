//! Rebalances and their causes, for the log and for metrics.

use super::GroupId;

/// Why a group rebalances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    pub reason: &'static str,
    /// The member that the reason is about.
    pub member: Option<String>,
    /// The reason has ended a rebalance without a result, instead of beginning one.
    pub is_failure: bool,
}

impl Cause {
    pub(super) fn group(reason: &'static str) -> Cause {
        Cause { reason, member: None, is_failure: false }
    }

    pub(super) fn member(reason: &'static str, id: &str) -> Cause {
        Cause { reason, member: Some(id.to_owned()), is_failure: false }
    }
}

/// A new generation of a classic group, or a new epoch of a group of another type.
#[derive(Debug)]
pub struct Rebalance {
    pub group: GroupId,
    pub protocol: &'static str,
    pub generation: i32,
    pub members: usize,
    pub cause: Cause,
}
