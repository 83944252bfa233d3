//! Lays out a table for a narrow terminal without leaving anything out. Long cells wrap, and the columns that still do
//! not fit continue in another table.

use kq::collections::CollectSet;
use ratatui::text::Span;
use std::collections::BTreeSet;

/// Spaces between table columns.
pub const COLUMN_GAP: usize = 2;
/// A column is not made narrower than this to make room for others.
const WRAP_WIDTH_MIN: usize = 20;
/// A cell wraps after these characters, so that names and numbers stay whole.
const BREAKS: [char; 2] = [' ', ','];

/// The heading and the cells of one column.
pub type Cells = Vec<String>;

/// Splits a table into tables of at most `width` terminal columns, whose cells may have several lines.
pub fn fit(mut columns: Vec<Cells>, width: usize) -> Vec<Vec<Cells>> {
    if columns.len() < 2 || needed_width(&columns) <= width {
        return vec![wrap_table(&columns, width)];
    }

    let key = take_key(&mut columns, width);
    let mut tables: Vec<Vec<Cells>> = Vec::new();
    for column in columns {
        match tables.last_mut() {
            Some(table) if has_room(table, &column, width) => table.push(column),
            _ => tables.push(key.iter().cloned().chain([column]).collect()),
        }
    }
    tables.iter().map(|table| wrap_table(table, width)).collect()
}

/// Removes and returns the leading columns that identify a row, for every table to repeat. If they take too much
/// room, the result is a column of row numbers.
fn take_key(columns: &mut Vec<Cells>, width: usize) -> Vec<Cells> {
    let height = columns[0].len();
    for count in 1..columns.len() {
        let (key, others) = columns.split_at(count);
        if needed_width(key) > width / 2 || !others.iter().all(|column| has_room(key, column, width)) {
            break;
        }
        let rows: BTreeSet<Vec<String>> =
            (0..height).map(|row| key.iter().map(|column| column[row].clone()).collect()).collect_set();
        if rows.len() == height {
            return columns.drain(..count).collect();
        }
    }
    let numbers = (1..height).map(|row| row.to_string());
    vec![std::iter::once("#".to_owned()).chain(numbers).collect()]
}

fn has_room(table: &[Cells], column: &[String], width: usize) -> bool {
    needed_width(table) + COLUMN_GAP + narrowest(column) <= width
}

/// The width of a table whose columns are all at their narrowest.
fn needed_width(table: &[Cells]) -> usize {
    table.iter().map(|column| narrowest(column) + COLUMN_GAP).sum::<usize>().saturating_sub(COLUMN_GAP)
}

fn widest(column: &[String]) -> usize {
    column.iter().map(|cell| display_width(cell)).max().unwrap_or(0)
}

fn narrowest(column: &[String]) -> usize {
    let words = column.iter().flat_map(|cell| cell.split_inclusive(BREAKS));
    let longest_word = words.map(|word| display_width(word.trim_end())).max().unwrap_or(0);
    longest_word.max(widest(column).min(WRAP_WIDTH_MIN))
}

fn display_width(text: &str) -> usize {
    Span::raw(text).width()
}

/// Narrows the widest columns until the table fits. A word is split only when no column has other room to give.
fn wrap_table(table: &[Cells], width: usize) -> Vec<Cells> {
    let room = width.saturating_sub(COLUMN_GAP * table.len().saturating_sub(1));
    let minimums: Vec<usize> = table.iter().map(|column| narrowest(column)).collect();
    let mut widths: Vec<usize> = table.iter().map(|column| widest(column).min(room)).collect();
    while widths.iter().sum::<usize>() > room
        && let Some(index) = (0..widths.len()).max_by_key(|&index| (widths[index] > minimums[index], widths[index]))
    {
        widths[index] -= 1;
    }
    table.iter().zip(widths).map(|(column, width)| column.iter().map(|cell| wrap(cell, width)).collect()).collect()
}

fn wrap(cell: &str, width: usize) -> String {
    let mut lines = Vec::new();
    let mut line = String::new();
    let mut append = |piece: &str| {
        if !line.is_empty() && display_width(&line) + display_width(piece.trim_end()) > width {
            lines.push(line.trim_end().to_owned());
            line.clear();
        }
        line.push_str(piece);
    };
    for word in cell.split_inclusive(BREAKS) {
        if display_width(word.trim_end()) <= width {
            append(word);
        } else {
            word.chars().for_each(|character| append(&character.to_string()));
        }
    }
    lines.push(line.trim_end().to_owned());
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn columns(texts: &[&str]) -> Vec<Cells> {
        texts.iter().map(|text| text.split('|').map(str::to_owned).collect()).collect()
    }

    #[test]
    fn long_cells_wrap_between_words() {
        let table = columns(&["ID|1", "REASON|the broker does not answer"]);
        assert_eq!(fit(table.clone(), 30), [table.as_slice()]);
        assert_eq!(fit(table, 29), [columns(&["ID|1", "REASON|the broker does not\nanswer"])]);
    }

    #[test]
    fn further_tables_repeat_the_columns_that_identify_a_row() {
        let table = columns(&["TOPIC|a|a", "P|0|1", "CURRENT-OFFSET|5|6", "LOG-END-OFFSET|7|8"]);
        let first = columns(&["TOPIC|a|a", "P|0|1", "CURRENT-OFFSET|5|6"]);
        let second = columns(&["TOPIC|a|a", "P|0|1", "LOG-END-OFFSET|7|8"]);
        assert_eq!(fit(table, 30), [first, second]);
    }

    #[test]
    fn every_cell_is_shown_within_any_width() {
        let name = format!("NAME|{}|b", "订单x".repeat(30));
        let list = format!("TOPICS|-|{}", "orders,".repeat(30));
        let table = columns(&["ID|1|2", &name, &list, "LAG|12345678|0"]);
        let cell_width = |cell: &String| cell.lines().map(display_width).max().unwrap();
        for width in [10, 40, 79, 80, 200] {
            let tables = fit(table.clone(), width);
            for part in &tables {
                let widths = part.iter().map(|column| column.iter().map(cell_width).max().unwrap() + COLUMN_GAP);
                assert!(widths.sum::<usize>() <= width + COLUMN_GAP, "{width}: {part:?}");
            }
            let shown: Vec<String> = tables.iter().flatten().map(|column| column.join("|").replace('\n', "")).collect();
            assert!(table.iter().all(|column| shown.contains(&column.join("|"))), "{width}: {shown:?}");
        }
    }
}
