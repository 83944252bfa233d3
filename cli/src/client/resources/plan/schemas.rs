//! Plans the changes to a schema registry. Only the registry decides whether it has a schema.

use super::owners::{COMPATIBILITY, NORMALIZE, WHOLE};
use super::schema_graph::Graph;
use super::{Options, Plan};
use crate::records::registry::{READWRITE, Registry, SubjectVersion, optional};
use crate::resources::Kind;
use crate::resources::change::{Action, Change, Field, Phase, Step};
use crate::resources::declared::Declared;
use crate::resources::export::schema_text;
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_meta::owners::REGISTRY;
use kq_registry::api::Level;
use kq_registry::{Origin, Parsed, Schema};
use std::collections::{BTreeMap, BTreeSet};

type Latest = BTreeMap<String, SubjectVersion>;

/// `topics` are the cluster's, if schemas are pruned.
pub(crate) fn plan(
    registry: &Registry,
    (is_kqd, mut topics): (bool, BTreeSet<String>),
    declared: &Declared,
    options: &Options,
    plan: &mut Plan,
) -> Result<(), Failure> {
    let latest: Latest =
        registry.latest_versions("", false)?.into_iter().map(|it| (it.subject.clone(), it)).collect_map();
    plan_settings(registry, declared, plan)?;
    let mut graph = Graph::new(registry, declared)?;
    let order = graph.order()?;
    // Other registries accept some schemas that kq's refuses.
    let origin = if is_kqd { Origin::New } else { Origin::Stored };
    let parse = |graph: &Graph, index: usize| {
        let version = &graph.versions[index];
        graph.parse(registry, &version.schema, origin).map_err(|error| version.at.mistake(error.message))
    };
    for &index in &order {
        let version = &graph.versions[index];
        if let Some((latest, schema)) = latest.get(&version.subject).zip(graph.resolved(index)) {
            let is_exported = schema == Schema { text: schema_text(&latest.schema), ..latest.schema.clone() };
            let found =
                if is_exported { Ok(Some(latest.version)) } else { registry.lookup(&version.subject, &schema, false) };
            let found =
                found.map_err(|failure| parse(&graph, index).err().unwrap_or_else(|| version.at.locate(failure)));
            graph.versions[index].number = found?;
        }
    }
    let mut pending = BTreeSet::new();
    for (name, range) in &graph.subjects {
        // A missing version before an existing one stays missing: registered now, it would become the latest.
        let first =
            range.clone().rfind(|index| graph.versions[*index].number.is_some()).map_or(range.start, |it| it + 1);
        let last = &graph.versions[range.end - 1];
        let current = latest.get(name).map(|it| it.version);
        if first < range.end {
            if let Some(number) = current
                && let Some(owner) = plan.owners.other_owner_of(Kind::Schema, name, WHOLE, None)
            {
                let field =
                    Field::new("latest version", Some(number.to_string()), Some("that of the files".to_owned()));
                plan.owner_conflict(Kind::Schema, name, &last.at, field, &owner);
            }
            let new =
                (first..range.end).map(|index| Ok((index, parse(&graph, index)?))).collect::<Result<_, Failure>>()?;
            plan.refusals.extend(check_new_versions(registry, declared, &graph, name, new)?);
            pending.extend(first..range.end);
        } else if last.number != current {
            let why = "the registry has a later version, and registering an old one does not make it the latest";
            let hint = "put the later version in the file, or remove it with `kq schema delete`";
            plan.conflict(Kind::Schema, name, &last.at, Field::new("latest version", current, last.number), why, hint);
        }
    }
    for index in order.into_iter().filter(|index| pending.contains(index)) {
        let version = &graph.versions[index];
        if let Some(target) = version.targets().find(|it| graph.versions[*it].number.is_none() && !pending.contains(it))
        {
            let message = format!(
                "the registry lacks the referenced version at {}, but has a later one",
                graph.versions[target].at
            );
            return Err(version.at.mistake(message).hint("reference the later one"));
        }
        let is_first = !latest.contains_key(&version.subject) && index == graph.subjects[&version.subject].start;
        let action = if is_first { Action::Create } else { Action::Update };
        let change = Change::new(
            Phase::Schemas,
            Step::Register(index),
            action,
            Kind::Schema,
            &version.subject,
            Some(&version.at),
        );
        plan.changes.push(change.with([Field::new(
            "new version",
            None,
            Some(format!("{} from {}", version.schema.schema_type.name(), version.at)),
        )]));
    }
    topics.extend(declared.topics.keys().cloned());
    for change in plan.changes.iter().filter(|change| change.phase == Phase::TopicRemovals) {
        topics.remove(&change.name);
    }
    prune(registry, declared, options, &graph, (&latest, &topics), plan)?;
    plan.schemas = graph;
    Ok(())
}

fn plan_settings(registry: &Registry, declared: &Declared, plan: &mut Plan) -> Result<(), Failure> {
    for (name, (wanted, at)) in &declared.subjects {
        if wanted.compatibility.is_none() && wanted.normalize.is_none() {
            continue;
        }
        let actual = Some(registry.config(name.as_deref())?).filter(|config| !config.is_inherited);
        let fields = [
            Field::new(
                COMPATIBILITY,
                actual.as_ref().map(|it| &*it.compatibility),
                wanted.compatibility.map(Level::name),
            ),
            Field::new(NORMALIZE, actual.as_ref().map(|it| it.normalize), wanted.normalize),
        ];
        let fields: Vec<Field> = fields.into_iter().filter(|it| it.after.is_some() && it.after != it.before).collect();
        let fields = plan.without_foreign(Kind::Schema, name.as_deref().unwrap_or(REGISTRY), Some(at), fields);
        if !fields.is_empty() {
            let step = Step::SetSchemaSettings {
                subject: name.clone(),
                level: wanted.compatibility,
                normalize: wanted.normalize,
            };
            let name = name.as_deref().unwrap_or(REGISTRY);
            plan.changes.push(
                Change::new(Phase::SchemaSettings, step, Action::Update, Kind::Schema, name, Some(at)).with(fields),
            );
        }
    }
    Ok(())
}

/// Returns the reason why the registry will refuse one of a subject's new versions. The registry can check only the
/// next version at the current level, so kq's own rules check the rest.
fn check_new_versions(
    registry: &Registry,
    declared: &Declared,
    graph: &Graph,
    name: &str,
    new: Vec<(usize, Parsed)>,
) -> Result<Option<Failure>, Failure> {
    let config = registry.config(Some(name))?;
    let first = new[0].0;
    let refusal = |index: usize, code, why: String| {
        graph.versions[index].at.locate(Failure::refusal(code, format!("schema {}: {why}", excerpt(name))))
    };
    if let Some(mode) = config.mode.filter(|mode| mode != READWRITE) {
        return Ok(Some(refusal(first, "NOT_PERMITTED", format!("the mode is {mode}")).hint("see `kq schema config`")));
    }
    let declared_level = |name: Option<String>| declared.subjects.get(&name).and_then(|(it, _)| it.compatibility);
    let current = Level::from_name(&config.compatibility).unwrap_or_default();
    let level = declared_level(Some(name.to_owned()))
        .or(declared_level(None).filter(|_| config.is_inherited))
        .unwrap_or(current);
    let mut earlier = Vec::new();
    let numbers = optional(registry.versions(name, false))?.unwrap_or_default();
    let compared = if level.is_transitive() { usize::MAX } else { 1 };
    for number in numbers.into_iter().rev().take(compared).rev() {
        earlier.extend(registry.parse(&registry.version(name, Some(number), false)?.schema));
    }
    for (index, parsed) in new {
        let mut reasons = Vec::new();
        match graph.resolved(index).filter(|_| index == first && level == current) {
            Some(schema) => reasons = registry.check(name, &schema, false, None)?,
            None => {
                for old in earlier.iter().rev().take(compared) {
                    let directions = [(level.is_backward(), &parsed, old), (level.is_forward(), old, &parsed)];
                    let found = directions
                        .into_iter()
                        .filter(|it| it.0)
                        .flat_map(|(_, reader, writer)| reader.check_reads(writer));
                    reasons.extend(found.map(|reason| reason.to_string()));
                }
            }
        }
        if !reasons.is_empty() {
            let failure =
                refusal(index, "INCOMPATIBLE_SCHEMA", format!("the new version is not {} compatible", level.name()));
            let causes = reasons.iter().take(5).map(|reason| excerpt(reason)).collect();
            return Ok(Some(
                Failure { causes, ..failure }.hint("change the schema, or apply it once with compatibility = \"none\""),
            ));
        }
        earlier.push(parsed);
    }
    Ok(None)
}

/// The topic of a subject, by the usual naming strategy.
pub(crate) fn topic_of(subject: &str) -> Option<&str> {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"))
}

/// Deletes subjects softly, each after those that reference it, and keeps those that a subject or a topic
/// still needs.
fn prune(
    registry: &Registry,
    declared: &Declared,
    options: &Options,
    graph: &Graph,
    (latest, kept_topics): (&Latest, &BTreeSet<String>),
    plan: &mut Plan,
) -> Result<(), Failure> {
    let is_pruned =
        |name: &&String| options.prunes(Kind::Schema, name) && !declared.subjects.contains_key(&Some((*name).clone()));
    let mut referrers: BTreeMap<&String, BTreeSet<String>> = BTreeMap::new();
    for name in latest.keys().filter(is_pruned) {
        if let Some(topic) = topic_of(name).filter(|topic| kept_topics.contains(*topic)) {
            plan.keep(&format!("schema {name}"), &format!("the topic {topic} stays, and its producers need it"));
        } else if !plan.keeps_foreign(Kind::Schema, name) {
            referrers.insert(name, registry.referrers(name)?);
        }
    }
    for version in &graph.versions {
        for reference in &version.schema.references {
            referrers.entry(&reference.subject).and_modify(|names| names.extend([version.subject.clone()]));
        }
    }
    loop {
        let free: BTreeSet<&String> =
            referrers.extract_if(.., |_, names| names.is_empty()).map(|(name, _)| name).collect_set();
        if free.is_empty() {
            break;
        }
        referrers.values_mut().for_each(|names| names.retain(|name| !free.contains(name)));
        for name in free {
            let change =
                Change::new(Phase::SchemaRemovals, Step::DeleteSubject, Action::Delete, Kind::Schema, name, None);
            plan.changes.push(change.note("a soft deletion: consumers still find its schemas by their IDs"));
        }
    }
    for (name, names) in referrers {
        plan.keep(
            &format!("schema {name}"),
            &format!("it is referenced by {}", excerpt(&Vec::from_iter(names).join(", "))),
        );
    }
    Ok(())
}
