//! The sessions of browsers that have logged in. They are kept in memory, so a restart ends them.

use super::recent::Recent;
use super::{lock, token};
use axum::http::{HeaderMap, header};
use kq_cli_base::failure::Failure;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Counted from the login, because a page with live updates is never idle.
const LIFETIME: Duration = Duration::from_secs(8 * 60 * 60);
const SESSIONS_MAX: usize = 10_000;

pub(super) struct Sessions {
    /// Random, because consoles on several ports of a host share their cookies.
    cookie_name: String,
    /// The end of each session by the digest of its id, whose lookup time reveals nothing about the id.
    ends: Mutex<Recent<Instant>>,
}

impl Sessions {
    pub(super) fn new() -> Result<Sessions, Failure> {
        Ok(Sessions { cookie_name: format!("kq-{}", token::random()?), ends: Mutex::new(Recent::new(SESSIONS_MAX)) })
    }

    /// Returns the value of the Set-Cookie header.
    pub(super) fn start(&self, root: &str, is_https: bool, now: Instant) -> Result<String, Failure> {
        let id = token::random()?;
        lock(&self.ends).insert(token::digest([id.as_str()]), now + LIFETIME, 1);
        let secure = if is_https { "; Secure" } else { "" };
        let seconds = LIFETIME.as_secs();
        Ok(format!("{}={id}; Path={root}; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}", self.cookie_name))
    }

    pub(super) fn is_active(&self, headers: &HeaderMap, now: Instant) -> bool {
        let end = self.key(headers).and_then(|key| lock(&self.ends).get(&key).copied());
        end.is_some_and(|end| now < end)
    }

    pub(super) fn end(&self, headers: &HeaderMap) {
        if let Some(key) = self.key(headers) {
            lock(&self.ends).remove(&key);
        }
    }

    fn key(&self, headers: &HeaderMap) -> Option<String> {
        // Another application on the host may have set a cookie that is not ASCII.
        let cookies = String::from_utf8_lossy(headers.get(header::COOKIE)?.as_bytes());
        let prefix = format!("{}=", self.cookie_name);
        let id = cookies.split(';').find_map(|cookie| cookie.trim().strip_prefix(prefix.as_str()))?;
        Some(token::digest([id]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_lasts_until_it_expires_or_is_ended() {
        let sessions = Sessions::new().unwrap();
        let now = Instant::now();
        let cookie = sessions.start("/", true, now).unwrap();
        let mut headers = HeaderMap::new();
        assert!(!sessions.is_active(&headers, now));
        headers.insert(header::COOKIE, format!("a=b; {}", cookie.split(';').next().unwrap()).parse().unwrap());
        assert!(sessions.is_active(&headers, now));
        assert!(!sessions.is_active(&headers, now + LIFETIME));
        sessions.end(&headers);
        assert!(!sessions.is_active(&headers, now));
    }
}
