//! Polls every broker for partition leaders, and checks that no epoch has two (I8).

use crate::client_conn::ClientConn;
use crate::history::History;
use crate::writer::{METADATA_VERSION, TOPIC};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::client::Cluster;
use std::time::Duration;

/// Fetches the metadata of one topic.
pub fn topic_metadata(link: &mut ClientConn, topic: &str) -> Result<Cluster, String> {
    metadata(link, Some(vec![MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }]))
}

/// Fetches the metadata of all topics.
pub fn all_metadata(link: &mut ClientConn) -> Result<Cluster, String> {
    metadata(link, None)
}

fn metadata(link: &mut ClientConn, topics: Option<Vec<MetadataRequestTopic<'_>>>) -> Result<Cluster, String> {
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let answer = link.call::<Metadata>(&request, METADATA_VERSION)?;
    let mut cluster = Cluster::default();
    cluster.absorb(&answer.read().map_err(|error| error.to_string())?);
    Ok(cluster)
}

/// Polls one broker until the run ends.
pub fn watch(broker: i32, history: &History) {
    let mut link = None;
    while !history.is_over() {
        std::thread::sleep(Duration::from_millis(100));
        if link.is_none() {
            link = ClientConn::open(broker, Duration::from_secs(1)).ok();
        }
        let Some(open) = &mut link else { continue };
        let Ok(cluster) = topic_metadata(open, TOPIC) else {
            link = None;
            continue;
        };
        for partition in cluster.topics.get(TOPIC).map_or(&[][..], |topic| &topic.partitions) {
            if let Some(leader) = partition.leader {
                history.record_leader(partition.index, partition.leader_epoch, leader);
            }
        }
    }
}
