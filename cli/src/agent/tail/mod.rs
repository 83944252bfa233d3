//! Reads kqd's rotated server log (`server.log`, `server.log.1`, …): the last lines, a time range, or new lines as they
//! are written. Lines are filtered on the host.

mod back;
mod series;

use super::{Ask, Link};
use crate::failure::Failure;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use series::{Open, newer, series};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Length of the timestamp. A line starts with `2026-01-02T03:04:05.678Z`, a space and a five-character level.
pub const STAMP: usize = 24;
/// Poll interval when following a file.
const LOOK: Duration = Duration::from_millis(100);
/// Interval between empty batches, sent so that a closed connection is detected.
const ALIVE: Duration = Duration::from_secs(1);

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
    pub after: Option<Place>,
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
pub struct Place {
    pub inode: u64,
    pub offset: u64,
}

/// Header sent before each frame of complete lines. The final header has `last` set and no frame follows it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The position after these lines.
    pub place: Place,
    /// All existing lines have been sent; these lines are new.
    pub live: bool,
    /// Marks the end of the stream.
    pub last: bool,
}

/// Selects the lines that match a request.
struct Filter<'a> {
    question: &'a Tail,
    grep: Option<Regex>,
}

impl Filter<'_> {
    fn wants(&self, line: &[u8]) -> bool {
        let stamp = line.get(..STAMP).filter(|stamp| stamp.ends_with(b"Z") && stamp[10] == b'T');
        let question = self.question;
        let timely = stamp.is_none_or(|stamp| {
            question.since.as_ref().is_none_or(|since| stamp >= since.as_bytes())
                && question.until.as_ref().is_none_or(|until| stamp <= until.as_bytes())
        });
        let level = match line.get(STAMP + 1..STAMP + 6) {
            Some(b"ERROR") => Level::Error,
            Some(b"WARN ") => Level::Warn,
            Some(b"INFO ") => Level::Info,
            _ => Level::Debug,
        };
        timely
            && level >= question.level
            && self.grep.as_ref().is_none_or(|grep| grep.is_match(String::from_utf8_lossy(line).trim_end()))
    }

    /// Whether the line is older than `since`, so that no earlier line can match.
    fn is_before_all(&self, line: &[u8]) -> bool {
        let stamp = line.get(..STAMP).filter(|stamp| stamp.ends_with(b"Z") && stamp[10] == b'T');
        stamp.zip(self.question.since.as_ref()).is_some_and(|(stamp, since)| stamp < since.as_bytes())
    }
}

impl Ask for Tail {
    const NAME: &'static str = "tail";
    type Answer = ();

    fn answer(self, link: &mut Link) -> Result<(), Failure> {
        let grep = self.grep.as_ref().map(|text| Regex::new(text)).transpose();
        let grep = grep.map_err(|error| Failure::usage("invalid pattern").because(error))?;
        let outcome = tell(&Filter { question: &self, grep }, link);
        let last = Batch { place: Place::default(), live: false, last: true };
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

fn tell(filter: &Filter<'_>, link: &mut Link) -> io::Result<()> {
    let question = filter.question;
    let mut files = series(&question.path)?;
    while files.is_empty() {
        if !question.follow {
            return Err(io::ErrorKind::NotFound.into());
        }
        link.send_json(&Batch { place: Place::default(), live: true, last: false })?;
        link.send(&[])?;
        link.flush()?;
        std::thread::sleep(ALIVE);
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
        (None, None) => back::start(&files, filter)?,
    };
    files.truncate(at + 1);
    let mut current = files.pop().expect("at least one log file");
    current.file.seek(SeekFrom::Start(offset))?;
    let mut reader = Reader { place: Place { inode: current.inode, offset }, held: Vec::new(), told: Instant::now() };
    loop {
        while reader.more(&mut current, filter, link, false)? {}
        match files.pop() {
            Some(next) => reader.turn_to(&mut current, next),
            None => break,
        }
    }
    if !question.follow {
        return reader.rest(filter, link);
    }
    reader.batch(link, &[], true)?;
    loop {
        if reader.more(&mut current, filter, link, true)? {
            continue;
        }
        if let Some(next) = newer(&question.path, &current)? {
            // Drain the lines written between the last read and the rotation.
            while reader.more(&mut current, filter, link, true)? {}
            reader.turn_to(&mut current, next);
            continue;
        }
        if current.file.metadata()?.len() < reader.place.offset {
            current.file.seek(SeekFrom::Start(0))?;
            reader.held.clear();
            reader.place.offset = 0;
        }
        if reader.told.elapsed() >= ALIVE {
            reader.batch(link, &[], true)?;
        }
        std::thread::sleep(LOOK);
    }
}

struct Reader {
    /// The start of the next line.
    place: Place,
    /// An incomplete last line.
    held: Vec<u8>,
    told: Instant,
}

impl Reader {
    /// Reads the next block and sends its matching lines. Returns false at the end of the file.
    fn more(&mut self, from: &mut Open, filter: &Filter<'_>, link: &mut Link, live: bool) -> io::Result<bool> {
        const BLOCK: u64 = 256 << 10;
        let read = (&mut from.file).take(BLOCK).read_to_end(&mut self.held)?;
        let whole = self.held.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        if whole > 0 {
            let rest = self.held.split_off(whole);
            let lines = std::mem::replace(&mut self.held, rest);
            self.place.offset += whole as u64;
            let wanted = lines.split_inclusive(|byte| *byte == b'\n').filter(|line| filter.wants(line));
            let wanted: Vec<u8> = wanted.flatten().copied().collect();
            if !wanted.is_empty() {
                self.batch(link, &wanted, live)?;
            }
        }
        Ok(read > 0)
    }

    /// Sends a final line that has no trailing newline.
    fn rest(&mut self, filter: &Filter<'_>, link: &mut Link) -> io::Result<()> {
        let mut line = std::mem::take(&mut self.held);
        line.push(b'\n');
        if line.len() > 1 && filter.wants(&line) { self.batch(link, &line, false) } else { Ok(()) }
    }

    fn turn_to(&mut self, current: &mut Open, next: Open) {
        *current = next;
        self.held.clear();
        self.place = Place { inode: current.inode, offset: 0 };
    }

    fn batch(&mut self, link: &mut Link, lines: &[u8], live: bool) -> io::Result<()> {
        self.told = Instant::now();
        link.send_json(&Batch { place: self.place, live, last: false })?;
        link.send(lines)?;
        link.flush()
    }
}
