//! Parses durations in settings: ISO 8601 as Java parses it (`PnDTnHnMn.nS`), case-insensitive and without signs.

/// Maximum digits per number. Longer numbers are unrealistic and could overflow Java's `Duration`.
const DIGITS_MAX: usize = 12;

/// Fractions have nanosecond precision.
const FRACTION_DIGITS_MAX: usize = 9;

/// The length of a duration in whole ms, or `None` if the text is not a duration.
pub(super) fn duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let rest = text.strip_prefix('P').filter(|rest| !rest.is_empty())?;
    let (days, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        Some(parts) => parts,
        None => (rest, ""),
    };
    let time_ms = parts_ms(time, &[('H', 3_600_000), ('M', 60_000), ('S', 1_000)])?;
    Some(parts_ms(days, &[('D', 86_400_000)])?.saturating_add(time_ms))
}

/// The sum of a possibly empty sequence of numbers with these units, each at most once and in this order.
fn parts_ms(text: &str, units: &[(char, i64)]) -> Option<i64> {
    let (mut rest, mut total) = (text, 0_i64);
    for &(unit, unit_ms) in units {
        let Some((number, after)) = rest.split_once(unit) else { continue };
        let (whole, fraction) = match number.split_once(['.', ',']) {
            Some((whole, fraction)) if unit == 'S' => (whole, fraction),
            _ => (number, ""),
        };
        let digits = |text: &str, max: usize| text.len() <= max && text.bytes().all(|b| b.is_ascii_digit());
        if !digits(whole, DIGITS_MAX) || !digits(fraction, FRACTION_DIGITS_MAX) {
            return None;
        }
        let fraction_ms = format!("{fraction:0<3.3}").parse::<i64>().ok()?;
        total = total.saturating_add(whole.parse::<i64>().ok()?.saturating_mul(unit_ms)).saturating_add(fraction_ms);
        rest = after;
    }
    rest.is_empty().then_some(total)
}

#[cfg(test)]
mod tests {
    use super::duration_ms;

    #[test]
    fn reads_what_java_reads() {
        for good in ["P1D", "PT1H", "pt30s", "P2DT3H4M5.6S", "PT0.000000001S", "P0D", "PT5,5S", "PT1.S"] {
            assert!(duration_ms(good).is_some(), "{good}");
        }
        assert_eq!(duration_ms("P2DT3H4M5.6S"), Some(183_845_600));
        assert_eq!(duration_ms("PT0.0129S"), Some(12));
        assert_eq!(duration_ms("P999999999999D"), Some(i64::MAX));
        for bad in [
            "",
            "P",
            "PT",
            "P1DT",
            "1D",
            "P1H",
            "PT1D",
            "PT1S1M",
            "PT1.5M",
            "PT1.0000000001S",
            "PTS",
            "P-1D",
            "PT1H ",
            "P9999999999999D",
            "PT١S",
        ] {
            assert_eq!(duration_ms(bad), None, "{bad}");
        }
    }
}
