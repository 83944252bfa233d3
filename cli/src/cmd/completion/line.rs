//! Splits an unfinished command line into words without evaluating it, and quotes completions for bash.

/// A command line up to the cursor, without its quotes and escapes.
#[derive(Debug, Default)]
pub(crate) struct Line {
    /// The words before the one at the cursor.
    pub words: Vec<String>,
    /// The word at the cursor.
    pub current: String,
    open_quote: Option<char>,
}

impl Line {
    pub(crate) fn split(text: &str) -> Line {
        let mut line = Line::default();
        let mut is_in_word = false;
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            match (line.open_quote, character) {
                (None, ' ' | '\t' | '\n') => {
                    if std::mem::take(&mut is_in_word) {
                        line.words.push(std::mem::take(&mut line.current));
                    }
                    continue;
                }
                (None, '\'' | '"') => line.open_quote = Some(character),
                (Some(quote), _) if quote == character => line.open_quote = None,
                (None | Some('"'), '\\') => match characters.next() {
                    Some('\n') | None => continue,
                    Some(escaped) => line.current.push(escaped),
                },
                _ => line.current.push(character),
            }
            is_in_word = true;
        }
        line
    }

    /// The text that extends the current word to `word` in bash, which inserts completions unquoted. `None` if the open
    /// quote cannot hold it.
    pub(crate) fn bash_suffix(&self, word: &str) -> Option<String> {
        let suffix = word.strip_prefix(self.current.as_str())?;
        let special = match self.open_quote {
            Some('\'') => "'",
            Some(_) => "\"$`\\!",
            None => return Some(escape(suffix)),
        };
        (!suffix.contains(|character: char| special.contains(character))).then(|| suffix.to_owned())
    }
}

fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if !character.is_alphanumeric() && !"._-/".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_escapes_are_removed() {
        let line = Line::split("kq  -b 'h:1' \\\n \"\" a\\ b \"c d");
        assert_eq!(line.words, ["kq", "-b", "h:1", "", "a b"]);
        assert_eq!(line.current, "c d");
    }

    #[test]
    fn names_stay_text_in_bash() {
        for (typed, name, expected) in [
            ("kq ", "a $(b);*", Some(r"a\ \$\(b\)\;\*")),
            ("kq app:", "app:one", Some("one")),
            ("kq '", "a $b", Some("a $b")),
            ("kq '", "it's", None),
            ("kq \"", "a $b", None),
        ] {
            assert_eq!(Line::split(typed).bash_suffix(name).as_deref(), expected, "{typed}");
        }
    }
}
