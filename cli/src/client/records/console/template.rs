//! `-f` templates such as `%k\t%v\n`, for both parsing and printing records.

use super::escape::unescape;

/// A record field referenced by a template.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Field {
    /// `%k`
    Key,
    /// `%v` (and kcat's `%s`)
    Value,
    /// `%K`: the key length in bytes, or -1 for a null key.
    KeyLength,
    /// `%V` (and kcat's `%S`)
    ValueLength,
    /// `%h`: comma-separated `name=value` pairs.
    Headers,
    /// `%t`
    Topic,
    /// `%p`
    Partition,
    /// `%o`
    Offset,
    /// `%T`: milliseconds since the Unix epoch.
    Timestamp,
}

/// A part of a template.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Piece {
    /// Literal bytes.
    Bytes(Vec<u8>),
    Field(Field),
}

/// A parsed template.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Template {
    pub pieces: Vec<Piece>,
}

impl std::str::FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut template = Template::default();
        let mut rest = text;
        while let Some(at) = rest.find('%') {
            template.push_bytes(&unescape(&rest[..at]));
            let mut chars = rest[at + 1..].chars();
            let field = match chars.next() {
                Some('k') => Field::Key,
                Some('v' | 's') => Field::Value,
                Some('K') => Field::KeyLength,
                Some('V' | 'S') => Field::ValueLength,
                Some('h') => Field::Headers,
                Some('t') => Field::Topic,
                Some('p') => Field::Partition,
                Some('o') => Field::Offset,
                Some('T') => Field::Timestamp,
                Some('%') => {
                    template.push_bytes(b"%");
                    rest = chars.as_str();
                    continue;
                }
                other => {
                    let other = other.map(String::from).unwrap_or_default();
                    return Err(format!("unknown field %{other}; expected one of %k %v %p %o %t %h %T %K %V or %%"));
                }
            };
            template.pieces.push(Piece::Field(field));
            rest = chars.as_str();
        }
        template.push_bytes(&unescape(rest));
        Ok(template)
    }
}

impl Template {
    /// A warning about the first modifier of rpk's, such as `%v{hex}`, which is plain text here.
    pub fn warning(&self) -> Option<String> {
        self.pieces.windows(2).find_map(|pair| {
            let [Piece::Field(_), Piece::Bytes(after)] = pair else { return None };
            let text = String::from_utf8_lossy(after);
            let (modifier, _) = text.strip_prefix('{')?.split_once('}')?;
            modifier.starts_with(|first: char| first.is_ascii_alphanumeric()).then(|| {
                format!("{{{modifier}}} in the template is taken as plain text, because fields have no modifiers")
            })
        })
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        match self.pieces.last_mut() {
            _ if bytes.is_empty() => {}
            Some(Piece::Bytes(last)) => last.extend_from_slice(bytes),
            _ => self.pieces.push(Piece::Bytes(bytes.to_vec())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_and_bytes() {
        let template: Template = r"%k\t%v 100%%\n".parse().unwrap();
        let expected = [
            Piece::Field(Field::Key),
            Piece::Bytes(b"\t".to_vec()),
            Piece::Field(Field::Value),
            Piece::Bytes(b" 100%\n".to_vec()),
        ];
        assert_eq!(template.pieces, expected);
        assert!("%z".parse::<Template>().is_err());
        assert!("%".parse::<Template>().is_err());
    }
}
