//! Template filters for counts, sizes and times.

use crate::time::format_time;
use minijinja::Value;

/// Shown for a value that is not known.
const UNKNOWN: &str = "–";

/// `1,234`. A rate below 10 keeps one decimal place.
pub fn number(value: Value) -> String {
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
pub fn bytes(value: Value) -> String {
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
pub fn time(value: Value) -> String {
    value.as_i64().filter(|ms| *ms >= 0).map_or_else(|| UNKNOWN.to_owned(), format_time)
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
}
