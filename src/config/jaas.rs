//! Parses JAAS configurations: the value of `sasl.jaas.config`, and JAAS files with named sections.
//!
//! Any token may be part of a password, so errors give the line and never quote the text.

use super::error::{ConfigError, excerpt};
use super::key::declared;
use super::parse::Entry;
use super::provider::Environment;
use super::security::Secret;
use super::text::{Legacy, decode, find_invisible, is_typographic_quote, typographic_name};
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::path::Path;
use std::str::Chars;

/// The setting, and the Java system property, that names the JAAS file.
pub const FILE: &str = declared!(Broker, "java.security.auth.login.config");
/// The setting that holds the text of a JAAS file.
pub const SECTIONS: &str = declared!(Broker, "sasl.jaas.sections");
/// The setting, and the Java system property, that names `krb5.conf`.
pub const KRB5_CONF: &str = declared!(Broker, "java.security.krb5.conf");
/// The environment variable in which Kafka's scripts take Java system properties.
pub const JAVA_OPTIONS: &str = "KAFKA_OPTS";

const CONTROL_FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// One `<class> <control flag> <option>=<value> ...;` entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginModule {
    /// The Java class name.
    pub class: String,
    /// The options. Of several with one name, the last counts.
    pub options: BTreeMap<String, Secret>,
}

/// The login modules of a JAAS file, by section name.
pub type Sections = BTreeMap<String, Vec<LoginModule>>;

/// Parses the value of `sasl.jaas.config`.
///
/// # Errors
/// Fails on a syntax error, or unless there is exactly one login module.
pub fn parse_entry(text: &str) -> Result<LoginModule, ConfigError> {
    let mut parser = Parser { chars: text.chars().peekable(), line: 1, is_file: false };
    if text.starts_with('"') && text.ends_with(";\"") {
        return Err(parser.error("the whole value is in quotes"));
    }
    let first = parser.token()?;
    let module = parser.login_module(first)?;
    match parser.token()? {
        Token::End => Ok(module),
        _ => Err(parser.error("expected nothing after the semicolon that ends the login module")),
    }
}

/// Parses a JAAS file: `<section> { <login module> ... };`, any number of times.
///
/// # Errors
/// Fails on a syntax error, a repeated section, or a reference to a Java system property.
pub fn parse_file(text: &str) -> Result<Sections, ConfigError> {
    let mut parser = Parser { chars: text.chars().peekable(), line: 1, is_file: true };
    let mut sections = Sections::new();
    loop {
        let name = match parser.token()? {
            Token::End => return Ok(sections),
            Token::Symbol(';') => continue,
            Token::Text(name) => name,
            Token::Symbol(_) => return Err(parser.error("expected the name of a section")),
        };
        if sections.contains_key(&name) {
            return Err(parser.error("an earlier section has the same name"));
        }
        if !matches!(parser.token()?, Token::Symbol('{')) {
            return Err(parser.error("expected { after the name of a section"));
        }
        let mut modules = Vec::new();
        loop {
            match parser.token()? {
                Token::Symbol('}') => break,
                Token::End => return Err(parser.error("expected } at the end of the section")),
                first => modules.push(parser.login_module(first)?),
            }
        }
        sections.insert(name, modules);
    }
}

/// Reads the file that [`FILE`] names, if it is set, and adds its text to the entries as [`SECTIONS`]. A relative path
/// starts at `working_dir`.
///
/// # Errors
/// Fails if the file cannot be read or parsed, or if [`SECTIONS`] is set as well.
pub fn load_file(
    entries: &mut Vec<Entry>,
    environment: &impl Environment,
    working_dir: &Path,
) -> Result<(), ConfigError> {
    let configured =
        |name: &str| entries.iter().rfind(|entry| entry.key == name).filter(|e| !e.value.trim().is_empty());
    let Some(entry) = configured(FILE) else { return Ok(()) };
    let line = entry.line;
    // Java also takes `-Dname==path` and a URL.
    let path = entry.value.trim().trim_start_matches('=');
    let path = path.strip_prefix("file:").unwrap_or(path);
    let failed = |why: String| {
        let message = format!("cannot use the JAAS file {}: {why}", excerpt(path));
        ConfigError { name: Some(FILE.to_owned()), ..ConfigError::new(message) }.at(line)
    };
    if configured(SECTIONS).is_some() {
        return Err(failed(format!("{SECTIONS} is set as well")).hint("remove one of the two"));
    }
    let bytes = environment.file(&working_dir.join(path)).map_err(failed)?;
    let text = decode(&bytes, Legacy::Latin1).and_then(|text| parse_file(&text).map(|_| text));
    let value = text.map_err(|error| failed(error.to_string()))?;
    // A blank value would mean that the file has not been read.
    let value = if value.trim().is_empty() { "// no sections".to_owned() } else { value };
    entries.retain(|entry| entry.key != SECTIONS);
    entries.push(Entry { line, key: SECTIONS.to_owned(), value });
    Ok(())
}

/// The value of `-D<name>=<value>` in Java options, which Kafka's scripts split at white space. The last one counts.
pub fn java_property<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    options.split_whitespace().rev().find_map(|word| word.strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('='))
}

enum Token {
    /// A word, or the content of a quoted string.
    Text(String),
    Symbol(char),
    End,
}

struct Parser<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
    is_file: bool,
}

impl Parser<'_> {
    fn error(&self, message: &str) -> ConfigError {
        ConfigError { line: self.is_file.then_some(self.line), ..ConfigError::new(message) }
    }

    fn login_module(&mut self, first: Token) -> Result<LoginModule, ConfigError> {
        let Token::Text(class) = first else { return Err(self.error("expected the class of a login module")) };
        let is_flag = |word: &str| CONTROL_FLAGS.iter().any(|flag| flag.eq_ignore_ascii_case(word));
        if !matches!(self.token()?, Token::Text(word) if is_flag(&word)) {
            return Err(self.error("expected required, requisite, sufficient or optional after the login module"));
        }
        let mut options = BTreeMap::new();
        loop {
            let name = match self.token()? {
                Token::Symbol(';') => return Ok(LoginModule { class, options }),
                Token::Text(name) => name,
                _ => return Err(self.error("expected a semicolon after the last option")),
            };
            let (Token::Symbol('='), Token::Text(value)) = (self.token()?, self.token()?) else {
                return Err(self.error("expected an option in the form name=\"value\""));
            };
            // Java would substitute a system property, so the literal text is not the intended password.
            if self.is_file && value.split_once("${").is_some_and(|(_, rest)| rest.contains('}')) {
                return Err(self.error("kq does not substitute ${...} in a JAAS file"));
            }
            options.insert(name, Secret::new(value));
        }
    }

    fn next_char(&mut self) -> Option<char> {
        let next = self.chars.next();
        self.line += usize::from(next == Some('\n'));
        next
    }

    /// Reads a token as Java's `StreamTokenizer` does for Kafka, but allows more characters in unquoted words.
    fn token(&mut self) -> Result<Token, ConfigError> {
        let is_file = self.is_file;
        let is_symbol = |c: char| matches!(c, ';' | '=') || (is_file && matches!(c, '{' | '}'));
        loop {
            match self.next_char() {
                None => return Ok(Token::End),
                Some(c) if c <= ' ' => {}
                Some('/') => self.skip_comment(),
                Some(quote @ ('"' | '\'')) => return self.quoted(quote).map(Token::Text),
                Some(c) if is_symbol(c) => return Ok(Token::Symbol(c)),
                Some(first) => {
                    let is_word = |c: &char| *c > ' ' && !is_symbol(*c) && !matches!(*c, '/' | '"' | '\'');
                    let mut word = String::from(first);
                    word.extend(std::iter::from_fn(|| self.chars.next_if(is_word)));
                    // Java takes these as letters, so they would join two options or become part of a password.
                    return match word.chars().find_map(typographic_name) {
                        Some(name) => Err(self.error(&format!("found {name}; use plain spaces and quotes"))),
                        None => Ok(Token::Text(word)),
                    };
                }
            }
        }
    }

    /// Skips a comment whose first slash has been read. As in Java, a single slash also starts a line comment.
    fn skip_comment(&mut self) {
        let is_block = self.chars.next_if_eq(&'*').is_some();
        while let Some(c) = self.next_char() {
            let is_end = if is_block { c == '*' && self.chars.next_if_eq(&'/').is_some() } else { c == '\n' };
            if is_end {
                return;
            }
        }
    }

    fn quoted(&mut self, quote: char) -> Result<String, ConfigError> {
        let mut text = String::new();
        let mut unescaped = String::new();
        let is_closed = loop {
            match self.chars.next() {
                None | Some('\n' | '\r') => break false,
                Some('\\') => text.extend(self.escape()),
                Some(c) if c == quote => break true,
                Some(c) => {
                    text.push(c);
                    unescaped.push(c);
                }
            }
        };
        if !is_closed {
            return Err(self.error("a quoted value has no closing quote"));
        }
        // After a typographic closing quote, the value runs on into the next option.
        let suspects = unescaped.strip_suffix('=').unwrap_or_default();
        let wrong_quote = suspects.chars().find(|c| is_typographic_quote(*c)).and_then(typographic_name);
        match wrong_quote.or_else(|| find_invisible(&unescaped)) {
            Some(name) => {
                Err(self.error(&format!("a quoted value contains {name}; replace it, or escape it with a backslash")))
            }
            None => Ok(text),
        }
    }

    /// Reads the rest of an escape sequence: a letter as in C, up to three octal digits, or any other character.
    fn escape(&mut self) -> Option<char> {
        Some(match self.next_char()? {
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            first @ '0'..='7' => {
                let more = if first <= '3' { 2 } else { 1 };
                let rest = std::iter::from_fn(|| self.chars.next_if(|c| c.is_digit(8))).take(more);
                let digits = std::iter::once(first).chain(rest).filter_map(|digit| digit.to_digit(8));
                char::from_u32(digits.fold(0, |code, digit| code * 8 + digit))?
            }
            other => other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn options(module: &LoginModule) -> Vec<(&str, &str)> {
        module.options.iter().map(|(name, value)| (name.as_str(), value.expose())).collect()
    }

    #[test]
    fn entries_follow_javas_tokenizer() {
        let text = r#"a.B Required /* x=1; */ a = "p\"w;\\\101\t" b='it"s' user_c-d@e=1{x} // z=2
                      "f g"="" ;"#;
        let module = parse_entry(text).unwrap();
        assert_eq!(module.class, "a.B");
        assert_eq!(options(&module), [("a", "p\"w;\\A\t"), ("b", "it\"s"), ("f g", ""), ("user_c-d@e", "1{x}")]);
    }

    #[test]
    fn files_have_sections() {
        let text = "// c\nKafkaServer{\n a.B required\n u=\"1\";\n c.D optional;};\nx.KafkaServer { };";
        let sections = parse_file(text).unwrap();
        assert_eq!(options(&sections["KafkaServer"][0]), [("u", "1")]);
        assert_eq!((sections["KafkaServer"].len(), sections["x.KafkaServer"].len()), (2, 0));
    }

    #[test]
    fn errors_give_the_line_and_quote_nothing() {
        for (text, why) in [
            ("", "class of a login module"),
            ("a.B hunter2", "expected required"),
            ("a.B required password=\"hunter2\"", "semicolon after"),
            ("a.B required password=\"hunter2;", "closing quote"),
            ("a.B required password=my hunter2;", "name=\"value\""),
            ("a.B required password=my;hunter2;", "expected nothing after"),
        ] {
            let error = parse_entry(text).unwrap_err().to_string();
            assert!(error.contains(why) && !error.contains("hunter2"), "{text}: {error}");
        }
        for (text, why) in [
            ("A {\n a.B required p=\"hunter2\"\n};", "line 3: expected a semicolon"),
            ("A {};\nA {};", "line 2: an earlier section"),
            ("A { a.B required;", "expected }"),
            ("hunter2 x", "expected {"),
            ("A { a.B required p=\"${hunter2}\"; };", "does not substitute"),
        ] {
            let error = parse_file(text).unwrap_err().to_string();
            assert!(error.contains(why) && !error.contains("hunter2"), "{text}: {error}");
        }
    }

    #[test]
    fn typographic_spaces_and_quotes_are_named() {
        for (options, why) in [
            ("u=\"a\"\u{a0}user_b=\"hunter2\"", "found a no-break space (U+00A0)"),
            ("\u{3000} user_b=\"hunter2\"", "found a typographic space (U+3000)"),
            ("\u{feff}user_b=\"hunter2\"", "found a byte order mark"),
            ("p=“hunter2”", "found a typographic quote (U+201C)"),
            ("p=\u{93}hunter2\u{94}", "found a typographic quote"),
            ("p=\"hunter2”", "has no closing quote"),
            ("p=\"hunter2” u=\"a\"", "contains a typographic quote (U+201D)"),
            ("p=\"hunter2\u{200b}\"", "contains a zero-width character"),
            ("p=\"my\u{a0}hunter2\"", "contains a no-break space"),
        ] {
            let error = parse_file(&format!("A {{\n a.B required {options};\n}};")).unwrap_err().to_string();
            assert!(error.starts_with("line 2: ") && error.contains(why) && !error.contains("hunter2"), "{error}");
        }
        let module = parse_entry("a.B required /* “x”\u{a0} */ a=\"it’s\" b=\"x\\\u{a0}y\" c=é;").unwrap();
        assert_eq!(options(&module), [("a", "it’s"), ("b", "x\u{a0}y"), ("c", "é")]);
        assert_eq!(parse_entry("\"a.B required;\"").unwrap_err().message, "the whole value is in quotes");
    }

    #[test]
    fn an_empty_file_counts_as_read() {
        struct Empty;

        impl Environment for Empty {
            fn variable(&self, _: &str) -> Option<String> {
                None
            }

            fn file(&self, _: &Path) -> Result<Vec<u8>, String> {
                Ok(Vec::new())
            }
        }

        let text = format!("listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=PLAIN\n{FILE}=/j");
        let mut entries = crate::parse_properties(&text).unwrap();
        load_file(&mut entries, &Empty, Path::new("")).unwrap();
        let error = crate::BrokerSettings::load(&entries).unwrap_err();
        assert!(error.message.contains("has no PlainLoginModule with users"), "{error}");
    }

    #[test]
    fn the_last_java_property_counts() {
        assert_eq!(java_property("-Da.b=1 -Xmx1g\n-Da.b=2 -Da.b.c=3", "a.b"), Some("2"));
        assert_eq!(java_property("-Da.bc=1", "a.b"), None);
    }

    proptest! {
        #[test]
        fn a_quoted_value_is_read_back_and_no_prefix_panics(value in "[ -~]{0,20}", cut in 0..60usize) {
            let text = format!("a.B required p=\"{}\";", value.replace('\\', "\\\\").replace('"', "\\\""));
            let module = parse_entry(&text).unwrap();
            prop_assert_eq!(module.options["p"].expose(), value.as_str());
            prop_assert_eq!(parse_entry(&text[..cut.min(text.len())]).is_ok(), cut >= text.len());
        }
    }
}
