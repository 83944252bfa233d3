//! DescribeCluster (60), v0–v2. Returns the cluster id, controller and brokers (KIP-700).
//!
//! v1 can return controller endpoints (KIP-919), and v2 can include fenced brokers (KIP-1073).

use super::metadata::CLUSTER_OPERATIONS;
use super::{Api, Context, required_fields};
use crate::broker::Broker;
use kq_base::message;
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::Str;
use kq_step::Effect;

pub enum DescribeCluster {}

impl Api for DescribeCluster {
    const KEY: i16 = 60;
    const NAME: &'static str = "DescribeCluster";
    const SERVED: (i16, i16) = (0, 2);
    type Request<'a> = DescribeClusterRequest;
    type Response<'a> = DescribeClusterResponse<'a>;

    required_fields! { DescribeCluster(request):
        endpoint_type [1..] if request.endpoint_type != DescribeClusterRequest::default().endpoint_type,
        include_fenced_brokers [2..] if request.include_fenced_brokers,
    }
}

message! {
    DescribeClusterRequest: key 60, versions 0..=2, flexible 0;
    struct DescribeClusterRequest {
        include_cluster_authorized_operations: bool [0..],
        endpoint_type: i8 [1.., default 1],
        include_fenced_brokers: bool [2..],
    }
}

message! {
    DescribeClusterResponse<'a>: key 60, versions 0..=2, flexible 0;
    struct DescribeClusterResponse<'a> {
        throttle_time_ms: i32 [0..],
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        endpoint_type: i8 [1.., default 1],
        cluster_id: Str<'a> [0..],
        controller_id: i32 [0.., default -1],
        brokers: Vec<DescribeClusterBroker<'a>> [0..],
        cluster_authorized_operations: i32 [0.., default i32::MIN],
    }
    struct DescribeClusterBroker<'a> {
        broker_id: i32 [0..],
        host: Str<'a> [0..],
        port: i32 [0..],
        rack: Option<Str<'a>> [0.., null 0..],
        is_fenced: bool [2..],
    }
}

/// Values of `endpoint_type`.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: DescribeClusterRequest, out: &mut Vec<Effect<'_>>) {
    let mut response = DescribeClusterResponse { endpoint_type: request.endpoint_type, ..Default::default() };
    let listener_type =
        if broker.state.settings.is_controller_listener(cx.peer.listener) { CONTROLLERS } else { BROKERS };
    if broker.metadata.awaits_cluster_id() {
        response.error_code = ErrorCode::NotController.code();
        response.error_message = Some("The cluster has not formed yet.".into());
    } else if request.endpoint_type == listener_type {
        response.cluster_id = broker.state.shown_cluster_id().to_owned().into();
        (response.controller_id, response.brokers) = match listener_type {
            CONTROLLERS => controllers(broker),
            _ => brokers(broker, cx.peer.listener, request.include_fenced_brokers),
        };
        if request.include_cluster_authorized_operations {
            response.cluster_authorized_operations = CLUSTER_OPERATIONS;
        }
    } else {
        let (is, wanted) =
            if listener_type == CONTROLLERS { ("CONTROLLER", "BROKER") } else { ("BROKER", "CONTROLLER") };
        let message =
            format!("The request was sent to an endpoint of type {is}, but we wanted an endpoint of type {wanted}");
        response.error_code = ErrorCode::MismatchedEndpointType.code();
        response.error_message = Some(message.into());
    }
    cx.to.reply(&response, out);
}

fn brokers(broker: &Broker, listener: usize, with_fenced: bool) -> (NodeId, Vec<DescribeClusterBroker<'static>>) {
    let controller = broker.cache().advertised_controller(&broker.cache().live_brokers(listener));
    let mut brokers = broker.cache().brokers_of(listener);
    brokers.retain(|one| with_fenced || !one.fenced);
    let brokers = brokers.into_iter().map(|one| DescribeClusterBroker {
        broker_id: one.id,
        host: one.endpoint.host.into(),
        port: i32::from(one.endpoint.port),
        rack: one.rack.map(Into::into),
        is_fenced: one.fenced,
    });
    (controller, brokers.collect())
}

fn controllers(broker: &Broker) -> (NodeId, Vec<DescribeClusterBroker<'static>>) {
    let controllers = broker.metadata.controllers(&broker.state.settings).into_iter().map(|(id, (host, port))| {
        DescribeClusterBroker { broker_id: id, host: host.into(), port: i32::from(port), rack: None, is_fenced: false }
    });
    (broker.status().controller.unwrap_or(-1), controllers.collect())
}
