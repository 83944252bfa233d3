//! Resets a group's offsets. The preview's form carries the new offsets, so exactly those are committed. A preview
//! has no fields to edit, so it cannot differ from the choice above it.

use super::groups::{describe, heading};
use super::messages::Messages;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use kq_client::admin::groups::offsets::group_offsets;
use kq_client::admin::groups::select::TopicSelection;
use kq_client::connection::Kafka;
use kq_client::connection::coordinator::explain;
use kq_client::procedures::groups::overwrite::{commit_all, offsets_of_inactive_group};
use kq_client::procedures::groups::reset_plan::{Plan, Reset, plan, read_csv_rows, to_csv};
use kq_client::procedures::groups::reset_target::Target;
use kq_client::records::commits::{Committed, Offsets};
use kq_client::records::consumer::range::Point;
use minijinja::context;

/// `Target::parse` is not used, because it also accepts a path, and a request must not read local files.
fn parse_target(request: &Request, to: &str) -> Result<Target, Failure> {
    let missing = || Failure::usage(format!("enter the {to} as the value"));
    match to {
        "position" => {
            let text = request.get("value").ok_or_else(missing)?;
            Point::parse(text.trim(), now_ms()).map(Target::from).map_err(Failure::usage)
        }
        "earliest" | "latest" if request.get("value").is_some() => {
            Err(Failure::usage(format!("the {to} offset takes no value"))
                .hint("clear the value, or move to it instead"))
        }
        "earliest" => Ok(Target::Earliest),
        "latest" => Ok(Target::Latest),
        "offset" | "time" => request.position("value", to == "time")?.map(Target::from).ok_or_else(missing),
        "shift" => request.number("value")?.map(Target::Shift).ok_or_else(missing),
        _ => Err(Failure::usage("to: expected position, earliest, latest, time, offset or shift")),
    }
}

/// The IDs of a plan's topics. Its offsets mean nothing in a new topic of the same name.
fn topic_ids(kafka: &mut Kafka, planned: &Plan) -> Result<String, Failure> {
    let mut names: Vec<&str> = planned.keys().map(|key| key.0.as_str()).collect();
    names.dedup();
    kafka.refresh(&names)?;
    let mut ids = Vec::new();
    for name in names {
        ids.push(kafka.topic(name)?.id.to_text());
    }
    Ok(ids.join(","))
}

pub(crate) fn preview(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let described = describe(kafka, name)?;
    let group = heading(&described);
    let to = if request.get("edit").is_some() { None } else { request.get("to") };
    let Some(to) = to else { return Ok(Reply::page("group_reset.html", context! { group })) };
    let target = parse_target(request, to)?;
    let selection = request.get("topic").map(|text| text.trim().parse::<TopicSelection>());
    let selection = selection.transpose().map_err(Failure::usage)?;
    let current = group_offsets(kafka, name, described.offset_kind())?;
    let Reset { plan: planned, warnings, .. } = plan(kafka, name, &current, &target, selection.as_slice())?;
    let mut replayed = 0_i64;
    let mut skipped = 0_i64;
    let mut changes = Vec::new();
    for (key, &after) in &planned {
        let before = current.get(key).map(|committed| committed.offset);
        let change = before.map(|before| after.saturating_sub(before));
        replayed = replayed.saturating_sub(change.unwrap_or(0).min(0));
        skipped = skipped.saturating_add(change.unwrap_or(0).max(0));
        changes.push((key, before, after, change));
    }
    let (rows, pager) = table(request, changes, |(key, before, after, change)| {
        context! { topic => key.0, partition => key.1, before, after, change }
    })?;
    let topic_ids = topic_ids(kafka, &planned)?;
    let page = context! {
        group,
        rows,
        pager,
        warnings,
        replayed,
        skipped,
        topic_ids,
        count => planned.len(),
        plan => to_csv(&planned),
    };
    Ok(Reply::page("group_reset.html", page))
}

pub(crate) fn commit(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    let planned = read_csv_rows(request.require("plan")?, name, Some(name)).map_err(Failure::usage)?;
    // A script may send a plan without a preview.
    if let Some(previewed) = request.get("topic-ids")
        && previewed != topic_ids(kafka, &planned)?
    {
        return Err(Failure::usage("the preview is for an earlier topic of the same name")
            .hint("nothing was changed; preview the reset again"));
    }
    let (kind, _) = offsets_of_inactive_group(kafka, name)?;
    let kind = kind.ok_or_else(|| explain(ErrorCode::GroupIdNotFound, format!("group {name}"), None))?;
    let offsets: Offsets = planned.into_iter().map(|(key, offset)| (key, Committed::at(offset))).collect_map();
    let mut failures = Vec::new();
    let messages = Messages::default();
    commit_all(kafka, &messages, name, kind, &offsets, "moved", &mut failures)?;
    let failed = failures.len();
    let count = offsets.len();
    match failures.pop() {
        Some(failure) => Err(failure.because(format!("{failed} of {count} partitions were not reset"))),
        None => Ok(Reply::redirect("group", &[("name", name)], &messages.notice("Committed the new offsets."))),
    }
}
