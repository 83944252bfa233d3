//! The grammar of positions in a log, which all commands and the web console share.

use kq_cli_base::time::{iso_age_ms, parse_position_time, parse_time, refuse_compact_date, refuse_seconds};
use kq_config::excerpt;

/// The forms that every command accepts.
pub const POSITIONS: &str = "beginning, end, an offset, -1h, a date such as 2026-11-23T08:00Z, @MILLISECONDS";

/// A position in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Point {
    /// The log start offset.
    Start,
    /// The offset after the last available record.
    End,
    /// An absolute offset.
    At(i64),
    /// This many offsets before the end.
    BeforeEnd(i64),
    /// This many offsets after the start.
    AfterStart(i64),
    /// The first record at or after this timestamp, in milliseconds since the Unix epoch.
    Time(i64),
}

/// A half-open range of positions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Range {
    pub from: Point,
    /// The exclusive end, or `None` to read indefinitely.
    pub to: Option<Point>,
}

impl Range {
    /// Parses a [`Point`], or two of them separated by a colon.
    ///
    /// # Errors
    /// Returns a message that lists the valid forms.
    pub fn parse(text: &str, now_ms: i64) -> Result<Range, String> {
        if let Ok(from) = Point::parse(text, now_ms) {
            return Ok(Range { from, to: None });
        }
        for (at, _) in text.match_indices(':') {
            let from = &text[..at];
            let to = &text[at + 1..];
            let timed = from.starts_with('@');
            let from = if from.is_empty() { Ok(Point::Start) } else { Point::parse(from, now_ms) };
            let to = match to {
                "" => Ok(None),
                // If the start is a timestamp, the end is one too, and its @ is optional.
                to if timed && !to.starts_with(['@', 'e']) => Point::parse(&format!("@{to}"), now_ms).map(Some),
                to => Point::parse(to, now_ms).map(Some),
            };
            if let (Ok(from), Ok(to)) = (from, to) {
                return Ok(Range { from, to });
            }
        }
        if text.contains('@') {
            text.split(':').try_for_each(refuse_seconds)?;
            text.split(':').try_for_each(refuse_compact_date)?;
        }
        Err(format!(
            "invalid position `{}`: expected {POSITIONS}, -10 (before the end), +10 (after the start), or A:B",
            excerpt(text)
        ))
    }
}

impl Point {
    /// Parses one of [`POSITIONS`], `-10` or `+10`. A time needs `@` only if it would otherwise be a number.
    ///
    /// # Errors
    /// Says why a time or a number is invalid, or lists the forms.
    pub fn parse(text: &str, now_ms: i64) -> Result<Point, String> {
        match text {
            "start" | "earliest" | "beginning" | "oldest" => return Ok(Point::Start),
            "end" | "latest" | "newest" => return Ok(Point::End),
            _ if text.starts_with('@') => return parse_position_time(text, now_ms).map(Point::Time),
            _ => {}
        }

        let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
        if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
            let number = digits.parse().map_err(|_| format!("{} is too large", excerpt(text)))?;
            return Ok(match text.as_bytes()[0] {
                b'-' => Point::BeforeEnd(number),
                b'+' => Point::AfterStart(number),
                _ => Point::At(number),
            });
        }

        let age_ms =
            Some(text.strip_prefix('-').unwrap_or(text)).filter(|age| age.starts_with('P')).and_then(iso_age_ms);
        // Without a unit, `-1.5` is neither a count nor a time.
        let has_unit = !text.starts_with('-') || text.ends_with(|last: char| last.is_ascii_alphabetic());
        let time = age_ms.map(|ms| now_ms.saturating_sub(ms).max(0));
        let time = time.or_else(|| parse_time(text, now_ms).ok().filter(|_| has_unit));
        time.map(Point::Time)
            .ok_or_else(|| format!("`{}` is not a valid position: expected {POSITIONS}", excerpt(text)))
    }

    /// For a field that was marked as a time, in which a number is in milliseconds.
    ///
    /// # Errors
    /// See [`Point::parse`].
    pub fn parse_as_time(text: &str, now_ms: i64) -> Result<Point, String> {
        match Point::parse(text, now_ms)? {
            Point::Start => Ok(Point::Start),
            Point::End => Ok(Point::End),
            Point::Time(ms) => Ok(Point::Time(ms)),
            Point::At(_) | Point::BeforeEnd(_) | Point::AfterStart(_) => {
                parse_position_time(text, now_ms).map(Point::Time)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_and_ranges_are_parsed() {
        let range = |text| Range::parse(text, 1_000_000).map(|range| (range.from, range.to));
        assert_eq!(range("start"), Ok((Point::Start, None)));
        assert_eq!(range("-10"), Ok((Point::BeforeEnd(10), None)));
        assert_eq!(range("+10"), Ok((Point::AfterStart(10), None)));
        assert_eq!(range("5:20"), Ok((Point::At(5), Some(Point::At(20)))));
        assert_eq!(range(":end"), Ok((Point::Start, Some(Point::End))));
        assert_eq!(range("-10:end"), Ok((Point::BeforeEnd(10), Some(Point::End))));
        assert_eq!(range("@-1s"), Ok((Point::Time(999_000), None)));
        assert_eq!(range("@5:@9"), Ok((Point::Time(5), Some(Point::Time(9)))));
        assert_eq!(range("@5:9"), Ok((Point::Time(5), Some(Point::Time(9)))));
        assert_eq!(range("@5:end"), Ok((Point::Time(5), Some(Point::End))));
        let (from, to) = range("@1970-01-01T00:00:01Z:1970-01-01T00:00:02Z").unwrap();
        assert_eq!((from, to), (Point::Time(1000), Some(Point::Time(2000))));
        assert_eq!(range("-1s:end"), Ok((Point::Time(999_000), Some(Point::End))));
        assert_eq!(range("1970-01-02"), Ok((Point::Time(86_400_000), None)));
        assert_eq!(range("1970-01-01T00:00:01Z:1970-01-02"), Ok((Point::Time(1000), Some(Point::Time(86_400_000)))));
        assert_eq!(range("1767225600"), Ok((Point::At(1_767_225_600), None)));
        for seconds in ["@1767225600", "@1767225600:end", "@5:1767225600"] {
            assert!(range(seconds).unwrap_err().contains("@1767225600000 or 2026-01-01T00:00:00Z"), "{seconds}");
        }
        assert!(range("@20270104:end").unwrap_err().contains("write 2027-01-04"));
        assert!(Point::parse_as_time("20270104", 0).is_err());
        for wrong in ["-1.5", "", "soon", "--1", "5:soon", "1.5", "99999999999999999999"] {
            assert!(range(wrong).is_err(), "{wrong}");
        }
    }
}
