//! Errors as Kafka's tool prints them. Its output contains the names and messages of Java exceptions.

use crate::output::printable;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::connection::{UNREACHABLE, is_no_response};
use std::fmt;

/// The reason why the command ends early.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Abort {
    /// Printed to stderr, with exit code 1.
    Usage(String),
    /// Printed to stdout, with exit code 0.
    Failed(String),
}

/// The exception that Kafka's admin client would throw.
#[derive(Clone, Debug)]
pub(crate) struct Exception {
    pub code: ErrorCode,
    /// The fully qualified class name.
    pub class: String,
    pub message: String,
}

impl Exception {
    /// Converts a failed request. `call` is the admin client's name for the request, which a timeout mentions.
    pub(crate) fn of(failure: &Failure, call: &str) -> Exception {
        if failure.code == UNREACHABLE || is_no_response(failure) {
            print_cause(failure);
            let message = format!("Timed out waiting for a node assignment. Call: {call}");
            return Exception::from(ErrorCode::RequestTimedOut).with_message(message);
        }
        match ErrorCode::ALL.iter().find(|code| failure.is(**code)) {
            Some(code) => Exception::from(*code),
            None => Exception::from(ErrorCode::UnknownServerError).with_message(failure.message.clone()),
        }
    }

    pub(crate) fn with_message(self, message: String) -> Exception {
        Exception { message, ..self }
    }

    /// Ends the command with the class and the message.
    pub(crate) fn abort(self) -> Abort {
        Abort::Failed(self.to_string())
    }

    /// Ends the command where Kafka's tool reports the exception inside that of a failed future.
    pub(crate) fn abort_wrapped(self) -> Abort {
        Abort::Failed(format!("java.util.concurrent.ExecutionException: {self}"))
    }

    /// Ends the command with the message alone.
    pub(crate) fn abort_plain(self) -> Abort {
        Abort::Failed(self.message)
    }
}

impl From<ErrorCode> for Exception {
    fn from(code: ErrorCode) -> Exception {
        let (name, message) = match code {
            ErrorCode::EligibleLeadersNotAvailable => {
                ("EligibleLeadersNotAvailable", "Eligible topic partition leaders are not available.")
            }
            ErrorCode::GroupAuthorizationFailed => ("GroupAuthorization", "Group authorization failed."),
            ErrorCode::GroupIdNotFound => ("GroupIdNotFound", "The group id does not exist."),
            ErrorCode::GroupSubscribedToTopic => (
                "GroupSubscribedToTopic",
                "Deleting offsets of a topic is forbidden while the consumer group is actively subscribed to it.",
            ),
            ErrorCode::InvalidGroupId => ("InvalidGroupId", "The group id is invalid."),
            ErrorCode::InvalidTopicException => {
                ("InvalidTopic", "The request attempted to perform an operation on an invalid topic.")
            }
            ErrorCode::KafkaStorageError => ("KafkaStorage", "Disk error when trying to access log file on the disk."),
            ErrorCode::NonEmptyGroup => ("GroupNotEmpty", "The group is not empty."),
            ErrorCode::OffsetOutOfRange => (
                "OffsetOutOfRange",
                "The requested offset is not within the range of offsets maintained by the server.",
            ),
            ErrorCode::PolicyViolation => {
                ("PolicyViolation", "Request parameters do not satisfy the configured policy.")
            }
            ErrorCode::PreferredLeaderNotAvailable => {
                ("PreferredLeaderNotAvailable", "The preferred leader was not available.")
            }
            ErrorCode::RequestTimedOut => ("Timeout", "The request timed out."),
            ErrorCode::TopicAuthorizationFailed => ("TopicAuthorization", "Topic authorization failed."),
            ErrorCode::UnknownTopicOrPartition => {
                ("UnknownTopicOrPartition", "This server does not host this topic-partition.")
            }
            ErrorCode::UnsupportedVersion => ("UnsupportedVersion", "The version of API is not supported."),
            other => ("Api", other.name()),
        };
        Exception { code, class: format!("org.apache.kafka.common.errors.{name}Exception"), message: message.into() }
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.class, self.message)
    }
}

/// Prints kq's own account of a failure to stderr, where Kafka's tool prints a stack trace.
pub(crate) fn print_cause(failure: &Failure) {
    eprintln!("ERROR {}", printable(&failure.message));
    failure.causes.iter().for_each(|cause| eprintln!("  caused by: {}", printable(cause)));
}
