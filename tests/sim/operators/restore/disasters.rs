//! What else goes wrong around the loss of a cluster, and the check that its backup status was true.

use crate::checks::oracle::PartitionId;
use crate::workloads::client::{frame, read};
use crate::world::bucket::GRACE_MS;
use crate::world::{CLIENT_LOCATIONS, Cluster};
use kq::api::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use kq::api::describe_backup::{DescribeBackupRequest, DescribeBackupResponse};
use kq_base::types::{Millis, Offset};
use kq_remote::{manifest_key, partition_prefix, topic_prefix};
use std::collections::BTreeMap;
use std::ops::Range;

/// Defaults that would delete every record. A size below `local.retention.bytes` would be refused.
pub const SHORT_RETENTION: &str = "log.retention.ms=1\nlog.retention.bytes=3000\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disaster {
    None,
    LostManifest,
    LostSegment,
    DamagedSegment,
    /// The lost cluster was only cut off. It returns after the restore, and deletes its topics.
    FormerClusterReturns,
    /// A new broker has [`SHORT_RETENTION`].
    OtherDefaults,
}

impl Cluster {
    /// Damages a partition's objects. Returns the offsets that may be lost.
    pub fn damage_bucket(&mut self, disaster: Disaster, (topic, index): PartitionId) -> Range<Offset> {
        let bucket = &mut self.store.as_mut().expect("a store").bucket;
        let rng = &mut self.rng;
        let segments = bucket.manifest((topic, index)).map_or(Vec::new(), |manifest| manifest.segments.clone());
        match disaster {
            Disaster::LostManifest => bucket.lose(&manifest_key(topic, index)),
            Disaster::LostSegment | Disaster::DamagedSegment if !segments.is_empty() => {
                let segment = rng.pick(&segments);
                let key = partition_prefix(topic, index) + &segment.name;
                if disaster == Disaster::LostSegment {
                    bucket.lose(&key);
                } else {
                    let bytes = bucket.objects.get_mut(&key).expect("the manifest refers to it");
                    let at = rng.below(bytes.len());
                    bytes[at] ^= 1;
                }
                return segment.base..segment.end;
            }
            _ => {}
        }
        0..0
    }

    /// Lets the former cluster run beyond the grace period of its deleted topics. This cluster's objects must stay.
    pub fn survive_return_of(&mut self, former: &mut Cluster) {
        let prefixes: Vec<String> = self.topics.iter().filter_map(|topic| topic.id).map(topic_prefix).collect();
        let bucket = std::mem::take(&mut self.store().bucket);
        let mut needed = bucket.objects.clone();
        needed.retain(|key, _| bucket.is_in_use(key) && prefixes.iter().any(|prefix| key.starts_with(prefix)));
        former.store().bucket = bucket;
        former.delete_all_topics();
        former.advance(former.now + GRACE_MS + 1_000);
        self.store().bucket = std::mem::take(&mut former.store().bucket);
        let objects = &self.store().bucket.objects;
        let changed = needed.iter().find(|(key, bytes)| objects.get(*key) != Some(bytes));
        if let Some(what) = former.oracle.violation.take().or(changed.map(|(key, _)| format!("it changed {key}"))) {
            self.oracle.violated(format!("the former cluster has returned: {what}"));
        }
    }

    fn delete_all_topics(&mut self) {
        let locations: Vec<usize> = (0..self.hosts.len() + CLIENT_LOCATIONS).collect();
        let (hosts, clients) = locations.split_at(self.hosts.len());
        self.cut(hosts, clients, 10 * GRACE_MS);
        let topic_names = self.topics.iter().map(|topic| topic.name.clone().into()).collect();
        self.topics.iter_mut().filter_map(|topic| topic.id.take()).for_each(|id| self.oracle.deleted(id));
        let request = DeleteTopicsRequest { topic_names, timeout_ms: 1_000, ..Default::default() };
        let response = self.ask(frame(5, &request), 2_000);
        let response: Option<DeleteTopicsResponse<'_>> = response.as_ref().map(|bytes| read(bytes, 5));
        if response.as_ref().is_none_or(|response| response.responses.iter().any(|topic| topic.error_code != 0)) {
            self.oracle.violated(format!("its topics are not deleted: {response:?}"));
        }
    }

    /// Advances time. Whenever a broker reports the age of the backup, the bucket must have all older records.
    pub fn watch_backup_status(&mut self, until: Millis) {
        let mut committed: BTreeMap<Millis, Vec<(PartitionId, Offset)>> = BTreeMap::new();
        while self.now < until && self.oracle.violation.is_none() {
            let asked_at = self.now;
            let oracle = &self.oracle;
            committed
                .insert(asked_at, oracle.partitions.keys().map(|id| (*id, oracle.max_high_watermark(*id))).collect());
            let Some(bytes) = self.ask(frame(0, &DescribeBackupRequest::default()), 40) else { continue };
            let status: DescribeBackupResponse<'_> = read(&bytes, 0);
            let promised = committed.range(..asked_at - status.age_ms).next_back().filter(|_| status.last_point > 0);
            for (id, end) in promised.into_iter().flat_map(|(_, ends)| ends) {
                let stored = self.store().bucket.manifest(*id).map_or(0, |manifest| manifest.end);
                if stored < *end {
                    self.oracle
                        .violated(format!("the bucket has {stored} of {end} records of {id:?}, despite {status:?}"));
                }
            }
        }
    }

    /// Sends a request to a broker from its own host.
    fn ask(&mut self, request: Vec<u8>, timeout_ms: Millis) -> Option<Vec<u8>> {
        let host = self.rng.below(self.brokers);
        self.ask_host(host, request, timeout_ms)
    }
}
