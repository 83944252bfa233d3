//! Reader and formatter properties, from a file and from flags.

use super::escape::unescape;
use crate::connection::key_value;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;
use std::path::Path;

/// Properties by name.
#[derive(Clone, Debug, Default)]
pub struct Properties {
    by_name: BTreeMap<String, String>,
    /// The same values as bytes, with escapes resolved exactly once.
    unescaped: BTreeMap<String, Vec<u8>>,
}

impl Properties {
    /// Loads the properties in `file` and overrides them with `flags` (`NAME=VALUE` arguments of `flag`). Values are
    /// not trimmed, because a separator may be whitespace.
    ///
    /// # Errors
    /// Returns a usage error for an unreadable file or an argument without `=`.
    pub fn load(file: Option<&Path>, flag: &str, flags: &[String]) -> Result<Self, Failure> {
        let mut properties = Properties::default();
        if let Some(path) = file {
            let unreadable =
                |error: std::io::Error| Failure::usage(format!("{}: cannot be read", path.display())).because(error);
            for entry in kq_connect::input::read_properties(path).map_err(unreadable)? {
                properties.unescaped.insert(entry.key.clone(), entry.value.clone().into_bytes());
                properties.by_name.insert(entry.key, entry.value);
            }
        }
        for text in flags {
            let (name, _) = key_value(flag, text)?;
            let value = text.split_once('=').map_or("", |(_, value)| value);
            properties.unescaped.insert(name.to_string(), unescape(value));
            properties.by_name.insert(name.to_string(), value.to_string());
        }
        Ok(properties)
    }

    /// Like [`Properties::load`], but with the rules of Kafka's scripts: a backslash in a flag is not an escape, and a
    /// flag without `=` has an empty value.
    ///
    /// # Errors
    /// Returns a usage error for an unreadable file.
    pub fn load_literal(file: Option<&Path>, flags: &[String]) -> Result<Self, Failure> {
        let mut properties = Properties::load(file, "", &[])?;
        for (name, value) in flags.iter().map(String::as_str).map(name_and_value) {
            properties.unescaped.insert(name.to_string(), value.as_bytes().to_vec());
            properties.by_name.insert(name.to_string(), value.to_string());
        }
        Ok(properties)
    }

    /// A property as text.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.by_name.get(name).map(String::as_str)
    }

    /// A separator or marker property, with backslash escapes resolved.
    pub fn bytes(&self, name: &str, default: &str) -> Vec<u8> {
        self.unescaped.get(name).cloned().unwrap_or_else(|| unescape(default))
    }

    /// A boolean property. As in Kafka's tools, anything other than `true` is false.
    pub fn flag(&self, name: &str, default: &str) -> bool {
        self.get(name).unwrap_or(default).trim().eq_ignore_ascii_case("true")
    }
}

/// Splits `NAME=VALUE` as Kafka's scripts do. The value is optional.
pub fn name_and_value(text: &str) -> (&str, &str) {
    text.split_once('=').unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_override_the_file() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        std::io::Write::write_all(&mut file, b"# comment\nparse.key: true\nkey.separator=:\nline.separator \\\\n\\t")
            .unwrap();
        let flags = [r"key.separator=\t ".to_string()];
        let properties = Properties::load(Some(file.path()), "--reader-property", &flags).unwrap();
        assert!(properties.flag("parse.key", "false"));
        assert_eq!(properties.bytes("key.separator", ","), b"\t ");
        assert_eq!(properties.bytes("line.separator", ""), b"\\n\t");
        assert_eq!(properties.bytes("null.marker", "x"), b"x");
        assert!(Properties::load(None, "--property", &["nothing".to_string()]).is_err());
    }
}
