//! kqd's `tracing` subscriber. It writes one line per event to `server.log`, which is rotated by size, and to stderr.
//!
//! Events of libraries (Raft, the ZooKeeper client) are logged at DEBUG with their target, whatever their own level:
//! kqd reports the conditions that an operator must act on itself.

mod line;
mod panic;
mod queue;

pub(crate) use kq_connect::logging::{LogLimit, emit};

use crate::runtime::clock::wall_us;
use kq_base::event::Level;
use kq_connect::logging::{AUDIT, suppressed_messages};
use line::{Line, level_name};
use queue::Queue;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tracing::field::{Field, Visit};
use tracing::subscriber::Interest;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// How long a flush waits for each output.
const FILE_FLUSH: Duration = Duration::from_secs(2);
const STDERR_FLUSH: Duration = Duration::from_millis(500);

static OUTPUTS: Mutex<Outputs> = Mutex::new(Outputs { file: None, stderr: None });
/// The lowest level that is logged, as the discriminant of [`Level`].
static LEVEL: AtomicU8 = AtomicU8::new(Level::Info as u8);
static WARNINGS: AtomicU64 = AtomicU64::new(0);
static ERRORS: AtomicU64 = AtomicU64::new(0);

/// Each output has its own queue, so that a hung disk can still be reported on stderr.
#[derive(Clone)]
struct Outputs {
    file: Option<Arc<Queue>>,
    stderr: Option<Arc<Queue>>,
}

/// Numbers of messages since startup.
pub(crate) struct MessageCounts {
    pub warnings: u64,
    pub errors: u64,
    /// Messages that a [`LogLimit`] has lowered to DEBUG.
    pub suppressed: u64,
    /// Lines that did not fit the queue of an output.
    pub dropped: u64,
}

pub(crate) fn message_counts() -> MessageCounts {
    let [warnings, errors] = [&WARNINGS, &ERRORS].map(|count| count.load(Ordering::Relaxed));
    MessageCounts {
        warnings,
        errors,
        suppressed: suppressed_messages(),
        dropped: queue::DROPPED.load(Ordering::Relaxed),
    }
}

fn count(level: Level) {
    let counter = match level {
        Level::Warn => &WARNINGS,
        Level::Error => &ERRORS,
        Level::Debug | Level::Info => return,
    };
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Sends the events and panics of this process to `logger`.
pub(crate) fn install(mut logger: Logger) -> io::Result<()> {
    LEVEL.store(logger.level.unwrap_or(Level::Info) as u8, Ordering::Relaxed);
    let is_json = logger.is_json;
    let mut outputs = Outputs { file: None, stderr: None };
    if logger.stderr {
        outputs.stderr = Some(Queue::start("kqd-stderr", move |line| write_stderr(line, is_json))?);
    }
    if logger.file.is_some() {
        outputs.file = Some(Queue::start("kqd-log", move |line| logger.append(line))?);
    }
    *OUTPUTS.lock().unwrap_or_else(PoisonError::into_inner) = outputs;
    // A program that embeds kqd may have its own subscriber, which then gets the events.
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry().with(ServerLog));
    panic::install_hook();
    Ok(())
}

/// Waits a limited time for the queued messages. Returns false if stderr is blocked.
pub(crate) fn flush() -> bool {
    let Outputs { file, stderr } = outputs();
    if let Some(file) = file {
        file.flush(FILE_FLUSH);
    }
    stderr.is_none_or(|stderr| stderr.flush(STDERR_FLUSH))
}

/// Prints the reason for an exit, which a blocked stderr must not prevent.
pub(crate) fn print_failure(why: &str) {
    match Queue::start("kqd-exit", |line| drop(writeln!(io::stderr(), "kqd: {}", line.message))) {
        Ok(queue) => {
            queue.push(Level::Error, why);
            queue.flush(FILE_FLUSH);
        }
        Err(_) => eprintln!("kqd: {why}"),
    }
}

fn outputs() -> Outputs {
    OUTPUTS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

fn enqueue(level: Level, message: &str) {
    count(level);
    let Outputs { file, stderr } = outputs();
    file.into_iter().chain(stderr).for_each(|queue| queue.push(level, message));
}

/// Waits for room before it takes the lock of stderr, which other threads may need.
fn write_stderr(line: Line<'_>, is_json: bool) {
    let stderr = io::stderr();
    let _ = rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], None));
    let _ = stderr.lock().write_all(line.format_within(is_json, STDERR_BYTES_MAX).as_bytes());
}

/// Sets the lowest level that is logged. A change is logged at any level, because it explains missing messages.
pub(crate) fn set_level(level: Level) {
    if LEVEL.load(Ordering::Relaxed) == level as u8 {
        return;
    }
    LEVEL.store(level as u8, Ordering::Relaxed);
    enqueue(Level::Info, &format!("log level changed to {}", level_name(level)));
}

struct ServerLog;

fn is_own(metadata: &Metadata<'_>) -> bool {
    matches!(metadata.target().split("::").next(), Some("kqd" | "kq_connect"))
}

fn level_of(metadata: &Metadata<'_>) -> Option<Level> {
    Some(match *metadata.level() {
        tracing::Level::TRACE => return None,
        tracing::Level::ERROR if is_own(metadata) => Level::Error,
        tracing::Level::WARN if is_own(metadata) => Level::Warn,
        tracing::Level::INFO if is_own(metadata) => Level::Info,
        _ => Level::Debug,
    })
}

impl<S: Subscriber> Layer<S> for ServerLog {
    /// The level can change at run time, so no decision is cached.
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        let is_wanted = |level: Level| level as u8 >= LEVEL.load(Ordering::Relaxed) || metadata.target() == AUDIT;
        !metadata.is_span() && level_of(metadata).is_some_and(is_wanted)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let mut text = EventText(if is_own(metadata) { String::new() } else { format!("{}: ", metadata.target()) });
        event.record(&mut text);
        if let Some(level) = level_of(metadata) {
            enqueue(level, &text.0);
        }
    }
}

/// The message of an event, followed by its other fields as `name=value`.
struct EventText(String);

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.0, "{value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}

/// Writes log messages to a rotating file and optionally to stderr.
#[derive(Debug, Default)]
pub struct Logger {
    file: Option<LogFile>,
    stderr: bool,
    /// Stderr was not writable last time, so the next write does not wait for it.
    stuck: bool,
    /// The lowest level that is written. Defaults to `Info`.
    level: Option<Level>,
    is_json: bool,
}

/// How long a message waits for stderr to become writable before stderr is skipped.
const STDERR_WAIT_MS: i64 = 100;
/// `PIPE_BUF`: a writable pipe accepts this many bytes without blocking.
const STDERR_BYTES_MAX: usize = 4096;

#[derive(Debug)]
struct LogFile {
    file: File,
    path: PathBuf,
    bytes: u64,
    max_bytes: u64,
    keep: usize,
}

impl Logger {
    /// Creates a logger with no output.
    pub fn new() -> Logger {
        Logger::default()
    }

    /// Also writes every message to stderr.
    pub fn to_stderr(mut self) -> Logger {
        self.stderr = true;
        self
    }

    /// Also writes debug messages.
    pub fn with_debug(mut self) -> Logger {
        self.set_level(Level::Debug);
        self
    }

    /// Chooses between text and one JSON object per line.
    pub(crate) fn with_json(mut self, is_json: bool) -> Logger {
        self.is_json = is_json;
        self
    }

    /// Sets the lowest level that is written.
    pub fn set_level(&mut self, level: Level) {
        self.level = Some(level);
    }

    /// Starts appending to `path`. At `max_bytes` the file is rotated to `path.1`, and so on up to `path.keep`.
    ///
    /// # Errors
    /// Fails if the file cannot be opened for appending.
    pub fn open(&mut self, path: &Path, max_bytes: u64, keep: usize) -> io::Result<()> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        let bytes = file.metadata()?.len();
        self.file = Some(LogFile { file, path: path.to_owned(), bytes, max_bytes: max_bytes.max(1024), keep });
        Ok(())
    }

    /// Writes a message as one line. Line breaks and other control characters become spaces, or escapes in JSON.
    pub fn write(&mut self, level: Level, message: &str) {
        if level < self.level.unwrap_or(Level::Info) {
            return;
        }
        let line = Line { time_ms: wall_us() / 1000, level, message };
        if self.stderr {
            let wait_ms = if self.stuck { 0 } else { STDERR_WAIT_MS };
            let wait = Timespec { tv_sec: 0, tv_nsec: wait_ms * 1_000_000 };
            let stderr = io::stderr();
            self.stuck = !matches!(poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], Some(&wait)), Ok(1..));
            if !self.stuck {
                let _ = stderr.lock().write_all(line.format_within(self.is_json, STDERR_BYTES_MAX).as_bytes());
            }
        }
        self.append(line);
    }

    /// Writes a line to the file only.
    fn append(&mut self, line: Line<'_>) {
        if let Some(file) = &mut self.file {
            // A logging failure, such as a full disk, must not stop the broker.
            let _ = file.append(line.format(self.is_json).as_bytes());
        }
    }

    /// Logs a message about normal operation.
    pub fn info(&mut self, message: &str) {
        self.write(Level::Info, message);
    }

    /// Logs a problem that did not lose data.
    pub fn warn(&mut self, message: &str) {
        self.write(Level::Warn, message);
    }

    /// Logs a failure.
    pub fn error(&mut self, message: &str) {
        self.write(Level::Error, message);
    }
}

impl LogFile {
    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        if self.bytes > 0 && self.bytes + line.len() as u64 > self.max_bytes {
            // If rotation fails, an oversized file is better than lost messages.
            let _ = self.rotate();
        }
        self.file.write_all(line)?;
        self.bytes += line.len() as u64;
        Ok(())
    }

    /// Rotates the file. If the new file cannot be created (no space or descriptor), the current one keeps its name.
    fn rotate(&mut self) -> io::Result<()> {
        let mut next = self.path.as_os_str().to_owned();
        next.push(".next");
        let file = OpenOptions::new().create(true).append(true).open(&next)?;
        for n in (1..self.keep).rev() {
            let _ = std::fs::rename(numbered(&self.path, n), numbered(&self.path, n + 1));
        }
        if self.keep > 0 {
            // The file may have been moved or deleted.
            let _ = std::fs::rename(&self.path, numbered(&self.path, 1));
        }
        std::fs::rename(&next, &self.path)?;
        self.file = file;
        self.bytes = 0;
        Ok(())
    }
}

fn numbered(path: &Path, n: usize) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{n}"));
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_respects_its_limits() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.log");
        let mut logger = Logger::new();
        logger.open(&path, 1024, 2).unwrap();
        for i in 0..100 {
            logger.info(&format!("note {i}\nof several lines"));
        }
        let mut names: Vec<_> =
            std::fs::read_dir(&dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        assert_eq!(names, ["server.log", "server.log.1", "server.log.2"]);
        let newest = std::fs::read_to_string(&path).unwrap();
        assert!(newest.ends_with(" INFO  note 99 of several lines\n"), "{newest}");
        assert!(newest.len() <= 1024);
        // Creating the new file fails, as on a full disk. Logging continues in the old file and loses nothing.
        let next = dir.path().join("server.log.next");
        std::fs::create_dir(&next).unwrap();
        let older = std::fs::read_to_string(dir.path().join("server.log.1")).unwrap();
        (0..100).for_each(|i| logger.info(&format!("more {i}")));
        let newest = std::fs::read_to_string(&path).unwrap();
        assert!((0..100).all(|i| newest.contains(&format!("more {i}\n"))), "{newest}");
        assert_eq!(std::fs::read_to_string(dir.path().join("server.log.1")).unwrap(), older);
        std::fs::remove_dir(&next).unwrap();
        logger.info("room again");
        assert!(std::fs::read_to_string(&path).unwrap().len() < 1024);
    }
}
