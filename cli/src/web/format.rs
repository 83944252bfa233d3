//! Template filters for counts, sizes and times, and the values of settings.

use kq_cli_base::time::format_time;
use kq_cli_base::units::setting_unit;
use minijinja::Value;

/// Shown for a value that is not known.
const UNKNOWN: &str = "–";

/// `1,234`. A rate below 10 keeps one decimal place.
pub(crate) fn number(value: Value) -> String {
    // Offsets can exceed the precision of a float.
    let whole = match (value.as_i64(), f64::try_from(value)) {
        (Some(whole), _) => whole,
        (None, Ok(rate)) if rate.abs() < 10.0 => return format!("{rate:.1}"),
        (None, Ok(rate)) => rate.round() as i64,
        (None, Err(_)) => return UNKNOWN.to_owned(),
    };
    let digits = whole.unsigned_abs().to_string();
    let mut text = String::from(if whole < 0 { "-" } else { "" });
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `512 B`, `1.5 MiB`.
pub(crate) fn bytes(value: Value) -> String {
    let Ok(mut size) = f64::try_from(value) else { return UNKNOWN.to_owned() };
    let mut unit = "B";
    for larger in ["KiB", "MiB", "GiB", "TiB", "PiB"] {
        if size >= 1024.0 {
            size /= 1024.0;
            unit = larger;
        }
    }
    let decimals = usize::from(unit != "B" && size < 100.0);
    format!("{size:.decimals$} {unit}")
}

/// Formats milliseconds since the Unix epoch. Kafka uses -1 for a missing timestamp.
pub(crate) fn time(value: Value) -> String {
    value.as_i64().filter(|ms| *ms >= 0).map_or_else(|| UNKNOWN.to_owned(), format_time)
}

/// Formats milliseconds: `500 ms`, `1.5 hours`, `7 days`.
pub(crate) fn duration(value: Value) -> String {
    let Ok(ms) = f64::try_from(value) else { return UNKNOWN.to_owned() };
    let units = [(86_400_000.0, "day"), (3_600_000.0, "hour"), (60_000.0, "minute"), (1_000.0, "second")];
    let Some((unit_ms, unit)) = units.into_iter().find(|(unit_ms, _)| ms >= *unit_ms) else {
        return format!("{ms} ms");
    };
    let amount = (ms / unit_ms * 10.0).round() / 10.0;
    format!("{amount} {unit}{}", if amount > 1.0 { "s" } else { "" })
}

/// The value of a setting or a quota as a rounded duration or size, or the meaning of a special value.
pub(crate) fn readable_setting(name: &str, value: &str) -> Option<String> {
    let amount: i64 = value.trim().parse().ok()?;
    let times = |factor: i64| Value::from(amount.saturating_mul(factor));
    Some(match (amount, setting_unit(name)) {
        (i64::MAX, _) => "unlimited".to_owned(),
        (-1, _) if name.contains("retention.") => "unlimited".to_owned(),
        (-2, _) if name.contains("local.retention.") => "same as the total retention".to_owned(),
        (..=0, _) => return None,
        (_, "ms") => duration(times(1)),
        (_, "s") => duration(times(1_000)),
        (_, "min") => duration(times(60_000)),
        (_, "h") => duration(times(3_600_000)),
        (_, "bytes") => bytes(times(1)),
        (_, "bytes per second") => bytes(times(1)) + "/s",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_sizes_are_readable() {
        assert_eq!([0, 999, -1_000].map(Value::from).map(number), ["0", "999", "-1,000"]);
        assert_eq!([0.5, 1234.6].map(Value::from).map(number), ["0.5", "1,235"]);
        assert_eq!(number(Value::from(i64::MAX)), "9,223,372,036,854,775,807");
        assert_eq!([1023, 1536, 200 << 20].map(Value::from).map(bytes), ["1023 B", "1.5 KiB", "200 MiB"]);
        assert_eq!([number(Value::from(())), bytes(Value::UNDEFINED), time(Value::from(-1))], [UNKNOWN; 3]);
    }

    #[test]
    fn settings_are_readable_in_their_unit() {
        for (name, value, expected) in [
            ("retention.ms", "604800000", Some("7 days")),
            ("retention.ms", "500", Some("500 ms")),
            ("log.retention.hours", "24", Some("1 day")),
            ("log.retention.minutes", "90", Some("1.5 hours")),
            ("segment.bytes", "1073741824", Some("1.0 GiB")),
            ("producer_byte_rate", "1536", Some("1.5 KiB/s")),
            ("retention.bytes", "-1", Some("unlimited")),
            ("flush.ms", "9223372036854775807", Some("unlimited")),
            ("local.retention.ms", "-2", Some("same as the total retention")),
            ("socket.send.buffer.bytes", "-1", None),
            ("min.insync.replicas", "2", None),
            ("cleanup.policy", "delete", None),
        ] {
            assert_eq!(readable_setting(name, value).as_deref(), expected, "{name}={value}");
        }
    }
}
