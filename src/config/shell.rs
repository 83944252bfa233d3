//! POSIX shell quoting, for the commands that kq runs and those that kq and kqd suggest.

/// Quotes an argument if it is empty or contains shell metacharacters.
pub fn shell_quoted(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c);
    match !text.is_empty() && text.chars().all(plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
