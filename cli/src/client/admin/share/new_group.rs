//! Gives a new share group the settings with which it loses no job and runs no aborted one. Kafka's defaults do both.

use super::group::{Configs, DEAD_LETTER_TOPIC, DEAD_LETTERS_ENABLE};
use super::wait_settings::claim_settings;
use crate::admin::configs::{
    Change, Documented, Entity, ResourceKind, Setting, ValidateOnly, alter_configs, describe_configs,
};
use crate::admin::groups::share::share_offsets_of;
use crate::admin::topics::create::{NewTopics, create};
use crate::connection::Kafka;
use aws_lc_rs::digest::{SHA256, digest};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::shell::quoted;

const ISOLATION_LEVEL: &str = kq_config::declared!(Group, "share.isolation.level");
const READ_COMMITTED: &str = "read_committed";
const COPY_RECORD: &str = kq_config::declared!(Group, "errors.deadletterqueue.copy.record.enable");
const PREFIX: &str = kq_config::declared!(Broker, "errors.deadletterqueue.topic.name.prefix");
const PREFIX_DEFAULT: &str = "dlq.";
const MIN_ISR: &str = kq_config::declared!(Topic, "min.insync.replicas");
const MESSAGE_BYTES_MAX: &str = kq_config::declared!(Topic, "max.message.bytes");
/// The broker copies a record from a batch of up to this size when decompressed, and does not compress the copy.
const COPIED_BYTES_MAX: i64 = 16 << 20;
/// Room for the headers of a dead letter.
const HEADER_BYTES_MAX: i64 = 64 << 10;
/// The part of a group's ID that the name of its dead-letter topic repeats.
const NAME_CHARACTERS_MAX: usize = 200;

/// Whether a member can fail to process a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetters<'a> {
    /// For the records of this topic.
    Needed(&'a str),
    NotNeeded,
}

/// Configures `group` unless it has read a topic before. Settings that it already has stay. A missing right is no error,
/// because a member needs only `READ`.
pub fn configure_new_group(kafka: &mut Kafka, reporter: &dyn Reporter, group: &str, letters: DeadLetters<'_>) {
    kafka.reset_deadline();
    match share_offsets_of(kafka, group) {
        Ok(offsets) if offsets.partitions.is_empty() => {}
        Err(failure) if failure.is(ErrorCode::GroupIdNotFound) => {}
        Ok(_) | Err(_) => return,
    }

    let entity = Entity::Group(group.to_owned());
    let described = describe_configs(kafka, std::slice::from_ref(&entity), Documented::No);
    let settings = match described.and_then(|mut all| all.remove(0)) {
        Ok(settings) => settings,
        Err(failure) => return warn_of_aborted_records(reporter, group, &failure),
    };
    let is_unset = |name: &str| !settings.iter().any(|it: &Setting| it.name == name && it.source == entity.source());
    if is_unset(ISOLATION_LEVEL)
        && let Err(failure) = store(kafka, reporter, group, vec![(ISOLATION_LEVEL, READ_COMMITTED.to_owned())])
    {
        return warn_of_aborted_records(reporter, group, &failure);
    }

    if let DeadLetters::Needed(topic) = letters
        && is_unset(DEAD_LETTER_TOPIC)
    {
        let stored = create_dead_letter_topic(kafka, group, topic).and_then(|name| {
            let mut values = vec![(DEAD_LETTER_TOPIC, name)];
            if is_unset(COPY_RECORD) {
                values.push((COPY_RECORD, "true".to_owned()));
            }
            store(kafka, reporter, group, values)
        });
        if let Err(failure) = stored {
            reporter.warn(&format!("cannot give the new group {group} a dead-letter topic: {failure}"));
        }
    }
}

fn warn_of_aborted_records(reporter: &dyn Reporter, group: &str, failure: &Failure) {
    reporter.warn(&format!(
        "cannot configure the new group {group}, so it may receive records of aborted transactions: {failure} (hint: ask an \
         administrator to run `kq config set group {} {ISOLATION_LEVEL}={READ_COMMITTED}`)",
        quoted(group)
    ));
}

fn store(kafka: &mut Kafka, reporter: &dyn Reporter, group: &str, values: Vec<(&str, String)>) -> Result<(), Failure> {
    kafka.reset_deadline();
    let changes: Vec<_> =
        values.iter().map(|(name, value)| (Change::Set, (*name).to_owned(), Some(value.clone()))).collect();
    alter_configs(kafka, &Entity::Group(group.to_owned()), &changes, ValidateOnly::No)?;
    let pairs: Vec<String> = values.iter().map(|(name, value)| format!("{name}={value}")).collect();
    reporter.note(&format!("Set {} for the new group {group}", pairs.join(" ")));
    claim_settings(kafka, group, values);
    Ok(())
}

/// Creates a topic that is as durable as `source` and keeps its records forever, and returns its name.
fn create_dead_letter_topic(kafka: &mut Kafka, group: &str, source: &str) -> Result<String, Failure> {
    kafka.reset_deadline();
    // No topic is left behind if the broker has no dead letters, or the group cannot name one.
    let trial = [(Change::Set, COPY_RECORD.to_owned(), Some("true".to_owned()))];
    alter_configs(kafka, &Entity::Group(group.to_owned()), &trial, ValidateOnly::Yes)?;

    kafka.require_topics(&[source])?;
    let replicas = kafka.topic(source)?.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(1);
    let of_source = Configs::read(kafka, ResourceKind::Topic, source).ok();
    let number = |name: &str| of_source.as_ref().and_then(|configs| configs.positive(name));
    let bytes_max = number(MESSAGE_BYTES_MAX).unwrap_or(0).max(COPIED_BYTES_MAX) + HEADER_BYTES_MAX;
    let bytes_max = bytes_max.min(i32::MAX.into()).to_string();
    let min_isr = number(MIN_ISR).map(|minimum| minimum.to_string());
    let mut configs = vec![
        (DEAD_LETTERS_ENABLE, "true"),
        (kq_config::declared!(Topic, "cleanup.policy"), "delete"),
        (kq_config::declared!(Topic, "retention.ms"), "-1"),
        (kq_config::declared!(Topic, "retention.bytes"), "-1"),
        (MESSAGE_BYTES_MAX, bytes_max.as_str()),
    ];
    configs.extend(min_isr.as_deref().map(|minimum| (MIN_ISR, minimum)));

    let name = topic_name(&required_prefix(kafka), group);
    let new = NewTopics {
        names: std::slice::from_ref(&name),
        partitions: Some(1),
        replication_factor: i16::try_from(replicas).ok(),
        assignments: &[],
        configs: &configs,
        if_not_exists: false,
        dry_run: false,
    };
    match create(kafka, &new)?.1.pop() {
        None => Ok(name),
        // Another member may have just created it.
        Some(failure) if failure.is(ErrorCode::TopicAlreadyExists) => {
            let found = Configs::read(kafka, ResourceKind::Topic, &name)?;
            let is_unlimited = |name: &str| found.get(name) == Some("-1");
            let keeps_all = is_unlimited(kq_config::declared!(Topic, "retention.ms"))
                && is_unlimited(kq_config::declared!(Topic, "retention.bytes"));
            if found.is_true(DEAD_LETTERS_ENABLE) && !found.is_compacted() && keeps_all {
                Ok(name)
            } else {
                Err(failure)
            }
        }
        Some(failure) => Err(failure),
    }
}

fn required_prefix(kafka: &mut Kafka) -> String {
    let broker = kafka.cluster.brokers.keys().next().map(ToString::to_string).unwrap_or_default();
    let configs = Configs::read(kafka, ResourceKind::Broker, &broker).ok();
    configs.as_ref().and_then(|configs| configs.get(PREFIX)).unwrap_or(PREFIX_DEFAULT).to_owned()
}

/// A group's ID may be any text. One that is not valid in a topic's name gets a digest, so that no two groups share a topic.
fn topic_name(prefix: &str, group: &str) -> String {
    let legal = |c: char| if c.is_ascii_alphanumeric() || "._-".contains(c) { c } else { '-' };
    let readable: String = group.chars().map(legal).take(NAME_CHARACTERS_MAX).collect();
    if readable == group {
        return format!("{prefix}{group}");
    }
    let tag = digest(&SHA256, group.as_bytes());
    format!("{prefix}{readable}-{:08x}", u32::from_be_bytes(*tag.as_ref().first_chunk().expect("a digest is longer")))
}

#[cfg(test)]
mod tests {
    use super::topic_name;

    #[test]
    fn every_group_gets_a_valid_name_of_its_own() {
        assert_eq!(topic_name("dlq.", "hooks.v2"), "dlq.hooks.v2");
        let names = ["a b", "a/b", "a-b", &"x".repeat(300)].map(|group| topic_name("dlq.", group));
        assert!(names[0].starts_with("dlq.a-b-") && names[0] != names[1] && names[2] == "dlq.a-b", "{names:?}");
        assert!(names[3].len() < 249);
    }
}
