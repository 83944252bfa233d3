//! Parses the `--to` target of `kq group seek`.

use crate::time::{iso_age_ms, parse_time};
use std::path::PathBuf;

/// The position to reset offsets to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Target {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    Latest,
    /// The committed offset, or the log end if there is none. Useful for exports and for initializing offsets.
    Current,
    /// An absolute offset.
    At(i64),
    /// A number of records forward or back from the committed offset.
    Shift(i64),
    /// The first record at or after this time, in milliseconds since the Unix epoch.
    Time(i64),
    /// Another group's committed offsets.
    Group(String),
    /// The offsets in a CSV file.
    File(PathBuf),
}

impl Target {
    /// Parses `earliest`, `latest`, `current`, `42`, `+10`, `-10`, `@TIME`, `-PT1H` (a duration before now), `group:G`
    /// or `file:PATH`.
    ///
    /// # Errors
    /// A message that lists the accepted forms.
    pub fn parse(text: &str, now_ms: i64) -> Result<Target, String> {
        let wrong = || {
            format!(
                "`{text}` is not a valid position: expected earliest, latest, current, an OFFSET, +N, -N, @TIME, \
                 -PT1H, group:GROUP or file:CSV"
            )
        };
        match text {
            "earliest" | "start" => return Ok(Target::Earliest),
            "latest" | "end" => return Ok(Target::Latest),
            "current" => return Ok(Target::Current),
            _ => {}
        }
        if let Some(group) = text.strip_prefix("group:").filter(|group| !group.is_empty()) {
            return Ok(Target::Group(group.into()));
        }
        if let Some(path) = text.strip_prefix("file:").filter(|path| !path.is_empty()) {
            return Ok(Target::File(path.into()));
        }
        if text.starts_with('@') {
            return parse_time(text, now_ms).map(Target::Time);
        }
        if let Some(ms) =
            Some(text.strip_prefix('-').unwrap_or(text)).filter(|age| age.starts_with('P')).and_then(iso_age_ms)
        {
            return Ok(Target::Time(now_ms.saturating_sub(ms).max(0)));
        }
        let digits = text.trim_start_matches(['+', '-']);
        if digits.is_empty() || text.len() > digits.len() + 1 || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return Err(wrong());
        }
        let number: i64 = digits.parse().map_err(|_| format!("{text} is too large"))?;
        Ok(match text.as_bytes()[0] {
            b'+' => Target::Shift(number),
            b'-' => Target::Shift(-number),
            _ => Target::At(number),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_targets() {
        let now = 1_000_000_000;
        let target = |text: &str| Target::parse(text, now);
        assert_eq!(target("earliest"), Ok(Target::Earliest));
        assert_eq!(target("42"), Ok(Target::At(42)));
        assert_eq!(target("+10"), Ok(Target::Shift(10)));
        assert_eq!(target("-10"), Ok(Target::Shift(-10)));
        assert_eq!(target("@1000"), Ok(Target::Time(1000)));
        assert_eq!(target("-PT1H"), Ok(Target::Time(now - 3_600_000)));
        assert_eq!(target("PT1H"), Ok(Target::Time(now - 3_600_000)));
        assert_eq!([target("-P1W"), target("-PT1.5H")], [target("-P7D"), target("-PT90M")]);
        assert_eq!(target("-P1DT2M0.5S"), Ok(Target::Time(now - 86_520_500)));
        assert_eq!(target("group:g2"), Ok(Target::Group("g2".into())));
        assert_eq!(target("file:a.csv"), Ok(Target::File("a.csv".into())));
        for wrong in ["", "soon", "--1", "1.5", "-P", "-PT", "-P1DT", "-PT1", "-P1H", "group:", "file:", "@soon"] {
            assert!(target(wrong).is_err(), "{wrong}");
        }
    }
}
