//! Which settings of a mirrored topic follow its source, and which are this cluster's own.

use super::mirror_sync::SourceTopic;
use super::{ConfigChange, Controller, Reply};
use crate::collections::CollectMap;
use crate::config::describe_topic;
use crate::config::guard_rails::{PROTECTION, is_protected, keeps_fewer};
use crate::meta::MetadataRecord;
use crate::meta::image::{Image, Overrides, ResourceType};
use crate::meta::mirror::{MirroredTopic, State};
use crate::types::Millis;
use std::collections::BTreeSet;

/// Applications notice these, so the source's broker defaults become overrides where this cluster's differ.
const NOTICED: [&str; 10] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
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
/// These decide where a log starts.
const RETENTION: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// Whether no mirror ever copies this topic setting.
pub(crate) fn is_local_setting(name: &str) -> bool {
    LOCAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

impl MirroredTopic {
    /// Whether the source's deletions must not follow. An adopted topic may turn out to have its own retention.
    pub(crate) fn keeps_own_retention(&self) -> bool {
        self.is_adopted || self.own_settings.iter().any(|name| RETENTION.contains(&name.as_str()) || name == PROTECTION)
    }

    /// The source's skipped overrides and the own settings, sorted.
    pub(crate) fn unfollowed_settings(&self) -> BTreeSet<&str> {
        self.skipped_settings.iter().chain(&self.own_settings).map(String::as_str).collect()
    }
}

impl Image {
    /// Whether setting an override makes it a mirrored topic's own, or deleting it makes it follow the source.
    pub(crate) fn changes_setting_owner(&self, topic: &str, setting: &str, is_set: bool) -> bool {
        let row = self.tables().mirrored_topics.get(topic).filter(|row| self.topic_by_id(row.id).is_some());
        row.is_some_and(|row| {
            let is_own = row.own_settings.iter().any(|name| name == setting);
            if is_set { !is_own && row.state != State::Stopped && !is_local_setting(setting) } else { is_own }
        })
    }
}

impl Controller {
    /// A client's changes, which also decide the own settings of mirrored topics.
    pub(super) fn decide_client_configs(
        &mut self,
        now: Millis,
        mut changes: Vec<ConfigChange>,
    ) -> (Vec<MetadataRecord>, Reply) {
        let of_topics = changes.iter().filter(|change| change.resource == ResourceType::Topic);
        let rows: Vec<MetadataRecord> = of_topics.flat_map(|change| self.own_setting_records(change)).collect();
        // The next sync replaces a deleted override. Until then, this cluster's default retention could delete records.
        for change in changes.iter_mut().filter(|change| change.resource == ResourceType::Topic) {
            let is_mirrored = self.state.is_mirrored(&change.name);
            change
                .values
                .retain(|(name, value)| !(is_mirrored && value.is_none() && RETENTION.contains(&name.as_str())));
        }
        match self.decide_configs(now, changes) {
            (records, Reply::Done) => ([rows, records].concat(), Reply::Done),
            refused => refused,
        }
    }

    fn own_setting_records(&self, change: &ConfigChange) -> Vec<MetadataRecord> {
        let Some(mut row) = self.state.mirrored_row(&change.name) else { return Vec::new() };
        for (name, value) in &change.values {
            if self.state.changes_setting_owner(&change.name, name, value.is_some()) {
                row.copied_settings.retain(|copied| copied != name);
                row.own_settings.retain(|own| own != name);
                row.own_settings.extend(value.is_some().then(|| name.clone()));
            }
        }
        row.own_settings.sort();
        row.records(&self.state, &change.name)
    }

    /// The overrides that make a topic here behave as its source does.
    pub(super) fn followed_settings(&self, source: &SourceTopic) -> Overrides {
        let mut followed = self.differences(source, &Overrides::new());
        followed.retain(|name, _| NOTICED.contains(&name.as_str()));
        followed.extend(source.settings.clone());
        followed
    }

    /// Updates the row's lists of settings, and returns the overrides to set or delete.
    pub(super) fn follow_settings(
        &self,
        row: &mut MirroredTopic,
        source: &SourceTopic,
    ) -> Vec<(String, Option<String>)> {
        let stored = self.state.overrides(ResourceType::Topic, &source.name);
        let mut followed = self.followed_settings(source);
        if std::mem::take(&mut row.is_adopted) {
            // A reversal deletes no record that this cluster's own settings would keep.
            let here = describe_topic(&self.settings, stored);
            let longer = here.iter().filter(|here| {
                let values = here.value.as_deref().zip(source.effective_settings.get(here.name));
                values.is_some_and(|(value, there)| retains_longer(here.name, value, there))
            });
            row.own_settings.extend(longer.map(|here| here.name.to_owned()));
            row.own_settings.sort();
            row.own_settings.dedup();
            row.copied_settings = stored.keys().filter(|name| !is_local_setting(name)).cloned().collect();
        }
        if is_protected(stored) && row.own_settings.iter().any(|name| name == PROTECTION) {
            // A copy with its own protection follows only the changes that keep more records.
            for here in describe_topic(&self.settings, stored) {
                let values = here.value.as_deref().zip(source.effective_settings.get(here.name));
                if values.is_some_and(|(value, there)| keeps_fewer(here.name, value, there)) {
                    followed.remove(here.name);
                    followed.extend(stored.get(here.name).map(|value| (here.name.to_owned(), value.clone())));
                }
            }
        }
        followed.retain(|name, _| !row.own_settings.contains(name));
        let dropped =
            row.copied_settings.iter().filter(|name| !followed.contains_key(*name) && !row.own_settings.contains(name));
        let changed = followed.iter().filter(|(name, value)| stored.get(*name) != Some(*value));
        let values = changed
            .map(|(name, value)| (name.clone(), Some(value.clone())))
            .chain(dropped.map(|name| (name.clone(), None)))
            .collect();
        row.copied_settings = followed.into_keys().collect();
        values
    }

    /// The source's effective values that a topic with these overrides would not have here.
    fn differences(&self, source: &SourceTopic, overrides: &Overrides) -> Overrides {
        let differing = describe_topic(&self.settings, overrides).into_iter().filter_map(|here| {
            let there = source.effective_settings.get(here.name)?;
            (items(there) != items(here.value.as_deref()?)).then(|| (here.name.to_owned(), there.clone()))
        });
        differing.collect_map()
    }
}

fn retains_longer(setting: &str, here: &str, there: &str) -> bool {
    let limit = |value: &str| value.trim().parse::<u64>().unwrap_or(u64::MAX);
    match setting {
        "retention.bytes" | "retention.ms" => limit(here) > limit(there),
        "cleanup.policy" => !items(here).contains("delete") && items(there).contains("delete"),
        _ => false,
    }
}

/// Spaces and the order of a list have no meaning.
fn items(value: &str) -> BTreeSet<&str> {
    value.split(',').map(str::trim).collect()
}
