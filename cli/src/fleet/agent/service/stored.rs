//! Reads what a host's data directories hold, whether or not kqd is running: the cluster that they belong to, and the
//! copy of its metadata.

use super::Deployment;
use super::ownership::is_data;
use crate::agent::{AgentRequest, Link};
use crate::host::Agent;
use kq_base::collections::CollectMap;
use kq_base::types::Uuid;
use kq_cli_base::failure::{Failure, Kind};
use kq_log::checkpoint::{META_PROPERTIES, MetaProperties};
use kq_log::parse_dir_name;
use kq_meta::{Image, METADATA_TOPIC, directory};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A [`PartitionSample`] names at most this many partitions.
const NAMES_MAX: usize = 10;
/// Size of the frames that carry exported metadata.
const FRAME_BYTES: usize = 1 << 20;

/// Request: describe the data directories. Makes no changes.
#[derive(Debug, Serialize, Deserialize)]
pub struct InspectData(pub Deployment);

/// The content of a host's data directories.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredData {
    /// `None` if the directories hold neither metadata nor partitions. Their `meta.properties` may then have a
    /// placeholder.
    pub cluster_id: Option<String>,
    /// The IDs of the directories (KIP-858).
    pub directory_ids: Vec<String>,
    pub has_partitions: bool,
    /// The copy of the metadata if there is one, or the reason why it cannot be read.
    pub metadata: Result<Option<MetadataCopy>, String>,
}

/// A node's copy of the metadata log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MetadataCopy {
    /// Each recovery of the quorum raises it.
    pub formation: u64,
    /// The formation before any recovery.
    pub first_formation: u64,
    pub term: u64,
    pub index: u64,
    /// The time of the last entry, in milliseconds since the Unix epoch.
    pub written_ms: i64,
    /// The nodes that have a vote now. After a recovery, that is only the first node until others have rejoined.
    pub voters: Vec<i32>,
}

impl StoredData {
    /// The copy of the metadata, if there is a readable one.
    pub fn copy(&self) -> Option<&MetadataCopy> {
        self.metadata.as_ref().ok()?.as_ref()
    }
}

impl AgentRequest for InspectData {
    const NAME: &'static str = "inspect-data";
    type Response = StoredData;

    fn handle(self, _: &mut Link) -> Result<StoredData, Failure> {
        let dirs = &data_dirs(&self.0);
        for dir in dirs {
            kqd::refuse_foreign(dir).map_err(|why| Failure { kind: Kind::Preflight, ..Failure::new("DATA", why) })?;
        }
        let is_denied =
            |dir: &&PathBuf| fs::read_dir(dir).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
        let summary = match (kqd::recovery::describe(&log_dirs(&self.0)), dirs.iter().find(is_denied)) {
            // An agent without sudo must not take a directory that it cannot read for an empty one.
            (Ok(None), Some(dir)) => Err(format!("no permission to read {}", dir.display())),
            (summary, _) => summary,
        };
        let identities: Vec<MetaProperties> = dirs.iter().filter_map(|dir| identity(dir)).collect();
        let has_lost_metadata = dirs.iter().any(|dir| dir.join(kqd::LOCATION_FILE).exists())
            && !dirs.iter().any(|dir| kqd::has_metadata_log(dir));
        let has_partitions = dirs.iter().any(|dir| has_partitions(dir));
        let cluster_id = match &summary {
            Ok(Some(summary)) => Some(summary.cluster_id.to_text()),
            Ok(None) if !has_lost_metadata && !has_partitions => None,
            _ => identities.first().map(|identity| identity.cluster_id.clone()),
        };
        let metadata = summary.map(|summary| {
            summary.map(|summary| MetadataCopy {
                formation: summary.formation,
                first_formation: summary.first_formation,
                term: summary.term,
                index: summary.index,
                written_ms: summary.written_ms,
                voters: summary.active_voters,
            })
        });
        let directory_ids = identities.iter().map(|identity| identity.directory_id.to_text()).collect();
        Ok(StoredData { cluster_id, directory_ids, has_partitions, metadata })
    }
}

/// Request: find the partitions that lose records if only these brokers keep their data, according to this host's
/// metadata. Makes no changes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AssessLoss {
    pub deployment: Deployment,
    /// The ID of each surviving node, with the IDs of its directories.
    pub survivors: Vec<(i32, Vec<String>)>,
}

/// The result of [`AssessLoss`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Loss {
    /// Partitions without a surviving replica.
    pub without_replica: PartitionSample,
    /// Partitions whose surviving replicas are neither in the ISR nor in the ELR.
    pub out_of_sync: PartitionSample,
    /// Partitions with only one surviving member of their commit set, which may not have synced the last records.
    #[serde(default)]
    pub unsynced: PartitionSample,
}

/// A number of partitions, and the names of the first ones.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartitionSample {
    pub count: usize,
    pub names: Vec<String>,
    /// The lost brokers that have the records which these partitions may lack.
    #[serde(default)]
    pub brokers: BTreeSet<i32>,
}

impl AgentRequest for AssessLoss {
    const NAME: &'static str = "assess-loss";
    type Response = Loss;

    fn handle(self, _: &mut Link) -> Result<Loss, Failure> {
        let summary = kqd::recovery::describe(&log_dirs(&self.deployment)).map_err(unreadable)?;
        let summary = summary.ok_or_else(|| unreadable("the metadata log is empty".to_owned()))?;
        let parse = |ids: &[String]| ids.iter().filter_map(|id| Uuid::from_text(id)).collect::<Vec<Uuid>>();
        let survivors: BTreeMap<i32, Vec<Uuid>> =
            self.survivors.iter().map(|(id, dirs)| (*id, parse(dirs))).collect_map();
        Ok(assess(&summary.image, &survivors))
    }
}

/// Request: send the metadata as one file. Its content precedes the response, in frames that end with an empty one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ExportMetadata(pub Deployment);

impl ExportMetadata {
    /// Sends the request and returns the file, which holds the SCRAM credentials.
    ///
    /// # Errors
    /// The metadata cannot be read, or the connection is broken.
    pub(crate) fn fetch(&self, agent: &mut Agent) -> Result<Vec<u8>, Failure> {
        agent.begin(self)?;
        let mut content = Vec::new();
        let mut frame = Vec::new();
        loop {
            let received = agent.link().receive(&mut frame);
            received.map_err(|error| agent.connection_failure(error))?;
            if frame.is_empty() {
                return agent.end::<ExportMetadata>().map(|()| content);
            }
            content.extend_from_slice(&frame);
        }
    }
}

impl AgentRequest for ExportMetadata {
    const NAME: &'static str = "export-metadata";
    type Response = ();

    fn idle_timeout(&self) -> Duration {
        Duration::from_secs(120)
    }

    fn handle(self, link: &mut Link) -> Result<(), Failure> {
        let export = kqd::recovery::export(&log_dirs(&self.0));
        let content: &[u8] = export.as_deref().unwrap_or_default();
        let sent = content.chunks(FRAME_BYTES).chain([&[][..]]).try_for_each(|frame| link.send(frame));
        sent.map_err(|error| Failure::new("AGENT", "cannot send the metadata").because(error))?;
        export.map(drop).map_err(unreadable)
    }
}

/// The `meta.properties` of a data directory, if it has a valid one.
pub(super) fn identity(dir: &Path) -> Option<MetaProperties> {
    MetaProperties::parse(&fs::read_to_string(dir.join(META_PROPERTIES)).ok()?).ok()
}

pub(super) fn has_partitions(dir: &Path) -> bool {
    let is_partition = |name: &str| parse_dir_name(name).is_some_and(|(topic, _)| topic != METADATA_TOPIC);
    let mut entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_str().is_some_and(is_partition) && is_data(&entry.path()))
}

/// The directories in the host's configuration, and then those that only the topology has. They differ between an edit
/// of the topology and `kq cluster apply`, and the data may be in either.
fn data_dirs(deployment: &Deployment) -> Vec<PathBuf> {
    let mut dirs = super::prepare::log_dirs(deployment);
    let wanted = deployment.storage_dirs();
    // The edit may give up a failed disk, or a directory of Apache Kafka.
    dirs.retain(|dir| wanted.contains(dir) || (super::prepare::is_usable(dir) && kqd::refuse_foreign(dir).is_ok()));
    let added: Vec<PathBuf> = wanted.into_iter().filter(|dir| !dirs.contains(dir)).collect();
    [dirs, added].concat()
}

pub(crate) fn log_dirs(deployment: &Deployment) -> Vec<String> {
    data_dirs(deployment).iter().map(|dir| dir.to_string_lossy().into_owned()).collect()
}

fn unreadable(why: String) -> Failure {
    Failure::new("METADATA", "cannot read the metadata").because(why)
}

fn assess(image: &Image, survivors: &BTreeMap<i32, Vec<Uuid>>) -> Loss {
    let mut loss = Loss::default();
    for topic in image.topics() {
        for (index, partition) in (0..).zip(&topic.partitions) {
            let survives =
                |id: &i32| survivors.get(id).is_some_and(|dirs| directory::is_online(partition.directory(*id), dirs));
            let commit_set = image.commit_set(topic.id, index);
            let eligible = || partition.isr.iter().chain(&partition.elr);
            // One member of a commit set need not have synced a committed record. Other eligible replicas have.
            let surviving_members = commit_set.iter().filter(|id| survives(id)).count();
            if surviving_members > 1 || eligible().any(|id| survives(id) && !commit_set.contains(id)) {
                continue;
            }

            let sample = if surviving_members == 1 {
                &mut loss.unsynced
            } else if partition.replicas.iter().any(survives) {
                &mut loss.out_of_sync
            } else {
                &mut loss.without_replica
            };
            sample.brokers.extend(eligible().chain(commit_set).filter(|id| !survives(id)));
            sample.count += 1;
            if sample.names.len() < NAMES_MAX {
                sample.names.push(format!("{}-{index}", topic.name));
            }
        }
    }
    loss
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_meta::MetadataRecord;

    #[test]
    fn a_replica_survives_only_with_its_directory() {
        let topic = Uuid([1; 16]);
        let kept = Uuid([7; 16]);
        let lost = Uuid([8; 16]);
        let mut image = Image::default();
        image.apply(&MetadataRecord::topic("orders", topic));
        let partitions = [
            (vec![1, 2], vec![2, 1], vec![kept, lost]),
            (vec![1, 2], vec![2], vec![kept, lost]),
            (vec![2, 3], vec![2, 3], vec![lost, lost]),
            (vec![1, 2], vec![1, 2], vec![lost, lost]),
        ];
        for (index, (replicas, isr, directories)) in (0..).zip(partitions) {
            image.apply(&MetadataRecord::new_partition(topic, index, replicas, isr, directories));
        }
        let loss = assess(&image, &BTreeMap::from([(1, vec![kept])]));
        assert_eq!(loss.out_of_sync.names, ["orders-1"]);
        assert_eq!(loss.without_replica.names, ["orders-2", "orders-3"]);
        assert_eq!((loss.out_of_sync.count, loss.without_replica.count), (1, 2));
    }

    #[test]
    fn one_member_of_a_commit_set_may_lack_acknowledged_records() {
        let topic = Uuid([1; 16]);
        let dir = Uuid([7; 16]);
        let mut image = Image::default();
        image.apply(&MetadataRecord::topic("orders", topic));
        for index in 0..2 {
            image.apply(&MetadataRecord::new_partition(topic, index, vec![1, 2, 3], vec![1, 2, 3], vec![dir; 3]));
        }
        image.apply(&kq_meta::commit_set_record(topic, 1, &[1, 2, 3]));

        let alone = assess(&image, &BTreeMap::from([(1, vec![dir])])).unsynced;
        assert_eq!(alone.names, ["orders-1"]);
        assert_eq!(alone.brokers, BTreeSet::from([2, 3]));
        assert_eq!(assess(&image, &BTreeMap::from([(1, vec![dir]), (3, vec![dir])])).unsynced.count, 0);
    }
}
