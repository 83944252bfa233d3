//! `kq console-producer`: writes records from standard input or a file to a topic.
//!
//! The producer is idempotent by default. It prints the record count to stderr on exit, and exits with code 1 if any
//! record could not be sent. With a transactional id, it commits at the end of the input and otherwise aborts.

pub(crate) mod args;
mod new_topic;

pub(crate) use args::ProducerArgs;
use kq_cli_base::wait;
use kq_client::connection::{Kafka, URL_SETTING};
use kq_client::records::console::escape::unescape;
use kq_client::records::console::template::{Field, Piece, Template};
use kq_client::records::producer::message::{self, LineReader, Message};
use kq_client::records::producer::sender::Sender;
use kq_client::records::producer::{csv, json};
use kq_client::records::registry::{Encoder, Part};

use crate::cmd::Ctx;
use crate::input::records::{Delimiter, Source};
use crate::output::{Ui, no_reader};
use args::InputFormat;
use kq_cli_base::failure::{BAD_INPUT, Failure, NOT_SENT};
use kq_cli_base::signal::stop_flag;
use kq_cli_base::time::now_ms;
use std::borrow::Cow;
use std::io::{IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const RECORDS_PER_CLOCK_READ: u64 = 64;

/// The parser for the selected input format.
enum Reader {
    Lines(LineReader),
    Template(Vec<Piece>),
    Json,
    Csv(Option<Box<csv::Table>>),
}

impl Reader {
    /// Parses one record. Returns `None` for a CSV header row or an empty JSON or CSV line.
    fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<Option<Message<'a>>, String> {
        match self {
            Reader::Lines(lines) => lines.parse(bytes).map(Some),
            Reader::Template(pieces) => message::by_template(pieces, bytes).map(Some),
            Reader::Json | Reader::Csv(_) if bytes.trim_ascii().is_empty() => Ok(None),
            // Skip Excel's `sep=` line. The delimiter is detected from the header row.
            Reader::Csv(None) if matches!(bytes, [b's', b'e', b'p', b'=', _]) => Ok(None),
            Reader::Json => json::parse(bytes).map(Some),
            Reader::Csv(Some(table)) => table.parse(bytes).map(Some),
            Reader::Csv(none) => {
                *none = Some(Box::new(csv::Table::new(bytes)?));
                Ok(None)
            }
        }
    }
}

/// Runs the command.
///
/// # Errors
/// Fails if the topic does not exist, the input is invalid, or a record could not be sent.
pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &ProducerArgs) -> Result<(), Failure> {
    let properties = args.properties()?;
    let (reader, cut) = match (&args.format, args.input.unwrap_or_default()) {
        (Some(template), _) => {
            let (pieces, end) = message::split_end(template);
            if !pieces.contains(&Piece::Field(Field::Value)) && !args.tombstone {
                return Err(only_tombstones("the template has no %v", "add %v"));
            }
            (Reader::Template(pieces), if end == b"\n" { Delimiter::Line } else { Delimiter::Bytes(end) })
        }
        (None, InputFormat::Raw) => (Reader::Lines(LineReader::new(&properties)), Delimiter::Line),
        (None, InputFormat::Json) => (Reader::Json, Delimiter::TextLine),
        (None, InputFormat::Csv) => (Reader::Csv(None), Delimiter::TextLine),
    };
    if args.whole && matches!(reader, Reader::Csv(_)) {
        return Err(Failure::usage("--whole cannot be used with --input csv"));
    }
    args.format.iter().chain(&args.ack_format).filter_map(Template::warning).for_each(|warning| ui.warn(warning));
    let mut source = Source::open(args.file.as_deref(), if args.whole { Delimiter::Nothing } else { cut })?;
    let mut kafka = ctx.kafka(ui, &args.connect(), args.max_block_ms.map(Duration::from_millis))?;
    let sending = args.producer_config(kafka.settings())?;
    let linger = sending.linger;
    let is_transactional = sending.transaction.is_some();
    let encoders = args.encoders(kafka.settings()).map_err(|failure| match failure.is_from_registry() {
        true => failure.and_hint("--no-registry writes the input as it is"),
        false => failure,
    })?;
    for encoder in &encoders {
        ui.note(format!("encoding each {} with {}", encoder.part.name(), encoder.name));
        if !matches!(reader, Reader::Json) {
            encoder.require_message()?;
        }
    }
    if !args.no_registry
        && args.proto.proto.is_none()
        && kafka.settings().get(URL_SETTING).is_some_and(|url| !url.is_empty())
        && encoders.iter().all(|it| it.part != Part::Value)
    {
        ui.note(format!("the registry has no subject {}-value, so values are written as they are", args.topic));
    }
    let mut sender = new_topic::open_sender(ui, &mut kafka, &args.topic, sending, args.yes)?;
    sender.acknowledgements = args.ack_format.is_some().then(Vec::new);
    if let Some(partition) = args.partition.filter(|&partition| !sender.has_partition(partition)) {
        return Err(Failure::usage(format!("--partition {partition}: topic {} has no such partition", args.topic)));
    }
    let interrupted = stop_flag()?;
    let mut job = Job {
        args,
        reader,
        encoders,
        linger,
        taken: 0,
        number: 0,
        // A transaction has all of its input or none.
        skips_mistakes: !is_transactional,
        mistakes: 0,
        started: Instant::now(),
        clock_ms: now_ms(),
        interrupted,
    };
    let taken = match args.values.as_slice() {
        [] => job.run(ui, &mut kafka, &mut source, &mut sender),
        values => values.iter().try_for_each(|value| job.take(ui, &mut kafka, &mut sender, value.as_bytes())),
    };
    if is_transactional {
        return end_transaction(ui, &mut kafka, args, sender, taken, &job.interrupted);
    }
    // Records accepted before an error are still sent.
    let flushed = flush(ui, &mut kafka, args, &mut sender);
    ui.flush()?;
    let failed = sender.failed + job.mistakes;
    ui.note(format!("{} produced, {failed} failed", sender.produced));
    taken?;
    flushed?;
    if job.interrupted.load(Ordering::Relaxed) {
        std::process::exit(130);
    }
    match failed {
        0 => Ok(()),
        failed => Err(Failure::new(NOT_SENT, format!("{failed} records were not written to {}", args.topic))),
    }
}

/// Sends all buffered records and prints their acknowledgements as they arrive.
fn flush(ui: &mut Ui, kafka: &mut Kafka, args: &ProducerArgs, sender: &mut Sender) -> Result<(), Failure> {
    print_acknowledgements(ui, args, sender)?;
    while !sender.is_idle() {
        flush_some(ui, kafka, args, sender)?;
    }
    ui.flush()
}

/// Like [`flush`], but waits for only one response.
fn flush_some(ui: &mut Ui, kafka: &mut Kafka, args: &ProducerArgs, sender: &mut Sender) -> Result<(), Failure> {
    let flushed = sender.flush_some(kafka, ui);
    flushed.and(print_acknowledgements(ui, args, sender))?;
    ui.flush()
}

/// Prints `--ack-format` for each record that has been acknowledged since the last call.
fn print_acknowledgements(ui: &mut Ui, args: &ProducerArgs, sender: &mut Sender) -> Result<(), Failure> {
    let (Some(template), Some(batches)) = (&args.ack_format, &mut sender.acknowledgements) else { return Ok(()) };
    let mut out = Vec::new();
    for batch in batches.drain(..) {
        for index in 0..batch.records as i64 {
            let offset = if batch.base_offset < 0 { -1 } else { batch.base_offset + index };
            for piece in &template.pieces {
                let _ = match piece {
                    Piece::Bytes(bytes) => out.write_all(bytes),
                    Piece::Field(Field::Topic) => out.write_all(args.topic.as_bytes()),
                    Piece::Field(Field::Partition) => write!(out, "{}", batch.partition),
                    Piece::Field(Field::Offset) => write!(out, "{offset}"),
                    Piece::Field(Field::Timestamp) => write!(out, "{}", batch.append_time_ms),
                    Piece::Field(_) => Ok(()),
                };
            }
        }
    }
    ui.bytes(&out)
}

/// Commits if all of the input was read and written, and aborts otherwise.
fn end_transaction(
    ui: &mut Ui,
    kafka: &mut Kafka,
    args: &ProducerArgs,
    mut sender: Sender,
    mut result: Result<(), Failure>,
    interrupted: &AtomicBool,
) -> Result<(), Failure> {
    while result.is_ok() && !sender.is_idle() && !interrupted.load(Ordering::Relaxed) {
        result = flush_some(ui, kafka, args, &mut sender);
    }
    let result = result.and_then(|()| sender.check_failures()).and_then(|()| ui.flush());
    let produced = sender.produced;
    let Some(transaction) = sender.take_transaction(kafka, ui) else { return result };
    // Acknowledgements remain only if the transaction is about to be aborted, whose cause is the error to report.
    let _ = print_acknowledgements(ui, args, &mut sender);
    // Ctrl-C also ends the process that writes to a pipe, so the end of the input alone does not mean success.
    if result.is_ok() && !interrupted.load(Ordering::Relaxed) {
        transaction.commit(kafka, ui)?;
        ui.note(format!("{produced} produced, 0 failed"));
        ui.note(format!("transaction {} committed", transaction.id()));
        return Ok(());
    }
    transaction.abort(kafka, ui);
    match result {
        // A closed stdout would otherwise exit with code 0, although nothing was committed.
        Err(failure) if failure.code == no_reader().code => Err(Failure::new("STDOUT", failure.message)),
        Err(failure) => Err(failure),
        Ok(()) => {
            let _ = ui.flush();
            std::process::exit(130)
        }
    }
}

struct Job<'a> {
    args: &'a ProducerArgs,
    reader: Reader,
    encoders: Vec<Encoder>,
    linger: Duration,
    taken: u64,
    number: u64,
    /// Whether a mistake at the prompt is reported and counted. Otherwise it ends the input.
    skips_mistakes: bool,
    mistakes: u64,
    started: Instant,
    /// The last reading of the clock, which is never older than the buffered input.
    clock_ms: i64,
    interrupted: Arc<AtomicBool>,
}

/// The refusal of an input format without values, which would delete its keys from a compacted topic.
fn only_tombstones(cause: &str, fix: &str) -> Failure {
    Failure::refusal("DATA_LOSS", format!("{cause}, so every record would be a tombstone"))
        .hint(format!("{fix}, or pass -Z to delete these keys"))
}

impl Job<'_> {
    fn run(&mut self, ui: &mut Ui, kafka: &mut Kafka, source: &mut Source, sender: &mut Sender) -> Result<(), Failure> {
        let prompts = self.args.file.is_none() && std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        let progress = source.size().map(|bytes| ui.progress("bytes of input", bytes));
        let is_plain = self.is_plain();
        // The lengths of the CSV rows of only separators, which are records only if another row follows.
        let mut blank_rows: Vec<usize> = Vec::new();
        while !source.is_done() && !self.interrupted.load(Ordering::Relaxed) {
            while let Some(range) = source.next() {
                let lacked_heading = matches!(self.reader, Reader::Csv(None));
                if let (false, Reader::Csv(Some(table))) = (prompts || range.is_empty(), &self.reader) {
                    if table.is_blank(source.bytes(range.clone())) {
                        blank_rows.push(range.len());
                        continue;
                    }
                    let delimiter = table.delimiter();
                    for length in blank_rows.drain(..) {
                        self.take(ui, kafka, sender, &vec![delimiter; length])?;
                    }
                }
                if is_plain {
                    self.take_plain(ui, kafka, sender, source.bytes(range))?;
                } else {
                    match self.take(ui, kafka, sender, source.bytes(range)) {
                        Err(failure) if prompts && self.skips_mistakes && failure.code == BAD_INPUT => {
                            ui.error(&failure);
                            self.mistakes += 1;
                        }
                        taken => taken?,
                    }
                }
                if let (true, Reader::Csv(Some(table))) = (lacked_heading, &self.reader) {
                    source.use_csv_rows(table.delimiter());
                    if !table.has_values() && !self.args.tombstone {
                        return Err(only_tombstones("the input has no value column", "name a column `value`"));
                    }
                }
                if self.interrupted.load(Ordering::Relaxed) {
                    return Ok(());
                }
            }
            sender.send_lingered(kafka, ui)?;
            print_acknowledgements(ui, self.args, sender)?;
            progress.iter().for_each(|progress| progress.at(source.read_bytes));
            if !source.is_ready(Some(Duration::ZERO)) {
                source.flush_until_input(sender, self.linger, &self.interrupted, |sender| {
                    flush_some(ui, kafka, self.args, sender)
                })?;
                sender.check_failures()?;
                if prompts && !source.is_ready(Some(Duration::ZERO)) {
                    eprint!("> ");
                }
                if !source.is_ready(None) {
                    continue;
                }
            }
            source.fill()?;
            self.clock_ms = now_ms();
        }

        if !blank_rows.is_empty() {
            ui.warn(format!(
                "the last {} row(s) have only separators, and were skipped (hint: to write such a row, quote a cell)",
                blank_rows.len()
            ));
        }
        if self.args.whole && source.read_bytes == 0 {
            ui.warn("the input is empty, so no record was written (hint: --value '' writes an empty one)");
        }
        Ok(())
    }

    /// Whether each line is sent once and at once, as a value without headers.
    fn is_plain(&self) -> bool {
        let args = self.args;
        let keeps_values = self.encoders.is_empty() && args.null_value.is_none() && !args.tombstone;
        let sends_at_once = args.repeat == 1 && args.rate.is_none() && !args.sync && args.ack_format.is_none();
        matches!(&self.reader, Reader::Lines(lines) if lines.has_only_values())
            && keeps_values
            && sends_at_once
            && args.headers.is_empty()
    }

    /// Like [`Job::take`], without the [`Message`], which is a quarter of a short line's cost.
    fn take_plain(&mut self, ui: &Ui, kafka: &mut Kafka, sender: &mut Sender, line: &[u8]) -> Result<(), Failure> {
        let timestamp = self.args.timestamp.unwrap_or_else(|| self.default_timestamp());
        let key = self.args.key.as_ref().map(|key| key.as_bytes());
        sender.push(kafka, ui, self.args.partition, timestamp, key, Some(line), &[])?;
        self.taken += 1;
        sender.check_failures()
    }

    fn take(&mut self, ui: &mut Ui, kafka: &mut Kafka, sender: &mut Sender, bytes: &[u8]) -> Result<(), Failure> {
        self.number += 1;
        // A blank line is skipped, unless it is a null or fits the schemas.
        if !self.encoders.is_empty()
            && self.args.values.is_empty()
            && matches!(self.reader, Reader::Lines(_))
            && bytes.trim_ascii().is_empty()
            && !self.args.tombstone
            && self.args.null_value.as_deref().is_none_or(|null| unescape(null)[..] != *bytes)
            && self.encoders.iter().any(|it| it.part == Part::Value && it.encode(bytes).is_err())
        {
            return Ok(());
        }
        let message = self.reader.read(bytes).map_err(|why| {
            let failure = Failure::new(BAD_INPUT, format!("record {} of the input: {why}", self.number));
            match self.reader {
                Reader::Lines(_) => {
                    failure.hint("use --reader-property ignore.error=true to accept lines without separators")
                }
                _ => failure,
            }
        })?;
        let Some(mut message) = message else { return Ok(()) };
        if let Some(null) = self.args.null_value.as_deref().map(unescape) {
            let drop_null = |bytes: &mut Option<Cow<'_, [u8]>>| {
                if bytes.as_deref() == Some(&null[..]) {
                    *bytes = None;
                }
            };
            drop_null(&mut message.key);
            drop_null(&mut message.value);
            message.headers.iter_mut().for_each(|(_, value)| drop_null(value));
        }
        if self.args.tombstone && message.value.as_deref() == Some(&[]) {
            message.value = None;
        }
        let args = self.args;
        if let Some(key) = &args.key {
            message.key = Some(key.as_bytes().into());
        }
        self.encode(&mut message)?;
        let mut headers = if message.headers.is_empty() { Vec::new() } else { message.header_refs() };
        for header in &args.headers {
            headers.push((header.key.as_bytes(), Some(header.value.as_bytes())));
        }
        let partition = self.args.partition.or(message.partition);
        let timestamp = self.args.timestamp.or(message.timestamp);
        let key = message.key.as_deref();
        let value = message.value.as_deref();
        for _ in 0..self.args.repeat {
            self.pace(ui, kafka, sender)?;
            let timestamp = timestamp.unwrap_or_else(|| self.default_timestamp());
            sender.push(kafka, ui, partition, timestamp, key, value, &headers)?;
            if args.ack_format.is_some() {
                print_acknowledgements(ui, args, sender)?;
            }
            self.taken += 1;
            if self.args.sync {
                flush(ui, kafka, self.args, sender)?;
            }
            sender.check_failures()?;
            if self.interrupted.load(Ordering::Relaxed) {
                break;
            }
        }
        Ok(())
    }

    /// Reading the clock is a large part of a short record's cost. So a few records that were read together share a
    /// time, unless an option spreads them out.
    fn default_timestamp(&mut self) -> i64 {
        if self.taken.is_multiple_of(RECORDS_PER_CLOCK_READ) || self.args.rate.is_some() || self.args.sync {
            self.clock_ms = now_ms();
        }
        self.clock_ms
    }

    /// Replaces each part that has a schema with its encoding. A null stays null.
    fn encode(&self, message: &mut Message<'_>) -> Result<(), Failure> {
        for encoder in &self.encoders {
            let part = encoder.part;
            let schema = &encoder.name;
            let Some(text) = (if part == Part::Key { &mut message.key } else { &mut message.value }) else { continue };
            if message.protobuf_messages[part as usize].is_none() {
                encoder.require_message()?;
            }
            let encoded =
                encoder.encode_as(message.protobuf_messages[part as usize].as_deref(), text).map_err(|why| {
                    let what =
                        format!("record {} of the input: the {} does not fit {schema}", self.number, part.name());
                    let failure = Failure::new(BAD_INPUT, format!("{what}: {why}"));
                    match self.args.proto.proto {
                        Some(_) => failure,
                        None => failure
                            .hint("`kq schema get` shows the schema, and --no-registry writes the input as it is"),
                    }
                })?;
            *text = encoded.into();
            // The header of a copied record would name another schema.
            message.headers.retain(|(name, _)| **name != *part.header());
        }
        Ok(())
    }

    /// Waits until the next record is due.
    fn pace(&mut self, ui: &mut Ui, kafka: &mut Kafka, sender: &mut Sender) -> Result<(), Failure> {
        let Some(rate) = self.args.rate else { return Ok(()) };
        let due = Duration::try_from_secs_f64(self.taken as f64 / rate).unwrap_or(Duration::MAX);
        if due.saturating_sub(self.started.elapsed()) > self.linger && !self.interrupted.load(Ordering::Relaxed) {
            flush(ui, kafka, self.args, sender)?;
        }
        wait::pause_unless(&self.interrupted, due.saturating_sub(self.started.elapsed()));
        sender.send_lingered(kafka, ui)
    }
}
