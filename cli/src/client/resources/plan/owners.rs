//! Spares what other owners manage, and plans the claims of the files' own owner, much as Kubernetes' field managers.
//!
//! A claim to a value holds while the cluster has that value. Owners that want the same value share it. The
//! claim of a worker's flags holds for any value, because the workers rely on the setting.
//!
//! When an owner first declares a resource, the entries without an owner may be those of a team that has not applied
//! its files yet. They are recorded among the owner's claims, and stay until they are claimed or pruned.

use super::settings::is_equal;
use super::{Options, Plan};
use crate::admin::owners::{Claims, WORKER_FLAGS, list_claims};
use crate::connection::Kafka;
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::{Config, Declared, Location};
use crate::resources::snapshot::client_entity;
use kq_base::collections::{CollectMap, CollectSet, SharedSort};
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_meta::SCRAM_MECHANISMS;
use kq_meta::owners::{Claim, REGISTRY, check_owner};
use kq_security::acl::Acl;
use std::collections::{BTreeMap, BTreeSet};

/// The item that stands for a whole resource.
pub(crate) const WHOLE: &str = "";
pub(crate) const PARTITIONS: &str = "partitions";
pub(crate) const REPLICATION_FACTOR: &str = "replication_factor";
pub(crate) const COMPATIBILITY: &str = "compatibility";
pub(crate) const NORMALIZE: &str = "normalize";
/// Precedes the item of an entry that had no owner at the first apply. By itself, it records the first apply of an
/// empty list, which has no other claim.
const UNOWNED: &str = "unowned:";
/// A claim has only this much of a long value.
const VALUE_CHARS_MAX: usize = 200;
/// The number of released resources that a plan names.
const NAMES_SHOWN_MAX: usize = 10;

/// # Errors
/// Describes a valid name.
pub fn parse_owner(text: &str) -> Result<String, &'static str> {
    check_owner(text)?;
    if text == WORKER_FLAGS { Err("this name stands for the flags of workers") } else { Ok(text.to_owned()) }
}

#[derive(Default)]
pub(crate) struct Owners {
    is_recorded: bool,
    /// The owner of the files, if the cluster can record it.
    owner: Option<String>,
    /// What the files declare.
    wanted: Claims,
    own: Claims,
    /// The claims to that of the owners that `--take-over` names.
    taken: Claims,
    others: Claims,
    /// The items that stay, by resource and owner.
    spared: BTreeMap<(Kind, String, String), Vec<String>>,
}

fn of_resource<'a>(
    claims: &'a Claims,
    kind: Kind,
    name: &'a str,
    item: &str,
) -> impl Iterator<Item = (&'a Claim, &'a String)> {
    let first = Claim { kind, name: name.to_owned(), item: item.to_owned(), owner: String::new() };
    claims.range(first..).take_while(move |(claim, _)| claim.kind == kind && claim.name == name)
}

fn of_item<'a>(
    claims: &'a Claims,
    kind: Kind,
    name: &'a str,
    item: &'a str,
) -> impl Iterator<Item = (&'a Claim, &'a String)> {
    of_resource(claims, kind, name, item).take_while(move |(claim, _)| claim.item == item)
}

fn shortened(value: &str) -> String {
    value.trim().chars().take(VALUE_CHARS_MAX).collect()
}

impl Owners {
    pub(crate) fn read(kafka: &mut Kafka, declared: &Declared, options: &Options) -> Result<Owners, Failure> {
        let (mut others, is_recorded) = list_claims(kafka, &Kind::ALL)?;
        let owner = options.owner.as_deref().unwrap_or_default();
        let is_needed = options.owner.is_some() || !options.take_over.is_empty();
        let wanted = if is_needed { wanted_claims(declared, owner) } else { Claims::new() };
        let own = others.extract_if(.., |claim, _| claim.owner == owner).collect_map();
        others.retain(|claim, _| !claim.item.starts_with(UNOWNED));
        let is_wanted = |claim: &Claim| of_item(&wanted, claim.kind, &claim.name, &claim.item).next().is_some();
        let taken = others
            .extract_if(.., |claim, _| options.take_over.contains(&claim.owner) && is_wanted(claim))
            .collect_map();
        let owner = options.owner.clone().filter(|_| is_recorded);
        Ok(Owners { is_recorded, owner, wanted, own, taken, others, spared: BTreeMap::new() })
    }

    /// Another owner of any part of a resource.
    pub(crate) fn other_owner(&self, kind: Kind, name: &str) -> Option<String> {
        of_resource(&self.others, kind, name, WHOLE).next().map(|(claim, _)| claim.owner.clone())
    }

    /// Another owner of an item, which has the value `actual` if it has any.
    pub(crate) fn other_owner_of(&self, kind: Kind, name: &str, item: &str, actual: Option<&str>) -> Option<String> {
        let holds = |claimed: &str| actual.is_none_or(|actual| is_equal(item, &shortened(actual), claimed));
        of_item(&self.others, kind, name, item)
            .find(|(claim, value)| claim.owner == WORKER_FLAGS || holds(value))
            .map(|(claim, _)| claim.owner.clone())
    }

    /// Whether an earlier run of these files has declared an item.
    pub(crate) fn is_own(&self, kind: Kind, name: &str, item: &str) -> bool {
        of_item(&self.own, kind, name, item).next().is_some()
    }

    pub(crate) fn has_own(&self, kind: Kind, name: &str) -> bool {
        of_resource(&self.own, kind, name, WHOLE).next().is_some()
    }

    /// Whether an ACL or a credential that the files lack stays, because another owner has it.
    pub(crate) fn spares(&mut self, kind: Kind, name: &str, item: &str) -> bool {
        let Some(owner) = self.other_owner_of(kind, name, item, None) else { return false };
        self.spared.entry((kind, name.to_owned(), owner)).or_default().push(item.to_owned());
        true
    }
}

/// The item of an ACL in the claims to its principal.
pub(crate) fn acl_item(acl: &Acl) -> String {
    let Acl { kind, pattern, name, host, operation, permission, .. } = acl;
    format!("{} {} on {}:{}:{name} from {host}", permission.name(), operation.name(), kind.name(), pattern.name())
}

impl Plan {
    /// Drops the changes to values that another owner manages. One that wants another value is a conflict.
    pub(super) fn without_foreign(
        &mut self,
        kind: Kind,
        name: &str,
        at: Option<&Location>,
        mut fields: Vec<Field>,
    ) -> Vec<Field> {
        fields.retain(|field| {
            let owner = field
                .before
                .as_deref()
                .and_then(|actual| self.owners.other_owner_of(kind, name, &field.name, Some(actual)));
            let Some(owner) = owner else { return true };
            match at.filter(|_| field.after.is_some()) {
                Some(at) => self.owner_conflict(kind, name, at, field.clone(), &owner),
                None => self.owners.spared.entry((kind, name.to_owned(), owner)).or_default().push(field.name.clone()),
            }
            false
        });
        fields
    }

    /// Whether an entry that the files lack stays, because it had no owner when they first declared its resource.
    pub(super) fn keeps_unowned(&mut self, kind: Kind, name: &str, item: &str) -> bool {
        let Some(owner) = self.owners.owner.clone() else { return false };
        let record = Claim { kind, name: name.to_owned(), item: format!("{UNOWNED}{item}"), owner };
        if self.owners.has_own(kind, name) && !self.owners.own.contains_key(&record) {
            return false;
        }
        self.owners.wanted.insert(record, String::new());
        self.unowned += 1;

        let noun = kind.noun();
        self.warnings.push(format!(
            "{noun} {} keeps {}, which has no owner; declare it in an owner's files, or remove it with \
             --prune {noun}s and a --scope that matches only this name",
            excerpt(name),
            excerpt(item)
        ));
        true
    }

    /// Drops the removals of such entries, unless `--prune` or Strimzi's rules ask for all of them.
    pub(super) fn without_unowned(
        &mut self,
        kind: Kind,
        name: &str,
        removes_all: bool,
        mut fields: Vec<Field>,
    ) -> Vec<Field> {
        fields.retain(|field| removes_all || field.after.is_some() || !self.keeps_unowned(kind, name, &field.name));
        fields
    }

    pub(super) fn owner_conflict(&mut self, kind: Kind, name: &str, at: &Location, field: Field, owner: &str) {
        let why = format!("its {} is managed by {owner}", field.name);
        self.conflict(
            kind,
            name,
            at,
            field,
            &why,
            &format!("declare the same value, or take what the files declare with --take-over {owner}"),
        );
    }

    /// Whether a resource in the scope of pruning stays, because it has another owner.
    pub(super) fn keeps_foreign(&mut self, kind: Kind, name: &str) -> bool {
        let owner = self.owners.other_owner(kind, name);
        owner
            .inspect(|owner| self.keep(&format!("{} {name}", kind.noun()), &format!("it is managed by {owner}")))
            .is_some()
    }
}

/// Reports what was spared, and adds the changes to the claims. Call it last.
pub(crate) fn finish(declared: &Declared, options: &Options, plan: &mut Plan) {
    let Owners { is_recorded, wanted, own, taken, spared, .. } = std::mem::take(&mut plan.owners);
    for ((kind, name, owner), items) in spared {
        let noun = kind.noun();
        let name = excerpt(&name);
        let items = excerpt(&items.join(", "));
        plan.warnings.push(format!("{noun} {name} keeps what {owner} manages: {items}"));
    }
    if !is_recorded {
        let removes = |it: &Change| it.action == Action::Delete || it.fields.iter().any(|field| field.after.is_none());
        if options.owner.is_some() || plan.changes.iter().any(removes) {
            let text =
                "this cluster cannot record owners, so other files or a worker's flags may need what the plan changes";
            plan.warnings.push(text.to_owned());
        }
        return;
    }

    for &kind in &options.kinds {
        let new = wanted
            .iter()
            .filter(|(claim, value)| claim.kind == kind && options.owner.is_some() && own.get(claim) != Some(value));
        let mut new: Vec<_> = new.map(|(claim, value)| (claim.clone(), Some(value.clone()))).collect();
        // A run that is interrupted between two requests must not leave a claim without these records.
        new.shared_sort_by_key(|(claim, _)| claim.item.strip_prefix(UNOWNED).is_none_or(str::is_empty));
        let dropped = own.keys().filter(|claim| !wanted.contains_key(claim) && !outlasts_omission(declared, claim));
        let released = dropped.chain(taken.keys());
        let released = released.filter(|claim| claim.kind == kind).map(|claim| (claim.clone(), None)).collect();
        plan.changes
            .extend([change(Phase::Claims, kind, new), change(Phase::Releases, kind, released)].into_iter().flatten());
    }
}

/// Whether a change only updates the records of unowned entries or the claims to schema settings. Release 0.5.0 wrote
/// neither, so they are no difference between the files and the cluster.
pub fn is_bookkeeping(change: &Change) -> bool {
    let Step::AlterClaims(claims) = &change.step else { return false };
    claims
        .iter()
        .all(|(claim, _)| claim.item.starts_with(UNOWNED) || (claim.kind == Kind::Schema && claim.item != WHOLE))
}

/// Whether a claim stays although the files lack its item: the resource is paused, or a user's login is omitted.
fn outlasts_omission(declared: &Declared, Claim { kind, name, .. }: &Claim) -> bool {
    match kind {
        Kind::Topic => declared.topics.get(name).is_some_and(|(topic, _)| topic.is_paused),
        Kind::User => declared.users.get(name).is_some_and(|(user, _)| user.mechanisms.is_none()),
        Kind::Acl => declared.paused_users.contains(name.strip_prefix("User:").unwrap_or(name)),
        Kind::Group | Kind::Quota | Kind::Schema => false,
    }
}

fn change(phase: Phase, kind: Kind, changes: Vec<(Claim, Option<String>)>) -> Option<Change> {
    let owners: BTreeSet<&str> = changes.iter().map(|(claim, _)| claim.owner.as_str()).collect_set();
    let names: BTreeSet<&str> = changes.iter().map(|(claim, _)| claim.name.as_str()).collect_set();
    let more =
        names.len().checked_sub(NAMES_SHOWN_MAX + 1).map(|more| format!(" and {} more", more + 1)).unwrap_or_default();
    let names = excerpt(&Vec::from_iter(names.into_iter().take(NAMES_SHOWN_MAX)).join(", "));
    let owners = Vec::from_iter(owners).join(" and ");
    let verb = if phase == Phase::Claims { "records" } else { "releases" };
    let note = format!("{verb} {} claims of {owners}, in {names}{more}", changes.len());
    (!changes.is_empty())
        .then(|| Change::new(phase, Step::AlterClaims(changes), Action::Update, kind, "(owners)", None).note(note))
}

fn wanted_claims(declared: &Declared, owner: &str) -> Claims {
    let mut claims = Claims::new();
    let mut add = |kind, name: &str, item: &str, value: &str| {
        claims.insert(
            Claim { kind, name: name.to_owned(), item: item.to_owned(), owner: owner.to_owned() },
            shortened(value),
        );
    };
    let values = |config: Option<&Config>| {
        Vec::from_iter(config.into_iter().flatten().map(|(name, (value, _))| (name.clone(), value.clone())))
    };
    for (name, (topic, _)) in declared.topics.iter().filter(|(_, (topic, _))| !topic.is_paused) {
        add(Kind::Topic, name, WHOLE, "");
        topic.partitions.iter().for_each(|count| add(Kind::Topic, name, PARTITIONS, &count.to_string()));
        topic
            .replication_factor
            .iter()
            .for_each(|count| add(Kind::Topic, name, REPLICATION_FACTOR, &count.to_string()));
        values(topic.config.as_ref()).iter().for_each(|(item, value)| add(Kind::Topic, name, item, value));
    }
    for (name, (config, _)) in &declared.groups {
        add(Kind::Group, name, WHOLE, "");
        values(config.as_ref()).iter().for_each(|(item, value)| add(Kind::Group, name, item, value));
    }
    for (name, (user, _)) in &declared.users {
        let is_wanted = |it: &_| user.mechanisms.as_ref().map_or(user.password.is_some(), |own| own.contains(it));
        SCRAM_MECHANISMS
            .iter()
            .filter(|(_, it)| is_wanted(it))
            .for_each(|(_, it)| add(Kind::User, name, it.name(), ""));
    }
    for (principal, (acls, _)) in &declared.acls {
        acls.keys().for_each(|acl| add(Kind::Acl, principal, &acl_item(acl), ""));
        if acls.is_empty() {
            add(Kind::Acl, principal, UNOWNED, "");
        }
    }
    for (entity, (limits, _)) in &declared.quotas {
        let name = client_entity(entity).to_string();
        limits.iter().for_each(|(item, limit)| add(Kind::Quota, &name, item, &limit.to_string()));
        if limits.is_empty() {
            add(Kind::Quota, &name, UNOWNED, "");
        }
    }
    for (name, (subject, _)) in &declared.subjects {
        // The claim to the whole subject covers its versions, which files with only its settings leave to others.
        let has_settings = subject.compatibility.is_some() || subject.normalize.is_some();
        if let Some(name) = name
            && (!has_settings || !subject.versions.is_empty())
        {
            add(Kind::Schema, name, WHOLE, "");
        }
        let name = name.as_deref().unwrap_or(REGISTRY);
        if let Some(level) = subject.compatibility {
            add(Kind::Schema, name, COMPATIBILITY, level.name());
        }
        if let Some(normalize) = subject.normalize {
            add(Kind::Schema, name, NORMALIZE, &normalize.to_string());
        }
    }
    claims
}
