//! A share consumer whose requests the tests send one by one. It reads the first partition of `a`.

use super::{Group, World};
use kq::api::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use kq::api::share_fetch::{self, FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse};
use kq_base::record;
use kq_base::types::{ConnId, ErrorCode, NodeId, Offset};
use kq_base::wire::Message;
use kq_share::partition::AcknowledgeType;

pub const VERSION: i16 = 2;
/// `ShareAcquireMode` in which `MaxRecords` is strict (KIP-1206).
const RECORD_LIMIT: i8 = 1;

/// The first offset, the last offset and the type of each batch.
pub type Acknowledgements<'a> = &'a [(Offset, Offset, AcknowledgeType)];
/// The first offset, the last offset and the delivery count of each range. Adjacent ranges are merged.
pub type Acquired = Vec<(Offset, Offset, i16)>;

#[derive(Debug)]
pub struct Fetched {
    /// The response's error, or else the partition's.
    pub code: ErrorCode,
    pub acknowledge_code: ErrorCode,
    pub acquired: Acquired,
    /// The offsets of all records in the response, acquired or not, without transaction markers.
    pub offsets: Vec<Offset>,
}

pub struct Consumer {
    pub group: Group,
    pub id: &'static str,
    pub conn: ConnId,
    /// The share session epoch of the next request.
    pub epoch: i32,
}

fn append(acquired: &mut Acquired, (first, last, count): (Offset, Offset, i16)) {
    match acquired.last_mut() {
        Some(previous) if (previous.1 + 1, previous.2) == (first, count) => previous.1 = last,
        _ => acquired.push((first, last, count)),
    }
}

fn decode(body: &[u8]) -> Fetched {
    let response = ShareFetchResponse::read(body, VERSION).expect("a response");
    let empty = PartitionData::default();
    let data = response.responses.first().and_then(|topic| topic.partitions.first()).unwrap_or(&empty);
    let mut acquired = Vec::new();
    let mut offsets = Vec::new();
    for range in &data.acquired_records {
        append(&mut acquired, (range.first_offset, range.last_offset, range.delivery_count));
    }
    for batch in record::batches(data.records.as_ref().map_or(&[], |records| records.bytes())) {
        let (header, bytes) = batch.expect("a batch");
        if !header.is_control() {
            let decoded = record::decode(bytes, 1 << 20).expect("records");
            offsets.extend(decoded.iter().map(|one| one.expect("a record").offset));
        }
    }
    let code = ErrorCode::from_code(if response.error_code == 0 { data.error_code } else { response.error_code });
    Fetched { code, acknowledge_code: ErrorCode::from_code(data.acknowledge_error_code), acquired, offsets }
}

impl Consumer {
    pub fn new(world: &mut World, group: Group, node: NodeId, id: &'static str) -> Consumer {
        Consumer { group, id, conn: world.connect(node), epoch: 0 }
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }

    /// The next request of the share session, with a strict record limit.
    pub fn request(&mut self, max_records: i32, acknowledgements: Acknowledgements<'_>) -> ShareFetchRequest<'static> {
        let batches = acknowledgements.iter().map(|&(first_offset, last_offset, kind)| {
            share_fetch::AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![kind as i8] }
        });
        let partitions = vec![FetchPartition { partition_index: 0, acknowledgement_batches: batches.collect() }];
        ShareFetchRequest {
            group_id: Some(self.group.id.into()),
            member_id: Some(self.id.into()),
            share_session_epoch: self.next_epoch(),
            max_wait_ms: 1_000,
            min_bytes: 1,
            max_records,
            batch_size: max_records,
            share_acquire_mode: RECORD_LIMIT,
            topics: vec![FetchTopic { topic_id: self.group.topic_id, partitions }],
            ..Default::default()
        }
    }

    /// Waits for a ShareFetch response.
    pub fn fetched(&self, world: &mut World) -> Fetched {
        world.reply(self.conn, ShareFetchRequest::KEY, true, decode)
    }

    pub fn call(&self, world: &mut World, request: &ShareFetchRequest<'_>) -> Fetched {
        world.send(self.conn, VERSION, request);
        self.fetched(world)
    }

    pub fn fetch_with(
        &mut self,
        world: &mut World,
        max_records: i32,
        acknowledgements: Acknowledgements<'_>,
    ) -> Fetched {
        let request = self.request(max_records, acknowledgements);
        self.call(world, &request)
    }

    #[track_caller]
    pub fn fetch(&mut self, world: &mut World, max_records: i32) -> Acquired {
        let fetched = self.fetch_with(world, max_records, &[]);
        assert_eq!(fetched.code, ErrorCode::None, "{:#?}", world.log_lines);
        fetched.acquired
    }

    /// Fetches until a response is empty.
    #[track_caller]
    pub fn fetch_all(&mut self, world: &mut World) -> Acquired {
        let mut all = Vec::new();
        loop {
            let acquired = self.fetch(world, 500);
            if acquired.is_empty() {
                return all;
            }
            acquired.into_iter().for_each(|range| append(&mut all, range));
        }
    }

    /// Accepts every available record and reports the other offsets as gaps. Returns the accepted offsets.
    pub fn drain(&mut self, world: &mut World) -> Vec<Offset> {
        let mut accepted = Vec::new();
        let mut acknowledgements = Vec::new();
        loop {
            let fetched = self.fetch_with(world, 500, &acknowledgements);
            assert_eq!([fetched.code, fetched.acknowledge_code], [ErrorCode::None; 2]);
            if fetched.acquired.is_empty() {
                return accepted;
            }
            acknowledgements.clear();
            for offset in fetched.acquired.iter().flat_map(|range| range.0..=range.1) {
                let exists = fetched.offsets.contains(&offset);
                accepted.extend(exists.then_some(offset));
                acknowledgements.push((
                    offset,
                    offset,
                    if exists { AcknowledgeType::Accept } else { AcknowledgeType::Gap },
                ));
            }
        }
    }

    /// Sends a ShareAcknowledge request without waiting for the response.
    pub fn send_acknowledge(&mut self, world: &mut World, acknowledgements: Acknowledgements<'_>) {
        let batches = acknowledgements.iter().map(|&(first_offset, last_offset, kind)| {
            share_acknowledge::AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![kind as i8] }
        });
        let partitions = vec![AcknowledgePartition { partition_index: 0, acknowledgement_batches: batches.collect() }];
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.group.id.into()),
            member_id: Some(self.id.into()),
            share_session_epoch: self.next_epoch(),
            is_renew_ack: acknowledgements.iter().any(|batch| batch.2 == AcknowledgeType::Renew),
            topics: vec![AcknowledgeTopic { topic_id: self.group.topic_id, partitions }],
        };
        world.send(self.conn, VERSION, &request);
    }

    /// Waits for a ShareAcknowledge response, and returns its error or else the partition's.
    pub fn acknowledged(&self, world: &mut World) -> ErrorCode {
        ErrorCode::from_code(world.reply(self.conn, ShareAcknowledgeRequest::KEY, true, |body| {
            let response = ShareAcknowledgeResponse::read(body, VERSION).expect("a response");
            if response.error_code == 0 { response.responses[0].partitions[0].error_code } else { response.error_code }
        }))
    }

    pub fn try_acknowledge(&mut self, world: &mut World, acknowledgements: Acknowledgements<'_>) -> ErrorCode {
        self.send_acknowledge(world, acknowledgements);
        self.acknowledged(world)
    }

    #[track_caller]
    pub fn acknowledge(&mut self, world: &mut World, acknowledgements: Acknowledgements<'_>) {
        assert_eq!(self.try_acknowledge(world, acknowledgements), ErrorCode::None, "{:#?}", world.log_lines);
    }
}
