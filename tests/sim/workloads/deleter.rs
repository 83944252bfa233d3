//! A client that writes each key of a compacted topic once, and deletes it a little later. The tombstones expire soon. A
//! replica that misses one keeps the key, which the final comparison of the replicas shows.

use super::client::{Client, Cx, Purpose, read};
use super::topic;
use crate::checks::oracle::Cleanup;
use crate::coverage;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::wire::Records;

const PRODUCE_VERSION: i16 = 13;
/// A key is deleted once this many later ones are written.
const LIVE_KEYS: u64 = 10;
/// With values of this size, a segment has only a few records.
const VALUE: [u8; 150] = [b'.'; 150];

pub struct Deleter {
    pub topic: usize,
    /// The number of acknowledged keys. A failed batch is sent again.
    keys: u64,
    is_waiting: bool,
}

impl Cluster {
    /// Adds a compacted topic, and its deleter.
    pub fn add_table(&mut self) {
        let mut table = topic(&self.scenario, "table", Purpose::Table, 1, Cleanup::Compact);
        table.configs.push(("delete.retention.ms", "1".to_owned()));
        self.add_client(AnyClient::Deleter(Deleter { topic: self.topics.len(), keys: 0, is_waiting: false }));
        self.add_topic(table);
    }
}

impl Deleter {
    fn batch(&self, cx: &Cx<'_>) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(cx.now, Some(self.keys.to_string().as_bytes()), Some(&VALUE), &[]);
        if let Some(old_key) = self.keys.checked_sub(LIVE_KEYS) {
            builder.push(cx.now, Some(old_key.to_string().as_bytes()), None, &[]);
        }
        builder.finish()
    }
}

impl Client for Deleter {
    fn act(&mut self, cx: &mut Cx<'_>) {
        cx.wake_in = Some(1 + cx.rng.below(8 * cx.load_pace));
        let Some((topic_id, index)) = cx.partition_id(self.topic, 0) else { return };
        if self.is_waiting || !cx.busy {
            return;
        }

        let records = Some(Records::Bytes(self.batch(cx).into()));
        let partition_data = vec![PartitionProduceData { index, records }];
        let topic_data = vec![TopicProduceData { topic_id, partition_data, ..Default::default() }];
        cx.send(PRODUCE_VERSION, &ProduceRequest { acks: -1, timeout_ms: 60_000, topic_data, ..Default::default() });
        self.is_waiting = true;
    }

    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]) {
        self.is_waiting = false;
        let response: ProduceResponse<'_> = read(bytes, PRODUCE_VERSION);
        if response.responses[0].partition_responses[0].error_code == 0 {
            coverage::work("keys deleted", u64::from(self.keys >= LIVE_KEYS));
            self.keys += 1;
        } else {
            cx.wrong_node = true;
        }
    }

    fn disconnected(&mut self) {
        self.is_waiting = false;
    }

    fn is_idle(&self) -> bool {
        !self.is_waiting
    }

    fn progress(&self) -> Option<u64> {
        Some(self.keys)
    }

    fn name(&self) -> String {
        "the deleter of keys".to_owned()
    }
}
