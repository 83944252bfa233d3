//! Restores a lost cluster's topics into a new one, which may use the other metadata backend. Faults hit the restore,
//! and the new cluster's clients are checked against what the lost one had acknowledged and uploaded.

mod disasters;

use super::admin::Admin;
use crate::checks::oracle::PartitionId;
use crate::coverage;
use crate::scenario::Part;
use crate::scenario::presets::NODE;
use crate::workloads::client::{Client, Cx, Purpose, Topic, read};
use crate::world::client_conn::AnyClient;
use crate::world::{Cluster, SETTLE_MS_MAX};
use disasters::{Disaster, SHORT_RETENTION};
use kq::api::list_backups::{ListBackupsRequest, ListBackupsResponse};
use kq::api::restore_backup::{RestorableTopic, RestoreBackupRequest, RestoreBackupResponse};
use kq_base::types::{Offset, TopicId, Uuid};
use kq_remote::TOPICS_PREFIX;
use std::collections::BTreeMap;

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
        let request_id = self.request_id;
        let copy = self.copies;
        cx.send(0, &RestoreBackupRequest { request_id, backup_id, copy, topics, ..Default::default() });
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.is_waiting = false;
        cx.wake_in = Some(5);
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

/// Ends the life of a cluster that has had its faults, and restores its lasting topics.
pub fn run(mut lost: Cluster) -> Result<(), String> {
    let disaster = lost.meet_disaster();
    lost.result()?;
    let sizes = [Part::OneBroker, Part::TwoBrokers].into_iter().filter(|part| lost.scenario.has(*part));
    let fixed: Vec<Part> = sizes.chain([Part::Bucket]).collect();
    // Clusters with ZooKeeper all have the same id, so the new one may have the lost one's.
    let mut cluster = Cluster::new(lost.scenario.derive("restored", &fixed, &[NODE, &[Part::ZooKeeper]].concat()));
    cluster.now = lost.now;
    cluster.oracle.label = "restored: ";
    let former: Vec<Topic> = lost.topics.iter().filter(|topic| topic.purpose == Purpose::Records).cloned().collect();
    let ids: Vec<TopicId> = former.iter().map(|topic| topic.id.expect("no such topic is deleted")).collect();
    former.iter().for_each(|topic| cluster.add_topic(Topic { id: None, ..topic.clone() }));
    let store = cluster.store();
    store.bucket = std::mem::take(&mut lost.store().bucket);
    let ends = cluster.uploaded_ends(&former);
    let gap = cluster.damage_bucket(disaster, (ids[0], 0));
    lost.oracle.partitions.entry((ids[0], 0)).and_modify(|expected| expected.lose(&gap));
    if disaster == Disaster::LostManifest {
        // Only the manifest has the log start offset. The plan warns of that.
        lost.oracle.partitions.entry((ids[0], 0)).and_modify(|expected| expected.trimmed_to = 0);
    }
    let objects = cluster.partition_objects();
    cluster.store().gap = gap;
    cluster.store().foreign = objects.iter().map(|(key, _)| key.clone()).collect();
    if disaster == Disaster::OtherDefaults {
        cluster.hosts[cluster.faults.victim].extra_settings = SHORT_RETENTION;
    }
    cluster.oracle.inherited_start = lost.oracle.partitions.values().map(|it| it.may_start_at).max().unwrap_or(0);
    cluster.begin();
    cluster.await_whole();
    cluster.advance(cluster.now + 100);
    if cluster.partition_objects() != objects {
        cluster.oracle.violated("a second cluster has changed the objects of the first".to_owned());
    }
    // Only a copy reads every record, and so can leave out a damaged block.
    let copies = cluster.rng.one_in(4) || disaster == Disaster::DamagedSegment;
    cluster.restore_under_faults(&ids, copies);
    cluster.await_records(&ids, &ends);
    cluster.inherit(&mut lost, &former, &ends);
    cluster.advance(cluster.now + 200);
    if disaster == Disaster::FormerClusterReturns && cluster.oracle.violation.is_none() {
        cluster.survive_return_of(&mut lost);
    }
    cluster.finish();
    coverage::work("restores", 1);
    cluster.result().map_err(|what| format!("in the restored cluster ({disaster:?}), {what}"))
}

impl Cluster {
    /// Runs the cluster up to its loss, and returns what else goes wrong then.
    fn meet_disaster(&mut self) -> Disaster {
        let mut rng = self.scenario.stream(Part::Restore);
        let has_transactions = self.scenario.has(Part::Transactions);
        if rng.one_in(2) {
            self.finish();
            return *rng.pick(&[
                Disaster::None,
                Disaster::LostManifest,
                Disaster::FormerClusterReturns,
                Disaster::OtherDefaults,
            ]);
        }
        // The loss comes under load. Transactions from before a restore point come back, and later ones whole or not at all.
        let kept = self.oracle.transactions.commits();
        if !(self.topics.iter().all(|topic| topic.id.is_some()) && self.await_point(SETTLE_MS_MAX)) {
            self.finish();
            return Disaster::None;
        }
        self.watch_backup_status(self.now + rng.below(600));
        self.oracle.transactions.forget_commits(&kept);
        *rng.pick(
            &[Disaster::None, Disaster::LostSegment, Disaster::DamagedSegment][..if has_transactions { 1 } else { 3 }],
        )
    }

    fn partition_objects(&mut self) -> Vec<(String, Vec<u8>)> {
        self.store().bucket.objects.clone().into_iter().filter(|(key, _)| key.starts_with(TOPICS_PREFIX)).collect()
    }

    fn uploaded_ends(&mut self, topics: &[Topic]) -> BTreeMap<PartitionId, Offset> {
        let bucket = &self.store().bucket;
        let ids =
            topics.iter().flat_map(|topic| (0..topic.partitions).filter_map(move |index| Some((topic.id?, index))));
        ids.map(|id| (id, bucket.manifest(id).map_or(0, |manifest| manifest.end))).collect()
    }

    /// Restores the topics, and looks up their ids.
    fn restore_under_faults(&mut self, ids: &[TopicId], copies: bool) {
        let topics = ids.to_vec();
        let last_error = String::new();
        let restorer =
            Restorer { topics, copies, backup_id: None, request_id: 1, is_waiting: false, is_done: false, last_error };
        self.add_client(AnyClient::Restorer(restorer));
        self.start_faults();
        self.advance(self.now + 200);
        self.end_faults();
        self.await_idle();
        self.add_client(AnyClient::Admin(Admin::default()));
        self.expect("a restored topic is missing", |cluster| cluster.topics.iter().all(|topic| topic.id.is_some()));
    }

    /// Waits until the copied records are committed, as `kq restore` does.
    fn await_records(&mut self, ids: &[TopicId], ends: &BTreeMap<PartitionId, Offset>) {
        let offsets_left = |cluster: &mut Cluster| -> Option<Offset> {
            let left = |(&(old_id, partition), &end): (&PartitionId, &Offset)| {
                let id = cluster.topics[ids.iter().position(|id| *id == old_id)?].id?;
                Some(cluster.local_logs((id, partition)).map(|(_, log)| (end - log.end).max(0)).sum::<Offset>())
            };
            ends.iter().map(left).sum()
        };
        self.await_with_progress(offsets_left, |cluster| {
            let is_in_sync = cluster.invariants.last().is_some_and(|observation| observation.in_sync);
            (offsets_left(cluster) != Some(0) || !is_in_sync).then(|| "the restored records are not copied".to_owned())
        });
        // The followers' next fetches advance the high watermark.
        self.advance(self.now + 200);
    }

    /// Expects the lost cluster's records up to the bucket's end, and adds clients that read and continue them.
    fn inherit(&mut self, lost: &mut Cluster, former: &[Topic], ends: &BTreeMap<PartitionId, Offset>) {
        self.oracle.transactions = std::mem::take(&mut lost.oracle.transactions);
        self.oracle.inherited_start = 0;
        for (index, old) in former.iter().enumerate() {
            let Some((old_id, new_id)) = old.id.zip(self.topics[index].id) else { return };
            for partition in 0..old.partitions {
                let end = ends[&(old_id, partition)];
                let truncated = self.oracle.transactions.truncate((index, partition), end);
                self.oracle.check_result("the restore", truncated);
                let expected = lost.oracle.partitions.remove(&(old_id, partition)).expect("a known partition");
                self.oracle.partitions.insert((new_id, partition), expected.below(end));
                self.add_producers(index, partition);
            }
        }
        if !self.oracle.transactions.is_empty() {
            self.add_transaction_readers();
        }
    }
}
