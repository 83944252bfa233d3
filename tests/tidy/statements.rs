//! One statement does one thing, so it does not bind or assign a tuple that it builds itself.

use crate::none;
use crate::tree::{code, rust};

/// The length up to the bracket that closes the first one. The bytes may run in either direction.
fn group_len(mut bytes: impl Iterator<Item = u8>, open: u8, close: u8) -> Option<usize> {
    if bytes.next()? != open {
        return None;
    }
    let mut depth = 1;
    let inner_len = bytes.position(|byte| {
        depth += i32::from(byte == open) - i32::from(byte == close);
        depth == 0
    })?;
    Some(inner_len + 2)
}

/// Whether `code` ends with a tuple pattern, which may have a type.
fn ends_with_tuple_pattern(code: &str) -> bool {
    let Some(len) = group_len(code.bytes().rev(), b')', b'(') else { return false };
    let (before, group) = code.split_at(code.len() - len);
    if let Some(pattern) = before.strip_suffix(": ") {
        return ends_with_tuple_pattern(pattern);
    }
    let is_call = before.ends_with(|c: char| c.is_alphanumeric() || c == '_');
    group.contains(',') && !is_call
}

/// Whether `code` begins with a tuple that ends its statement, match arm or closure. The tuple of an `if let` or a
/// `let else` does not: its parts are tested together, which is one step.
fn starts_with_final_tuple(code: &str) -> bool {
    group_len(code.bytes(), b'(', b')').is_some_and(|len| code[len..].trim_start().starts_with([';', ',', ')', '}']))
}

/// The numbers of the lines on which a tuple is bound or assigned to a tuple pattern. It relies on rustfmt's spacing.
fn packed_lines(text: &str) -> Vec<usize> {
    let code = code(text).replace("'('", "").replace("')'", "");
    let mut lines = Vec::new();
    for (at, equals) in code.match_indices(" =") {
        let before = &code[..at];
        let after = code[at + equals.len()..].trim_start();
        if starts_with_final_tuple(after) && ends_with_tuple_pattern(before) {
            lines.push(before.lines().count());
        }
    }
    lines
}

#[test]
fn no_statement_packs_steps_into_a_tuple() {
    let mut wrong = Vec::new();
    for file in rust() {
        for line in packed_lines(&file.text) {
            wrong.push(format!("{}:{line}: several steps in one tuple", file.path));
        }
    }
    none(&wrong, "write one statement for each part, or call `std::mem::swap` to exchange two values");
}

#[test]
fn only_tuples_of_separate_steps_are_refused() {
    let refused = [
        "let (a, mut b) = (f(), g());",
        "let (a, b): (u8, Vec<(u8, u8)>) = (0, Vec::new());",
        "let ((a, b), c) =\n    (pair(), find('('));",
        "(self.a, *b) = (1, 2);",
        "Some(x) => (a, b) = (x, 2),",
        "edit(|m| (m.a, m.b) = (1, 2));",
        "if c { (a, b) = (1, 2) }",
    ];
    for text in refused {
        assert_eq!(packed_lines(&format!("// A comment.\n{text}")), [2], "{text}");
    }
    let accepted = [
        "let (a, b) = pair();",
        "let pair: (u8, u8) = (1, 2);",
        "let (a, b) = (x + y).overflowing_add(z);",
        "let (a, b) = if c { (1, 2) } else { (2, 1) };",
        "let (Some(a), Some(b)) = (x, y) else { return };",
        "if let (Some(a), Some(b)) = (x, y) {}",
        "match (x, y) { (a, b) => (b, a), }",
        "assert!((a, b) == (1, 2));",
        "*slot(a, b) = (1, 2);",
        "// let (a, b) = (1, 2);",
    ];
    for text in accepted {
        assert!(packed_lines(text).is_empty(), "{text}");
    }
}
