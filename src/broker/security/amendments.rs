//! Changes that the authorization stage makes to responses: errors for the denied parts of a request, and filters.

use super::{Access, Caller};
use crate::broker::context::NodeState;
use kq_base::types::ConnId;
use kq_base::wire::{Chunk, WireError};
use kq_step::Effect;
use std::collections::BTreeMap;
use std::fmt;

/// The requests with a pending amendment on one connection may total this size. An amendment holds a part of its
/// request.
const CONNECTION_BYTES_MAX: usize = 128 << 20;
/// Every request counts as at least this size, which limits their number.
const REQUEST_BYTES_MIN: usize = 64 << 10;

/// Takes the API version and the response frame, and returns the new frame.
type Rewrite = Box<dyn FnOnce(&Access<'_>, i16, &[u8]) -> Result<Vec<Chunk>, WireError> + Send>;

/// A change to a response that its handler has yet to send.
pub(crate) struct Amendment(Rewrite);

impl Amendment {
    pub(crate) fn new(
        rewrite: impl FnOnce(&Access<'_>, i16, &[u8]) -> Result<Vec<Chunk>, WireError> + Send + 'static,
    ) -> Self {
        Amendment(Box::new(rewrite))
    }
}

impl fmt::Debug for Amendment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Amendment")
    }
}

/// An amendment with the request that it belongs to.
#[derive(Debug)]
pub(crate) struct PendingAmendment {
    pub amendment: Amendment,
    pub caller: Caller,
    pub api: &'static str,
    pub version: i16,
    pub listener: usize,
    pub request_bytes: usize,
}

impl PendingAmendment {
    fn apply(self, state: &NodeState, chunks: &[Chunk]) -> Result<Vec<Chunk>, String> {
        let api = self.api;
        match chunks {
            // As in Kafka, closing the connection is the only way to report an error with acks=0.
            [] => Err(format!("a {api} request without a response was partly denied")),
            [Chunk::Bytes(frame)] => {
                let access = Access::new(state, &self.caller).for_request(api, self.listener);
                (self.amendment.0)(&access, self.version, frame)
                    .map_err(|error| format!("cannot apply ACLs to a {api} response: {error}"))
            }
            _ => Err(format!("cannot apply ACLs to a {api} response that contains file ranges")),
        }
    }
}

/// The pending amendments, by connection and slot.
#[derive(Debug, Default)]
pub(crate) struct Amendments {
    pending: BTreeMap<(ConnId, u64), PendingAmendment>,
}

impl Amendments {
    /// # Errors
    /// The connection has too many pending amendments. The request must not be handled.
    pub(crate) fn insert(&mut self, conn: ConnId, slot: u64, amendment: PendingAmendment) -> Result<(), String> {
        let earlier = self.pending.range((conn, 0)..=(conn, u64::MAX));
        let bytes: usize = earlier.map(|(_, pending)| pending.request_bytes.max(REQUEST_BYTES_MIN)).sum();
        if bytes >= CONNECTION_BYTES_MAX {
            return Err(format!("too many partly denied or filtered {} requests are in flight", amendment.api));
        }
        self.pending.insert((conn, slot), amendment);
        Ok(())
    }

    pub(super) fn remove(&mut self, conn: ConnId, slot: u64) {
        self.pending.remove(&(conn, slot));
    }

    pub(super) fn disconnected(&mut self, conn: ConnId) {
        self.pending.retain(|(of, _), _| *of != conn);
    }

    /// Amends the responses in `effects`. One that cannot be amended is not sent, and its connection is closed.
    #[inline]
    pub(crate) fn apply(&mut self, state: &NodeState, effects: &mut [Effect<'_>]) {
        if self.pending.is_empty() {
            return;
        }
        for effect in effects {
            let Effect::Reply { conn, slot, chunks, .. } = &mut *effect else { continue };
            let conn = *conn;
            let Some(pending) = self.pending.remove(&(conn, *slot)) else { continue };
            match pending.apply(state, chunks) {
                Ok(amended) => *chunks = amended,
                Err(reason) => *effect = Effect::close_invalid(conn, reason),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_security::principal::Principal;

    #[test]
    fn a_connection_has_a_limited_number_of_amendments_until_it_closes() {
        let pending = || PendingAmendment {
            amendment: Amendment::new(|_, _, _| Ok(Vec::new())),
            caller: Caller { principal: Principal::anonymous(), host: String::new() },
            api: "Produce",
            version: 3,
            listener: 0,
            request_bytes: CONNECTION_BYTES_MAX / 2,
        };
        let mut amendments = Amendments::default();
        let accepted = [0, 1, 2].map(|slot| amendments.insert(ConnId(1), slot, pending()).is_ok());
        assert_eq!(accepted, [true, true, false]);
        assert_eq!(amendments.insert(ConnId(2), 0, pending()), Ok(()));
        amendments.disconnected(ConnId(1));
        assert_eq!(amendments.pending.keys().copied().collect::<Vec<_>>(), [(ConnId(2), 0)]);
    }
}
