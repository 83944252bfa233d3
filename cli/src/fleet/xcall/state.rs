//! The state and result of the command on each host.

use super::call::Stream;
use crate::host::MuxSession;
use kq_cli_base::failure::Failure;
use std::io::PipeWriter;
use std::time::{Duration, Instant};

/// State of the command on one host.
pub struct Call {
    pub host: String,
    /// When the command started.
    pub began: Option<Instant>,
    /// The control pipe. Dropping it terminates the command.
    pub control_pipe: Option<PipeWriter>,
    /// Dropping it discards further output, which ends the threads that read it.
    pub session: Option<MuxSession>,
    /// The streams on which the two end markers arrived. Both are stdout if the login shell redirects stderr there.
    pub delivered: Vec<Stream>,
    /// When the command had exited and its own output had arrived.
    pub completed: Option<Instant>,
    /// Time of the last output or state change.
    pub last_activity: Instant,
    pub end: Option<End>,
    /// No more events are expected or awaited.
    pub closed: bool,
    pub took: Duration,
    /// The output, in the modes that buffer it.
    pub output: CapturedOutput,
}

/// Output buffered until the end.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CapturedOutput {
    pub out: Vec<u8>,
    pub err: Vec<u8>,
}

/// How the command ended.
pub enum End {
    Code(i32),
    TimedOut,
    Interrupted,
    Lost(Failure),
}

impl Call {
    pub fn new(host: &str) -> Call {
        Call {
            host: host.to_owned(),
            began: None,
            control_pipe: None,
            session: None,
            delivered: Vec::new(),
            completed: None,
            last_activity: Instant::now(),
            end: None,
            closed: false,
            took: Duration::ZERO,
            output: CapturedOutput::default(),
        }
    }

    pub fn close(&mut self) {
        self.closed = true;
        self.control_pipe = None;
        self.session = None;
        self.took = self.began.map(|began| began.elapsed()).unwrap_or_default();
    }

    pub fn status(&self) -> String {
        match &self.end {
            Some(End::Code(0)) => "ok".to_owned(),
            Some(End::Code(code)) => format!("exit {code}"),
            Some(End::TimedOut) => "timed out".to_owned(),
            Some(End::Interrupted) | None => "interrupted".to_owned(),
            Some(End::Lost(_)) => "unreachable".to_owned(),
        }
    }
}
