//! Record output formats: Kafka's text format, JSON, hex, raw bytes, a template, or metadata only.

use super::fetcher::Fetched;
use super::json::{self, Layout};
use super::offset_commits::{self, CommitFormat};
use crate::records::console::decoder::Decoder;
use crate::records::console::template::{Field, Piece};
use crate::records::console::{Properties, Template};
use crate::records::registry::{Decoded, Part};
use kq_base::record::{Record, TimestampType};
use kq_cli_base::failure::Failure;
use std::io::Write;

/// A record together with its partition and batch metadata.
#[derive(Clone, Copy, Debug)]
pub struct OutputRecord<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub leader_epoch: i32,
    pub timestamp_type: TimestampType,
    pub record: &'a Record<'a>,
}

impl<'a> From<&Fetched<'a>> for OutputRecord<'a> {
    fn from(fetched: &Fetched<'a>) -> Self {
        let Fetched { topic, partition, leader_epoch, timestamp_type, record, .. } = *fetched;
        OutputRecord { topic, partition, leader_epoch, timestamp_type, record }
    }
}

/// An output format for records.
#[derive(Clone, Debug)]
pub enum Output {
    /// The format of Kafka's console consumer.
    Text(Box<Text>),
    /// One JSON object per line, readable by the console producer.
    Json,
    /// Pretty-printed JSON.
    Pretty,
    /// A line that identifies the record, followed by a hex dump of its key, headers and value.
    Hex,
    /// Values only, without separators.
    Raw,
    /// A user-supplied template.
    Template(Template),
    /// Record metadata without the contents of the key, value and headers.
    Meta,
    /// The offset commits among the records of `__consumer_offsets`.
    OffsetCommits(CommitFormat),
    /// No output.
    Silent,
}

impl Output {
    /// Appends the formatted record to `out`.
    ///
    /// # Errors
    /// Fails if a deserializer rejects the bytes.
    pub fn write(&self, shown: &OutputRecord<'_>, out: &mut Vec<u8>) -> Result<(), String> {
        self.write_decoded(shown, &Decoded::default(), out)
    }

    /// Like [`Output::write`], with the decoded parts in place of their bytes.
    ///
    /// # Errors
    /// See [`Output::write`].
    pub fn write_decoded(&self, shown: &OutputRecord<'_>, decoded: &Decoded, out: &mut Vec<u8>) -> Result<(), String> {
        let record = &decoded.apply(shown.record);
        let shown = &OutputRecord { record, ..*shown };
        match self {
            Output::Text(text) => return text.write(shown, out),
            Output::OffsetCommits(format) => return offset_commits::write(*format, record.key, record.value, out),
            Output::Json => json::write(shown, decoded, Layout::Compact, out),
            Output::Pretty => json::write(shown, decoded, Layout::Pretty, out),
            Output::Hex => hex(shown, out),
            Output::Raw => out.extend_from_slice(record.value.unwrap_or_default()),
            Output::Template(template) => template.pieces.iter().for_each(|piece| write_piece(piece, shown, out)),
            Output::Meta => {
                let key = length(record.key);
                let value = length(record.value);
                let offset = record.offset;
                let timestamp = record.timestamp;
                let headers = record.headers.len();
                put(
                    out,
                    format_args!(
                        "{}\t{}\t{offset}\t{timestamp}\t{key}\t{value}\t{headers}\n",
                        shown.topic, shown.partition
                    ),
                );
            }
            Output::Silent => {}
        }
        Ok(())
    }

    /// The parts to decode with a schema registry: those that are printed as text, or would be if `includes_hidden`.
    pub fn parts_to_decode(&self, includes_hidden: bool) -> Vec<Part> {
        let is_wanted = |part: &Part| match (self, part) {
            (Output::Text(text), Part::Key) => (includes_hidden || text.print_key) && text.key == Decoder::Bytes,
            (Output::Text(text), Part::Value) => (includes_hidden || text.print_value) && text.value == Decoder::Bytes,
            (Output::Template(template), _) => {
                let field = if *part == Part::Key { Field::Key } else { Field::Value };
                includes_hidden || template.pieces.contains(&Piece::Field(field))
            }
            _ => matches!(self, Output::Json | Output::Pretty),
        };
        [Part::Key, Part::Value].into_iter().filter(is_wanted).collect()
    }

    /// The text of a key, if a key deserializer other than the default is chosen and accepts it.
    pub fn deserialized_key(&self, key: Option<&[u8]>) -> Option<Vec<u8>> {
        let Output::Text(text) = self else { return None };
        if text.key == Decoder::Bytes {
            return None;
        }
        let mut written = Vec::new();
        text.key.write(key?, &mut written).ok()?;
        Some(written)
    }
}

/// Writing to a `Vec` cannot fail.
fn put(out: &mut Vec<u8>, what: std::fmt::Arguments<'_>) {
    let _ = out.write_fmt(what);
}

fn length(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}

/// Kafka's `DefaultMessageFormatter`.
#[derive(Clone, Debug)]
pub struct Text {
    pub print_timestamp: bool,
    pub print_key: bool,
    pub print_offset: bool,
    pub print_partition: bool,
    pub print_delivery: bool,
    pub print_epoch: bool,
    pub print_headers: bool,
    pub print_value: bool,
    pub print_topic: bool,
    pub key_separator: Vec<u8>,
    pub line_separator: Vec<u8>,
    pub headers_separator: Vec<u8>,
    pub null_literal: Vec<u8>,
    pub key: Decoder,
    pub value: Decoder,
    pub headers: Decoder,
    /// Whether to reproduce these details of Kafka 4.3: the leader epoch is never present, a timestamp of -1 is printed
    /// as a number, and the null literal is passed to the deserializer.
    exact: bool,
}

impl Text {
    /// Builds the formatter from its properties. `key` and `value` are deserializer classes given as flags.
    ///
    /// # Errors
    /// Returns a usage error for an unsupported class.
    pub fn new(properties: &Properties, key: Option<&str>, value: Option<&str>) -> Result<Text, Failure> {
        let decoder = |flag: Option<&str>, name: &str| match flag.or_else(|| properties.get(name)) {
            Some(class) => Decoder::from_class(class),
            None => Ok(Decoder::Bytes),
        };
        Ok(Text {
            print_timestamp: properties.flag("print.timestamp", "false"),
            print_key: properties.flag("print.key", "false"),
            print_offset: properties.flag("print.offset", "false"),
            print_partition: properties.flag("print.partition", "false"),
            print_delivery: false,
            print_epoch: properties.flag("print.epoch", "false"),
            print_headers: properties.flag("print.headers", "false"),
            print_value: properties.flag("print.value", "true"),
            print_topic: false,
            key_separator: properties.bytes("key.separator", "\t"),
            line_separator: properties.bytes("line.separator", "\n"),
            headers_separator: properties.bytes("headers.separator", ","),
            null_literal: properties.bytes("null.literal", "null"),
            key: decoder(key, kq_config::declared!(Client, "key.deserializer"))?,
            value: decoder(value, kq_config::declared!(Client, "value.deserializer"))?,
            headers: decoder(None, "headers.deserializer")?,
            exact: false,
        })
    }

    /// Builds a formatter whose output is the same as that of `kafka-console-consumer.sh`.
    ///
    /// # Errors
    /// Returns a usage error for an unsupported class or encoding.
    pub fn exact(properties: &Properties) -> Result<Text, Failure> {
        let decoder = |name: &str| -> Result<Decoder, Failure> {
            let Some(class) = properties.get(name) else { return Ok(Decoder::Bytes) };
            for property in [format!("{name}.deserializer.encoding"), format!("{name}.{name}.encoding")] {
                let encoding = properties.get(&property).unwrap_or("UTF8");
                if !encoding.replace('-', "").eq_ignore_ascii_case("UTF8") {
                    return Err(Failure::usage(format!("{property}={encoding}: only UTF-8 is supported"))
                        .hint("omit the deserializer and pipe the output through iconv"));
                }
            }
            Decoder::exact(class)
        };
        Ok(Text {
            print_delivery: properties.flag("print.delivery", "false"),
            key: decoder(kq_config::declared!(Client, "key.deserializer"))?,
            value: decoder(kq_config::declared!(Client, "value.deserializer"))?,
            headers: decoder("headers.deserializer")?,
            exact: true,
            ..Text::new(properties, None, None)?
        })
    }

    /// Enables the fields named by `--print`.
    ///
    /// # Errors
    /// Returns a usage error for an unknown field.
    pub fn print(&mut self, parts: &[String]) -> Result<(), Failure> {
        if !parts.is_empty() {
            self.print_value = false;
        }
        for part in parts {
            let shown = match part.trim() {
                "topic" => &mut self.print_topic,
                "partition" => &mut self.print_partition,
                "offset" => &mut self.print_offset,
                "ts" | "timestamp" => &mut self.print_timestamp,
                "epoch" => &mut self.print_epoch,
                "headers" => &mut self.print_headers,
                "key" => &mut self.print_key,
                "value" => &mut self.print_value,
                other => {
                    return Err(Failure::usage(format!("--print {other}: unknown field"))
                        .hint("the fields are topic, partition, offset, ts, epoch, headers, key and value"));
                }
            };
            *shown = true;
        }
        Ok(())
    }

    fn write(&self, shown: &OutputRecord<'_>, out: &mut Vec<u8>) -> Result<(), String> {
        let record = shown.record;
        // Count the remaining fields: the last one ends with the line separator, the others with the key separator.
        let mut left = [
            self.print_timestamp,
            self.print_topic,
            self.print_partition,
            self.print_offset,
            self.print_delivery,
            self.print_epoch,
            self.print_headers,
            self.print_key,
            self.print_value,
        ]
        .into_iter()
        .filter(|&printed| printed)
        .count();
        let mut part = |out: &mut Vec<u8>| {
            left -= 1;
            out.extend_from_slice(if left > 0 { &self.key_separator } else { &self.line_separator });
        };
        if self.print_timestamp {
            match record.timestamp {
                -1 if !self.exact => out.extend_from_slice(b"NO_TIMESTAMP"),
                timestamp => put(out, format_args!("{}:{timestamp}", shown.timestamp_type.name())),
            }
            part(out);
        }
        if self.print_topic {
            put(out, format_args!("Topic:{}", shown.topic));
            part(out);
        }
        if self.print_partition {
            put(out, format_args!("Partition:{}", shown.partition));
            part(out);
        }
        if self.print_offset {
            put(out, format_args!("Offset:{}", record.offset));
            part(out);
        }
        if self.print_delivery {
            // Only share groups count deliveries.
            out.extend_from_slice(b"Delivery:NOT_PRESENT");
            part(out);
        }
        if self.print_epoch {
            if self.exact {
                out.extend_from_slice(b"Epoch:NOT_PRESENT");
            } else {
                put(out, format_args!("Epoch:{}", shown.leader_epoch));
            }
            part(out);
        }
        if self.print_headers {
            if record.headers.is_empty() {
                out.extend_from_slice(b"NO_HEADERS");
            }
            for (index, (key, value)) in record.headers.clone().enumerate() {
                if index > 0 {
                    out.extend_from_slice(&self.headers_separator);
                }
                out.extend_from_slice(key);
                out.push(b':');
                self.decode(self.headers, value, out)?;
            }
            part(out);
        }
        if self.print_key {
            self.decode(self.key, record.key, out)?;
            part(out);
        }
        if self.print_value {
            self.decode(self.value, record.value, out)?;
            part(out);
        }
        Ok(())
    }

    fn decode(&self, decoder: Decoder, bytes: Option<&[u8]>, out: &mut Vec<u8>) -> Result<(), String> {
        match bytes {
            Some(bytes) => decoder.write(bytes, out),
            None if self.exact => decoder.write(&self.null_literal, out),
            None => {
                out.extend_from_slice(&self.null_literal);
                Ok(())
            }
        }
    }
}

fn write_piece(piece: &Piece, shown: &OutputRecord<'_>, out: &mut Vec<u8>) {
    let record = shown.record;
    match piece {
        Piece::Bytes(bytes) => out.extend_from_slice(bytes),
        Piece::Field(field) => match field {
            Field::Key => out.extend_from_slice(record.key.unwrap_or_default()),
            Field::Value => out.extend_from_slice(record.value.unwrap_or_default()),
            Field::KeyLength => put(out, format_args!("{}", length(record.key))),
            Field::ValueLength => put(out, format_args!("{}", length(record.value))),
            Field::Topic => out.extend_from_slice(shown.topic.as_bytes()),
            Field::Partition => put(out, format_args!("{}", shown.partition)),
            Field::Offset => put(out, format_args!("{}", record.offset)),
            Field::Timestamp => put(out, format_args!("{}", record.timestamp)),
            Field::Headers => {
                for (index, (key, value)) in record.headers.clone().enumerate() {
                    out.extend_from_slice(if index > 0 { b"," } else { b"" });
                    out.extend_from_slice(key);
                    out.push(b'=');
                    out.extend_from_slice(value.unwrap_or(b"NULL"));
                }
            }
        },
    }
}

/// Writes line number `line` of a hex dump: the position, up to 16 bytes in hexadecimal, and the same bytes as ASCII.
pub fn hex_line(line: usize, chunk: &[u8], out: &mut Vec<u8>) {
    put(out, format_args!("{:08x} ", line * 16));
    (0..16).for_each(|i| match chunk.get(i) {
        Some(byte) => put(out, format_args!(" {byte:02x}")),
        None => out.extend_from_slice(b"   "),
    });
    out.extend_from_slice(b"  ");
    out.extend(chunk.iter().map(|&b| if b.is_ascii_graphic() || b == b' ' { b } else { b'.' }));
    out.push(b'\n');
}

fn hex(shown: &OutputRecord<'_>, out: &mut Vec<u8>) {
    let record = shown.record;
    put(out, format_args!("{}-{}@{} {}\n", shown.topic, shown.partition, record.offset, record.timestamp));
    let mut dump = |what: &[u8], bytes: Option<&[u8]>| match bytes {
        None => {
            out.extend_from_slice(what);
            out.extend_from_slice(b"  null\n");
        }
        Some(bytes) => {
            for (line, chunk) in bytes.chunks(16).enumerate() {
                out.extend_from_slice(what);
                out.extend_from_slice(b"  ");
                hex_line(line, chunk, out);
            }
            if bytes.is_empty() {
                out.extend_from_slice(what);
                out.extend_from_slice(b"  empty\n");
            }
        }
    };
    dump(b"  key  ", record.key);
    for (key, value) in record.headers.clone() {
        dump(&[b"  header ", key].concat(), value);
    }
    dump(b"  value", record.value);
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::{Builder, Codec, decode};

    fn show(output: &Output) -> String {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(1000, Some(b"k\"1"), Some(b"value"), &[(b"h", Some(b"v")), (b"n", None)]);
        builder.push(1001, None, Some(&[0xff, 0]), &[]);
        builder.push(-1, Some(b"k"), None, &[]);
        builder.set_position(7, 3);
        let batch = builder.finish();
        let decoded = decode(&batch, 10_000).unwrap();
        let mut out = Vec::new();
        for record in &decoded {
            let record = &record.unwrap();
            let timestamp_type = decoded.header.timestamp_type();
            output
                .write(&OutputRecord { topic: "t", partition: 2, leader_epoch: 3, timestamp_type, record }, &mut out)
                .unwrap();
        }
        String::from_utf8_lossy(&out).into_owned()
    }

    fn text(flags: &[&str]) -> Text {
        let flags: Vec<_> = flags.iter().map(|flag| (*flag).to_string()).collect();
        Text::new(&Properties::load(None, "--formatter-property", &flags).unwrap(), None, None).unwrap()
    }

    #[test]
    fn kafkas_text() {
        assert_eq!(show(&Output::Text(Box::new(text(&[])))), "value\n\u{fffd}\0\nnull\n");
        let all = [
            "print.timestamp=true",
            "print.key=true",
            "print.offset=true",
            "print.partition=true",
            "print.headers=true",
        ];
        let all = text(&[&all[..], &["print.epoch=true", "key.separator=|", "null.literal=NIL"]].concat());
        assert_eq!(
            show(&Output::Text(Box::new(all))),
            "CreateTime:1000|Partition:2|Offset:7|Epoch:3|h:v,n:NIL|k\"1|value\n\
             CreateTime:1001|Partition:2|Offset:8|Epoch:3|NO_HEADERS|NIL|\u{fffd}\0\n\
             NO_TIMESTAMP|Partition:2|Offset:9|Epoch:3|NO_HEADERS|k|NIL\n"
        );
        let mut some = text(&[]);
        some.print(&["offset".into(), "key".into()]).unwrap();
        assert_eq!(show(&Output::Text(Box::new(some.clone()))), "Offset:7\tk\"1\nOffset:8\tnull\nOffset:9\tk\n");
        assert!(some.print(&["colour".into()]).is_err());
    }

    #[test]
    fn json_lines() {
        let lines = show(&Output::Json);
        let values: Vec<serde_json::Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(values[0]["key"], "k\"1");
        assert_eq!(values[0]["headers"], serde_json::json!([{"key": "h", "value": "v"}, {"key": "n", "value": null}]));
        assert_eq!(values[1]["value"], serde_json::json!({"base64": "/wA="}));
        assert_eq!((&values[2]["value"], &values[2]["offset"]), (&serde_json::Value::Null, &serde_json::json!(9)));
        let pretty = show(&Output::Pretty);
        assert!(pretty.starts_with("{\n  \"topic\": \"t\",\n  \"partition\": 2,"), "{pretty}");
        let first: serde_json::Value = serde_json::Deserializer::from_str(&pretty).into_iter().next().unwrap().unwrap();
        assert_eq!(first, values[0]);
    }

    #[test]
    fn json_layouts_are_exact() {
        let pretty = r#"{
  "topic": "t",
  "partition": 2,
  "offset": 7,
  "timestamp": 1000,
  "timestamp_type": "CreateTime",
  "leader_epoch": 3,
  "headers": [{"key": "h","value": "v"},{"key": "n","value": null}],
  "key": "k\"1",
  "value": "value"
}
"#;
        assert_eq!(&show(&Output::Pretty)[..pretty.len()], pretty);

        let compact = pretty.replace([' ', '\n'], "");
        assert_eq!(show(&Output::Json).lines().next(), Some(compact.as_str()));
    }

    #[test]
    fn templates_and_meta() {
        let template = Output::Template(r"%t/%p@%o %T %k=%v [%h] %K %V\n".parse().unwrap());
        assert_eq!(
            show(&template),
            "t/2@7 1000 k\"1=value [h=v,n=NULL] 3 5\nt/2@8 1001 =\u{fffd}\0 [] -1 2\nt/2@9 -1 k= [] 1 -1\n"
        );
        assert_eq!(show(&Output::Meta), "t\t2\t7\t1000\t3\t5\t2\nt\t2\t8\t1001\t-1\t2\t0\nt\t2\t9\t-1\t1\t-1\t0\n");
        assert!(show(&Output::Hex).contains("  value  00000000  ff 00 "));
    }
}
