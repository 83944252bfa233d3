//! DescribeConfigs: every setting with its value, its source and its synonyms in Kafka's order (KIP-226).

use super::broker::BrokerSettings;
use super::setting::{Dynamic, Kind, Setting};
use super::{CommitRule, group_config, table, topic};
use kq_base::collections::SharedSort;
use std::collections::BTreeMap;

/// The source of a value. The discriminants are Kafka's `ConfigSource` codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Set on the topic.
    DynamicTopic = 1,
    /// Set dynamically on this broker.
    DynamicBroker = 2,
    /// Set dynamically for all brokers.
    DynamicDefaultBroker = 3,
    /// Set in the broker's configuration file.
    StaticBroker = 4,
    /// The built-in default.
    Default = 5,
    /// A broker's log level.
    DynamicBrokerLogger = 6,
    /// Set on a client metrics subscription.
    DynamicClientMetrics = 7,
    /// Set on the group.
    DynamicGroup = 8,
}

/// One entry in a setting's list of synonyms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synonym {
    /// The name under which the value was set.
    pub name: &'static str,
    /// The value; `None` when it is hidden.
    pub value: Option<String>,
    /// The source of the value.
    pub source: Source,
}

/// One setting in a DescribeConfigs response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    /// The Kafka config name.
    pub name: &'static str,
    /// The effective value, or `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// The source of the value.
    pub source: Source,
    /// Whether the value is the built-in default.
    pub is_default: bool,
    /// Whether changing the setting requires a restart.
    pub read_only: bool,
    /// Whether the value is hidden.
    pub sensitive: bool,
    /// The synonyms in order of precedence.
    pub synonyms: Vec<Synonym>,
    /// The type of the value.
    pub kind: Kind,
    /// One line of documentation.
    pub doc: &'static str,
}

impl Described {
    /// Gives the value Kafka's spelling, for a response. As in Kafka, the synonyms from a broker's settings stay as typed.
    pub fn normalized(mut self) -> Described {
        let kind = self.kind;
        self.value = self.value.map(|value| kind.normalize(&value));
        for synonym in &mut self.synonyms {
            if matches!(synonym.source, Source::DynamicTopic | Source::DynamicGroup | Source::DynamicClientMetrics) {
                synonym.value = synonym.value.as_deref().map(|value| kind.normalize(value));
            }
        }
        self
    }
}

/// Describes every broker setting, sorted by name.
pub fn describe_broker(settings: &BrokerSettings) -> Vec<Described> {
    let shown = |setting: &&Setting| setting.listed || settings.value(setting.name) != setting.default;
    let mut all: Vec<Described> = table::all()
        .filter(shown)
        .map(|setting| {
            let synonyms = broker_synonyms(settings, setting);
            let value = settings.value(setting.name).map(|value| value.trim().to_owned());
            let value = value.filter(|_| !setting.sensitive);
            described(setting, value, setting.dynamic == Dynamic::ReadOnly, synonyms)
        })
        .collect();
    all.shared_sort_by_key(|described| described.name);
    all
}

/// Describes every config of a topic with these overrides, sorted by name.
pub fn describe_topic(settings: &BrokerSettings, overrides: &BTreeMap<String, String>) -> Vec<Described> {
    let describe = |setting: &'static Setting| {
        let mut synonyms = Vec::new();
        if let Some(own) = overrides.get(setting.name) {
            let value = Some(own.trim().to_owned());
            synonyms.push(Synonym { name: setting.name, value, source: Source::DynamicTopic });
        }
        if let Some((first, _)) = table::topic::synonyms(setting.name).first()
            && let Some(row) = table::find(first)
        {
            synonyms.extend(broker_synonyms(settings, row));
        }
        let value = topic::value(settings, overrides, setting.name);
        described(setting, Some(value), false, synonyms)
    };
    let shown = |setting: &&Setting| setting.listed || overrides.contains_key(setting.name);
    topic::all().iter().filter(shown).map(describe).collect()
}

/// Describes `flush.replicas` for a topic that does not set it.
pub fn describe_commit_rule(settings: &BrokerSettings, default: CommitRule) -> Described {
    let [of_topic, of_broker] = CommitRule::SETTINGS;
    let mut synonyms = broker_synonyms(settings, table::find(of_broker).expect("the setting is declared"));
    for synonym in synonyms.iter_mut().filter(|synonym| synonym.source == Source::Default) {
        synonym.value = Some(default.name().to_owned());
    }
    let setting = topic::all().iter().find(|setting| setting.name == of_topic).expect("the setting is declared");
    described(setting, synonyms.first().and_then(|first| first.value.clone()), false, synonyms)
}

/// Describes every config of a group with these overrides, sorted by name. A group can have configs without existing.
pub fn describe_group(settings: &BrokerSettings, own: &BTreeMap<String, String>) -> Vec<Described> {
    let describe = |setting: &'static Setting| {
        let own_value = own.get(setting.name).map(|value| synonym(setting, value, Source::DynamicGroup));
        let mut synonyms: Vec<Synonym> = own_value.into_iter().collect();
        match table::group::synonym(setting.name) {
            Some(row) => synonyms.extend(broker_synonyms(settings, row)),
            None => synonyms.extend(setting.default.map(|value| synonym(setting, value, Source::Default))),
        }
        described(setting, Some(group_config::value(settings, own, setting.name)), false, synonyms)
    };
    let shown = |setting: &&Setting| setting.listed || own.contains_key(setting.name);
    group_config::all().iter().filter(shown).map(describe).collect()
}

pub(super) fn described(
    setting: &'static Setting,
    value: Option<String>,
    read_only: bool,
    synonyms: Vec<Synonym>,
) -> Described {
    let source = synonyms.first().map_or(Source::Default, |first| first.source);
    let has_key = value.as_deref().is_some_and(is_url_with_key);
    Described {
        name: setting.name,
        value: value.filter(|_| !has_key),
        source,
        is_default: source == Source::Default,
        read_only,
        sensitive: setting.sensitive || has_key,
        synonyms,
        kind: setting.kind,
        doc: setting.doc,
    }
}

/// Lists synonyms in Kafka's order: by layer, then by precedence of the names. Entries before the first occurrence of
/// the setting's own name are omitted.
fn broker_synonyms(settings: &BrokerSettings, setting: &'static Setting) -> Vec<Synonym> {
    let own = [setting.name];
    let family = table::family(setting.name).unwrap_or(&own);
    let sources = [Source::DynamicBroker, Source::DynamicDefaultBroker, Source::StaticBroker];
    let mut chain = Vec::new();
    for (layer, source) in settings.layers().into_iter().zip(sources) {
        let set = family.iter().filter_map(|name| Some((table::find(name)?, layer.get(name)?)));
        chain.extend(set.map(|(row, value)| synonym(row, value, source)));
    }
    let defaults = family.iter().filter_map(|name| table::find(name).and_then(|row| Some((row, row.default?))));
    chain.extend(defaults.map(|(row, value)| synonym(row, value, Source::Default)));
    chain.into_iter().skip_while(|synonym| synonym.name != setting.name).collect()
}

fn synonym(row: &'static Setting, value: &str, source: Source) -> Synonym {
    let value = (!row.sensitive && !is_url_with_key(value)).then(|| value.trim().to_owned());
    Synonym { name: row.name, value, source }
}

/// Whether `value` has an HTTP URL with a user or a query, either of which may be a secret.
fn is_url_with_key(value: &str) -> bool {
    value.contains(['@', '?'])
        && ["http://", "https://"].into_iter().any(|scheme| value.to_ascii_lowercase().contains(scheme))
}

#[cfg(test)]
mod tests {
    use super::{Described, Source, describe_broker, describe_group, describe_topic};
    use crate::{BrokerSettings, parse_properties};
    use std::collections::BTreeMap;

    fn broker(text: &str) -> BrokerSettings {
        BrokerSettings::load(&parse_properties(text).expect("properties")).expect("settings").0
    }

    fn chain(described: &Described) -> String {
        let one = |s: &super::Synonym| format!("{:?}:{}={}", s.source, s.name, s.value.as_deref().unwrap_or("null"));
        described.synonyms.iter().map(one).collect::<Vec<_>>().join(", ")
    }

    fn find<'a>(all: &'a [Described], name: &str) -> &'a Described {
        all.iter().find(|described| described.name == name).expect("listed")
    }

    #[test]
    fn synonyms_in_kafkas_order() {
        let own = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let settings = broker("log.retention.hours=5\nnum.io.threads=4\nmin.insync.replicas=2")
            .with_dynamic(&own(&[("num.io.threads", "5")]), &own(&[("num.io.threads", "6")]))
            .expect("dynamic");
        let all = describe_broker(&settings);
        let threads = find(&all, "num.io.threads");
        assert_eq!(
            chain(threads),
            "DynamicBroker:num.io.threads=6, DynamicDefaultBroker:num.io.threads=5, StaticBroker:num.io.threads=4, \
             Default:num.io.threads=8"
        );
        assert_eq!((threads.value.as_deref(), threads.source), (Some("6"), Source::DynamicBroker));
        assert!(!threads.read_only && !threads.is_default);
        assert_eq!(chain(find(&all, "log.retention.ms")), "");
        assert_eq!(find(&all, "log.retention.ms").value, None);
        assert_eq!(
            chain(find(&all, "log.retention.hours")),
            "StaticBroker:log.retention.hours=5, Default:log.retention.hours=168"
        );
        assert!(find(&all, "node.id").read_only);

        let all = describe_topic(&settings, &own(&[("min.insync.replicas", "3")]));
        assert_eq!(
            chain(find(&all, "min.insync.replicas")),
            "DynamicTopic:min.insync.replicas=3, StaticBroker:min.insync.replicas=2, Default:min.insync.replicas=1"
        );
        let retention = find(&all, "retention.ms");
        assert_eq!((retention.value.as_deref(), chain(retention)), (Some("18000000"), String::new()));
        assert_eq!(chain(find(&all, "flush.messages")), "Default:log.flush.interval.messages=1");
        assert_eq!(find(&all, "flush.ms").value.as_deref(), Some("9223372036854775807"));
        assert!(all.iter().all(|config| config.name != "internal.segment.bytes"));
        assert_eq!(all.len(), 37);
    }

    #[test]
    fn group_configs_default_to_broker_settings() {
        let settings = broker("group.consumer.session.timeout.ms=50000");
        let own = BTreeMap::from([("consumer.heartbeat.interval.ms".to_owned(), "6000".to_owned())]);
        let all = describe_group(&settings, &own);
        let beat = find(&all, "consumer.heartbeat.interval.ms");
        assert_eq!((beat.value.as_deref(), beat.source, beat.is_default), (Some("6000"), Source::DynamicGroup, false));
        assert_eq!(
            chain(beat),
            "DynamicGroup:consumer.heartbeat.interval.ms=6000, Default:group.consumer.heartbeat.interval.ms=5000"
        );
        let session = find(&all, "consumer.session.timeout.ms");
        assert_eq!((session.value.as_deref(), session.source), (Some("50000"), Source::StaticBroker));
        assert_eq!(chain(find(&all, "share.isolation.level")), "Default:share.isolation.level=read_uncommitted");
        assert!(all.len() == 21 && all.iter().all(|config| !config.read_only && !config.doc.is_empty()));
    }

    #[test]
    fn passwords_stay_hidden() {
        let settings = broker("ssl.key.password=hunter2\ndelegation.token.secret.key=hunter2");
        let all = describe_broker(&settings);
        let key = find(&all, "ssl.key.password");
        assert!(key.sensitive && key.value.is_none() && key.source == Source::StaticBroker);
        assert!(!format!("{all:?} {settings:?}").contains("hunter2"));
    }

    #[test]
    fn a_dynamic_synonym_overrides_the_file() {
        let dynamic: BTreeMap<String, String> = [("log.retention.ms".to_owned(), "9".to_owned())].into();
        let settings = broker("log.retention.minutes=5").with_dynamic(&dynamic, &BTreeMap::new()).expect("valid");
        assert_eq!(settings.topic.retention_ms, 9);
        assert_eq!(
            chain(find(&describe_topic(&settings, &BTreeMap::new()), "retention.ms")),
            "DynamicDefaultBroker:log.retention.ms=9, StaticBroker:log.retention.minutes=5, Default:log.retention.hours=168"
        );
    }

    #[test]
    fn a_url_with_a_key_is_hidden() {
        for (url, is_hidden) in [("https://c.example/v1?key=hunter2", true), ("https://c.example/v1", false)] {
            let all = describe_broker(&broker(&format!("telemetry.otlp.endpoint={url}")));
            assert_eq!(find(&all, "telemetry.otlp.endpoint").sensitive, is_hidden);
            assert_ne!(format!("{all:?}").contains(url), is_hidden);
        }
    }
}
