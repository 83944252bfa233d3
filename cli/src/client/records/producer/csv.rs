//! `--input csv`: a header row followed by one record per row (RFC 4180).
//!
//! Rows are parsed with `csv-core`, the engine of the `csv` crate. It parses incrementally, so records are not delayed
//! until a pipe fills, and it reveals which cells were quoted.

use super::message::{HEADERS_MAX, Message, partition, quoted, timestamp};
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

/// The record field that a column maps to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Column {
    Key,
    Value,
    Partition,
    Timestamp,
    Header(Vec<u8>),
    /// A last column without a name. A spreadsheet saves one for cells that were once used.
    Unnamed,
}

/// Parses rows according to a header row.
#[derive(Debug)]
pub struct Table {
    delimiter: u8,
    parser: Reader,
    columns: Vec<Column>,
}

/// A parser for rows with this delimiter.
pub fn parser(delimiter: u8) -> Reader {
    ReaderBuilder::new().delimiter(delimiter).build()
}

impl Table {
    /// Parses the header row. Its first comma, semicolon or tab determines the delimiter.
    ///
    /// # Errors
    /// Fails on an unknown or duplicate column.
    pub fn new(heading: &[u8]) -> Result<Table, String> {
        let delimiter = heading.iter().copied().find(|byte| b",;\t".contains(byte)).unwrap_or(b',');
        let mut table = Table { delimiter, parser: parser(delimiter), columns: Vec::new() };
        let mut names = table.cells(heading, HEADERS_MAX)?;
        let count = names.len();
        while names.len() > 1 && names.pop_if(|(name, _)| name.trim_ascii().is_empty()).is_some() {}
        for (name, _) in names {
            let name = name.trim_ascii();
            let column = match &name.to_ascii_lowercase()[..] {
                b"key" => Column::Key,
                b"value" => Column::Value,
                b"partition" => Column::Partition,
                b"timestamp" => Column::Timestamp,
                lower => match lower.strip_prefix(b"header.") {
                    Some(rest) => Column::Header(name[name.len() - rest.len()..].to_vec()),
                    None => {
                        let known = "key, value, partition, timestamp and header.NAME";
                        return Err(format!("unknown column '{}': the supported columns are {known}", quoted(name)));
                    }
                },
            };
            if !matches!(column, Column::Header(_)) && table.columns.contains(&column) {
                return Err(format!("duplicate column '{}'", quoted(name)));
            }
            table.columns.push(column);
        }
        table.columns.resize(count, Column::Unnamed);
        Ok(table)
    }

    pub fn delimiter(&self) -> u8 {
        self.delimiter
    }

    pub fn has_values(&self) -> bool {
        self.columns.contains(&Column::Value)
    }

    /// Whether a row has only separators. A spreadsheet saves such rows below the last one that is in use.
    pub fn is_blank(&self, row: &[u8]) -> bool {
        !row.is_empty() && row.iter().all(|byte| *byte == self.delimiter)
    }

    /// Parses a row. An empty unquoted cell means that the field is absent, except in the value column.
    ///
    /// # Errors
    /// Returns a message that identifies the invalid cell.
    pub fn parse(&mut self, row: &[u8]) -> Result<Message<'static>, String> {
        let cells = self.cells(row, self.columns.len())?;
        if self.columns.get(cells.len()).is_some_and(|missing| *missing != Column::Unnamed) {
            return Err(format!(
                "the row has {} cells, but the header has {} columns",
                cells.len(),
                self.columns.len()
            ));
        }
        let mut message = Message::default();
        for (column, (cell, is_quoted)) in self.columns.iter().zip(cells) {
            match column {
                Column::Value => message.value = Some(cell.into()),
                _ if cell.is_empty() && !is_quoted => {}
                Column::Unnamed if cell.is_empty() => {}
                Column::Unnamed => return Err(format!("the cell {} is in a column without a name", quoted(&cell))),
                Column::Key => message.key = Some(cell.into()),
                Column::Timestamp => message.timestamp = Some(timestamp(&cell)?),
                Column::Partition => message.partition = Some(partition(&cell)?),
                Column::Header(name) => message.push_header(name.clone().into(), Some(cell.into()))?,
            }
        }
        Ok(message)
    }

    /// Splits a row into cells, each with a flag for whether it was quoted.
    fn cells(&mut self, row: &[u8], cells_max: usize) -> Result<Vec<(Vec<u8>, bool)>, String> {
        self.parser.reset();
        // Feed an empty line first. The parser strips a leading byte order mark, which at this point would be data.
        self.parser.read_field(b"\n", &mut [0]);
        let mut cells = Vec::new();
        let mut buffer = vec![0; row.len() + 1];
        let mut rest = row;
        loop {
            let (result, read, written) = self.parser.read_field(rest, &mut buffer);
            let has_delimiter = matches!(result, ReadFieldResult::Field { record_end: false });
            let raw = &rest[..read - usize::from(has_delimiter)];
            let cell = &buffer[..written];
            let is_quoted = raw.starts_with(b"\"");
            // The parser is lenient: it would drop a stray quote, or treat the rest of the input as one cell.
            let quotes = cell.iter().filter(|byte| **byte == b'"').count();
            if is_quoted && (raw.len() != cell.len() + quotes + 2 || !raw.ends_with(b"\"")) {
                return Err(format!("cell {} is incorrectly quoted: {}", cells.len() + 1, quoted(raw)));
            }
            cells.push((cell.to_vec(), is_quoted));
            rest = &rest[read..];
            if !has_delimiter {
                return Ok(cells);
            }
            if cells.len() == cells_max {
                return Err(format!("the row has more than {cells_max} cells"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::tests::show;
    use super::*;

    fn read(heading: &str, row: &str) -> Result<String, String> {
        Table::new(heading.as_bytes())?.parse(row.as_bytes()).map(|message| show(&message))
    }

    #[test]
    fn cells_and_delimiters() {
        assert_eq!(read("key,value,header.h", r#"k,"a ""b"", c",x"#), Ok(r#"k|a "b", c|h=x"#.into()));
        assert_eq!(read("key,value,header.h", ",,"), Ok("NULL|".into()));
        assert_eq!(["a,1,,", "a,1"].map(|row| read("key,value,,", row)), [Ok("a|1".into()), Ok("a|1".into())]);
        assert_eq!(read("key,value", r#""",5" disk"#), Ok(r#"|5" disk"#.into()));
        assert_eq!(read("\"Key\"; Value;Header.Id", "a,b;\"c;\nd\";e"), Ok("a,b|c;\nd|Id=e".into()));
    }

    #[test]
    fn malformed_headings_and_rows_are_rejected() {
        for (heading, row) in [
            ("key,value", "a"),
            ("key,value", "a,b,"),
            ("key,value,", "a,b,c"),
            ("key,,value", "a,,b"),
            ("colour", "a"),
            ("value,value", "a,b"),
            ("value", r#""5" disk"#),
            ("value", "\"open\nrest"),
            ("value", "\""),
            ("value,partition", "a,4294967296"),
            ("value,timestamp", "a,1.7E+12"),
        ] {
            assert!(read(heading, row).is_err(), "{heading}: {row}");
        }
    }
}
