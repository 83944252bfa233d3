//! The overview page, with health, throughput and the partition map, and the list of brokers.

mod map;
mod monitor;

pub(crate) use map::replica_state;
pub(crate) use monitor::Monitor;

use super::chart::{self, Chart};
use super::pages::topic_counts;
use super::paging::sort;
use super::request::Request;
use super::route::{Reply, Route};
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_client::admin::problems::NO_RESPONSE;
use kq_client::connection::{Kafka, host_port};
use kq_client::procedures::health::Health;
use kq_client::procedures::throughput::Rate;
use minijinja::{Value, context};
use monitor::Snapshot;

pub(crate) const ROUTES: &[Route] = &[Route::get("", overview), Route::get("brokers", list_brokers)];

/// Rows in the table of the busiest topics.
const BUSIEST_TOPICS_MAX: usize = 5;

fn overview(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let snapshot = request.monitor.snapshot(kafka)?;
    let (blocks, pager) = map::page(request, &snapshot)?;
    let health = snapshot.health.as_ref().ok();
    let mut reasons = health.map(Health::reasons).unwrap_or_default();
    let problems = health.map(|health| health.problems.as_slice()).unwrap_or_default();
    let is_unlisted = |id: &&i32| !problems.iter().any(|problem| problem.node == **id && problem.kind == NO_RESPONSE);
    reasons.extend(
        snapshot
            .unresponsive
            .iter()
            .filter(is_unlisted)
            .map(|id| format!("broker {id} cannot be reached from the console")),
    );
    let context = context! {
        health,
        // Only a controller records that a broker has died, and only after its session has expired.
        may_be_outdated => !snapshot.unresponsive.is_empty() || health.is_some_and(|health| health.controller.is_none()),
        reasons,
        blocks,
        pager,
        warnings => health.map(Health::warnings).unwrap_or_default(),
        health_error => snapshot.health.as_ref().err(),
        cluster_id => snapshot.cluster.id,
        counts => topic_counts(snapshot.cluster.topics.values()),
        records_chart => Chart::new(&snapshot.history, |rate| rate.records, chart::decimal_ceiling),
        bytes_chart => Chart::new(&snapshot.history, |rate| rate.bytes, chart::binary_ceiling),
        brokers => brokers(request, &snapshot),
        busiest => busiest_topics(&snapshot),
    };
    Ok(Reply::page("overview.html", context))
}

fn list_brokers(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let snapshot = request.monitor.snapshot(kafka)?;
    Ok(Reply::page("brokers.html", context! { brokers => brokers(request, &snapshot) }))
}

fn brokers(request: &Request, snapshot: &Snapshot) -> Vec<Value> {
    let controller = snapshot.health.as_ref().ok().and_then(|health| health.controller);
    let mut brokers = Vec::new();
    for row in &snapshot.brokers {
        let id = row.broker.id;
        let rate = snapshot.rates.brokers.get(&id).copied().unwrap_or_default();
        let is_unresponsive = snapshot.unresponsive.contains(&id);
        let state = match (row.fenced, is_unresponsive) {
            (true, _) => "down",
            (false, true) => "not responding",
            (false, false) => "up",
        };
        brokers.push(context! {
            id,
            state,
            is_controller => controller == Some(id) && !is_unresponsive,
            address => host_port(&row.broker.host, row.broker.port),
            rack => row.broker.rack,
            leaders => if is_unresponsive { None } else { Some(row.leaders) },
            replicas => row.replicas,
            out_of_sync => if is_unresponsive { None } else { Some(row.out_of_sync) },
            size => snapshot.sizes.get(&id),
            record_rate => rate.records,
            byte_rate => rate.bytes,
        });
    }
    sort(request, &mut brokers, Value::clone);
    brokers
}

fn busiest_topics(snapshot: &Snapshot) -> Vec<Value> {
    let records = |rate: &Rate| rate.records.unwrap_or(0.0);
    let mut topics: Vec<(&String, &Rate)> = snapshot.rates.topics.iter().collect();
    topics.retain(|(_, rate)| records(rate) > 0.0);
    topics.shared_sort_by(|a, b| records(b.1).total_cmp(&records(a.1)));
    topics.into_iter().take(BUSIEST_TOPICS_MAX).map(|(name, rate)| context! { name, rate }).collect()
}
