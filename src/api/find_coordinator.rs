//! FindCoordinator (10), v0–v6. Returns the coordinator of a group, transactional id or share-partition.
//!
//! Up to v3 a request has one key, and from v4 a batch (KIP-699).

use super::{Api, Context, required_fields};
use crate::broker::{Broker, GroupCoordinator, LiveBroker, ReplyTo, ShareCoordinator, TxnCoordinator, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, NodeId};
use kq_base::wire::Str;
use kq_group::{OFFSETS_TOPIC, partition_of};
use kq_meta::feature;
use kq_share::ShareError;
use kq_share::state::parse_coordinator_key;
use kq_step::Effect;
use kq_txn::STATE_TOPIC;

pub enum FindCoordinator {}

impl Api for FindCoordinator {
    const KEY: i16 = 10;
    const NAME: &'static str = "FindCoordinator";
    const SERVED: (i16, i16) = (0, 6);
    type Request<'a> = FindCoordinatorRequest<'a>;
    type Response<'a> = FindCoordinatorResponse<'a>;

    required_fields! { FindCoordinator(request):
        key [0..=3] if !request.key.is_empty() && request.coordinator_keys.is_empty(),
        key_type [1..] if request.key_type != 0,
        coordinator_keys [4..] if request.coordinator_keys.iter().any(|key| *key != request.key),
    }
}

message! {
    FindCoordinatorRequest<'a>: key 10, versions 0..=6, flexible 3;
    struct FindCoordinatorRequest<'a> {
        key: Str<'a> [0..=3],
        key_type: i8 [1..],
        coordinator_keys: Vec<Str<'a>> [4..],
    }
}

message! {
    FindCoordinatorResponse<'a>: key 10, versions 0..=6, flexible 3;
    struct FindCoordinatorResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [0..=3],
        error_message: Option<Str<'a>> [1..=3, null 1..=3, default Some(Str::Borrowed(""))],
        node_id: i32 [0..=3],
        host: Str<'a> [0..=3],
        port: i32 [0..=3],
        coordinators: Vec<Coordinator<'a>> [4..],
    }
    struct Coordinator<'a> {
        key: Str<'a> [4..],
        node_id: i32 [4..],
        host: Str<'a> [4..],
        port: i32 [4..],
        error_code: i16 [4..],
        error_message: Option<Str<'a>> [4.., null 4.., default Some(Str::Borrowed(""))],
    }
}

const BAD_SHARE_KEY: &str = "The key must have the form group:topicId:partition.";
const NOT_ENABLED: &str = "Transactions are not enabled yet. Every node must support transaction.version.";
/// Values of `key_type`.
pub const GROUP: i8 = 0;
pub const TRANSACTION: i8 = 1;
pub(super) const SHARE: i8 = 2;

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: FindCoordinatorRequest<'_>, out: &mut Vec<Effect<'_>>) {
    if broker.close_if_stale(cx.to.conn, out) {
        return;
    }
    let to = cx.to;
    let listener = cx.peer.listener;
    let keys: Vec<String> = match to.version {
        ..=3 => vec![request.key.into_owned()],
        _ => request.coordinator_keys.into_iter().map(|key| key.into_owned()).collect(),
    };
    let key_type = request.key_type;
    let refused = match key_type {
        GROUP | TRANSACTION => None,
        SHARE if to.version >= 6 => return find_share_coordinators(broker, to, listener, keys, out),
        SHARE => Some((ErrorCode::InvalidRequest, "Share coordinators need version 6 of FindCoordinator.")),
        _ => Some((ErrorCode::InvalidRequest, "Unknown key type.")),
    };
    if let Some((code, message)) = refused {
        let one = |key| Coordinator { error_message: Some(message.into()), ..error_coordinator(key, code) };
        return send_response(to, keys.into_iter().map(one).collect(), out);
    }
    let send = respond(move |broker, (), out| send_coordinators(broker, to, listener, key_type, keys, out));
    // The first request creates the coordinator's topic.
    match key_type {
        GROUP => GroupCoordinator::ensure_topic(cx!(broker, out), send),
        _ => TxnCoordinator::enable(cx!(broker, out), send),
    }
}

fn send_coordinators(
    broker: &Broker,
    to: ReplyTo,
    listener: usize,
    key_type: i8,
    keys: Vec<String>,
    out: &mut Vec<Effect<'_>>,
) {
    let live_brokers = broker.cache().live_brokers(listener);
    let is_enabled = key_type == GROUP || broker.state.image.feature_level(feature::TRANSACTION.name).is_some();
    let one = |key: String| match coordinator(broker, key_type, &key, &live_brokers) {
        Some(broker) => found(key, broker),
        None if is_enabled => error_coordinator(key, ErrorCode::CoordinatorNotAvailable),
        None => Coordinator {
            error_message: Some(NOT_ENABLED.into()),
            ..error_coordinator(key, ErrorCode::CoordinatorNotAvailable)
        },
    };
    send_response(to, keys.into_iter().map(one).collect(), out);
}

fn find_share_coordinators(
    broker: &mut Broker,
    to: ReplyTo,
    listener: usize,
    keys: Vec<String>,
    out: &mut Vec<Effect<'_>>,
) {
    let send = respond(move |broker, prepared, out| send_share_coordinators(broker, to, listener, keys, prepared, out));
    ShareCoordinator::ensure_topic(cx!(broker, out), send);
}

fn send_share_coordinators(
    broker: &Broker,
    to: ReplyTo,
    listener: usize,
    keys: Vec<String>,
    prepared: Result<(), ShareError>,
    out: &mut Vec<Effect<'_>>,
) {
    let live_brokers = broker.cache().live_brokers(listener);
    let locate = |key: &str| -> Result<Option<NodeId>, ShareError> {
        let key = parse_coordinator_key(key);
        let key = key.ok_or_else(|| ShareError::new(ErrorCode::InvalidRequest, BAD_SHARE_KEY))?;
        prepared.clone().map(|()| ShareCoordinator::locate(&broker.state.image, &key))
    };
    let one = |key: String| match locate(&key) {
        Ok(node) => match live_brokers.iter().find(|broker| Some(broker.id) == node) {
            Some(broker) => found(key, broker),
            None => error_coordinator(key, ErrorCode::CoordinatorNotAvailable),
        },
        Err(ShareError { code, message }) => {
            Coordinator { error_message: message.map(Str::Owned), ..error_coordinator(key, code) }
        }
    };
    send_response(to, keys.into_iter().map(one).collect(), out);
}

fn found(key: String, broker: &LiveBroker) -> Coordinator<'static> {
    Coordinator {
        key: key.into(),
        node_id: broker.id,
        host: broker.endpoint.host.clone().into(),
        port: i32::from(broker.endpoint.port),
        ..Default::default()
    }
}

/// The leader of the partition that holds the group or the transactional id.
fn coordinator<'l>(broker: &Broker, key_type: i8, key: &str, live_brokers: &'l [LiveBroker]) -> Option<&'l LiveBroker> {
    let image = &broker.state.image;
    let topic = image.topic(if key_type == GROUP { OFFSETS_TOPIC } else { STATE_TOPIC })?;
    let index = match key_type {
        GROUP => partition_of(key, i32::try_from(topic.partitions.len()).ok()?),
        _ => TxnCoordinator::partition_of(image, key)?,
    };
    let partition = topic.partitions.get(usize::try_from(index).ok()?)?;
    live_brokers.iter().find(|broker| broker.id == partition.leader)
}

pub(super) fn error_coordinator(key: String, code: ErrorCode) -> Coordinator<'static> {
    Coordinator { key: key.into(), node_id: -1, port: -1, error_code: code.code(), ..Default::default() }
}

fn send_response(to: ReplyTo, coordinators: Vec<Coordinator<'_>>, out: &mut Vec<Effect<'_>>) {
    if to.version >= 4 {
        return to.reply(&FindCoordinatorResponse { coordinators, ..Default::default() }, out);
    }
    let one = coordinators.into_iter().next().expect("a request before version 4 has one key");
    let message = if one.error_code == 0 { Some(ErrorCode::None.name().into()) } else { one.error_message };
    let response = FindCoordinatorResponse {
        error_code: one.error_code,
        error_message: message,
        node_id: one.node_id,
        host: one.host,
        port: one.port,
        ..Default::default()
    };
    to.reply(&response, out);
}
