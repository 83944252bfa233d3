//! Plans the creation and the changes of topics. A topic is never deleted in order to change it.

use super::owners::{PARTITIONS, REPLICATION_FACTOR};
use super::{Options, Plan, guard_rails, mirrors, prune, settings};
use crate::admin::guard_rails::broker_values;
use crate::admin::mirror::state::Mirror;
use crate::connection::Kafka;
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::{self, Config, Declared, Location};
use crate::resources::snapshot::{self, Settings, Topic};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_config::change::Resource;
use kq_config::guard_rails::{Configs, PROTECTION, is_protected};
use kq_placement::redundancy::cannot_spare_replica;

const MIN_ISR: &str = kq_config::declared!(Topic, "min.insync.replicas");
const RETENTION: &str = kq_config::declared!(Topic, "retention.ms");

/// The brokers that a topic's replicas are planned for.
#[derive(Clone, Copy)]
struct Brokers {
    online: usize,
    /// Unlike Apache Kafka, kqd does not wait for replicas that are being added before it acknowledges a write.
    is_kqd: bool,
}

pub(crate) fn plan(
    kafka: &mut Kafka,
    declared: &Declared,
    options: &Options,
    mirrors: &[Mirror],
    plan: &mut Plan,
) -> Result<(), Failure> {
    let is_selected = |name: &str| match declared.topics.get(name) {
        Some((topic, _)) => !topic.is_paused,
        None => options.prunes(Kind::Topic, name),
    };
    let mut existing = snapshot::topics(kafka, is_selected)?;
    // A listing hides the topics that the caller may not describe. A request by name reveals them.
    let unlisted: Vec<&String> = declared.topics.keys().filter(|name| !existing.contains_key(*name)).collect();
    kafka.refresh(&unlisted)?;
    let mirrored = mirrors::topics(mirrors);
    let is_kqd = kafka.is_kqd();
    let mut default_retention = None;
    let broker = if is_kqd { broker_values(kafka) } else { Default::default() };
    for (name, (wanted, at)) in declared.topics.iter().filter(|(_, (topic, _))| !topic.is_paused) {
        if snapshot::is_internal(kafka, name) {
            plan.warnings.push(format!("{at}: the internal topic {name} is left to the brokers"));
            continue;
        }
        let first_change = plan.changes.len();
        let Some(mut actual) = existing.remove(name) else {
            match kafka.topic(name) {
                Err(failure) if !failure.is(ErrorCode::UnknownTopicOrPartition) => {
                    return Err(at.locate(failure));
                }
                _ => create(is_kqd, name, wanted, at, plan)?,
            }
            plan.warnings.extend(creation_warning(name, wanted, at, &broker));
            guard_rails::check(&broker, None, plan, first_change);
            continue;
        };
        let mut fields =
            wanted.config.as_ref().map(|config| settings::differences(config, &actual.settings)).unwrap_or_default();
        if is_protected(&actual.settings.overrides) {
            // Only an explicit `false` ends the protection.
            fields.retain(|field| field.name != PROTECTION || field.after.is_some());
        }
        let fields = plan.without_foreign(Kind::Topic, name, Some(at), fields);
        let removes_all = options.prunes(Kind::Topic, name) || declared.strimzi_topics.contains(name);
        let unowned_before = plan.unowned;
        let fields = plan.without_unowned(Kind::Topic, name, removes_all, fields);
        settings::check(is_kqd, Resource::Topic, wanted.config.as_ref().unwrap_or(&Config::new()), &fields, plan)?;
        if fields.iter().any(|field| field.name == RETENTION && field.after.is_none()) {
            let default = default_retention.get_or_insert_with(|| snapshot::default_retention_ms(kafka));
            actual.settings.inherited.extend(default.map(|ms| (RETENTION, ms.to_string())));
        }
        let brokers = Brokers { online: kafka.cluster.brokers.len(), is_kqd };
        let Some(mirror) = mirrored.get(name.as_str()) else {
            update(name, wanted, at, &actual, fields, brokers, plan);
            guard_rails::check(&broker, Some(&actual), plan, first_change);
            continue;
        };
        // The settings of a mirrored topic do not count as differences.
        plan.unowned = unowned_before;
        let mut skipped = Plan::default();
        update(name, wanted, at, &actual, fields, brokers, &mut skipped);
        if !skipped.changes.is_empty() {
            plan.warnings.push(format!("{at}: topic {name} differs, but is left to the mirror {mirror}"));
        }
    }
    prune::topics(kafka, declared, mirrors, existing, options, plan)
}

fn create(is_kqd: bool, name: &str, wanted: &declared::Topic, at: &Location, plan: &mut Plan) -> Result<(), Failure> {
    let empty = Config::new();
    let config = wanted.config.as_ref().unwrap_or(&empty);
    let fields = settings::differences(config, &Settings::default());
    settings::check(is_kqd, Resource::Topic, config, &fields, plan)?;
    let step = Step::CreateTopic {
        partitions: wanted.partitions.unwrap_or(-1),
        replication_factor: wanted.replication_factor.unwrap_or(-1),
        config: config.iter().map(|(name, (value, _))| (name.clone(), value.clone())).collect(),
    };
    let layout = [
        Field::new("partitions", None, wanted.partitions),
        Field::new("replication_factor", None, wanted.replication_factor),
    ];
    let change = Change::new(Phase::Topics, step, Action::Create, Kind::Topic, name, Some(at));
    plan.changes.push(change.with(layout.into_iter().filter(|field| field.after.is_some())).with(fields));
    Ok(())
}

fn creation_warning(name: &str, wanted: &declared::Topic, at: &Location, broker: &Configs) -> Option<String> {
    let factor: usize = match wanted.replication_factor {
        Some(factor) => factor as usize,
        None => broker.get(kq_config::declared!(Broker, "default.replication.factor"))?.parse().ok()?,
    };
    let own = wanted.config.as_ref().and_then(|config| config.get(MIN_ISR)).map(|(value, _)| value);
    let min_isr = own.or(broker.get(MIN_ISR))?.trim().parse().ok()?;
    spare_replica_warning(name, at, factor, min_isr)
}

/// The fix belongs in the file, because the next apply would undo a command.
fn spare_replica_warning(name: &str, at: &Location, factor: usize, min_isr: usize) -> Option<String> {
    cannot_spare_replica(factor, min_isr).then(|| {
        format!(
            "{at}: topic {name} cannot spare one replica, which blocks rolling restarts; declare a replication factor \
             above its {MIN_ISR} of {min_isr}, or lower that setting"
        )
    })
}

fn update(
    name: &str,
    wanted: &declared::Topic,
    at: &Location,
    actual: &Topic,
    mut fields: Vec<Field>,
    brokers: Brokers,
    plan: &mut Plan,
) {
    let change =
        |phase, step, field| Change::new(phase, step, Action::Update, Kind::Topic, name, Some(at)).with([field]);
    if let Some(count) = wanted.partitions.filter(|count| *count != actual.partitions)
        && let Some(field) = plan
            .without_foreign(
                Kind::Topic,
                name,
                Some(at),
                vec![Field::new(PARTITIONS, Some(actual.partitions), Some(count))],
            )
            .pop()
    {
        if count < actual.partitions {
            let hint = format!("set partitions to {}, or declare a topic with another name", actual.partitions);
            plan.conflict(Kind::Topic, name, at, field, "partitions cannot be removed", &hint);
        } else {
            let change = change(Phase::Partitions, Step::AddPartitions(count), field);
            plan.changes.push(change.note("keys move to other partitions, so their order across the change is lost"));
        }
    }
    let [old_min_isr, mut min_isr] = [actual.settings.effective(MIN_ISR), actual.settings.after(&fields, MIN_ISR)]
        .map(|text| text.and_then(|text| text.trim().parse::<usize>().ok()).unwrap_or(1));
    let factor = wanted.replication_factor.map(|factor| factor as usize);
    let fewest = actual.factors.first().copied().unwrap_or(0);
    if min_isr != old_min_isr || factor.is_some_and(|factor| factor != fewest) {
        plan.warnings.extend(spare_replica_warning(name, at, factor.unwrap_or(fewest), min_isr));
    }
    if let Some(index) = fields.iter().position(|field| field.name == MIN_ISR && min_isr > old_min_isr) {
        if factor.is_some_and(|factor| fewest < factor || actual.is_resizing) {
            plan.changes.push(settings::change(Phase::MinIsr, Kind::Topic, name, Some(at), vec![fields.remove(index)]));
            min_isr = old_min_isr;
        } else if let Some(isr) = actual.smallest_isr.filter(|isr| *isr < min_isr) {
            let why =
                format!("a partition has {isr} of {min_isr} replicas in sync, so writes with acks=all would fail");
            plan.conflict(Kind::Topic, name, at, fields.remove(index), &why, "wait until `kq cluster health` passes");
        }
    }
    if let Some(factor) = factor {
        let before: Vec<String> = actual.factors.iter().map(usize::to_string).collect();
        let field = Field::new(REPLICATION_FACTOR, Some(before.join(" and ")), Some(factor.to_string()));
        if actual.factors.iter().all(|count| *count == factor) {
            if actual.is_resizing {
                plan.resizing.push(name.to_owned());
                plan.warnings.push(format!(
                    "topic {name} is still being reassigned to {factor} replicas; to raise its throttle, run \
                     `kq topic move {name} --cancel -y` and apply again"
                ));
            }
        } else if let Some(owner) =
            plan.owners.other_owner_of(Kind::Topic, name, REPLICATION_FACTOR, field.before.as_deref())
        {
            plan.owner_conflict(Kind::Topic, name, at, field, &owner);
        } else if actual.smallest_isr == Some(0) {
            plan.conflict(Kind::Topic, name, at, field, "a partition is offline", "see `kq cluster health`");
        } else if !brokers.is_kqd && fewest < min_isr.min(factor) {
            let why = format!("{MIN_ISR} is {min_isr}, so writes with acks=all would fail until the copy ends");
            let hint = format!("apply it once with {MIN_ISR} = {fewest} in its config");
            plan.conflict(Kind::Topic, name, at, field, &why, &hint);
        } else if fewest < factor && brokers.online < factor {
            let why = format!("{factor} replicas need as many brokers, and the cluster has {} online", brokers.online);
            plan.conflict(Kind::Topic, name, at, field, &why, "see `kq broker list`");
        } else {
            let note = if fewest < factor { "the records are copied to more brokers" } else { "fewer copies stay" };
            plan.changes.push(change(Phase::Replicas, Step::SetReplicationFactor(factor), field).note(note));
        }
        plan.throttled.extend(actual.settings.is_throttled.then(|| name.to_owned()));
    }
    if !fields.is_empty() {
        let notes = settings::losses(&actual.settings, &fields);
        let deletes_records = !notes.is_empty();
        let phase = if deletes_records { Phase::LossySettings } else { Phase::TopicSettings };
        plan.changes.push(Change {
            notes,
            deletes_records,
            ..settings::change(phase, Kind::Topic, name, Some(at), fields)
        });
    }
}
