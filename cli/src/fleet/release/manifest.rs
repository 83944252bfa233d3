//! `MANIFEST` lists the files of a release in a format that `sha256sum -c MANIFEST` accepts. The header fields are
//! comment lines:
//!
//! ```text
//! # kq release 1
//! # version 0.4.0
//! # target x86_64-linux
//! # bytes 71234567
//! 9f86d081…  bin/kqd
//! ```

use super::Version;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Component, Path};

/// The file name of the manifest in a release.
pub(crate) const FILE: &str = "MANIFEST";
/// The file name of the manifest's signature.
pub(crate) const SIGNATURE: &str = "MANIFEST.sig";
/// Maximum manifest size in bytes. Bounds how much of an archive is read before its signature is verified.
pub(crate) const BYTES_MAX: u64 = 1 << 20;

const HEAD: &str = "# kq release 1";

/// A SHA-256 checksum in hexadecimal.
pub(crate) type Sum = String;

/// The metadata and file list of a release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    pub version: Version,
    /// The target platform, such as `x86_64-linux`.
    pub target: String,
    /// The total size of all files.
    pub bytes: u64,
    /// The checksum of each file, by its `/`-separated path.
    pub files: BTreeMap<String, Sum>,
}

impl Manifest {
    /// The base name of the archive and of its top-level directory.
    pub fn name(&self) -> String {
        format!("kq-{}-{}", self.version, self.target)
    }

    /// Serialises the manifest.
    pub fn to_text(&self) -> String {
        let mut text =
            format!("{HEAD}\n# version {}\n# target {}\n# bytes {}\n", self.version, self.target, self.bytes);
        for (path, sum) in &self.files {
            let _ = writeln!(text, "{sum}  {path}");
        }
        text
    }

    /// Parses a manifest. Rejects paths that escape the release directory.
    ///
    /// # Errors
    /// The manifest is invalid. The failure gives the line number.
    pub fn parse(text: &str) -> Result<Manifest, Failure> {
        let wrong = |line: usize, why: &str| Failure::new("MANIFEST", format!("{FILE}, line {line}: {why}"));
        let mut lines = text.lines().zip(1..);
        if lines.next().is_none_or(|(line, _)| line != HEAD) {
            return Err(wrong(1, "this kq does not support the release format").hint("install a newer kq first"));
        }
        let mut header_field = |word: &str, number: usize| {
            let line =
                lines.next().and_then(|(line, _)| line.strip_prefix("# ")?.strip_prefix(word)?.strip_prefix(' '));
            line.map(str::to_owned).ok_or_else(|| wrong(number, &format!("missing {word}")))
        };
        let version = header_field("version", 2)?.parse().map_err(|failure: Failure| wrong(2, &failure.message))?;
        let target = header_field("target", 3)?;
        let bytes = header_field("bytes", 4)?.parse().map_err(|_| wrong(4, "invalid size"))?;
        let mut files = BTreeMap::new();
        for (line, number) in lines {
            let (sum, path) =
                line.split_once("  ").ok_or_else(|| wrong(number, "expected a SHA-256 checksum and a path"))?;
            if sum.len() != 64 || !sum.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b)) {
                return Err(wrong(number, "invalid SHA-256 checksum"));
            }
            if !stays_inside(path) {
                return Err(wrong(number, &format!("`{}` is outside the release", path.escape_debug())));
            }
            if files.insert(path.to_owned(), sum.to_owned()).is_some() {
                return Err(wrong(number, &format!("{path} is listed twice")));
            }
        }
        let target_is_plain = target.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
        match target_is_plain && !target.is_empty() && files.contains_key("bin/kqd") {
            true => Ok(Manifest { version, target, bytes, files }),
            false => Err(wrong(3, "a release needs a valid target and must contain bin/kqd")),
        }
    }
}

/// Whether `path` is a normalised relative path that stays inside the release directory.
fn stays_inside(path: &str) -> bool {
    let plain = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    let again = Path::new(path).components().collect::<std::path::PathBuf>();
    plain
        && again.to_str() == Some(path)
        && !path.is_empty()
        && !path.chars().any(char::is_control)
        && ![FILE, SIGNATURE].contains(&path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        let sum = "0123456789abcdef".repeat(4);
        let files = [("bin/kqd", &sum), ("config/server.toml", &sum)];
        Manifest {
            version: "0.4.0".parse().unwrap(),
            target: "x86_64-linux".into(),
            bytes: 12,
            files: files.map(|(path, sum)| (path.to_owned(), sum.clone())).into(),
        }
    }

    #[test]
    fn a_manifest_round_trips() {
        assert_eq!(Manifest::parse(&manifest().to_text()).unwrap(), manifest());
        assert_eq!(manifest().name(), "kq-0.4.0-x86_64-linux");
    }

    #[test]
    fn paths_outside_the_release_are_rejected() {
        for path in ["/etc/passwd", "../up", "bin/../../up", "./bin/kq", "bin//kq", "bin/", "", "a\tb", FILE, SIGNATURE]
        {
            let text = manifest().to_text().replace("config/server.toml", path);
            assert!(Manifest::parse(&text).is_err(), "{path}");
        }
    }

    #[test]
    fn an_error_in_any_line_is_rejected() {
        let text = manifest().to_text();
        for (from, to) in [
            ("release 1", "release 2"),
            ("# version 0.4.0", "# version ../0"),
            ("# target ", "# aim "),
            ("x86_64-linux", "x/86"),
            ("# bytes 12", "# bytes many"),
            ("0123", "012"),
            ("0123", "012G"),
            ("config/server.toml", "bin/kqd"),
            ("bin/kqd", "bin/other"),
        ] {
            assert!(Manifest::parse(&text.replacen(from, to, 1)).is_err(), "{to}");
        }
    }
}
