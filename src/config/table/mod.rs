//! The table of broker settings: all settings of Apache Kafka 4.4, older ones that files may still contain, and kq's
//! own.
//!
//! Each category has its own file, sorted by name. Topic configs are in [`topic`] and per-group configs in [`group`].

mod clean;
mod cluster;
pub(crate) mod group;
mod groups;
mod ignore_reasons;
mod log;
mod node;
pub(super) mod remote;
mod retired;
mod sasl;
mod security;
mod share;
pub mod topic;

use super::error::ConfigError;
use super::key::declared;
use super::nearest::nearest;
use super::setting::{Kind, Setting};
use std::sync::LazyLock;

/// The start of `listener.name.<listener>.[<mechanism>.]<setting>`.
pub(super) const LISTENER_PREFIX: &str = "listener.name.";
pub(super) const CONNECTION_RATE: &str = declared!(Broker, "max.connection.creation.rate");

type Category = (&'static str, &'static [Setting]);

pub(super) const CATEGORIES: [Category; 10] = [
    ("Connections, threads, topics", node::ROWS),
    ("Node, quorum, replication", cluster::ROWS),
    ("Log storage", log::ROWS),
    ("Retention, rolling, compaction", clean::ROWS),
    ("Groups, offsets, transactions, producers", groups::ROWS),
    ("Share groups and streams groups", share::ROWS),
    ("TLS and authorization", security::ROWS),
    ("SASL", sasl::ROWS),
    ("Tiered storage", remote::ROWS),
    ("Legacy, plugin and dynamic-only settings", retired::ROWS),
];

/// The categories, each with its title and its rows sorted by name.
pub fn themes() -> &'static [Category] {
    &CATEGORIES
}

/// Groups of synonyms. Within a layer, the first one that is set wins (KIP-226).
const FAMILIES: &[&[&str]] = &[
    &["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
    &["log.roll.ms", "log.roll.hours"],
    &["log.roll.jitter.ms", "log.roll.jitter.hours"],
    &["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
];

/// Prefixes that are accepted with any suffix, each with the reason why it has no effect.
const PREFIXES: &[(&str, &str)] = &[
    (LISTENER_PREFIX, "only TLS, SASL and connection rate settings can be set per listener"),
    ("rlmm.config.", ignore_reasons::MANIFESTS),
    ("rsm.config.", ignore_reasons::STORE_PLUGIN),
    ("remote.log.storage.", ignore_reasons::STORE_PLUGIN),
    ("remote.log.metadata.", ignore_reasons::MANIFESTS),
    ("config.providers.", "config providers are read from the file at startup"),
    ("metrics.context.", ignore_reasons::METRICS),
    ("kafka.metrics.", ignore_reasons::METRICS),
];

/// How a setting name was recognized.
#[derive(Clone, Copy, Debug)]
pub enum KnownName {
    /// The name has a definition.
    Setting(&'static Setting),
    /// The name has a known prefix. The text explains why it has no effect.
    Prefix(&'static str),
}

/// All broker setting definitions, by category.
pub fn all() -> impl Iterator<Item = &'static Setting> {
    CATEGORIES.iter().flat_map(|(_, rows)| *rows)
}

/// Looks up a broker setting's definition.
pub fn find(name: &str) -> Option<&'static Setting> {
    static BY_NAME: LazyLock<Vec<&'static Setting>> = LazyLock::new(|| {
        let mut rows: Vec<_> = all().collect();
        rows.sort_unstable_by_key(|row| row.name);
        rows
    });
    let at = BY_NAME.binary_search_by(|row| row.name.cmp(name)).ok()?;
    BY_NAME.get(at).copied()
}

/// Looks up a definition in `rows`, which must be sorted by name.
pub(crate) fn row(rows: &'static [Setting], name: &str) -> Option<&'static Setting> {
    let at = rows.binary_search_by(|setting| setting.name.cmp(name)).ok()?;
    rows.get(at)
}

/// Kafka's error for a name that is not in `rows`. `kind` is the resource type, such as `topic`.
pub(crate) fn unknown(kind: &str, rows: &'static [Setting], name: &str) -> ConfigError {
    let error = ConfigError::new(format!("Unknown {kind} config name: {name}"));
    match nearest(name, rows.iter().map(|setting| setting.name)) {
        Some(near) => error.hint(format!("did you mean {near}?")),
        None => error,
    }
}

/// The definitions of the TLS, SASL and authorization settings.
pub(super) fn security_settings() -> impl Iterator<Item = &'static Setting> {
    security::ROWS.iter().chain(sasl::ROWS)
}

/// Looks up one of the [`security_settings`].
pub(super) fn security_setting(name: &str) -> Option<&'static Setting> {
    row(security::ROWS, name).or_else(|| row(sasl::ROWS, name))
}

/// Splits the key of a listener's own setting into `<listener>[.<mechanism>]` and the setting's definition.
pub(super) fn listener_setting(key: &str) -> Option<(&str, &'static Setting)> {
    let rest = key.strip_prefix(LISTENER_PREFIX)?;
    rest.match_indices('.').find_map(|(at, _)| {
        let name = &rest[at + 1..];
        let setting = if name == CONNECTION_RATE { find(name) } else { security_setting(name) };
        Some((&rest[..at], setting?))
    })
}

/// Looks up a name: among the definitions, then as a listener's own setting, and then by prefix.
pub fn known(name: &str) -> Option<KnownName> {
    let prefix = || PREFIXES.iter().find(|(start, _)| name.len() > start.len() && name.starts_with(start));
    let setting = find(name).or_else(|| listener_setting(name).map(|(_, setting)| setting));
    let setting = setting.or_else(|| remote::unlisted(name));
    let reason = || remote::ignore_reason(name).or_else(|| prefix().map(|(_, why)| *why));
    setting.map(KnownName::Setting).or_else(|| reason().map(KnownName::Prefix))
}

/// The synonyms of a setting, including itself, in order of precedence.
pub fn family(name: &str) -> Option<&'static [&'static str]> {
    let with = |family: &&[&str]| family.contains(&name) && name != "log.flush.scheduler.interval.ms";
    FAMILIES.iter().copied().find(with)
}

/// True when the value must not be shown: a password, or a setting whose type is not known.
pub fn is_sensitive(name: &str) -> bool {
    match known(name) {
        Some(KnownName::Setting(setting)) => setting.kind == Kind::Password,
        Some(KnownName::Prefix(_)) | None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::{CATEGORIES, all, family, find, group, is_sensitive, topic};
    use crate::setting::Use;

    #[test]
    fn every_category_is_sorted_and_names_are_unique() {
        for (title, rows) in CATEGORIES {
            assert!(rows.is_sorted_by(|a, b| a.name < b.name), "sort the rows of {title:?}");
        }
        let mut names: Vec<_> = all().map(|row| row.name).collect();
        names.sort_unstable();
        assert!(names.is_sorted_by(|a, b| a < b), "a name is defined twice");
        assert!(topic::TOPIC.is_sorted_by(|a, b| a.name < b.name));
        assert!(group::GROUP.is_sorted_by(|a, b| a.name < b.name));
    }

    #[test]
    fn every_default_is_valid_and_every_row_is_documented() {
        for row in all().chain(topic::TOPIC).chain(group::GROUP) {
            if let Some(default) = row.default {
                row.check(default).expect("a default that its own rule accepts");
            }
            assert!(row.doc.ends_with('.') && row.doc.len() > 10, "{}: {}", row.name, row.doc);
            if let Use::Accepted(why) = row.usage {
                assert!(why.len() > 10, "{}", row.name);
            }
        }
    }

    #[test]
    fn links_between_the_tables_are_valid() {
        for row in all() {
            let Some(name) = row.topic else { continue };
            let topic = super::super::topic::find(name).expect("the topic config of a row");
            assert!(topic::synonyms(name).iter().any(|(broker, _)| *broker == row.name), "{name} <- {}", row.name);
            if topic::synonyms(name).len() == 1 {
                assert_eq!(topic.default, row.default, "{name} and {} differ in their default", row.name);
                assert_eq!(topic.rule, row.rule, "{name} and {} differ in their rule", row.name);
            }
        }
        for topic in topic::TOPIC {
            for (broker, _) in topic::synonyms(topic.name) {
                assert_eq!(find(broker).and_then(|row| row.topic), Some(topic.name));
            }
        }
        for (name, least, most) in group::BOUNDS {
            assert!(super::row(group::GROUP, name).is_some(), "{name}");
            assert!(least.iter().chain(most).all(|bound| find(bound).is_some()), "the bounds of {name}");
        }
        for (name, _) in super::remote::AIVEN {
            assert!(super::remote::unlisted(name).is_some(), "the synonym of {name}");
        }
        assert_eq!(family("log.retention.hours").map(<[_]>::len), Some(3));
        assert_eq!(family("num.partitions"), None);
    }

    #[test]
    fn unknown_names_are_hidden() {
        assert!(is_sensitive("listener.name.a.ssl.keystore.password"));
        assert!(!is_sensitive("listener.name.a.ssl.keystore.location"));
        assert!(is_sensitive("no.such.thing"));
        assert!(is_sensitive("ssl.key.password"));
        assert!(!is_sensitive("num.partitions"));
    }
}
