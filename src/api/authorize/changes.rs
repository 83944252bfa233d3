//! Describes admin changes for the audit log. An entry is written when the authorized part of a request is passed to
//! its handler, so that a client cannot avoid it by disconnecting. Config values and credentials are left out.

use crate::api::Api;
use crate::api::add_raft_voter::AddRaftVoter;
use crate::api::alter_backup::AlterBackup;
use crate::api::alter_client_quotas::AlterClientQuotas;
use crate::api::alter_configs::AlterConfigs;
use crate::api::alter_demotion::AlterDemotion;
use crate::api::alter_mirror::{AlterMirror, MirrorAction};
use crate::api::alter_owners::AlterOwners;
use crate::api::alter_partition_reassignments::AlterPartitionReassignments;
use crate::api::alter_replica_log_dirs::AlterReplicaLogDirs;
use crate::api::alter_share_group_offsets::AlterShareGroupOffsets;
use crate::api::alter_user_scram_credentials::AlterUserScramCredentials;
use crate::api::create_acls::CreateAcls;
use crate::api::create_partitions::CreatePartitions;
use crate::api::create_topics::CreateTopics;
use crate::api::delete_acls::DeleteAcls;
use crate::api::delete_groups::DeleteGroups;
use crate::api::delete_records::DeleteRecords;
use crate::api::delete_share_group_offsets::DeleteShareGroupOffsets;
use crate::api::delete_topics::DeleteTopics;
use crate::api::elect_leaders::ElectLeaders;
use crate::api::erase_records::{self, EraseRecords};
use crate::api::heal_cluster::{self, HealCluster};
use crate::api::import_share_state::ImportShareState;
use crate::api::incremental_alter_configs::IncrementalAlterConfigs;
use crate::api::manage_set_aside::{self, ManageSetAside};
use crate::api::manage_switch::{self, ManageSwitch};
use crate::api::offset_delete::OffsetDelete;
use crate::api::remove_raft_voter::RemoveRaftVoter;
use crate::api::restore_backup::RestoreBackup;
use crate::api::scrub_logs::ScrubLogs;
use crate::api::transfer_quorum_leader::TransferQuorumLeader;
use crate::api::unregister_broker::UnregisterBroker;
use crate::api::update_features::UpdateFeatures;
use crate::broker::security::Quoted;
use kq_base::wire::Message;
use kq_security::acl::{MATCH, Operation, PatternType, Permission, ResourceKind};

/// Maximum number of items that one list in an entry names. The rest are counted.
const ITEMS_MAX: usize = 1_000;

/// Takes a request body and its version. Returns `None` for a dry run, and for a request that names nothing.
type Describe = fn(&[u8], i16) -> Option<String>;

macro_rules! changes {
    ($($api:ident: $request:ident => $description:expr,)*) => {
        /// How to describe an API's requests; `None` if they change nothing that the audit log covers.
        pub(super) fn describer(key: i16) -> Option<Describe> {
            let describe: Describe = match key {
                $($api::KEY => |body, version| {
                    let $request = read::<$api>(body, version)?;
                    $description
                },)*
                _ => return None,
            };
            Some(describe)
        }
    };
}

changes! {
    CreateTopics: request => {
        names("topics", request.topics.iter().map(|topic| &*topic.name)).filter(|_| !request.validate_only)
    },
    DeleteTopics: request => {
        let by_name = request.topic_names.iter().map(|name| Quoted(name).to_string());
        let by_name_or_id = request.topics.iter().map(|topic| match &topic.name {
            Some(name) => Quoted(name).to_string(),
            None => topic.topic_id.to_text(),
        });
        list("topics", by_name.chain(by_name_or_id))
    },
    DeleteRecords: request => names("topics", request.topics.iter().map(|topic| &*topic.name)),
    ScrubLogs: request => names("give_up", request.give_up.iter().map(|range| &*range.topic)),
    ManageSetAside: request => {
        names("discard", [&*request.path].into_iter()).filter(|_| request.action == manage_set_aside::DISCARD)
    },
    EraseRecords: request => names("erase", [&*request.topic].into_iter()).filter(|_| request.step == erase_records::BEGIN),
    CreateAcls: request => {
        let acls = request.creations.iter().map(|new| {
            let codes = [new.resource_type, new.resource_pattern_type, new.operation, new.permission_type];
            acl(codes, [Some(&*new.resource_name), Some(&*new.principal), Some(&*new.host)])
        });
        list("acls", acls)
    },
    DeleteAcls: request => {
        let filters = request.filters.iter().map(|filter| {
            let codes =
                [filter.resource_type_filter, filter.pattern_type_filter, filter.operation, filter.permission_type];
            let texts = [&filter.resource_name_filter, &filter.principal_filter, &filter.host_filter];
            acl(codes, texts.map(|text| text.as_deref()))
        });
        list("filters", filters)
    },
    AlterConfigs: request => {
        let resources = request.resources.iter().map(|resource| {
            let keys = names("configs", resource.configs.iter().map(|config| &*config.name));
            config_resource(resource.resource_type, &resource.resource_name, keys)
        });
        list("resources", resources).filter(|_| !request.validate_only)
    },
    AlterReplicaLogDirs: request => {
        names("topics", request.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| &*topic.name))
    },
    CreatePartitions: request => {
        names("topics", request.topics.iter().map(|topic| &*topic.name)).filter(|_| !request.validate_only)
    },
    DeleteGroups: request => names("groups", request.groups_names.iter().map(|group| &**group)),
    ElectLeaders: request => {
        let topics = match &request.topic_partitions {
            Some(topics) => names("topics", topics.iter().map(|topic| &*topic.topic))?,
            None => "topics=all".to_owned(),
        };
        Some(format!("unclean={} {topics}", request.election_type == 1))
    },
    IncrementalAlterConfigs: request => {
        let resources = request.resources.iter().map(|resource| {
            let keys = names("configs", resource.configs.iter().map(|config| &*config.name));
            config_resource(resource.resource_type, &resource.resource_name, keys)
        });
        list("resources", resources).filter(|_| !request.validate_only)
    },
    AlterPartitionReassignments: request => names("topics", request.topics.iter().map(|topic| &*topic.name)),
    OffsetDelete: request => {
        let topics = names("topics", request.topics.iter().map(|topic| &*topic.name))?;
        Some(format!("group={} {topics}", Quoted(&request.group_id)))
    },
    AlterClientQuotas: request => {
        let entries = request.entries.iter().map(|entry| {
            let entity = entry.entity.iter().map(|part| {
                format!("{}={}", Quoted(&part.entity_type), quoted_or(part.entity_name.as_deref(), "default"))
            });
            let quotas = entry.ops.iter().map(|op| match op.remove {
                true => format!("{}=removed", Quoted(&op.key)),
                false => format!("{}={}", Quoted(&op.key), op.value),
            });
            join([list("entity", entity), list("quotas", quotas)]).unwrap_or_default()
        });
        list("entries", entries).filter(|_| !request.validate_only)
    },
    AlterUserScramCredentials: request => join([
        names("deleted", request.deletions.iter().map(|user| &*user.name)),
        names("set", request.upsertions.iter().map(|user| &*user.name)),
    ]),
    UpdateFeatures: request => {
        let updates = request.feature_updates.iter();
        let levels = updates.map(|update| format!("{}={}", Quoted(&update.feature), update.max_version_level));
        list("features", levels).filter(|_| !request.validate_only)
    },
    UnregisterBroker: request => Some(format!("broker={}", request.broker_id)),
    AddRaftVoter: request => Some(format!("voter={}", request.voter_id)),
    RemoveRaftVoter: request => Some(format!("voter={}", request.voter_id)),
    AlterShareGroupOffsets: request => {
        let topics = names("topics", request.topics.iter().map(|topic| &*topic.topic_name))?;
        Some(format!("group={} {topics}", Quoted(&request.group_id)))
    },
    DeleteShareGroupOffsets: request => {
        let topics = names("topics", request.topics.iter().map(|topic| &*topic.topic_name))?;
        Some(format!("group={} {topics}", Quoted(&request.group_id)))
    },
    TransferQuorumLeader: request => Some(format!("voter={}", request.voter_id)),
    HealCluster: request => match request.action {
        heal_cluster::PAUSE => Some("action=Pause".to_owned()),
        heal_cluster::RESUME => Some("action=Resume".to_owned()),
        heal_cluster::MARK_MAINTENANCE => Some(format!("action=Maintenance broker={}", request.broker_id)),
        _ => None,
    },
    AlterMirror: request => {
        let action = MirrorAction::from_code(request.action).filter(|_| !request.validate_only);
        let topics = names("topics", request.topics.iter().map(|topic| &**topic));
        let topics = topics.map(|topics| format!(" {topics}")).unwrap_or_default();
        action.map(|action| format!("mirror={} action={action:?}{topics}", Quoted(&request.name)))
    },
    ManageSwitch: request => {
        let actions = ["Begin", "Promote", "Abort", "LiftFence", "End", "RecordCutovers"];
        let action = actions.get(usize::try_from(request.action).ok()?.checked_sub(manage_switch::BEGIN as usize)?)?;
        Some(format!("mirror={} action={action} epoch={}", Quoted(&request.name), request.epoch))
    },
    ImportShareState: request => {
        let topics = names("topics", request.partitions.iter().map(|part| &*part.topic))?;
        Some(format!("group={} {topics}", Quoted(&request.group_id)))
    },
    AlterOwners: request => {
        let resources = names("resources", request.changes.iter().map(|change| &*change.name))?;
        (!request.validate_only).then(|| format!("owner={} {resources}", Quoted(&request.changes[0].owner)))
    },
    AlterDemotion: request => {
        let flag = if request.leaves_isrs { " leaves_isrs=true" } else { "" };
        Some(format!("broker={} demoted={}{flag}", request.broker_id, request.is_demoted))
    },
    AlterBackup: request => {
        let ended = names("ended_restores", request.ended_restores.iter().map(|command| &**command));
        join([ended, request.reset_store.then(|| "reset_store=true".to_owned())])
    },
    RestoreBackup: request => {
        let parts = format!("configs={} security={}", request.configs, request.security);
        let topics = list("topics", request.topics.iter().map(|topic| topic.topic_id.to_text()));
        let backup = format!("backup={}", request.backup_id.to_text());
        join([Some(format!("{backup} {parts}")), topics]).filter(|_| !request.validate_only && !request.is_poll())
    },
}

fn read<A: Api>(body: &[u8], version: i16) -> Option<A::Request<'_>> {
    A::Request::read_prefix(body, version).ok()
}

/// `label=[a, b]`; `None` if there are no items.
fn list(label: &str, mut items: impl Iterator<Item = String>) -> Option<String> {
    let mut listed: Vec<String> = items.by_ref().take(ITEMS_MAX).collect();
    let more = items.count();
    if more > 0 {
        listed.push(format!("and {more} more"));
    }
    (!listed.is_empty()).then(|| format!("{label}=[{}]", listed.join(", ")))
}

fn names<'a>(label: &str, items: impl Iterator<Item = &'a str>) -> Option<String> {
    list(label, items.map(|name| Quoted(name).to_string()))
}

fn join(parts: [Option<String>; 2]) -> Option<String> {
    parts.into_iter().flatten().reduce(|first, second| format!("{first} {second}"))
}

fn quoted_or(text: Option<&str>, absent: &str) -> String {
    text.map_or_else(|| absent.to_owned(), |text| Quoted(text).to_string())
}

/// An ACL or a filter, from the codes of its resource type, pattern type, operation and permission.
fn acl([kind, pattern, operation, permission]: [i8; 4], texts: [Option<&str>; 3]) -> String {
    let kind = ResourceKind::from_code(kind).map_or("ANY", |kind| kind.name());
    let other_pattern = if pattern == MATCH { "MATCH" } else { "ANY" };
    let pattern = PatternType::from_code(pattern).map_or(other_pattern, |pattern| pattern.name());
    let operation = Operation::from_code(operation).map_or("ANY", |operation| operation.name());
    let permission = Permission::from_code(permission).map_or("ANY", |permission| permission.name());
    let [name, principal, host] = texts.map(|text| quoted_or(text, "ANY"));
    format!("{permission} {principal} from {host} {operation} {kind} {pattern} {name}")
}

fn config_resource(kind: i8, name: &str, keys: Option<String>) -> String {
    let kind = match kind {
        2 => "topic",
        4 => "broker",
        8 => "broker-logger",
        16 => "client-metrics",
        32 => "group",
        _ => "unknown",
    };
    format!("{kind} {} {}", Quoted(name), keys.as_deref().unwrap_or("configs=[]"))
}
