//! Lists the brokers, including fenced ones, with their partition counts and log directories.

use super::demotion::{DemotionKind, list_demotions};
use crate::connection::{Kafka, To};
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::api::describe_log_dirs::{DescribeLogDirs, DescribeLogDirsRequest, DescribeLogDirsResult};
use kq::client::Broker;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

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
    /// Only [`rows_with_demotions`] sets it.
    pub demoted: Option<DemotionKind>,
}

/// Returns all brokers with their partition counts.
///
/// # Errors
/// If the cluster is unreachable.
pub fn rows(kafka: &mut Kafka) -> Result<Vec<Row>, Failure> {
    kafka.refresh_all()?;
    let fenced = fenced(kafka)?;
    let cluster = &kafka.cluster;
    let row = |(broker, fenced): (&Broker, bool)| {
        let controller = cluster.controller == Some(broker.id);
        (
            broker.id,
            Row { broker: broker.clone(), leaders: 0, replicas: 0, out_of_sync: 0, controller, fenced, demoted: None },
        )
    };
    let up = cluster.brokers.values().map(|broker| (broker, false));
    let fenced = fenced.iter().filter(|broker| !cluster.brokers.contains_key(&broker.id)).map(|broker| (broker, true));
    let mut rows: BTreeMap<i32, Row> = up.chain(fenced).map(row).collect_map();
    for partition in cluster.topics.values().flat_map(|topic| &topic.partitions) {
        for id in &partition.replicas {
            let Some(row) = rows.get_mut(id) else { continue };
            row.leaders += usize::from(partition.leader == Some(*id));
            row.replicas += 1;
            row.out_of_sync += usize::from(!partition.isr.contains(id));
        }
    }
    Ok(rows.into_values().collect())
}

/// As [`rows`], with the marks of demoted brokers.
///
/// # Errors
/// If the cluster is unreachable.
pub fn rows_with_demotions(kafka: &mut Kafka) -> Result<Vec<Row>, Failure> {
    let rows = rows(kafka)?;
    let marks = list_demotions(kafka)?;
    Ok(rows.into_iter().map(|row| Row { demoted: marks.get(&row.broker.id).copied(), ..row }).collect())
}

/// Whether the cluster reports fenced brokers (KIP-1073).
///
/// # Errors
/// If no broker is reachable.
pub(crate) fn reports_fenced_brokers(kafka: &mut Kafka) -> Result<bool, Failure> {
    let version = kafka.link(To::Any)?.connection().version_of::<DescribeCluster>();
    Ok(version.is_ok_and(|version| version >= 2))
}

/// False also if the cluster does not report its fenced brokers.
///
/// # Errors
/// If no broker is reachable.
pub(crate) fn are_all_up(kafka: &mut Kafka) -> Result<bool, Failure> {
    Ok(reports_fenced_brokers(kafka)? && fenced(kafka)?.is_empty())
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

/// A log directory of a broker.
pub struct LogDir {
    pub broker: i32,
    pub path: String,
    pub error: ErrorCode,
    pub replicas: usize,
    pub bytes: i64,
    pub total_bytes: Option<i64>,
    pub usable_bytes: Option<i64>,
    pub is_cordoned: bool,
    pub parts: Vec<ReplicaLog>,
}

/// The log of a replica in one directory.
pub struct ReplicaLog {
    pub topic: String,
    pub partition: i32,
    pub bytes: i64,
    pub offset_lag: i64,
    /// This is the copy that a move between directories is writing.
    pub is_future: bool,
}

/// Describes a broker's log directories.
///
/// # Errors
/// If the request fails.
pub fn log_dirs(kafka: &mut Kafka, id: i32) -> Result<Vec<LogDir>, Failure> {
    let answer = kafka.call::<DescribeLogDirs>(To::Broker(id), &DescribeLogDirsRequest { topics: None })?;
    let response = answer.read()?;
    let error = ErrorCode::from_code(response.error_code);
    if !error.is_none() {
        return Err(Failure::from_error_code(error, format!("broker {id}"), None));
    }
    let dir = |dir: &DescribeLogDirsResult<'_>| {
        let mut parts: Vec<ReplicaLog> = Vec::new();
        for topic in &dir.topics {
            parts.extend(topic.partitions.iter().map(|log| ReplicaLog {
                topic: topic.name.to_string(),
                partition: log.partition_index,
                bytes: log.partition_size,
                offset_lag: log.offset_lag,
                is_future: log.is_future_key,
            }));
        }
        LogDir {
            broker: id,
            path: dir.log_dir.to_string(),
            error: ErrorCode::from_code(dir.error_code),
            replicas: parts.len(),
            bytes: parts.iter().map(|part| part.bytes).sum(),
            total_bytes: Some(dir.total_bytes).filter(|&bytes| bytes >= 0),
            usable_bytes: Some(dir.usable_bytes).filter(|&bytes| bytes >= 0),
            is_cordoned: dir.is_cordoned,
            parts,
        }
    };
    Ok(response.results.iter().map(dir).collect())
}
