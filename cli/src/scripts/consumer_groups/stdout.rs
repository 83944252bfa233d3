//! Writes to stdout, and lays out tables as Kafka's tool does.

use crate::output::{printable_field, printable_lines};
use crate::scripts::admin::line;
use std::io::{IsTerminal, Write};

/// The text of a cell without a value.
pub(crate) const MISSING: &str = "-";

fn write(text: &str) {
    // Java ignores a closed stdout, and the command runs to its end.
    let _ = std::io::stdout().lock().write_all(text.as_bytes());
}

/// Prints each text as one line.
pub(crate) fn print(lines: &[impl AsRef<str>]) {
    write(&lines.iter().map(|text| line(&[text])).collect::<String>());
}

/// Prints CSV. A file or a pipe gets the names as they are, so that `--from-file` can read them back.
pub(crate) fn print_csv(text: &str) {
    if std::io::stdout().is_terminal() { write(&printable_lines(text)) } else { write(text) }
}

pub(crate) fn print_error(message: &str) {
    print_paragraph(&[format!("Error: {message}")]);
}

/// Prints an empty line, and then these lines.
pub(crate) fn print_paragraph(lines: &[String]) {
    write("\n");
    print(lines);
}

/// The length of a text as it is printed, in the units of a Java string, by which Kafka's tool pads cells.
pub(crate) fn length(text: &str) -> usize {
    printable_field(text).encode_utf16().count()
}

/// Formats a value that may be missing.
pub(crate) fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| MISSING.to_string(), |value| value.to_string())
}

#[derive(Clone, Copy)]
pub(crate) enum Width {
    /// A longer cell shifts the rest of its row.
    Fixed(usize),
    /// The column grows to fit its longest cell.
    AtLeast(usize),
}

/// A column's title and width, and whether the column is shown.
pub(crate) type Column = (&'static str, Width, bool);

/// Formats a header and rows as lines. Cells are left-aligned and padded, also in the last column.
pub(crate) fn table<const N: usize>(columns: [Column; N], rows: &[[String; N]]) -> Vec<String> {
    let widths: [usize; N] = std::array::from_fn(|index| match columns[index].1 {
        Width::Fixed(width) => width,
        Width::AtLeast(width) => rows.iter().map(|row| length(&row[index])).fold(width, usize::max),
    });
    let format_row = |row: &[String; N]| {
        let padded = |index: usize| row[index].clone() + &" ".repeat(widths[index].saturating_sub(length(&row[index])));
        (0..N).filter(|index| columns[*index].2).map(padded).collect::<Vec<_>>().join(" ")
    };
    let header = columns.map(|(title, _, _)| title.to_string());
    std::iter::once(&header).chain(rows).map(format_row).collect()
}
