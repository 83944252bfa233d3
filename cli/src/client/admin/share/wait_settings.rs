//! Sets a share group's back-off, delay and key order, and checks them against its topics.

use super::group::{Configs, DELIVERY_LIMIT, LOOKUP_TIMEOUT};
use crate::admin::configs::{
    Alteration, Change, Documented, Entity, ResourceKind, ValidateOnly, alter_configs, describe_configs,
};
use crate::admin::groups::list_groups;
use crate::admin::groups::share::share_offsets_of;
use crate::admin::owners::{WORKER_FLAGS, alter_claims, list_claims};
use crate::connection::{Kafka, To};
use kq::api::describe_share_waits::DescribeShareWaits;
use kq_base::collections::{CollectMap, CollectSet};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::report::Reporter;
use kq_cli_base::shell::quoted;
use kq_cli_base::time::parse_duration;
use kq_config::{excerpt, share_wait_expiry, share_wait_warnings};
use kq_meta::owners::{Claim, OwnedKind};
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) const BACKOFF: &str = kq_config::declared!(Group, "share.retry.backoff.ms");
const BACKOFF_MAX: &str = kq_config::declared!(Group, "share.retry.backoff.max.ms");
pub(super) const DELAY: &str = kq_config::declared!(Group, "share.delivery.delay.ms");
const ORDERING: &str = kq_config::declared!(Group, "share.ordering");
const TIMESTAMP_TYPE: &str = kq_config::declared!(Topic, "message.timestamp.type");

/// The settings that a member wants its group to have. `None` leaves one as it is.
#[derive(Clone, Debug, clap::Args)]
pub struct WaitOptions {
    /// Set the group's share.retry.backoff.ms: a failed record waits this long on the broker, and twice as long each
    /// further time, while other records flow. If the broker lacks the setting, kq pauses as without this flag
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Share group")]
    pub retry_backoff: Option<Duration>,
    /// Set the group's share.retry.backoff.max.ms, at which that wait stops doubling
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Share group")]
    pub retry_backoff_max: Option<Duration>,
    /// Set the group's share.delivery.delay.ms: each record is delivered this long after it was written
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Share group")]
    pub delay: Option<Duration>,
    /// Set the group's share.ordering. With key, records with the same key are delivered one at a time and in order
    #[arg(long, value_name = "ORDER", value_parser = ["none", "key"], help_heading = "Share group")]
    pub ordering: Option<String>,
}

impl WaitOptions {
    /// The flag, the group config and the value of each option that is given.
    pub fn given(&self) -> Vec<(&'static str, &'static str, String)> {
        let ms = |time: Option<Duration>| time.map(|time| time.as_micros().div_ceil(1000).to_string());
        let all = [
            ("--retry-backoff", BACKOFF, ms(self.retry_backoff)),
            ("--retry-backoff-max", BACKOFF_MAX, ms(self.retry_backoff_max)),
            ("--delay", DELAY, ms(self.delay)),
            ("--ordering", ORDERING, self.ordering.clone()),
        ];
        all.into_iter().filter_map(|(flag, name, value)| Some((flag, name, value?))).collect()
    }

    /// The loss if these options would make the records of `topic` wait until they expire.
    pub fn loss(&self, kafka: &mut Kafka, group: &str, topic: &str) -> Option<Loss> {
        let given = self.given();
        let values: Vec<(&str, &str)> = given.iter().map(|(_, name, value)| (*name, value.as_str())).collect();
        if !changes_waits(&values) {
            return None;
        }
        expiry_loss(kafka, |kafka| new_expiries(kafka, group, &values, |_| BTreeSet::from([topic.to_owned()])))
    }

    /// Changes the group's configs, and warns if `topic` does not suit them.
    ///
    /// # Errors
    /// The broker cannot delay or order records, the group has another value, or the change is refused.
    pub fn apply(&self, kafka: &mut Kafka, reporter: &dyn Reporter, group: &str, topic: &str) -> Result<(), Failure> {
        kafka.reset_deadline();
        if !has_waits(kafka)? {
            return self.fall_back(reporter);
        }
        if !self.given().is_empty() {
            self.store(kafka, reporter, group)?;
            let relied_on = self.given().into_iter().filter(|(_, name, value)| *name == BACKOFF_MAX || !is_off(value));
            claim_settings(kafka, group, relied_on.map(|(_, name, value)| (name, value)).collect());
        }
        check(kafka, reporter, group, |kafka| {
            let configs = Configs::read(kafka, ResourceKind::Group, group)?;
            topic_warnings(kafka, &configs, topic)
        });
        Ok(())
    }

    fn fall_back(&self, reporter: &dyn Reporter) -> Result<(), Failure> {
        for (flag, name, _) in self.given().into_iter().filter(|given| !is_off(&given.2)) {
            let problem = format!("{flag} needs kqd 0.4.0 or later: this broker has no {name}");
            if matches!(name, DELAY | ORDERING) {
                return Err(Failure::new("UNSUPPORTED_VERSION", problem).hint(format!("upgrade, or omit {flag}")));
            }
            reporter.warn(&format!("{problem}; kq itself pauses after a failure, for at most --max-backoff"));
        }
        Ok(())
    }

    /// Adds the flags, the right and an administrator's command to a denial. `ALTER_CONFIGS` implies the right to read.
    fn explain_denial(&self, mut failure: Failure, group: &str) -> Failure {
        if !failure.is(ErrorCode::GroupAuthorizationFailed) {
            return failure;
        }
        let (flags, pairs): (Vec<&str>, Vec<String>) =
            self.given().into_iter().map(|(flag, name, value)| (flag, format!("{name}={value}"))).unzip();
        let flags = flags.join(" and ");
        let pairs = pairs.join(" ");
        failure.message = format!("setting {flags} needs ALTER_CONFIGS on the group: {}", failure.message);
        failure.hint(format!(
            "ask an administrator to run `kq config set group {} {pairs}`; kq then needs only DESCRIBE_CONFIGS",
            quoted(group)
        ))
    }

    /// A value that the group already has is never replaced, because its other members rely on it.
    fn store(&self, kafka: &mut Kafka, reporter: &dyn Reporter, group: &str) -> Result<(), Failure> {
        let entity = Entity::Group(group.to_owned());
        let described = describe_configs(kafka, std::slice::from_ref(&entity), Documented::No);
        let settings =
            described.and_then(|mut all| all.remove(0)).map_err(|failure| self.explain_denial(failure, group))?;
        let mut changes = Vec::new();
        let mut pairs = Vec::new();
        for (flag, name, wanted) in self.given() {
            let current = settings.iter().find(|setting| setting.name == name);
            match current.and_then(|setting| Some((setting.value.as_deref()?, setting.source))) {
                Some((value, _)) if value.trim().eq_ignore_ascii_case(&wanted) => {}
                Some((value, source)) if source == entity.source() => {
                    return Err(Failure::usage(format!("{flag}: group {group} has {name}={value}")).hint(format!(
                        "omit {flag}, or run `kq config set group {} {name}={wanted}` first",
                        quoted(group)
                    )));
                }
                // Brokers list these configs only if they are set, and any stored value prevents a rollback.
                None if name != BACKOFF_MAX && is_off(&wanted) => {}
                _ => {
                    pairs.push(format!("{name}={wanted}"));
                    changes.push((Change::Set, name.to_owned(), Some(wanted)));
                }
            }
        }
        if !changes.is_empty() {
            alter_configs(kafka, &entity, &changes, ValidateOnly::No)
                .map_err(|failure| self.explain_denial(failure, group))?;
            reporter.note(&format!("Set {} for all members of group {group}", pairs.join(" ")));
        }
        Ok(())
    }
}

/// Records that workers rely on these values, so that `kq apply` keeps them. That needs `ALTER_CONFIGS`.
pub(super) fn claim_settings(kafka: &mut Kafka, group: &str, values: Vec<(&str, String)>) {
    let claim = |item: &str| Claim {
        kind: OwnedKind::Group,
        name: group.to_owned(),
        item: item.to_owned(),
        owner: WORKER_FLAGS.to_owned(),
    };
    let mut wanted: Vec<_> = values.into_iter().map(|(name, value)| (claim(name), Some(value))).collect();
    let result = kafka.with_timeout(LOOKUP_TIMEOUT, |kafka| {
        let (recorded, true) = list_claims(kafka, &[OwnedKind::Group])? else { return Ok(()) };
        wanted.retain(|(claim, value)| recorded.get(claim) != value.as_ref());
        alter_claims(kafka, &wanted, false)
    });
    if let Err(failure) = result {
        tracing::debug!("cannot record the flags as the owner of the group's settings: {failure}");
    }
}

fn is_off(value: &str) -> bool {
    matches!(value, "0" | "none")
}

/// Whether the broker has the settings. Kafka and older kqd do not.
pub(super) fn has_waits(kafka: &mut Kafka) -> Result<bool, Failure> {
    Ok(kafka.link(To::Any)?.connection().version_of::<DescribeShareWaits>().is_ok())
}

/// Whether a group with these configs holds records back.
pub(super) fn can_wait(configs: &Configs) -> bool {
    configs.positive(BACKOFF).or(configs.positive(DELAY)).is_some() || has_key_order(configs)
}

pub(super) fn has_key_order(configs: &Configs) -> bool {
    configs.get(ORDERING).is_some_and(|ordering| ordering.eq_ignore_ascii_case("key"))
}

/// Warns if the waits of share groups conflict with their topics once `entity` has these `values`.
pub fn check_wait_settings(kafka: &mut Kafka, reporter: &dyn Reporter, entity: &Entity, values: &[(&str, &str)]) {
    let affects_waits = values.iter().any(|(name, _)| {
        [
            kq_config::declared!(Topic, "retention.ms"),
            kq_config::declared!(Topic, "retention.bytes"),
            kq_config::declared!(Topic, "cleanup.policy"),
            TIMESTAMP_TYPE,
        ]
        .contains(name)
    });
    match entity {
        Entity::Group(group) => check_group(kafka, reporter, group, values),
        Entity::Topic(topic) if affects_waits => {
            check(kafka, reporter, topic, |kafka| reader_warnings(kafka, topic, values));
        }
        _ => {}
    }
}

/// The loss if records would expire while they wait in a share group, after these changes of `entity`.
pub fn loss_of_waits(kafka: &mut Kafka, entity: &Entity, changes: &[Alteration]) -> Option<Loss> {
    let values: Vec<_> =
        changes.iter().filter_map(|(_, name, value)| Some((name.as_str(), value.as_deref()?))).collect();
    let values = values.as_slice();
    let changes_expiry = values.iter().any(|(name, _)| {
        [kq_config::declared!(Topic, "retention.ms"), kq_config::declared!(Topic, "cleanup.policy")].contains(name)
    });
    match entity {
        Entity::Group(group) if changes_waits(values) => {
            expiry_loss(kafka, |kafka| new_expiries(kafka, group, values, |kafka| topics_of(kafka, group)))
        }
        Entity::Topic(topic) if changes_expiry => expiry_loss(kafka, |kafka| {
            let before = Configs::read(kafka, ResourceKind::Topic, topic)?;
            let after = Configs(before.0.clone()).with(values);
            let expiry = |group: &Configs, configs: &Configs| share_wait_expiry(topic, &group.0, &configs.0);
            for_readers(kafka, topic, &|group| {
                if_new(expiry(group, &before), expiry(group, &after)).into_iter().collect()
            })
        }),
        _ => None,
    }
}

/// A login that may not read these configs still starts its worker, so a failed lookup is no loss.
fn expiry_loss(kafka: &mut Kafka, find: impl FnOnce(&mut Kafka) -> Result<Vec<String>, Failure>) -> Option<Loss> {
    kafka.reset_deadline();
    let details = kafka.with_timeout(LOOKUP_TIMEOUT, find).ok()?;
    Loss::of(LossKind::Records, "retention would delete records before their delivery", details)
}

/// The topics whose records would expire while they wait, because the group gets these `values`.
fn new_expiries(
    kafka: &mut Kafka,
    group: &str,
    values: &[(&str, &str)],
    topics: impl FnOnce(&mut Kafka) -> BTreeSet<String>,
) -> Result<Vec<String>, Failure> {
    let before = Configs::read(kafka, ResourceKind::Group, group)?;
    let after = Configs(before.0.clone()).with(values);
    let mut expiries = Vec::new();
    if !has_waits(kafka)? {
        return Ok(expiries);
    }
    for topic in topics(kafka) {
        let configs = Configs::read(kafka, ResourceKind::Topic, &topic)?;
        let expiry = |group: &Configs| share_wait_expiry(&topic, &group.0, &configs.0);
        expiries.extend(if_new(expiry(&before), expiry(&after)));
    }
    Ok(expiries)
}

/// A conflict that exists already was accepted earlier.
fn if_new(before: Option<String>, after: Option<String>) -> Option<String> {
    after.filter(|after| before.as_ref() != Some(after))
}

fn changes_waits(values: &[(&str, &str)]) -> bool {
    values.iter().any(|(name, _)| [BACKOFF, BACKOFF_MAX, DELAY, DELIVERY_LIMIT].contains(name))
}

/// The topics in which a group has state. The group may not exist yet.
fn topics_of(kafka: &mut Kafka, group: &str) -> BTreeSet<String> {
    share_offsets_of(kafka, group).unwrap_or_default().partitions.into_iter().map(|(topic, _)| topic).collect_set()
}

/// The warnings for adding partitions to a topic that groups with key order read.
pub fn ordering_warnings(kafka: &mut Kafka, topic: &str) -> Vec<String> {
    let text = format!(
        "it keeps the order of each key, and more partitions of {topic} move keys; new records can overtake \
         unfinished ones, so let its lag reach 0 first, with the producers stopped"
    );
    let find = |configs: &Configs| Vec::from_iter(has_key_order(configs).then(|| text.clone()));
    kafka.with_timeout(LOOKUP_TIMEOUT, |kafka| for_readers(kafka, topic, &find)).unwrap_or_default()
}

/// The conflicts of `topic` with the share groups that have state in it.
fn reader_warnings(kafka: &mut Kafka, topic: &str, values: &[(&str, &str)]) -> Result<Vec<String>, Failure> {
    let topic_configs = Configs::read(kafka, ResourceKind::Topic, topic)?.with(values);
    for_readers(kafka, topic, &|configs| share_wait_warnings(topic, &configs.0, &topic_configs.0))
}

/// The warnings that `find` has for the share groups with state in `topic`. Groups that cannot be read are skipped.
fn for_readers(kafka: &mut Kafka, topic: &str, find: &dyn Fn(&Configs) -> Vec<String>) -> Result<Vec<String>, Failure> {
    if !has_waits(kafka)? {
        return Ok(Vec::new());
    }
    let groups = list_groups(kafka, &[], &["Share".to_owned()])?;
    let entities: Vec<Entity> = groups.iter().map(|listed| Entity::Group(listed.group.clone())).collect();
    let described = describe_configs(kafka, &entities, Documented::No)?;
    let mut warnings = Vec::new();
    for (listed, settings) in groups.iter().zip(described) {
        let Ok(settings) = settings else { continue };
        let configs =
            Configs(settings.into_iter().filter_map(|config| Some((config.name, config.value?))).collect_map());
        let conflicts = find(&configs);
        if conflicts.is_empty() {
            continue;
        }
        let partitions = share_offsets_of(kafka, &listed.group).unwrap_or_default().partitions;
        if partitions.iter().any(|(name, _)| name == topic) {
            let group = excerpt(&listed.group);
            warnings.extend(conflicts.iter().map(|text| format!("share group {}: {text}", group.escape_debug())));
        }
    }
    Ok(warnings)
}

fn check_group(kafka: &mut Kafka, reporter: &dyn Reporter, group: &str, values: &[(&str, &str)]) {
    if !changes_waits(values) {
        return;
    }
    check(kafka, reporter, group, |kafka| {
        let configs = Configs::read(kafka, ResourceKind::Group, group)?.with(values);
        let mut warnings = Vec::new();
        if !can_wait(&configs) {
            return Ok(warnings);
        }
        let topics = topics_of(kafka, group);
        if topics.is_empty() && configs.positive(DELAY).is_some() {
            reporter.note(&format!(
                "No topics of group {group} are known yet; they need {TIMESTAMP_TYPE}=LogAppendTime and a \
                 retention.ms above the delay"
            ));
        }
        for topic in &topics {
            warnings.extend(topic_warnings(kafka, &configs, topic)?);
        }
        Ok(warnings)
    });
}

/// Prints the warnings of `find`. Its failure is no error, because the user may lack the right to read configs.
fn check(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    name: &str,
    find: impl FnOnce(&mut Kafka) -> Result<Vec<String>, Failure>,
) {
    match kafka.with_timeout(LOOKUP_TIMEOUT, find) {
        Ok(warnings) => warnings.iter().for_each(|warning| reporter.warn(warning)),
        Err(failure) => tracing::debug!("cannot check the waits of {name}: {failure}"),
    }
}

pub(super) fn topic_warnings(kafka: &mut Kafka, configs: &Configs, topic: &str) -> Result<Vec<String>, Failure> {
    if !can_wait(configs) {
        return Ok(Vec::new());
    }
    Ok(share_wait_warnings(topic, &configs.0, &Configs::read(kafka, ResourceKind::Topic, topic)?.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_cli_base::report::Silent;

    #[test]
    fn a_denial_names_the_flag_the_right_and_the_command() {
        let options =
            WaitOptions { retry_backoff: None, retry_backoff_max: None, delay: None, ordering: Some("key".into()) };
        let denial = Failure::from_error_code(ErrorCode::GroupAuthorizationFailed, "group g", None);
        let failure = options.explain_denial(denial, "g");
        assert!(failure.message.contains("--ordering needs ALTER_CONFIGS"), "{failure}");
        assert!(failure.hint.unwrap().contains("`kq config set group g share.ordering=key`"));
    }

    #[test]
    fn only_the_backoff_has_a_fallback() {
        let second = Some(Duration::from_secs(1));
        let backoff = WaitOptions { retry_backoff: second, retry_backoff_max: second, delay: None, ordering: None };
        assert!(backoff.fall_back(&Silent).is_ok());
        assert!(WaitOptions { delay: second, ..backoff.clone() }.fall_back(&Silent).is_err());
        assert!(WaitOptions { ordering: Some("key".into()), ..backoff }.fall_back(&Silent).is_err());
    }
}
