//! VerifyBackup (16016, kq only), v0. Checks a backup's metadata or one partition, or lists the gaps in restored
//! topics if the request names neither.

use super::restore_backup::error_fields;
use super::{Api, Context};
use crate::broker::backup::{BackupRequest, Findings, Subject};
use crate::broker::{Broker, ReplyTo, cx, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_step::Effect;

pub enum VerifyBackup {}

impl Api for VerifyBackup {
    const KEY: i16 = 16016;
    const NAME: &'static str = "VerifyBackup";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = VerifyBackupRequest;
    type Response<'a> = VerifyBackupResponse<'a>;
}

message! {
    VerifyBackupRequest: key 16016, versions 0..=0, flexible 0;
    struct VerifyBackupRequest {
        backup_id: Uuid [0..],
        topic_id: Uuid [0..],
        partition_index: i32 [0..],
        // Read the records from this offset on. -1 only lists the objects.
        offset: i64 [0.., default -1],
    }
}

message! {
    VerifyBackupResponse<'a>: key 16016, versions 0..=0, flexible 0;
    struct VerifyBackupResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        // The time of the newest intact restore point.
        point_at: i64 [0.., default -1],
        // The backup of which the backup's cluster began as a copy.
        copied_from: Uuid [0..],
        // Where the next request continues, or -1.
        next_offset: i64 [0.., default -1],
        gaps: Vec<BackupGap<'a>> [0..],
    }
    struct BackupGap<'a> {
        // Only for a gap in a restored topic.
        topic: Str<'a> [0..],
        partition_index: i32 [0..],
        // Equal if no record is lost.
        start_offset: i64 [0..],
        end_offset: i64 [0..],
        reason: Str<'a> [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: VerifyBackupRequest, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let subject = match (request.backup_id, request.topic_id) {
        (Uuid::ZERO, Uuid::ZERO) => Subject::RestoredGaps,
        (backup, Uuid::ZERO) => Subject::Backup(backup),
        (backup, topic) => {
            Subject::Partition(backup, topic, request.partition_index, (request.offset >= 0).then_some(request.offset))
        }
    };
    let send = respond(move |_, result, out| send_response(to, result, out));
    broker.backups.serve(cx!(broker, out), BackupRequest::Verify(subject, send));
}

fn send_response(to: ReplyTo, result: Result<Findings, Refusal>, out: &mut Vec<Effect<'_>>) {
    let (error_code, error_message) = error_fields(result.as_ref().err());
    let findings = result.unwrap_or_default();
    let gaps = findings.gaps.into_iter().map(|(topic, partition_index, gap)| BackupGap {
        topic: topic.into(),
        partition_index,
        start_offset: gap.offsets.start,
        end_offset: gap.offsets.end,
        reason: gap.reason.into(),
    });
    let response = VerifyBackupResponse {
        error_code,
        error_message,
        point_at: findings.point_at.unwrap_or(-1),
        copied_from: findings.copied_from.unwrap_or_default(),
        next_offset: findings.next_offset.unwrap_or(-1),
        gaps: gaps.collect(),
    };
    to.reply(&response, out);
}
