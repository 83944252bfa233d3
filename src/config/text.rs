//! Decodes text files as editors save them, with byte order marks, any line endings and legacy encodings.

use super::error::ConfigError;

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

/// The byte order of UTF-16 text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Utf16 {
    /// Least significant byte first, as Windows writes it.
    Little,
    /// Most significant byte first.
    Big,
}

impl Utf16 {
    /// Appends the complete characters of `bytes` to `out` as UTF-8. Returns the number of bytes used, or `None` for an
    /// unpaired surrogate.
    pub fn decode(self, bytes: &[u8], out: &mut Vec<u8>) -> Option<usize> {
        let unit = |pair: &[u8; 2]| match self {
            Utf16::Little => u16::from_be_bytes([pair[1], pair[0]]),
            Utf16::Big => u16::from_be_bytes(*pair),
        };
        let mut pairs = bytes.as_chunks::<2>().0;
        if let Some((last, before)) = pairs.split_last()
            && (0xd800..0xdc00).contains(&unit(last))
        {
            pairs = before;
        }
        for c in char::decode_utf16(pairs.iter().map(unit)) {
            out.extend_from_slice(c.ok()?.encode_utf8(&mut [0; 4]).as_bytes());
        }
        Some(2 * pairs.len())
    }
}

/// Strips a byte order mark, and returns the byte order if the mark indicates UTF-16.
pub fn strip_bom(bytes: &[u8]) -> (Option<Utf16>, &[u8]) {
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => (None, rest),
        [0xff, 0xfe, rest @ ..] => (Some(Utf16::Little), rest),
        [0xfe, 0xff, rest @ ..] => (Some(Utf16::Big), rest),
        _ => (None, bytes),
    }
}

/// Decodes a file, removing any byte order mark and normalizing line endings to `\n`.
///
/// # Errors
/// Reports the first line that is not valid text.
pub fn decode(bytes: &[u8], legacy: Legacy) -> Result<String, ConfigError> {
    let not_text = |what: &str| ConfigError::new(what).hint("save the file as UTF-8");
    let (utf16, mut rest) = strip_bom(bytes);
    let mut converted = Vec::new();
    if let Some(order) = utf16 {
        if order.decode(rest, &mut converted) != Some(rest.len()) {
            return Err(not_text("the file is not valid UTF-16"));
        }
        rest = &converted;
    }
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
    fn marks_and_line_ends() {
        let big: Vec<u8> = "\u{feff}a=😀\r\nb\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        let little: Vec<u8> = big.chunks(2).flat_map(|pair| [pair[1], pair[0]]).collect();
        for bytes in ["a=😀\nb\n".as_bytes(), "\u{feff}a=😀\r\nb\r\n".as_bytes(), "a=😀\rb\r".as_bytes(), &big, &little]
        {
            assert_eq!(decode(bytes, Legacy::Refuse).as_deref(), Ok("a=😀\nb\n"));
        }
        assert!(decode(&little[2..], Legacy::Latin1).is_err(), "UTF-16 without a mark");
        assert!(decode(&little[..9], Legacy::Latin1).is_err(), "half a character");
    }

    #[test]
    fn legacy_encodings() {
        let gbk_comment = b"a = 1 # \xc4\xac\xc8\xcf\nb = 2";
        assert_eq!(decode(gbk_comment, Legacy::InComments).map(|text| text.ends_with("\nb = 2")), Ok(true));
        assert_eq!(decode(gbk_comment, Legacy::Refuse).unwrap_err().line, Some(1));
        assert_eq!(decode(b"\nrack=caf\xe9", Legacy::Latin1).as_deref(), Ok("\nrack=café"));
        assert_eq!(decode(b"\nrack=caf\xe9", Legacy::InComments).unwrap_err().line, Some(2));
    }
}
