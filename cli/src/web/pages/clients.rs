//! The connected applications and the refused clients, of the cluster or of one topic.

use super::matches_search;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_client::admin::applications::{Application, Clients, Identity, NOT_SUPPORTED, Refused, Selection, list_clients};
use kq_client::connection::Kafka;
use minijinja::{Value, context};
use std::collections::BTreeSet;

/// The topics that one cell names, and the refusals on the page.
const TOPICS_MAX: usize = 10;
const REFUSED_MAX: usize = 50;

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    kafka.refresh::<&str>(&[])?;
    page(request, kafka, None)
}

pub(crate) fn of_topic(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    kafka.refresh(&[name])?;
    kafka.topic(name)?;
    page(request, kafka, Some(name))
}

fn page(request: &Request, kafka: &mut Kafka, name: Option<&str>) -> Result<Reply, Failure> {
    let topics = name.map(|name| [name.to_owned()]);
    let listed =
        list_clients(kafka, Selection { topics: topics.as_ref().map(|names| &names[..]), ..Selection::default() });
    let is_unsupported = listed.as_ref().is_err_and(|failure| failure.code == NOT_SUPPORTED);
    let Clients { mut applications, mut refused, mut failures } =
        if is_unsupported { Clients::default() } else { listed? };
    let matches = |it: &Identity| {
        [&it.address, &it.principal, &it.client_id, &it.software].into_iter().any(|text| matches_search(request, text))
    };
    applications.retain(|it| {
        let mut names = it.writes.union(&it.reads).chain(&it.listeners).chain(&it.protocols);
        matches(&it.identity) || names.any(|name| matches_search(request, name))
    });
    refused.retain(|it| matches(&it.identity) || matches_search(request, &it.reason));
    let refused: Vec<Value> = refused.iter().take(REFUSED_MAX).map(refused_row).collect();
    let (rows, pager) = table(request, applications, application_row)?;
    let warning = failures.pop().map(|failure| failure.message);
    Ok(Reply::page("clients.html", context! { name, rows, pager, refused, warning, is_unsupported }))
}

fn application_row(application: &Application) -> Value {
    let Identity { address, principal, client_id, software } = &application.identity;
    let topics = |all: &BTreeSet<String>| {
        context! { names => Vec::from_iter(all.iter().take(TOPICS_MAX)), more => all.len().saturating_sub(TOPICS_MAX) }
    };
    context! {
        address,
        principal,
        client_id,
        software,
        listeners => application.listeners,
        // A listener that is named after its protocol is shown once.
        protocols => Vec::from_iter(application.protocols.difference(&application.listeners)),
        age => application.age_ms,
        writes => topics(&application.writes),
        reads => topics(&application.reads),
        bytes_in => application.bytes_in_per_second,
        bytes_out => application.bytes_out_per_second,
        throttled => application.throttled_percent,
        last_error => application.last_error_text(),
    }
}

fn refused_row(refused: &Refused) -> Value {
    let Identity { address, principal, client_id, .. } = &refused.identity;
    context! { address, principal, client_id, reason => refused.reason, count => refused.count, ms_ago => refused.ms_ago }
}
