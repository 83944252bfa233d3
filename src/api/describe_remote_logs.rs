//! DescribeRemoteLogs (16019, kq only), v0. Reports the state of a broker's remote store, and the local and remote size
//! of the partitions that it leads. Kafka has only metrics for this.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::wire::Str;
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;
use std::collections::BTreeSet;

pub enum DescribeRemoteLogs {}

impl Api for DescribeRemoteLogs {
    const KEY: i16 = 16019;
    const NAME: &'static str = "DescribeRemoteLogs";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeRemoteLogsRequest<'a>;
    type Response<'a> = DescribeRemoteLogsResponse<'a>;
}

message! {
    DescribeRemoteLogsRequest<'a>: key 16019, versions 0..=0, flexible 0;
    struct DescribeRemoteLogsRequest<'a> {
        /// Null for all topics.
        topics: Option<Vec<Str<'a>>> [0.., null 0..],
    }
}

message! {
    DescribeRemoteLogsResponse<'a>: key 16019, versions 0..=0, flexible 0;
    struct DescribeRemoteLogsResponse<'a> {
        error_code: i16 [0..],
        /// Null if the broker has no store, and empty without the right to describe the cluster.
        store_url: Option<Str<'a>> [0.., null 0..],
        store_error: Option<Str<'a>> [0.., null 0..],
        backup_age_ms: i64 [0..],
        backup_max_age_ms: i64 [0..],
        partitions: Vec<RemoteLogPartition<'a>> [0..],
    }
    struct RemoteLogPartition<'a> {
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        is_tiered: bool [0..],
        log_start_offset: i64 [0.., default -1],
        local_start_offset: i64 [0.., default -1],
        remote_end_offset: i64 [0.., default -1],
        local_bytes: i64 [0..],
        remote_bytes: i64 [0..],
        remote_segments: i64 [0..],
        copy_lag_bytes: i64 [0..],
        backup_age_ms: i64 [0..],
        error: Option<Str<'a>> [0.., null 0..],
    }
}

/// Maximum length of an error's text, in characters.
const ERROR_CHARS_MAX: usize = 1_000;
const HIDDEN_ERROR: &str = "the remote store has a problem (details need the right to describe the cluster)";

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeRemoteLogsRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let Some(settings) = broker.remote.settings() else {
        return cx.to.reply(&DescribeRemoteLogsResponse::default(), out);
    };
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller).for_request(DescribeRemoteLogs::NAME, cx.peer.listener);
    let sees_store = access.permits_cluster(Operation::Describe);
    let shown = |error: &str| -> Str<'static> {
        let text = if sees_store { error } else { HIDDEN_ERROR };
        text.chars().take(ERROR_CHARS_MAX).collect::<String>().into()
    };
    let wanted: Option<BTreeSet<&str>> = request.topics.as_ref().map(|all| all.iter().map(|name| &**name).collect());
    let url = if sees_store { settings.store.url() } else { String::new() };
    let mut response = DescribeRemoteLogsResponse {
        store_url: Some(url.into()),
        store_error: broker.remote.error().map(shown),
        backup_max_age_ms: settings.backup_max_age_ms,
        ..Default::default()
    };
    for summary in broker.remote.summaries(&broker.state, broker.replicas.table()) {
        response.backup_age_ms = response.backup_age_ms.max(summary.backup_age_ms);
        let name = &summary.hosted.name;
        let leader = summary.hosted.leader().ok();
        if wanted.as_ref().is_some_and(|wanted| !wanted.contains(name.topic.as_str()))
            || !access.permits(Operation::Describe, ResourceKind::Topic, &name.topic)
        {
            continue;
        }
        response.partitions.push(RemoteLogPartition {
            topic: name.topic.clone().into(),
            partition_index: name.partition,
            is_tiered: summary.hosted.remote.settings.is_tiered,
            log_start_offset: leader.map_or(-1, |leader| leader.log_start()),
            local_start_offset: leader.map_or(-1, |leader| leader.start()),
            remote_end_offset: summary.remote_end.unwrap_or(-1),
            local_bytes: summary.local_bytes as i64,
            remote_bytes: summary.remote_bytes as i64,
            remote_segments: summary.remote_segments as i64,
            copy_lag_bytes: summary.copy_lag_bytes as i64,
            backup_age_ms: summary.backup_age_ms,
            error: summary.error.map(shown),
        });
    }
    cx.to.reply(&response, out);
}
