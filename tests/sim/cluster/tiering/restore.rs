//! Restores a lost cluster's topics into a new one, which may use the other metadata backend. Faults hit the restore,
//! and the new cluster's clients are checked against what the lost one had acknowledged and uploaded.

use super::disasters::{Disaster, SHORT_RETENTION};
use crate::admin::Admin;
use crate::client::{Client, Cx, Topic, read};
use crate::cluster::client_conn::{AnyClient, ClientConn};
use crate::cluster::ensemble::SimZooKeeper;
use crate::cluster::fault_profile::FaultProfile;
use crate::cluster::host::Role;
use crate::cluster::observer::Observer;
use crate::cluster::transactions::TxnReader;
use crate::cluster::{Cluster, Event, run_scenario};
use crate::consumer::Consumer;
use crate::oracle::PartitionId;
use crate::producer::Producer;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::api::list_backups::{ListBackupsRequest, ListBackupsResponse};
use kq::api::restore_backup::{RestorableTopic, RestoreBackupRequest, RestoreBackupResponse};
use kq::remote::TOPICS_PREFIX;
use kq::types::{Offset, TopicId, Uuid};
use std::collections::BTreeMap;

const BROKERS: usize = 3;
/// Producers put their number into their values, so those of the new cluster need other numbers.
const FIRST_PRODUCER: usize = 100;

/// Does what `kq restore` does, and retries after every error.
pub struct Restorer {
    topics: Vec<TopicId>,
    copies: bool,
    backup_id: Option<Uuid>,
    request_id: i64,
    is_waiting: bool,
    is_done: bool,
    last_error: String,
}

impl Client for Restorer {
    fn act(&mut self, cx: &mut Cx<'_>) {
        if self.is_done || std::mem::replace(&mut self.is_waiting, true) {
            return;
        }
        let Some(backup_id) = self.backup_id else { return cx.send(0, &ListBackupsRequest::default()) };
        let topics = self.topics.iter().map(|id| RestorableTopic { topic_id: *id, new_name: None }).collect();
        let (request_id, copy) = (self.request_id, self.copies);
        cx.send(0, &RestoreBackupRequest { request_id, backup_id, copy, topics, ..Default::default() });
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        (self.is_waiting, cx.wake_in) = (false, Some(5));
        if self.backup_id.is_none() {
            let response: ListBackupsResponse<'_> = read(bytes, 0);
            let mut backups = response.backups.iter().filter(|backup| !backup.is_own);
            let found = backups.find(|backup| backup.topics.iter().any(|topic| topic.topic_id == self.topics[0]));
            self.backup_id = found.map(|backup| backup.backup_id);
            self.last_error = format!("{response:?}");
            return;
        }
        let response: RestoreBackupResponse<'_> = read(bytes, 0);
        if response.error_code != 0 || response.topics.iter().any(|topic| topic.error_code != 0) {
            self.request_id += 1;
            self.last_error = format!("{response:?}");
            cx.oracle.trace(|| format!("{} the restore fails: {}", cx.now, self.last_error));
        } else {
            self.is_done = response.is_done;
        }
    }

    fn disconnected(&mut self) {
        self.is_waiting = false;
    }

    fn is_idle(&self) -> bool {
        self.is_done
    }

    fn name(&self) -> String {
        format!("the restore, whose last error is {},", self.last_error)
    }
}

pub(super) fn run(seed: u64, mut lost: Cluster, disaster: Disaster, verbosity: Verbosity) -> Result<Summary, String> {
    if let Some(what) = lost.oracle.violation.take() {
        return Err(what);
    }
    let ids: Vec<TopicId> = lost.topics.iter().map(|topic| topic.id.expect("no topic is deleted")).collect();
    let topics = lost.topics.iter().map(|topic| Topic { id: None, ..topic.clone() }).collect();
    let mut rng = Rng::new(!seed);
    // Clusters with ZooKeeper all have the same id, so the new one may have the lost one's.
    let zookeeper = rng.one_in(2).then(|| SimZooKeeper::new(BROKERS, 100));
    let clients = vec![AnyClient::Observer(Observer::default())];
    let mut cluster = Cluster {
        zookeeper,
        profile: FaultProfile { fault_ms: 150, pause_ms: 150, ..FaultProfile::of(0) },
        keeps_disks: true,
        now: lost.now,
        ..Cluster::with(seed, rng, &[Role::Both; BROKERS], topics, clients)
    };
    cluster.add_store();
    let store = cluster.store();
    store.bucket = std::mem::take(&mut lost.store().bucket);
    store.foreign = ids.iter().copied().collect();
    let ends = cluster.uploaded_ends(&lost.topics);
    let gap = cluster.damage_bucket(disaster, (ids[0], 0));
    lost.oracle.partitions.entry((ids[0], 0)).and_modify(|expected| expected.lose(&gap));
    cluster.store().gap = gap;
    if disaster == Disaster::OtherDefaults {
        cluster.hosts[cluster.rng.below(BROKERS)].tuning = SHORT_RETENTION;
    }
    let objects = cluster.partition_objects();
    run_scenario(cluster, verbosity, |cluster| {
        cluster.begin();
        cluster.expect("the new cluster does not start", |cluster| {
            cluster.invariants.last().is_some_and(|observation| observation.brokers == BROKERS)
        });
        cluster.advance(cluster.now + 100);
        if cluster.partition_objects() != objects {
            cluster.oracle.violated("a second cluster has changed the objects of the first".to_owned());
        }
        // Only a copy reads every record, and so can leave out a damaged block.
        let copies = cluster.rng.one_in(4) || disaster == Disaster::DamagedSegment;
        cluster.restore_under_faults(&ids, copies);
        cluster.await_records(&ids, &ends);
        cluster.inherit(&mut lost, &ends);
        cluster.advance(cluster.now + 200);
        if disaster == Disaster::FormerClusterReturns {
            cluster.survive_return_of(&mut lost);
        }
        cluster.summary.crashes += lost.hosts.len() as u64;
    })
}

impl Cluster {
    fn partition_objects(&mut self) -> Vec<(String, Vec<u8>)> {
        self.store().bucket.objects.clone().into_iter().filter(|(key, _)| key.starts_with(TOPICS_PREFIX)).collect()
    }

    fn uploaded_ends(&mut self, topics: &[Topic]) -> BTreeMap<PartitionId, Offset> {
        let bucket = &self.store().bucket;
        let ids =
            topics.iter().flat_map(|topic| (0..topic.partitions).filter_map(move |index| Some((topic.id?, index))));
        ids.map(|id| (id, bucket.manifest(id).map_or(0, |manifest| manifest.end))).collect()
    }

    fn add_client(&mut self, client: AnyClient) {
        self.clients.push(ClientConn::new(client, self.hosts.len()));
        self.at(self.now, Event::Bootstrap { client_index: self.clients.len() - 1 });
    }

    /// Restores the topics, and looks up their ids.
    fn restore_under_faults(&mut self, ids: &[TopicId], copies: bool) {
        let (topics, last_error) = (ids.to_vec(), String::new());
        let restorer =
            Restorer { topics, copies, backup_id: None, request_id: 1, is_waiting: false, is_done: false, last_error };
        self.add_client(AnyClient::Restorer(restorer));
        let first_fault_at = self.now + self.rng.below(60);
        self.at(first_fault_at, Event::InjectFault);
        self.advance(self.now + 200);
        self.faults_ended = true;
        self.await_idle();
        self.heal_all();
        self.add_client(AnyClient::Admin(Admin::creating_only()));
        self.expect("a restored topic is missing", |cluster| cluster.topics.iter().all(|topic| topic.id.is_some()));
    }

    /// Waits until the copied records are committed, as `kq restore` does.
    fn await_records(&mut self, ids: &[TopicId], ends: &BTreeMap<PartitionId, Offset>) {
        self.expect("the restored records are not copied", |cluster| {
            let is_copied = |(&(old_id, partition), &end): (&PartitionId, &Offset)| {
                let id = ids.iter().position(|id| *id == old_id).and_then(|index| cluster.topics[index].id);
                id.is_some_and(|id| cluster.local_logs((id, partition)).all(|(_, log)| log.end >= end))
            };
            ends.iter().all(is_copied) && cluster.invariants.last().is_some_and(|observation| observation.in_sync)
        });
        // The followers' next fetches advance the high watermark.
        self.advance(self.now + 200);
    }

    /// Expects the lost cluster's records up to the bucket's end, and adds clients that read and continue them.
    fn inherit(&mut self, lost: &mut Cluster, ends: &BTreeMap<PartitionId, Offset>) {
        let has_transactions = !lost.oracle.transactions.is_empty();
        self.oracle.transactions = std::mem::take(&mut lost.oracle.transactions);
        for (index, old) in lost.topics.iter().enumerate() {
            let Some((old_id, new_id)) = old.id.zip(self.topics[index].id) else { return };
            for partition in 0..old.partitions {
                if has_transactions {
                    if let Err(what) = self.oracle.transactions.truncate((index, partition), ends[&(old_id, partition)])
                    {
                        self.oracle.violated(what);
                    }
                    self.add_client(AnyClient::TxnReader(TxnReader::new((index, partition))));
                    continue;
                }
                let expected = lost.oracle.partitions.remove(&(old_id, partition)).expect("a known partition");
                self.oracle.partitions.insert((new_id, partition), expected.below(ends[&(old_id, partition)]));
                let number = FIRST_PRODUCER + self.clients.len();
                self.add_client(AnyClient::Producer(Producer::idempotent(number, index, partition)));
                self.add_client(AnyClient::Consumer(Consumer::for_cluster(index, partition)));
            }
        }
    }
}
