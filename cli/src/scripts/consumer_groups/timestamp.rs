//! The values of `--to-datetime` and `--by-duration`, as milliseconds since the Unix epoch.

use super::errors::Abort;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use kq_config::duration::duration_ms;

/// Java's date parser takes numbers of any length and ignores trailing text, such as the minutes of `+0530`.
const DATETIME: &str = r"^(\d+)-(\d+)-(\d+)T(\d+):(\d+):(\d+)\.(\d+)(?:Z|([+-])([01]\d|2[0-3])(?::([0-5]\d))?)";

/// Parses `2026-11-23T01:02:03.000` with an optional UTC offset.
pub(crate) fn of_datetime(text: &str) -> Result<i64, Abort> {
    let failed = |message: &str| Abort::Failed(format!("java.text.ParseException: {message}"));
    let Some((_, time)) = text.split_once('T').filter(|(_, time)| !time.is_empty()) else {
        return Err(failed("Error parsing timestamp. It does not contain a 'T' according to ISO8601 format"));
    };
    let text = if time.contains(['+', '-', 'Z']) { text.to_string() } else { format!("{text}Z") };
    parse_with_offset(&text).ok_or_else(|| failed(&format!("Unparseable date: \"{text}\"")))
}

fn parse_with_offset(text: &str) -> Option<i64> {
    let captures = kq_cli_base::pattern::compile(DATETIME).ok()?.captures(text)?;
    let field = |index: usize| captures.get(index).map_or("0", |found| found.as_str());
    let small = |index: usize| field(index).parse::<i8>().ok();
    // The digits after the point count milliseconds: `.5` is 5 ms.
    let nanoseconds = field(7).parse::<i32>().ok()?.checked_mul(1_000_000)?;
    let year = field(1).parse().ok()?;
    let civil = DateTime::new(year, small(2)?, small(3)?, small(4)?, small(5)?, small(6)?, nanoseconds).ok()?;
    let sign = if field(8) == "-" { -1 } else { 1 };
    let offset = Offset::from_seconds(sign * (i32::from(small(9)?) * 3600 + i32::from(small(10)?) * 60)).ok()?;
    Some(offset.to_timestamp(civil).ok()?.as_millisecond())
}

/// Returns the time that is the ISO 8601 duration `text` before `now_ms`.
pub(crate) fn of_duration(text: &str, now_ms: i64) -> Result<i64, Abort> {
    let ms = duration_ms(text).ok_or_else(|| Abort::Failed("Text cannot be parsed to a Duration".into()))?;
    Ok(now_ms.saturating_sub(ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datetimes_are_utc_unless_they_have_an_offset() {
        for text in ["2023-11-14T22:13:20.005", "2023-11-14T23:13:20.5+01", "2023-11-14T16:43:20.005-05:30"] {
            assert_eq!(of_datetime(text), Ok(1_700_000_000_005), "{text}");
        }
        for text in ["2023-11-14", "2023-11-14T22:13:20", "2023-02-30T00:00:00.000", "2023-11-14T22:13:20.1000"] {
            assert!(of_datetime(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_count_back_from_now() {
        assert_eq!(of_duration("PT1M0,5S", 100_000), Ok(39_500));
        assert_eq!(of_duration("-pt1s", 100_000), Ok(101_000));
        for text in ["", "1h", "P", "P1W", "PT1.5H"] {
            assert!(of_duration(text, 0).is_err(), "{text}");
        }
    }
}
