//! Parses ISO 8601 durations as Java's `Duration.parse` does: `PnDTnHnMn.nS`, in any case and with optional signs.

const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// Fractions have nanosecond precision.
const FRACTION_DIGITS_MAX: usize = 9;

/// The length of a duration in whole milliseconds, or `None` if the text is not a duration. It may be negative.
pub fn duration_ms(text: &str) -> Option<i64> {
    duration_ns(text).map(whole_ms)
}

/// The age in an offset reset strategy such as `by_duration:PT1H` (KIP-1106), which must not be negative.
pub(crate) fn by_duration_ms(strategy: &str) -> Option<i64> {
    duration_ns(strategy.strip_prefix("by_duration:")?).filter(|nanos| *nanos >= 0).map(whole_ms)
}

fn whole_ms(nanos: i128) -> i64 {
    (nanos / 1_000_000).clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

fn duration_ns(text: &str) -> Option<i128> {
    let text = text.to_ascii_uppercase();
    let rest = text.strip_prefix(['+', '-']).unwrap_or(&text).strip_prefix('P').filter(|rest| !rest.is_empty())?;
    let (days, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        Some(parts) => parts,
        None => (rest, ""),
    };
    let total = parts_ns(days, &[('D', 86_400)])? + parts_ns(time, &[('H', 3_600), ('M', 60), ('S', 1)])?;
    let nanos = if text.starts_with('-') { -total } else { total };
    // Java counts the seconds in 64 bits.
    i64::try_from(nanos.div_euclid(NANOS_PER_SECOND)).is_ok().then_some(nanos)
}

/// The sum of a possibly empty sequence of numbers with these units, each at most once and in this order.
fn parts_ns(text: &str, units: &[(char, i64)]) -> Option<i128> {
    let mut rest = text;
    let mut total = 0;
    for &(unit, unit_seconds) in units {
        let Some((number, after)) = rest.split_once(unit) else { continue };
        let (whole, fraction) = number.split_once(['.', ',']).filter(|_| unit == 'S').unwrap_or((number, ""));
        if fraction.len() > FRACTION_DIGITS_MAX || !fraction.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        let seconds = whole.parse::<i64>().ok()?.checked_mul(unit_seconds)?;
        let nanos = format!("{fraction:0<9}").parse::<i128>().ok()?;
        total += i128::from(seconds) * NANOS_PER_SECOND + if whole.starts_with('-') { -nanos } else { nanos };
        rest = after;
    }
    rest.is_empty().then_some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_parse_as_in_java() {
        for (text, ms) in [
            ("P2DT3H4M5.6S", 183_845_600),
            ("pt30s", 30_000),
            ("PT0.0129S", 12),
            ("PT5,5S", 5_500),
            ("PT1.S", 1_000),
            ("+PT+1M-0.5S", 59_500),
            ("-P1D", -86_400_000),
            ("-PT-6H+3M", 21_420_000),
            ("P9999999999999D", i64::MAX),
        ] {
            assert_eq!(duration_ms(text), Some(ms), "{text}");
        }
        let incomplete = ["", "P", "PT", "P1DT", "1D", "PTS", "PT.5S"];
        let wrong_units = ["P1H", "PT1D", "P1W", "PT1S1M", "PT1H1H", "PT1.5M"];
        let wrong_numbers = ["PT1.0000000001S", "PT1.-5S", "--PT1S", "PT1H ", "P999999999999999D", "PT١S"];
        for text in [&incomplete[..], &wrong_units[..], &wrong_numbers[..]].concat() {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }

    #[test]
    fn an_age_is_not_negative() {
        let strategies = ["by_duration:-PT-1S", "by_duration:-PT0.0001S", "by_duration:1h", "PT1S"];
        assert_eq!(strategies.map(by_duration_ms), [Some(1_000), None, None, None]);
    }
}
