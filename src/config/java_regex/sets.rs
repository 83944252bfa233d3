//! The sets of characters that Java's literals, ranges and named classes match, in the syntax of the `regex` crate.

use std::sync::LazyLock;

/// The flags of `java.util.regex.Pattern`.
#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    pub ignore_case: bool,
    pub unicode_case: bool,
    pub unicode_classes: bool,
    pub dot_all: bool,
    pub multiline: bool,
    pub unix_lines: bool,
    pub comments: bool,
}

/// The POSIX classes, which are ASCII, each with the members that it has under the flag `U` or the prefix `Is`.
const POSIX: [(&str, &str); 13] = [
    ("ASCII", "[:ascii:]"),
    ("Alnum", r"\p{Alphabetic}\p{Nd}"),
    ("Alpha", r"\p{Alphabetic}"),
    ("Blank", r"\t\p{Zs}"),
    ("Cntrl", r"\p{Cc}"),
    ("Digit", r"\p{Nd}"),
    ("Graph", r"[^\p{Z}\p{Cc}\p{Cn}]"),
    ("Lower", r"\p{Lowercase}"),
    ("Print", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    ("Punct", r"\p{P}"),
    ("Space", r"\s"),
    ("Upper", r"\p{Uppercase}"),
    ("XDigit", r"\p{Nd}\p{Hex_Digit}"),
];

/// Other names whose members the engine does not know, or knows under another name.
const ALIASES: [(&str, &str); 13] = [
    ("IsHexDigit", r"\p{Nd}\p{Hex_Digit}"),
    ("IsHex_Digit", r"\p{Nd}\p{Hex_Digit}"),
    ("IsTitlecase", r"\p{Lt}"),
    ("IsWord", r"\w"),
    ("L1", r"\x00-\xff"),
    ("LD", r"\p{L}\p{Nd}"),
    ("all", r"\p{Any}"),
    ("javaAlphabetic", r"\p{Alphabetic}"),
    ("javaDigit", r"\p{Nd}"),
    ("javaLetter", r"\p{L}"),
    ("javaLetterOrDigit", r"\p{L}\p{Nd}"),
    ("javaLowerCase", r"\p{Lowercase}"),
    ("javaUpperCase", r"\p{Uppercase}"),
];

pub(super) fn escaped(c: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(c))
}

/// One character outside a class.
pub(super) fn literal(c: char, flags: Flags) -> String {
    if flags.ignore_case { format!("[{}]", range(c, c, flags)) } else { escaped(c) }
}

/// The members of a class for a range, or for one character.
pub(super) fn range(low: char, high: char, flags: Flags) -> String {
    /// Each character that has another case, with its upper case and its folded form. None is beyond plane 1.
    static CASED: LazyLock<Vec<[char; 3]>> = LazyLock::new(|| {
        let all = ('\0'..='\u{1ffff}').map(|c| [c, upper(c), fold(c)]);
        all.filter(|[c, upper, folded]| c != upper || c != folded).collect()
    });
    let mut members = format!("{}-{}", escaped(low), escaped(high));
    if flags.ignore_case && flags.unicode_case {
        let wanted = if low == high { fold(low)..=fold(low) } else { low..=high };
        let others = CASED.iter().filter(|[_, upper, folded]| wanted.contains(upper) || wanted.contains(folded));
        members.extend(others.map(|[c, ..]| escaped(*c)));
    } else if flags.ignore_case {
        let pairs = ('a'..='z').zip('A'..='Z').flat_map(|(lower, upper)| [(lower, upper), (upper, lower)]);
        members.extend(pairs.filter(|(c, _)| (low..=high).contains(c)).map(|(_, other)| other));
    }
    members
}

/// `Character.toUpperCase`, which never gives several characters.
fn upper(c: char) -> char {
    let mut upper = c.to_uppercase();
    upper.next().filter(|_| upper.next().is_none()).unwrap_or(c)
}

/// The form in which Java compares characters under the flags `i` and `u`.
fn fold(c: char) -> char {
    upper(c).to_lowercase().next().unwrap_or(c)
}

/// The members of `\d`, `\h`, `\s`, `\v` or `\w`.
pub(super) fn predefined(letter: char, flags: Flags) -> Option<&'static str> {
    Some(match (letter, flags.unicode_classes) {
        ('d', false) => "0-9",
        ('d', true) => r"\d",
        ('s', false) => "[:space:]",
        ('s', true) => r"\s",
        ('w', false) => "[:word:]",
        ('w', true) => r"\w",
        ('h', _) => r"\t\p{Zs}\x{180e}",
        ('v', _) => r"\n-\r\x{85}\x{2028}\x{2029}",
        _ => return None,
    })
}

/// The members of `\p{name}`, or `None` for a Unicode block or an unknown form of name. The engine refuses an unknown
/// category, script or property.
pub(super) fn property(name: &str, flags: Flags) -> Option<String> {
    let (bare, has_prefix) = name.strip_prefix("Is").map_or((name, false), |bare| (bare, true));
    let is_word = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
    let posix = POSIX.iter().find(|(known, _)| known.eq_ignore_ascii_case(bare));
    let alias = ALIASES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    let members = match (posix, alias, name.split_once('=')) {
        (Some((known, _)), ..) if !has_prefix && !flags.unicode_classes => {
            format!("[:{}:]", known.to_ascii_lowercase())
        }
        (Some((_, members)), ..) | (_, Some((_, members)), _) => (*members).to_owned(),
        (.., Some(("sc" | "script", script))) if is_word(script) => format!(r"\p{{sc={script}}}"),
        (.., Some(("gc" | "general_category", category))) if is_word(category) => format!(r"\p{{{category}}}"),
        _ if is_word(bare) && (has_prefix || bare.len() <= 2) => format!(r"\p{{{bare}}}"),
        _ => return None,
    };
    // Without regard to case, a class of one case has the letters of all cases.
    Some(match members.as_str() {
        "[:lower:]" | "[:upper:]" if flags.ignore_case => "[:alpha:]".to_owned(),
        r"\p{Ll}" | r"\p{Lu}" | r"\p{Lt}" if flags.ignore_case => r"\p{LC}".to_owned(),
        r"\p{Lowercase}" | r"\p{Uppercase}" if flags.ignore_case => r"\p{Cased}".to_owned(),
        _ => members,
    })
}
