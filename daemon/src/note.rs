//! Logging to `server.log`: one line per message, rotated by size into at most `keep + 1` files of `max_bytes` each.

use crate::clock::wall_us;
use kq::event::Level;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Writes log messages to a rotating file and optionally to stderr.
#[derive(Debug, Default)]
pub struct Notes {
    file: Option<LogFile>,
    stderr: bool,
    /// Stderr was not writable last time, so the next write does not wait for it.
    stuck: bool,
    /// The lowest level that is written. Defaults to `Info`.
    level: Option<Level>,
    line: String,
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

impl Notes {
    /// Creates a logger with no output.
    pub fn new() -> Notes {
        Notes::default()
    }

    /// Also writes every message to stderr.
    pub fn to_stderr(mut self) -> Notes {
        self.stderr = true;
        self
    }

    /// Also writes debug messages.
    pub fn with_debug(mut self) -> Notes {
        self.set_level(Level::Debug);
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

    /// Writes a message as one line. Line breaks and other control characters become spaces.
    pub fn write(&mut self, level: Level, message: &str) {
        if level < self.level.unwrap_or(Level::Info) {
            return;
        }
        let name = match level {
            Level::Debug => "DEBUG",
            Level::Info => "INFO ",
            Level::Warn => "WARN ",
            Level::Error => "ERROR",
        };
        self.line.clear();
        stamp(&mut self.line, wall_us() / 1000);
        let _ = write!(self.line, " {name} ");
        self.line.extend(message.chars().map(|c| if c.is_control() { ' ' } else { c }));
        self.line.push('\n');
        if self.stderr {
            let wait_ms = if self.stuck { 0 } else { STDERR_WAIT_MS };
            let wait = Timespec { tv_sec: 0, tv_nsec: wait_ms * 1_000_000 };
            let stderr = io::stderr();
            self.stuck = !matches!(poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], Some(&wait)), Ok(1..));
            if !self.stuck {
                let mut line = self.line.as_bytes()[..self.line.len().min(STDERR_BYTES_MAX)].to_vec();
                line.splice(line.len() - 1.., *b"\n");
                let _ = stderr.lock().write_all(&line);
            }
        }
        if let Some(file) = &mut self.file {
            // A logging failure, such as a full disk, must not stop the broker.
            let _ = file.append(self.line.as_bytes());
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

/// Appends `2026-01-02T03:04:05.678Z`.
fn stamp(out: &mut String, ms: i64) {
    let (days, ms) = (ms.div_euclid(86_400_000), ms.rem_euclid(86_400_000));
    // Converts days to a civil date, using 400-year eras that begin on 1 March.
    let shifted = days + 719_468;
    let (era, day_of_era) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
    let _ = write!(out, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", ms % 1000);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps() {
        let check = |ms, text: &str| {
            let mut out = String::new();
            stamp(&mut out, ms);
            assert_eq!(out, text);
        };
        check(0, "1970-01-01T00:00:00.000Z");
        check(951_826_154_321, "2000-02-29T12:09:14.321Z");
        check(1_767_323_045_678, "2026-01-02T03:04:05.678Z");
        check(4_102_444_800_000, "2100-01-01T00:00:00.000Z");
    }

    #[test]
    fn rotation_keeps_what_it_says() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.log");
        let mut notes = Notes::new();
        notes.open(&path, 1024, 2).unwrap();
        for i in 0..100 {
            notes.info(&format!("note {i}\nof several lines"));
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
        (0..100).for_each(|i| notes.info(&format!("more {i}")));
        let newest = std::fs::read_to_string(&path).unwrap();
        assert!((0..100).all(|i| newest.contains(&format!("more {i}\n"))), "{newest}");
        assert_eq!(std::fs::read_to_string(dir.path().join("server.log.1")).unwrap(), older);
        std::fs::remove_dir(&next).unwrap();
        notes.info("room again");
        assert!(std::fs::read_to_string(&path).unwrap().len() < 1024);
    }
}
