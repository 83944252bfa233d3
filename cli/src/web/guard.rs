//! Decides whether a request may reach a page: its Host, Origin and token or login, and `--read-only`.
//!
//! The token is part of the path. A cookie would also be sent to every other port of the loopback address.

use super::login::Login;
use super::token;
use axum::http::{HeaderMap, Method, header};
use kq_cli_base::failure::Failure;
use subtle::ConstantTimeEq;

/// Any other name may be a foreign site that resolves to the loopback address (DNS rebinding).
const LOOPBACK_NAMES: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

pub(crate) struct Guard {
    access: Access,
    read_only: bool,
}

enum Access {
    Token(String),
    Login(Box<Login>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Host,
    Origin,
    Token,
    Login,
    ReadOnly,
}

impl Refusal {
    pub(crate) fn message(self) -> &'static str {
        match self {
            Refusal::Host => "kq ui answers only for 127.0.0.1 and localhost; open the URL that it printed",
            Refusal::Origin => {
                "the Origin header must be the console's own; submit forms from its pages, and set --url behind a proxy"
            }
            Refusal::Token => "the token is missing or from an earlier run; open the URL that kq ui printed",
            Refusal::Login => "log in with the name and password that kq ui was started with",
            Refusal::ReadOnly => "the console is read-only; restart kq ui without --read-only to make changes",
        }
    }
}

impl Guard {
    /// Creates a guard that requires the login, or else a random token.
    ///
    /// # Errors
    /// If the system has no source of randomness.
    pub(crate) fn new(login: Option<Login>, read_only: bool) -> Result<Guard, Failure> {
        if let Some(login) = login {
            return Ok(Guard { access: Access::Login(Box::new(login)), read_only });
        }
        Ok(Guard { access: Access::Token(token::random()?), read_only })
    }

    pub(crate) fn login(&self) -> Option<&Login> {
        match &self.access {
            Access::Token(_) => None,
            Access::Login(login) => Some(login.as_ref()),
        }
    }

    /// The path of the overview, and the prefix of all other paths.
    pub(crate) fn root(&self) -> String {
        match &self.access {
            Access::Token(token) => format!("/{token}/"),
            Access::Login(login) => login.root().to_owned(),
        }
    }

    /// Returns the part of `path` after the root, which is empty or starts with a slash.
    ///
    /// # Errors
    /// The first check that fails.
    pub(crate) fn admit<'p>(&self, method: &Method, path: &'p str, headers: &HeaderMap) -> Result<&'p str, Refusal> {
        let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let is_read = matches!(*method, Method::GET | Method::HEAD);
        // Browsers omit the Origin only from reads.
        let check_origin = |is_own: &dyn Fn(&str) -> bool| {
            let is_same = headers.get(header::ORIGIN).map_or(is_read, |origin| origin.to_str().is_ok_and(is_own));
            if is_same { Ok(()) } else { Err(Refusal::Origin) }
        };
        let rest = match &self.access {
            Access::Token(own) => {
                if !is_loopback(host) {
                    return Err(Refusal::Host);
                }
                check_origin(&|origin: &str| origin.strip_prefix("http://") == Some(host))?;
                let path = path.strip_prefix('/').unwrap_or_default();
                let (token, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
                if !bool::from(token.as_bytes().ct_eq(own.as_bytes())) {
                    return Err(Refusal::Token);
                }
                rest
            }
            // Any Host is accepted, because a browser does not send the login to a foreign name.
            Access::Login(login) => {
                if !login.accepts(headers) {
                    return Err(Refusal::Login);
                }
                check_origin(&|origin: &str| login.is_own_origin(origin, host))?;
                login.strip_root(path)
            }
        };
        if self.read_only && !is_read {
            return Err(Refusal::ReadOnly);
        }
        Ok(rest)
    }
}

/// Any port is accepted, because `ssh -L` may forward another one.
fn is_loopback(host: &str) -> bool {
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name);
    LOOPBACK_NAMES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_refuses_on_its_own() {
        const HOST: &str = "127.0.0.1:80";
        const ORIGIN: &str = "http://127.0.0.1:80";
        let admit = |read_only: bool, method: Method, path: &'static str, host: &str, origin: &str| {
            let mut headers = HeaderMap::new();
            for (name, value) in [(header::HOST, host), (header::ORIGIN, origin)] {
                if !value.is_empty() {
                    headers.insert(name, value.parse().unwrap());
                }
            }
            Guard { access: Access::Token("secret".into()), read_only }.admit(&method, path, &headers)
        };
        for host in [HOST, "localhost", "localhost:9000", "[::1]", "[::1]:80"] {
            assert_eq!(admit(true, Method::GET, "/secret/topics", host, ""), Ok("/topics"), "{host}");
        }
        for host in ["", "other.test", "localhost.other.test:80", "127.0.0.1:80@other.test"] {
            assert_eq!(admit(false, Method::GET, "/secret/", host, ""), Err(Refusal::Host), "{host}");
        }
        for path in ["", "/", "//", "/topics", "/secre/", "/secrets/", "/x/secret/"] {
            assert_eq!(admit(false, Method::GET, path, HOST, ""), Err(Refusal::Token), "{path}");
        }
        for origin in ["", "null", "http://other.test", "http://127.0.0.1:81", "https://127.0.0.1:80"] {
            assert_eq!(admit(false, Method::POST, "/secret/x", HOST, origin), Err(Refusal::Origin), "{origin}");
        }
        assert_eq!(admit(false, Method::GET, "/secret/", HOST, "http://other.test"), Err(Refusal::Origin));
        assert_eq!(admit(false, Method::POST, "/secret/x", HOST, ORIGIN), Ok("/x"));
        for method in [Method::POST, Method::PUT, Method::DELETE] {
            assert_eq!(admit(true, method, "/secret/x", HOST, ORIGIN), Err(Refusal::ReadOnly));
        }
    }
}
