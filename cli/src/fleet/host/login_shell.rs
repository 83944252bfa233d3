//! Gets a script past the user's login shell, through which sshd runs every command.
//!
//! The login shell may not be a POSIX shell, so the command line uses only syntax that all common shells read alike.
//! Its start-up files may print, so the script begins with a marker on each stream, and kq discards what precedes it.

use kq_cli_base::failure::{Failure, Kind};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::io::{PipeReader, Read};
use std::time::Duration;

/// Prints the markers. The one for stderr comes first, so that it is discarded even if stderr is redirected to stdout.
const PREAMBLE: &str = r"set --; printf '\036kq-stderr\n' >&2; printf '\036kq-stdout\n'; ";
/// The markers contain control characters, so a shell that echoes the command line does not print them.
const STDOUT_MARKER: &[u8] = b"\x1ekq-stdout\n";
const STDERR_MARKER: &[u8] = b"\x1ekq-stderr\n";
/// Bytes of the script in one word of the command line. Escapes make it up to five times as long, and BSD's csh refuses
/// words of more than about 8,000 characters.
const WORD_BYTES: usize = 1024;
/// Limit on the output of start-up files, for each stream.
const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// How long to wait for the marker on stderr after the one on stdout. It never arrives if stderr is redirected.
const STDERR_TIMEOUT: Duration = Duration::from_secs(2);
/// Characters of a start-up file's last line that a failure shows.
const SHOWN_CHARS_MAX: usize = 200;

/// The command line that makes any login shell run `script` with `sh`.
///
/// Shells disagree about some characters even between single quotes: csh about `!` and newlines, and fish about
/// backslashes. Those become octal escapes, which `sh` decodes.
pub(crate) fn command_line(script: &str) -> String {
    let mut line = r#"exec sh -c 'eval "$(printf %b "$@")"' sh"#.to_owned();
    for word in [PREAMBLE, script].concat().as_bytes().chunks(WORD_BYTES) {
        line.push_str(" '");
        for &byte in word {
            match (b' '..=b'~').contains(&byte) && !br"'\!".contains(&byte) {
                true => line.push(char::from(byte)),
                false => line.push_str(&format!("\\0{byte:03o}")),
            }
        }
        line.push('\'');
    }
    line
}

/// Waits until the script of a [`command_line`] has started, and discards the earlier output.
///
/// # Errors
/// [`Kind::Unreachable`] if the login shell exits, is silent for `timeout`, or prints too much.
pub(crate) fn await_start(
    host: &str,
    stdout: &PipeReader,
    stderr: &PipeReader,
    timeout: Duration,
) -> Result<(), Failure> {
    let mut streams = [Stream::new(stdout, STDOUT_MARKER), Stream::new(stderr, STDERR_MARKER)];
    loop {
        let limit = if streams[0].is_pending() { timeout } else { STDERR_TIMEOUT };
        let pending: Vec<&mut Stream<'_>> = streams.iter_mut().filter(|stream| stream.is_pending()).collect();
        if pending.is_empty() || !read_ready(pending, limit) {
            break;
        }
        if streams.iter().any(|stream| stream.output.len() > OUTPUT_BYTES_MAX) {
            let message = format!("the login shell on {host} printed more than {} MiB", OUTPUT_BYTES_MAX >> 20);
            return Err(not_started(host, "LOGIN_SHELL", message, &streams));
        }
    }
    if streams[0].has_marker() {
        return Ok(());
    }
    let (code, message) = match streams[0].is_closed {
        true => ("LOGIN_SHELL", format!("the login shell on {host} ended before it ran kq's command")),
        false => ("SILENT", format!("{host} stopped responding: no reply to the shell command for {timeout:?}")),
    };
    Err(not_started(host, code, message, &streams))
}

/// Reads from each stream that becomes readable. Returns false if none does within `timeout`.
fn read_ready(streams: Vec<&mut Stream<'_>>, timeout: Duration) -> bool {
    let mut polled: Vec<PollFd<'_>> = streams.iter().map(|stream| PollFd::new(stream.pipe, PollFlags::IN)).collect();
    let tv_sec = i64::try_from(timeout.as_secs()).unwrap_or(i64::MAX);
    match poll(&mut polled, Some(&Timespec { tv_sec, tv_nsec: i64::from(timeout.subsec_nanos()) })) {
        Err(Errno::INTR) => return true,
        Ok(0) | Err(_) => return false,
        Ok(_) => {}
    }
    let ready: Vec<bool> = polled.iter().map(|pipe| !pipe.revents().is_empty()).collect();
    streams.into_iter().zip(ready).filter(|(_, is_ready)| *is_ready).for_each(|(stream, _)| stream.read_more());
    true
}

fn not_started(host: &str, code: &str, message: String, streams: &[Stream<'_>]) -> Failure {
    let failure = Failure { kind: Kind::Unreachable, ..Failure::new(code, message) }
        .hint(format!("check the user's shell and its start-up files with `ssh {host} true`"))
        .on(host);
    let lines: Vec<String> = streams.iter().filter_map(Stream::last_line).collect();
    if lines.is_empty() { failure } else { failure.because(lines.join("; ")) }
}

/// Stdout or stderr of the login shell, up to its marker.
struct Stream<'a> {
    pipe: &'a PipeReader,
    marker: &'static [u8],
    output: Vec<u8>,
    is_closed: bool,
}

impl<'a> Stream<'a> {
    fn new(pipe: &'a PipeReader, marker: &'static [u8]) -> Self {
        Stream { pipe, marker, output: Vec::new(), is_closed: false }
    }

    fn has_marker(&self) -> bool {
        self.output.ends_with(self.marker)
    }

    fn is_pending(&self) -> bool {
        !self.is_closed && !self.has_marker()
    }

    /// Never reads past the marker, because the bytes after it belong to the script.
    fn read_more(&mut self) {
        let matched = (1..self.marker.len()).rfind(|&length| self.output.ends_with(&self.marker[..length]));
        let mut buffer = vec![0; self.marker.len() - matched.unwrap_or(0)];
        let read = self.pipe.read(&mut buffer).unwrap_or(0);
        self.output.extend_from_slice(&buffer[..read]);
        self.is_closed = read == 0;
    }

    fn last_line(&self) -> Option<String> {
        let output = String::from_utf8_lossy(&self.output);
        let line = output.trim().lines().next_back()?;
        Some(line.chars().filter(|c| !c.is_control()).take(SHOWN_CHARS_MAX).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{self, pipe};
    use std::process::{Command, Stdio};

    /// Runs `script` in a shell that runs `start_up` first. Returns the script's stdout and stderr.
    fn run(start_up: &str, script: &str, timeout: Duration) -> Result<[String; 2], Failure> {
        let (stdout, its_stdout) = pipe().unwrap();
        let (stderr, its_stderr) = pipe().unwrap();
        let text = format!("{start_up}\n{}", command_line(script));
        let mut shell = Command::new("sh")
            .args(["-c", &text])
            .stdin(Stdio::null())
            .stdout(its_stdout)
            .stderr(its_stderr)
            .spawn()
            .unwrap();
        let started = await_start("kq1", &stdout, &stderr, timeout);
        let output = started.map(|()| [stdout, stderr].map(|pipe| io::read_to_string(pipe).unwrap()));
        let _ = shell.kill();
        shell.wait().unwrap();
        output
    }

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn only_the_output_of_the_script_remains() {
        let start_ups = [
            "",
            "echo Welcome; echo warning >&2",
            r"printf 'no newline \377\036kq-std'; printf '\036' >&2",
            "seq 20000 >&2; seq 20000",
            "set -vx",
        ];
        for start_up in start_ups {
            let output = run(start_up, r"printf '%s\n' 'é!\' $#; echo oops >&2", LONG).unwrap();
            assert_eq!(output, ["é!\\\n0\n", "oops\n"], "{start_up}");
        }
        assert_eq!(run("exec 2>&1", "echo one; echo two >&2", LONG).unwrap(), ["one\ntwo\n", ""]);
    }

    #[test]
    fn a_shell_that_does_not_run_the_script_is_reported() {
        let failure = |start_up: &str, timeout: Duration| run(start_up, "true", timeout).unwrap_err();
        let refused = failure("echo 'This account is not available.'; exit 1", LONG);
        assert_eq!(refused.message, "the login shell on kq1 ended before it ran kq's command");
        assert_eq!(refused.causes, ["This account is not available."]);
        assert!(failure("exec yes", LONG).message.ends_with("printed more than 1 MiB"));
        assert!(failure("exec sleep 60", Duration::from_millis(50)).message.starts_with("kq1 stopped responding"));
    }
}
