//! The web console of `kq ui`. Pages are rendered on the server from Kafka's APIs, with the user's credentials.
//!
//! Every URL is `/TOKEN/PAGE?QUERY`, or `ROOT/PAGE?QUERY` with a login. Pages are one level deep, so relative links
//! keep that prefix. Names travel in the query, because a browser would rewrite a group named `..` in a path.

mod chart;
mod clients;
mod format;
mod guard;
mod lag_history;
mod login;
mod login_limit;
mod overview;
mod pages;
mod paging;
mod request;
mod route;
mod server;
mod templates;

pub use login::Login;
pub use server::Server;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A page that panics must not take the others with it, so a poisoned lock is used as it is.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
