//! CreateTopics (19), v0–v7. Creates topics, or only validates the request (`validate_only`).
//!
//! The response includes the configs from v5 (KIP-525) and the topic id from v7 (KIP-516).

use super::setting_author::SettingAuthor;
use super::{Api, Context, ServedBy, required_fields, throttle};
use crate::broker::{Broker, ReplyTo, respond};
use kq_base::collections::CollectMap;
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_config::Described;
use kq_meta::{Command, ConfigChange, Created, DryRun, NewTopic, Refusal, Reply, ResourceType};
use kq_step::Effect;
use std::collections::BTreeMap;

pub enum CreateTopics {}

impl Api for CreateTopics {
    const KEY: i16 = 19;
    const NAME: &'static str = "CreateTopics";
    const SERVED: (i16, i16) = (0, 7);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = CreateTopicsRequest<'a>;
    type Response<'a> = CreateTopicsResponse<'a>;

    required_fields! { CreateTopics(request):
        validate_only [1..] if request.validate_only,
    }
}

message! {
    CreateTopicsRequest<'a>: key 19, versions 0..=7, flexible 5;
    struct CreateTopicsRequest<'a> {
        topics: Vec<CreatableTopic<'a>> [0..],
        timeout_ms: i32 [0.., default 60000],
        validate_only: bool [1..],
    }
    struct CreatableTopic<'a> {
        name: Str<'a> [0..],
        num_partitions: i32 [0..],
        replication_factor: i16 [0..],
        assignments: Vec<CreatableReplicaAssignment> [0..],
        configs: Vec<CreatableTopicConfig<'a>> [0..],
    }
    struct CreatableReplicaAssignment {
        partition_index: i32 [0..],
        broker_ids: Vec<i32> [0..],
    }
    struct CreatableTopicConfig<'a> {
        name: Str<'a> [0..],
        value: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

message! {
    CreateTopicsResponse<'a>: key 19, versions 0..=7, flexible 5;
    struct CreateTopicsResponse<'a> {
        throttle_time_ms: i32 [2..],
        topics: Vec<CreatableTopicResult<'a>> [0..],
    }
    struct CreatableTopicResult<'a> {
        name: Str<'a> [0..],
        topic_id: Uuid [7..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [1.., null 0.., default Some(Str::Borrowed(""))],
        topic_config_error_code: i16 [5.., tag 0],
        num_partitions: i32 [5.., default -1],
        replication_factor: i16 [5.., default -1],
        configs: Option<Vec<CreatableTopicConfigs<'a>>> [5.., null 5.., default Some(Vec::new())],
    }
    struct CreatableTopicConfigs<'a> {
        name: Str<'a> [5..],
        value: Option<Str<'a>> [5.., null 5.., default Some(Str::Borrowed(""))],
        read_only: bool [5..],
        config_source: i8 [5.., default -1],
        is_sensitive: bool [5..],
    }
}

/// The settings in the request, by topic.
type RequestedConfigs = BTreeMap<String, Vec<(String, Option<String>)>>;

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: CreateTopicsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let topics: Vec<NewTopic> = request
        .topics
        .into_iter()
        .map(|topic| NewTopic {
            name: topic.name.into_owned(),
            partitions: topic.num_partitions,
            replication_factor: topic.replication_factor,
            assignments: topic.assignments.into_iter().map(|a| (a.partition_index, a.broker_ids)).collect(),
            configs: topic
                .configs
                .into_iter()
                .map(|c| (c.name.into_owned(), c.value.map(|value| value.into_owned())))
                .collect(),
        })
        .collect();
    let to = cx.to;
    let dry_run = if request.validate_only { DryRun::Yes } else { DryRun::No };
    let (topics, throttled) = throttle::admit_new_topics(broker, to, topics, dry_run);
    let requested_configs: RequestedConfigs =
        topics.iter().map(|topic| (topic.name.clone(), topic.configs.clone())).collect_map();
    let author = SettingAuthor::of(broker, &cx);
    let send = respond(move |broker, reply: Option<Reply>, out| {
        if let (DryRun::No, Some(Reply::Topics(results))) = (dry_run, &reply) {
            log_author(broker, &author, &requested_configs, results);
        }
        send_response(broker, to, requested_configs, throttled, reply, out)
    });
    broker.command(Command::CreateTopics { topics, dry_run }, send, out);
}

fn log_author(
    broker: &Broker,
    author: &SettingAuthor,
    requested_configs: &RequestedConfigs,
    results: &[(String, Result<Created, Refusal>)],
) {
    for (name, _) in results.iter().filter(|(_, result)| result.is_ok()) {
        let values = requested_configs.get(name).cloned().unwrap_or_default();
        if !values.is_empty() {
            author.report(broker, &ConfigChange { resource: ResourceType::Topic, name: name.clone(), values });
        }
    }
}

fn send_response(
    broker: &Broker,
    to: ReplyTo,
    requested_configs: RequestedConfigs,
    throttled: Vec<(String, Result<Created, Refusal>)>,
    reply: Option<Reply>,
    out: &mut Vec<Effect<'_>>,
) {
    let results = match reply {
        Some(Reply::Topics(results)) => results,
        other => {
            let refusal = Refusal::of(other);
            requested_configs.keys().map(|name| (name.clone(), Err(refusal.clone()))).collect()
        }
    };
    let topics = results
        .into_iter()
        .chain(throttled)
        .map(|(name, result)| topic_result(broker, &requested_configs, name, result))
        .collect();
    to.reply(&CreateTopicsResponse { topics, ..Default::default() }, out);
}

fn topic_result(
    broker: &Broker,
    requested_configs: &RequestedConfigs,
    name: String,
    result: Result<Created, Refusal>,
) -> CreatableTopicResult<'static> {
    match result {
        Err(refusal) => CreatableTopicResult {
            name: name.into(),
            error_code: refusal.code.code(),
            error_message: Some(refusal.message.into()),
            configs: None,
            ..Default::default()
        },
        Ok(created) => {
            let overrides = requested_configs.get(&name).into_iter().flatten();
            let overrides = overrides.filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect_map();
            let configs = kq_config::describe_topic(&broker.state.settings, &overrides);
            CreatableTopicResult {
                name: name.into(),
                topic_id: created.id,
                error_message: None,
                num_partitions: created.partitions,
                replication_factor: created.replication_factor,
                configs: Some(configs.into_iter().map(Described::normalized).map(describe).collect()),
                ..Default::default()
            }
        }
    }
}

fn describe(setting: Described) -> CreatableTopicConfigs<'static> {
    CreatableTopicConfigs {
        name: setting.name.into(),
        value: setting.value.map(Into::into),
        read_only: setting.read_only,
        config_source: setting.source as i8,
        is_sensitive: setting.sensitive,
    }
}
