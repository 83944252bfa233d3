//! The web console of `kq ui`. Pages are rendered on the server from Kafka's APIs, with the user's credentials.
//!
//! Every URL is `/TOKEN/PAGE?QUERY`, or `ROOT/PAGE?QUERY` with a login. Pages are one level deep, so relative links
//! keep that prefix. Names travel in the query, because a browser would rewrite a group named `..` in a path.
//!
//! To add a page:
//!
//! 1. Write a handler in `cli/src/web/pages` and a template. The content security policy forbids inline styles and scripts.
//! 2. List them in `ROUTES` and `TEMPLATES`. A change must use POST, because `--read-only` allows every GET. A destructive
//!    change also calls `Request::confirm`. The server makes a form act once, and shows it again if its handler fails.
//! 3. Test the page in `tests/clients/test_ui.py`, list it in `test_compare_ui.py`, and describe it in docs/cli.md.

mod chart;
mod clients;
mod format;
mod forms;
mod guard;
mod lag_history;
mod login;
mod login_limit;
mod overview;
mod pages;
mod paging;
mod recent;
mod request;
mod route;
mod server;
mod sessions;
mod submissions;
mod templates;
mod token;

pub(crate) use login::Login;
pub(crate) use server::Server;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A page that panics must not take the others with it, so a poisoned lock is used as it is.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
