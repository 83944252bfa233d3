//! RestoreBackup (16012, kq only), v0. Restores topics and settings from a backup in the remote store.
//!
//! Forwarded requests share a connection with heartbeats, so the response never waits for the store. The client polls
//! with the same request id until the response has `is_done`. A poll needs no other field. If the controller has
//! changed, it gets NOT_CONTROLLER, and the client starts over: a topic that is restored already is not an error.

use super::{Api, Context, ServedBy};
use crate::broker::backup::{PartitionPlan, RestoreCall, RestoreEnd, RestoreRequest, TopicPlan, TopicRequest};
use crate::broker::{Broker, cx};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_step::Effect;

pub use crate::broker::backup::{DELETED_SINCE, EXPIRED};

pub enum RestoreBackup {}

impl Api for RestoreBackup {
    const KEY: i16 = 16012;
    const NAME: &'static str = "RestoreBackup";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = RestoreBackupRequest<'a>;
    type Response<'a> = RestoreBackupResponse<'a>;
}

message! {
    RestoreBackupRequest<'a>: key 16012, versions 0..=0, flexible 0;
    struct RestoreBackupRequest<'a> {
        // Chosen by the client, and different for every new request.
        request_id: i64 [0..],
        backup_id: Uuid [0..],
        validate_only: bool [0..],
        // Restore the configs of groups and the brokers' defaults, before the topics.
        configs: bool [0..],
        // Restore ACLs, SCRAM credentials and quotas, after the topics.
        security: bool [0..],
        // Leave the topics' objects to the cluster that owns them. A new name or `until` implies this.
        copy: bool [0..],
        // Each partition ends before its first record with a later timestamp. -1 restores all records, and -2 also keeps
        // the transactions that were committed after the restore point.
        until: i64 [0.., default -1],
        topics: Vec<RestorableTopic<'a>> [0..],
    }
    struct RestorableTopic<'a> {
        topic_id: Uuid [0..],
        // Null keeps the name.
        new_name: Option<Str<'a>> [0.., null 0..],
    }
}

message! {
    RestoreBackupResponse<'a>: key 16012, versions 0..=0, flexible 0;
    struct RestoreBackupResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        is_done: bool [0..],
        // In the order of the request.
        topics: Vec<RestorableTopicResult<'a>> [0..],
    }
    struct RestorableTopicResult<'a> {
        error_code: i16 [0..],
        // Without an error: warnings, one per line.
        error_message: Option<Str<'a>> [0.., null 0..],
        // An earlier request created the topic.
        was_restored: bool [0..],
        // The topic continues with its objects. Otherwise its leaders copy the records.
        is_in_place: bool [0..],
        // The objects belong to another cluster, which loses them.
        takes_over: bool [0..],
        replication_factor: i16 [0..],
        // Also listed with an error, if the manifests could be read.
        partitions: Vec<RestorablePartition> [0..],
    }
    struct RestorablePartition {
        start_offset: i64 [0..],
        // A partition accepts records once its log reaches this offset.
        end_offset: i64 [0..],
        size_bytes: i64 [0..],
        max_timestamp: i64 [0.., default -1],
    }
}

/// The value of `until` for [`RestoreEnd::Latest`].
const UNTIL_LATEST: i64 = -2;

impl RestoreBackupRequest<'_> {
    /// Whether it only asks for the result of an earlier request.
    pub(super) fn is_poll(&self) -> bool {
        self.backup_id == Uuid::ZERO
    }
}

pub(super) fn error_fields(refusal: Option<&Refusal>) -> (i16, Option<Str<'static>>) {
    refusal.map_or((0, None), |refusal| (refusal.code.code(), Some(refusal.message.clone().into())))
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: RestoreBackupRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let id = request.request_id;
    let response = match broker.backups.restore(cx!(broker, out), id, parse(request)) {
        None => RestoreBackupResponse::default(),
        Some(result) => {
            let (error_code, error_message) = error_fields(result.as_ref().err());
            let topics = result.unwrap_or_default().into_iter().map(topic_result).collect();
            RestoreBackupResponse { error_code, error_message, is_done: true, topics }
        }
    };
    cx.to.reply(&response, out);
}

fn parse(request: RestoreBackupRequest<'_>) -> RestoreCall {
    if request.is_poll() {
        return RestoreCall::Poll;
    }

    let end = match request.until {
        0.. => RestoreEnd::Until(request.until),
        UNTIL_LATEST => RestoreEnd::Latest,
        _ => RestoreEnd::Consistent,
    };
    let topic =
        |topic: RestorableTopic<'_>| TopicRequest { id: topic.topic_id, new_name: topic.new_name.map(Str::into_owned) };
    RestoreCall::Start(RestoreRequest {
        backup_id: request.backup_id,
        validate_only: request.validate_only,
        configs: request.configs,
        security: request.security,
        copy: request.copy,
        end,
        topics: request.topics.into_iter().map(topic).collect(),
    })
}

fn topic_result(plan: TopicPlan) -> RestorableTopicResult<'static> {
    let (error_code, error_message) = error_fields(plan.refusal.as_ref());
    let error_message = error_message.or((!plan.warnings.is_empty()).then(|| plan.warnings.join("\n").into()));
    let partition = |plan: PartitionPlan| RestorablePartition {
        start_offset: plan.offsets.start,
        end_offset: plan.offsets.end,
        size_bytes: plan.size_bytes as i64,
        max_timestamp: plan.max_timestamp,
    };
    RestorableTopicResult {
        error_code,
        error_message,
        was_restored: plan.was_restored,
        is_in_place: plan.is_in_place,
        takes_over: plan.takes_over,
        replication_factor: plan.replication_factor,
        partitions: plan.partitions.into_iter().map(partition).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_without_a_backup_is_a_poll() {
        assert!(matches!(parse(RestoreBackupRequest::default()), RestoreCall::Poll));
    }

    #[test]
    fn a_negative_time_selects_the_transactions_to_keep() {
        for (until, end) in [
            (0, RestoreEnd::Until(0)),
            (-1, RestoreEnd::Consistent),
            (-2, RestoreEnd::Latest),
            (-3, RestoreEnd::Consistent),
        ] {
            let call = parse(RestoreBackupRequest { backup_id: Uuid([1; 16]), until, ..Default::default() });
            assert!(matches!(call, RestoreCall::Start(request) if request.end == end), "{until}");
        }
    }
}
