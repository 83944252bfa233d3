//! Configuration errors, with a location and a hint.

use super::text::invisible_name;
use std::fmt;

/// A problem in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The 1-based line number, if the error comes from a file.
    pub line: Option<usize>,
    /// The affected setting, if there is one.
    pub name: Option<String>,
    /// The description, which follows Kafka's message where there is one.
    pub message: String,
    /// A suggested fix.
    pub hint: Option<String>,
}

impl ConfigError {
    /// Creates an error without a line or a hint.
    pub fn new(message: impl Into<String>) -> ConfigError {
        ConfigError { line: None, name: None, message: message.into(), hint: None }
    }

    /// Creates an error in Kafka's format: `Invalid value V for configuration NAME: WHY`.
    pub fn invalid(name: &str, value: &str, why: impl fmt::Display) -> ConfigError {
        let message = format!("Invalid value {} for configuration {name}: {why}", excerpt(value));
        ConfigError { name: Some(name.to_owned()), ..ConfigError::new(message) }
    }

    /// Sets the line number, unless it is already set.
    pub fn at(mut self, line: usize) -> ConfigError {
        self.line = self.line.or(Some(line));
        self
    }

    /// Sets the hint.
    pub fn hint(mut self, hint: impl Into<String>) -> ConfigError {
        self.hint = Some(hint.into());
        self
    }
}

/// Prepares untrusted text for a message: truncates it to 200 characters and replaces control characters.
pub fn excerpt(value: &str) -> String {
    const VALUE_CHARS_MAX: usize = 200;
    let printable = |c: char| if c.is_control() { '\u{fffd}' } else { c };
    if value.chars().nth(VALUE_CHARS_MAX).is_none() {
        return value.chars().map(printable).collect();
    }
    value.chars().take(VALUE_CHARS_MAX).map(printable).chain("...".chars()).collect()
}

/// Like [`excerpt`], for an unknown setting name. A line of an inline private key is parsed as a name if the backslash
/// before it is missing, so text that resembles base64 is hidden. Invisible characters are named.
pub(super) fn name_excerpt(name: &str) -> String {
    const BASE64_CHARS_MIN: usize = 16;
    let has = |class: fn(&u8) -> bool| name.as_bytes().iter().any(class);
    let is_base64 = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'));
    let is_mixed = has(u8::is_ascii_uppercase) && has(u8::is_ascii_lowercase);
    if is_base64 && is_mixed && name.len() >= BASE64_CHARS_MIN {
        return "[hidden]".to_owned();
    }
    let visible = |c: char| invisible_name(c).map_or_else(|| c.to_string(), |name| format!("<{name}>"));
    excerpt(name).chars().map(visible).collect()
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        f.write_str(&self.message)?;
        if let Some(hint) = &self.hint {
            write!(f, " (hint: {hint})")?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}

#[cfg(test)]
mod tests {
    use super::ConfigError;

    #[test]
    fn an_error_shows_location_message_and_hint() {
        let error = ConfigError::invalid("num.partitions", "0", "Value must be at least 1").at(7).hint("use 1");
        assert_eq!(
            error.to_string(),
            "line 7: Invalid value 0 for configuration num.partitions: Value must be at least 1 (hint: use 1)"
        );
    }

    #[test]
    fn a_long_value_is_truncated_and_control_characters_do_not_reach_the_terminal() {
        let message = ConfigError::invalid("x", &format!("\u{1b}[2J{}", "v".repeat(5000)), "no").message;
        assert!(message.len() < 300, "{}", message.len());
        assert!(!message.contains('\u{1b}'));
    }
}
