//! Parses the `--to` target of `kq group seek`.

use crate::records::consumer::range::{POSITIONS, Point};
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
    /// Parses a [`Point`], `current`, `group:G` or `file:PATH`.
    ///
    /// # Errors
    /// A message that lists the accepted forms.
    pub fn parse(text: &str, now_ms: i64) -> Result<Target, String> {
        if text == "current" {
            return Ok(Target::Current);
        }
        if let Some(group) = text.strip_prefix("group:").filter(|group| !group.is_empty()) {
            return Ok(Target::Group(group.into()));
        }
        if let Some(path) = text.strip_prefix("file:").filter(|path| !path.is_empty()) {
            return Ok(Target::File(path.into()));
        }
        Point::parse(text, now_ms).map(Target::from).map_err(|why| match why.ends_with(POSITIONS) {
            true => format!("{why}, +N, -N, current, group:GROUP or file:CSV"),
            false => why,
        })
    }
}

/// A group counts from its committed offset.
impl From<Point> for Target {
    fn from(point: Point) -> Target {
        match point {
            Point::Start => Target::Earliest,
            Point::End => Target::Latest,
            Point::At(offset) => Target::At(offset),
            Point::BeforeEnd(count) => Target::Shift(-count),
            Point::AfterStart(count) => Target::Shift(count),
            Point::Time(ms) => Target::Time(ms),
        }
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
        assert_eq!(target("beginning"), Ok(Target::Earliest));
        assert_eq!(target("-1h"), target("@-1h"));
        assert!(target("@1767225600").is_err());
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
