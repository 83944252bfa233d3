//! Lists a share group's dead letters, and sends them back to their topics.

use super::groups::{describe, heading};
use super::payload::{Field, Payload, Style};
use crate::output::printable;
use crate::web::paging::sort;
use crate::web::request::{Request, encode};
use crate::web::route::Reply;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, TopicPartition};
use kq_client::procedures::redrive::{
    DEAD_LETTER, LetterState, NEWEST_LETTERS_MAX, NO_DEAD_LETTER_TOPIC, Position, Progress, Redrive, TopicSummary,
    dead_letter_group,
};
use kq_client::records::consumer::fetcher::Fetched;
use kq_client::records::consumer::range::Point;
use kq_client::records::consumer::scan::{Cursor, HiddenReason, Scan};
use minijinja::{Value, context};
use std::sync::{Mutex, TryLockError};

/// Bytes kept of a key, a value or a header. The page shows only their beginning.
const FIELD_BYTES_MAX: usize = 256;

/// Locked during a redrive, because two at once may both send a record, as after a double click.
static RUNNING: Mutex<()> = Mutex::new(());

fn letter_row(fetched: &Fetched<'_>, progress: Option<&Progress>) -> Value {
    let letter = fetched.record;
    let header = |field: &str| {
        let wanted = format!("{DEAD_LETTER}{field}");
        let value = letter.headers.clone().find(|(name, _)| *name == wanted.as_bytes())?.1?;
        Some(printable(&String::from_utf8_lossy(&value[..value.len().min(FIELD_BYTES_MAX)])))
    };
    let number = |field: &str| header(field)?.parse::<i64>().ok();
    let payload = |bytes: &[u8]| {
        let mut budget = FIELD_BYTES_MAX;
        Payload::new(&Field::copy(bytes, &mut budget), Style::Unindented)
    };
    let key = (fetched.topic.to_owned(), fetched.partition);
    let state = progress.map(|progress| match progress.state(&key, letter.offset) {
        LetterState::Waiting => "waiting",
        LetterState::Redriven => "redriven",
        LetterState::Lost => "lost",
        LetterState::RedrivenOrSkipped => "redriven or skipped",
    });
    context! {
        state,
        position => Position { partition: fetched.partition, offset: letter.offset }.to_string(),
        partition => fetched.partition,
        offset => letter.offset,
        timestamp => letter.timestamp,
        origin => (header("topic"), number("partition"), number("offset")),
        deliveries => number("delivery.count"),
        reason => header("message"),
        key => letter.key.map(payload),
        value => letter.value.map(payload),
    }
}

fn summary_row((topic, summary): (&String, &TopicSummary)) -> Value {
    context! {
        topic,
        sent => summary.sent,
        without_headers => summary.without_headers,
        duplicates => summary.duplicates,
        lost => summary.lost,
        aborted => summary.aborted,
        superseded => summary.superseded,
    }
}

/// Limits the redrive to the dead letters in the parameters `letter`, if there are any, and returns their positions.
fn select(request: &Request, kafka: &mut Kafka, redrive: &mut Redrive) -> Result<Vec<String>, Failure> {
    let texts = request.params.iter().filter(|(name, _)| name == "letter");
    let positions: Result<Vec<Position>, String> =
        texts.flat_map(|(_, text)| text.split(',')).map(str::parse).collect();
    let positions = positions.map_err(Failure::usage)?;
    if !positions.is_empty() {
        redrive.select(kafka, &positions)?;
    } else if request.get("preview") == Some("selection") {
        return Err(Failure::usage("no dead letter is selected").hint("tick at least one in the list"));
    }
    Ok(positions.iter().map(Position::to_string).collect())
}

/// With the parameter `preview`, the page also shows what a redrive would send.
pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let group = heading(&describe(kafka, name)?);
    let mut redrive = match Redrive::new(kafka, name) {
        Err(failure) if failure.code == NO_DEAD_LETTER_TOPIC || failure.is(ErrorCode::UnknownTopicOrPartition) => {
            return Ok(Reply::page("dead_letters.html", context! { group, missing => failure }));
        }
        redrive => redrive?,
    };
    if let Some(other) = request.get("topic").filter(|topic| *topic != redrive.dead_letter_topic) {
        let message = format!("the dead-letter topic of group {name} is {}, not {other}", redrive.dead_letter_topic);
        return Err(Failure::new("DEAD_LETTER_TOPIC_CHANGED", message).hint("open the group's dead letters again"));
    }
    let selected = select(request, kafka, &mut redrive)?;
    let topic = redrive.dead_letter_topic.as_str();
    let ends = redrive.ends();
    let partitions: Vec<TopicPartition> = (0..).zip(&ends).map(|(index, _)| (topic.to_owned(), index)).collect();
    let scan = Scan {
        partitions: &partitions,
        from: Point::Start,
        lower: Cursor::new(),
        upper: Cursor::new(),
        newest_first: true,
        records_max: NEWEST_LETTERS_MAX,
    };
    // A user may read the dead letters without the right to redrive them.
    let progress = redrive.progress(kafka).ok();
    let mut scanned = scan.run(kafka, &mut |fetched: &Fetched<'_>, _: Option<HiddenReason>| {
        redrive.is_own(fetched.record).then(|| (letter_row(fetched, progress.as_ref()), 4 * FIELD_BYTES_MAX))
    })?;
    sort(request, &mut scanned.records, Value::clone);
    let plan = request.get("preview").map(|_| redrive.run(kafka, true)).transpose()?.unwrap_or_default();
    let planned = plan.topics;
    let filter = format!("h:{DEAD_LETTER}group=^{}$", regex::escape(name));
    let page = context! {
        group,
        topic,
        selected,
        passed => plan.passed,
        rows => scanned.records,
        has_more => scanned.unread.values().any(|offsets| !offsets.is_empty()),
        records_query => encode(&[("name", topic), ("q", filter.as_str())]),
        planned => planned.iter().map(summary_row).collect::<Vec<_>>(),
        planned_count => planned.values().map(|summary| summary.sent).sum::<u64>(),
        ends => ends.iter().map(i64::to_string).collect::<Vec<_>>().join(","),
    };
    Ok(Reply::page("dead_letters.html", page))
}

/// If the record is a dead letter, redirects to the preview of its redrive.
pub(super) fn preview_of(fetched: &Fetched<'_>) -> Option<Reply> {
    let group = dead_letter_group(fetched.record)?;
    let letter = Position { partition: fetched.partition, offset: fetched.record.offset }.to_string();
    let query =
        [("name", group.as_str()), ("topic", fetched.topic), ("preview", "selection"), ("letter", letter.as_str())];
    Some(Reply::redirect(
        "group-dead-letters",
        &query,
        "Nothing was sent yet. A dead letter goes back to its original topic.",
    ))
}

/// Sends the dead letters that the preview has covered.
pub(crate) fn redrive(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    let ends: Result<Vec<i64>, _> = request.require("ends")?.split(',').map(str::parse).collect();
    let ends = ends.map_err(|_| Failure::usage("ends: expected a list of offsets"))?;
    // A poisoned lock is held too.
    let running = RUNNING.try_lock();
    if matches!(running, Err(TryLockError::WouldBlock)) {
        return Err(Failure::new("REDRIVE_RUNNING", "this console is already running a redrive")
            .hint("wait for it, then preview again"));
    }
    let mut redrive = Redrive::new(kafka, name)?;
    if request.get("topic") != Some(redrive.dead_letter_topic.as_str()) {
        return Err(Failure::new("DEAD_LETTER_TOPIC_CHANGED", "the dead-letter topic has changed; nothing was sent")
            .hint("preview again"));
    }
    redrive.stop_at(&ends);
    select(request, kafka, &mut redrive)?;
    let summaries = redrive.run(kafka, false)?.topics;
    let (sent, lost) = summaries.values().fold((0, 0), |(sent, lost), topic| (sent + topic.sent, lost + topic.lost));
    let mut notice = format!("Sent {sent} {} again.", if sent == 1 { "record" } else { "records" });
    if lost > 0 {
        notice.push_str(&format!(" {lost} could not be sent, because neither the original nor a copy exists."));
    }
    Ok(Reply::redirect("group-dead-letters", &[("name", name)], &notice))
}
