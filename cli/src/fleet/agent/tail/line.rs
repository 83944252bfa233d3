//! Reads the timestamp and the level of a line of `server.log`. The format is detected per line, because a file has
//! both after the setting has changed:
//!
//! ```text
//! 2026-01-02T03:04:05.678Z INFO  message
//! {"timestamp":"2026-01-02T03:04:05.678Z","level":"INFO","message":"message"}
//! ```

use super::Level;

/// Length of the timestamp.
const TIMESTAMP_BYTES: usize = 24;

/// The timestamp of a line, if it has one. Timestamps sort as bytes.
pub(crate) fn timestamp(line: &[u8]) -> Option<&[u8]> {
    split(line).map(|(timestamp, _)| timestamp)
}

/// The level of a line. A line without one counts as a debug message.
pub(crate) fn level(line: &[u8]) -> Level {
    let rest = split(line).map_or(&[][..], |(_, rest)| rest);
    let rest = rest.strip_prefix(b"\",\"level\":\"").unwrap_or(rest).trim_ascii_start();
    let names = [("ERROR", Level::Error), ("WARN", Level::Warn), ("INFO", Level::Info)];
    names.into_iter().find(|(name, _)| rest.starts_with(name.as_bytes())).map_or(Level::Debug, |(_, level)| level)
}

/// Splits a line after its timestamp, which in JSON is the value of the first field.
fn split(line: &[u8]) -> Option<(&[u8], &[u8])> {
    let start = if line.starts_with(b"{") { line.windows(3).position(|bytes| bytes == b"\":\"")? + 3 } else { 0 };
    let (timestamp, rest) = line[start..].split_at_checked(TIMESTAMP_BYTES)?;
    (timestamp[10] == b'T' && timestamp.ends_with(b"Z")).then_some((timestamp, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_have_a_timestamp_and_a_level() {
        let time = "2026-01-02T03:04:05.678Z";
        for (line, expected_time, expected_level) in [
            (format!("{time} WARN  ERROR"), Some(time), Level::Warn),
            (format!("{time} DEBUG INFO"), Some(time), Level::Debug),
            (format!(r#"{{"timestamp":"{time}","level":"ERROR","message":"a"}}"#), Some(time), Level::Error),
            (format!(r#"{{"timestamp":"{time}","level":"INFO","message":"WARN"}}"#), Some(time), Level::Info),
            (r#"{"timestamp":"2026-01-"#.to_owned(), None, Level::Debug),
            ("a line of a backtrace, without a timestamp".to_owned(), None, Level::Debug),
        ] {
            assert_eq!(timestamp(line.as_bytes()), expected_time.map(str::as_bytes), "{line}");
            assert_eq!(level(line.as_bytes()), expected_level, "{line}");
        }
    }
}
