//! FetchBackupOffsets (16011, kq only), v0. Reads the group offsets that a backup has for some topics.

use super::restore_backup::error_fields;
use super::{Api, Context};
use crate::broker::backup::{self, BackupRequest, GroupOffset};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_step::Effect;

pub enum FetchBackupOffsets {}

impl Api for FetchBackupOffsets {
    const KEY: i16 = 16011;
    const NAME: &'static str = "FetchBackupOffsets";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = FetchBackupOffsetsRequest;
    type Response<'a> = FetchBackupOffsetsResponse<'a>;
}

message! {
    FetchBackupOffsetsRequest: key 16011, versions 0..=0, flexible 0;
    struct FetchBackupOffsetsRequest {
        backup_id: Uuid [0..],
        topic_ids: Vec<Uuid> [0..],
    }
}

message! {
    FetchBackupOffsetsResponse<'a>: key 16011, versions 0..=0, flexible 0;
    struct FetchBackupOffsetsResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        offsets: Vec<BackupOffset<'a>> [0..],
        // Why some objects could not be read. Their groups are missing.
        warnings: Vec<Str<'a>> [0..],
    }
    struct BackupOffset<'a> {
        group_id: Str<'a> [0..],
        is_share_group: bool [0..],
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        offset: i64 [0..],
        metadata: Str<'a> [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: FetchBackupOffsetsRequest,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let send = respond(move |_, result, out| send_response(to, result, out));
    let read = BackupRequest::ReadOffsets(request.backup_id, request.topic_ids, send);
    broker.backups.serve(cx!(broker, out), read);
}

fn send_response(to: ReplyTo, result: Result<backup::StoredOffsets, Refusal>, out: &mut Vec<Effect<'_>>) {
    let (error_code, error_message) = error_fields(result.as_ref().err());
    let backup::StoredOffsets { committed, share, damaged } = result.unwrap_or_default();
    let convert = |is_share_group: bool| {
        move |stored: GroupOffset| BackupOffset {
            group_id: stored.group.into(),
            is_share_group,
            topic_id: stored.topic_id,
            partition_index: stored.partition,
            offset: stored.offset,
            metadata: stored.metadata.into(),
        }
    };
    let offsets = committed.into_iter().map(convert(false)).chain(share.into_iter().map(convert(true))).collect();
    let warnings = damaged.into_iter().map(Into::into).collect();
    to.reply(&FetchBackupOffsetsResponse { error_code, error_message, offsets, warnings }, out);
}
