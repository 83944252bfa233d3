//! Parsing and formatting of durations and timestamps.

use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{Span, SpanRelativeTo, Timestamp};
use kq_config::duration::duration_ms;
use kq_config::excerpt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How long a clean stop of kqd may take. It waits up to a minute for its followers, and then syncs its logs.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(600);

/// Parses a duration that is not negative, in milliseconds: as Java does, and otherwise in the further forms that jiff
/// reads, such as `P1W`, `PT1.5H` and `1h`. jiff alone would refuse Java's signed parts, as in `PT1H-30M`.
pub fn iso_age_ms(text: &str) -> Option<i64> {
    let further = || {
        let duration = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        i64::try_from(duration.as_millis()).ok()
    };
    duration_ms(text).or_else(further).filter(|ms| *ms >= 0)
}

/// Parses `30s`, `500ms`, `2m`, `1h` or `7d`. A bare number is in seconds.
///
/// This does not use jiff, which refuses `7`, `1.5d` and `.5s`, and reads `1,000ms` as one millisecond.
///
/// # Errors
/// A message that lists the accepted forms.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let unit_at = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(unit_at);
    let number: f64 =
        number.parse().map_err(|_| format!("`{text}` is not a valid duration: use 30s, 500ms, 2m, 1h or 7d"))?;
    let seconds = match unit.trim() {
        "ms" => number / 1_000.0,
        "" | "s" => number,
        "m" | "min" => number * 60.0,
        "h" => number * 3_600.0,
        "d" => number * 86_400.0,
        other => return Err(format!("`{other}` is not a valid time unit: use ms, s, m, h or d")),
    };
    Duration::try_from_secs_f64(seconds).map_err(|_| format!("`{text}` is too long"))
}

/// The current time in milliseconds since the Unix epoch.
pub fn now_ms() -> i64 {
    now_us() / 1_000
}

/// The current time in microseconds since the Unix epoch.
pub fn now_us() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

/// Parses a time, with an optional leading `@`, into milliseconds since the Unix epoch. Accepts epoch milliseconds,
/// `now`, `-1h` (before now), `2026-11-23` and `2026-11-23T01:02:03[.456][Z|+02:00]`. The default zone is UTC.
///
/// # Errors
/// A message that lists the accepted forms.
pub fn parse_time(text: &str, now_ms: i64) -> Result<i64, String> {
    let text = text.strip_prefix('@').unwrap_or(text);
    if text == "now" {
        return Ok(now_ms);
    }
    if let Some(ago) = text.strip_prefix('-') {
        let ago = parse_duration(ago)?;
        return Ok(now_ms.saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX)).max(0));
    }
    if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) {
        refuse_compact_date(text)?;
        return text.parse().map_err(|_| format!("`{text}` milliseconds is out of range"));
    }
    // Negative timestamps have special meanings in ListOffsets: -1 is the end of the log.
    parse_date(text).filter(|ms| *ms >= 0).ok_or_else(|| {
        format!(
            "`{}` is not a valid time since 1970: use milliseconds, -1h, 2026-11-23 or 2026-11-23T01:02:03Z",
            excerpt(text)
        )
    })
}

/// Like [`parse_time`], for a position in a log.
///
/// # Errors
/// Also refuses a time that is probably in seconds, which would otherwise select the start of the log.
pub fn parse_position_time(text: &str, now_ms: i64) -> Result<i64, String> {
    refuse_seconds(text)?;
    parse_time(text, now_ms)
}

/// # Errors
/// `text` has ten digits, as the present time in seconds does.
pub fn refuse_seconds(text: &str) -> Result<(), String> {
    let digits = text.strip_prefix('@').unwrap_or(text);
    let is_seconds = digits.len() == 10 && digits.bytes().all(|byte| byte.is_ascii_digit());
    match digits.parse::<i64>().ok().filter(|_| is_seconds).map(|seconds| seconds * 1_000) {
        Some(ms) => Err(format!(
            "`{text}` looks like seconds, but kq counts milliseconds: write @{ms} or {}",
            format_time(ms).replace(".000Z", "Z")
        )),
        None => Ok(()),
    }
}

/// # Errors
/// `text` is a date or time without separators, such as `20270104` or `202701040800`. As milliseconds, it would be
/// decades or centuries away from that date.
pub fn refuse_compact_date(text: &str) -> Result<(), String> {
    match compact_date(text.strip_prefix('@').unwrap_or(text)) {
        Some(date) => Err(format!("`{text}` looks like a date, but a number counts milliseconds: write {date}")),
        None => Ok(()),
    }
}

/// Adds the separators to a date or time that has none, such as `20270104`.
pub fn compact_date(digits: &str) -> Option<String> {
    let is_number = digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number || !matches!(digits.len(), 8 | 12 | 14) || !matches!(&digits[..2], "19" | "20") {
        return None;
    }
    let mut date = digits[..4].to_owned();
    for (separator, at) in "--T::".chars().zip((4..digits.len()).step_by(2)) {
        date.push(separator);
        date.push_str(&digits[at..at + 2]);
    }
    parse_date(&date).map(|_| date)
}

/// An ISO 8601 date or time in milliseconds since 1970; UTC if it has no offset.
pub fn parse_date(text: &str) -> Option<i64> {
    // A civil time would be parsed with its zone annotation ignored.
    let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok().filter(|_| !text.contains('['))?).ok();
    text.parse::<Timestamp>().ok().or_else(in_utc).map(Timestamp::as_millisecond)
}

/// `2026-11-23T01:02:03.456Z`, or the number itself if it is beyond the year 9999.
pub fn format_time(ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| ms.to_string(), |time| format!("{time:.3}"))
}

/// Seconds since boot, on the clock used for process start times. `/proc/uptime` may show a container's uptime instead.
pub fn since_boot_s() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// A duration in its largest unit, rounded down: `45s`, `12m`, `5h`, `31d`.
pub fn format_age(ms: i64) -> String {
    let units = [(86_400_000, 'd'), (3_600_000, 'h'), (60_000, 'm')];
    let (unit_ms, unit) = units.into_iter().find(|(unit_ms, _)| ms >= 2 * unit_ms).unwrap_or((1_000, 's'));
    format!("{}{unit}", ms / unit_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        assert_eq!(parse_duration("30s"), Ok(Duration::from_secs(30)));
        assert_eq!(parse_duration("1.5m"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(parse_duration("7"), Ok(Duration::from_secs(7)));
        assert_eq!(parse_duration("1.5d"), Ok(Duration::from_secs(129_600)));
        assert_eq!(parse_duration(".5s"), Ok(Duration::from_millis(500)));
        assert!(parse_duration("1,000ms").is_err());
        assert!(parse_duration("soon").is_err());
        assert!(parse_duration("3 weeks").is_err());
        assert!(parse_duration("99999999999999999999d").is_err());
    }

    #[test]
    fn ages_have_the_forms_of_java_and_of_jiff() {
        assert_eq!(["PT1H-30M", "PT0.5H", "30m"].map(iso_age_ms), [Some(1_800_000); 3]);
        assert_eq!(iso_age_ms("-PT1H"), None);
    }

    #[test]
    fn times_round_trip() {
        for ms in [0, 1, 951_782_400_000, 1_795_383_220_016, 4_102_444_799_999, -1, -62_135_596_800_000] {
            assert_eq!(parse_date(&format_time(ms)), Some(ms), "{}", format_time(ms));
        }
        assert_eq!(format_time(951_782_400_000), "2000-02-29T00:00:00.000Z");
    }

    #[test]
    fn a_date_without_separators_is_not_milliseconds() {
        for (text, date) in [
            ("20270104", "2027-01-04"),
            ("@20270104", "2027-01-04"),
            ("202701040830", "2027-01-04T08:30"),
            ("20270104083059", "2027-01-04T08:30:59"),
        ] {
            assert!(parse_time(text, 0).unwrap_err().ends_with(date), "{text}");
        }
        assert_eq!(parse_time("20000000", 0), Ok(20_000_000));
        assert_eq!(parse_time("86400000", 0), Ok(86_400_000));
    }

    #[test]
    fn times_as_people_write_them() {
        let now = 1_795_383_220_016;
        let cases = [
            ("@1000", Ok(1_000)),
            ("-1h", Ok(now - 3_600_000)),
            ("now", Ok(now)),
            ("1970-01-02", Ok(86_400_000)),
            ("1970-01-01T01:00:00+01:00", Ok(0)),
            ("1970-01-01 00:00:01.5", Ok(1_500)),
        ];
        for (text, want) in cases {
            assert_eq!(parse_time(text, now), want, "{text}");
        }
        assert_eq!(parse_time("-99999d", now), Ok(0));
        let impossible = ["2025-02-31", "2025-02-29", "2026-04-31T00:00Z", "2026-13-01", "2026-01-01T99:00"];
        let unclear = ["2026-1-1", "2026-01-01T00:00:00+1", "2026-01-01T00:00[Asia/Tokyo]", "1969-12-31T23:59:59.999"];
        for wrong in ["", "@", "yesterday"].into_iter().chain(impossible).chain(unclear) {
            assert!(parse_time(wrong, now).is_err(), "{wrong}");
        }
    }
}
