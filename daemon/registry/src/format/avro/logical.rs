//! The readable text of Avro's logical types: decimals, UUIDs, dates, times and timestamps.

use super::Properties;
use crate::schema::Guid;
use jiff::civil::{Date, DateTime, Time};
use jiff::{SignedDuration, Timestamp};
use num_bigint::{BigInt, Sign};
use serde_json::Value;

/// The most digits and bytes of a decimal. Conversion takes quadratic time.
const DECIMAL_LENGTH_MAX: usize = 1000;
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const NANOS_PER_DAY: i128 = 86_400_000_000_000;

/// A logical type on an int or long.
#[derive(Clone, Copy)]
pub(super) struct Temporal {
    form: Form,
    nanos_per_unit: i128,
}

#[derive(Clone, Copy)]
enum Form {
    Date,
    Time,
    Instant,
    Local,
}

impl Temporal {
    pub(super) fn of(properties: &Properties) -> Option<Temporal> {
        let name = properties.get("logicalType")?.as_str()?;
        if name == "date" {
            return Some(Temporal { form: Form::Date, nanos_per_unit: NANOS_PER_DAY });
        }
        let (form, unit) = name.rsplit_once('-')?;
        let form = match form {
            "time" => Form::Time,
            "timestamp" => Form::Instant,
            "local-timestamp" => Form::Local,
            _ => return None,
        };
        let nanos_per_unit = match unit {
            "millis" => 1_000_000,
            "micros" => 1_000,
            "nanos" => 1,
            _ => return None,
        };
        Some(Temporal { form, nanos_per_unit })
    }

    /// ISO 8601 text, or `None` if the number is out of range.
    pub(super) fn format(self, number: i64) -> Option<String> {
        let nanos = i128::from(number) * self.nanos_per_unit;
        // The range of `Timestamp` ends before 9999-12-31.
        let min = DateTime::MIN.duration_since(EPOCH);
        let max = DateTime::MAX.duration_since(EPOCH);
        if !(min.as_nanos()..=max.as_nanos()).contains(&nanos) {
            return None;
        }
        let elapsed = SignedDuration::new((nanos / 1_000_000_000) as i64, (nanos % 1_000_000_000) as i32);
        let civil = EPOCH.checked_add(elapsed).ok()?;
        match self.form {
            Form::Date => Some(civil.date().to_string()),
            Form::Time => (0..NANOS_PER_DAY).contains(&nanos).then(|| civil.time().to_string()),
            Form::Instant => Some(format!("{civil}Z")),
            Form::Local => Some(civil.to_string()),
        }
    }

    /// The number for ISO 8601 text, unless it has more precision than the type.
    pub(super) fn parse(self, text: &str) -> Option<i64> {
        let since_epoch = |civil: DateTime| civil.duration_since(EPOCH).as_nanos();
        let nanos = match self.form {
            Form::Date => since_epoch(text.parse::<Date>().ok()?.to_datetime(Time::midnight())),
            Form::Time => since_epoch(EPOCH.date().to_datetime(text.parse().ok()?)),
            Form::Instant => match text.parse::<Timestamp>() {
                Ok(instant) => instant.as_nanosecond(),
                Err(_) => since_epoch(text.strip_suffix('Z').filter(|it| it.starts_with("9999-12-3"))?.parse().ok()?),
            },
            Form::Local => since_epoch(text.parse().ok()?),
        };
        i64::try_from(nanos / self.nanos_per_unit).ok().filter(|_| nanos % self.nanos_per_unit == 0)
    }
}

/// The meaning of a bytes or fixed value.
#[derive(Clone, Copy)]
pub(super) enum Binary {
    /// One character from U+0000 to U+00FF for each byte, as in Avro's JSON encoding.
    Raw,
    Decimal {
        precision: usize,
        scale: usize,
    },
    Uuid,
}

impl Binary {
    /// `size` is that of a fixed type.
    pub(super) fn of(properties: &Properties, size: Option<usize>) -> Binary {
        let number = |name: &str| properties.get(name).and_then(Value::as_u64).and_then(|n| usize::try_from(n).ok());
        let precision = number("precision").unwrap_or(DECIMAL_LENGTH_MAX);
        let scale = number("scale").unwrap_or(0);
        match properties.get("logicalType").and_then(Value::as_str) {
            // An empty fixed type cannot hold a digit.
            Some("decimal") if size != Some(0) && scale.max(size.unwrap_or(0)) <= DECIMAL_LENGTH_MAX => {
                Binary::Decimal { precision, scale }
            }
            Some("uuid") if size == Some(16) => Binary::Uuid,
            _ => Binary::Raw,
        }
    }

    pub(super) fn format(self, bytes: &[u8]) -> String {
        match (self, <[u8; 16]>::try_from(bytes)) {
            (Binary::Uuid, Ok(uuid)) => Guid(uuid).to_string(),
            (Binary::Decimal { scale, .. }, _) if bytes.len() <= DECIMAL_LENGTH_MAX => {
                let number = BigInt::from_signed_bytes_be(bytes);
                let digits = format!("{:0>width$}", number.magnitude().to_string(), width = scale + 1);
                let (whole, fraction) = digits.split_at(digits.len() - scale);
                let sign = if number.sign() == Sign::Minus { "-" } else { "" };
                format!("{sign}{whole}{}{fraction}", if scale == 0 { "" } else { "." })
            }
            _ => bytes.iter().map(|byte| char::from(*byte)).collect(),
        }
    }

    /// The bytes of a value. A decimal is extended to `size`, and is never rounded.
    pub(super) fn parse(self, value: &Value, size: Option<usize>) -> Option<Vec<u8>> {
        let Binary::Decimal { precision, scale } = self else {
            let text = value.as_str()?;
            return match self {
                Binary::Uuid => Guid::parse(text).map(|uuid| uuid.0.to_vec()),
                _ => text.chars().map(|c| u8::try_from(c).ok()).collect(),
            };
        };
        let text = value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))?;
        let (text, exponent) = text.split_once(['e', 'E']).unwrap_or((&text, "0"));
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let fraction = fraction.trim_end_matches('0');
        let is_digits = |part: &str| part.bytes().all(|digit| digit.is_ascii_digit());
        let unsigned = whole.strip_prefix('-').unwrap_or(whole);
        if unsigned.is_empty() || !is_digits(unsigned) || !is_digits(fraction) {
            return None;
        }
        let digits = format!("{unsigned}{fraction}");
        let significant = digits.trim_end_matches('0');
        let length = (unsigned.len() + scale).saturating_add_signed(exponent.parse().ok()?);
        if significant.len() > length || length > DECIMAL_LENGTH_MAX + scale {
            return None;
        }
        let sign = if whole.starts_with('-') { "-" } else { "" };
        let number: BigInt = format!("{sign}0{significant:0<length$}").parse().ok()?;
        let bytes = number.to_signed_bytes_be();
        let mut padded = vec![
            if number.sign() == Sign::Minus { 0xff } else { 0 };
            size.map_or(0, |size| size.saturating_sub(bytes.len()))
        ];
        padded.extend(bytes);
        (number.magnitude().to_string().len() <= precision).then_some(padded)
    }

    /// The values that [`Binary::parse`] accepts.
    pub(super) fn describe(self) -> String {
        match self {
            Binary::Raw => "a string with one character up to U+00FF for each byte".to_owned(),
            Binary::Decimal { precision, scale } => {
                format!("a decimal with {precision} digits, {scale} after the point")
            }
            Binary::Uuid => "a UUID".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Binary, Properties};

    #[test]
    fn an_empty_fixed_type_is_not_a_decimal() {
        let binary = Binary::of(&Properties::from_iter([("logicalType".to_owned(), "decimal".into())]), Some(0));
        assert_eq!(binary.parse(&binary.format(&[]).into(), Some(0)), Some(Vec::new()));
    }
}
