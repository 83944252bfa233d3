//! The overview page: health, throughput, brokers and the partition map.

mod chart;
mod map;
mod monitor;

pub use monitor::Monitor;

use super::request::Request;
use super::route::{Reply, Route};
use crate::client::Kafka;
use crate::client::health::Health;
use crate::client::throughput::Rate;
use crate::failure::Failure;
use chart::Chart;
use minijinja::{Value, context};
use monitor::Snapshot;

pub const ROUTES: &[Route] = &[Route::get("", overview)];

/// Rows in the table of the busiest topics.
const BUSIEST_TOPICS_MAX: usize = 5;

fn overview(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let snapshot = request.monitor.snapshot(kafka)?;
    let (blocks, pager) = map::page(request, &snapshot)?;
    let health = snapshot.health.as_ref().ok();
    let mut reasons = health.map(Health::reasons).unwrap_or_default();
    reasons.extend(snapshot.unresponsive.iter().map(|id| format!("broker {id} is not responding")));
    let topics = &snapshot.cluster.topics;
    let context = context! {
        health,
        reasons,
        blocks,
        pager,
        health_error => snapshot.health.as_ref().err(),
        cluster_id => snapshot.cluster.id,
        topic_count => topics.len(),
        partition_count => topics.values().map(|topic| topic.partitions.len()).sum::<usize>(),
        records_chart => Chart::new(&snapshot.history, |rate| rate.records, chart::decimal_ceiling),
        bytes_chart => Chart::new(&snapshot.history, |rate| rate.bytes, chart::binary_ceiling),
        brokers => brokers(&snapshot),
        busiest => busiest_topics(&snapshot),
    };
    Ok(Reply::page("overview.html", context))
}

fn brokers(snapshot: &Snapshot) -> Vec<Value> {
    let mut brokers = Vec::new();
    for row in &snapshot.brokers {
        let id = row.broker.id;
        brokers.push(context! {
            id,
            host => row.broker.host,
            port => row.broker.port,
            rack => row.broker.rack,
            fenced => row.fenced,
            unresponsive => snapshot.unresponsive.contains(&id),
            leaders => row.leaders,
            replicas => row.replicas,
            out_of_sync => row.out_of_sync,
            size => snapshot.sizes.get(&id),
            rate => snapshot.rates.brokers.get(&id),
        });
    }
    brokers
}

fn busiest_topics(snapshot: &Snapshot) -> Vec<Value> {
    let records = |rate: &Rate| rate.records.unwrap_or(0.0);
    let mut topics: Vec<(&String, &Rate)> = snapshot.rates.topics.iter().collect();
    topics.retain(|(_, rate)| records(rate) > 0.0);
    topics.sort_by(|a, b| records(b.1).total_cmp(&records(a.1)));
    topics.into_iter().take(BUSIEST_TOPICS_MAX).map(|(name, rate)| context! { name, rate }).collect()
}
