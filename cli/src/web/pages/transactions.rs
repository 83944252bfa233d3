//! Lists and describes transactional ids, and aborts an ongoing transaction.

use super::matches_search;
use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_client::admin::transactions::abort::{Method, Target, transaction_changed};
use kq_client::admin::transactions::{Filter, Listing, describe_transaction, list_transactions};
use kq_client::connection::Kafka;
use minijinja::context;

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let states = request.get("ongoing").map(|_| "Ongoing".to_owned()).into_iter().collect();
    let mut listed = list_transactions(kafka, &Filter { states, ..Filter::default() })?;
    listed.retain(|listing| matches_search(request, &listing.id));
    let count = listed.len();
    let row = |listing: &Listing| {
        context! {
            name => listing.id,
            state => listing.state,
            producer_id => listing.producer_id,
            coordinator => listing.coordinator,
        }
    };
    let (rows, pager) = table(request, listed, row)?;
    Ok(Reply::page("transactions.html", context! { rows, pager, count }))
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let found = describe_transaction(kafka, request.require("name")?)?;
    let partitions: Vec<_> = found.partitions.iter().collect();
    let (rows, pager) = table(request, partitions, |key| context! { topic => key.0, partition => key.1 })?;
    let page = context! {
        rows,
        pager,
        name => found.id,
        state => found.state,
        coordinator => found.coordinator,
        producer_id => found.producer_id,
        producer_epoch => found.producer_epoch,
        timeout_ms => found.timeout_ms,
        start_time => found.start_time,
    };
    Ok(Reply::page("transaction.html", page))
}

pub(crate) fn abort(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    request.confirm(name)?;
    let shown_start = request.number::<i64>("start_time")?;
    let shown_producer = request.number::<i64>("producer_id")?.zip(request.number::<i16>("producer_epoch")?);
    let target = Target::of_id(kafka, name)?;
    let is_same_start = matches!(target.method, Method::Fence { start_time, .. } if start_time == shown_start);
    let is_same_producer = shown_producer.is_none_or(|shown| shown == (target.producer_id, target.producer_epoch));
    if !is_same_start || !is_same_producer {
        return Err(transaction_changed().hint("reload the transaction's page, then try again"));
    }
    target.abort(kafka)?;
    Ok(Reply::redirect("transaction", &[("name", name)], "Aborted the transaction and fenced its producer."))
}
