//! The receiver of `--exec`: a shell command for each record.

use super::Receiver;
use super::endpoint::{Outcome, Response};
use super::message::Message;
use kq_cli_base::failure::Failure;
use std::io::{self, Write};
use std::process::{Command, ExitStatus, Stdio};

/// The shell's exit codes for a command that is not executable or does not exist.
const CANNOT_RUN: [i32; 2] = [126, 127];
/// The variables that only some records have.
const OPTIONAL_VARIABLES: [&str; 3] = ["KQ_HEADERS", "KQ_KEY", "KQ_TOMBSTONE"];

pub struct ShellCommand<'a> {
    pub script: &'a str,
    pub reject_exit_codes: &'a [i32],
}

/// Parses a value of `--reject-exit-code`.
///
/// # Errors
/// The code is not one with which a command can report an invalid record.
pub fn parse_reject_exit_code(text: &str) -> Result<i32, String> {
    match text.parse::<i32>() {
        Ok(code) if CANNOT_RUN.contains(&code) => {
            Err("the shell returns this code for a command that it cannot run; choose another, such as 65".into())
        }
        Ok(code @ 1..=255) => Ok(code),
        _ => Err("expected an exit code from 1 to 255".into()),
    }
}

impl Receiver for ShellCommand<'_> {
    /// A command that cannot run at all is an error, because no retry would help.
    fn deliver(&self, messages: &[Message], earlier_failures: u32) -> Result<Response, Failure> {
        let (outcome, description) = match self.run(&messages[0], earlier_failures) {
            Ok(status) if status.success() => (Outcome::Accepted, String::new()),
            Ok(status) if status.code().is_some_and(|code| CANNOT_RUN.contains(&code)) => {
                return Err(Failure::new("EXEC", format!("--exec: the shell cannot run the command ({status})"))
                    .hint("check the command's name and permissions"));
            }
            Ok(status) => {
                let is_invalid = status.code().is_some_and(|code| self.reject_exit_codes.contains(&code));
                let outcome = if is_invalid { Outcome::Invalid } else { Outcome::Failed };
                (outcome, format!("the command failed ({status})"))
            }
            Err(error) if error.kind() == io::ErrorKind::ArgumentListTooLong => {
                (Outcome::Refused, "its key or headers are too large for an environment variable".to_owned())
            }
            Err(error) => return Err(Failure::new("EXEC", "--exec: cannot run sh").because(error).hint("check PATH")),
        };
        Ok(Response { outcome, status: None, retry_after: None, description })
    }
}

impl ShellCommand<'_> {
    /// The record reaches the command only through stdin and the environment, so it never becomes shell code.
    fn run(&self, message: &Message, earlier_failures: u32) -> io::Result<ExitStatus> {
        let mut shell = Command::new("sh");
        shell.args(["-c", self.script]).stdin(Stdio::piped());
        for name in OPTIONAL_VARIABLES {
            shell.env_remove(name);
        }
        shell.envs(message.headers.iter().map(|(name, value)| (name.to_uppercase().replace('-', "_"), value)));
        // A script may give up after some runs, so this count includes kq's own retries.
        shell.env("KQ_DELIVERY_COUNT", (i64::from(message.delivery_count) + i64::from(earlier_failures)).to_string());
        let mut child = shell.spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A command may exit without reading its input. Its exit code decides.
            let _ = stdin.write_all(&message.body);
        }
        child.wait()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn success_and_a_missing_command_cannot_reject_records() {
        assert_eq!(["1", "65", "255"].map(parse_reject_exit_code), [Ok(1), Ok(65), Ok(255)]);
        for text in ["0", "126", "127", "256", "-1", ""] {
            assert!(parse_reject_exit_code(text).is_err(), "{text}");
        }
    }
}
