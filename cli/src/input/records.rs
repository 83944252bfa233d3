//! Reads standard input or a file, splits it into records, and reports whether more input is available.

use csv_core::ReadFieldResult;
use encoding_rs::{Decoder, DecoderResult, UTF_8};
use kq_cli_base::failure::{BAD_INPUT, Failure};
use kq_client::records::producer::csv;
use kq_client::records::producer::message::find;
use kq_client::records::producer::sender::Sender;
use kq_connect::input::refuse_cut_lines;
use memchr::memchr2;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::ops::Range;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Minimum buffer space for each read.
const READ_BYTES: usize = 256 << 10;
/// Maximum size of a record.
const RECORD_BYTES_MAX: usize = 256 << 20;
/// Maximum size of a JSON line or CSV row. It is lower because parsing copies the data.
const TEXT_BYTES_MAX: usize = 64 << 20;

/// How records are delimited.
#[derive(Debug)]
pub(crate) enum Delimiter {
    /// By LF or CRLF.
    Line,
    /// By LF, CR or CRLF, as in Java's `BufferedReader`.
    JavaLine,
    /// By these bytes.
    Bytes(Vec<u8>),
    /// By LF, CR or CRLF, in text that may start with a byte order mark.
    TextLine,
    /// By the row boundaries that this parser finds.
    CsvRow(Box<csv_core::Reader>),
    /// Only by the end of the input.
    Nothing,
}

/// The encoding of the input.
enum Encoding {
    /// Text whose byte order mark has not been checked yet.
    Unknown,
    /// No conversion.
    Bytes,
    /// UTF-16. The decoder holds a character that is split between two reads.
    Utf16(Decoder),
}

/// The input stream.
pub(crate) struct Source {
    file: File,
    delimiter: Delimiter,
    encoding: Encoding,
    bytes_max: usize,
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    searched: usize,
    ended: bool,
    /// The last line ended with a CR, so an LF that follows belongs to it, even if it arrives in a later read.
    after_cr: bool,
    /// Bytes read so far.
    pub read_bytes: u64,
}

impl Source {
    /// Opens a file, or standard input if `path` is `None`.
    ///
    /// # Errors
    /// Fails if it cannot be opened.
    pub(crate) fn open(path: Option<&Path>, cut: Delimiter) -> Result<Source, Failure> {
        let file = match path {
            Some(path) => File::open(path)
                .map_err(|error| Failure::usage(format!("--file {}: cannot be read", path.display())).because(error))?,
            None => {
                let fd = std::io::stdin().as_fd().try_clone_to_owned();
                File::from(fd.map_err(|error| Failure::new("STDIN", "standard input cannot be read").because(error))?)
            }
        };
        let (encoding, bytes_max) = match cut {
            Delimiter::TextLine | Delimiter::CsvRow(_) => (Encoding::Unknown, TEXT_BYTES_MAX),
            Delimiter::Line | Delimiter::JavaLine | Delimiter::Bytes(_) | Delimiter::Nothing => {
                (Encoding::Bytes, RECORD_BYTES_MAX)
            }
        };
        Ok(Source {
            file,
            delimiter: cut,
            encoding,
            bytes_max,
            buffer: Vec::new(),
            start: 0,
            end: 0,
            searched: 0,
            ended: false,
            after_cr: false,
            read_bytes: 0,
        })
    }

    /// Flushes the sender with `flush_some` if no input arrives within `linger`. It stops when input arrives, so that
    /// an undeliverable batch does not block new records.
    ///
    /// # Errors
    /// The failure of `flush_some`.
    pub(crate) fn flush_until_input(
        &self,
        sender: &mut Sender,
        linger: Duration,
        interrupted: &AtomicBool,
        mut flush_some: impl FnMut(&mut Sender) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if sender.is_idle() || self.is_ready(Some(linger)) {
            return Ok(());
        }
        while !sender.is_idle() && !self.is_ready(Some(Duration::ZERO)) && !interrupted.load(Ordering::Relaxed) {
            flush_some(sender)?;
        }
        Ok(())
    }

    /// Switches to splitting the remaining input into CSV rows.
    pub(crate) fn use_csv_rows(&mut self, delimiter: u8) {
        self.delimiter = Delimiter::CsvRow(Box::new(csv::parser(delimiter)));
    }

    /// The input size, if it is a regular file.
    pub(crate) fn size(&self) -> Option<u64> {
        self.file.metadata().ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len())
    }

    /// The buffer range of the next complete record, if there is one. Read it with [`Source::bytes`].
    pub(crate) fn next(&mut self) -> Option<Range<usize>> {
        if self.start < self.end && std::mem::take(&mut self.after_cr) && self.buffer[self.start] == b'\n' {
            self.start += 1;
        }
        let held = &self.buffer[self.start..self.end];
        let found = match &mut self.delimiter {
            _ if matches!(self.encoding, Encoding::Unknown) => return None,
            Delimiter::TextLine => {
                let at = memchr2(b'\n', b'\r', &held[self.searched..]);
                at.map(|at| self.searched + at).map(|at| (at, if held[at..].starts_with(b"\r\n") { 2 } else { 1 }))
            }
            Delimiter::JavaLine => {
                let at = memchr2(b'\n', b'\r', &held[self.searched..]);
                let at = at.map(|at| self.searched + at);
                self.after_cr |= at.is_some_and(|at| held[at] == b'\r');
                at.map(|at| (at, 1))
            }
            Delimiter::Line => find(&held[self.searched..], b"\n").map(|at| (self.searched + at, 1)),
            Delimiter::Bytes(end) => {
                let from = self.searched.saturating_sub(end.len());
                find(&held[from..], end).map(|at| (from + at, end.len()))
            }
            Delimiter::Nothing => None,
            Delimiter::CsvRow(parser) => csv_end(parser, &held[self.searched..]).map(|at| (self.searched + at, 1)),
        };
        let (mut length, gap) = match found {
            Some(found) => found,
            None if self.ended && !held.is_empty() => (held.len(), 0),
            None => {
                self.searched = held.len();
                return None;
            }
        };
        let mut from = self.start;
        self.start += length + gap;
        self.searched = 0;
        // The parser skips empty lines and the LF of a CRLF, so strip them from the start of the row.
        while matches!(self.delimiter, Delimiter::CsvRow(_)) && length > 0 && matches!(self.buffer[from], b'\n' | b'\r')
        {
            from += 1;
            length -= 1;
        }
        if matches!(self.delimiter, Delimiter::Line) && gap > 0 && length > 0 && self.buffer[from + length - 1] == b'\r'
        {
            length -= 1;
        }
        Some(from..from + length)
    }

    /// The bytes of a record returned by [`Source::next`]. The range is valid until the next read.
    pub(crate) fn bytes(&self, range: Range<usize>) -> &[u8] {
        &self.buffer[range]
    }

    /// Whether all input has been consumed.
    pub(crate) fn is_done(&self) -> bool {
        self.ended && self.start == self.end
    }

    /// Whether data or end of file is available within `wait`. With `None`, blocks until then or until a signal
    /// arrives.
    pub(crate) fn is_ready(&self, wait: Option<Duration>) -> bool {
        let timeout = wait.and_then(|wait| Timespec::try_from(wait).ok());
        let mut fds = [PollFd::new(&self.file, PollFlags::IN)];
        // Files that cannot be polled are always ready. Errors also count as ready, so that the read reports them.
        match poll(&mut fds, timeout.as_ref()) {
            Ok(count) => count > 0,
            Err(error) => error != rustix::io::Errno::INTR,
        }
    }

    /// Performs one read into the buffer.
    ///
    /// # Errors
    /// Fails if the read fails, a record exceeds the size limit, or a terminal may have cut a line.
    pub(crate) fn fill(&mut self) -> Result<(), Failure> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.end > self.bytes_max {
            let message = format!("a record of the input is larger than the limit of {} MiB", self.bytes_max >> 20);
            return Err(Failure::new("RECORD_TOO_LARGE", message)
                .hint("check that the record separator is correct and that every quote is closed"));
        }
        if self.buffer.len() < self.end + READ_BYTES {
            self.buffer.resize((self.end * 2).min(self.bytes_max).max(self.end + READ_BYTES), 0);
        }
        let before = self.end;
        loop {
            match self.file.read(&mut self.buffer[self.end..]) {
                Ok(0) => self.ended = true,
                Ok(n) => {
                    refuse_cut_lines(&self.file, &self.buffer[before..before + n]).map_err(|error| {
                        Failure::new(BAD_INPUT, "a long line and the input after it were not sent").because(error)
                    })?;
                    self.end += n;
                    self.read_bytes += n as u64;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(Failure::new("STDIN", "the input cannot be read").because(error)),
            }
            return self.decode(before);
        }
    }

    /// Strips a byte order mark and, for UTF-16 input, converts the bytes after `from` to UTF-8.
    fn decode(&mut self, mut from: usize) -> Result<(), Failure> {
        if matches!(self.encoding, Encoding::Unknown) {
            if self.end < 3 && !self.ended {
                return Ok(());
            }
            let (encoding, mark_bytes) = encoding_rs::Encoding::for_bom(&self.buffer[..self.end]).unwrap_or((UTF_8, 0));
            from = mark_bytes;
            self.start = mark_bytes;
            // Other input is not decoded, because the fields of a CSV row may hold any bytes.
            self.encoding = match encoding == UTF_8 {
                true => Encoding::Bytes,
                false => Encoding::Utf16(encoding.new_decoder_without_bom_handling()),
            };
        }
        let Encoding::Utf16(decoder) = &mut self.encoding else { return Ok(()) };

        let utf16 = &self.buffer[from..self.end];
        let capacity = decoder.max_utf8_buffer_length_without_replacement(utf16.len());
        let mut text = String::with_capacity(capacity.expect("the size of a read is limited"));
        let (result, _) = decoder.decode_to_string_without_replacement(utf16, &mut text, self.ended);
        if self.ended {
            // A decoder panics if it is used after the end of its input.
            *decoder = decoder.encoding().new_decoder_without_bom_handling();
        }
        if result != DecoderResult::InputEmpty {
            return Err(Failure::new(BAD_INPUT, "the input is not valid UTF-16"));
        }

        self.buffer.truncate(from);
        self.buffer.extend_from_slice(text.as_bytes());
        self.end = self.buffer.len();
        Ok(())
    }
}

/// Feeds new bytes to the parser, and returns the position of the line end that completes a row.
fn csv_end(parser: &mut csv_core::Reader, bytes: &[u8]) -> Option<usize> {
    let mut at = 0;
    let mut discarded = [0; 256];
    // The parser would treat empty input as end of file.
    while at < bytes.len() {
        let (result, read, _) = parser.read_field(&bytes[at..], &mut discarded);
        at += read;
        if result == (ReadFieldResult::Field { record_end: true }) {
            return Some(at - 1);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    fn records(text: impl AsRef<[u8]>, cut: Delimiter) -> Vec<String> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_ref()).unwrap();
        let mut source = Source::open(Some(file.path()), cut).unwrap();
        let mut found = Vec::new();
        while !source.is_done() {
            assert!(source.is_ready(Some(Duration::ZERO)));
            source.fill().unwrap();
            while let Some(range) = source.next() {
                found.push(String::from_utf8_lossy(source.bytes(range)).into_owned());
            }
        }
        found
    }

    #[test]
    fn records_are_split_at_the_delimiter() {
        assert_eq!(records("a\r\nb\n\nc", Delimiter::Line), ["a", "b", "", "c"]);
        assert_eq!(records("", Delimiter::Line), [""; 0]);
        assert_eq!(records("a;;b;c;;", Delimiter::Bytes(b";;".to_vec())), ["a", "b;c"]);
        let rows = || Delimiter::CsvRow(Box::new(csv::parser(b',')));
        assert_eq!(records("a,\"b\nc\"\r\n\r\nd,e\rf", rows()), ["a,\"b\nc\"", "d,e", "f"]);
        assert_eq!(records("5\" disk\ntwo\nthree\n", rows()), ["5\" disk", "two", "three"]);
    }

    #[test]
    fn text_has_any_line_ends_and_byte_order_mark() {
        let long = "😀".repeat(READ_BYTES);
        let text = format!("\u{feff}a\r\nb\r{long}\n");
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert!(
            records(&text, Delimiter::TextLine) == ["a", "b", &long]
                && records(utf16, Delimiter::TextLine) == ["a", "b", &long]
        );
        assert_eq!(records("a", Delimiter::TextLine), ["a"]);
    }

    #[test]
    fn utf16_must_end_with_a_whole_character() {
        for (bytes, is_valid) in [(&b"\xff\xfea\0"[..], true), (b"\xff\xfea\0b", false), (b"\xff\xfe\0\xd8", false)] {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(bytes).unwrap();
            let mut source = Source::open(Some(file.path()), Delimiter::TextLine).unwrap();
            // The third read comes after the end of the input.
            assert_eq!((0..3).all(|_| source.fill().is_ok()), is_valid, "{bytes:?}");
        }
    }

    #[test]
    fn a_crlf_across_two_reads_ends_one_java_line() {
        let long = "x".repeat(READ_BYTES - 1);
        let found = records(format!("{long}\r\na\rb\r\n\nc\r\n"), Delimiter::JavaLine);
        assert_eq!(found[0].len(), long.len());
        assert_eq!(found[1..], ["a", "b", "", "c"]);
    }

    #[test]
    fn long_records_come_whole() {
        let long = "x".repeat(READ_BYTES * 3 + 7);
        let found = records(format!("{long}\nshort\n"), Delimiter::Line);
        assert_eq!((found.len(), found[0].len()), (2, long.len()));
    }
}
