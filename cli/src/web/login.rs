//! The login of a console that runs as a service: one user, with a session or by HTTP Basic authentication.

use super::sessions::Sessions;
use aws_lc_rs::digest::{SHA256, digest};
use axum::http::{HeaderMap, header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_config::security::Secret;
use reqwest::Url;
use std::time::Instant;
use subtle::ConstantTimeEq;

/// Failed logins are limited only by address, so the length has to stop guessing from many addresses.
const PASSWORD_CHARS_MIN: usize = 12;

/// The credentials of a console, and its address in the browser.
pub(crate) struct Login {
    /// The digest of `user:password`, whose comparison does not reveal a length.
    digest: Vec<u8>,
    /// The scheme, host and port in front of a proxy.
    origin: Option<String>,
    /// The path of the overview. It starts and ends with a slash, and needs no escaping.
    root: String,
    pub(super) sessions: Sessions,
}

impl Login {
    /// `url` is the console's address in the browser, if a proxy changes it.
    ///
    /// # Errors
    /// If the name, the password or the URL cannot be used.
    pub(crate) fn new(user: &str, password: &Secret, url: Option<&str>) -> Result<Login, Failure> {
        if user.is_empty() || user.contains(|c: char| c == ':' || c.is_control()) {
            return Err(Failure::usage("--login needs a name without colons and control characters"));
        }
        if password.expose().chars().count() < PASSWORD_CHARS_MIN {
            let message = format!("the console's password is shorter than {PASSWORD_CHARS_MIN} characters");
            return Err(Failure::usage(message).hint("generate one with `openssl rand -hex 16`"));
        }
        let digest = digest(&SHA256, format!("{user}:{}", password.expose()).as_bytes()).as_ref().to_vec();
        let sessions = Sessions::new()?;
        let Some(text) = url else { return Ok(Login { digest, origin: None, root: "/".to_owned(), sessions }) };
        let is_plain = |url: &Url| {
            matches!(url.scheme(), "http" | "https")
                && url.as_str() == format!("{}{}", url.origin().ascii_serialization(), url.path())
                && url.path().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte))
                && !url.path().contains("//")
        };
        let url = Url::parse(text).ok().filter(is_plain).ok_or_else(|| {
            Failure::usage(format!("--url {} is not an HTTP address with a plain path", excerpt(text)))
                .hint("write it as in the browser, such as https://ops.example.com/kafka/")
        })?;
        let root = format!("{}/", url.path().trim_end_matches('/'));
        Ok(Login { digest, origin: Some(url.origin().ascii_serialization()), root, sessions })
    }

    pub(super) fn root(&self) -> &str {
        &self.root
    }

    pub(super) fn origin(&self) -> Option<&str> {
        self.origin.as_deref()
    }

    /// Whether a request has a session or the credentials.
    pub(super) fn accepts(&self, headers: &HeaderMap) -> bool {
        if self.sessions.is_active(headers, Instant::now()) {
            return true;
        }
        let value = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let basic =
            value.and_then(|value| value.split_once(' ')).filter(|(kind, _)| kind.eq_ignore_ascii_case("basic"));
        let given = basic.and_then(|(_, encoded)| STANDARD.decode(encoded.trim()).ok());
        given.is_some_and(|given| self.matches(&given))
    }

    /// Compares `user:password`.
    pub(super) fn matches(&self, credentials: &[u8]) -> bool {
        bool::from(digest(&SHA256, credentials).as_ref().ct_eq(self.digest.as_slice()))
    }

    /// The page to show after a login. `next` is relative to the root, and cannot lead to another site.
    pub(super) fn destination(&self, next: &str) -> String {
        let is_page = next.starts_with(|c: char| c.is_ascii_lowercase() || c == '?')
            && next.bytes().all(|byte| byte.is_ascii_graphic());
        format!("{}{}", self.root, if is_page { next } else { "" })
    }

    /// Whether `origin` is the console's own. A proxy that ends TLS passes on the Host of an `https` origin.
    pub(super) fn is_own_origin(&self, origin: &str, host: &str) -> bool {
        let authority = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        self.origin.as_deref() == Some(origin) || authority == Some(host)
    }

    /// The part of `path` after the root. A proxy may have removed the root already.
    pub(super) fn strip_root<'p>(&self, path: &'p str) -> &'p str {
        let rest = path.strip_prefix(self.root.trim_end_matches('/'));
        rest.filter(|rest| rest.is_empty() || rest.starts_with('/')).unwrap_or(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(url: &str) -> Result<Login, Failure> {
        Login::new("admin", &Secret::new("0123456789ab".to_owned()), Some(url))
    }

    #[test]
    fn the_url_gives_the_origin_and_the_root() {
        let login = login("HTTPS://Ops.test:443/kafka").unwrap();
        assert_eq!((login.origin(), login.root()), (Some("https://ops.test"), "/kafka/"));
        let paths = ["/kafka/topics", "/topics", "/kafka", "/kafkas"];
        assert_eq!(paths.map(|path| login.strip_root(path)), ["/topics", "/topics", "", "/kafkas"]);
        assert!(login.is_own_origin("https://ops.test", "ui:8080") && login.is_own_origin("http://ui:8080", "ui:8080"));
        assert!(!login.is_own_origin("http://ops.test", "ui:8080") && !login.is_own_origin("null", "ui:8080"));
    }

    #[test]
    fn a_login_leads_only_to_the_console() {
        let login = login("https://ops.test").unwrap();
        assert_eq!(login.destination("topic?name=a"), "/topic?name=a");
        for next in ["", "/other.test", "\\other.test", "a\nb"] {
            assert_eq!(login.destination(next), "/");
        }
    }

    #[test]
    fn a_url_must_be_safe_to_put_into_pages() {
        for url in ["ops.test", "ftp://a/", "http://a/?q", "http://a/#f", "http://u@a/", "http://a/'", "http://a//b"] {
            assert!(login(url).is_err(), "{url}");
        }
    }
}
