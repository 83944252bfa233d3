//! IncrementalAlterConfigs (44), v0–v1. Changes individual configs (KIP-339).
//!
//! Operations: 0 set, 1 delete, 2 append, 3 subtract.

use super::loggers::{self, BROKER_LOGGER};
use super::setting_author::SettingAuthor;
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::{Message, Str};
use kq_config::change::{Layer, Resource, check_cleaner_buffer};
use kq_config::cordon::{self, CORDONED_LOG_DIRS};
use kq_config::guard_rails::PROTECTION;
use kq_config::{
    Op, TopicSettings, apply_op, client_metrics, describe_broker, describe_group, describe_topic, group_config,
};
use kq_meta::backup::check_tiering;
use kq_meta::controller::cordon::registered_log_dirs;
use kq_meta::{Command, ConfigChange, DryRun, Overrides, Refusal, Reply, ResourceType};
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum IncrementalAlterConfigs {}

impl Api for IncrementalAlterConfigs {
    const KEY: i16 = 44;
    const NAME: &'static str = "IncrementalAlterConfigs";
    const SERVED: (i16, i16) = (0, 1);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = IncrementalAlterConfigsRequest<'a>;
    type Response<'a> = IncrementalAlterConfigsResponse<'a>;
}

message! {
    IncrementalAlterConfigsRequest<'a>: key 44, versions 0..=1, flexible 1;
    struct IncrementalAlterConfigsRequest<'a> {
        resources: Vec<AlterConfigsResource<'a>> [0..],
        validate_only: bool [0..],
    }
    struct AlterConfigsResource<'a> {
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        configs: Vec<AlterableConfig<'a>> [0..],
    }
    struct AlterableConfig<'a> {
        name: Str<'a> [0..],
        config_operation: i8 [0..],
        value: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
    }
}

message! {
    IncrementalAlterConfigsResponse<'a>: key 44, versions 0..=1, flexible 1;
    struct IncrementalAlterConfigsResponse<'a> {
        throttle_time_ms: i32 [0..],
        responses: Vec<AlterConfigsResourceResponse<'a>> [0..],
    }
    struct AlterConfigsResourceResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
    }
}

pub fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: IncrementalAlterConfigsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let changes = request.resources.into_iter().map(|resource| Change {
        kind: resource.resource_type,
        name: resource.resource_name.into_owned(),
        replace_all: false,
        ops: resource
            .configs
            .into_iter()
            .map(|config| {
                (config.name.into_owned(), config.config_operation, config.value.map(|value| value.into_owned()))
            })
            .collect(),
    });
    let dry_run = if request.validate_only { DryRun::Yes } else { DryRun::No };
    let to = cx.to;
    alter(broker, cx, changes.collect(), dry_run, move |_, results, out| send_response(to, results, out), out);
}

fn send_response(to: ReplyTo, results: Vec<(Change, Result<(), Refusal>)>, out: &mut Vec<Effect<'_>>) {
    let responses = results.into_iter().map(|(change, result)| {
        let (error_code, error_message) = Change::answer(result);
        AlterConfigsResourceResponse {
            error_code,
            error_message: error_message.map(Into::into),
            resource_type: change.kind,
            resource_name: change.name.into(),
        }
    });
    to.reply(&IncrementalAlterConfigsResponse { responses: responses.collect(), ..Default::default() }, out);
}

/// Whether a request changes only log levels. Those are local to the receiving node, so it is not forwarded.
pub fn is_local(body: &[u8], version: i16) -> bool {
    IncrementalAlterConfigsRequest::read_prefix(body, version).is_ok_and(|request| {
        !request.resources.is_empty()
            && request.resources.iter().all(|resource| resource.resource_type == BROKER_LOGGER)
    })
}

/// The requested changes to one resource, from AlterConfigs or IncrementalAlterConfigs.
#[derive(Clone, Debug)]
pub struct Change {
    /// Kafka's resource type code.
    pub kind: i8,
    pub name: String,
    /// AlterConfigs semantics: omitted configs revert to their defaults.
    pub replace_all: bool,
    /// Name, operation and value.
    pub ops: Vec<(String, i8, Option<String>)>,
}

impl Change {
    /// The error code and message for a response.
    pub fn answer(result: Result<(), Refusal>) -> (i16, Option<String>) {
        match result {
            Ok(()) => (0, None),
            Err(refusal) => (refusal.code.code(), Some(refusal.message)),
        }
    }
}

/// Validates the changes and submits the valid ones. `send` gets the result of each.
pub fn alter(
    broker: &mut Broker,
    cx: Context<'_>,
    changes: Vec<Change>,
    dry_run: DryRun,
    send: impl FnOnce(&Broker, Vec<(Change, Result<(), Refusal>)>, &mut Vec<Effect<'_>>) + Send + 'static,
    out: &mut Vec<Effect<'_>>,
) {
    let mut records = Vec::new();
    let mut results = Vec::new();
    let mut seen: BTreeSet<(i8, String)> = BTreeSet::new();
    if !changes.is_empty() && changes.iter().all(|change| change.kind == BROKER_LOGGER) {
        let altered = |change: Change| {
            let result = loggers::alter(broker, &change, dry_run);
            (change, result)
        };
        let results = changes.into_iter().map(altered).collect();
        return send(broker, results, out);
    }
    let is_direct = broker.connections.is_controller_client(cx.to.conn);
    // Validate against earlier changes, even uncommitted ones.
    broker.metadata.ensure_controller_active(cx!(broker, out));
    for change in changes {
        let result = if seen.insert((change.kind, change.name.clone())) {
            check(broker, &change, is_direct)
        } else {
            Err(Refusal::new(ErrorCode::InvalidRequest, "The resource is named twice in this request."))
        };
        results.push((
            change,
            result.map(|change| {
                if !change.values.is_empty() {
                    records.push(change);
                }
            }),
        ));
    }
    // A no-op change also waits, because the state it matches may be uncommitted.
    if dry_run == DryRun::Yes || results.iter().all(|(_, result)| result.is_err()) {
        // In a cluster so do dry runs and rejections, because another node may have become the controller.
        if !broker.state.settings.cluster.is_cluster() {
            return send(broker, results, out);
        }
        records.clear();
    }
    let author = SettingAuthor::of(broker, &cx);
    let submitted: Vec<ConfigChange> = records.clone();
    let done = move |broker: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
        if matches!(reply, Some(Reply::Done)) {
            for change in &submitted {
                author.report(broker, change);
            }
        } else {
            let refusal = Refusal::of(reply);
            for (_, result) in results.iter_mut().filter(|(_, result)| result.is_ok()) {
                *result = Err(refusal.clone());
            }
        }
        send(broker, results, out);
    };
    broker.command(Command::SetConfigs(records), respond(done), out);
}

/// The settings that would change, with their new values. `is_direct`: the client is connected to the controller itself.
fn check(broker: &Broker, change: &Change, is_direct: bool) -> Result<ConfigChange, Refusal> {
    if change.kind == BROKER_LOGGER {
        return Err(Refusal::new(ErrorCode::InvalidRequest, "Log levels must be changed in a separate request."));
    }
    let invalid = |message: String| Refusal::new(ErrorCode::InvalidConfig, message);
    let kind = ResourceType::from_code(change.kind).ok_or_else(|| {
        Refusal::new(ErrorCode::InvalidRequest, format!("kq has no configuration of resource type {}", change.kind))
    })?;
    let (resource, described) = match kind {
        ResourceType::Topic if change.name.is_empty() => {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Default topic resources are not allowed."));
        }
        ResourceType::Topic if broker.cache().latest_image().topic(&change.name).is_none() => {
            return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, "The topic does not exist."));
        }
        ResourceType::Topic => (
            Resource::Topic,
            describe_topic(&broker.state.settings, broker.cache().latest_image().overrides(kind, &change.name)),
        ),
        ResourceType::Broker if change.name.is_empty() => {
            (Resource::Broker(Layer::Cluster), describe_broker(&broker.state.settings))
        }
        // The controller accepts any broker's id, because requests are forwarded to it.
        ResourceType::Broker if is_broker(broker, &change.name) => {
            (Resource::Broker(Layer::Broker), describe_broker(&broker.state.settings))
        }
        ResourceType::Broker => {
            let message = format!(
                "Unexpected broker id, expected {} or empty string, but received {}",
                broker.state.node, change.name
            );
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        ResourceType::ClientMetrics if change.name.is_empty() => {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Subscription name can't be empty"));
        }
        ResourceType::ClientMetrics => (
            Resource::ClientMetrics,
            client_metrics::describe(broker.cache().latest_image().overrides(kind, &change.name)),
        ),
        ResourceType::Group if change.name.is_empty() => {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Default group resources are not allowed."));
        }
        ResourceType::Group => (
            Resource::Group,
            describe_group(&broker.state.settings, broker.cache().latest_image().overrides(kind, &change.name)),
        ),
    };
    let before = broker.cache().latest_image().overrides(kind, &change.name);
    let mut after = if change.replace_all { Overrides::new() } else { before.clone() };
    let mut named: BTreeSet<&str> = BTreeSet::new();
    for (name, op, value) in &change.ops {
        let op = Op::from_code(*op)
            .ok_or_else(|| Refusal::new(ErrorCode::InvalidRequest, format!("unknown operation {op} on {name}")))?;
        if !named.insert(name) {
            let message = format!("Error due to duplicate config keys: {name}");
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let inherited = described.iter().find(|setting| setting.name == name.as_str()).and_then(|s| s.value.as_deref());
        apply_op(resource, &mut after, inherited, name, op, value.as_deref()).map_err(|e| invalid(e.to_string()))?;
    }
    let image = broker.cache().latest_image();
    match resource {
        Resource::Topic => {
            TopicSettings::resolve(&broker.state.settings, &after).map_err(|e| invalid(e.to_string()))?;
            check_tiering(&change.name, before, &after).map_err(|e| invalid(e.to_string()))?;
            if change.replace_all && !after.contains_key(PROTECTION) {
                image.check_unprotected(&change.name, "an AlterConfigs request that leaves this config out")?;
            }
            image.check_topic_change(&broker.state.settings, &change.name, &after)?;
        }
        Resource::Group => group_config::check(&broker.state.settings, &after).map_err(|e| invalid(e.to_string()))?,
        Resource::ClientMetrics => {}
        Resource::Broker(layer) => {
            if let Some(value) = after.get(CORDONED_LOG_DIRS).filter(|_| named.contains(CORDONED_LOG_DIRS)) {
                check_cordoned(broker, &change.name, value, is_direct)?;
            }
            // Only a broker's own file has its store locations, so other brokers check the value when it arrives.
            if change.name == broker.state.node.to_string() {
                for (name, value) in after.iter().filter(|(name, _)| named.contains(name.as_str())) {
                    broker.state.file_settings.check_store_change(name, value).map_err(|e| invalid(e.to_string()))?;
                }
            }
            // Cluster-wide defaults must also be valid without this broker's overrides.
            let no_overrides = Overrides::new();
            let (cluster, own) = match layer {
                Layer::Cluster => (&after, &no_overrides),
                Layer::Broker => (broker.cache().latest_image().overrides(kind, ""), &after),
            };
            let settings = broker.state.file_settings.with_dynamic(cluster, own).map_err(|e| invalid(e.to_string()))?;
            for name in named.iter().filter(|name| after.contains_key(**name)) {
                check_cleaner_buffer(name, &settings)
                    .map_err(|e| Refusal::new(ErrorCode::InvalidRequest, e.to_string()))?;
            }
            let (cluster, own) = if layer == Layer::Cluster { (before, own) } else { (cluster, before) };
            if let Ok(current) = broker.state.file_settings.with_dynamic(cluster, own) {
                image.check_default_change((&current, &settings), &change.name, &after)?;
            }
        }
    }
    let set = after.iter().filter(|(name, value)| before.get(*name) != Some(*value));
    let set = set.map(|(name, value)| (name.clone(), Some(value.clone())));
    let removed = before.keys().filter(|name| !after.contains_key(*name)).map(|name| (name.clone(), None));
    // Naming a mirrored topic's setting decides whether it follows the source, even if its value stays.
    let restated = named.into_iter().filter(|name| {
        kind == ResourceType::Topic
            && before.get(*name) == after.get(*name)
            && broker.cache().latest_image().changes_setting_owner(&change.name, name, after.contains_key(*name))
    });
    let restated = restated.map(|name| (name.to_owned(), after.get(name).cloned()));
    Ok(ConfigChange { resource: kind, name: change.name.clone(), values: set.chain(removed).chain(restated).collect() })
}

fn check_cordoned(broker: &Broker, id: &str, value: &str, is_direct: bool) -> Result<(), Refusal> {
    let image = broker.cache().latest_image();
    let Some(target) = id.parse().ok().and_then(|id| image.broker(id)) else { return Ok(()) };
    let dirs = registered_log_dirs(image, target);
    if dirs.is_empty() && cordon::entries(value).next().is_some() {
        let message = format!("Broker {id} cannot cordon log directories. Upgrade it first.");
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    let names: Vec<&str> = dirs.iter().map(|(dir, _)| *dir).collect();
    cordon::check(value, &names).map_err(|error| Refusal::new(ErrorCode::InvalidRequest, error.to_string()))?;
    // As in Kafka.
    if is_direct && dirs.iter().any(|(dir, is_cordoned)| !is_cordoned && cordon::covers(value, dir)) {
        let message = "Log directories can be uncordoned through a controller, but cordoned only through a broker.";
        return Err(Refusal::new(ErrorCode::InvalidConfig, message));
    }
    Ok(())
}

fn is_broker(broker: &Broker, name: &str) -> bool {
    let id = name.parse().ok().filter(|id: &NodeId| id.to_string() == name);
    id.is_some_and(|id| id == broker.state.node || broker.cache().latest_image().broker(id).is_some())
}
