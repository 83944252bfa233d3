//! Decodes text files as editors save them, with byte order marks, any line endings and legacy encodings.

use super::error::ConfigError;
use encoding_rs::UTF_8;

/// What to do with a line that is not UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Legacy {
    /// Read it as ISO 8859-1, as Java reads a `.properties` file.
    Latin1,
    /// Drop the rest of the line if a `#` precedes the first invalid byte. Otherwise reject it.
    InComments,
    /// Reject it.
    Refuse,
}

/// Decodes a file, removing any byte order mark and normalizing line endings to `\n`.
///
/// # Errors
/// Reports the first line that is not valid text.
pub fn decode(bytes: &[u8], legacy: Legacy) -> Result<String, ConfigError> {
    let not_text = |problem: &str| ConfigError::new(problem).hint("save the file as UTF-8");
    let (decoded, encoding, is_malformed) = UTF_8.decode(bytes);
    let mut rest = match is_malformed {
        false => decoded.as_bytes(),
        // `legacy` applies to the original bytes, which the decoder has replaced with U+FFFD.
        true if encoding == UTF_8 => bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes),
        true => return Err(not_text("the file is not valid UTF-16")),
    };

    let mut text = String::with_capacity(rest.len());
    let mut number = 0;
    while !rest.is_empty() {
        number += 1;
        let end = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r')).unwrap_or(rest.len());
        let (line, after) = rest.split_at(end);
        if line.contains(&0) {
            return Err(not_text("this is not a text file: it contains a NUL byte").at(number));
        }
        let valid = line.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        match legacy {
            _ if valid.len() == line.len() => text.push_str(valid),
            Legacy::Latin1 => text.extend(line.iter().copied().map(char::from)),
            Legacy::InComments if valid.contains('#') => text.push_str(valid),
            Legacy::InComments | Legacy::Refuse => return Err(not_text("the line is not valid UTF-8").at(number)),
        }
        if !after.is_empty() {
            text.push('\n');
        }
        rest = after.strip_prefix(b"\r\n").or(after.get(1..)).unwrap_or_default();
    }
    Ok(text)
}

/// Decodes a file that holds one password, key or token. Byte order marks, the line ending and blank lines are not part
/// of it, but spaces on its line are. The result is empty if the file is blank.
///
/// # Errors
/// Fails unless the file is one line of visible text. The message starts with "it" and never quotes the text.
pub fn decode_secret(bytes: &[u8]) -> Result<String, ConfigError> {
    let text = decode(bytes, Legacy::Refuse).map_err(|_| {
        ConfigError::new("it is not UTF-8 text").hint("save it as UTF-8; write a binary key in hexadecimal or base64")
    })?;
    let mut lines = text.trim_start_matches('\u{feff}').lines().filter(|line| !line.trim_ascii().is_empty());
    let line = lines.next().unwrap_or_default();
    if lines.next().is_some() {
        return Err(ConfigError::new("it has several lines"));
    }
    match find_invisible(line) {
        Some(name) => Err(ConfigError::new(format!("it contains {name}")).hint("remove it, or type the text again")),
        None if line.contains(char::is_control) => Err(ConfigError::new("it contains a control character")),
        None => Ok(line.to_owned()),
    }
}

/// The [`invisible_name`] of a character in `text`, if it has one.
pub(super) fn find_invisible(text: &str) -> Option<String> {
    // Emoji and Persian words contain joiners, so those count only at either end.
    let is_joiner = |c: &char| matches!(c, '\u{200c}' | '\u{200d}');
    let ends = text.chars().next().into_iter().chain(text.chars().next_back());
    text.chars().filter(|c| !is_joiner(c)).chain(ends).find_map(invisible_name)
}

/// Names a character that looks like an ordinary space or like nothing, such as `a no-break space (U+00A0)`. Text that
/// is copied from web pages and documents has them.
pub(crate) fn invisible_name(c: char) -> Option<String> {
    let name = match c {
        '\u{feff}' => "a byte order mark",
        '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
        '\u{ad}' => "a soft hyphen",
        '\u{200b}'..='\u{200d}' | '\u{2060}' => "a zero-width character",
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => "a direction mark",
        _ if c.is_whitespace() && !c.is_ascii() => "a typographic space",
        _ => return None,
    };
    Some(format!("{name} (U+{:04X})", u32::from(c)))
}

/// Like [`invisible_name`], and also names the quotes that word processors substitute for `"` and `'`.
pub fn typographic_name(c: char) -> Option<String> {
    match is_typographic_quote(c) {
        true => Some(format!("a typographic quote (U+{:04X})", u32::from(c))),
        false => invisible_name(c),
    }
}

pub(super) fn is_typographic_quote(c: char) -> bool {
    // Windows-1252 has them at 0x91 to 0x94, which are control characters when a file is read as ISO 8859-1.
    matches!(c, '\u{91}'..='\u{94}' | '\u{2018}'..='\u{201f}' | '«' | '»' | '′' | '″' | '＂' | '＇')
}

/// Says why a configured name or secret that was rejected may not be the intended one, as in "is in quotes".
pub fn suspicious_value(value: &str) -> Option<String> {
    if value.starts_with(['"', '\'']) && value.ends_with(['"', '\'']) {
        return Some("is in quotes, which are part of it".to_owned());
    }
    find_invisible(value).map(|name| format!("contains {name}"))
}

/// Finds line numbers without rescanning the text for each.
#[derive(Clone, Debug)]
pub struct LineIndex(Vec<usize>);

impl LineIndex {
    /// Indexes the line ends of `text`.
    pub fn new(text: &str) -> LineIndex {
        LineIndex(text.match_indices('\n').map(|(at, _)| at).collect())
    }

    /// The line of the byte at `position`, counted from 1.
    pub fn line_of(&self, position: usize) -> usize {
        1 + self.0.partition_point(|end| *end < position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_and_line_endings() {
        let big: Vec<u8> = "\u{feff}a=😀\r\nb\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        let little: Vec<u8> = big.chunks(2).flat_map(|pair| [pair[1], pair[0]]).collect();
        for bytes in ["a=😀\nb\n".as_bytes(), "\u{feff}a=😀\r\nb\r\n".as_bytes(), "a=😀\rb\r".as_bytes(), &big, &little]
        {
            assert_eq!(decode(bytes, Legacy::Refuse).as_deref(), Ok("a=😀\nb\n"));
        }
        assert!(decode(&little[2..], Legacy::Latin1).is_err(), "UTF-16 without a mark");
        assert!(decode(&little[..9], Legacy::Latin1).is_err(), "half a character");
        assert!(decode(b"\xff\xfe\x00\xd8a\x00", Legacy::Latin1).is_err(), "an unpaired surrogate");
    }

    #[test]
    fn a_secret_is_the_same_however_it_was_saved() {
        let utf16: Vec<u8> = "\u{feff}pä ss\r\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(decode_secret(&utf16).as_deref(), Ok("pä ss"));
        for text in ["pä ss", "pä ss\r", "\u{feff}pä ss\r\n", "\u{feff}\u{feff}pä ss", "\npä ss\n \t\n\n"] {
            assert_eq!(decode_secret(text.as_bytes()).as_deref(), Ok("pä ss"), "{text:?}");
        }
        for text in ["", " a ", "“a”", "👨\u{200d}🔬"] {
            assert_eq!(decode_secret(text.as_bytes()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn a_secret_that_differs_from_its_appearance_is_refused() {
        let cases: [(&[u8], &str); 8] = [
            (b"a\nb", "it has several lines"),
            (b"a#\xe9", "it is not UTF-8 text"),
            (b"a\0b\0", "it is not UTF-8 text"),
            (b"a\x1b", "it contains a control character"),
            ("a\u{a0}b".as_bytes(), "it contains a no-break space (U+00A0)"),
            ("a\u{3000}".as_bytes(), "it contains a typographic space (U+3000)"),
            ("a\u{feff}b".as_bytes(), "it contains a byte order mark (U+FEFF)"),
            ("a\u{200d}".as_bytes(), "it contains a zero-width character (U+200D)"),
        ];
        for (bytes, message) in cases {
            assert_eq!(decode_secret(bytes).unwrap_err().message, message);
        }
    }

    #[test]
    fn quotes_and_invisible_characters_are_suspicious() {
        assert_eq!(suspicious_value("\"a\"").as_deref(), Some("is in quotes, which are part of it"));
        assert_eq!(suspicious_value("a\u{200b}b").as_deref(), Some("contains a zero-width character (U+200B)"));
        assert_eq!(suspicious_value("it’s"), None);
    }

    #[test]
    fn legacy_encodings() {
        let gbk_comment = b"a = 1 # \xc4\xac\xc8\xcf\nb = 2";
        assert_eq!(decode(gbk_comment, Legacy::InComments).map(|text| text.ends_with("\nb = 2")), Ok(true));
        assert_eq!(decode(gbk_comment, Legacy::Refuse).unwrap_err().line, Some(1));
        assert_eq!(decode(b"\nrack=caf\xe9", Legacy::Latin1).as_deref(), Ok("\nrack=café"));
        assert_eq!(decode(b"\xef\xbb\xbf\xc3\xa9\n\xe9\x80", Legacy::Latin1).as_deref(), Ok("é\né\u{80}"));
        assert_eq!(decode(b"\nrack=caf\xe9", Legacy::InComments).unwrap_err().line, Some(2));
    }
}
