//! Lists the brokers, including fenced ones, with their partition counts.

use super::{Kafka, To};
use crate::output::failure::Failure;
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::client::Broker;

/// A broker and its partition counts.
pub struct Row {
    pub broker: Broker,
    /// Number of partitions led.
    pub leaders: usize,
    /// Number of replicas hosted.
    pub replicas: usize,
    /// Number of hosted replicas outside the ISR.
    pub out_of_sync: usize,
    /// Metadata reports this broker as the controller.
    pub controller: bool,
    /// Registered but not heartbeating.
    pub fenced: bool,
}

/// Returns all brokers with their partition counts.
///
/// # Errors
/// If the cluster is unreachable.
pub fn rows(kafka: &mut Kafka) -> Result<Vec<Row>, Failure> {
    kafka.refresh_all()?;
    let fenced = fenced(kafka)?;
    let cluster = &kafka.cluster;
    let partitions = || cluster.topics.values().flat_map(|topic| &topic.partitions);
    let row = |(broker, fenced): (&Broker, bool)| {
        let id = broker.id;
        Row {
            broker: broker.clone(),
            leaders: partitions().filter(|p| p.leader == Some(id)).count(),
            replicas: partitions().filter(|p| p.replicas.contains(&id)).count(),
            out_of_sync: partitions().filter(|p| p.replicas.contains(&id) && !p.isr.contains(&id)).count(),
            controller: cluster.controller == Some(id),
            fenced,
        }
    };
    let up = cluster.brokers.values().map(|broker| (broker, false));
    let fenced = fenced.iter().filter(|broker| !cluster.brokers.contains_key(&broker.id)).map(|broker| (broker, true));
    let mut rows: Vec<Row> = up.chain(fenced).map(row).collect();
    rows.sort_by_key(|row| row.broker.id);
    Ok(rows)
}

/// Whether the cluster reports fenced brokers (KIP-1073).
///
/// # Errors
/// If no broker is reachable.
pub fn reports_fenced_brokers(kafka: &mut Kafka) -> Result<bool, Failure> {
    let version = kafka.link(To::Any)?.connection().version_of::<DescribeCluster>();
    Ok(version.is_ok_and(|version| version >= 2))
}

fn fenced(kafka: &mut Kafka) -> Result<Vec<Broker>, Failure> {
    let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    if !reports_fenced_brokers(kafka)? {
        return Ok(Vec::new());
    }
    let answer = kafka.call::<DescribeCluster>(To::Any, &request)?;
    let response = answer.read()?;
    let fenced = response.brokers.iter().filter(|broker| broker.is_fenced).map(|broker| Broker {
        id: broker.broker_id,
        host: broker.host.to_string(),
        port: u16::try_from(broker.port).unwrap_or(0),
        rack: broker.rack.as_ref().map(ToString::to_string),
    });
    Ok(fenced.collect())
}
