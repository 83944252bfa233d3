//! Release versions and their ordering, a lenient form of Semantic Versioning.

use kq_cli_base::failure::Failure;
use semver::Prerelease;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// A version such as `0.4.0` or `0.4.0-rc.1`. It is also a directory name, so only letters, digits, `.`, `-` and `+`
/// are allowed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version(String);

const LENGTH_MAX: usize = 64;

impl Version {
    /// The version of this executable.
    pub fn own() -> Version {
        Version(env!("CARGO_PKG_VERSION").to_owned())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The numeric components, then the pre-release after `-`. Build metadata after `+` is ignored.
    ///
    /// `semver::Version` would reject accepted versions such as `1.0`. A component that is not a number sorts last, and
    /// a malformed pre-release sorts first.
    fn precedence(&self) -> (Vec<u64>, Option<Prerelease>) {
        let text = self.0.split('+').next().unwrap_or_default();
        let (numbers, pre) = text.split_once('-').unwrap_or((text, ""));
        (numbers.split('.').map(|number| number.parse().unwrap_or(u64::MAX)).collect(), Prerelease::new(pre).ok())
    }
}

impl FromStr for Version {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Version, Failure> {
        let allowed = |c: char| c.is_ascii_alphanumeric() || ".-+".contains(c);
        let sound = text.len() <= LENGTH_MAX && text.starts_with(|c: char| c.is_ascii_digit());
        match sound && text.chars().all(allowed) && !text.ends_with(".partial") {
            true => Ok(Version(text.to_owned())),
            false => Err(Failure::usage(format!("`{}` is not a valid version", text.escape_debug()))
                .hint("use a version such as 0.4.0")),
        }
    }
}

impl TryFrom<String> for Version {
    type Error = Failure;

    fn try_from(text: String) -> Result<Version, Failure> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> String {
        version.0
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Ord for Version {
    fn cmp(&self, other: &Version) -> Ordering {
        self.precedence().cmp(&other.precedence()).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Version {
    fn partial_cmp(&self, other: &Version) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::Version;

    #[test]
    fn newer_is_greater() {
        let order = ["0.1.0", "0.2.0-alpha", "0.2.0-rc.2", "0.2.0-rc.10", "0.2.0", "0.2.1", "0.10.0", "1.0", "1.0.0"];
        let mut sorted: Vec<Version> = order.iter().rev().map(|text| text.parse().unwrap()).collect();
        sorted.sort();
        assert_eq!(sorted.iter().map(Version::as_str).collect::<Vec<_>>(), order);
    }

    #[test]
    fn semantic_versions_have_their_standard_order() {
        let texts =
            ["1.0.0-1", "1.0.0-alpha", "1.0.0-alpha.1", "1.0.0-alpha.beta", "1.0.0-rc.1+b-2", "1.0.0", "1.0.1+7"];
        for a in texts {
            for b in texts {
                let standard = semver::Version::parse(a).unwrap().cmp(&semver::Version::parse(b).unwrap());
                assert_eq!(a.parse::<Version>().unwrap().cmp(&b.parse::<Version>().unwrap()), standard, "{a} {b}");
            }
        }
    }

    #[test]
    fn a_version_is_a_safe_directory_name() {
        let long = "1".repeat(65);
        for text in ["", "..", "../1", "1/2", "latest", "1 2", "-1", "1.0.partial", "1\n", "1\0", &long] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
    }
}
