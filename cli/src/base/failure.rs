//! The CLI's error type: a message, causes, a hint and an exit code.

use kq::client::ClientError;
use kq_base::types::ErrorCode;
use kq_base::wire::WireError;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt;

/// Code of failures that have already been printed to stderr.
pub const ALREADY_REPORTED: &str = "HOSTS";

/// Code of a wait that has reached its time limit.
pub const TIMED_OUT: &str = "TIMED_OUT";

/// Code of a command that the user has interrupted.
pub const INTERRUPTED: &str = "INTERRUPTED";

/// Code of a request that the broker does not support, or of a response that breaks the protocol.
pub const PROTOCOL_ERROR: &str = "PROTOCOL";

/// Code of input that cannot be turned into a record.
pub const BAD_INPUT: &str = "BAD_INPUT";

/// Code of a command that could not write all of its records.
pub const NOT_SENT: &str = "NOT_SENT";

/// Code of log files that are inconsistent with each other.
pub const FILES_MISMATCH: &str = "MISMATCH";

/// Code of a topology that is invalid, or cannot be read or written.
pub const TOPOLOGY_ERROR: &str = "TOPOLOGY";

/// Code of a systemd unit that is missing, belongs to another deployment, or cannot be changed.
pub const UNIT_ERROR: &str = "UNIT";

/// Code of a node that is not safe to stop, or has not caught up.
pub const PROBE_FAILED: &str = "PROBE";

/// Code of an error response of the schema registry that has no more specific code.
pub const REGISTRY_ERROR: &str = "REGISTRY";

/// Code of a schema registry that has not responded.
pub const REGISTRY_UNREACHABLE: &str = "REGISTRY_UNREACHABLE";

/// Code of a login that the schema registry has refused.
pub const REGISTRY_AUTHENTICATION_FAILED: &str = "REGISTRY_AUTHENTICATION_FAILED";

/// Code of a request that the schema registry has denied.
pub const REGISTRY_AUTHORIZATION_FAILED: &str = "REGISTRY_AUTHORIZATION_FAILED";

/// Code of a path or a method that the schema registry does not serve.
pub const ROUTE_NOT_FOUND: &str = "ROUTE_NOT_FOUND";

/// Code of a schema that cannot be parsed.
pub const INVALID_SCHEMA: &str = "INVALID_SCHEMA";

/// Code of a subject or a version that must be soft-deleted before it can be erased.
pub const NOT_SOFT_DELETED: &str = "NOT_SOFT_DELETED";

/// Code of a schema with a rule that kq does not apply.
pub const UNSUPPORTED_RULE: &str = "UNSUPPORTED_RULE";

/// The category of a failure, which determines the exit code.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Kind {
    /// The operation failed, for at least one item.
    Failed,
    /// The command line is invalid, or a confirmation prompt was not possible.
    Usage,
    /// A preflight check failed.
    Preflight,
    /// A host is unreachable or refused the login.
    Unreachable,
    /// A command on a host exited with a non-zero status.
    Remote,
    /// A TLS handshake or a login failed, or the listener has another security protocol.
    Unauthenticated,
    /// A monitored value exceeds the given limit.
    OverLimit,
    /// The command timed out.
    TimedOut,
    /// The user interrupted the command.
    Interrupted,
}

impl Kind {
    /// The process's exit code.
    pub fn exit_code(self) -> u8 {
        match self {
            Kind::Failed => 1,
            Kind::Usage => 2,
            Kind::Preflight => 3,
            Kind::Unreachable => 4,
            Kind::Remote => 5,
            Kind::Unauthenticated => 6,
            Kind::OverLimit => 10,
            Kind::TimedOut => 124,
            Kind::Interrupted => 130,
        }
    }
}

/// An error to report to the user. Also sent by the agent in its responses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Failure {
    /// Determines the exit code.
    pub kind: Kind,
    /// A machine-readable code: Kafka's error name, or an upper-case code of kq's own. Test for Kafka's errors with
    /// [`Failure::is`].
    pub code: String,
    /// What failed, and where.
    pub message: String,
    /// The chain of causes, outermost first.
    pub causes: Vec<String>,
    /// What to do next.
    pub hint: Option<String>,
    /// The host on which the failure occurred, as kq names it.
    pub host: Option<Box<str>>,
}

impl Failure {
    /// A general failure (exit code 1).
    pub fn new(code: &str, message: impl Into<String>) -> Self {
        Failure {
            kind: Kind::Failed,
            code: code.into(),
            message: message.into(),
            causes: Vec::new(),
            hint: None,
            host: None,
        }
    }

    /// A usage error (exit code 2).
    pub fn usage(message: impl Into<String>) -> Self {
        Failure { kind: Kind::Usage, ..Failure::new("USAGE", message) }
    }

    /// A failed preflight check (exit code 3).
    pub fn refusal(code: &str, message: impl Into<String>) -> Self {
        Failure { kind: Kind::Preflight, ..Failure::new(code, message) }
    }

    /// A timeout (exit code 124).
    pub fn timed_out(message: impl Into<String>) -> Self {
        Failure {
            kind: Kind::TimedOut,
            hint: Some("raise --timeout to wait longer".into()),
            ..Failure::new(TIMED_OUT, message)
        }
    }

    /// A failure on hosts that the command has already printed. It only affects the exit code and the JSON output.
    pub fn already_reported(kind: Kind, message: impl Into<String>) -> Self {
        Failure { kind, ..Failure::new(ALREADY_REPORTED, message) }
    }

    /// Ctrl-C is the usual end of `--watch`, so it only sets the exit code.
    pub fn stopped_watching() -> Self {
        Failure::already_reported(Kind::Interrupted, "stopped watching")
    }

    /// A failure from the broker's error code for one item, with the broker's error message if it sent one.
    pub fn from_error_code(code: ErrorCode, what: impl fmt::Display, words: Option<&str>) -> Self {
        let message = match words {
            // Only some brokers send a message for this code, and it adds nothing to ours.
            Some(words) if !words.is_empty() && code != ErrorCode::UnknownTopicOrPartition => {
                format!("{what}: {words}")
            }
            _ => format!("{what}: {}", explain(code)),
        };
        let mut failure = Failure::new(code.name(), message);
        if code == ErrorCode::RequestTimedOut {
            failure.kind = Kind::TimedOut;
        }
        failure.hint = security_hint(code).map(str::to_owned);
        failure
    }

    /// Whether the failure has this Kafka error code.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == code.name()
    }

    /// Whether the failure has one of these Kafka error codes.
    pub fn is_any(&self, codes: &[ErrorCode]) -> bool {
        codes.iter().any(|code| self.is(*code))
    }

    /// Whether a broker or the schema registry has denied access.
    pub fn is_authorization(&self) -> bool {
        let codes = [
            ErrorCode::TopicAuthorizationFailed,
            ErrorCode::GroupAuthorizationFailed,
            ErrorCode::ClusterAuthorizationFailed,
            ErrorCode::TransactionalIdAuthorizationFailed,
            ErrorCode::DelegationTokenAuthorizationFailed,
        ];
        self.is_any(&codes) || self.code == REGISTRY_AUTHORIZATION_FAILED
    }

    /// Whether the code says that something does not exist, such as a subject, a schema, a group or a page. Kafka's
    /// and kq's own codes for that share a suffix.
    pub fn is_not_found(&self) -> bool {
        self.code.ends_with("NOT_FOUND")
    }

    /// Whether the schema registry itself is the obstacle, and not a particular subject or schema.
    pub fn is_from_registry(&self) -> bool {
        matches!(
            self.code.as_str(),
            REGISTRY_ERROR | REGISTRY_UNREACHABLE | REGISTRY_AUTHENTICATION_FAILED | REGISTRY_AUTHORIZATION_FAILED
        )
    }

    /// Whether a TLS handshake or a login failed. Such a failure is not retried.
    pub fn is_authentication(&self) -> bool {
        self.kind == Kind::Unauthenticated
    }

    /// Adds a cause.
    pub fn because(mut self, cause: impl fmt::Display) -> Self {
        self.causes.push(cause.to_string());
        self
    }

    /// Sets the hint.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds a second piece of advice to the hint.
    pub fn and_hint(self, advice: &str) -> Self {
        let hint = self.hint.as_ref().map_or_else(|| advice.to_owned(), |hint| format!("{hint}; {advice}"));
        self.hint(hint)
    }

    /// Sets the host, unless it is already set.
    pub fn on(mut self, host: &str) -> Self {
        self.host.get_or_insert_with(|| host.into());
        self
    }

    /// The message as users see it: prefixed with the host, unless it already names the host.
    pub fn message_with_host(&self) -> String {
        let is_named = |host: &str| self.message.split(' ').any(|word| word.trim_end_matches([':', ',', ';']) == host);
        match self.host.as_deref() {
            Some(host) if !is_named(host) => format!("{host}: {}", self.message),
            _ => self.message.clone(),
        }
    }

    /// The `error` object of the JSON envelope.
    pub fn to_json(&self) -> Value {
        let mut error =
            json!({ "code": self.code, "message": self.message_with_host(), "cause": self.causes, "hint": self.hint });
        if let Some(host) = &self.host {
            error["host"] = json!(host);
        }
        error
    }

    /// Combines the failures of `of` items. If they all have the same kind it sets the exit code; otherwise the code is
    /// 1.
    pub fn of_many(mut failures: Vec<Failure>, of: usize) -> Result<(), Failure> {
        match failures.len() {
            0 => Ok(()),
            1 if of == 1 => Err(failures.remove(0)),
            failed => {
                let messages: Vec<String> = failures.iter().map(Failure::message_with_host).collect();
                let message = format!("{failed} of {of} failed: {}", messages.join("; "));
                let kind = failures[0].kind;
                let all = Failure::new(&failures[0].code.clone(), message);
                let kind = if failures.iter().all(|failure| failure.kind == kind) { kind } else { all.kind };
                let hint = failures.iter().find_map(|failure| failure.hint.clone());
                Err(Failure { kind, hint, ..all })
            }
        }
    }
}

/// For context that a user with rights to only some topics can do without. Nothing may be removed on this basis.
pub fn unless_denied<T: Default>(result: Result<T, Failure>) -> Result<T, Failure> {
    match result {
        Err(failure) if failure.is(ErrorCode::ClusterAuthorizationFailed) => Ok(T::default()),
        result => result,
    }
}

/// A JSON error with its position. Serde quotes the offending text in full, however long it is.
pub fn json_error(error: &serde_json::Error) -> String {
    let position = format!(" at line {} column {}", error.line(), error.column());
    kq_config::excerpt(error.to_string().trim_end_matches(&position)) + &position
}

/// Describes common error codes in plain words. Other codes are shown by name.
pub fn explain(code: ErrorCode) -> String {
    let words = match code {
        ErrorCode::UnknownTopicOrPartition => "no such topic or partition",
        ErrorCode::TopicAlreadyExists => "the topic already exists",
        ErrorCode::InvalidTopicException => "not a valid topic name",
        ErrorCode::LeaderNotAvailable => "the partition has no leader",
        ErrorCode::NotController => "the broker is no longer the controller",
        ErrorCode::CoordinatorLoadInProgress => {
            "the coordinator is loading, or has no memory left; if that lasts, see `kq cluster health`"
        }
        ErrorCode::OffsetOutOfRange => "the offset is out of range",
        ErrorCode::OffsetNotAvailable => {
            "the leader is new, or cannot read the remote store; if that lasts, see `kq cluster health`"
        }
        ErrorCode::UnsupportedVersion => "the broker does not support this request",
        ErrorCode::TopicDeletionDisabled => "the broker has delete.topic.enable=false",
        ErrorCode::PolicyViolation => "the request violates a policy",
        ErrorCode::KafkaStorageError => {
            "a log directory is offline, a disk is full, or records are damaged; see `kq cluster health`"
        }
        ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
            "fewer in-sync replicas than min.insync.replicas"
        }
        ErrorCode::TopicAuthorizationFailed => "this user is not authorized for the topic",
        ErrorCode::GroupAuthorizationFailed => "this user is not authorized for the group",
        ErrorCode::ClusterAuthorizationFailed => "this user is not authorized for the cluster operation",
        ErrorCode::TransactionalIdAuthorizationFailed => "this user is not authorized for the transactional id",
        ErrorCode::SecurityDisabled => "the broker has no authorizer",
        ErrorCode::DelegationTokenAuthDisabled => "delegation tokens are disabled",
        ErrorCode::DelegationTokenNotFound => "no such token",
        ErrorCode::DelegationTokenOwnerMismatch => "this user is neither the token's owner nor one of its renewers",
        ErrorCode::DelegationTokenRequestNotAllowed => "this connection is anonymous, or has logged in with a token",
        ErrorCode::DelegationTokenAuthorizationFailed => "this user is not authorized to create tokens for the owner",
        ErrorCode::DelegationTokenExpired => "the token has expired",
        ErrorCode::InvalidPrincipalType => "the principal's type is not User",
        other => return format!("the broker returned {other}"),
    };
    format!("{words} ({})", code.name())
}

fn security_hint(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed => {
            Some("an administrator can find the reason with `kq acl check`, and grant access with `kq acl`")
        }
        ErrorCode::SecurityDisabled => Some("set authorizer.class.name on the brokers and controllers"),
        ErrorCode::DelegationTokenAuthDisabled => Some("set the same delegation.token.secret.key on all nodes"),
        ErrorCode::DelegationTokenNotFound => Some("run `kq token list` to see the tokens of this user"),
        ErrorCode::DelegationTokenRequestNotAllowed => Some("log in as a user, with SASL or a client certificate"),
        ErrorCode::DelegationTokenAuthorizationFailed => Some("an administrator can allow CREATE_TOKENS on that user"),
        ErrorCode::DelegationTokenExpired => Some("create a new one with `kq token create`"),
        _ => None,
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

impl From<WireError> for Failure {
    fn from(error: WireError) -> Self {
        Failure::new("BAD_ANSWER", "cannot decode the broker's response").because(error)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Failure::new(PROTOCOL_ERROR, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_the_documented_ones() {
        let codes = [Kind::Failed, Kind::Usage, Kind::Preflight, Kind::Unreachable, Kind::Remote];
        assert_eq!(codes.map(Kind::exit_code), [1, 2, 3, 4, 5]);
        let codes = [Kind::Unauthenticated, Kind::OverLimit, Kind::TimedOut, Kind::Interrupted];
        assert_eq!(codes.map(Kind::exit_code), [6, 10, 124, 130]);
    }

    #[test]
    fn a_message_names_its_host_once() {
        for (message, shown) in [
            ("the disk is full", "kq1: the disk is full"),
            ("cannot reach kq1 over ssh", "cannot reach kq1 over ssh"),
            ("kq1: Stop kqd failed", "kq1: Stop kqd failed"),
            ("cannot reach kq10", "kq1: cannot reach kq10"),
            ("cannot write to /data/kq1", "kq1: cannot write to /data/kq1"),
        ] {
            let error = Failure::new("A", message).on("kq1").to_json();
            assert_eq!((error["message"].as_str(), error["host"].as_str()), (Some(shown), Some("kq1")));
        }
        assert_eq!(Failure::new("A", "the disk is full").message_with_host(), "the disk is full");
    }

    #[test]
    fn several_failures_become_one() {
        assert!(Failure::of_many(Vec::new(), 3).is_ok());
        let two = vec![Failure::new("A", "a broke"), Failure::new("B", "b broke")];
        let one = Failure::of_many(two, 3).unwrap_err();
        assert_eq!((one.code.as_str(), one.message.as_str()), ("A", "2 of 3 failed: a broke; b broke"));
    }
}
