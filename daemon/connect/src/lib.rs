//! What kqd and the CLI both need to reach a broker.
//!
//! ```text
//! client            resolves names, connects, negotiates versions and logs in
//! oauth, kerberos   gets and checks tokens and tickets
//! tls               stores, certificate checks and encryption
//! tasks             the tokio runtime
//! input             reads users' files
//! mounts            the file system of a path
//! logging           a rate limit for log messages
//! clock, random     the wall clock; random numbers and ids
//! ```
//!
//! Begin with [`client`], which uses most of the others. Each module also works alone:
//!
//! ```
//! let mut random = kq_connect::random::Random::open()?;
//! assert_ne!(random.id()?, random.id()?);
//! # Ok::<(), String>(())
//! ```

#![warn(unreachable_pub)]

pub mod client;
pub mod clock;
pub mod input;
pub mod kerberos;
pub mod logging;
pub mod mounts;
pub mod oauth;
pub mod random;
pub mod tasks;
pub mod tls;

// kq's replacements for these crates, also in a workspace that does not patch them.
pub use async_net;
pub use libgssapi;
