//! POSIX shell quoting, for the commands that kq runs and those that it suggests.

/// Quotes an argument if it is empty or contains shell metacharacters.
pub fn quoted(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c);
    match !text.is_empty() && text.chars().all(plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::quoted;
    use std::process::Command;

    #[test]
    fn quoted_arguments_round_trip_through_a_shell() {
        for text in ["", "plain", "a b", "it's", "$HOME `id` \\", "two\nlines", "\"", "*", "~", "a;b", "ü", "-n"] {
            let output = Command::new("sh").args(["-c", &format!("printf %s {}", quoted(text))]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), text);
        }
        assert_eq!(quoted("/etc/kq/server.toml"), "/etc/kq/server.toml");
    }
}
