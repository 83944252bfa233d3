//! Reads kqd's rotated server log (`server.log`, `server.log.1`, …): the last lines, a time range, or new lines as they
//! are written. Lines are filtered on the host.

mod line;
mod locate;
mod seek;
mod series;

pub(crate) use line::timestamp;
pub use locate::record_log_dir;
pub(crate) use locate::{IsDenied, LocateLog};
pub(crate) use series::copy_end;

use super::{AgentRequest, Link};
use kq_cli_base::failure::Failure;
use kq_cli_base::pattern::{Regex, compile};
use kq_cli_base::wait;
use serde::{Deserialize, Serialize};
use series::{OpenLogFile, newer, series};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Poll interval when following a file.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between empty batches, sent so that a closed connection is detected.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Request: stream log lines.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tail {
    /// The path of the newest file.
    pub path: PathBuf,
    /// Only the last N lines.
    pub lines: Option<usize>,
    /// Earliest timestamp, inclusive.
    pub since: Option<String>,
    /// Latest timestamp, inclusive.
    pub until: Option<String>,
    /// Minimum level.
    pub level: Level,
    /// A regular expression that lines must match.
    pub grep: Option<String>,
    /// Keep streaming new lines indefinitely.
    pub follow: bool,
    /// Resume from this position, where an earlier stream was interrupted.
    pub after: Option<LogPosition>,
}

/// The severity of a log message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
pub enum Level {
    /// All messages
    #[default]
    Debug,
    /// Informational messages, warnings and errors
    Info,
    /// Warnings and errors
    Warn,
    /// Errors only
    Error,
}

/// A position in a log file that stays valid when the file is renamed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPosition {
    pub inode: u64,
    pub offset: u64,
}

/// Header sent before each frame of complete lines. The final header has `last` set and no frame follows it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The position after these lines.
    pub place: LogPosition,
    /// All existing lines have been sent; these lines are new.
    pub live: bool,
    /// Marks the end of the stream.
    pub last: bool,
}

/// Selects the lines that match a request.
struct Filter<'a> {
    request: &'a Tail,
    grep: Option<Regex>,
}

impl Filter<'_> {
    fn matches(&self, line: &[u8]) -> bool {
        let question = self.request;
        let timely = timestamp(line).is_none_or(|stamp| {
            question.since.as_ref().is_none_or(|since| stamp >= since.as_bytes())
                && question.until.as_ref().is_none_or(|until| stamp <= until.as_bytes())
        });
        timely
            && line::level(line) >= question.level
            && self.grep.as_ref().is_none_or(|grep| grep.is_match(String::from_utf8_lossy(line).trim_end()))
    }

    /// Whether the line is older than `since`, so that no earlier line can match.
    fn is_before_since(&self, line: &[u8]) -> bool {
        timestamp(line).zip(self.request.since.as_ref()).is_some_and(|(stamp, since)| stamp < since.as_bytes())
    }
}

impl AgentRequest for Tail {
    const NAME: &'static str = "tail";
    type Response = ();

    fn handle(self, link: &mut Link) -> Result<(), Failure> {
        let grep = self.grep.as_deref().map(compile).transpose();
        let grep = grep.map_err(|error| Failure::usage("invalid pattern").because(error))?;
        let outcome = stream_lines(&Filter { request: &self, grep }, link);
        let last = Batch { place: LogPosition::default(), live: false, last: true };
        let failed =
            |error: io::Error| Failure::new("LOG", format!("cannot read {}", self.path.display())).because(error);
        link.send_json(&last).map_err(failed)?;
        outcome.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Failure::new("NO_LOG", format!("{} does not exist", self.path.display()))
                .hint("check that kqd has been started on this host"),
            _ => failed(error),
        })
    }
}

fn stream_lines(filter: &Filter<'_>, link: &mut Link) -> io::Result<()> {
    let question = filter.request;
    let mut files = series(&question.path)?;
    while files.is_empty() {
        if !question.follow {
            return Err(io::ErrorKind::NotFound.into());
        }
        link.send_json(&Batch { place: LogPosition::default(), live: true, last: false })?;
        link.send(&[])?;
        link.flush()?;
        wait::pause(KEEPALIVE_INTERVAL);
        files = series(&question.path)?;
    }
    let known = question.after.and_then(|after| {
        let at = files.iter().position(|open| open.inode == after.inode)?;
        Some((at, after.offset))
    });
    let (at, offset) = match (known, question.after) {
        (Some(known), _) => known,
        // The file has been rotated out, so all remaining files are newer.
        (None, Some(_)) => (files.len() - 1, 0),
        (None, None) => seek::start(&files, filter)?,
    };
    files.truncate(at + 1);
    let mut current = files.pop().expect("at least one log file");
    current.file.seek(SeekFrom::Start(offset))?;
    let mut reader = Reader {
        place: LogPosition { inode: current.inode, offset },
        partial_line: Vec::new(),
        last_sent: Instant::now(),
    };
    loop {
        while reader.read_block(&mut current, filter, link, false)? {}
        match files.pop() {
            Some(next) => reader.switch_to(&mut current, next),
            None => break,
        }
    }
    if !question.follow {
        return reader.flush_partial_line(filter, link);
    }
    reader.batch(link, &[], true)?;
    loop {
        if reader.read_block(&mut current, filter, link, true)? {
            continue;
        }
        if let Some(next) = newer(&question.path, &current)? {
            // Drain the lines written between the last read and the rotation.
            while reader.read_block(&mut current, filter, link, true)? {}
            reader.switch_to(&mut current, next);
            continue;
        }
        if current.file.metadata()?.len() < reader.place.offset {
            current.file.seek(SeekFrom::Start(0))?;
            reader.partial_line.clear();
            reader.place.offset = 0;
        }
        if reader.last_sent.elapsed() >= KEEPALIVE_INTERVAL {
            reader.batch(link, &[], true)?;
        }
        wait::pause(POLL_INTERVAL);
    }
}

struct Reader {
    /// The start of the next line.
    place: LogPosition,
    /// An incomplete last line.
    partial_line: Vec<u8>,
    last_sent: Instant,
}

impl Reader {
    /// Reads the next block and sends its matching lines. Returns false at the end of the file.
    fn read_block(
        &mut self,
        from: &mut OpenLogFile,
        filter: &Filter<'_>,
        link: &mut Link,
        live: bool,
    ) -> io::Result<bool> {
        const BLOCK: u64 = 256 << 10;
        let read = (&mut from.file).take(BLOCK).read_to_end(&mut self.partial_line)?;
        let whole = self.partial_line.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        if whole > 0 {
            let rest = self.partial_line.split_off(whole);
            let lines = std::mem::replace(&mut self.partial_line, rest);
            self.place.offset += whole as u64;
            let wanted = lines.split_inclusive(|byte| *byte == b'\n').filter(|line| filter.matches(line));
            let wanted: Vec<u8> = wanted.flatten().copied().collect();
            if !wanted.is_empty() {
                self.batch(link, &wanted, live)?;
            }
        }
        Ok(read > 0)
    }

    /// Sends a final line that has no trailing newline.
    fn flush_partial_line(&mut self, filter: &Filter<'_>, link: &mut Link) -> io::Result<()> {
        let mut line = std::mem::take(&mut self.partial_line);
        line.push(b'\n');
        if line.len() > 1 && filter.matches(&line) { self.batch(link, &line, false) } else { Ok(()) }
    }

    fn switch_to(&mut self, current: &mut OpenLogFile, next: OpenLogFile) {
        *current = next;
        self.partial_line.clear();
        self.place = LogPosition { inode: current.inode, offset: 0 };
    }

    fn batch(&mut self, link: &mut Link, lines: &[u8], live: bool) -> io::Result<()> {
        self.last_sent = Instant::now();
        link.send_json(&Batch { place: self.place, live, last: false })?;
        link.send(lines)?;
        link.flush()
    }
}
