//! Compares the files with the cluster. Planning sends no request that changes anything.

mod access;
mod dead_letters;
mod guard_rails;
mod lockout;
mod mirrors;
mod owners;
mod prune;
pub(super) mod schema_graph;
mod schemas;
mod settings;
mod topics;
mod users;

pub use owners::{is_bookkeeping, parse_owner};

use super::change::{Action, Change, Field, Phase, Step};
use super::declared::{Declared, Location};
use super::{Kind, Target, snapshot};
use crate::admin::configs::Entity;
use crate::admin::share::wait_settings::loss_of_waits;
use crate::admin::visibility::hidden_topics;
use crate::connection::Kafka;
use crate::procedures::topics::split_keys::loss_of_more_partitions;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::{Failure, unless_denied};
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::pattern::Regex;
use kq_config::excerpt;
use kq_security::quota_config::QuotaEntity;
use std::collections::BTreeSet;

#[derive(Clone)]
pub struct Options {
    /// The kinds to compare. The files' other resources are ignored.
    pub kinds: Vec<Kind>,
    /// The kinds to prune, and the names that may be pruned.
    pub prune: Option<(Vec<Kind>, Regex)>,
    /// Prunes a topic although a stopped group may need it, or its use cannot be checked.
    pub forces_prune: bool,
    /// The users whose passwords are set although they exist.
    pub reset_passwords: Vec<String>,
    /// The caller's principal, where its login does not show it.
    pub principal: Option<String>,
    /// The name under which the cluster records what the files declare.
    pub owner: Option<String>,
    /// The owners that lose their claims to what the files declare.
    pub take_over: Vec<String>,
    /// It has a file for each user whose declaration supplies no password.
    pub password_dir: Option<std::path::PathBuf>,
}

impl Options {
    fn prunes_kind(&self, kind: Kind) -> bool {
        self.kinds.contains(&kind) && self.prune.as_ref().is_some_and(|(kinds, _)| kinds.contains(&kind))
    }

    fn prunes(&self, kind: Kind, name: &str) -> bool {
        self.prunes_kind(kind) && self.prune.as_ref().is_some_and(|(_, scope)| scope.is_match(name))
    }
}

#[derive(Default)]
pub struct Plan {
    /// In the order of execution.
    pub changes: Vec<Change>,
    /// The reasons why the plan must not run.
    pub refusals: Vec<Failure>,
    pub warnings: Vec<String>,
    /// The number of entries that the files lack, and that stay until they are claimed or pruned.
    pub unowned: usize,
    pub(super) schemas: schema_graph::Graph,
    /// The topics that are still on their way to the declared replication factor.
    pub(super) resizing: Vec<String>,
    /// The declared topics with a replication throttle, which an interrupted run may have left.
    pub(super) throttled: Vec<String>,
    owners: owners::Owners,
}

impl Plan {
    /// What the changes would lose.
    pub fn losses(&self, kafka: &mut Kafka) -> Vec<Loss> {
        let lossy: Vec<&Change> = self.changes.iter().filter(|change| change.deletes_records).collect();
        let names: Vec<&str> = lossy.iter().map(|change| change.name.as_str()).collect();
        let summary = format!("the plan deletes records of {}", kq_config::excerpt(&names.join(", ")));
        let details = lossy.iter().map(|change| format!("{}: {}", change.name, change.notes.join("; "))).collect();

        let growing = self.changes.iter().filter(|change| matches!(change.step, Step::AddPartitions(_)));
        let growing: Vec<String> = growing.map(|change| change.name.clone()).collect();
        let losses = [Loss::of(LossKind::Records, summary, details), loss_of_more_partitions(kafka, &growing, &[])];
        // Topics that keep fewer records are in the first loss already.
        let of_groups = self.changes.iter().filter_map(|change| match &change.step {
            Step::AlterConfig(group @ Entity::Group(_), changes) => loss_of_waits(kafka, group, changes),
            _ => None,
        });
        losses.into_iter().flatten().chain(of_groups).collect()
    }

    /// Records a difference that cannot be applied.
    fn conflict(&mut self, kind: Kind, name: &str, at: &Location, field: Field, why: &str, hint: &str) {
        self.changes.push(Change::new(Phase::Topics, Step::None, Action::Conflict, kind, name, Some(at)).with([field]));
        let failure = Failure::refusal("CONFLICT", format!("{} {}: {why}", kind.noun(), excerpt(name)));
        self.refusals.push(at.locate(failure).hint(hint));
    }

    /// Records why a resource in the scope of pruning stays.
    fn keep(&mut self, what: &str, why: &str) {
        self.warnings.push(format!("{} is not pruned: {why}", excerpt(what)));
    }
}

/// # Errors
/// The cluster cannot be read or is not the one that the files name, or a file has a mistake that only it reveals.
pub fn plan(target: &mut Target, declared: &Declared, options: &Options) -> Result<Plan, Failure> {
    let kafka = &mut target.kafka;
    kafka.reset_deadline();
    kafka.refresh::<&str>(&[])?;
    let actual = kafka.cluster.id.as_deref().unwrap_or_default();
    if let Some((id, at)) = declared.cluster_ids.iter().find(|(id, _)| id != actual) {
        let failure = at.mistake(format!("the file is for the cluster {}, but this is {actual}", excerpt(id)));
        return Err(Failure { code: "WRONG_CLUSTER".into(), ..failure }.hint("choose the cluster with -b or -C"));
    }
    let mut plan = Plan { owners: owners::Owners::read(kafka, declared, options)?, ..Plan::default() };
    let mirrors = snapshot::mirrors(kafka);
    let mirrors = if options.prune.is_some() { mirrors } else { unless_denied(mirrors) }?;
    let options = &mirrors::limit_pruning(&mirrors, options, &mut plan);
    let covers = |kind| options.kinds.contains(&kind) && (declared.has(kind) || options.prunes_kind(kind));
    if covers(Kind::Topic) {
        topics::plan(kafka, declared, options, &mirrors, &mut plan)?;
    }
    if covers(Kind::Group) {
        settings::plan_groups(kafka, declared, options, &mut plan)?;
    }
    dead_letters::check(kafka, &mut plan)?;
    let had_quotas = |name: &String| {
        plan.owners.has_own(Kind::Quota, &snapshot::client_entity(&QuotaEntity::User(name.clone())).to_string())
    };
    if covers(Kind::Quota) || (options.kinds.contains(&Kind::Quota) && declared.users.keys().any(had_quotas)) {
        access::plan_quotas(kafka, declared, options, &mut plan)?;
    }
    // A user that has only quotas needs no right to the ACLs.
    let names_logins = declared.users.iter().any(|(name, (user, _))| {
        user.mechanisms.is_some()
            || user.password.is_some()
            || plan.owners.has_own(Kind::User, name)
            || plan.owners.has_own(Kind::Acl, &format!("User:{name}"))
    });
    let names_access = names_logins || !declared.strimzi_principals.is_empty() || !options.reset_passwords.is_empty();
    if (names_access && (covers(Kind::User) || options.kinds.contains(&Kind::Acl)))
        || options.prunes_kind(Kind::User)
        || covers(Kind::Acl)
    {
        access::plan(kafka, declared, options, &mut plan)?;
    }
    if covers(Kind::Schema) {
        let is_kqd = kafka.is_kqd();
        let mut topics = BTreeSet::new();
        if options.prunes_kind(Kind::Schema) {
            kafka.refresh_all()?;
            topics.extend(kafka.cluster.topics.keys().cloned());
            if !options.forces_prune {
                topics.extend(hidden_topics_of_subjects(target)?);
            }
        }
        schemas::plan(target.registry()?, (is_kqd, topics), declared, options, &mut plan)?;
    }
    let is_set =
        |user: &&String| plan.changes.iter().any(|it| it.name == **user && matches!(it.step, Step::SetCredentials(_)));
    if let Some(user) = options.reset_passwords.iter().find(|user| !is_set(user)) {
        return Err(Failure::usage(format!("--reset-password {user}: the plan covers no such SCRAM user")));
    }
    mirrors::warn(&mirrors, &mut plan)?;
    prune::refuse_unrelated_files(declared, options, &mut plan);
    owners::finish(declared, options, &mut plan);
    plan.changes.shared_sort_by_key(|change| change.phase);
    Ok(plan)
}

/// A topic that the login may not describe may exist, and need its subjects.
fn hidden_topics_of_subjects(target: &mut Target) -> Result<Vec<String>, Failure> {
    let subjects = target.registry()?.latest_versions("", false)?;
    let topics = subjects.iter().filter_map(|it| schemas::topic_of(&it.subject)).map(str::to_owned);
    hidden_topics(&mut target.kafka, &Vec::from_iter(BTreeSet::from_iter(topics)))
}
