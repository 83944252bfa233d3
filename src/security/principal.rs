//! The identity of a client or a node, in the form that ACLs and `super.users` use.

use std::fmt::{self, Write};
use std::sync::Arc;

const ANONYMOUS: &str = "User:ANONYMOUS";
/// No login or certificate gives a principal of this type.
const DAEMON: &str = "Daemon:kqd";

/// A principal type and a name, such as `User:alice`. Cloning does not allocate.
///
/// `Display` escapes control characters, because clients choose their names. [`Principal::as_str`] is the exact text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Principal(Arc<str>);

impl Principal {
    /// The principal `User:<name>`.
    pub fn user(name: &str) -> Principal {
        Principal(format!("User:{name}").into())
    }

    /// The principal of a connection that has neither a SASL login nor a client certificate.
    pub fn anonymous() -> Principal {
        Principal(ANONYMOUS.into())
    }

    /// The principal of a connection from a standalone node's daemon to the node itself.
    pub fn daemon() -> Principal {
        Principal(DAEMON.into())
    }

    pub fn is_daemon(&self) -> bool {
        self.as_str() == DAEMON
    }

    /// Joins a principal type and a name, as an Envelope carries them. Returns `None` if the type is empty or contains
    /// a colon, which would make the text ambiguous.
    pub fn parse(kind: &str, name: &str) -> Option<Principal> {
        (!kind.is_empty() && !kind.contains(':')).then(|| Principal(format!("{kind}:{name}").into()))
    }

    /// The type and the name, separated by a colon.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The principal type, usually `User`.
    pub fn kind(&self) -> &str {
        self.0.split_once(':').map_or("", |(kind, _)| kind)
    }

    /// The name without the type.
    pub fn name(&self) -> &str {
        self.0.split_once(':').map_or("", |(_, name)| name)
    }

    /// Whether this is `User:ANONYMOUS`.
    pub fn is_anonymous(&self) -> bool {
        self.as_str() == ANONYMOUS
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .chars()
            .try_for_each(|c| if c.is_control() { write!(f, "{}", c.escape_debug()) } else { f.write_char(c) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_contain_colons_but_a_type_may_not() {
        let principal = Principal::user("urn:alice");
        assert_eq!((principal.as_str(), principal.kind(), principal.name()), ("User:urn:alice", "User", "urn:alice"));
        assert_eq!(Principal::parse("User", "urn:alice"), Some(principal));
        assert_eq!((Principal::parse("User:urn", "alice"), Principal::parse("", "alice")), (None, None));
        assert!(Principal::anonymous().is_anonymous() && !Principal::user("anonymous").is_anonymous());
    }

    #[test]
    fn display_escapes_control_characters() {
        assert_eq!(Principal::user("zoë\n\u{1b}[2J").to_string(), r"User:zoë\n\u{1b}[2J");
    }
}
