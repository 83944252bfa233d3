//! Sizes, and setting values with a unit, such as `retention.ms=7d`. Brokers accept only plain numbers, so kq converts.

use crate::failure::Failure;
use crate::time::parse_duration;
use kq_config::table::{self, KnownName};
use kq_config::{Kind, Setting, excerpt, group_config, topic};

/// The largest amount with a unit. A float holds every integer up to here.
const AMOUNT_MAX: f64 = (1u64 << 53) as f64;

/// The advice for an invalid size.
pub const SIZE_EXPECTED: &str = "expected a number, or a size such as 500K, 20MB or 1.5GiB (K is 1024)";

/// Parses `500K`, `20MB`, `1.5GiB` or a plain number into bytes. Every unit is a power of 1024.
pub fn parse_size(text: &str) -> Option<f64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let factor = match unit.trim().trim_end_matches(['B', 'b']).trim_end_matches('i') {
        "" => 1u64,
        "k" | "K" => 1 << 10,
        "m" | "M" => 1 << 20,
        "g" | "G" => 1 << 30,
        "t" | "T" => 1 << 40,
        _ => return None,
    };
    Some(number.parse::<f64>().ok()? * factor as f64)
}

/// Like [`parse_size`], but rounds up, because 0 often means no limit.
pub fn whole_bytes(text: &str) -> Option<f64> {
    parse_size(text).map(f64::ceil)
}

/// The definition of the topic, group or broker setting with this name.
pub fn find_setting(name: &str) -> Option<&'static Setting> {
    topic::find(name).or_else(|| group_config::find(name)).or_else(|| match table::known(name)? {
        KnownName::Setting(setting) => Some(setting),
        KnownName::Prefix(_) => None,
    })
}

/// Formats a size as progress bars do: `512 B`, `1.50 KiB`.
pub fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    match bytes.max(1).ilog(1024) {
        0 => format!("{bytes} B"),
        power => format!("{:.2} {}", bytes as f64 / 1024_u64.pow(power) as f64, UNITS[power as usize - 1]),
    }
}

/// The unit of the topic, group or broker setting, or the quota, with this name. Empty if it has none or is unknown.
pub fn setting_unit(name: &str) -> &'static str {
    match find_setting(name) {
        Some(setting) => setting.unit(),
        None if name.ends_with("_byte_rate") => "bytes per second",
        None => "",
    }
}

/// Converts a duration or a size into the unit of the topic, group or broker setting, or the quota, with this name.
/// Any other value is returned unchanged, for the broker to validate.
///
/// # Errors
/// A usage error if the unit is ambiguous or of the wrong kind, or the result does not fit the setting.
pub fn setting_value(name: &str, value: &str) -> Result<String, Failure> {
    let setting = find_setting(name);
    let unit = setting_unit(name);
    if !value.starts_with(|c: char| c.is_ascii_digit()) || value.parse::<f64>().is_ok() {
        return Ok(value.to_owned());
    }
    let amount = match unit {
        "ms" => duration_in(value, 1),
        "s" => duration_in(value, 1_000),
        "min" => duration_in(value, 60_000),
        "h" => duration_in(value, 3_600_000),
        "bytes" => bytes(value),
        "bytes per second" => whole_bytes(value.strip_suffix("/s").unwrap_or(value)).ok_or(SIZE_EXPECTED),
        _ => return Ok(value.to_owned()),
    };
    let max = if setting.is_some_and(|setting| setting.kind == Kind::Int) { f64::from(i32::MAX) } else { AMOUNT_MAX };
    let problem = match amount {
        Ok(amount) if amount > max => format!("more than {max} {unit}"),
        Ok(amount) if amount.fract() != 0.0 => format!("{amount} {unit} is not a whole number"),
        Ok(amount) => return Ok(amount.to_string()),
        Err(problem) => problem.to_owned(),
    };
    Err(Failure::usage(format!("{}={}: {problem}", excerpt(name), excerpt(value))))
}

/// A duration as a multiple of `unit_ms`.
fn duration_in(text: &str, unit_ms: u32) -> Result<f64, &'static str> {
    let duration =
        parse_duration(text).map_err(|_| "expected a number, or a duration in ms, s, m (minutes), h or d")?;
    // Rounding to microseconds removes the error of the parser's floating-point arithmetic.
    let micros = (duration.as_nanos() + 500) / 1_000;
    Ok(micros as f64 / (f64::from(unit_ms) * 1_000.0))
}

/// The size in a setting. `retention.bytes=30m` may be meant for `retention.ms`, and would then delete records.
fn bytes(text: &str) -> Result<f64, &'static str> {
    let size = whole_bytes(text).ok_or(SIZE_EXPECTED)?;
    if text.trim_end().ends_with('m') {
        return Err("the unit is ambiguous, because m also means minutes; use M or MiB");
    }
    Ok(size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_formatted_in_binary_units() {
        let sizes = [0, 1023, 1024, 1536, (1 << 20) - 1, 5 << 30, u64::MAX].map(format_size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.00 KiB", "1.50 KiB", "1024.00 KiB", "5.00 GiB", "16.00 EiB"]);
    }

    fn convert(pair: &str) -> Result<String, String> {
        let (name, value) = pair.split_once('=').unwrap();
        setting_value(name, value).map_err(|failure| failure.message)
    }

    #[test]
    fn values_are_converted_to_the_unit_of_the_setting() {
        for (pair, expected) in [
            ("retention.ms=7d", "604800000"),
            ("retention.ms=0.1h", "360000"),
            ("retention.ms=31536000001ms", "31536000001"),
            ("log.retention.hours=7d", "168"),
            ("log.retention.minutes=2h", "120"),
            ("quota.window.size.seconds=1m", "60"),
            ("consumer.session.timeout.ms=50s", "50000"),
            ("retention.bytes=1.5TiB", "1649267441664"),
            ("retention.bytes=1GB", "1073741824"),
            ("retention.bytes=1.1k", "1127"),
            ("producer_byte_rate=50M", "52428800"),
            ("segment.bytes=512 Mi", "536870912"),
            ("leader.replication.throttled.rate=10MiB/s", "10485760"),
            ("producer_byte_rate=1MiB", "1048576"),
        ] {
            assert_eq!(convert(pair).as_deref(), Ok(expected), "{pair}");
        }
    }

    #[test]
    fn other_values_are_left_to_the_broker() {
        for (name, value) in [
            ("retention.ms", "-1"),
            ("retention.ms", "9223372036854775807"),
            ("retention.ms", "soon"),
            ("producer_byte_rate", "2e6"),
            ("min.insync.replicas", "7d"),
            ("plugin.timeout.ms", "7d"),
            ("leader.replication.throttled.replicas", "0:1"),
        ] {
            assert_eq!(setting_value(name, value).unwrap(), value, "{name}");
        }
    }

    #[test]
    fn unclear_and_unfit_values_are_refused() {
        for (pair, problem) in [
            ("retention.ms=1GiB", "or a duration"),
            ("retention.ms=1M", "or a duration"),
            ("retention.ms=1h30m", "or a duration"),
            ("retention.bytes=7d", "or a size"),
            ("retention.bytes=1MiB/s", "or a size"),
            ("retention.bytes=30m", "ambiguous"),
            ("log.retention.hours=90m", "1.5 h is not a whole number"),
            ("segment.bytes=2GiB", "more than 2147483647 bytes"),
            ("retention.ms=999999999999d", "more than 9007199254740992 ms"),
        ] {
            assert!(convert(pair).is_err_and(|message| message.contains(problem)), "{pair}: {:?}", convert(pair));
        }
    }
}
