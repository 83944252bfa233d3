//! Lists mirrors, shows their progress, and pauses and resumes them.

use super::matches_search;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq::api::alter_mirror::MirrorAction;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::ValidateOnly;
use kq_client::admin::mirror::state::{Finding, Mirror, MirrorTopic};
use kq_client::admin::mirror::{Change, NO_MIRRORS, alter_mirror, find_mirror, list_mirrors};
use kq_client::connection::Kafka;
use minijinja::{Value, context};

/// The most findings that a page shows.
const FINDINGS_MAX: usize = 20;

fn seconds(ms: Option<i64>) -> Option<f64> {
    ms.map(|ms| ms as f64 / 1000.0)
}

fn summary(mirror: &Mirror) -> Value {
    context! {
        name => mirror.name,
        state => mirror.state,
        source => mirror.source(),
        source_cluster_id => mirror.source_cluster_id,
        topics => mirror.topics.len(),
        groups => mirror.groups,
        acls => mirror.acls,
        lag => mirror.lag(),
        lag_seconds => seconds(mirror.lag_ms()),
        topic_sync_seconds => seconds(mirror.topic_sync_age_ms),
        group_sync_seconds => seconds(mirror.group_sync_age_ms),
        bytes_per_second => mirror.bytes_per_second,
        problems => mirror.problem_count(),
        promotion_step => mirror.promotion_step,
        reversal_note => mirror.reversal_note().map(|note| note.replace('`', "")),
    }
}

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mirrors = match list_mirrors(kafka) {
        Err(failure) if failure.code == NO_MIRRORS => {
            return Ok(Reply::page("mirrors.html", context! { unsupported => true }));
        }
        listed => listed?,
    };
    let (rows, pager) = table(request, mirrors, summary)?;
    Ok(Reply::page("mirrors.html", context! { rows, pager }))
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let mirror = find_mirror(kafka, request.require("name")?)?;
    let topics: Vec<&MirrorTopic> = mirror.topics.iter().filter(|t| matches_search(request, &t.name)).collect();
    let row = |topic: &&MirrorTopic| {
        context! {
            name => topic.name,
            state => topic.state,
            partitions => topic.partitions.len(),
            percent => topic.percent(),
            lag => topic.lag(),
            lag_seconds => seconds(topic.lag_ms()),
            contact_seconds => seconds(topic.contact_age_ms()),
        }
    };
    let (rows, pager) = table(request, topics, row)?;
    let all = mirror.all_findings();
    let finding = |finding: &Finding| context! { severity => finding.severity.name(), text => finding.text() };
    let findings: Vec<Value> = all.iter().take(FINDINGS_MAX).map(finding).collect();
    let settings: Vec<(&String, &String)> = mirror.settings.iter().collect();
    let more_findings = all.len().saturating_sub(FINDINGS_MAX);
    let page = context! { rows, pager, findings, more_findings, settings, mirror => summary(&mirror) };
    Ok(Reply::page("mirror.html", page))
}

pub(crate) fn pause(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    alter(request, kafka, MirrorAction::Pause, "Paused the mirror.")
}

pub(crate) fn resume(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    alter(request, kafka, MirrorAction::Resume, "Resumed the mirror.")
}

fn alter(request: &Request, kafka: &mut Kafka, action: MirrorAction, notice: &str) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    alter_mirror(kafka, name, action, &Change::default(), ValidateOnly::No)?;
    Ok(Reply::redirect("mirror", &[("name", name)], notice))
}
