//! Metadata (3), v0–v13. Returns brokers, topics, partitions and leaders, and auto-creates topics if allowed.
//!
//! All topics are requested by an empty list in v0, and by null from v1. v12 accepts topic ids (KIP-516).
//!
//! A topic without DESCRIBE is omitted from a list of all topics. If it is requested, it gets an error that reveals
//! neither its existence nor the id of its name or the name of its id.

mod encoded;

pub use kq_base::types::is_coordinator_topic as is_internal;

use super::{Api, Context, required_fields};
use crate::broker::{Access, Broker, CREATION_MS, Caller, LiveBroker, ReplyTo, respond};
use encoded::Topic;
use kq_base::event::Level;
use kq_base::message;
use kq_base::monitoring::change_log::Change;
use kq_base::types::{ErrorCode, Uuid};
use kq_base::wire::Str;
use kq_meta::{Command, DryRun, NewTopic, Reply, TopicImage, check_topic_name};
use kq_security::acl::{CLUSTER_NAME, Operation, ResourceKind};
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum Metadata {}

impl Api for Metadata {
    const KEY: i16 = 3;
    const NAME: &'static str = "Metadata";
    const SERVED: (i16, i16) = (0, 13);
    type Request<'a> = MetadataRequest<'a>;
    type Response<'a> = MetadataResponse<'a>;

    required_fields! { Metadata(request):
        allow_auto_topic_creation [4..]
            if !request.allow_auto_topic_creation && request.topics.as_ref().is_some_and(|topics| !topics.is_empty()),
        include_cluster_authorized_operations [8..=10] if request.include_cluster_authorized_operations,
        include_topic_authorized_operations [8..] if request.include_topic_authorized_operations,
    }
}

message! {
    MetadataRequest<'a>: key 3, versions 0..=13, flexible 9;
    struct MetadataRequest<'a> {
        topics: Option<Vec<MetadataRequestTopic<'a>>> [0.., null 1.., default Some(Vec::new())],
        allow_auto_topic_creation: bool [4.., default true],
        include_cluster_authorized_operations: bool [8..=10],
        include_topic_authorized_operations: bool [8..],
    }
    struct MetadataRequestTopic<'a> {
        topic_id: Uuid [10..],
        name: Option<Str<'a>> [0.., null 10.., default Some(Str::Borrowed(""))],
    }
}

message! {
    MetadataResponse<'a>: key 3, versions 0..=13, flexible 9;
    struct MetadataResponse<'a> {
        throttle_time_ms: i32 [3..],
        brokers: Vec<MetadataResponseBroker<'a>> [0..],
        cluster_id: Option<Str<'a>> [2.., null 2..],
        controller_id: i32 [1.., default -1],
        topics: Vec<MetadataResponseTopic<'a>> [0..],
        cluster_authorized_operations: i32 [8..=10, default i32::MIN],
        error_code: i16 [13..],
    }
    struct MetadataResponseBroker<'a> {
        node_id: i32 [0..],
        host: Str<'a> [0..],
        port: i32 [0..],
        rack: Option<Str<'a>> [1.., null 1..],
    }
    struct MetadataResponseTopic<'a> {
        error_code: i16 [0..],
        name: Option<Str<'a>> [0.., null 12.., default Some(Str::Borrowed(""))],
        topic_id: Uuid [10..],
        is_internal: bool [1..],
        partitions: Vec<MetadataResponsePartition> [0..],
        topic_authorized_operations: i32 [8.., default i32::MIN],
    }
    struct MetadataResponsePartition {
        error_code: i16 [0..],
        partition_index: i32 [0..],
        leader_id: i32 [0..],
        leader_epoch: i32 [7.., default -1],
        replica_nodes: Vec<i32> [0..],
        isr_nodes: Vec<i32> [0..],
        offline_replicas: Vec<i32> [5..],
    }
}

/// Bit set of all cluster operations: create, alter, describe, cluster action, describe configs, alter configs,
/// idempotent write.
pub(super) const CLUSTER_OPERATIONS: i32 = 0b1_1111_1010_0000;

/// The request's parameters, kept while topics are being created.
struct MetadataParams {
    listener: usize,
    caller: Caller,
    /// Both the request and the broker allow auto-creation.
    auto_create: bool,
    topics: Option<Vec<(Uuid, Option<String>)>>,
    topic_operations: bool,
    cluster_operations: bool,
    version: i16,
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: MetadataRequest<'_>, out: &mut Vec<Effect<'_>>) {
    if broker.close_if_stale(cx.to.conn, out) {
        return;
    }
    let all = match &request.topics {
        None => true,
        Some(topics) => cx.to.version == 0 && topics.is_empty(),
    };
    let topics = request.topics.filter(|_| !all).map(|topics| {
        let mut seen = BTreeSet::new();
        let mut topics: Vec<_> =
            topics.into_iter().map(|t| (t.topic_id, t.name.map(|name| name.into_owned()))).collect();
        // Deduplicate, so that repeated names cannot inflate the response.
        topics.retain(|topic| seen.insert(topic.clone()));
        topics
    });
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let auto_create = request.allow_auto_topic_creation && broker.state.settings.auto_create_topics_enable;
    let access = Access::new(&broker.state, &caller);
    let missing: Vec<String> = topics
        .iter()
        .flatten()
        .filter(|(id, _)| id.is_zero())
        .filter_map(|(_, name)| name.clone())
        .filter(|name| broker.state.image.topic(name).is_none() && !is_internal(name) && check_topic_name(name).is_ok())
        .filter(|name| auto_create && may_create(&access, name))
        // An empty topic would block the restore or the mirror that brings the schemas, and their IDs would be reused.
        .filter(|name| !broker.state.settings.is_registry_topic(name))
        .collect();
    let params = MetadataParams {
        listener: cx.peer.listener,
        caller,
        auto_create,
        topics,
        topic_operations: request.include_topic_authorized_operations,
        cluster_operations: request.include_cluster_authorized_operations,
        version: cx.to.version,
    };
    let to = cx.to;
    if missing.is_empty() {
        let response = build_response(broker, &params, &[]);
        return to.reply(&response, out);
    }
    let mut missing = missing;
    missing.sort();
    missing.dedup();
    // Use this broker's defaults, because a dedicated controller may not have them configured.
    let partitions = broker.state.settings.num_partitions;
    let replication_factor = i16::try_from(broker.state.settings.default_replication_factor).unwrap_or(i16::MAX);
    let new = |name| NewTopic { name, partitions, replication_factor, ..Default::default() };
    let topics = missing.into_iter().map(new).collect();
    let command = Command::CreateTopics { topics, dry_run: DryRun::No };
    let until = cx.now.saturating_add(CREATION_MS);
    let send = respond(move |broker, reply, out| respond_after_creation(broker, to, params, reply, out));
    broker.send_to_controller(until, command, send, out);
}

fn respond_after_creation(
    broker: &Broker,
    to: ReplyTo,
    params: MetadataParams,
    reply: Option<Reply>,
    out: &mut Vec<Effect<'_>>,
) {
    let mut refused = Vec::new();
    if let Some(Reply::Topics(results)) = reply {
        for (name, refusal) in results.into_iter().filter_map(|(name, result)| Some((name, result.err()?))) {
            // Some clients treat any other error as permanent and drop their records, even if the cause is
            // temporary, such as too few brokers.
            let is_limited = !broker.state.settings.topic_limits.is_off();
            if refusal.code == ErrorCode::PolicyViolation && is_limited {
                // The response has no field for the message.
                let change = Change::info("cannot auto-create a topic", &name, &refusal.message);
                broker.state.log_change(change, |line| line.field("topic", &name));
                refused.push((name, refusal.code));
            } else if refusal.code == ErrorCode::InvalidTopicException {
                refused.push((name, refusal.code));
            } else if refusal.code != ErrorCode::TopicAlreadyExists {
                let message = format!("cannot auto-create topic {name}: {}", refusal.message);
                out.push(Effect::Log { level: Level::Debug, message });
            }
        }
    }
    let response = build_response(broker, &params, &refused);
    to.reply(&response, out);
}

/// Whether the topic may be auto-created. Denials are audited when the response is built.
fn may_create(access: &Access<'_>, name: &str) -> bool {
    let permits = |operation| access.permits(operation, ResourceKind::Topic, name);
    permits(Operation::Describe) && (access.permits_cluster(Operation::Create) || permits(Operation::Create))
}

fn build_response(
    broker: &Broker,
    params: &MetadataParams,
    refused: &[(String, ErrorCode)],
) -> encoded::MetadataResponse<'static> {
    let live_brokers = broker.cache().live_brokers(params.listener);
    let access = Access::new(&broker.state, &params.caller).for_request(Metadata::NAME, params.listener);
    let topics: Vec<Topic<'static>> = match &params.topics {
        None => {
            let is_visible =
                |topic: &&TopicImage| access.permits(Operation::Describe, ResourceKind::Topic, &topic.name);
            let visible = broker.state.image.topics().filter(is_visible);
            visible.map(|topic| describe(broker, &access, params, topic, &live_brokers)).collect()
        }
        Some(topics) => topics
            .iter()
            .map(|(id, name)| requested_topic(broker, &access, params, *id, name.as_deref(), refused, &live_brokers))
            .collect(),
    };
    let controller_id = broker.cache().advertised_controller(&live_brokers);
    let mut listed = live_brokers;
    if let Some(requested) = &params.topics {
        // If one response moves a partition and omits its old leader, librdkafka 2.16 loses the new leader
        // for a second. Kafka lists a failed broker for longer, until its session expires.
        let partitions = || {
            let found = requested.iter().filter_map(|(id, name)| find_topic(broker, *id, name.as_deref()));
            let visible = found.filter(|topic| access.permits(Operation::Describe, ResourceKind::Topic, &topic.name));
            visible.flat_map(|topic| &topic.partitions)
        };
        let failed = broker.cache().recently_failed_brokers(params.listener).into_iter();
        listed.extend(failed.filter(|failed| partitions().any(|one| one.replicas.contains(&failed.id))));
    }
    let brokers = listed.into_iter().map(|broker| MetadataResponseBroker {
        node_id: broker.id,
        host: broker.endpoint.host.into(),
        port: i32::from(broker.endpoint.port),
        rack: broker.rack.map(Into::into),
    });
    let cluster_authorized_operations = match params.cluster_operations {
        true if access.allows_cluster(Operation::Describe) => access.operations(ResourceKind::Cluster, CLUSTER_NAME),
        true => 0,
        false => i32::MIN,
    };
    encoded::MetadataResponse {
        brokers: brokers.collect(),
        cluster_id: Some(broker.state.shown_cluster_id().to_owned().into()),
        controller_id,
        topics,
        cluster_authorized_operations,
        ..Default::default()
    }
}

fn find_topic<'b>(broker: &'b Broker, id: Uuid, name: Option<&str>) -> Option<&'b TopicImage> {
    match name {
        Some(name) if id.is_zero() => broker.state.image.topic(name),
        _ => broker.state.image.topic_by_id(id),
    }
}

fn requested_topic(
    broker: &Broker,
    access: &Access<'_>,
    params: &MetadataParams,
    id: Uuid,
    name: Option<&str>,
    refused: &[(String, ErrorCode)],
    live_brokers: &[LiveBroker],
) -> Topic<'static> {
    // The name of a topic id may be null only from v12.
    let missing_name = if params.version >= 12 { None } else { Some("".into()) };
    let by_name = name.filter(|_| id.is_zero());
    let found = find_topic(broker, id, name);
    let resource = by_name.or(found.map(|topic| topic.name.as_str()));
    if resource.is_some_and(|name| !access.allows(Operation::Describe, ResourceKind::Topic, name)) {
        return Topic::Plain(MetadataResponseTopic {
            error_code: ErrorCode::TopicAuthorizationFailed.code(),
            name: by_name.map_or(missing_name, |name| Some(name.to_owned().into())),
            topic_id: id,
            ..Default::default()
        });
    }
    if let Some(topic) = found {
        return describe(broker, access, params, topic, live_brokers);
    }
    let is_creation_denied = |name: &str| {
        !access.permits_cluster(Operation::Create) && !access.allows(Operation::Create, ResourceKind::Topic, name)
    };
    let code = match by_name {
        Some(name) if params.auto_create && is_creation_denied(name) => ErrorCode::TopicAuthorizationFailed,
        Some(name) => {
            let refusal = refused.iter().find(|(refused, _)| refused == name).map(|(_, code)| *code);
            let unknown = refusal.unwrap_or(ErrorCode::UnknownTopicOrPartition);
            check_topic_name(name).err().map_or(unknown, |refusal| refusal.code)
        }
        None => ErrorCode::UnknownTopicId,
    };
    Topic::Plain(MetadataResponseTopic {
        error_code: code.code(),
        name: name.map_or(missing_name, |name| Some(name.to_owned().into())),
        topic_id: id,
        is_internal: name.is_some_and(is_internal),
        ..Default::default()
    })
}

/// A topic that the client may describe.
fn describe(
    broker: &Broker,
    access: &Access<'_>,
    params: &MetadataParams,
    topic: &TopicImage,
    live_brokers: &[LiveBroker],
) -> Topic<'static> {
    if params.topic_operations {
        let topic_authorized_operations = access.operations(ResourceKind::Topic, &topic.name);
        return Topic::Plain(MetadataResponseTopic {
            topic_authorized_operations,
            ..build(broker, topic, live_brokers)
        });
    }

    let encode = || encoded::encode(&build(broker, topic, live_brokers), params.version);
    let key = (topic.id, params.version, params.listener);
    let encoded = broker.encoded_topics.borrow_mut().get_or_encode(broker.view_version(), key, encode);
    if broker.state.checks_shortcuts {
        assert_eq!(*encoded, encode(), "the encoded metadata of {} is stale", topic.name);
    }
    Topic::Encoded(encoded)
}

fn build(broker: &Broker, topic: &TopicImage, live_brokers: &[LiveBroker]) -> MetadataResponseTopic<'static> {
    let partitions = (0..).zip(&topic.partitions).map(|(index, partition)| {
        let metadata = broker.cache().partition_metadata(topic, index, partition, live_brokers);
        MetadataResponsePartition {
            error_code: metadata.code.code(),
            partition_index: index,
            leader_id: metadata.leader,
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replicas.clone(),
            isr_nodes: partition.isr.clone(),
            offline_replicas: metadata.offline,
        }
    });
    MetadataResponseTopic {
        error_code: 0,
        name: Some(topic.name.clone().into()),
        topic_id: topic.id,
        is_internal: is_internal(&topic.name),
        partitions: partitions.collect(),
        ..Default::default()
    }
}
