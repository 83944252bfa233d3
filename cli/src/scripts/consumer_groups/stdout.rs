//! Writes to stdout, and lays out tables as Kafka's tool does.

use crate::output::printable;
use std::io::{IsTerminal, Write};

/// The text of a cell without a value.
pub const MISSING: &str = "-";

/// Prints text. Names come from other clients, so control characters are escaped if stdout is a terminal.
pub fn print(text: &str) {
    let mut stdout = std::io::stdout().lock();
    let escaped = stdout.is_terminal().then(|| text.split('\n').map(printable).collect::<Vec<_>>().join("\n"));
    // Java ignores a closed stdout, and the command runs to its end.
    let _ = stdout.write_all(escaped.as_deref().unwrap_or(text).as_bytes());
}

pub fn print_error(message: &str) {
    print(&format!("\nError: {message}\n"));
}

/// The length of a Java string, by which Kafka's tool pads cells.
pub fn length(text: &str) -> usize {
    text.encode_utf16().count()
}

/// Formats a value that may be missing.
pub fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| MISSING.to_string(), |value| value.to_string())
}

#[derive(Clone, Copy)]
pub enum Width {
    /// A longer cell shifts the rest of its row.
    Fixed(usize),
    /// The column grows to fit its longest cell.
    AtLeast(usize),
}

/// A column's title and width, and whether the column is shown.
pub type Column = (&'static str, Width, bool);

/// Formats a header and rows. Cells are left-aligned and padded, also in the last column.
pub fn table<const N: usize>(columns: [Column; N], rows: &[[String; N]]) -> String {
    let widths: [usize; N] = std::array::from_fn(|index| match columns[index].1 {
        Width::Fixed(width) => width,
        Width::AtLeast(width) => rows.iter().map(|row| length(&row[index])).fold(width, usize::max),
    });
    let line = |row: &[String; N]| {
        let padded = |index: usize| row[index].clone() + &" ".repeat(widths[index].saturating_sub(length(&row[index])));
        (0..N).filter(|index| columns[*index].2).map(padded).collect::<Vec<_>>().join(" ") + "\n"
    };
    let header = columns.map(|(title, _, _)| title.to_string());
    std::iter::once(&header).chain(rows).map(line).collect()
}
