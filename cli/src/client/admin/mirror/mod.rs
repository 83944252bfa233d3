//! Creates, changes and describes mirrors, which copy topics from another cluster at the same offsets.

pub mod state;

use super::configs::{Bootstrap, ValidateOnly};
use super::security_changes::with_controller;
use crate::connection::{Kafka, To, check};
use kq::api::alter_mirror::{AlterMirror, AlterMirrorRequest, MirrorAction, MirrorSetting, MirrorSkip};
use kq::api::describe_mirrors::{DescribeMirrors, DescribeMirrorsRequest};
use kq_base::collections::SharedSort;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::pattern::Regex;
use kq_cli_base::wait::Wait;
use kq_config::security::Secret;
use kq_config::{excerpt, java_regex};
use state::{Mirror, MirrorState};
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

/// Failure code for a cluster whose brokers do not have mirrors.
pub const NO_MIRRORS: &str = "MIRRORS_NOT_SUPPORTED";
/// The interval at which a command polls the controller while it waits.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The arguments of an action. Each action uses only some of them.
#[derive(Default)]
pub struct Change {
    /// `None` restores a setting's default.
    pub settings: BTreeMap<String, Option<String>>,
    /// The source's TLS and SASL settings, which name no file. `None` keeps the mirror's.
    pub security: Option<BTreeMap<String, Secret>>,
    /// Empty for the whole mirror.
    pub topics: Vec<String>,
    pub skips: Vec<Skip>,
}

/// The offset at which a failed partition continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skip {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

impl FromStr for Skip {
    type Err = String;

    fn from_str(text: &str) -> Result<Skip, String> {
        let wrong = || "expected TOPIC:PARTITION:OFFSET, such as orders:0:1500".to_owned();
        let parts: Vec<&str> = text.split(':').collect();
        let [topic, partition, offset] = parts[..] else { return Err(wrong()) };
        match (partition.parse::<i32>(), offset.parse::<i64>()) {
            (Ok(partition), Ok(offset)) if !topic.is_empty() && partition >= 0 && offset >= 0 => {
                Ok(Skip { topic: topic.to_owned(), partition, offset })
            }
            _ => Err(wrong()),
        }
    }
}

/// The topics or the groups that a mirror's settings select.
pub(crate) struct Selection {
    include: Option<Regex>,
    exclude: Option<Regex>,
}

impl Selection {
    pub(crate) fn of_topics(settings: &BTreeMap<String, String>) -> Result<Selection, Failure> {
        Selection::new(
            settings,
            kq_config::declared!(Mirror, "topics.include"),
            kq_config::declared!(Mirror, "topics.exclude"),
        )
    }

    pub(crate) fn of_groups(settings: &BTreeMap<String, String>) -> Result<Selection, Failure> {
        Selection::new(
            settings,
            kq_config::declared!(Mirror, "groups.include"),
            kq_config::declared!(Mirror, "groups.exclude"),
        )
    }

    fn new(settings: &BTreeMap<String, String>, include: &str, exclude: &str) -> Result<Selection, Failure> {
        let compile = |name: &str, default: &str| {
            let pattern = settings.get(name).map_or(default, String::as_str);
            let compiled = (!pattern.is_empty()).then(|| java_regex::compile_whole(pattern)).transpose();
            compiled.map_err(|why| Failure::usage(format!("{name}={}: {why}", excerpt(pattern))))
        };
        Ok(Selection { include: compile(include, ".*")?, exclude: compile(exclude, "")? })
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        let matches = |pattern: &Option<Regex>| pattern.as_ref().is_some_and(|pattern| pattern.is_match(name));
        matches(&self.include) && !matches(&self.exclude)
    }
}

/// Describes all mirrors, sorted by name.
///
/// # Errors
/// Those of [`Kafka::call`], or the controller's error.
pub fn list_mirrors(kafka: &mut Kafka) -> Result<Vec<Mirror>, Failure> {
    describe_mirrors(kafka, &DescribeMirrorsRequest::default())
}

/// Describes one mirror.
///
/// # Errors
/// Those of [`list_mirrors`], or there is no such mirror.
pub fn find_mirror(kafka: &mut Kafka, name: &str) -> Result<Mirror, Failure> {
    let found = describe_mirrors(kafka, &DescribeMirrorsRequest { names: vec![name.into()] })?.pop();
    found.ok_or_else(|| {
        Failure::new(ErrorCode::ResourceNotFound.name(), format!("mirror {} does not exist", excerpt(name)))
            .hint("run `kq mirror list` to see the existing mirrors")
    })
}

fn describe_mirrors(kafka: &mut Kafka, request: &DescribeMirrorsRequest<'_>) -> Result<Vec<Mirror>, Failure> {
    require_mirrors(kafka)?;
    with_controller(kafka, Bootstrap::Brokers, |kafka| {
        let answer = kafka.call::<DescribeMirrors>(To::Controller, request)?;
        let response = answer.read()?;
        check(response.error_code, "cannot describe mirrors", response.error_message.as_deref())?;
        let mut mirrors: Vec<Mirror> = response.mirrors.iter().map(Mirror::new).collect();
        mirrors.shared_sort_by(|a, b| a.name.cmp(&b.name));
        Ok(mirrors)
    })
}

/// Performs an action. It returns once the change is committed; a promotion or a failover then continues.
///
/// # Errors
/// Those of [`Kafka::call`], or the controller refuses.
pub fn alter_mirror(
    kafka: &mut Kafka,
    name: &str,
    action: MirrorAction,
    change: &Change,
    validate_only: ValidateOnly,
) -> Result<(), Failure> {
    require_mirrors(kafka)?;
    let settings = change.settings.iter().map(|(name, value)| setting(name, value.as_deref()));
    let request = AlterMirrorRequest {
        name: name.into(),
        action: action as i8,
        validate_only: validate_only == ValidateOnly::Yes,
        settings: settings.collect(),
        source_settings: change
            .security
            .as_ref()
            .map(|all| all.iter().map(|(name, value)| setting(name, Some(value.expose()))).collect()),
        topics: change.topics.iter().map(|topic| topic.as_str().into()).collect(),
        skips: change
            .skips
            .iter()
            .map(|skip| MirrorSkip {
                topic: skip.topic.as_str().into(),
                partition: skip.partition,
                offset: skip.offset,
            })
            .collect(),
    };
    with_controller(kafka, Bootstrap::Brokers, |kafka| {
        let answer = kafka.call::<AlterMirror>(To::Controller, &request)?;
        let response = answer.read()?;
        match (ErrorCode::from_code(response.error_code), response.error_message.as_deref()) {
            // `check` would drop the message, which names the topic.
            (code @ ErrorCode::UnknownTopicOrPartition, Some(message)) => {
                Err(Failure::new(code.name(), format!("mirror {}: {message}", excerpt(name))))
            }
            (_, message) => check(response.error_code, format!("mirror {}", excerpt(name)), message),
        }
    })
}

/// Waits up to `most` until the controller has read the source's topics or reports a problem.
///
/// # Errors
/// Those of [`find_mirror`].
pub fn await_source_contact(kafka: &mut Kafka, name: &str, most: Duration) -> Result<Mirror, Failure> {
    let wait = Wait::every(POLL_INTERVAL).within(most);
    loop {
        kafka.reset_deadline();
        let mirror = find_mirror(kafka, name)?;
        let is_read = mirror.source_cluster_id.is_some() && mirror.topic_sync_age_ms.is_some();
        if is_read || !mirror.problems.is_empty() || mirror.state != MirrorState::Mirroring || !wait.next_attempt() {
            return Ok(mirror);
        }
    }
}

fn require_mirrors(kafka: &mut Kafka) -> Result<(), Failure> {
    let link = kafka.link(To::Any)?;
    if link.connection().version_of::<DescribeMirrors>().is_ok() {
        return Ok(());
    }
    let hint = if link.is_kqd() {
        "upgrade the cluster with `kq cluster upgrade`"
    } else {
        "connect to the kq cluster that holds the copy; the source needs no mirror"
    };
    Err(Failure::new(NO_MIRRORS, format!("{} does not support mirrors", link.address())).hint(hint))
}

/// The value of one of a mirror's boolean settings.
pub(crate) fn flag(settings: &BTreeMap<String, String>, name: &str, default: bool) -> bool {
    settings.get(name).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
}

fn setting<'a>(name: &'a str, value: Option<&'a str>) -> MirrorSetting<'a> {
    MirrorSetting { name: name.into(), value: value.map(Into::into) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_names_a_partition_and_an_offset() {
        assert_eq!("a.b:2:15".parse::<Skip>(), Ok(Skip { topic: "a.b".into(), partition: 2, offset: 15 }));
        for wrong in ["a:2", ":2:15", "a:-1:15", "a:2:-1", "a:2:15:1", "a:x:1"] {
            assert!(wrong.parse::<Skip>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn patterns_match_whole_names_and_an_empty_one_matches_nothing() {
        let selected = |pairs: &[(&str, &str)]| {
            let settings = pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
            let selection = Selection::of_groups(&settings).unwrap();
            ["a", "ab", "b", ""].map(|name| selection.contains(name))
        };
        assert_eq!(selected(&[]), [true; 4]);
        assert_eq!(selected(&[("groups.include", "a.*"), ("groups.exclude", "a")]), [false, true, false, false]);
        assert_eq!(selected(&[("groups.include", "")]), [false; 4]);
    }
}
