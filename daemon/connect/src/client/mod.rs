//! Connections to brokers, over the I/O-free [`kq::client`].
//!
//! Each step exists once: [`connect`], [`Stream::finish_handshake`], [`log_in`] and [`negotiate`]. kqd combines them
//! with a [`Connector`], and then sends requests with a blocking [`Client`] or from a task with an [`AsyncStream`]. The
//! CLI calls the steps itself, because it has deadlines, pipelined requests and its own explanations of failures.

mod asynchronous;
mod blocking;
mod connector;
mod frame;
mod names;
mod race;
mod setup;
mod socket;
mod stream;
#[cfg(test)]
mod tests;

pub use asynchronous::AsyncStream;
pub use blocking::{CallError, Client};
pub use connector::{Connector, NODE_CLIENT_ID};
pub use names::{http_resolver, prefetch, prefetch_servers, resolve};
pub use race::{ConnectError, Race, connect};
pub use setup::{log_in, negotiate, new_login};
pub use socket::{allow_full_window, detect_dead_host, is_timeout};
pub use stream::{Stream, tls_session};
