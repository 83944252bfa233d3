//! Tests of the work on the bucket, with real logs on a disk in memory.

mod fencing;
mod segments;
mod store;
mod truncation;

use super::*;
use kq_base::event::LogName;
use kq_base::record::producer::Producers;
use kq_base::record::{BatchHeader, Builder, Codec, Marker, batches};
use kq_base::types::{Epoch, Millis, Offset, ProducerId, TopicId, Uuid};
use kq_config::{BrokerSettings, TopicSettings, parse_properties};
use kq_log::memory::MemoryDisk;
use kq_log::{AppendBatch, Log, LogConfig};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use store::{MemoryStore, block_on};

const TOPIC: TopicId = Uuid([7; 16]);
/// The timestamp of offset 0. Each further offset adds one.
const FIRST_TIME: Millis = 1_000;
/// The size of a batch from [`Replica::produce`].
const BATCH_BYTES: u64 = 78;
const DAY_MS: Millis = 86_400_000;

/// A replica with the state that a broker would keep for it.
struct Replica {
    bucket: Rc<MemoryStore>,
    log: Log<MemoryDisk>,
    producers: Producers,
    epochs: Vec<(Epoch, Offset)>,
    epoch: Epoch,
    cluster_id: &'static str,
    configs: BTreeMap<String, String>,
    claim: Option<Claim>,
    now: Millis,
}

impl Replica {
    /// A replica of a tiered topic without retention, whose segments hold `batches` batches.
    fn new(bucket: &Rc<MemoryStore>, batches: u32) -> Replica {
        let config = LogConfig { segment_bytes: batches * BATCH_BYTES as u32, delete: false, ..LogConfig::default() };
        let name = LogName { topic: "t".into(), topic_id: TOPIC, partition: 0 };
        let mut replica = Replica {
            bucket: Rc::clone(bucket),
            log: Log::create(MemoryDisk::new(), &name, Arc::new(config), 0).unwrap(),
            producers: Producers::new(),
            epochs: Vec::new(),
            epoch: 0,
            cluster_id: "one",
            configs: BTreeMap::new(),
            claim: None,
            now: 2 * FIRST_TIME,
        };
        replica.set(&[("remote.storage.enable", "true"), ("retention.ms", "-1")]);
        replica
    }

    fn set(&mut self, configs: &[(&str, &str)]) {
        self.configs.extend(configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    }

    fn store(&self) -> Store {
        self.bucket.clone()
    }

    fn append(&mut self, bytes: &[u8]) {
        let base_offset = self.log.end();
        let epoch = self.epoch;
        if self.epochs.last().is_none_or(|(last, _)| *last < epoch) {
            self.epochs.push((epoch, base_offset));
        }
        self.producers.apply_batch(&BatchHeader::peek(bytes).unwrap(), bytes, base_offset, self.now);
        self.log.append(self.now, &[AppendBatch { base_offset, epoch, bytes }]).unwrap();
    }

    fn builder(&self) -> Builder {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(FIRST_TIME + self.log.end(), None, Some(b"0123456789"), &[]);
        builder
    }

    fn produce(&mut self, count: usize) {
        for _ in 0..count {
            let batch = self.builder().finish();
            assert_eq!(batch.len() as u64, BATCH_BYTES);
            self.append(&batch);
        }
    }

    fn produce_in_transaction(&mut self, producer_id: ProducerId) {
        let mut builder = self.builder();
        builder.set_producer(producer_id, 0, 0);
        builder.set_transactional();
        self.append(&builder.finish());
    }

    fn end_transaction(&mut self, producer_id: ProducerId, commit: bool) {
        self.append(&Marker { producer_id, producer_epoch: 0, coordinator_epoch: 0, commit }.encode(FIRST_TIME));
    }

    fn task(&self) -> LeaderTask {
        let text = "remote.log.storage.url=file:///bucket\nremote.log.manifest.page.segments=3";
        let broker = BrokerSettings::load(&parse_properties(text).unwrap()).unwrap().0;
        let topic = TopicSettings::resolve(&broker, &self.configs).unwrap();
        let remote = topic.remote;
        let stable = self.producers.last_stable_offset(self.log.end());
        LeaderTask {
            safeguards: super::Safeguards::default(),
            mode: Mode::of(&remote).unwrap(),
            settings: Arc::new(broker.remote.clone().unwrap()),
            topic: Arc::new(topic),
            remote,
            info: TopicInfo::default(),
            producer_expiration_ms: broker.producer_id_expiration_ms,
            cache: Cache::default(),
            now: self.now,
            high_watermark: self.log.end(),
            stable,
            wanted_start: 0,
            goal: (stable, self.now),
            is_overdue: false,
            may_upload: true,
            checks_orphans: false,
            skips_damage: false,
        }
    }

    fn take_over(&mut self, may_restart: bool) -> StoreResult<Claimed> {
        let request = ClaimRequest {
            topic_id: TOPIC,
            partition: 0,
            topic: TopicInfo::default(),
            cluster_id: self.cluster_id.to_owned(),
            leader_epoch: self.epoch,
            nonce: i64::from(self.epoch),
            now: self.now,
            is_tiered: self.task().remote.is_tiered,
            is_compacted: false,
            is_reversed: false,
            must_exist: false,
            may_restart,
            has_open_transactions: self.producers.first_open_txn().is_some(),
            local_start: self.log.start(),
            local_end: self.log.end(),
            local_epochs: self.epochs.clone(),
        };
        let claimed = block_on(request.run(self.store(), Cache::default()))?;
        self.claim = Some(claimed.claim.clone());
        Ok(claimed)
    }

    /// Runs a task, after a claim if there is none.
    fn try_run(&mut self, task: &LeaderTask) -> StoreResult<Progress> {
        if self.claim.is_none() {
            self.take_over(false)?;
        }
        let claim = self.claim.take().unwrap();
        let mut progress = Progress::default();
        self.claim = Some(block_on(task.run(&self.store(), claim, &mut *self.log.export(), &mut progress))?);
        Ok(progress)
    }

    fn run(&mut self) -> Progress {
        self.try_run(&self.task()).unwrap()
    }

    /// Runs a task after the leader has run for `unrecorded_ms` of the grace period.
    fn run_after(&mut self, unrecorded_ms: Millis) {
        let mut task = self.task();
        task.safeguards.grace = Some(GraceRules {
            retention: kq_log::removal::Retention::of(&task.topic),
            shortest: None,
            grace_ms: DAY_MS,
            unrecorded_ms,
            follows_source: false,
            is_expiry_suspended: false,
        });
        self.try_run(&task).unwrap();
    }
}

fn manifest(bucket: &Rc<MemoryStore>) -> Manifest {
    let key = manifest_key(TOPIC, 0);
    Manifest::decode(&key, &bucket.object(&key).unwrap()).unwrap()
}

fn remote_log(bucket: &Rc<MemoryStore>) -> RemoteLog {
    RemoteLog::new(bucket.clone(), Arc::new(manifest(bucket)), Cache::default())
}

fn offsets_of(bytes: &[u8]) -> Vec<Offset> {
    batches(bytes).map(|batch| batch.unwrap().0.base_offset).collect()
}

/// Checks that the bucket has each offset of `expected` once, and no other.
#[track_caller]
fn assert_holds(bucket: &Rc<MemoryStore>, expected: std::ops::Range<Offset>) {
    let log = remote_log(bucket);
    let mut found = Vec::new();
    let mut offset = manifest(bucket).start;
    loop {
        found.extend(offsets_of(&block_on(log.read(offset, Offset::MAX, u32::MAX, true)).unwrap().batches));
        match found.last() {
            Some(last) if *last >= offset => offset = last + 1,
            _ => break,
        }
    }
    assert_eq!(found, expected.collect::<Vec<_>>());
}

/// The number of objects that the manifest does not refer to.
fn orphans(bucket: &Rc<MemoryStore>) -> usize {
    let referenced = manifest(bucket).referenced_keys(|key| bucket.object(key)).unwrap();
    assert!(referenced.iter().all(|key| bucket.object(key).is_some()), "an object is missing");
    bucket.keys().len() - 1 - referenced.len()
}
