//! The core of kq: a Kafka-compatible broker as a state machine that performs no I/O itself.
//!
//! The core holds every decision: the wire protocol, the logs, replication, the coordinators and the controller. The daemon
//! `kqd` gives it the time, requests and completions, and executes the effects that it returns. The simulator in `tests/sim`
//! does the same with a virtual clock, network and disks, so a seed reproduces any run.
//!
//! This crate is the top of the core, and has the five modules below. Each other folder of `src` is a crate of its own,
//! which docs/internals.md lists.
//!
//! # Where to begin
//!
//! Follow one record. `api/produce.rs` reads the request, `broker/replica_manager/append.rs` checks the batch, and
//! [`kq_replica::Leader`] gives it offsets and decides when it is committed. [`kq_storage`] writes and syncs it. [`engine`]
//! joins these into one step.
//!
//! # Layers
//!
//! A module never imports from a higher layer (`tests/unit/tidy` checks this):
//!
//! ```text
//!  3  engine            the one way in
//!  2  client  mirror    a client without I/O; a mirror is a client of its source
//!  1  api               requests and responses; the only layer that sees API versions
//!  0  broker            the components, which join the state machines of the other crates
//! ```

#![warn(unreachable_pub)]

#[allow(clippy::unnecessary_mut_passed, reason = "`cx!` lends one kind of reference to readers and writers")]
pub mod api;
#[allow(clippy::unnecessary_mut_passed, reason = "as for `api`")]
pub mod broker;
pub mod client;
pub mod engine;
pub mod mirror;
