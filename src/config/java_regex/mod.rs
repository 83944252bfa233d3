//! Compiles the patterns that Kafka gives to `java.util.regex`, for settings and for the options of Kafka's tools.
//!
//! The engine is the `regex` crate, whose defaults differ: in Java, classes and case folding are ASCII unless a flag
//! says otherwise. A pattern is therefore rewritten with explicit sets and without flags. What needs backtracking is
//! refused by name. `$` and `\Z` match only at the very end, while Java's also match before a final line break.

mod sets;
#[cfg(test)]
mod tests;

pub use regex::Regex;

use super::error::excerpt;
use sets::{Flags, literal, predefined, property, range};

/// Maximum nesting depth of character classes, which are parsed recursively.
const CLASS_DEPTH_MAX: usize = 50;

/// Compiles a pattern that may match anywhere, as for `Matcher.find`.
///
/// # Errors
/// Returns the reason if the pattern is malformed, too large or unsupported.
pub fn compile(pattern: &str) -> Result<Regex, String> {
    build(&translate(pattern)?)
}

/// Compiles a pattern that must match the whole text, as for `Matcher.matches`.
///
/// # Errors
/// As for [`compile`].
pub fn compile_whole(pattern: &str) -> Result<Regex, String> {
    build(&format!(r"\A(?:{})\z", translate(pattern)?))
}

fn build(source: &str) -> Result<Regex, String> {
    // The earlier lines of the error quote the translated pattern, which the user has never seen.
    Regex::new(source).map_err(|error| {
        excerpt(error.to_string().lines().next_back().unwrap_or_default().trim_start_matches("error: "))
    })
}

fn translate(pattern: &str) -> Result<String, String> {
    let pattern = expand_quotes(pattern);
    let mut parser = Parser { rest: &pattern, flags: Flags::default() };
    let mut outer_flags = Vec::new();
    let mut out = String::new();
    while let Some(c) = parser.next_token() {
        let flags = parser.flags;
        match c {
            '\\' => out.push_str(&parser.escape_outside_class()?),
            '[' => out.push_str(&parser.class(0)?),
            '(' => {
                if let Some(opening) = parser.group()? {
                    outer_flags.push(flags);
                    out.push_str(&opening);
                }
            }
            ')' => {
                parser.flags = outer_flags.pop().ok_or("unopened group")?;
                out.push(')');
            }
            '*' | '+' | '?' | '{' => out.push_str(&parser.quantifier(c)?),
            '|' => out.push('|'),
            '.' if flags.dot_all => out.push_str("(?s:.)"),
            '.' if flags.unix_lines => out.push_str(r"[^\n]"),
            '.' => out.push_str(r"[^\n\r\x{85}\x{2028}\x{2029}]"),
            '^' | '$' if flags.multiline => {
                out.push_str(&format!("(?m{}:{c})", if flags.unix_lines { "" } else { "R" }));
            }
            '^' | '$' => out.push(c),
            _ => out.push_str(&literal(c, flags)),
        }
    }
    if outer_flags.is_empty() { Ok(out) } else { Err("unclosed group".to_owned()) }
}

/// Replaces `\Q...\E` by escapes before anything else is parsed, as Java does.
fn expand_quotes(mut rest: &str) -> String {
    let mut out = String::new();
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        if let Some(after) = after.strip_prefix('Q') {
            let (quoted, after) = after.split_once(r"\E").unwrap_or((after, ""));
            out.extend(quoted.chars().map(sets::escaped));
            rest = after;
        } else {
            let (escape, after) = after.split_at(after.chars().next().map_or(0, char::len_utf8));
            out.extend(["\\", escape]);
            rest = after;
        }
    }
    out + rest
}

fn unsupported(construct: &str) -> String {
    format!("kq does not support {construct}")
}

/// What an escape sequence or a member of a class stands for.
enum Item {
    Char(char),
    /// A class in the engine's syntax, which can also be nested in another one.
    Set(String),
}

struct Parser<'a> {
    rest: &'a str,
    flags: Flags,
}

impl<'a> Parser<'a> {
    fn next_char(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    /// Skips white space and comments under the flag `x`.
    fn skip_comments(&mut self) {
        while self.flags.comments {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\u{b}', '\u{c}', '\r']);
            let Some(comment) = self.rest.strip_prefix('#') else { return };
            self.rest = comment.split_once(['\n', '\r']).map_or("", |(_, after)| after);
        }
    }

    fn next_token(&mut self) -> Option<char> {
        self.skip_comments();
        self.next_char()
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// Reads past the next `end`, and returns the text before it.
    fn until(&mut self, end: char) -> Result<&'a str, String> {
        let (text, rest) = self.rest.split_once(end).ok_or_else(|| format!("missing {end}"))?;
        self.rest = rest;
        Ok(text)
    }

    fn quantifier(&mut self, first: char) -> Result<String, String> {
        let text = if first == '{' { format!("{{{}}}", self.until('}')?) } else { first.to_string() };
        self.skip_comments();
        if self.eat("+") {
            return Err(unsupported("possessive quantifiers"));
        }
        Ok(if self.eat("?") { text + "?" } else { text })
    }

    /// Reads what follows `(`. Returns `None` for `(?flags)`, which lasts to the end of the enclosing group.
    fn group(&mut self) -> Result<Option<String>, String> {
        if !self.eat("?") {
            return Ok(Some("(".to_owned()));
        }
        if ["=", "!", "<=", "<!", ">"].iter().any(|start| self.rest.starts_with(start)) {
            return Err(unsupported("look-around and atomic groups"));
        }
        if self.eat("<") || self.eat("P<") {
            return Ok(Some(format!("(?<{}>", self.until('>')?)));
        }
        let mut is_on = true;
        loop {
            match self.next_char() {
                Some(')') => return Ok(None),
                Some(':') => return Ok(Some("(?:".to_owned())),
                Some('-') => is_on = false,
                Some('d') => self.flags.unix_lines = is_on,
                Some('i') => self.flags.ignore_case = is_on,
                Some('m') => self.flags.multiline = is_on,
                Some('s') => self.flags.dot_all = is_on,
                Some('u') => self.flags.unicode_case = is_on,
                Some('U') => {
                    self.flags.unicode_classes = is_on;
                    self.flags.unicode_case = is_on;
                }
                Some('x') => self.flags.comments = is_on,
                _ => return Err("unknown flag".to_owned()),
            }
        }
    }

    fn escape_outside_class(&mut self) -> Result<String, String> {
        let source = match self.rest.chars().next() {
            Some('A') => r"\A",
            Some('z' | 'Z') => r"\z",
            Some('b') if self.rest.starts_with("b{g}") => return Err(unsupported(r"\b{g}")),
            Some('b') if self.flags.unicode_classes => r"\b",
            Some('B') if self.flags.unicode_classes => r"\B",
            Some('b') => r"(?-u:\b)",
            Some('B') => r"(?-u:\B)",
            Some('R') => r"(?:\r\n|[\n-\r\x{85}\x{2028}\x{2029}])",
            _ => {
                return Ok(match self.escape()? {
                    Item::Char(c) => literal(c, self.flags),
                    Item::Set(set) => set,
                });
            }
        };
        self.next_char();
        Ok(source.to_owned())
    }

    /// Reads what follows a backslash.
    fn escape(&mut self) -> Result<Item, String> {
        let c = self.next_char().ok_or("incomplete escape sequence")?;
        let set = match c {
            'p' | 'P' => {
                let name =
                    if self.eat("{") { self.until('}')?.to_owned() } else { String::from_iter(self.next_char()) };
                Some(property(&name, self.flags).ok_or_else(|| unsupported(&format!(r"\p{{{}}}", excerpt(&name))))?)
            }
            _ => predefined(c.to_ascii_lowercase(), self.flags).map(str::to_owned),
        };
        if let Some(set) = set {
            return Ok(Item::Set(format!("[{}{set}]", if c.is_ascii_uppercase() { "^" } else { "" })));
        }
        let code = match c {
            'a' => Some(0x07),
            'e' => Some(0x1b),
            'f' => Some(0x0c),
            'n' => Some(0x0a),
            'r' => Some(0x0d),
            't' => Some(0x09),
            'c' => self.next_char().map(|letter| u32::from(letter) ^ 64),
            '0' => {
                let digits_max = if self.rest.starts_with(['0', '1', '2', '3']) { 3 } else { 2 };
                let digits = self.rest.chars().take(digits_max).take_while(|digit| digit.is_digit(8)).count();
                self.number(digits, 8)
            }
            'x' if self.rest.starts_with('{') => u32::from_str_radix(&self.until('}')?[1..], 16).ok(),
            'x' => self.number(2, 16),
            'u' => self.utf16(),
            '1'..='9' | 'k' => return Err(unsupported("backreferences")),
            _ if c.is_ascii_alphabetic() => return Err(unsupported(&format!("\\{c}"))),
            _ => Some(u32::from(c)),
        };
        code.and_then(char::from_u32).map(Item::Char).ok_or_else(|| format!("invalid escape sequence \\{c}"))
    }

    fn number(&mut self, digits: usize, radix: u32) -> Option<u32> {
        let (text, rest) = self.rest.split_at_checked(digits)?;
        self.rest = rest;
        u32::from_str_radix(text, radix).ok()
    }

    /// Reads what follows `\u`, including the second half of a surrogate pair.
    fn utf16(&mut self) -> Option<u32> {
        let high = self.number(4, 16)?;
        if !(0xd800..0xdc00).contains(&high) || !self.eat(r"\u") {
            return Some(high);
        }
        let low = self.number(4, 16).filter(|low| (0xdc00..0xe000).contains(low))?;
        Some(0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00))
    }

    /// Reads what follows `[`. Unions, `&&` and `^` have the same precedence in both syntaxes.
    fn class(&mut self, depth: usize) -> Result<String, String> {
        const UNCLOSED: &str = "unclosed character class";
        if depth == CLASS_DEPTH_MAX {
            return Err("character classes are nested too deeply".to_owned());
        }
        let negation = if self.eat("^") { "^" } else { "" };
        let mut items = String::new();
        loop {
            let item = match self.next_token().ok_or(UNCLOSED)? {
                ']' if items.ends_with("&&") => return Err("&& needs two operands".to_owned()),
                ']' if !items.is_empty() => return Ok(format!("[{negation}{items}]")),
                '&' if self.rest.starts_with('&') && items.is_empty() => return Err("&& needs two operands".to_owned()),
                '&' if self.rest.starts_with('&') => {
                    self.next_char();
                    Item::Set("&&".to_owned())
                }
                '[' => Item::Set(self.class(depth + 1)?),
                '\\' => self.escape()?,
                c => Item::Char(c),
            };
            match item {
                Item::Set(set) => items.push_str(&set),
                Item::Char(low) => items.push_str(&range(low, self.range_end(low)?, self.flags)),
            }
        }
    }

    /// Reads the end of a range that starts at `low`. It is `low` itself if no range follows.
    fn range_end(&mut self, low: char) -> Result<char, String> {
        self.skip_comments();
        if self.rest.starts_with("-]") || self.rest.starts_with("-[") || !self.eat("-") {
            return Ok(low);
        }
        let high = match self.next_token() {
            Some('\\') => Some(self.escape()?),
            other => other.map(Item::Char),
        };
        match high {
            Some(Item::Char(high)) if high >= low => Ok(high),
            _ => Err("invalid character range".to_owned()),
        }
    }
}
