//! A transactional producer that holds back every third EndTxn request, and delivers it in the middle of its next
//! transaction (KAFKA-17754). With TV2 it retries the request meanwhile. With TV1 a broker could not tell the two
//! apart, so the producer reports a timeout and is initialized again.

use crate::client_conn::ClientConn;
use crate::history::History;
use crate::ledger::Entry;
use crate::member::find_coordinator;
use crate::stage::{BROKERS, HEAL_TIMEOUT, PARTITIONS, until};
use crate::txn_client::TxnProducer;
use crate::writer::leader;
use kq::api::Api;
use kq::api::add_partitions_to_txn::{AddPartitionsToTxn, AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use kq::api::end_txn::{EndTxn, EndTxnRequest};
use kq::api::init_producer_id::{InitProducerId, InitProducerIdRequest};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::Response;
use kq_base::record::builder::Builder;
use kq_base::record::compress::Codec;
use kq_base::types::ErrorCode;
use kq_base::wire::Records;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The key type of a transactional id in FindCoordinator.
const TRANSACTION_KEY: i8 = 1;
const TIMEOUT: Duration = Duration::from_secs(10);

/// The transaction protocol, which the request versions select (KIP-890).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Tv1,
    Tv2,
}

pub struct DelayingProducer {
    protocol: Protocol,
    history: Arc<History>,
    id: String,
    /// The producer id and epoch.
    producer: (i64, i16),
    sequences: [i32; PARTITIONS as usize],
    /// The number of transactions that it was asked to end.
    ended: u64,
    delayed: Option<EndTxnRequest<'static>>,
}

impl DelayingProducer {
    pub fn new(protocol: Protocol, history: Arc<History>) -> DelayingProducer {
        let id = String::new();
        let sequences = [0; PARTITIONS as usize];
        DelayingProducer { protocol, history, id, producer: (-1, -1), sequences, ended: 0, delayed: None }
    }

    /// Sends a request to the leader of `partition`, or else to the coordinator. Retries after retriable error codes,
    /// but not after a missing response, because that request may still take effect.
    fn call<A: Api>(
        &self,
        partition: Option<(&str, i32)>,
        request: &A::Request<'_>,
        version: i16,
        error_code: impl Fn(&Response<A>) -> Option<i16>,
    ) -> Result<Response<A>, String> {
        let mut turn = 0;
        let mut result = Err(String::new());
        until(HEAL_TIMEOUT, || {
            let broker = match partition {
                Some((topic, index)) => leader(topic, index, BROKERS, &mut turn, TIMEOUT),
                None => find_coordinator(&self.id, TRANSACTION_KEY, BROKERS, &mut turn),
            };
            let mut is_final = false;
            result = broker.and_then(|broker| ClientConn::open(broker, TIMEOUT)).and_then(|mut conn| {
                is_final = true;
                let response = conn.call::<A>(request, version)?;
                let code = ErrorCode::from_code(error_code(&response).ok_or("malformed response")?);
                is_final = !code.is_retriable();
                if code.is_none() { Ok(response) } else { Err(code.to_string()) }
            });
            is_final
        });
        result.map_err(|why| format!("{}: {why}", A::NAME))
    }

    fn add_partition(&self, topic: &str, partition: i32) -> Result<(), String> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.as_str().into(),
            v3_and_below_producer_id: self.producer.0,
            v3_and_below_producer_epoch: self.producer.1,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: topic.into(), partitions: vec![partition] }],
            ..Default::default()
        };
        self.call::<AddPartitionsToTxn>(None, &request, 3, |response| {
            let body = response.read().ok()?;
            Some(body.results_by_topic_v3_and_below.first()?.results_by_partition.first()?.partition_error_code)
        })?;
        Ok(())
    }

    fn produce(&self, topic: &str, entry: &Entry) -> Result<(), String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |age| age.as_millis() as i64);
        let mut builder = Builder::new(Codec::None, None);
        builder.push(now, Some(entry.key.as_bytes()), Some(entry.value.as_bytes()), &[]);
        builder.set_producer(self.producer.0, self.producer.1, self.sequences[entry.partition as usize]);
        builder.set_transactional();
        let batch = builder.finish();
        let records = Some(Records::Bytes(batch.as_slice().into()));
        let partition_data = vec![PartitionProduceData { index: entry.partition, records }];
        let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
        let transactional_id = Some(self.id.as_str().into());
        let request = ProduceRequest { transactional_id, acks: -1, timeout_ms: 30_000, topic_data };
        let version = if self.protocol == Protocol::Tv2 { 12 } else { 11 };
        self.call::<Produce>(Some((topic, entry.partition)), &request, version, |response| {
            let body = response.read().ok()?;
            Some(body.responses.first()?.partition_responses.first()?.error_code)
        })?;
        Ok(())
    }

    fn end_txn(&self, request: &EndTxnRequest<'_>) -> Result<Response<EndTxn>, String> {
        let version = if self.protocol == Protocol::Tv2 { 5 } else { 4 };
        self.call::<EndTxn>(None, request, version, |response| Some(response.read().ok()?.error_code))
    }

    /// A transaction with a later epoch is open, so the coordinator must refuse the delayed request.
    fn deliver_delayed(&mut self) {
        let Some(request) = self.delayed.take() else { return };
        match self.end_txn(&request) {
            Ok(_) => self.history.wrong(format!(
                "I4: the delayed {request:?} succeeded during a transaction of producer and epoch {:?}",
                self.producer
            )),
            Err(why) => self.history.count_error(&format!("{}, delayed request", self.id), &why),
        }
    }
}

impl TxnProducer for DelayingProducer {
    fn init(&mut self, id: &str, timeout: Duration) -> Result<(), String> {
        self.id = id.to_owned();
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: timeout.as_millis() as i32,
            ..Default::default()
        };
        let response =
            self.call::<InitProducerId>(None, &request, 5, |response| Some(response.read().ok()?.error_code))?;
        let body = response.read().map_err(|error| error.to_string())?;
        self.producer = (body.producer_id, body.producer_epoch);
        self.sequences.fill(0);
        Ok(())
    }

    fn write(&mut self, topic: &str, entries: &[Entry]) -> Result<(), String> {
        for entry in entries {
            if self.protocol == Protocol::Tv1 {
                self.add_partition(topic, entry.partition)?;
            }
            self.produce(topic, entry)?;
            self.sequences[entry.partition as usize] += 1;
            self.deliver_delayed();
        }
        Ok(())
    }

    fn end(&mut self, commit: bool) -> Result<(), String> {
        let request = EndTxnRequest {
            transactional_id: self.id.clone().into(),
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            committed: commit,
        };
        self.ended += 1;
        if self.ended.is_multiple_of(3) {
            self.delayed = Some(request.clone());
            if self.protocol == Protocol::Tv1 {
                return Err("EndTxn: held back until the timeout".to_owned());
            }
        }
        let response = self.end_txn(&request)?;
        if self.protocol == Protocol::Tv2 {
            let body = response.read().map_err(|error| error.to_string())?;
            self.producer = (body.producer_id, body.producer_epoch);
            self.sequences.fill(0);
        }
        Ok(())
    }
}
