//! The last part of a round: reads the source's ACLs, users, quotas and group settings, and submits their changes.

use super::decide;
use crate::api::describe_acls::{DescribeAcls, DescribeAclsRequest};
use crate::api::describe_client_quotas::DescribeClientQuotas;
use crate::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use crate::api::export_scram_credentials::{ExportScramCredentials, ExportScramCredentialsRequest};
use crate::api::list_config_resources::{ListConfigResources, ListConfigResourcesRequest};
use crate::mirror::Cx;
use crate::mirror::source::{Polled, Purpose, Reply, Source};
use crate::mirror::task::Plan;
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_config::{excerpt, group_config};
use kq_meta::controller::mirror::entries::decide_mirrored_entries;
use kq_meta::mirror::entries::{EntryKey, EntryKind, Listing, entry_of};
use kq_meta::{ResourceType, SecurityChange};
use kq_security::acl::{Acl, Operation, PatternType, Permission, ResourceKind};
use kq_security::quota_config::{QuotaEntity, QuotaKind};
use std::collections::BTreeSet;

/// The number of groups whose settings one request reads.
const GROUPS_PER_REQUEST: usize = 100;
/// The filter value that matches any ACL.
const ANY: i8 = 1;

/// A source's entries, or the reason why it does not give them.
type Answer = Result<Listing, String>;

#[derive(Debug)]
pub(super) struct EntryRound {
    /// The kinds that are yet to be read. They are taken from the end.
    kinds: Vec<EntryKind>,
    /// The groups whose settings are yet to be read, once they are listed.
    groups: Option<Vec<String>>,
    group_settings: Listing,
    problems: Vec<String>,
    pub warnings: Vec<String>,
    /// No change is left for the next round.
    pub is_complete: bool,
}

impl EntryRound {
    pub(crate) fn new(source: &Source) -> EntryRound {
        let kinds = EntryKind::ALL.into_iter().rev().filter(|kind| kind.is_copied(&source.settings)).collect();
        let (groups, group_settings, problems, warnings) = Default::default();
        EntryRound { kinds, groups, group_settings, problems, warnings, is_complete: true }
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan) -> Polled<()> {
        while let Some(&kind) = self.kinds.last() {
            let not_copied = |why: String| format!("{} are not copied: {why}", kind.plural());
            let answer = match self.read(cx, source, plan, kind)? {
                Ok(answer) => answer,
                Err(why) => return Some(Err(not_copied(why))),
            };
            self.kinds.pop();
            match (answer.and_then(|listing| self.submit(cx, plan, kind, listing)), kind) {
                (Ok(()), _) => {}
                (Err(why), EntryKind::Acl | EntryKind::User) => self.problems.push(not_copied(why)),
                // These are copied by default, and a consumer's rights must suffice for a migration.
                (Err(why), EntryKind::Quota | EntryKind::Group) => self.warnings.push(not_copied(why)),
            }
        }
        Some(if self.problems.is_empty() { Ok(()) } else { Err(self.problems.join("; ")) })
    }

    fn read(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, plan: &Plan, kind: EntryKind) -> Polled<Answer> {
        let purpose = Purpose::Topics;
        Some(match kind {
            EntryKind::Acl => source
                .call_any::<DescribeAcls>(cx, purpose, describe_all_acls)?
                .map(|reply| read_acls(&reply).map(|acls| listing_of(acls.into_iter().map(SecurityChange::AddAcl)))),
            EntryKind::User if source.lacks::<ExportScramCredentials>(purpose, 0) => {
                Ok(Err("the source cannot export them (hint: set users.enable=false, and create them here)".to_owned()))
            }
            EntryKind::User => source
                .call_any::<ExportScramCredentials>(cx, purpose, ExportScramCredentialsRequest::default)?
                .map(|reply| read_users(&reply, &plan.name)),
            EntryKind::Quota if source.lacks::<DescribeClientQuotas>(purpose, 0) => {
                Ok(Err("listing them needs Kafka 2.6 or later (hint: set quotas.enable=false)".to_owned()))
            }
            EntryKind::Quota => {
                source.call_any::<DescribeClientQuotas>(cx, purpose, Default::default)?.map(|reply| read_quotas(&reply))
            }
            EntryKind::Group if source.lacks::<ListConfigResources>(purpose, 1) => {
                Ok(Err("listing them needs Kafka 4.1 or later; a source before 4.0 has none".to_owned()))
            }
            EntryKind::Group => self.read_groups(cx, source)?,
        })
    }

    fn read_groups(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source) -> Polled<Answer> {
        loop {
            let step = match &mut self.groups {
                None => {
                    let list = || ListConfigResourcesRequest { resource_types: vec![ResourceType::Group.code()] };
                    let reply = source.call_any::<ListConfigResources>(cx, Purpose::Topics, list)?;
                    reply.map(|reply| {
                        selected_groups(source, &reply, &mut self.group_settings)
                            .map(|groups| self.groups = Some(groups))
                    })
                }
                Some(groups) if groups.is_empty() => return Some(Ok(Ok(std::mem::take(&mut self.group_settings)))),
                Some(groups) => {
                    let first = groups.len().saturating_sub(GROUPS_PER_REQUEST);
                    let reply = source
                        .call_any::<DescribeConfigs>(cx, Purpose::Topics, || describe_groups(&groups[first..]))?;
                    let groups = groups.split_off(first);
                    reply.map(|reply| read_group_settings(groups, &reply, &mut self.group_settings))
                }
            };
            match step {
                Ok(Ok(())) => {}
                Ok(Err(why)) => return Some(Ok(Err(why))),
                Err(why) => return Some(Err(why)),
            }
        }
    }

    fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        plan: &Plan,
        kind: EntryKind,
        mut listing: Listing,
    ) -> Result<(), String> {
        let mut result = Ok(false);
        decide(cx, |controller| {
            match decide_mirrored_entries(controller, &plan.name, kind, plan.mirror.is_merging(), &mut listing) {
                Ok((records, is_done)) => {
                    result = Ok(is_done);
                    records
                }
                Err(refusal) => {
                    result = Err(refusal.message);
                    Vec::new()
                }
            }
        });
        self.is_complete &= result?;
        self.warnings.extend(listing.warning.map(|why| format!("some {} are not copied: {why}", kind.plural())));
        self.warnings.extend(listing.differences);
        Ok(())
    }
}

fn listing_of(changes: impl IntoIterator<Item = SecurityChange>) -> Listing {
    Listing { entries: changes.into_iter().filter_map(entry_of).collect_map(), ..Listing::default() }
}

/// `right` is the operation on the cluster that the request needs.
fn check_code(code: i16, right: &str) -> Result<(), String> {
    if code == 0 {
        return Ok(());
    }
    let code = ErrorCode::from_code(code);
    Err(format!("the source refuses to list them with {code} (hint: the mirror needs {right} on that cluster)"))
}

fn read_users(reply: &Reply<ExportScramCredentials>, mirror: &str) -> Answer {
    let response = reply.read()?;
    check_code(response.error_code, "ALTER")?;
    let separate = response.credentials.iter().filter(|found| found.separate_in.iter().any(|name| name == mirror));
    Ok(Listing { separate: separate.map(|found| found.user.to_string()).collect(), ..listing_of(response.changes()?) })
}

fn read_quotas(reply: &Reply<DescribeClientQuotas>) -> Answer {
    let response = reply.read()?;
    check_code(response.error_code, "DESCRIBE_CONFIGS")?;
    let mut listing = Listing::default();
    for entry in response.entries.iter().flatten() {
        let components = entry.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref()));
        let entity = QuotaEntity::from_components(components).ok();
        for quota in &entry.values {
            match (&entity, QuotaKind::from_name(&quota.key)) {
                (Some(entity), Some(kind)) if entity.supports(kind) && kind.check(quota.value).is_ok() => {
                    let change = SecurityChange::Quota { entity: entity.clone(), kind, limit: Some(quota.value) };
                    listing.entries.extend(entry_of(change));
                }
                _ => listing.warning = Some(format!("a quota of {} is invalid here", excerpt(&quota.key))),
            }
        }
    }
    Ok(listing)
}

/// The other groups are marked as unread, because the selection may change during a round.
fn selected_groups(
    source: &Source,
    reply: &Reply<ListConfigResources>,
    listing: &mut Listing,
) -> Result<Vec<String>, String> {
    let response = reply.read()?;
    check_code(response.error_code, "DESCRIBE_CONFIGS")?;
    let names = response.config_resources.iter().map(|resource| resource.resource_name.to_string());
    let (selected, others): (BTreeSet<String>, _) = names.partition(|name| source.settings.groups.matches(name));
    listing.unread = others;
    Ok(selected.into_iter().collect())
}

fn describe_groups(groups: &[String]) -> DescribeConfigsRequest<'static> {
    let resource = |group: &String| DescribeConfigsResource {
        resource_type: ResourceType::Group.code(),
        resource_name: group.clone().into(),
        configuration_keys: None,
    };
    DescribeConfigsRequest { resources: groups.iter().map(resource).collect(), ..Default::default() }
}

fn read_group_settings(
    groups: Vec<String>,
    reply: &Reply<DescribeConfigs>,
    listing: &mut Listing,
) -> Result<(), String> {
    let response = reply.read()?;
    for group in groups {
        let shown = excerpt(&group);
        let result = response.results.iter().find(|result| result.resource_name == group.as_str());
        let Some(result) = result.filter(|result| result.error_code == 0) else {
            let hint = "the mirror needs DESCRIBE_CONFIGS on it";
            listing.warning = Some(format!("the source refuses to describe group {shown} (hint: {hint})"));
            listing.unread.insert(group);
            continue;
        };
        for entry in result.configs.iter().filter(|entry| entry.config_source == kq_config::Source::DynamicGroup as i8)
        {
            let is_known = group_config::find(&entry.name).is_some();
            if let Some(value) =
                entry.value.as_deref().filter(|value| is_known && kq_config::check_length(value).is_ok())
            {
                listing.entries.insert(EntryKey::of_group(&group, &entry.name), value.to_owned());
            } else {
                listing.warning = Some(format!("{} of group {shown} is not supported here", excerpt(&entry.name)));
            }
        }
    }
    Ok(())
}

fn describe_all_acls() -> DescribeAclsRequest<'static> {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    }
}

/// Fails rather than return a part, because a missing ACL would be deleted, and a missing DENY grants access.
fn read_acls(reply: &Reply<DescribeAcls>) -> Result<Vec<Acl>, String> {
    let response = reply.read()?;
    if response.error_code != 0 {
        return Err(format!("the source refuses to describe them with {}", ErrorCode::from_code(response.error_code)));
    }
    let mut acls = Vec::new();
    for resource in &response.resources {
        for entry in &resource.acls {
            let known = || {
                Some(Acl {
                    kind: ResourceKind::from_code(resource.resource_type)?,
                    pattern: PatternType::from_code(resource.pattern_type)?,
                    name: resource.resource_name.to_string(),
                    principal: entry.principal.to_string(),
                    host: entry.host.to_string(),
                    operation: Operation::from_code(entry.operation)?,
                    permission: Permission::from_code(entry.permission_type)?,
                })
            };
            let acl = known().ok_or_else(|| "its type is unknown".to_owned()).and_then(|acl| acl.check().map(|()| acl));
            acls.push(
                acl.map_err(|why| format!("an ACL for {} is invalid here: {why}", excerpt(&resource.resource_name)))?,
            );
        }
    }
    Ok(acls)
}
