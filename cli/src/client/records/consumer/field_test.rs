//! Tests a field of a JSON key or value, as in `v.customer.country=DE` or `v.total>100`.
//!
//! Documents stay raw JSON, because a parsed tree would round large numbers.

use kq_base::record::Record;
use kq_cli_base::pattern::{Regex, compile};
use kq_config::excerpt;
use serde_json::value::RawValue;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Each step of a path reads the document once more.
const PATH_STEPS_MAX: usize = 32;
/// A step: `.name`, `."any name"` or `[index]`.
const STEP: &str = r#"\."([^"]*)"|\.([^.\[=!<>~ "]+)|\[([0-9]+)\]"#;

static STEPS: LazyLock<Regex> = LazyLock::new(|| Regex::new(STEP).expect("a valid pattern"));
static FORM: LazyLock<Regex> = LazyLock::new(|| {
    let form = format!("(?s)^[kv](?<path>(?:{STEP})+) *(?<operator>[=!<>]=|[=<>~]) *(?<operand>.*)$");
    Regex::new(&form).expect("a valid pattern")
});

/// A condition on a field. It fails if the field is missing. In a list, one element that passes is enough.
#[derive(Clone, Debug)]
pub struct FieldTest {
    is_of_key: bool,
    path: Vec<String>,
    test: Test,
}

#[derive(Clone, Debug)]
enum Test {
    Matches(Regex),
    Equals(String),
    Differs(String),
    /// The orders of the field relative to the operand that pass.
    Ordered(String, [Ordering; 2]),
}

impl std::str::FromStr for FieldTest {
    type Err = String;

    fn from_str(text: &str) -> Result<FieldTest, String> {
        let parts = FORM.captures(text).ok_or("expected k:REGEX, v:REGEX, h:NAME=REGEX, or a test like v.total>100")?;
        let steps = STEPS.captures_iter(&parts["path"]);
        let path: Vec<String> =
            steps.filter_map(|step| Some(step.iter().skip(1).flatten().next()?.as_str().to_owned())).collect();
        if path.len() > PATH_STEPS_MAX {
            return Err(format!("the path of `{}` has more than {PATH_STEPS_MAX} steps", excerpt(text)));
        }
        let written = parts["operand"].trim_end();
        let test = match &parts["operator"] {
            "~" => Test::Matches(compile(between_quotes(written).unwrap_or(written))?),
            "!=" => Test::Differs(parse_operand(written)?),
            "<" => Test::Ordered(parse_operand(written)?, [Ordering::Less; 2]),
            ">" => Test::Ordered(parse_operand(written)?, [Ordering::Greater; 2]),
            "<=" => Test::Ordered(parse_operand(written)?, [Ordering::Less, Ordering::Equal]),
            ">=" => Test::Ordered(parse_operand(written)?, [Ordering::Greater, Ordering::Equal]),
            _ => Test::Equals(parse_operand(written)?),
        };
        Ok(FieldTest { is_of_key: text.starts_with('k'), path, test })
    }
}

impl FieldTest {
    /// Whether the text is meant as a test, valid or not.
    pub fn has_form(text: &str) -> bool {
        FORM.is_match(text)
    }

    pub fn holds(&self, record: &Record<'_>) -> bool {
        let bytes = if self.is_of_key { record.key } else { record.value };
        bytes.is_some_and(|bytes| self.holds_for(bytes))
    }

    fn holds_for(&self, document: &[u8]) -> bool {
        serde_json::from_slice::<&RawValue>(document).is_ok_and(|json| self.holds_at(json.get(), &self.path))
    }

    fn holds_at(&self, json: &str, path: &[String]) -> bool {
        if !json.starts_with('[') {
            let Some((step, rest)) = path.split_first() else { return self.test.passes(json) };
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(json).unwrap_or_default();
            return fields.get(step).is_some_and(|field| self.holds_at(field.get(), rest));
        }
        let elements: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
        match path.first().and_then(|step| step.parse::<usize>().ok()) {
            Some(index) => elements.get(index).is_some_and(|element| self.holds_at(element.get(), &path[1..])),
            // A list in a list needs an index, so the path limits the depth of the recursion.
            None => elements.iter().any(|it| !it.get().starts_with('[') && self.holds_at(it.get(), path)),
        }
    }
}

impl Test {
    fn passes(&self, json: &str) -> bool {
        let text = unquoted(json);
        // Strings such as postal codes are equal only as text.
        let equals = |operand: &str| {
            text == operand || (!json.starts_with('"') && compare_numbers(&text, operand) == Some(Ordering::Equal))
        };
        match self {
            Test::Matches(regex) => regex.is_match(&text),
            Test::Equals(operand) => equals(operand),
            Test::Differs(operand) => !equals(operand),
            // Decimals and Protobuf's 64-bit integers are decoded as strings.
            Test::Ordered(operand, orders) if operand.parse::<f64>().is_ok() => {
                compare_numbers(&text, operand).is_some_and(|order| orders.contains(&order))
            }
            Test::Ordered(operand, orders) => json.starts_with('"') && orders.contains(&text.cmp(operand)),
        }
    }
}

/// The text inside single or double quotes, if one pair of them encloses all of `text`.
pub(super) fn between_quotes(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    text[1..].strip_suffix(quote).filter(|inner| !inner.contains(quote))
}

/// The operand of a comparison: a JSON string, other text in quotes, or bare text.
fn parse_operand(written: &str) -> Result<String, String> {
    if let Ok(text) = serde_json::from_str::<String>(written) {
        return Ok(text);
    }
    match between_quotes(written) {
        Some(text) => Ok(text.to_owned()),
        None if written.starts_with(['"', '\'']) => {
            Err(format!("the operand `{}` does not end at its closing quote", excerpt(written)))
        }
        None if written.starts_with(['=', '<', '>', '~']) => Err(format!(
            "the operators are =, !=, <, <=, >, >= and ~; if `{}` is the operand, put it in quotes",
            excerpt(written)
        )),
        None => Ok(written.to_owned()),
    }
}

/// The content of a JSON string, or else the text itself.
fn unquoted(text: &str) -> String {
    serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())
}

fn compare_numbers(left: &str, right: &str) -> Option<Ordering> {
    let (left_sign, left) = parse_number(left)?;
    let (right_sign, right) = parse_number(right)?;
    Some(left_sign.cmp(&right_sign).then(if left_sign < 0 { right.cmp(&left) } else { left.cmp(&right) }))
}

/// The sign of a number, and its exact magnitude as the power of ten and the digits of `0.DIGITS`.
fn parse_number(text: &str) -> Option<(i8, (i128, String))> {
    // The float only checks the syntax.
    text.parse::<f64>().ok().filter(|number| !number.is_nan())?;
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let text = text.trim_start_matches(['-', '+']);
    if text.starts_with(['i', 'I']) {
        return Some((sign, (i128::MAX, String::new())));
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    let digits = digits.trim_start_matches('0');
    if digits.is_empty() {
        return Some((0, (0, String::new())));
    }
    let power = i128::from(exponent.parse::<i64>().ok()?) + digits.len() as i128 - fraction.len() as i128;
    Some((sign, (power, digits.trim_end_matches('0').to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_compared_with_all_their_digits() {
        let ascending =
            ["-Infinity", "-1e999", "-2", "-1.5", "0", "1e-999", "0.1", "0.10000000000000000001", "9", "10"];
        for pair in ascending.windows(2) {
            assert_eq!(compare_numbers(pair[0], pair[1]), Some(Ordering::Less), "{pair:?}");
        }
        for (left, right) in [("-0.0", "0"), ("1200", "+1.20E3"), (".05", "5e-2")] {
            assert_eq!(compare_numbers(left, right), Some(Ordering::Equal), "{left}");
        }
        assert_eq!(compare_numbers("NaN", "1"), None);
    }

    #[test]
    fn fields_are_found_and_compared() {
        let document = br#" {"id": 9007199254740993, "total": 12.50, "price": "9.90", "zip": "01", "note": null,
            "at": "2026-03-01", "a.b": {"c": "x y"}, "items": [{"sku": "tea"}, {"sku": "cup"}], "tags": [1, 2]}"#;
        let holds = |text: &str| text.parse::<FieldTest>().unwrap().holds_for(document);
        for text in [
            "v.id=9007199254740993",
            "v.total == 12.5",
            "v.total>=12.5",
            "v.price<10",
            "v.zip=01",
            "v.note=null",
            "v.at>2026-02-28",
            r#"v."a.b".c="x y""#,
            "v.items.sku=cup",
            "v.items[0].sku~^t",
            "v.items.1.sku!=tea",
            "v.tags=2",
        ] {
            assert!(holds(text), "{text}");
        }
        for text in [
            "v.id=9007199254740992",
            "v.total>12.5",
            "v.zip=1",
            "v.note>0",
            "v.note>a",
            "v.missing!=1",
            "v.total.part=1",
            "v.items[0].sku=cup",
            "v.items[2].sku~",
        ] {
            assert!(!holds(text), "{text}");
        }
    }

    #[test]
    fn other_text_and_other_documents_do_not_match() {
        assert!(["v.1.2", "v=1", "value.a=1", "v..a=1"].into_iter().all(|text| !FieldTest::has_form(text)));
        assert!("v.a~(".parse::<FieldTest>().is_err());
        assert!(format!("v{}=1", ".a".repeat(33)).parse::<FieldTest>().is_err());
        let test: FieldTest = "v.a=1".parse().unwrap();
        let deep = format!(r#"{}{{"a":1}}{}"#, "[".repeat(100_000), "]".repeat(100_000));
        assert!(!test.holds_for(deep.as_bytes()) && !test.holds_for(b"\xff") && !test.holds_for(br#"{"a":1"#));
    }
}
