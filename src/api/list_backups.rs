//! ListBackups (16010, kq only), v0. Lists the cluster backups in the remote store, with their topics.

use super::restore_backup::error_fields;
use super::{Api, Context};
use crate::broker::backup::{Backup, BackupList, BackupRequest};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::types::Uuid;
use kq_base::wire::Str;
use kq_config::declared;
use kq_config::setting::list_contains;
use kq_meta::backup::TopicBackup;
use kq_meta::{Refusal, SecurityChange};
use kq_step::Effect;

pub enum ListBackups {}

impl Api for ListBackups {
    const KEY: i16 = 16010;
    const NAME: &'static str = "ListBackups";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = ListBackupsRequest;
    type Response<'a> = ListBackupsResponse<'a>;
}

message! {
    ListBackupsRequest: key 16010, versions 0..=0, flexible 0;
    struct ListBackupsRequest {
        // Zero lists all backups.
        backup_id: Uuid [0..],
    }
}

message! {
    ListBackupsResponse<'a>: key 16010, versions 0..=0, flexible 0;
    struct ListBackupsResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        backups: Vec<ListedBackup<'a>> [0..],
    }
    struct ListedBackup<'a> {
        backup_id: Uuid [0..],
        // Why the backup cannot be read.
        error_message: Option<Str<'a>> [0.., null 0..],
        cluster_id: Str<'a> [0..],
        is_own: bool [0..],
        written_at: i64 [0..],
        // When another cluster's last heartbeat expires, or 0. A running cluster renews it before then.
        heartbeat_expires_at: i64 [0..],
        configs: i32 [0..],
        acls: i32 [0..],
        credentials: i32 [0..],
        quotas: i32 [0..],
        topics: Vec<ListedTopic<'a>> [0..],
    }
    struct ListedTopic<'a> {
        name: Str<'a> [0..],
        topic_id: Uuid [0..],
        partitions: i32 [0..],
        replication_factor: i16 [0..],
        is_tiered: bool [0..],
        is_compacted: bool [0..],
        deleted_at: i64 [0.., default -1],
        // A restored copy has taken the topic's place.
        is_replaced: bool [0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: ListBackupsRequest, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let reply = move |_: &Broker, result: Result<BackupList, Refusal>, out: &mut Vec<Effect<'_>>| {
        let (error_code, error_message) = error_fields(result.as_ref().err());
        let backups = result.unwrap_or_default().into_iter().map(listed).collect();
        to.reply(&ListBackupsResponse { error_code, error_message, backups }, out);
    };
    let only = Some(request.backup_id).filter(|id| *id != Uuid::ZERO);
    broker.backups.serve(cx!(broker, out), BackupRequest::List(only, respond(reply)));
}

fn listed((backup_id, backup): (Uuid, Result<Backup, Refusal>)) -> ListedBackup<'static> {
    let backup = match backup {
        Ok(backup) => backup,
        Err(refusal) => {
            return ListedBackup { backup_id, error_message: Some(refusal.message.into()), ..Default::default() };
        }
    };
    let image = &backup.image;
    let topic = |topic: TopicBackup| {
        let policy = topic
            .configs
            .get(declared!(Topic, "cleanup.policy"))
            .or(topic.defaults.get(declared!(Topic, "cleanup.policy")));
        ListedTopic {
            is_compacted: policy.is_some_and(|policy| list_contains(policy, "compact")),
            name: topic.name.into(),
            topic_id: topic.id,
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            is_tiered: topic.is_tiered,
            deleted_at: topic.deleted_at.unwrap_or(-1),
            is_replaced: topic.is_replaced,
        }
    };
    let security = image.security_changes();
    let count = |is_counted: fn(&SecurityChange) -> bool| security.iter().filter(|one| is_counted(one)).count() as i32;
    ListedBackup {
        backup_id,
        error_message: None,
        cluster_id: backup.cluster_id.clone().into(),
        is_own: backup.is_own,
        written_at: backup.written_at,
        heartbeat_expires_at: backup.heartbeat_expires_at,
        configs: image.portable_configs().map(|(.., overrides)| overrides.len() as i32).sum(),
        acls: count(|change| matches!(change, SecurityChange::AddAcl(_))),
        credentials: count(|change| matches!(change, SecurityChange::Credential { .. })),
        quotas: count(|change| matches!(change, SecurityChange::Quota { .. })),
        topics: TopicBackup::all(image).map(topic).collect(),
    }
}
