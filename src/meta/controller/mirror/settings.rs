//! Which settings of a mirrored topic follow its source, and which are this cluster's own.
//!
//! A copy has its source's defaults as overrides, so a reversal brings them back to the primary. The topic's row
//! records them as temporary, and they are removed when the primary accepts writes again.

use super::sync::SourceTopic;
use crate::controller::ControllerContext;
use crate::image::{Image, Overrides, ResourceType};
use crate::mirror::{Mirror, MirroredTopic, State};
use crate::{ConfigChange, MetadataRecord};
use kq_base::collections::CollectMap;
use kq_config::guard_rails::{PROTECTION, check_retention, is_protected, keeps_fewer};
use kq_config::setting::list_contains;
use kq_config::topic::is_same_value;
use kq_config::{declared, describe_topic};
use std::collections::BTreeSet;

/// These are copied even if they come from the source's broker defaults, which would otherwise be replaced by kq's.
pub const EFFECTIVE: [&str; 5] = [
    declared!(Topic, "cleanup.policy"),
    declared!(Topic, "delete.retention.ms"),
    declared!(Topic, "min.compaction.lag.ms"),
    declared!(Topic, "retention.bytes"),
    declared!(Topic, "retention.ms"),
];
/// Applications notice these, so the source's broker defaults become overrides where this cluster's differ.
const CLIENT_VISIBLE: [&str; 10] = [
    declared!(Topic, "compression.gzip.level"),
    declared!(Topic, "compression.lz4.level"),
    declared!(Topic, "compression.type"),
    declared!(Topic, "compression.zstd.level"),
    declared!(Topic, "max.compaction.lag.ms"),
    declared!(Topic, "max.message.bytes"),
    declared!(Topic, "message.timestamp.after.max.ms"),
    declared!(Topic, "message.timestamp.before.max.ms"),
    declared!(Topic, "message.timestamp.type"),
    declared!(Topic, "min.cleanable.dirty.ratio"),
];
/// Settings that begin so concern the source's brokers, or would weaken this cluster's durability.
const LOCAL_PREFIXES: [&str; 7] = [
    "flush.",
    "follower.replication.",
    "leader.replication.",
    "local.retention.",
    "min.insync.",
    "remote.",
    "unclean.",
];
const MIN_ISR: &str = declared!(Topic, "min.insync.replicas");
/// These decide where a log starts.
pub(in crate::controller) const RETENTION: [&str; 3] =
    [declared!(Topic, "cleanup.policy"), declared!(Topic, "retention.bytes"), declared!(Topic, "retention.ms")];

/// The `min.insync.replicas` that a copy has at least. It leaves a spare replica, so that a broker's restart stops no copy.
pub fn copied_min_isr(of_source: usize, replicas: usize) -> usize {
    of_source.min(replicas.saturating_sub(1))
}

/// Whether a copy never has this topic setting replaced by its source's. The minimum ISR is only ever raised.
pub fn is_local_setting(name: &str) -> bool {
    LOCAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

impl MirroredTopic {
    /// Whether the source's deletions must not follow. An adopted topic may turn out to have its own retention.
    pub fn keeps_own_retention(&self) -> bool {
        self.is_adopted || self.own_settings.iter().any(|name| RETENTION.contains(&name.as_str()) || name == PROTECTION)
    }

    pub fn has_own_size_limit(&self) -> bool {
        self.own_settings.iter().any(|name| name == declared!(Topic, "retention.bytes"))
    }

    /// The source's skipped overrides and the own settings, sorted.
    pub fn unfollowed_settings(&self) -> BTreeSet<&str> {
        self.skipped_settings.iter().chain(&self.own_settings).map(String::as_str).collect()
    }
}

impl Image {
    /// Whether setting an override makes it a mirrored topic's own, or deleting it makes it follow the source.
    pub fn changes_setting_owner(&self, topic: &str, setting: &str, is_set: bool) -> bool {
        let row = self.tables().mirrored_topics.get(topic).filter(|row| self.topic_by_id(row.id).is_some());
        row.is_some_and(|row| {
            let is_own = row.own_settings.iter().any(|name| name == setting);
            let is_chosen = is_own && !row.held_settings.contains(setting);
            let follows = setting == MIN_ISR || !is_local_setting(setting);
            if is_set { !is_chosen && row.state != State::Stopped && follows } else { is_own }
        })
    }
}

/// The records that update which settings of a mirrored topic are its own, after a client's change.
pub(in crate::controller) fn own_setting_records(image: &Image, change: &ConfigChange) -> Vec<MetadataRecord> {
    let Some(mut row) = image.mirrored_row(&change.name) else { return Vec::new() };
    for (name, value) in &change.values {
        if image.changes_setting_owner(&change.name, name, value.is_some()) {
            row.copied_settings.retain(|copied| copied != name);
            row.held_settings.remove(name);
            row.own_settings.retain(|own| own != name);
            row.own_settings.extend(value.is_some().then(|| name.clone()));
        }
    }
    row.own_settings.sort();
    row.records(image, &change.name)
}

/// The overrides that make a topic here behave as its source does.
pub(super) fn followed_settings(cx: &ControllerContext, mirror: &str, source: &SourceTopic) -> Overrides {
    let defaults = effective_settings(cx, &Overrides::new());
    let mut followed = source.settings.clone();
    for name in CLIENT_VISIBLE {
        let Some((here, there)) = defaults.get(name).zip(source.effective_settings.get(name)) else { continue };
        if !is_same_value(name, here, there) {
            followed.insert(name.to_owned(), there.clone());
        }
    }
    if is_reverse_mirror(cx.image(), mirror) {
        // The standby's default limits must not delete what the primary's would keep.
        for name in source.default_settings.iter().filter(|name| *name != declared!(Topic, "cleanup.policy")) {
            if shortens(name, &defaults, &followed) {
                followed.insert(name.clone(), defaults[name].clone());
            }
        }
    }
    followed
}

/// The override that raises the minimum ISR of a copy with these overrides and replicas towards its source's. Once the two
/// are equal, the row no longer lists the setting as skipped.
pub(super) fn raised_min_isr(
    cx: &ControllerContext,
    row: &mut MirroredTopic,
    source: &SourceTopic,
    (stored, replicas): (&Overrides, usize),
) -> Option<(String, Option<String>)> {
    let of_source = source.min_isr?;
    let here = cx.image().lowest_min_isr(cx.settings(), stored);
    // A standby's default must not stay with the primary.
    let is_default = source.skipped_settings.iter().all(|name| name != MIN_ISR);
    let keeps_own = row.own_settings.iter().any(|name| name == MIN_ISR)
        || (is_default && is_reverse_mirror(cx.image(), &row.mirror));
    let wanted = if keeps_own { here } else { copied_min_isr(of_source, replicas).max(here) };
    if wanted >= of_source {
        row.skipped_settings.retain(|name| name != MIN_ISR);
    }
    (wanted > here).then(|| (MIN_ISR.to_owned(), Some(wanted.to_string())))
}

/// The overrides among `followed` that a primary has only in place of its standby's defaults.
pub(super) fn standby_defaults(image: &Image, mirror: &str, source: &SourceTopic, followed: &Overrides) -> Overrides {
    if !is_reverse_mirror(image, mirror) {
        return Overrides::new();
    }
    let mut defaults = followed.clone();
    defaults.retain(|name, _| source.default_settings.contains(name) || !source.settings.contains_key(name));
    defaults
}

/// Updates the row's lists of settings, and returns the overrides to set or delete.
pub(super) fn follow_settings(
    cx: &ControllerContext,
    row: &mut MirroredTopic,
    source: &SourceTopic,
) -> Vec<(String, Option<String>)> {
    let stored = cx.image().overrides(ResourceType::Topic, &source.name);
    let mut followed = followed_settings(cx, &row.mirror, source);
    row.skipped_settings.clone_from(&source.skipped_settings);
    if is_protected(stored) && row.own_settings.iter().any(|name| name == PROTECTION) {
        // A copy with its own protection follows only the changes that keep more records.
        let here = effective_settings(cx, stored);
        for name in EFFECTIVE {
            if shortens(name, &here, &followed) {
                followed.remove(name);
                followed.extend(stored.get(name).map(|value| (name.to_owned(), value.clone())));
                row.skipped_settings.push(name.to_owned());
            }
        }
    }

    if std::mem::take(&mut row.is_adopted) {
        adopt_settings(cx, row, stored, &followed);
    }
    for name in std::mem::take(&mut row.held_settings) {
        if shortens(&name, &effective_settings(cx, stored), &followed) {
            row.held_settings.insert(name);
        } else {
            row.own_settings.retain(|own| *own != name);
        }
    }
    row.temporary_settings.extend(standby_defaults(cx.image(), &row.mirror, source, &followed));

    followed.retain(|name, _| !row.own_settings.contains(name));
    let dropped =
        row.copied_settings.iter().filter(|name| !followed.contains_key(*name) && !row.own_settings.contains(name));
    let changed = followed.iter().filter(|(name, value)| !has_value(stored, name, value));
    let mut values: Vec<_> = changed
        .map(|(name, value)| (name.clone(), Some(value.clone())))
        .chain(dropped.map(|name| (name.clone(), None)))
        .collect();
    row.copied_settings = followed.into_keys().collect();
    let replicas = cx.image().replication().lowest_factor(row.id).unwrap_or(1);
    values.extend(raised_min_isr(cx, row, source, (stored, replicas)));
    values
}

/// Records which settings a reversal holds because they keep more records, and which defaults it overrides.
fn adopt_settings(cx: &ControllerContext, row: &mut MirroredTopic, stored: &Overrides, followed: &Overrides) {
    let here = effective_settings(cx, stored);
    let is_primary =
        cx.image().tables().mirrors.get(row.mirror.as_str()).is_some_and(|own| own.is_reverse || own.is_primary);
    for name in EFFECTIVE.into_iter().chain(CLIENT_VISIBLE) {
        let Some((old, new)) = here.get(name).zip(followed.get(name)) else { continue };
        if row.own_settings.iter().any(|own| own == name) {
            continue;
        }
        // If a user has turned compaction on, the primary's old policy would delete the last values of keys.
        let takes_policy = is_primary && name == declared!(Topic, "cleanup.policy") && list_contains(old, "delete");
        if keeps_fewer(name, old, new) && !takes_policy {
            row.own_settings.push(name.to_owned());
            row.held_settings.insert(name.to_owned());
        }
        if is_primary && !stored.contains_key(name) {
            row.temporary_settings.insert(name.to_owned(), old.clone());
        }
    }
    row.own_settings.sort();
    row.copied_settings = stored.keys().filter(|name| !is_local_setting(name)).cloned().collect();
}

/// The records that remove the temporary overrides of a topic that accepts writes again. An override stays if a
/// user has changed it, or if a broker's default would keep fewer records.
pub(super) fn end_reversal(
    cx: &ControllerContext,
    mirror: &Mirror,
    topic: &str,
    row: &mut MirroredTopic,
) -> Vec<MetadataRecord> {
    let mut kept = cx.image().overrides(ResourceType::Topic, topic).clone();
    let mut records = Vec::new();
    for (name, value) in std::mem::take(&mut row.temporary_settings) {
        let is_unchanged = has_value(&kept, &name, &value) && !row.own_settings.contains(&name);
        let mut without = kept.clone();
        without.remove(&name);
        if is_unchanged && keeps_as_many(cx, topic, &without) {
            kept = without;
            records.push(MetadataRecord::config(ResourceType::Topic, topic, name, None));
        }
    }
    if mirror.is_reverse {
        // The standby follows all of the primary's settings, and the next reversal names the standby's own again.
        row.own_settings.clear();
        row.held_settings.clear();
    }
    records
}

/// Whether every broker keeps as many records of a topic once its overrides are `after`.
fn keeps_as_many(cx: &ControllerContext, topic: &str, after: &Overrides) -> bool {
    if cx.image().brokers().next().is_some() {
        return cx.image().check_topic_retention(topic, after).is_ok();
    }
    let before = cx.image().overrides(ResourceType::Topic, topic);
    check_retention(topic, &effective_settings(cx, before), &effective_settings(cx, after)).is_ok()
}

fn is_reverse_mirror(image: &Image, mirror: &str) -> bool {
    image.tables().mirrors.get(mirror).is_some_and(|mirror| mirror.is_reverse)
}

/// The values of a topic with these overrides. The brokers' retention counts, whatever the controller's file says.
fn effective_settings(cx: &ControllerContext, overrides: &Overrides) -> Overrides {
    let described = describe_topic(cx.settings(), overrides).into_iter();
    let mut values: Overrides = described.filter_map(|one| Some((one.name.to_owned(), one.value?))).collect_map();
    values.extend(cx.image().longest_retention(overrides));
    values
}

/// Whether a setting's value in `new` keeps fewer records than the one in `old`.
fn shortens(name: &str, old: &Overrides, new: &Overrides) -> bool {
    old.get(name).zip(new.get(name)).is_some_and(|(old, new)| keeps_fewer(name, old, new))
}

/// Whether `overrides` has this value in any spelling.
fn has_value(overrides: &Overrides, name: &str, value: &str) -> bool {
    overrides.get(name).is_some_and(|stored| is_same_value(name, stored, value))
}
