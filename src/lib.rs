//! The core of kq: a Kafka-compatible broker as a state machine that performs no I/O itself.
//!
//! The core holds every decision: the wire protocol, the logs, replication, the coordinators and the controller. The daemon
//! `kqd` gives it the time, requests and completions, and executes the effects that it returns. The simulator in `tests/sim`
//! does the same with a virtual clock, network and disks, so a seed reproduces any run.
//!
//! # Where to begin
//!
//! Follow one record. `api/produce.rs` reads the request, `broker/replica_manager/append.rs` checks the batch, and
//! [`replica::Leader`] gives it offsets and decides when it is committed. [`storage`] writes and syncs it. `engine` joins these
//! into one step, and docs/architecture.md has the whole picture.
//!
//! The formats work on their own, as they do in the CLI:
//!
//! ```
//! use kq::record::{Builder, Codec, decode};
//!
//! let mut builder = Builder::new(Codec::Lz4, None);
//! builder.push(1_700_000_000_000, Some(b"order-1"), Some(b"paid"), &[]);
//! let batch = builder.finish();
//!
//! let records = decode(&batch, 1 << 20)?;
//! let record = records.iter().next().expect("the batch has a record")?;
//! assert_eq!(record.value, Some(&b"paid"[..]));
//! # Ok::<(), kq::record::RecordError>(())
//! ```
//!
//! # Layers
//!
//! A module never imports from a higher layer (`tests/unit/tidy` checks this):
//!
//! ```text
//!  7  engine                                      the one way in
//!  6  client  mirror                              a client without I/O; a mirror is a client of its source
//!  5  api                                         wire <-> domain; the only layer that sees API versions
//!  4  broker                                      wiring
//!  3  replica  group  txn  share  meta  storage   state machines; siblings never import each other
//!  2  step  event                                 Input and Effect, and the values that they carry
//!  2  health                                      the evidence that a node works
//!  2  remote                                      the bucket's format, and the work on it
//!  2  log  security  change_log                   storage over Disk; ACLs, SASL, quotas; summaries
//!  2  placement                                   which broker gets a replica
//!  1  wire  record  config                        formats
//!  1  removal                                     why records may go, and whether they are set aside
//!  1  flow                                        how much may be queued for a log directory, and for how long
//!  0  memory                                      the bounds that follow from the memory limit
//!  0  pacing                                      backoff and rate limits
//!  0  types  error  planted  metrics  log_message  random  collections
//! ```

#[allow(clippy::unnecessary_mut_passed, reason = "`cx!` lends one kind of reference to readers and writers")]
pub mod api;
#[allow(clippy::unnecessary_mut_passed, reason = "as for `api`")]
pub mod broker;
mod change_log;
pub mod client;
pub mod collections;
pub mod config;
pub mod engine;
pub mod error;
pub mod event;
pub mod flow;
pub mod group;
pub mod health;
pub mod log;
pub mod log_message;
pub mod memory;
pub mod meta;
pub mod metrics;
pub mod mirror;
pub mod pacing;
pub mod placement;
mod planted;
mod random;
pub mod record;
pub mod remote;
pub mod removal;
pub mod replica;
pub mod security;
pub mod share;
mod step;
pub mod storage;
pub mod txn;
pub mod types;
pub mod wire;

#[cfg(test)]
#[path = "../tests/support/rng.rs"]
pub mod rng;
