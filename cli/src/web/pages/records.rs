//! Browses, filters and tails the records of a topic.

use super::payload::{Field, Payload, Style};
use super::record_decoding::{Decoding, Reading, decoder_options};
use crate::output::printable;
use crate::web::clients::registry;
use crate::web::request::{Request, encode};
use crate::web::route::Reply;
use kq_base::record::Record;
use kq_base::types::{ErrorCode, TopicId};
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::records::consumer::fetcher::Fetched;
use kq_client::records::consumer::filter::Filter;
use kq_client::records::consumer::key_search::is_key;
use kq_client::records::consumer::range::Point;
use kq_client::records::consumer::scan::{Cursor, HiddenReason, Scan, Scanned};
use kq_client::records::offsets::{refuse_time_as_offset, select_partitions};
use kq_config::excerpt;
use minijinja::{Value, context};

const PAGE_RECORDS: usize = 50;
/// Maximum number of partitions that are read together. The link to the next page holds an offset for each.
const PARTITIONS_MAX: usize = 500;
/// Bytes shown of a key, of a value and of all headers together: in a list, and on the record's own page.
const LISTED_BYTES_MAX: usize = 8 << 10;
const SINGLE_BYTES_MAX: usize = 1 << 20;
const HEADERS_SHOWN_MAX: usize = 100;
/// The parameters that choose decoders, and those that select records.
const DECODER_PARAMS: [&str; 2] = ["key_as", "value_as"];
const SELECTION_PARAMS: [&str; 7] = ["name", "from", "at", "partition", "q", "with_key", "last"];

fn parse_filter(text: Option<&str>) -> Result<Filter, Failure> {
    let Some(text) = text.filter(|text| !text.trim().is_empty()) else { return Ok(Filter::default()) };
    Filter::with_plain_text(text).map_err(|why| Failure::usage(format!("filter: {why}")))
}

/// Parses `PARTITION.OFFSET` pairs that are separated by underscores. Neither character needs escaping in a URL.
fn parse_cursor(text: Option<&str>) -> Result<Cursor, Failure> {
    let pair = |pair: &str| -> Option<(i32, i64)> {
        let (partition, offset) = pair.split_once('.')?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    };
    let Some(text) = text else { return Ok(Cursor::new()) };
    let cursor: Option<Cursor> = text.split('_').map(pair).collect();
    cursor.ok_or_else(|| Failure::usage(format!("cursor: `{}` is not a list of offsets", excerpt(text))))
}

/// The query of the request's parameters with these names.
fn query(request: &Request, names: &[&str]) -> String {
    encode(&names.iter().filter_map(|&name| Some((name, request.get(name)?))).collect::<Vec<_>>())
}

/// The query for the same selection of records, at a cursor or at its beginning. A cursor comes with the ID of its
/// topic, because its offsets mean nothing in a new topic of the same name.
fn query_at(request: &Request, topic_id: TopicId, cursor: &Cursor) -> String {
    let kept = query(request, &[&SELECTION_PARAMS[..], &DECODER_PARAMS[..]].concat());
    let pairs: Vec<String> = cursor.iter().map(|(partition, offset)| format!("{partition}.{offset}")).collect();
    if pairs.is_empty() { kept } else { format!("{kept}&topic_id={}&cursor={}", topic_id.to_text(), pairs.join("_")) }
}

/// The oldest position to read. A typed one applies in every order.
fn start_point(request: &Request, from: &str) -> Result<Point, Failure> {
    let typed = request.position("at", from == "time")?;
    match from {
        "newest" | "oldest" | "tail" => Ok(typed.unwrap_or(Point::Start)),
        "offset" | "time" => typed.ok_or_else(|| Failure::usage(format!("enter the {from} to start at"))),
        _ => Err(Failure::usage("from: expected newest, oldest, offset, time or tail")),
    }
}

/// Returns the selected partitions that have a leader, and a warning about those that are left out.
fn readable_partitions(
    kafka: &mut Kafka,
    name: &str,
    chosen: Option<i32>,
) -> Result<(Vec<TopicPartition>, Option<String>), Failure> {
    kafka.refresh(&[name])?;
    kafka.topic(name)?;
    let mut partitions = select_partitions(kafka, name, chosen.as_slice())?;
    let selected = partitions.len();
    partitions.truncate(PARTITIONS_MAX);
    let kept = partitions.len();
    partitions.retain(|key| kafka.cluster.leader(name, key.1).is_ok());
    if partitions.is_empty() {
        return Err(Failure::from_error_code(ErrorCode::LeaderNotAvailable, format!("topic {name}"), None));
    }
    let warning = if selected > kept {
        Some(format!("Only the first {kept} of {selected} partitions are read. Enter a partition to read another."))
    } else {
        let offline = kept - partitions.len();
        (offline > 0).then(|| format!("{offline} of {kept} partitions have no leader, so their records are missing."))
    };
    Ok((partitions, warning))
}

/// A record that has passed the filter.
pub(crate) struct Match<'a> {
    pub fetched: &'a Fetched<'a>,
    /// The record with its decoded key and value.
    pub record: &'a Record<'a>,
    /// How the key and the value were decoded.
    pub readings: &'a [Reading; 2],
    pub mark: Option<HiddenReason>,
}

/// The records that a request selects.
pub(crate) struct Selection<'a> {
    pub name: &'a str,
    topic_id: TopicId,
    /// Whether the request's cursor was dropped, because it belongs to an earlier topic of this name.
    is_recreated: bool,
    /// The value of the parameter `from`.
    mode: &'a str,
    start: Point,
    cursor: Cursor,
    /// Exclusive offsets that replace the log ends of a forward scan.
    limit: Cursor,
    filter: Filter,
    key: Option<&'a str>,
    /// Whether only the newest record of the key is selected.
    is_last: bool,
    /// Says how that record was chosen, once it has been read.
    caveat: Option<String>,
    partitions: Vec<TopicPartition>,
    /// Says which partitions are left out.
    pub warning: Option<String>,
    pub decoding: Decoding,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(request: &'a Request, kafka: &mut Kafka) -> Result<Selection<'a>, Failure> {
        let name = request.require("name")?;
        let mode = request.get("from").unwrap_or("newest");
        let start = start_point(request, mode)?;
        let filter = parse_filter(request.get("q"))?;
        let key = request.get("with_key");
        let is_last = request.get("last").is_some();
        if is_last && key.is_none() {
            return Err(Failure::usage("enter the key whose newest record to show"));
        }
        if is_last && mode == "tail" {
            return Err(Failure::usage("a live tail cannot show only the newest record").hint("choose Newest first"));
        }
        let mut cursor = parse_cursor(request.get("cursor"))?;
        let decoders = DECODER_PARAMS.map(|param| request.get("hex").map(|_| "hex").or(request.get(param)));
        let decoding = Decoding::new(registry(kafka)?, decoders)?;
        let (partitions, warning) = readable_partitions(kafka, name, request.number("partition")?)?;
        if let Point::At(offset) = start {
            refuse_time_as_offset(kafka, &partitions, offset)?;
        }

        let topic_id = kafka.topic(name)?.id;
        let is_recreated = request.get("topic_id").is_some_and(|earlier| earlier != topic_id.to_text());
        if is_recreated {
            cursor.clear();
        }
        Ok(Selection {
            name,
            topic_id,
            is_recreated,
            mode,
            start,
            cursor,
            limit: Cursor::new(),
            filter,
            key,
            is_last,
            caveat: None,
            partitions,
            warning,
            decoding,
        })
    }

    fn is_backward(&self) -> bool {
        self.mode == "newest" || self.is_last
    }

    /// Whether earlier pages cover a part of the selection.
    pub(crate) fn is_continued(&self) -> bool {
        !self.cursor.is_empty() && !self.is_last
    }

    /// Reads the record at the request's partition and offset.
    pub(crate) fn read_one<T>(
        &mut self,
        request: &Request,
        kafka: &mut Kafka,
        keep: impl Fn(&Match<'_>) -> (T, usize),
    ) -> Result<T, Failure> {
        let (Some(partition), Some(offset)) = (request.number::<i32>("partition")?, request.number::<i64>("offset")?)
        else {
            return Err(Failure::usage("partition and offset are required"));
        };
        self.mode = "offset";
        self.is_last = false;
        self.cursor = Cursor::from([(partition, offset)]);
        self.limit = Cursor::from([(partition, offset.saturating_add(1))]);
        let name = self.name;
        self.read(kafka, 1, keep)?.records.pop().ok_or_else(|| {
            Failure::new("RECORD_NOT_FOUND", format!("{name}-{partition} has no record at offset {offset}"))
                .hint("the record may have been deleted or compacted, or the offset belongs to a transaction marker")
        })
    }

    /// Reads up to `records_max` records. `keep` returns what is needed of each, and its size in bytes.
    pub(crate) fn read<T>(
        &mut self,
        kafka: &mut Kafka,
        records_max: usize,
        keep: impl Fn(&Match<'_>) -> (T, usize),
    ) -> Result<Scanned<T>, Failure> {
        let is_backward = self.is_backward();
        let scan = Scan {
            partitions: &self.partitions,
            from: self.start,
            lower: if is_backward { Cursor::new() } else { self.cursor.clone() },
            upper: if is_backward { self.cursor.clone() } else { self.limit.clone() },
            // A live tail reads backwards to its cursor, so that it stays current on a busy topic.
            newest_first: is_backward || self.mode == "tail",
            records_max,
        };
        let decoding = &mut self.decoding;
        let filter = &self.filter;
        let key = self.key;
        let mut select = |fetched: &Fetched<'_>, mark: Option<HiddenReason>| {
            let readings = decoding.read(fetched.topic, fetched.record);
            if key.is_some_and(|key| !is_key(key, fetched.record.key, readings[0].text.as_deref())) {
                return None;
            }
            let record = Record {
                key: readings[0].text.as_deref().or(fetched.record.key),
                value: readings[1].text.as_deref().or(fetched.record.value),
                ..fetched.record.clone()
            };
            filter.holds(&record).then(|| keep(&Match { fetched, record: &record, readings: &readings, mark }))
        };
        if !self.is_last {
            return scan.run(kafka, &mut select);
        }
        let (scanned, caveat) = scan.run_for_newest(kafka, &mut select)?;
        self.caveat = caveat;
        Ok(scanned)
    }
}

/// The number of offsets that later pages cover.
pub(crate) fn unread_offsets<T>(scanned: &Scanned<T>) -> i64 {
    let unread = scanned.unread.values().map(|range| range.end.saturating_sub(range.start).max(0));
    unread.fold(0, i64::saturating_add)
}

/// What a page shows of a record. Many rows never reach the page, so they are laid out later.
struct Row {
    partition: i32,
    offset: i64,
    timestamp: i64,
    mark: Option<HiddenReason>,
    /// The key and the value, each with its size before decoding.
    parts: [Option<(Field, usize, Reading)>; 2],
    headers: Vec<(Field, Option<Field>)>,
    /// The number of headers, including those that were not kept.
    header_count: usize,
}

impl Row {
    /// Returns the row, and the number of bytes that it has copied.
    fn copy(found: &Match<'_>, bytes_max: usize) -> (Row, usize) {
        let raw = found.fetched.record;
        let record = found.record;
        let mut budget = bytes_max;
        let mut copied = 0;
        let mut headers = Vec::new();
        for (name, value) in record.headers.clone().take(HEADERS_SHOWN_MAX) {
            headers.push((Field::copy(name, &mut budget), value.map(|value| Field::copy(value, &mut budget))));
        }
        let [key, value] = found.readings;
        let parts = [(record.key, raw.key, key), (record.value, raw.value, value)].map(|(bytes, raw, reading)| {
            let mut left = bytes_max;
            let field = Field::copy(bytes?, &mut left);
            copied += bytes_max - left;
            Some((field, raw?.len(), reading.without_text()))
        });
        let partition = found.fetched.partition;
        let offset = record.offset;
        let timestamp = record.timestamp;
        let header_count = record.headers.len();
        let row = Row { partition, offset, timestamp, mark: found.mark, parts, headers, header_count };
        (row, copied + bytes_max - budget)
    }

    fn lay_out(&self) -> Value {
        let [key, value] = self.parts.each_ref().map(|part| {
            part.as_ref().map(|(field, raw_size, reading)| {
                context! {
                    payload => Payload::new(field, reading.style),
                    raw_size,
                    decoder => reading.decoder,
                    schema => reading.schema.map(|id| id.to_string()),
                    problem => reading.problem.as_deref().map(printable),
                }
            })
        });
        let header = |field: &Field| Payload::new(field, Style::Unindented);
        let headers: Vec<(Payload, Option<Payload>)> =
            self.headers.iter().map(|(name, value)| (header(name), value.as_ref().map(header))).collect();
        context! {
            partition => self.partition,
            offset => self.offset,
            timestamp => Some(self.timestamp).filter(|time| *time >= 0),
            mark => self.mark.map(HiddenReason::name),
            header_count => self.header_count,
            key,
            value,
            headers,
        }
    }
}

pub(crate) fn browse(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut selection = Selection::new(request, kafka)?;
    let scanned = selection.read(kafka, PAGE_RECORDS, |found| Row::copy(found, LISTED_BYTES_MAX))?;
    let is_tail = selection.mode == "tail";
    let is_backward = selection.is_backward();
    let mut next = selection.cursor.clone();
    if is_tail {
        next.extend(&scanned.ends);
    } else {
        let unread = scanned.unread.iter();
        next.extend(unread.map(|(index, range)| (*index, if is_backward { range.end } else { range.start })));
    }
    let page = context! {
        is_tail,
        is_backward,
        name => selection.name,
        mode => selection.mode,
        start_offset => if let Point::At(offset) = selection.start { Some(offset) } else { None },
        start_time => if let Point::Time(ms) = selection.start { Some(ms) } else { None },
        warning => selection.warning,
        caveat => selection.caveat,
        is_recreated => selection.is_recreated,
        undecoded => selection.decoding.failure,
        has_registry => selection.decoding.has_registry(),
        decoders => decoder_options(),
        decoder_query => query(request, &DECODER_PARAMS),
        unread => unread_offsets(&scanned),
        rows => scanned.records.iter().map(Row::lay_out).collect::<Vec<_>>(),
        examined => scanned.examined,
        ended_early => scanned.ended_early,
        first_url => format!("records?{}", query_at(request, selection.topic_id, &Cursor::new())),
        next_url => format!("records?{}", query_at(request, selection.topic_id, &next)),
        export_url => format!("records-export?{}", query_at(request, selection.topic_id, &selection.cursor)),
    };
    Ok(Reply::page("records.html", page))
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mut selection = Selection::new(request, kafka)?;
    let name = selection.name;
    let row = selection.read_one(request, kafka, |found| Row::copy(found, SINGLE_BYTES_MAX))?;
    let page = context! {
        name,
        record => row.lay_out(),
        undecoded => selection.decoding.failure,
        decoder_query => query(request, &DECODER_PARAMS),
    };
    Ok(Reply::page("record.html", page))
}
