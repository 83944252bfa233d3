//! A record in the form in which it is sent.

use crate::records::consumer::output::{Output, OutputRecord};
use crate::records::registry::Decoded;
use crate::records::share::{RecordId, ShareRecord};

#[derive(Default)]
pub struct Message {
    pub id: RecordId,
    pub delivery_count: i16,
    /// Lower-case HTTP header names and their values, sorted by name.
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
    /// Whether the body is a decoded value.
    pub is_json: bool,
    /// Whether the body is a line for a batch.
    pub is_line: bool,
}

impl Message {
    /// A record for a batch is one line of JSON. Otherwise the body is the value, and the rest is in headers.
    pub fn new(record: &ShareRecord<'_>, decoded: &Decoded, is_batch: bool) -> Message {
        let mut message =
            Message { id: record.id, delivery_count: record.delivery_count, is_line: is_batch, ..Message::default() };
        if is_batch {
            // Only deserializers can fail, and this format has none.
            let _ = Output::Json.write_decoded(&record.data, decoded, &mut message.body);
        } else {
            let data = OutputRecord { record: &decoded.apply(record.data.record), ..record.data };
            let record = ShareRecord { data, ..*record };
            message.is_json = decoded.value.is_some();
            let header = |(name, value): (&str, Option<String>)| Some((format!("kq-{name}"), value?));
            message.headers.extend(record.metadata().into_iter().filter_map(header));
            message.body.extend_from_slice(record.data.record.value.unwrap_or_default());
        }
        message
    }

    /// The size in memory, roughly.
    pub fn bytes(&self) -> usize {
        self.body.len() + self.headers.iter().map(|(_, value)| value.len()).sum::<usize>()
    }
}
