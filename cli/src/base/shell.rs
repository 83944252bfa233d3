//! POSIX shell quoting, for the commands that kq runs and those that it suggests.

pub use kq_config::shell_quoted as quoted;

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
