//! AlterBackup (16015, kq only), v0. Asks for a restore point, and changes the state of this cluster's backup.

use super::restore_backup::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::backup::BackupRequest;
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::Refusal;
use kq_meta::backup_state::{BackupField, set};
use kq_step::Effect;

pub enum AlterBackup {}

impl Api for AlterBackup {
    const KEY: i16 = 16015;
    const NAME: &'static str = "AlterBackup";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AlterBackupRequest<'a>;
    type Response<'a> = AlterBackupResponse<'a>;
}

message! {
    AlterBackupRequest<'a>: key 16015, versions 0..=0, flexible 0;
    struct AlterBackupRequest<'a> {
        // The commands of restores that begin, and of those that have ended.
        begun_restores: Vec<Str<'a>> [0..],
        ended_restores: Vec<Str<'a>> [0..],
        // Use the configured store although it lacks this cluster's backup.
        reset_store: bool [0..],
    }
}

message! {
    AlterBackupResponse<'a>: key 16015, versions 0..=0, flexible 0;
    struct AlterBackupResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        // A restore point with a higher number begins after this request.
        point: i64 [0..],
    }
}

/// The length at which a restore's command is cut.
const COMMAND_CHARS_MAX: usize = 4_000;

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: AlterBackupRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let shortened = |command: &str| command.chars().take(COMMAND_CHARS_MAX).collect::<String>();
    let begun = request.begun_restores.iter().map(|command| set(BackupField::Restore((shortened(command), true))));
    let ended: Vec<String> = request.ended_restores.iter().map(|command| shortened(command)).collect();
    let mut records: Vec<_> =
        begun.chain(ended.iter().map(|command| set(BackupField::Restore((command.clone(), false))))).collect();
    if !ended.is_empty() && broker.state.image.unfinished_restores().all(|command| ended.contains(&shortened(command)))
    {
        records.push(set(BackupField::RestorePoint(None)));
    }
    records.extend(request.reset_store.then(|| set(BackupField::Stored(false))));
    let to = cx.to;
    let point = broker.state.image.backup_writes().unwrap_or(0);
    let reply = move |_: &Broker, result: Result<(), Refusal>, out: &mut Vec<Effect<'_>>| {
        let (error_code, error_message) = error_fields(result.as_ref().err());
        to.reply(&AlterBackupResponse { error_code, error_message, point }, out);
    };
    broker.backups.request_point();
    broker.backups.serve(cx!(broker, out), BackupRequest::Commit(records, respond(reply)));
}
