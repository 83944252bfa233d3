//! Renders rows as a table, TSV or schema, and JSON values as YAML.

use super::Section;
use super::fit::{Cells, align, fit};
use kq_cli_base::report::{is_unprintable, printable};
use serde_json::Value;
use std::fmt::Write;
use std::os::fd::AsFd;

/// Formats a value for a table cell.
fn cell(value: &Value, absent: &str) -> String {
    match value {
        Value::Null => absent.into(),
        Value::String(text) if text.is_empty() => absent.into(),
        Value::String(text) => text.clone(),
        Value::Array(items) if items.is_empty() => absent.into(),
        Value::Object(fields) if fields.is_empty() => absent.into(),
        Value::Array(items) => items.iter().map(|item| cell(item, absent)).collect::<Vec<_>>().join(","),
        Value::Object(fields) => {
            fields.iter().map(|(key, value)| format!("{key}={}", cell(value, absent))).collect::<Vec<_>>().join(",")
        }
        other => other.to_string(),
    }
}

/// Aligns columns by display width. Headings are upper case without spaces, so that awk can count fields.
pub(crate) fn table(section: &Section, wide: bool, color: bool) -> String {
    join_lines(&align(&table_columns(section, wide)), color)
}

/// Like [`table`], but within the width of `stream` if that is a terminal. A wide table keeps one line for each row.
pub(crate) fn fitted_table(section: &Section, wide: bool, color: bool, stream: impl AsFd) -> String {
    match rustix::termios::tcgetwinsize(stream) {
        Ok(size) if size.ws_col > 0 && !wide => {
            let tables = fit(&table_columns(section, wide), usize::from(size.ws_col));
            tables.iter().map(|lines| join_lines(lines, color)).collect::<Vec<_>>().join("\n")
        }
        _ => table(section, wide, color),
    }
}

fn table_columns(section: &Section, wide: bool) -> Vec<Cells> {
    let column = |index: usize| -> Cells {
        let heading = section.columns[index].0.to_uppercase().replace('_', "-");
        let cells = section.rows.iter().map(|row| one_line(&cell(&row[index], "-")));
        std::iter::once(heading).chain(cells).collect()
    };
    (0..section.columns.len()).filter(|&index| wide || !section.columns[index].2).map(column).collect()
}

fn join_lines(lines: &[String], color: bool) -> String {
    let mut text = String::new();
    for (index, line) in lines.iter().enumerate() {
        // The heading is styled after layout, because escape codes in a cell would count towards its width.
        let (bold, reset) = if color && index == 0 { ("\x1b[1m", "\x1b[0m") } else { ("", "") };
        let _ = writeln!(text, "{bold}{line}{reset}");
    }
    text
}

/// Line breaks, tabs and other control characters would break the columns.
fn one_line(text: &str) -> String {
    text.chars().map(|c| if is_unprintable(c) { ' ' } else { c }).collect()
}

/// Like [`printable`], but also escapes tabs, for text in a line whose fields a script may split.
pub(crate) fn printable_field(text: &str) -> String {
    printable(text).replace('\t', "\\t")
}

/// Like [`printable`], for text whose line breaks are its own.
pub(crate) fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// Formats multi-line text inside a message. Continuation lines are indented so that they cannot pass for separate
/// messages.
pub(crate) fn indented(text: &str) -> String {
    text.lines().map(|line| printable(line.strip_prefix("    ").unwrap_or(line))).collect::<Vec<_>>().join("\n    ")
}

/// Serialized JSON with every unprintable character in its strings escaped; `serde_json` escapes only those below 0x20.
pub(crate) fn escape_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        if is_unprintable(c) && c != '\n' { _ = write!(out, "\\u{:04x}", u32::from(c)) } else { out.push(c) }
    }
    out
}

/// Renders one tab-separated line per row, with all columns. Absent values are empty.
pub(crate) fn tsv(section: &Section) -> String {
    let mut text = String::new();
    for row in &section.rows {
        let cells: Vec<String> = row.iter().map(|value| one_line(&cell(value, ""))).collect();
        text.push_str(&cells.join("\t"));
        text.push('\n');
    }
    text
}

/// Lists each column with its description.
pub(crate) fn schema(section: &Section) -> String {
    let width = section.columns.iter().map(|column| column.0.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (name, about, _) in &section.columns {
        let _ = writeln!(text, "{name:width$}  {about}");
    }
    text
}

/// Lists the columns of each section below its name.
pub(crate) fn section_schemas(sections: &[Section]) -> String {
    let mut text = String::new();
    for section in sections {
        let _ = write!(text, "{}:\n{}", section.name, schema(section));
    }
    text
}

/// A JSON value as YAML.
pub(crate) fn yaml(value: &Value) -> String {
    let mut text = String::new();
    yaml_at(value, 0, &mut text);
    text
}

fn yaml_at(value: &Value, depth: usize, text: &mut String) {
    let indent = "  ".repeat(depth);
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (key, value) in fields {
                let _ = write!(text, "{indent}{}:", yaml_scalar(&Value::String(key.clone())));
                yaml_value(value, depth, text);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                let mut inner = String::new();
                yaml_at(item, depth + 1, &mut inner);
                let _ = writeln!(text, "{indent}- {}", inner.trim());
            }
        }
        scalar => {
            let _ = writeln!(text, "{indent}{}", yaml_scalar(scalar));
        }
    }
}

fn yaml_value(value: &Value, depth: usize, text: &mut String) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            text.push('\n');
            yaml_at(value, depth + 1, text);
        }
        Value::Array(items) if !items.is_empty() => {
            text.push('\n');
            yaml_at(value, depth + 1, text);
        }
        scalar => {
            let _ = writeln!(text, " {}", yaml_scalar(scalar));
        }
    }
}

/// Renders a plain scalar if that is safe, otherwise a JSON string, which is valid YAML.
fn yaml_scalar(value: &Value) -> String {
    let Value::String(text) = value else { return value.to_string() };
    let safe = |c: char| c.is_ascii_alphanumeric() || "._-/".contains(c);
    let starts = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    let word = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    if starts && text.chars().all(safe) && !word.contains(&text.to_lowercase().as_str()) {
        text.clone()
    } else {
        escape_json(&value.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{Column, section};
    use expect_test::expect;
    use serde_json::json;

    fn rows() -> Section {
        let columns: &[Column<(&str, i64)>] = &[
            Column::new("topic_name", "the name", |row| json!(row.0)),
            Column::wide("bytes", "the size", |row| json!(row.1)),
            Column::new("isr", "in sync", |row| if row.1 == 0 { json!([]) } else { json!([1, row.1]) }),
        ];
        section("x", columns, &[("a", 0), ("long name", 22)])
    }

    #[test]
    fn tables_align_and_headings_are_one_word() {
        expect![[r#"
            TOPIC-NAME  ISR
            a           -
            long name   1,22
        "#]]
        .assert_eq(&table(&rows(), false, false));
        expect![[r#"
            TOPIC-NAME  BYTES  ISR
            a           0      -
            long name   22     1,22
        "#]]
        .assert_eq(&table(&rows(), true, false));
    }

    #[test]
    fn wide_characters_align_by_display_width() {
        let columns: &[Column<(&str, i64)>] =
            &[Column::new("group", "the name", |row| json!(row.0)), Column::new("lag", "records", |row| json!(row.1))];
        let groups = section("x", columns, &[("订单处理", 1), ("orders", 22)]);
        assert_eq!(table(&groups, false, false), "GROUP     LAG\n订单处理  1\norders    22\n");
        assert_eq!(table(&groups, false, true), "\x1b[1mGROUP     LAG\x1b[0m\n订单处理  1\norders    22\n");
    }

    #[test]
    fn tsv_has_every_column_and_no_heading() {
        assert_eq!(tsv(&rows()), "a\t0\t\nlong name\t22\t1,22\n");
    }

    #[test]
    fn yaml_reads_back_as_the_same_values() {
        let value = json!({"kq": 1, "data": [{"name": "a b", "n": null, "on": "on", "list": [1, "2"]}, {"name": "x"}], "e": []});
        expect![[r#"
            kq: 1
            data:
              - name: "a b"
                "n": null
                "on": "on"
                list:
                  - 1
                  - "2"
              - name: x
            e: []
        "#]]
        .assert_eq(&yaml(&value));
    }

    #[test]
    fn names_stay_text() {
        let name = "g\u{1b}[2J\nerror: x\u{85}\u{9b}\u{7f}\u{2028}é";
        assert_eq!(printable(name), r"g\u{1b}[2J\nerror: x\u{85}\u{9b}\u{7f}\u{2028}é");
        assert_eq!(printable_field("a\tb\n"), r"a\tb\n");
        assert_eq!(printable_lines("a\r\n\tb\n"), "a\\r\n\tb\n");
        assert_eq!(indented("a\nerror: \u{1b}"), "a\n    error: \\u{1b}");
        let quoted = yaml(&json!(name));
        assert_eq!(quoted.trim_end(), r#""g\u001b[2J\nerror: x\u0085\u009b\u007f\u2028é""#);
        assert_eq!(serde_json::from_str::<String>(&quoted).unwrap(), name);
    }
}
