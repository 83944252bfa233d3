//! Exports the selected records as JSON lines or CSV.

use super::records::{Match, Selection, unread_offsets};
use crate::web::request::Request;
use crate::web::route::Reply;
use crate::web::templates::internal_failure;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::format_time;
use kq_client::connection::Kafka;
use kq_client::records::consumer::output::{Output, OutputRecord};
use kq_client::records::registry::Decoded;
use serde::Deserialize;
use serde_json::value::RawValue;

const EXPORT_RECORDS_MAX: usize = 10_000;
/// Excel needs the byte order mark to read UTF-8.
const CSV_HEADING: &str = "\u{feff}partition,offset,timestamp,key,value,headers,transaction\n";

pub(crate) fn export(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let format = request.require("format")?;
    let content_type = match format {
        "jsonl" => "application/x-ndjson",
        "csv" => "text/csv; charset=utf-8",
        _ => return Err(Failure::usage("format: expected jsonl or csv")),
    };
    let mut selection = Selection::new(request, kafka)?;
    let scanned = selection.read(kafka, EXPORT_RECORDS_MAX, |found| {
        let line = json_line(found);
        let size = line.len();
        (line, size)
    })?;
    // A file cannot carry the page's warning.
    if let Some(failure) = selection.decoding.failure {
        return Err(failure.and_hint("the decoder Hex exports the bytes as they are"));
    }
    let is_partial = selection.is_continued() || unread_offsets(&scanned) > 0 || selection.warning.is_some();
    let suffix = if is_partial { "-partial" } else { "" };
    let topic = selection.name.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    let body = match format {
        "csv" => to_csv(&scanned.records).map_err(|error| internal_failure().because(error))?,
        _ => scanned.records.concat(),
    };
    Ok(Reply::Download { name: format!("{topic}{suffix}.{format}"), content_type, body })
}

/// The line of `kq console-consumer --output json`. A marked record also has the field `transaction`.
fn json_line(found: &Match<'_>) -> Vec<u8> {
    let [key, value] = found.readings.each_ref().map(|reading| reading.text.clone().filter(|_| reading.is_json));
    let record = OutputRecord { record: found.record, ..OutputRecord::from(found.fetched) };
    let mut line = Vec::new();
    let messages = found.readings.each_ref().map(|reading| reading.message.clone());
    Output::Json
        .write_decoded(&record, &Decoded { key, value, messages }, &mut line)
        .expect("JSON output uses no deserializer");
    if let Some(mark) = found.mark {
        line.truncate(line.len() - "}\n".len());
        line.extend_from_slice(format!(",\"transaction\":\"{}\"}}\n", mark.name()).as_bytes());
    }
    line
}

/// The fields of a JSON line that become cells.
#[derive(Deserialize)]
struct Line<'a> {
    partition: i32,
    offset: i64,
    timestamp: i64,
    #[serde(borrow)]
    key: &'a RawValue,
    #[serde(borrow)]
    value: &'a RawValue,
    #[serde(borrow)]
    headers: &'a RawValue,
    transaction: Option<String>,
}

fn to_csv(lines: &[Vec<u8>]) -> Result<Vec<u8>, Box<dyn std::error::Error>> {
    let mut writer = csv::Writer::from_writer(CSV_HEADING.as_bytes().to_vec());
    // A string loses its quotes, null is empty, and the rest stays JSON.
    let cell = |json: &RawValue| match serde_json::from_str::<Option<String>>(json.get()) {
        Ok(text) => without_formula(&text.unwrap_or_default()),
        Err(_) => without_formula(json.get()),
    };
    for line in lines {
        let line: Line<'_> = serde_json::from_slice(line)?;
        writer.write_record([
            line.partition.to_string(),
            line.offset.to_string(),
            if line.timestamp < 0 { String::new() } else { format_time(line.timestamp) },
            cell(line.key),
            cell(line.value),
            cell(line.headers),
            line.transaction.unwrap_or_default(),
        ])?;
    }
    Ok(writer.into_inner()?)
}

/// Puts an apostrophe wherever a spreadsheet could start a formula: at the start of the cell, and after a character at
/// which a spreadsheet that expects another delimiter splits it. A cell that is a number stays one.
fn without_formula(cell: &str) -> String {
    if cell.starts_with('-') && serde_json::from_str::<&RawValue>(cell).is_ok() {
        return cell.to_owned();
    }
    let mut safe = String::with_capacity(cell.len());
    let mut is_at_start = true;
    for c in cell.chars() {
        if is_at_start && "=+-@\u{ff1d}\u{ff0b}\u{ff0d}\u{ff20}".contains(c) {
            safe.push('\'');
        }
        safe.push(c);
        let may_be_skipped = c.is_whitespace() || c.is_control() || matches!(c, '"' | '\u{feff}');
        is_at_start = matches!(c, ';' | '\t' | '\r' | '\n') || (is_at_start && may_be_skipped);
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_is_a_formula() {
        for (cell, expected) in [
            ("=1+1", "'=1+1"),
            ("+1", "'+1"),
            ("-1+1", "'-1+1"),
            ("@SUM(A1)", "'@SUM(A1)"),
            (" \t\0=1", " \t\0'=1"),
            ("\u{ff1d}1", "'\u{ff1d}1"),
            ("a;=1;\"=2\n=3", "a;'=1;\"'=2\n'=3"),
            ("-12.5", "-12.5"),
            ("-1e999", "-1e999"),
            ("a=b, c-d@e", "a=b, c-d@e"),
        ] {
            assert_eq!(without_formula(cell), expected);
        }
    }

    #[test]
    fn cells_are_text_or_json() {
        let lines = [
            r#"{"partition":1,"offset":2,"timestamp":0,"headers":[],"key":"=a","value":{"n":1.10}}"#,
            r#"{"partition":1,"offset":3,"timestamp":-1,"headers":[],"key":null,"value":-4,"transaction":"aborted"}"#,
        ];
        let table = String::from_utf8(to_csv(&lines.map(|line| line.as_bytes().to_vec())).unwrap()).unwrap();
        let rows = "1,2,1970-01-01T00:00:00.000Z,'=a,\"{\"\"n\"\":1.10}\",[],\n1,3,,,-4,[],aborted\n";
        assert_eq!(table.strip_prefix(CSV_HEADING), Some(rows));
    }
}
