//! A broker's disks, replicas and settings.

use super::{DETAILS_TIMEOUT, matches_search, settings};
use crate::web::clients::is_broker_lost;
use crate::web::overview::replica_state;
use crate::web::paging::{sort, table};
use crate::web::request::Request;
use crate::web::route::Reply;
use kq::client::Partition;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_client::admin::brokers::{self, LogDir, ReplicaLog};
use kq_client::admin::configs::{Documented, Entity, describe_configs};
use kq_client::connection::{Kafka, host_port};
use minijinja::{Value, context};
use std::collections::BTreeMap;

fn requested_id(request: &Request) -> Result<NodeId, Failure> {
    request.number("id")?.ok_or_else(|| Failure::usage("id is required"))
}

fn not_found(id: NodeId) -> Failure {
    Failure::new("BROKER_NOT_FOUND", format!("broker {id} is down or not part of the cluster"))
}

fn disk_row(dir: &LogDir) -> Value {
    let space = dir.total_bytes.zip(dir.usable_bytes).filter(|(total, _)| *total > 0);
    let is_online = dir.error.is_none();
    context! {
        path => dir.path,
        error => (!is_online).then(|| dir.error.name()),
        replica_count => is_online.then_some(dir.replicas),
        log_bytes => is_online.then_some(dir.bytes),
        free_bytes => dir.usable_bytes,
        total_bytes => dir.total_bytes,
        used_percent => space.map(|(total, usable)| 100.0 * (total - usable) as f64 / total as f64),
    }
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let id = requested_id(request)?;
    let found = brokers::rows(kafka)?.into_iter().find(|row| row.broker.id == id).ok_or_else(|| not_found(id))?;
    let described = (!found.fenced).then(|| kafka.with_timeout(DETAILS_TIMEOUT, |kafka| brokers::log_dirs(kafka, id)));
    let responds = !matches!(&described, Some(Err(failure)) if is_broker_lost(failure));
    let (dirs, warning) = match described.transpose() {
        Ok(dirs) => (dirs.unwrap_or_default(), None),
        Err(failure) => (Vec::new(), Some(failure.message)),
    };
    // By topic, partition and whether it is the copy that a move between directories is writing.
    let mut logs: BTreeMap<(&str, i32, bool), (&str, &ReplicaLog)> = BTreeMap::new();
    for dir in &dirs {
        for log in &dir.parts {
            logs.insert((log.topic.as_str(), log.partition, log.is_future), (dir.path.as_str(), log));
        }
    }
    let mut replicas: Vec<(&str, &Partition)> = Vec::new();
    for topic in kafka.cluster.topics.values().filter(|topic| matches_search(request, &topic.name)) {
        let hosted = topic.partitions.iter().filter(|partition| partition.replicas.contains(&id));
        replicas.extend(hosted.map(|partition| (topic.name.as_str(), partition)));
    }
    let (rows, pager) = table(request, replicas, |&(topic, partition)| {
        let log = logs.get(&(topic, partition.index, false));
        context! {
            topic,
            partition => partition.index,
            state => replica_state(partition, id, responds),
            bytes => log.map(|(_, log)| log.bytes),
            directory => log.map(|(path, _)| path),
            moving_to => logs.get(&(topic, partition.index, true)).map(|(path, _)| path),
        }
    })?;
    let mut disks: Vec<Value> = dirs.iter().map(disk_row).collect();
    sort(request, &mut disks, Value::clone);
    let page = context! {
        id,
        rows,
        pager,
        disks,
        warning,
        address => host_port(&found.broker.host, found.broker.port),
        rack => found.broker.rack,
        fenced => found.fenced,
        leaders => if responds { Some(found.leaders) } else { None },
        replicas => found.replicas,
        out_of_sync => if responds { Some(found.out_of_sync) } else { None },
        size => (!dirs.is_empty()).then(|| dirs.iter().map(|dir| dir.bytes).fold(0, i64::saturating_add)),
    };
    Ok(Reply::page("broker.html", page))
}

pub(crate) fn list_settings(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let id = requested_id(request)?;
    let broker = kafka.cluster.brokers.get(&id).ok_or_else(|| not_found(id))?.clone();
    let described = describe_configs(kafka, &[Entity::Broker(id)], Documented::Yes)?.pop();
    let (rows, pager) = settings::page(request, described.transpose()?.unwrap_or_default())?;
    let address = host_port(&broker.host, broker.port);
    Ok(Reply::page("broker_settings.html", context! { id, address, rows, pager, rack => broker.rack }))
}
