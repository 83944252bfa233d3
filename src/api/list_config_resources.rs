//! ListConfigResources (74), v0–v1. Lists the resources that have configs (KIP-1142).
//!
//! v0 lists only client metrics (KIP-714). v1 can select resource types.

use super::loggers::BROKER_LOGGER;
use super::{Api, Context, required_fields};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::ResourceType;
use kq_step::Effect;

pub enum ListConfigResources {}

impl Api for ListConfigResources {
    const KEY: i16 = 74;
    const NAME: &'static str = "ListConfigResources";
    const SERVED: (i16, i16) = (0, 1);
    type Request<'a> = ListConfigResourcesRequest;
    type Response<'a> = ListConfigResourcesResponse<'a>;

    required_fields! { ListConfigResources(request):
        resource_types [1..] if !request.resource_types.is_empty(),
    }
}

message! {
    ListConfigResourcesRequest: key 74, versions 0..=1, flexible 0;
    struct ListConfigResourcesRequest {
        resource_types: Vec<i8> [1..],
    }
}

message! {
    ListConfigResourcesResponse<'a>: key 74, versions 0..=1, flexible 0;
    struct ListConfigResourcesResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        config_resources: Vec<ConfigResource<'a>> [0..],
    }
    struct ConfigResource<'a> {
        resource_name: Str<'a> [0..],
        resource_type: i8 [1.., default 16],
    }
}

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ListConfigResourcesRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let known = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];
    let wanted = match cx.to.version {
        0 => vec![CLIENT_METRICS],
        _ if request.resource_types.is_empty() => known.to_vec(),
        _ => request.resource_types,
    };
    let mut response = ListConfigResourcesResponse::default();
    if wanted.iter().any(|kind| !known.contains(kind)) {
        response.error_code = ErrorCode::UnsupportedVersion.code();
        return cx.to.reply(&response, out);
    }
    let resource = |name: String, kind| ConfigResource { resource_name: name.into(), resource_type: kind };
    if wanted.contains(&TOPIC) {
        response.config_resources.extend(broker.state.image.topics().map(|topic| resource(topic.name.clone(), TOPIC)));
    }
    for kind in [ResourceType::Group, ResourceType::ClientMetrics] {
        if wanted.contains(&kind.code()) {
            let names = broker.state.image.configured(kind);
            response.config_resources.extend(names.map(|name| resource(name.to_owned(), kind.code())));
        }
    }
    for kind in [BROKER, BROKER_LOGGER] {
        if wanted.contains(&kind) {
            let brokers = broker.cache().brokers_of(cx.peer.listener).into_iter();
            response.config_resources.extend(brokers.map(|one| resource(one.id.to_string(), kind)));
        }
    }
    cx.to.reply(&response, out);
}
