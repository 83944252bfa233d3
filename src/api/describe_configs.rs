//! DescribeConfigs (32), v0–v4. Returns the configs of topics, brokers, groups, loggers and client metrics.
//!
//! v1 adds synonyms (KIP-226), and v3 types and documentation (KIP-569).

mod v0;

use super::{Api, Context, loggers, required_fields};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::{Field, Reader, STRING_BYTES_MAX, Str, WireError, Writer};
use kq_config::table::KnownName;
use kq_config::{CommitRule, Described};
use kq_meta::{Refusal, ResourceType};
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum DescribeConfigs {}

impl Api for DescribeConfigs {
    const KEY: i16 = 32;
    const NAME: &'static str = "DescribeConfigs";
    const SERVED: (i16, i16) = (0, 4);
    type Request<'a> = DescribeConfigsRequest<'a>;
    type Response<'a> = DescribeConfigsResponse<'a>;

    required_fields! { DescribeConfigs(request):
        include_synonyms [1..] if request.include_synonyms,
        include_documentation [3..] if request.include_documentation,
    }
}

message! {
    DescribeConfigsRequest<'a>: key 32, versions 0..=4, flexible 4;
    struct DescribeConfigsRequest<'a> {
        resources: Vec<DescribeConfigsResource<'a>> [0..],
        include_synonyms: bool [1..],
        include_documentation: bool [3..],
    }
    struct DescribeConfigsResource<'a> {
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        configuration_keys: Option<Vec<Str<'a>>> [0.., null 0.., default Some(Vec::new())],
    }
}

message! {
    DescribeConfigsResponse<'a>: key 32, versions 0..=4, flexible 4, with {
        fn decode_body(reader: &mut Reader<'a>, version: i16) -> Result<Self, WireError> {
            if version == 0 { v0::decode(reader) } else { Self::decode(reader, Self::cx(version)) }
        }

        fn write(&self, writer: &mut Writer, version: i16) {
            if version == 0 { v0::encode(self, writer) } else { self.encode(writer, Self::cx(version)) }
        }
    };
    struct DescribeConfigsResponse<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<DescribeConfigsResult<'a>> [0..],
    }
    struct DescribeConfigsResult<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        configs: Vec<DescribeConfigsResourceResult<'a>> [0..],
    }
    struct DescribeConfigsResourceResult<'a> {
        name: Str<'a> [0..],
        value: Option<Str<'a>> [0.., null 0.., default Some(Str::Borrowed(""))],
        read_only: bool [0..],
        config_source: i8 [1.., default -1],
        is_sensitive: bool [0..],
        synonyms: Vec<DescribeConfigsSynonym<'a>> [1..],
        config_type: i8 [3..],
        documentation: Option<Str<'a>> [3.., null 0.., default Some(Str::Borrowed(""))],
    }
    struct DescribeConfigsSynonym<'a> {
        name: Str<'a> [1..],
        value: Option<Str<'a>> [1.., null 0.., default Some(Str::Borrowed(""))],
        source: i8 [1..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: DescribeConfigsRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let synonyms = request.include_synonyms;
    let docs = request.include_documentation;
    let mut seen = BTreeSet::new();
    let mut resources = request.resources;
    resources.retain(|resource| seen.insert((resource.resource_type, resource.resource_name.to_string())));
    let results = resources.into_iter().map(|resource| {
        let described = describe(broker, resource.resource_type, &resource.resource_name);
        let (code, message, settings) = match described {
            Ok(settings) => (ErrorCode::None, None, settings),
            Err(refusal) => (refusal.code, Some(refusal.message.into()), Vec::new()),
        };
        // An empty list of keys means all of them, as null does.
        let keys = resource.configuration_keys.unwrap_or_default();
        let rule = unset_commit_rule(broker, resource.resource_type, &resource.resource_name, &keys);
        // Kafka returns the cluster-wide defaults as they were typed.
        let is_cluster_wide =
            resource.resource_type == ResourceType::Broker.code() && resource.resource_name.is_empty();
        let known = settings
            .into_iter()
            .chain(rule.filter(|_| code.is_none()))
            .map(|setting| if is_cluster_wide { setting } else { setting.normalized() })
            .map(|setting| config_result(setting, synonyms, docs));
        let custom = custom_configs(broker, resource.resource_type, &resource.resource_name).filter(|_| code.is_none());
        let configs = known.chain(custom).filter(|config| keys.is_empty() || keys.contains(&config.name)).collect();
        DescribeConfigsResult {
            error_code: code.code(),
            error_message: message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs,
        }
    });
    let response = DescribeConfigsResponse { results: results.collect(), ..Default::default() };
    cx.to.reply(&response, out);
}

/// The `flush.replicas` that a topic inherits, for a client that names it. Its default depends on the cluster.
fn unset_commit_rule(broker: &Broker, kind: i8, topic: &str, keys: &[Str<'_>]) -> Option<Described> {
    let [name, _] = CommitRule::SETTINGS;
    let state = &broker.state;
    let overrides = state.image.overrides(ResourceType::Topic, topic);
    let is_wanted = kind == ResourceType::Topic.code() && keys.iter().any(|key| **key == *name);
    (is_wanted && !overrides.contains_key(name))
        .then(|| kq_config::describe_commit_rule(&state.settings, state.image.default_commit_rule()))
}

/// All settings of a resource.
fn describe(broker: &Broker, kind: i8, name: &str) -> Result<Vec<Described>, Refusal> {
    match ResourceType::from_code(kind) {
        Some(ResourceType::Topic) => {
            kq_meta::check_topic_name(name)?;
            if broker.state.image.topic(name).is_none() {
                return Err(Refusal::new(
                    ErrorCode::UnknownTopicOrPartition,
                    "This server does not host this topic-partition.",
                ));
            }
            Ok(kq_config::describe_topic(
                &broker.state.settings,
                broker.state.image.overrides(ResourceType::Topic, name),
            ))
        }
        // The empty name selects the cluster-wide defaults. Only those that are set are returned.
        Some(ResourceType::Broker) if name.is_empty() => {
            let cluster = broker.state.image.overrides(ResourceType::Broker, "");
            let all = kq_config::describe_broker(&broker.state.settings);
            Ok(all.into_iter().filter_map(|setting| cluster_wide(setting, cluster)).collect())
        }
        Some(ResourceType::Broker) if name == broker.state.node.to_string() => {
            Ok(kq_config::describe_broker(&broker.state.settings))
        }
        Some(ResourceType::Broker) => Err(Refusal::new(
            ErrorCode::InvalidRequest,
            format!("Unexpected broker id, expected {} or empty string, but received {name}", broker.state.node),
        )),
        Some(ResourceType::Group) if name.is_empty() => {
            Err(Refusal::new(ErrorCode::InvalidRequest, "Group name must not be empty"))
        }
        // A group can have configs without existing.
        Some(ResourceType::Group) => Ok(kq_config::describe_group(
            &broker.state.settings,
            broker.state.image.overrides(ResourceType::Group, name),
        )),
        Some(ResourceType::ClientMetrics) if name.is_empty() => {
            Err(Refusal::new(ErrorCode::InvalidRequest, "Client metrics subscription name must not be empty"))
        }
        Some(ResourceType::ClientMetrics) => {
            Ok(kq_config::client_metrics::describe(broker.state.image.overrides(ResourceType::ClientMetrics, name)))
        }
        None if kind == loggers::BROKER_LOGGER => loggers::describe(broker, name),
        None => {
            Err(Refusal::new(ErrorCode::InvalidRequest, format!("kq has no configuration of resource type {kind}")))
        }
    }
}

/// A broker's dynamic configs that have no row in the table. As in Kafka, a value is hidden unless it belongs to a
/// listener's setting that is known not to be a secret.
fn custom_configs(
    broker: &Broker,
    kind: i8,
    name: &str,
) -> impl Iterator<Item = DescribeConfigsResourceResult<'static>> {
    let source =
        if name.is_empty() { kq_config::Source::DynamicDefaultBroker } else { kq_config::Source::DynamicBroker };
    let own = (kind == ResourceType::Broker.code()).then(|| broker.state.image.overrides(ResourceType::Broker, name));
    let entries = own.into_iter().flat_map(|own| own.iter()).filter(|(name, _)| kq_config::table::find(name).is_none());
    entries.map(move |(name, value)| {
        let is_public =
            matches!(kq_config::table::known(name), Some(KnownName::Setting(setting)) if !setting.sensitive);
        DescribeConfigsResourceResult {
            name: name.clone().into(),
            value: is_public.then(|| value.clone().into()),
            config_source: source as i8,
            is_sensitive: !is_public,
            ..Default::default()
        }
    })
}

fn cluster_wide(mut setting: Described, cluster: &kq_meta::Overrides) -> Option<Described> {
    let value = cluster.get(setting.name)?;
    setting.synonyms.retain(|synonym| synonym.source == kq_config::Source::DynamicDefaultBroker);
    setting.source = kq_config::Source::DynamicDefaultBroker;
    setting.value = (!setting.sensitive).then(|| value.clone());
    Some(setting)
}

/// A value from the configuration file can be too long for the protocol. It is hidden like a secret, so that the other
/// settings can still be read.
fn config_result(setting: Described, synonyms: bool, docs: bool) -> DescribeConfigsResourceResult<'static> {
    let fits = |value: &String| value.len() <= STRING_BYTES_MAX;
    let is_sensitive = setting.sensitive || !setting.value.iter().all(fits);
    let synonyms = setting.synonyms.into_iter().filter(|_| synonyms).map(|synonym| DescribeConfigsSynonym {
        name: synonym.name.into(),
        value: synonym.value.filter(fits).map(Into::into),
        source: synonym.source as i8,
    });
    DescribeConfigsResourceResult {
        name: setting.name.into(),
        value: setting.value.filter(fits).map(Into::into),
        read_only: setting.read_only,
        config_source: setting.source as i8,
        is_sensitive,
        synonyms: synonyms.collect(),
        config_type: setting.kind as i8,
        documentation: docs.then(|| setting.doc.into()),
    }
}
