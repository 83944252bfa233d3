//! The wire format of the control channel: broker requests to the active controller, and forwarded client requests.

use super::{header, old_versions, request, response};
use crate::api::allocate_producer_ids::{AllocateProducerIds, AllocateProducerIdsRequest};
use crate::api::alter_partition::{self as alter, AlterPartition, AlterPartitionRequest};
use crate::api::assign_replicas_to_dirs::{self as assign, AssignReplicasToDirs};
use crate::api::broker_heartbeat::{BrokerHeartbeat, BrokerHeartbeatRequest, Health, LogEnd};
use crate::api::broker_registration::{self as registration, BrokerRegistration, BrokerRegistrationRequest};
use crate::api::create_topics::{self, CreateTopics, CreateTopicsRequest};
use crate::api::envelope::{self, ControlResponse, Envelope, EnvelopeResponse};
use crate::api::report_backup::{self, ReportBackup};
use crate::api::report_mirrors::ReportMirrorsRequest;
use crate::api::update_features::{FeatureUpdateKey, UpdateFeatures, UpdateFeaturesRequest};
use crate::broker::{Broker, ControllerRequest, MirrorInput, NodeState, RequestBody, ResponseMatch, cx};
use kq_base::event::Level;
use kq_base::types::{ErrorCode, Millis, NodeId, Partition, TopicId};
use kq_base::wire::{Bytes, Chunk};
use kq_meta::healing::HealthReport;
use kq_meta::{
    Command, Created, DryRun, FeatureUpdate, Heartbeat, IsrChange, LevelChange, NewTopic, PRODUCER_ID_BLOCK,
    PartitionState, Refusal, Registration, Reply,
};
use kq_step::{Channel, Effect};
use std::collections::BTreeMap;

/// The timeout sent in CreateTopics, in milliseconds. The controller responds once the records are committed.
const CREATE_TOPICS_MS: i32 = 30_000;

/// The decoded response to a command.
enum DecodedReply {
    Reply(Reply),
    /// The node is not the active controller.
    NotController,
    /// This node lacks CLUSTER_ACTION.
    Denied,
}

/// Whether a request is sent in an Envelope. A broker's own request for an API that clients also use needs one, because
/// a controller with an authorizer would take it for a forwarded request of an anonymous client.
fn is_enveloped(state: &NodeState, pending: &ControllerRequest) -> bool {
    match &pending.body {
        RequestBody::Forwarded(_) => pending.client.is_some(),
        RequestBody::Command(Command::CreateTopics { .. } | Command::UpdateFeatures { .. }) => {
            state.settings.security.authorizer.is_some()
        }
        RequestBody::Command(_) | RequestBody::MirrorReport(_) | RequestBody::BackupReport(_) => false,
    }
}

pub(super) fn send_due(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    while let Some((node, pending)) =
        broker.cluster.channel.next_controller_request(cx!(broker, out), &broker.cluster.peers)
    {
        let mut frame = match &pending.body {
            RequestBody::Forwarded(frame) => {
                old_versions::upgrade_request(&frame.bytes).expect("a request is decoded before it is forwarded")
            }
            RequestBody::Command(command) => {
                encode(command, &broker.state.cluster_id, broker.cluster.reporter.report(), pending.correlation_id)
            }
            RequestBody::BackupReport(report) => {
                request::<ReportBackup>(pending.correlation_id, &report_backup::request(report))
            }
            RequestBody::MirrorReport(body) => {
                [header::<ReportMirrorsRequest<'_>>(pending.correlation_id, 0).as_bytes(), body].concat()
            }
        };
        if is_enveloped(&broker.state, pending) {
            let wrapped =
                request::<Envelope>(pending.correlation_id, &envelope::request(&frame, pending.client.as_ref()));
            frame = wrapped;
        }
        out.push(Effect::Send { node, channel: Channel::Control, frame });
    }
}

pub(super) fn reply(broker: &mut Broker, now: Millis, node: NodeId, bytes: &[u8], out: &mut Vec<Effect<'_>>) {
    let pending = match broker.cluster.channel.match_controller_response(now, node) {
        ResponseMatch::Request(pending) => pending,
        ResponseMatch::Late => return,
        ResponseMatch::Unsolicited => {
            return broker.on_invalid_response(node, Channel::Control, "no request is in flight", out);
        }
    };
    let bytes = match ControlResponse::parse(bytes) {
        ControlResponse::Answer(bytes) => bytes,
        ControlResponse::NotController => {
            return complete(broker, now, node, pending, Ok(DecodedReply::NotController), out);
        }
    };
    if !is_enveloped(&broker.state, &pending) {
        return on_response(broker, now, node, pending, bytes, out);
    }
    let code = match response::<Envelope>(pending.correlation_id, bytes) {
        Ok(EnvelopeResponse { error_code: 0, response_data: Some(Bytes::Borrowed(inner)) }) => {
            return on_response(broker, now, node, pending, inner, out);
        }
        Ok(refusal) => ErrorCode::from_code(refusal.error_code),
        Err(reason) => return complete(broker, now, node, pending, Err(reason), out),
    };
    match code {
        ErrorCode::NotController => complete(broker, now, node, pending, Ok(DecodedReply::NotController), out),
        ErrorCode::ClusterAuthorizationFailed => complete(broker, now, node, pending, Ok(DecodedReply::Denied), out),
        _ => {
            let message = format!("the controller, node {node}, rejected a forwarded request: {code}");
            out.push(Effect::Log { level: Level::Warn, message });
            broker.cluster.channel.fail_controller_request(cx!(broker, out), &pending);
        }
    }
}

/// Handles a response that was not in an Envelope, or has been taken out of it.
fn on_response(
    broker: &mut Broker,
    now: Millis,
    node: NodeId,
    pending: ControllerRequest,
    bytes: &[u8],
    out: &mut Vec<Effect<'_>>,
) {
    let decoded = match &pending.body {
        // The client's correlation id: bytes 4 to 8 of the request, and the first four of the response.
        RequestBody::Forwarded(frame) if bytes.get(..4) != frame.bytes.get(4..8) => {
            Err("the correlation id does not match the forwarded request".to_owned())
        }
        RequestBody::Forwarded(frame) => match old_versions::downgrade_response(&frame.bytes, bytes) {
            Ok((relayed, throttle_ms)) => {
                if broker.cluster.channel.complete_forwarded_request(cx!(broker, out), &pending) {
                    let chunks = vec![Chunk::Bytes(relayed)];
                    out.push(Effect::Reply { conn: frame.conn, slot: frame.slot, chunks, throttle_ms });
                }
                return;
            }
            Err(error) => Err(format!("cannot decode the response to a forwarded request: {error}")),
        },
        RequestBody::Command(command) => decode(command, pending.correlation_id, bytes),
        RequestBody::BackupReport(_) => response::<ReportBackup>(pending.correlation_id, bytes).map(|response| {
            broker.backups.on_order(now, report_backup::order(response));
            DecodedReply::Reply(Reply::Done)
        }),
        RequestBody::MirrorReport(_) => {
            broker.mirror_inbox.push(MirrorInput::ReportResponse(bytes.to_vec()));
            Ok(DecodedReply::Reply(Reply::Done))
        }
    };
    complete(broker, now, node, pending, decoded, out);
}

fn complete(
    broker: &mut Broker,
    now: Millis,
    node: NodeId,
    pending: ControllerRequest,
    decoded: Result<DecodedReply, String>,
    out: &mut Vec<Effect<'_>>,
) {
    match decoded {
        Ok(DecodedReply::Denied) => {
            broker.security.report_peer_denial(now, node, Channel::Control, out);
            broker.cluster.channel.retry_denied_request(now, pending);
        }
        Ok(DecodedReply::Reply(reply)) => {
            broker.cluster.channel.complete_controller_request(cx!(broker, out), pending, reply)
        }
        Ok(DecodedReply::NotController) => {
            broker.metadata.on_not_controller(node);
            broker.cluster.channel.retry_controller_request(now, pending);
        }
        Err(reason) => {
            broker.on_invalid_response(node, Channel::Control, &reason, out);
            broker.cluster.channel.retry_controller_request(now, pending);
        }
    }
}

fn encode(command: &Command, cluster_id: &str, health: &HealthReport, number: i32) -> Vec<u8> {
    match command {
        Command::RegisterBroker(wanted) => request::<BrokerRegistration>(number, &register(wanted, cluster_id)),
        Command::Heartbeat(heartbeat) => request::<BrokerHeartbeat>(number, &heartbeat_request(heartbeat, health)),
        Command::AlterPartition { broker, epoch, parts } => {
            let topics = by_topic(parts);
            let body = AlterPartitionRequest { broker_id: *broker, broker_epoch: *epoch, topics };
            request::<AlterPartition>(number, &body)
        }
        Command::AssignDirectories { broker, epoch, replicas } => {
            request::<AssignReplicasToDirs>(number, &assign::request(*broker, *epoch, replicas))
        }
        Command::AllocateProducerIds { broker, epoch } => {
            let body = AllocateProducerIdsRequest { broker_id: *broker, broker_epoch: *epoch };
            request::<AllocateProducerIds>(number, &body)
        }
        Command::CreateTopics { topics, dry_run } => {
            let body = CreateTopicsRequest {
                topics: topics.iter().map(new_topic).collect(),
                timeout_ms: CREATE_TOPICS_MS,
                validate_only: *dry_run == DryRun::Yes,
            };
            request::<CreateTopics>(number, &body)
        }
        Command::UpdateFeatures { updates, dry_run } => {
            let body = UpdateFeaturesRequest {
                feature_updates: updates.iter().map(feature_update).collect(),
                validate_only: *dry_run == DryRun::Yes,
                ..Default::default()
            };
            request::<UpdateFeatures>(number, &body)
        }
        other => unreachable!("brokers never send {other:?} to the controller"),
    }
}

fn register<'m>(wanted: &'m Registration, cluster_id: &'m str) -> BrokerRegistrationRequest<'m> {
    let listener = |(name, host, port): &'m (String, String, u16)| registration::Listener {
        name: name.as_str().into(),
        host: host.as_str().into(),
        port: *port,
        security_protocol: wanted.security_protocol(name),
    };
    let feature = |(name, min, max): &'m (String, i16, i16)| registration::Feature {
        name: name.as_str().into(),
        min_supported_version: *min,
        max_supported_version: *max,
    };
    BrokerRegistrationRequest {
        broker_id: wanted.id,
        cluster_id: cluster_id.into(),
        incarnation_id: wanted.incarnation,
        listeners: wanted.endpoints.iter().map(listener).collect(),
        rack: wanted.rack.as_deref().map(Into::into),
        log_dirs: wanted.log_dirs.clone(),
        features: wanted.features.iter().map(feature).collect(),
        previous_broker_epoch: wanted.previous_epoch,
        ..Default::default()
    }
}

fn heartbeat_request<'a>(heartbeat: &Heartbeat, health: &'a HealthReport) -> BrokerHeartbeatRequest<'a> {
    let log_ends = heartbeat.log_ends.iter().map(|(&(topic_id, partition_index), &(last_epoch, end_offset))| LogEnd {
        topic_id,
        partition_index,
        last_epoch,
        end_offset,
    });
    BrokerHeartbeatRequest {
        broker_id: heartbeat.id,
        broker_epoch: heartbeat.epoch,
        current_metadata_offset: heartbeat.caught_up,
        want_fence: heartbeat.want_fence,
        want_shut_down: heartbeat.want_shutdown,
        offline_log_dirs: heartbeat.offline_dirs.clone(),
        kq_log_ends: log_ends.collect(),
        kq_health: Health::of(health),
        ..Default::default()
    }
}

fn by_topic(parts: &[IsrChange]) -> Vec<alter::TopicData> {
    let mut topics: BTreeMap<TopicId, Vec<alter::PartitionData>> = BTreeMap::new();
    for part in parts {
        let member = |(id, epoch): &(NodeId, i64)| alter::BrokerState { broker_id: *id, broker_epoch: *epoch };
        topics.entry(part.topic).or_default().push(alter::PartitionData {
            partition_index: part.partition,
            leader_epoch: part.leader_epoch,
            new_isr_with_epochs: part.isr.iter().map(member).collect(),
            leader_recovery_state: i8::from(part.recovering),
            partition_epoch: part.partition_epoch,
            ..Default::default()
        });
    }
    topics.into_iter().map(|(topic_id, partitions)| alter::TopicData { topic_id, partitions }).collect()
}

fn new_topic(topic: &NewTopic) -> create_topics::CreatableTopic<'_> {
    create_topics::CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        assignments: topic
            .assignments
            .iter()
            .map(|(partition_index, broker_ids)| create_topics::CreatableReplicaAssignment {
                partition_index: *partition_index,
                broker_ids: broker_ids.clone(),
            })
            .collect(),
        configs: topic
            .configs
            .iter()
            .map(|(name, value)| create_topics::CreatableTopicConfig {
                name: name.as_str().into(),
                value: value.as_deref().map(Into::into),
            })
            .collect(),
    }
}

fn feature_update(update: &FeatureUpdate) -> FeatureUpdateKey<'_> {
    FeatureUpdateKey {
        feature: update.name.as_str().into(),
        max_version_level: update.level,
        upgrade_type: match update.change {
            LevelChange::Unknown => 0,
            LevelChange::Up => 1,
            LevelChange::Down => 2,
        },
        ..Default::default()
    }
}

fn decode(command: &Command, number: i32, bytes: &[u8]) -> Result<DecodedReply, String> {
    match command {
        Command::RegisterBroker(_) => {
            let decoded = response::<BrokerRegistration>(number, bytes)?;
            Ok(reply_or_error(decoded.error_code, "BrokerRegistration", || Reply::Registered {
                epoch: decoded.broker_epoch,
            }))
        }
        Command::Heartbeat(_) => {
            let decoded = response::<BrokerHeartbeat>(number, bytes)?;
            Ok(reply_or_error(decoded.error_code, "BrokerHeartbeat", || Reply::Heartbeat {
                caught_up: decoded.is_caught_up,
                fenced: decoded.is_fenced,
                should_shutdown: decoded.should_shut_down,
            }))
        }
        Command::AlterPartition { parts, .. } => {
            let decoded = response::<AlterPartition>(number, bytes)?;
            Ok(reply_or_error(decoded.error_code, "AlterPartition", || Reply::Altered(altered(parts, decoded.topics))))
        }
        Command::AssignDirectories { replicas, .. } => {
            let decoded = response::<AssignReplicasToDirs>(number, bytes)?;
            Ok(reply_or_error(decoded.error_code, "AssignReplicasToDirs", || {
                Reply::Assigned(assign::results(replicas, decoded))
            }))
        }
        Command::AllocateProducerIds { .. } => {
            let decoded = response::<AllocateProducerIds>(number, bytes)?;
            if decoded.error_code == 0 && i64::from(decoded.producer_id_len) < PRODUCER_ID_BLOCK {
                return Err(format!("the producer id block has only {} ids", decoded.producer_id_len));
            }
            Ok(reply_or_error(decoded.error_code, "AllocateProducerIds", || {
                Reply::ProducerIds(decoded.producer_id_start)
            }))
        }
        Command::CreateTopics { .. } => created(response::<CreateTopics>(number, bytes)?),
        Command::UpdateFeatures { updates, .. } => {
            // The latest version has one result for all features.
            let decoded = response::<UpdateFeatures>(number, bytes)?;
            Ok(match ErrorCode::from_code(decoded.error_code) {
                ErrorCode::None => {
                    let results = updates.iter().map(|update| (update.name.clone(), Ok(())));
                    DecodedReply::Reply(Reply::Features(results.collect()))
                }
                ErrorCode::NotController => DecodedReply::NotController,
                code => {
                    DecodedReply::Reply(Reply::Refused(Refusal::new(code, decoded.error_message.unwrap_or_default())))
                }
            })
        }
        other => unreachable!("brokers never send {other:?} to the controller"),
    }
}

/// The reply built by `done`, unless `error_code` is an error.
fn reply_or_error(error_code: i16, api_name: &str, done: impl FnOnce() -> Reply) -> DecodedReply {
    match ErrorCode::from_code(error_code) {
        ErrorCode::None => DecodedReply::Reply(done()),
        ErrorCode::NotController => DecodedReply::NotController,
        ErrorCode::ClusterAuthorizationFailed => DecodedReply::Denied,
        code => DecodedReply::Reply(Reply::Refused(Refusal::new(code, format!("{api_name} failed with {code}")))),
    }
}

/// A result for each proposal, in order.
fn altered(parts: &[IsrChange], topics: Vec<alter::TopicResult>) -> Vec<Result<PartitionState, ErrorCode>> {
    let mut results: BTreeMap<(TopicId, Partition), Result<PartitionState, ErrorCode>> = BTreeMap::new();
    for topic in topics {
        for part in topic.partitions {
            let result = match ErrorCode::from_code(part.error_code) {
                ErrorCode::None => Ok(PartitionState {
                    leader: part.leader_id,
                    leader_epoch: part.leader_epoch,
                    partition_epoch: part.partition_epoch,
                    isr: part.isr,
                    recovering: part.leader_recovery_state > 0,
                }),
                code => Err(code),
            };
            results.insert((topic.topic_id, part.partition_index), result);
        }
    }
    let one = |part: &IsrChange| results.remove(&(part.topic, part.partition));
    parts.iter().map(one).map(|result| result.unwrap_or(Err(ErrorCode::UnknownServerError))).collect()
}

fn created(decoded: create_topics::CreateTopicsResponse<'_>) -> Result<DecodedReply, String> {
    let mut results = Vec::with_capacity(decoded.topics.len());
    for topic in decoded.topics {
        let result = match ErrorCode::from_code(topic.error_code) {
            ErrorCode::None => Ok(Created {
                id: topic.topic_id,
                partitions: topic.num_partitions,
                replication_factor: topic.replication_factor,
            }),
            ErrorCode::NotController => return Ok(DecodedReply::NotController),
            code => Err(Refusal::new(code, topic.error_message.unwrap_or_default())),
        };
        results.push((topic.name.into_owned(), result));
    }
    Ok(DecodedReply::Reply(Reply::Topics(results)))
}
