//! Rebalances and their causes, for the log, metrics and the groups' histories.

use super::GroupId;
use super::history::MemberClient;

/// Why a group rebalances, or evicts a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    pub reason: &'static str,
    /// The member that the reason is about.
    pub member: Option<String>,
    /// That member's client, if it is known.
    pub client: Option<Box<MemberClient>>,
    /// The reason has ended a rebalance without a result, instead of beginning one.
    pub is_failure: bool,
}

impl Cause {
    pub(super) fn group(reason: &'static str) -> Cause {
        Cause { reason, member: None, client: None, is_failure: false }
    }

    pub(super) fn member(reason: &'static str, id: &str) -> Cause {
        Cause { reason, member: Some(id.to_owned()), client: None, is_failure: false }
    }

    /// Adds the member's client ID and host, and the reason that the client has given.
    pub(super) fn with_client(self, id: &str, host: &str, reason: &str) -> Cause {
        Cause { client: Some(Box::new(MemberClient::new(id, host, reason))), ..self }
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
