//! Transactional writers of both protocols, `read_committed` consumers and `require_stable` offset readers. They share
//! their topics with the other producers.

mod offset_reader;
mod plan;
mod reader;
mod writer;

pub use offset_reader::OffsetReader;
pub use reader::TxnReader;
pub use writer::TxnWriter;

use crate::checks::invariants::outcomes;
use crate::scenario::Part;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use kq_base::types::{Millis, Offset};
use kq_txn::Protocol;
use reader::Audit;

/// The topic for whose first partition the writers commit offsets.
const OFFSETS_OF_TOPIC: &str = "topic-0";
/// Minimum transaction timeout, in milliseconds. The maximum is twice this.
pub const TIMEOUT_MS: Millis = 200;

impl Cluster {
    pub fn add_transactions(&mut self) {
        let mut rng = self.scenario.stream(Part::Transactions);
        for index in 0..2 + rng.below(2) {
            let protocol = if index == 0 || (index == 2 && rng.one_in(2)) { Protocol::V1 } else { Protocol::V2 };
            let id = format!("writer-{index}");
            let timeout_ms = TIMEOUT_MS + rng.below(TIMEOUT_MS);
            self.add_client(AnyClient::OffsetReader(OffsetReader::new(id.clone())));
            self.add_client(AnyClient::TxnWriter(TxnWriter::new(id, protocol, timeout_ms, rng.one_in(5))));
        }
        self.add_transaction_readers();
    }

    pub fn add_transaction_readers(&mut self) {
        for (index, topic) in self.topics.clone().iter().take_while(|topic| topic.has_transactions()).enumerate() {
            (0..topic.partitions).for_each(|part| self.add_client(AnyClient::TxnReader(TxnReader::new((index, part)))));
        }
    }

    /// Waits until every transaction has a marker on every replica, also in the offsets topic.
    pub fn await_transaction_ends(&mut self) {
        if !self.oracle.transactions.is_empty() {
            self.await_none(|cluster| cluster.open_transaction().map(|open| format!("hanging transaction: {open}")));
        }
    }

    /// Describes a batch that no marker follows.
    fn open_transaction(&mut self) -> Option<String> {
        for (index, log) in self.logs() {
            let batches = outcomes(&log, log.start);
            let Some((header, ..)) = batches.iter().find(|(.., committed)| committed.is_none()) else { continue };
            let id = header.producer_id;
            let epoch = header.producer_epoch;
            let offset = header.base_offset;
            let topic = self.topics.iter().position(|topic| topic.name == log.name.topic);
            let transaction =
                topic.and_then(|topic| self.oracle.transactions.describe_at((topic, log.name.partition), offset));
            return Some(format!(
                "{}@{offset} of producer id {id}, epoch {epoch} has no marker on n{}; {}",
                log.name.dir_name(),
                index + 1,
                transaction.as_deref().unwrap_or("it is an offset commit or was not acknowledged")
            ));
        }
        None
    }

    /// Reads every replica of every partition to its end, and every group's stable offset.
    pub fn audit_transactions(&mut self) {
        let started_at = self.now;
        for index in 0..self.clients.len() {
            let AnyClient::TxnReader(reader) = &mut self.clients[index].client else { continue };
            let Some(topic_id) = self.topics[reader.partition.0].id else { continue };
            let acked_end = self.oracle.transactions.acked_end(reader.partition);
            for (host, machine) in self.hosts.iter().enumerate().filter(|(h, _)| !self.faults.afflicts(*h)) {
                let store = machine.process.as_ref().map(|process| &process.store);
                if let Some(offsets) = store.and_then(|store| store.offsets((topic_id, reader.partition.1))) {
                    let position = offsets.start;
                    let end = offsets.end.max(acked_end);
                    reader.audits.push_back(Audit { host: Some(host), position, end });
                }
            }
            if self.topics[reader.partition.0].is_tiered() {
                reader.audits.push_back(Audit { host: None, position: 0, end: acked_end });
            }
            self.reconnect(index);
        }
        let unfinished = |cluster: &mut Cluster| {
            cluster.follow_log_starts();
            cluster.unfinished_audit(started_at)
        };
        // A fetch returns one segment at most, so the long logs of a long run take their time.
        self.await_with_progress(|cluster| cluster.audit_positions(), unfinished);
    }

    /// How many final reads each reader has left, and where the first of them is.
    fn audit_positions(&self) -> Vec<(usize, Offset)> {
        let position = |client: &AnyClient| match client {
            AnyClient::TxnReader(reader) => Some((reader.audits.len(), reader.audits.front()?.position)),
            _ => None,
        };
        self.clients.iter().filter_map(|connection| position(&connection.client)).collect()
    }

    /// Moves the final reads past the records that retention deletes meanwhile.
    fn follow_log_starts(&mut self) {
        for connection in &mut self.clients {
            if let AnyClient::TxnReader(reader) = &mut connection.client
                && let Some(topic_id) = self.topics[reader.partition.0].id
                && let Some(audit) = reader.audits.front_mut()
            {
                let id = (topic_id, reader.partition.1);
                let start = match audit.host {
                    Some(host) => {
                        self.hosts[host].process.as_ref().and_then(|it| it.store.offsets(id)).map(|log| log.start)
                    }
                    None => {
                        self.store.as_ref().and_then(|store| store.bucket.manifest(id)).map(|manifest| manifest.start)
                    }
                };
                audit.position = audit.position.max(start.unwrap_or(0));
            }
        }
    }

    fn unfinished_audit(&self, started_at: Millis) -> Option<String> {
        self.clients.iter().find_map(|connection| match &connection.client {
            AnyClient::TxnReader(reader) => reader.unfinished_audit(),
            AnyClient::OffsetReader(reader) if reader.checked_at <= started_at => {
                Some(format!("group {} has no stable offset after all transactions have ended", reader.group))
            }
            _ => None,
        })
    }
}
