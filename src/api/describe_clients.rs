//! DescribeClients (16036, kq only), v0. Lists this broker's connections in pages, and the clients that it has refused.
//!
//! A topic that the caller may not describe is left out. So are other nodes, unless they use topics as clients do.

pub use crate::broker::clients::MIRROR_CLIENT_ID;

use super::{Api, Context, peer};
use crate::broker::clients::{Client, Role};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::types::{ConnId, Uuid};
use kq_base::wire::Str;
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet};

/// The work for one page. A topic of a connection counts one.
const PAGE_WORK_MAX: usize = 4_000;
const CONNECTION_WORK: usize = 8;

pub enum DescribeClients {}

impl Api for DescribeClients {
    const KEY: i16 = 16036;
    const NAME: &'static str = "DescribeClients";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeClientsRequest;
    type Response<'a> = DescribeClientsResponse<'a>;
}

message! {
    DescribeClientsRequest: key 16036, versions 0..=0, flexible 0;
    struct DescribeClientsRequest {
        /// 0 for the first page.
        cursor: i64 [0..],
        /// Only the connections that use one of these, and no refusals. Null for all.
        topics: Option<Vec<Uuid>> [0.., null 0..],
    }
}

message! {
    DescribeClientsResponse<'a>: key 16036, versions 0..=0, flexible 0;
    struct DescribeClientsResponse<'a> {
        error_code: i16 [0..],
        /// 0 after the last page.
        next_cursor: i64 [0..],
        connections: Vec<ClientConnection<'a>> [0..],
        /// Only on the first page.
        refusals: Vec<RefusedClient<'a>> [0..],
    }
    struct ClientConnection<'a> {
        address: Str<'a> [0..],
        principal: Str<'a> [0..],
        client_id: Str<'a> [0..],
        software: Str<'a> [0..],
        age_ms: i64 [0..],
        writes: Vec<Str<'a>> [0..],
        reads: Vec<Str<'a>> [0..],
        /// A limit keeps some of its topics from being listed.
        has_more_topics: bool [0..],
        bytes_in_per_second: i64 [0..],
        bytes_out_per_second: i64 [0..],
        throttled_ms_per_second: i64 [0..],
        /// Empty if there was none.
        last_error: Str<'a> [0..],
        last_error_ms_ago: i64 [0..],
        /// The listener's name and security protocol. Earlier releases leave both empty.
        listener: Str<'a> [0.., tag 0],
        security_protocol: Str<'a> [0.., tag 1],
    }
    struct RefusedClient<'a> {
        address: Str<'a> [0..],
        principal: Str<'a> [0..],
        client_id: Str<'a> [0..],
        software: Str<'a> [0..],
        reason: Str<'a> [0..],
        count: i64 [0..],
        ms_ago: i64 [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: DescribeClientsRequest, out: &mut Vec<Effect<'_>>) {
    let broker = &*broker;
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller);
    let image = &broker.state.image;
    let wanted: Option<BTreeSet<Uuid>> = request.topics.map(BTreeSet::from_iter);
    let mut names = BTreeMap::new();
    let mut visible_name = |id: Uuid| {
        *names.entry(id).or_insert_with(|| {
            let name = image.topic_by_id(id).map(|topic| topic.name.as_str());
            name.filter(|name| access.permits(Operation::Describe, ResourceKind::Topic, name))
        })
    };

    let mut response = DescribeClientsResponse::default();
    let mut work = 0;
    for (conn, client) in broker.clients.connections_from(ConnId(request.cursor.cast_unsigned())) {
        if work >= PAGE_WORK_MAX {
            response.next_cursor = conn.0.cast_signed();
            break;
        }
        work += 1 + client.topic_count();
        let is_node = client.client_id.as_deref() == Some(peer::CLIENT_ID) && client.topic_count() == 0;
        let mut topics = [Role::Writer, Role::Reader].into_iter().flat_map(|role| client.topics(cx.now, role));
        let is_wanted =
            wanted.as_ref().is_none_or(|wanted| topics.any(|id| wanted.contains(&id) && visible_name(id).is_some()));
        if is_wanted && !is_node && conn != cx.to.conn {
            work += CONNECTION_WORK;
            let [writes, reads] = [Role::Writer, Role::Reader]
                .map(|role| client.topics(cx.now, role).filter_map(&mut visible_name).map(Str::from).collect());
            response.connections.push(ClientConnection { writes, reads, ..describe(broker, conn, client) });
        }
    }
    if request.cursor == 0 && wanted.is_none() {
        response.refusals.extend(broker.clients.refusals(cx.now).map(|(refusal, count, at)| RefusedClient {
            address: refusal.ip.to_string().into(),
            principal: Str::Borrowed(&refusal.user),
            client_id: Str::Borrowed(&refusal.client_id),
            software: Str::Borrowed(&refusal.software),
            reason: Str::Borrowed(&refusal.reason),
            count: count.cast_signed(),
            ms_ago: cx.now - at,
        }));
    }
    cx.to.reply(&response, out);
}

/// Everything but the topics.
fn describe<'a>(broker: &'a Broker, conn: ConnId, client: &'a Client) -> ClientConnection<'a> {
    let now = broker.state.now;
    let [bytes_in_per_second, bytes_out_per_second, throttled_ms_per_second] = client.rates(now).map(u64::cast_signed);
    let principal = broker.security.sessions.principal(conn).as_str();
    let listener = broker.state.listener(client.listener);
    ClientConnection {
        address: client.ip.to_string().into(),
        principal: Str::Borrowed(&principal[..principal.floor_char_boundary(i16::MAX as usize)]),
        client_id: client.client_id.as_deref().unwrap_or_default().into(),
        software: Str::Borrowed(&client.software),
        age_ms: now - client.opened_at,
        has_more_topics: client.has_more_topics(now),
        bytes_in_per_second,
        bytes_out_per_second,
        throttled_ms_per_second,
        last_error: client.last_error.map(|(_, api, error)| format!("{api}: {error}").into()).unwrap_or_default(),
        last_error_ms_ago: client.last_error.map_or(0, |(at, ..)| now - at),
        listener: Str::Borrowed(listener.map_or("", |listener| listener.name.as_str())),
        security_protocol: Str::Borrowed(listener.map_or("", |listener| listener.protocol.name())),
        ..Default::default()
    }
}
