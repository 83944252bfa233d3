//! Browses, filters and tails the records of a topic.

use super::payload::Payload;
use crate::client::Kafka;
use crate::client::consumer::filter::Condition;
use crate::client::consumer::range::Point;
use crate::client::consumer::scan::{Cursor, Field, Found, Scan};
use crate::client::offsets::{TopicPartition, select_partitions};
use crate::failure::Failure;
use crate::time::{now_ms, parse_time};
use crate::web::request::{Request, encode};
use crate::web::route::Reply;
use kq::config::excerpt;
use kq::error::ErrorCode;
use kq::record::Record;
use minijinja::{Value, context};

const PAGE_RECORDS: usize = 50;
/// Maximum number of partitions that are read together. The link to the next page holds an offset for each.
const PARTITIONS_MAX: usize = 500;
/// Bytes shown of a key or value in a list, and on the record's own page.
const LISTED_BYTES_MAX: usize = 8 << 10;
const SINGLE_BYTES_MAX: usize = 1 << 20;

enum Filter<'a> {
    All,
    /// Text that the key, the value or a header contains.
    Text(&'a str),
    Condition(Condition),
}

impl<'a> Filter<'a> {
    fn parse(text: Option<&'a str>) -> Result<Filter<'a>, Failure> {
        match text {
            None => Ok(Filter::All),
            Some(text) if matches!(text.split_once(':'), Some(("k" | "v" | "h", _))) => {
                text.parse().map(Filter::Condition).map_err(|why: String| Failure::usage(format!("filter: {why}")))
            }
            Some(text) => Ok(Filter::Text(text)),
        }
    }

    fn accepts(&self, record: &Record<'_>) -> bool {
        match self {
            Filter::All => true,
            Filter::Condition(condition) => condition.holds(record),
            Filter::Text(text) => {
                let headers = record.headers.clone().flat_map(|(name, value)| [Some(name), value]);
                let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
                fields.any(|bytes| String::from_utf8_lossy(bytes).contains(*text))
            }
        }
    }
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

/// Links to the same selection of records, at a cursor or at its beginning.
fn link(request: &Request, cursor: &Cursor) -> String {
    let pairs: Vec<String> = cursor.iter().map(|(partition, offset)| format!("{partition}.{offset}")).collect();
    let pairs = pairs.join("_");
    let kept = ["name", "from", "at", "partition", "q"].into_iter();
    let mut query: Vec<(&str, &str)> = kept.filter_map(|name| Some((name, request.get(name)?))).collect();
    if !pairs.is_empty() {
        query.push(("cursor", pairs.as_str()));
    }
    format!("records?{}", encode(&query))
}

fn start_point(request: &Request, from: &str) -> Result<Point, Failure> {
    let missing = || Failure::usage(format!("enter the {from} to start at"));
    match from {
        "newest" | "oldest" | "tail" => Ok(Point::Start),
        "offset" => request.number("at")?.map(Point::At).ok_or_else(missing),
        "time" => {
            let text = request.get("at").ok_or_else(missing)?;
            parse_time(text.trim(), now_ms()).map(Point::Time).map_err(Failure::usage)
        }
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

fn row(record: &Found, as_hex: bool) -> Value {
    let payload = |field: &Option<Field>| field.as_ref().map(|field| Payload::new(field, as_hex));
    let headers: Vec<(Payload, Option<Payload>)> =
        record.headers.iter().map(|(name, value)| (Payload::new(name, false), payload(value))).collect();
    context! {
        partition => record.partition,
        offset => record.offset,
        timestamp => Some(record.timestamp).filter(|time| *time >= 0),
        key => payload(&record.key),
        value => payload(&record.value),
        header_count => record.header_count,
        headers,
    }
}

pub fn browse(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let from = request.get("from").unwrap_or("newest");
    let start = start_point(request, from)?;
    let filter = Filter::parse(request.get("q"))?;
    let mut cursor = parse_cursor(request.get("cursor"))?;
    let (partitions, warning) = readable_partitions(kafka, name, request.number("partition")?)?;
    // A live tail reads backwards to its cursor, so that it stays current on a busy topic.
    let (is_tail, is_backward) = (from == "tail", from == "newest");
    let scan = Scan {
        partitions: &partitions,
        from: start,
        lower: if is_backward { Cursor::new() } else { cursor.clone() },
        upper: if is_backward { cursor.clone() } else { Cursor::new() },
        newest_first: is_tail || is_backward,
        records_max: PAGE_RECORDS,
        field_bytes_max: LISTED_BYTES_MAX,
        filter: &|record| filter.accepts(record),
    };
    let scanned = scan.run(kafka)?;
    let unread = scanned.unread.values().map(|range| range.end.saturating_sub(range.start).max(0));
    let unread = unread.fold(0, i64::saturating_add);
    if is_tail {
        cursor.extend(scanned.ends);
    } else {
        let next =
            scanned.unread.iter().map(|(index, range)| (*index, if is_backward { range.end } else { range.start }));
        cursor.extend(next);
    }
    let page = context! {
        name,
        warning,
        is_tail,
        is_backward,
        unread,
        mode => from,
        rows => scanned.records.iter().map(|record| row(record, false)).collect::<Vec<_>>(),
        examined => scanned.examined,
        ended_early => scanned.ended_early,
        first_url => link(request, &Cursor::new()),
        next_url => link(request, &cursor),
    };
    Ok(Reply::page("records.html", page))
}

pub fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let (Some(partition), Some(offset)) = (request.number::<i32>("partition")?, request.number::<i64>("offset")?)
    else {
        return Err(Failure::usage("partition and offset are required"));
    };
    let (partitions, _) = readable_partitions(kafka, name, Some(partition))?;
    let scan = Scan {
        partitions: &partitions,
        from: Point::Start,
        lower: Cursor::from([(partition, offset)]),
        upper: Cursor::from([(partition, offset.saturating_add(1))]),
        newest_first: false,
        records_max: 1,
        field_bytes_max: SINGLE_BYTES_MAX,
        filter: &|_| true,
    };
    let record = scan.run(kafka)?.records.pop().ok_or_else(|| {
        Failure::new("RECORD_NOT_FOUND", format!("{name}-{partition} has no record at offset {offset}"))
            .hint("the record may have been deleted or compacted, or the offset belongs to a transaction marker")
    })?;
    Ok(Reply::page("record.html", context! { name, record => row(&record, request.get("hex").is_some()) }))
}
