//! Lays out a table, also for a narrow terminal, without leaving anything out. comfy-table wraps long cells, and the
//! columns that still do not fit continue in another table.

use comfy_table::{ColumnConstraint, ContentArrangement, Table, Width, presets};
use kq_base::collections::CollectSet;
use ratatui::text::Span;
use std::collections::BTreeSet;

/// Spaces between table columns.
const COLUMN_GAP: usize = 2;
/// A column is not made narrower than this to make room for others.
const WRAP_WIDTH_MIN: usize = 20;
/// Marks the places where a cell may wrap. comfy-table wraps at only one delimiter and drops it, which would lose the
/// commas of a list. This character has no width, and no cell contains it because it counts as unprintable.
const BREAK: char = '\u{feff}';

/// The heading and the cells of one column.
pub(crate) type Cells = Vec<String>;

/// Returns the lines of a table of any width.
pub(crate) fn align(columns: &[Cells]) -> Vec<String> {
    lines(&new_table(columns))
}

/// Returns the lines of one or more tables that are at most `width` terminal columns wide.
pub(crate) fn fit(columns: &[Cells], width: usize) -> Vec<Vec<String>> {
    let marked = columns.iter().map(|column| column.iter().map(|cell| mark_breaks(cell)).collect()).collect();
    split(marked, width).iter().map(|columns| wrap(columns, width)).collect()
}

fn new_table(columns: &[Cells]) -> Table {
    let row = |index: usize| columns.iter().map(|column| column[index].clone()).collect::<Vec<String>>();
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_header(row(0));
    for index in 1..columns.first().map_or(0, Vec::len) {
        table.add_row(row(index));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, COLUMN_GAP as u16));
    }
    table
}

fn lines(table: &Table) -> Vec<String> {
    table.lines().map(|line| line.replace(BREAK, "").trim_end_matches(' ').to_owned()).collect()
}

/// A cell wraps after spaces and commas, so that names and numbers stay whole.
fn mark_breaks(cell: &str) -> String {
    let mut marked = String::new();
    for word in cell.split_inclusive([' ', ',']) {
        // A space stays with the word before it, so that no line begins with one.
        if !marked.is_empty() && word != " " {
            marked.push(BREAK);
        }
        marked.push_str(word);
    }
    marked
}

fn wrap(columns: &[Cells], width: usize) -> Vec<String> {
    // comfy-table's widths include the gap, even that of the last column.
    let with_gap = |content: usize| u16::try_from(content + COLUMN_GAP).unwrap_or(u16::MAX);
    let at_least = |content: usize| ColumnConstraint::LowerBoundary(Width::Fixed(with_gap(content)));

    let mut table = new_table(columns);
    // The dynamic arrangement may keep a column at its lower boundary even if the whole table has room.
    if table_width(columns, widest) > width {
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(with_gap(width)).set_delimiter(BREAK);
        // Without the boundaries, a word that is too long for the terminal is split.
        if table_width(columns, narrowest) <= width {
            table.set_constraints(columns.iter().map(|column| at_least(narrowest(column))));
        }
    }
    lines(&table)
}

/// Distributes the columns over as many tables as they need at their narrowest.
fn split(mut columns: Vec<Cells>, width: usize) -> Vec<Vec<Cells>> {
    if columns.len() < 2 || table_width(&columns, narrowest) <= width {
        return vec![columns];
    }

    let key = take_key(&mut columns, width);
    let mut tables: Vec<Vec<Cells>> = Vec::new();
    for column in columns {
        match tables.last_mut() {
            Some(table) if has_room(table, &column, width) => table.push(column),
            _ => tables.push(key.iter().cloned().chain([column]).collect()),
        }
    }
    tables
}

/// Removes and returns the leading columns that identify a row, for every table to repeat. If they take too much
/// room, the result is a column of row numbers.
fn take_key(columns: &mut Vec<Cells>, width: usize) -> Vec<Cells> {
    let height = columns[0].len();
    for count in 1..columns.len() {
        let (key, others) = columns.split_at(count);
        if table_width(key, narrowest) > width / 2 || !others.iter().all(|column| has_room(key, column, width)) {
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
    table_width(table, narrowest) + COLUMN_GAP + narrowest(column) <= width
}

fn table_width(table: &[Cells], column_width: fn(&[String]) -> usize) -> usize {
    table.iter().map(|column| column_width(column) + COLUMN_GAP).sum::<usize>().saturating_sub(COLUMN_GAP)
}

fn widest(column: &[String]) -> usize {
    column.iter().map(|cell| display_width(cell)).max().unwrap_or(0)
}

fn narrowest(column: &[String]) -> usize {
    let words = column.iter().flat_map(|cell| cell.split(BREAK));
    let longest_word = words.map(display_width).max().unwrap_or(0);
    longest_word.max(widest(column).min(WRAP_WIDTH_MIN))
}

fn display_width(text: &str) -> usize {
    Span::raw(text).width()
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
        assert_eq!(fit(&table, 30), [["ID  REASON", "1   the broker does not answer"]]);
        assert_eq!(fit(&table, 29), [["ID  REASON", "1   the broker does not", "    answer"]]);
    }

    #[test]
    fn lists_wrap_after_their_commas() {
        let table = columns(&["TOPICS|orders-eu,orders-us,payments", "NOTE|slow, but still in sync, for now"]);
        assert_eq!(fit(&table[..1], 24), [["TOPICS", "orders-eu,orders-us,", "payments"]]);
        assert_eq!(fit(&table[1..], 26), [["NOTE", "slow, but still in sync,", "for now"]]);
    }

    #[test]
    fn a_table_that_has_room_does_not_wrap() {
        let table = columns(&[&format!("MEMBER|{} left", "m".repeat(40)), "REASON|the broker does not answer"]);
        assert_eq!(fit(&table, 73), [align(&table)]);
    }

    #[test]
    fn names_stay_whole() {
        let member = "consumer-billing-1-5f0c6a52-8c1e-4b7d-9a3f";
        let topic = "orders.europe.returns.v2";
        let topics = format!("TOPICS|{}", [topic; 5].join(","));
        let reason = format!("REASON|the member {member} has left, and {topic} has no consumer");
        let table = columns(&["ID|1", &format!("MEMBER|{member}"), &topics, &reason]);
        for width in 46..200 {
            let lines = fit(&table, width).concat();
            assert!(lines.iter().all(|line| display_width(line) <= width), "{width}: {lines:?}");
            let text = lines.join("\n");
            assert_eq!(text.matches(member).count(), 2, "{width}: {text}");
            assert_eq!(text.matches(topic).count(), 6, "{width}: {text}");
        }
    }

    #[test]
    fn the_break_has_no_width_and_is_in_no_cell() {
        assert_eq!(display_width(&format!("a{BREAK}b")), 2);
        assert!(kq_cli_base::report::is_unprintable(BREAK));
    }

    #[test]
    fn further_tables_repeat_the_columns_that_identify_a_row() {
        let table = columns(&["TOPIC|a|a", "P|0|1", "CURRENT-OFFSET|5|6", "LOG-END-OFFSET|7|8"]);
        let first = columns(&["TOPIC|a|a", "P|0|1", "CURRENT-OFFSET|5|6"]);
        let second = columns(&["TOPIC|a|a", "P|0|1", "LOG-END-OFFSET|7|8"]);
        assert_eq!(fit(&table, 30), [align(&first), align(&second)]);
    }

    #[test]
    fn every_cell_is_shown_within_any_width() {
        // The long cells have no character in common, so each can be picked out of the wrapped lines.
        let name = "订单x".repeat(30);
        let list = "orders,".repeat(30);
        let lag = "34567899";
        let table =
            columns(&["ID|1|2", &format!("NAME|{name}|b"), &format!("TOPICS|-|{list}"), &format!("LAG|{lag}|0")]);
        for width in [10, 40, 79, 80, 200] {
            let lines = fit(&table, width).concat();
            assert!(lines.iter().all(|line| display_width(line) <= width), "{width}: {lines:?}");
            let text = lines.join("\n");
            for cell in [name.as_str(), list.as_str(), lag] {
                let shown: String = text.chars().filter(|character| cell.contains(*character)).collect();
                assert_eq!(shown, cell, "{width}: {text}");
            }
            for cell in ["ID", "1", "2", "NAME", "b", "TOPICS", "-", "LAG", "0"] {
                assert!(text.split_whitespace().any(|word| word == cell), "{width}: {text}");
            }
            assert!(!text.contains(BREAK), "{width}: {text:?}");
        }
    }
}
