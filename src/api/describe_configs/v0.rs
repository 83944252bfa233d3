//! Converts the v0 response, which has the flag `is_default` in place of a config's source.

use super::{DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult};
use kq_base::message;
use kq_base::wire::{Message, Reader, Str, WireError, Writer};
use kq_config::Source;
use kq_meta::ResourceType;

/// Kafka's code for a config whose source is not known.
const UNKNOWN_SOURCE: i8 = 0;

message! {
    Response<'a>: key 32, versions 0..=0, flexible none;
    struct Response<'a> {
        throttle_time_ms: i32 [0..],
        results: Vec<Resource<'a>> [0..],
    }
    struct Resource<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        resource_type: i8 [0..],
        resource_name: Str<'a> [0..],
        configs: Vec<Config<'a>> [0..],
    }
    struct Config<'a> {
        name: Str<'a> [0..],
        value: Option<Str<'a>> [0.., null 0..],
        read_only: bool [0..],
        is_default: bool [0..],
        is_sensitive: bool [0..],
    }
}

/// Infers each source as Kafka's admin client does.
pub(super) fn decode<'a>(reader: &mut Reader<'a>) -> Result<DescribeConfigsResponse<'a>, WireError> {
    let response = Response::decode_body(reader, 0)?;
    let results = response.results.into_iter().map(|resource| {
        let override_source = match ResourceType::from_code(resource.resource_type) {
            Some(ResourceType::Topic) => Source::DynamicTopic as i8,
            Some(ResourceType::Broker) => Source::StaticBroker as i8,
            _ => UNKNOWN_SOURCE,
        };
        let configs = resource.configs.into_iter().map(|config| DescribeConfigsResourceResult {
            name: config.name,
            value: config.value,
            read_only: config.read_only,
            config_source: if config.is_default { Source::Default as i8 } else { override_source },
            is_sensitive: config.is_sensitive,
            ..Default::default()
        });
        DescribeConfigsResult {
            error_code: resource.error_code,
            error_message: resource.error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs: configs.collect(),
        }
    });
    Ok(DescribeConfigsResponse { throttle_time_ms: response.throttle_time_ms, results: results.collect() })
}

/// As in Kafka 0.11, a topic's inherited value counts as a default. Clients write the others back as overrides.
fn is_default(resource_type: i8, source: i8) -> bool {
    match ResourceType::from_code(resource_type) {
        Some(ResourceType::Topic) => source != Source::DynamicTopic as i8,
        _ => source == Source::Default as i8,
    }
}

pub(super) fn encode(response: &DescribeConfigsResponse<'_>, writer: &mut Writer) {
    let results = response.results.iter().map(|resource| {
        let configs = resource.configs.iter().map(|config| Config {
            name: config.name.clone(),
            value: config.value.clone(),
            read_only: config.read_only,
            is_default: is_default(resource.resource_type, config.config_source),
            is_sensitive: config.is_sensitive,
        });
        Resource {
            error_code: resource.error_code,
            error_message: resource.error_message.clone(),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            configs: configs.collect(),
        }
    });
    Response { throttle_time_ms: response.throttle_time_ms, results: results.collect() }.write(writer, 0);
}
