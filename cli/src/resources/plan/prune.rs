//! The guards of `--prune`, and the pruning of topics. Absence from a file is weak evidence that a topic is unused.

use super::owners::WHOLE;
use super::{Options, Plan};
use crate::client::Kafka;
use crate::client::groups::positions::{GroupOffsets, fetch_group_offsets};
use crate::client::mirror::state::Mirror;
use crate::client::offsets::TopicPartition;
use crate::client::share::DEAD_LETTER_TOPIC;
use crate::client::topic_admin::delete::{delete_failure, is_deletion_disabled};
use crate::client::topic_admin::describe::sizes;
use crate::failure::Failure;
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Phase, Step};
use crate::resources::declared::Declared;
use crate::resources::snapshot::{self, Topic};
use crate::units::format_size;
use kq::config::excerpt;
use kq::config::guard_rails::{PROTECTION, is_protected};
use kq::error::ErrorCode;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the topics to prune are watched for producers.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Files without any resource of a kind were probably not meant for pruning it.
pub fn refuse_unrelated_files(declared: &Declared, options: &Options, plan: &mut Plan) {
    for kind in Kind::ALL.into_iter().filter(|kind| options.prunes_kind(*kind) && !declared.has(*kind)) {
        let is_costly = !matches!(kind, Kind::Group | Kind::Quota) || !Kind::ALL.iter().any(|kind| declared.has(*kind));
        if is_costly && plan.changes.iter().any(|change| change.kind == kind) {
            let noun = kind.noun();
            let failure = Failure::refusal("NOTHING_DECLARED", format!("--prune {noun}s: the files declare no {noun}"));
            plan.refusals.push(failure.hint(format!("check -f, or delete the last ones with `kq {noun}`")));
        }
    }
}

/// Plans the deletion of those `undeclared` topics that nothing is known to use.
pub fn topics(
    kafka: &mut Kafka,
    declared: &Declared,
    mirrors: &[Mirror],
    mut undeclared: BTreeMap<String, Topic>,
    plan: &mut Plan,
) -> Result<(), Failure> {
    undeclared.retain(|name, _| !plan.keeps_foreign(Kind::Topic, name));
    if undeclared.is_empty() {
        return Ok(());
    }
    let (uses, connect_group) = uses(kafka, declared, mirrors, plan).map_err(|failure| Failure {
        message: format!("cannot check that the topics to prune are unused: {failure}"),
        ..failure
    })?;
    let clients = kafka.clients_of(&Vec::from_iter(undeclared.keys().cloned())).unwrap_or_default();
    let mentions = clients.mentions();
    undeclared.retain(|name, topic| {
        let used = mentions.get(name.as_str()).map(|clients| format!("it is still used by {clients}"));
        let protected = is_protected(&topic.settings.overrides).then(|| format!("it has {PROTECTION}=true"));
        // Connect's workers join no group to read their topics, and those may have any name.
        let may_be_connects = is_compacted(topic) && !plan.owners.is_own(Kind::Topic, name, WHOLE);
        let connect = connect_group.as_ref().filter(|_| may_be_connects);
        let connect = connect
            .map(|group| format!("it is compacted, so the running Connect cluster {group} may keep its state there"));
        let why = uses.get(name).map(String::as_str).or_else(|| owner_by_name(name, topic)).or(connect.as_deref());
        let reasons: Vec<&str> = [protected.as_deref(), why, used.as_deref()].into_iter().flatten().collect();
        if !reasons.is_empty() {
            plan.keep(&format!("topic {name}"), &reasons.join(", and "));
        }
        reasons.is_empty()
    });
    plan.warnings
        .extend(clients.failures.iter().map(|failure| format!("not all clients are known: {}", failure.message)));
    let earlier = snapshot::written(kafka, undeclared.keys())?;
    std::thread::sleep(if undeclared.is_empty() { Duration::ZERO } else { QUIET_TIME });
    let written = snapshot::written(kafka, undeclared.keys())?;
    for (name, _) in undeclared.extract_if(.., |name, _| earlier.get(name) != written.get(name)) {
        plan.keep(&format!("topic {name}"), "a producer writes to it");
    }
    let Some(first) = undeclared.keys().next() else { return Ok(()) };
    kafka.reset_deadline();
    if is_deletion_disabled(kafka) {
        plan.refusals.push(delete_failure(ErrorCode::TopicDeletionDisabled, first));
    }
    let partitions =
        |name: &str, topic: &Topic| Vec::from_iter((0..topic.partitions).map(|index| (name.to_owned(), index)));
    let keys: Vec<TopicPartition> = undeclared.iter().flat_map(|(name, topic)| partitions(name, topic)).collect();
    let mut largest: BTreeMap<TopicPartition, u64> = BTreeMap::new();
    for size in sizes(kafka, &keys)? {
        let bytes = largest.entry(size.key).or_default();
        *bytes = size.bytes.try_into().unwrap_or(0).max(*bytes);
    }
    let has_backup = kafka.backup_status()?.is_some();
    let backs_up_all = has_backup && !is_false(snapshot::broker_setting(kafka, "log.remote.backup.enable")?.as_deref());
    for (name, topic) in undeclared {
        let is_tiered = !is_false(topic.settings.effective("remote.storage.enable").or(Some("false")));
        let own = topic.settings.effective("remote.backup.enable");
        let is_backed_up = has_backup && (is_tiered || own.map_or(backs_up_all, |own| !is_false(Some(own))));
        let bytes: Option<u64> = partitions(&name, &topic).iter().map(|key| largest.get(key)).sum();
        let note = format!(
            "{} on the brokers{}; {}",
            bytes.map_or_else(|| "an unknown size".to_owned(), format_size),
            if is_tiered { ", besides its tiered records" } else { "" },
            if is_backed_up { "`kq restore` can bring it back during the grace period" } else { "it has no backup" }
        );
        let step = Step::DeleteTopic { id: topic.id, is_backed_up, written: written.get(&name).copied().unwrap_or(0) };
        let change = Change::new(Phase::TopicRemovals, step, Action::Delete, Kind::Topic, name, None).note(note);
        plan.changes.push(Change { deletes_records: true, ..change });
    }
    Ok(())
}

fn is_false(value: Option<&str>) -> bool {
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
}

fn is_compacted(topic: &Topic) -> bool {
    topic.settings.effective("cleanup.policy").is_none_or(|policy| policy.contains("compact"))
}

/// Other programs create these topics, and only the names show it.
fn owner_by_name(name: &str, topic: &Topic) -> Option<&'static str> {
    let has_ending = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
    let state = ["config", "configs", "offset", "offsets", "status", "statuses", ".internal", "heartbeats"];
    if name.starts_with('_') {
        Some("a leading underscore marks the topic of a system")
    } else if has_ending(&["-changelog", "-repartition"])
        || (has_ending(&["-topic"]) && name.to_lowercase().contains("-subscription-"))
    {
        Some("it is named like an internal topic of Kafka Streams")
    } else if is_compacted(topic)
        && (has_ending(&state)
            || (name.contains("connect") && name.split(['-', '.', '_']).any(|word| state.contains(&word))))
    {
        Some("it looks like the state of Kafka Connect or MirrorMaker")
    } else {
        None
    }
}

/// The topics that are in use, each with one of its uses.
type Uses = BTreeMap<String, String>;

/// Also returns the group of a running Connect cluster.
fn uses(
    kafka: &mut Kafka,
    declared: &Declared,
    mirrors: &[Mirror],
    plan: &Plan,
) -> Result<(Uses, Option<String>), Failure> {
    let (mut uses, mut connect_group) = (BTreeMap::new(), None);
    kafka.reset_deadline();
    // Otherwise brokers leave groups out of their listings, without an error.
    if kafka.is_allowed_on_cluster(kq::security::acl::Operation::Describe)? == Some(false) {
        return Err(Failure::from_error_code(ErrorCode::ClusterAuthorizationFailed, "cannot list all groups", None));
    }
    if kafka.topic(kq::group::OFFSETS_TOPIC).is_ok_and(|topic| topic.partitions.iter().any(|it| it.leader.is_none())) {
        return Err(
            Failure::new("COORDINATOR_NOT_AVAILABLE", "a group coordinator is offline").hint("see `kq cluster health`")
        );
    }
    let (idle, active): (Vec<_>, Vec<_>) =
        kafka.list_groups(&[], &[])?.into_iter().partition(|listed| listed.state == "Empty");
    let is_kept =
        |group: &String| declared.groups.contains_key(group) || plan.owners.other_owner(Kind::Group, group).is_some();
    let idle = idle.into_iter().filter(|listed| is_kept(&listed.group) || listed.kind.eq_ignore_ascii_case("share"));
    let mut failures = Vec::new();
    for GroupOffsets { described, partitions } in
        fetch_group_offsets(kafka, &Vec::from_iter(idle.map(|it| it.group)), &mut failures)?
    {
        let needed = partitions.into_iter().filter(|row| row.lag().is_none_or(|lag| lag > 0));
        let why = format!("the group {} has not processed all of its records", excerpt(&described.group));
        uses.extend(needed.filter_map(|row| Some((row.partition?.0, why.clone()))));
    }
    failures.into_iter().find(|failure| failure.code != ErrorCode::GroupIdNotFound.name()).map_or(Ok(()), Err)?;
    let active = active.into_iter();
    for (name, group) in kafka.describe_any_groups(&active.map(|listed| listed.group).collect::<Vec<_>>())? {
        let group = match group {
            Err(failure) if failure.code == ErrorCode::GroupIdNotFound.name() => continue,
            group => group?,
        };
        if group.protocol_type == "connect" {
            connect_group = Some(excerpt(&name));
        }
        let mut topics: Vec<String> = group.topology.into_iter().flat_map(|topology| topology.input_topics).collect();
        for member in group.members {
            topics.extend(member.subscribed.into_iter().chain(member.assigned.into_keys()));
        }
        // A classic group hides its subscriptions during a rebalance.
        if topics.is_empty() && group.protocol_type == "consumer" && group.state.ends_with("Rebalance") {
            let message = format!("group {} is rebalancing", excerpt(&name));
            return Err(Failure::new("REBALANCE_IN_PROGRESS", message).hint("run the command again"));
        }
        uses.extend(topics.into_iter().map(|topic| (topic, format!("the group {} reads it", excerpt(&name)))));
    }
    let groups = snapshot::groups(kafka, |_| true)?.unwrap_or_default();
    let current = groups.iter().filter_map(|(group, it)| Some((group, it.overrides.get(DEAD_LETTER_TOPIC)?)));
    let future =
        declared.groups.iter().filter_map(|(group, it)| Some((group, &it.0.as_ref()?.get(DEAD_LETTER_TOPIC)?.0)));
    for (group, topic) in current.chain(future) {
        uses.insert(topic.trim().to_owned(), format!("it is the dead-letter topic of the group {}", excerpt(group)));
    }
    for mirror in mirrors {
        uses.extend(
            mirror.topics.iter().map(|topic| (topic.name.clone(), format!("it belongs to the mirror {}", mirror.name))),
        );
    }
    let registry_topic = snapshot::broker_setting(kafka, "schema.registry.topic")?;
    uses.extend(registry_topic.map(|topic| (topic, "it holds the schema registry".to_owned())));
    Ok((uses, connect_group))
}
