//! The steps that take a batch of a validated request to its log, in their order.
//!
//! They run for every batch, so they are inlined into the loop over the request.

use super::validate::Checks;
use super::{PartitionProduceData, ProduceRequest, Sender, TopicProduceData, verify};
use crate::api::metadata::is_internal;
use crate::broker::clients::Role;
use crate::broker::replica_manager::transactions;
use crate::broker::{AppendInfo, BatchRejection, Broker, TopicRef, cx};
use kq_base::record::BatchHeader;
use kq_base::types::{ErrorCode, LogId, TopicId, Uuid};
use kq_base::wire::Records;
use kq_step::Effect;

/// The properties of a request that apply to each of its batches.
pub(super) struct Appender {
    sender: Sender,
    acks: i16,
    has_transactional_id: bool,
    /// The error for every batch, if the transactional ones belong to more than one producer.
    mixed_producers: Option<ErrorCode>,
}

/// A topic of the request, as this broker knows it.
#[derive(Clone, Copy)]
pub(super) struct TargetTopic {
    pub id: Result<TopicId, ErrorCode>,
    /// The topic is internal, and the client may not write to such topics.
    is_refused: bool,
}

impl Appender {
    #[inline(always)]
    pub(crate) fn new(sender: Sender, request: &ProduceRequest<'_>) -> Appender {
        Appender {
            sender,
            acks: request.acks,
            has_transactional_id: request.transactional_id.is_some(),
            mixed_producers: verify::mixed_producers(request),
        }
    }

    /// Finds the request's topic at index `t`, and records that the client writes to it.
    #[inline(always)]
    pub(crate) fn resolve_topic(
        &self,
        broker: &mut Broker,
        checks: &Checks,
        t: usize,
        topic: &TopicProduceData<'_>,
    ) -> TargetTopic {
        let to = self.sender.to;
        let id = checks.topic_of(broker, to.version, t, topic);
        if let Ok(id) = id {
            let records = topic.partition_data.iter().filter_map(|data| data.records.as_ref());
            broker.on_topic_request(to.conn, Role::Writer, id, records.map(|it| it.bytes().len()).sum());
        }

        let name = id.ok().and_then(|id| broker.state.image.topic_by_id(id)).map(|known| known.name.as_str());
        TargetTopic { id, is_refused: name.is_some_and(is_internal) && !self.sender.is_admin }
    }

    /// Finds the log of a partition. A batch without one is recorded under the `name` or `topic_id` in the request,
    /// because this node may be about to lead the partition.
    #[inline(always)]
    pub(crate) fn find_log(
        &self,
        broker: &mut Broker,
        target: TargetTopic,
        name: &str,
        topic_id: Uuid,
        data: &PartitionProduceData<'_>,
    ) -> Result<LogId, ErrorCode> {
        let log = target.id.and_then(|id| broker.cache().log_of(id, data.index));
        if let (Err(_), Some(Records::Bytes(bytes))) = (log, &data.records) {
            let topic_ref = match self.sender.to.version {
                ..=12 => TopicRef::Name(name.to_owned()),
                _ => TopicRef::Id(topic_id),
            };
            let parts = broker.replicas.parts_mut();
            parts.rejections.record_unhosted_batch(broker.state.now, topic_ref, data.index, bytes);
        }
        log
    }

    /// Returns the log if the request may append to it. The first error that applies is the one that the client gets.
    #[inline(always)]
    pub(crate) fn check_access(
        &self,
        broker: &Broker,
        target: TargetTopic,
        log: Result<LogId, ErrorCode>,
        records: Option<&Records<'_>>,
    ) -> Result<LogId, BatchRejection> {
        match (log, self.acks) {
            (_, ..=-2 | 2..) => Err(ErrorCode::InvalidRequiredAcks.into()),
            _ if target.is_refused => {
                Err(BatchRejection::new(ErrorCode::InvalidTopicException, "Cannot append to internal topic"))
            }
            (Err(code), _) => Err(code.into()),
            (Ok(log), _) if self.sender.is_conditional && ends_elsewhere(broker, log, records) => {
                Err(BatchRejection::new(ErrorCode::OffsetOutOfRange, "the log does not end at the batch's offset"))
            }
            (Ok(log), _) => Ok(log),
        }
    }

    /// Checks a batch against its transaction, if it has one, and appends it. `position` is its key in `checks`.
    #[inline(always)]
    pub(crate) fn append<'a>(
        &self,
        broker: &mut Broker,
        checks: &mut Checks,
        position: (usize, usize),
        log: LogId,
        records: Option<Records<'a>>,
        out: &mut Vec<Effect<'a>>,
    ) -> Result<AppendInfo, BatchRejection> {
        let header = verify::transactional_header(records.as_ref());
        let bytes = records.and_then(|records| if let Records::Bytes(bytes) = records { Some(bytes) } else { None });
        let cx = cx!(broker, out);

        match (self.mixed_producers, header.as_ref().zip(bytes.as_deref())) {
            (Some(code), _) => return Err(code.into()),
            (None, None) => {}
            (None, Some(_)) if !self.has_transactional_id => {
                return Err(ErrorCode::TransactionalIdAuthorizationFailed.into());
            }
            (None, Some(batch)) => {
                let protocol = verify::protocol(self.sender.to.version);
                let verified = checks.verified.remove(&position);
                transactions::check_batch(cx, broker.replicas.table_mut(), log, batch, protocol, verified)?;
            }
        }

        let validation = checks.validated.remove(&position);
        broker.replicas.append_produced(cx, log, self.acks, bytes, validation, checks.summary)
    }
}

/// Whether this node leads a log that does not end at the batch's base offset.
fn ends_elsewhere(broker: &Broker, log: LogId, records: Option<&Records<'_>>) -> bool {
    let base_offset = records.and_then(|records| BatchHeader::peek(records.bytes()).ok()).map(|it| it.base_offset);
    let leader = broker.replicas.table().hosted(log).and_then(|hosted| hosted.leader().ok());
    leader.is_some_and(|leader| Some(leader.end()) != base_offset)
}
