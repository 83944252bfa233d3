//! Procedures: operations that use several components, one after another.
//!
//! They keep no state in the broker and know nothing of the wire format. Like a handler, each step gets the whole broker,
//! and stands below the step before it.

pub(crate) mod epoch_end;
pub(crate) mod erasure;
pub(crate) mod mirrored_shares;
pub(crate) mod share_groups;
pub(crate) mod share_summaries;
