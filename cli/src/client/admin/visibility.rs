//! Checks whether a listing is complete. Brokers leave out what the login may not describe, and the groups and transactional
//! IDs of a coordinator that is offline, both without an error.
//!
//! No request returns a login's rights on all names. But the ACLs divide the names into classes that have the same decision,
//! so the broker is asked about one name of each class. That needs neither the login's principal nor the broker's settings.

use super::acls::list_acls;
use crate::connection::{Kafka, To, request_topics};
use kq::api::describe_acls::DescribeAcls;
use kq::api::describe_transactions::{DescribeTransactions, DescribeTransactionsRequest};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq_base::collections::CollectSet;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_group::OFFSETS_TOPIC;
use kq_security::acl::{Acl, AclFilter, PatternType, ResourceKind, WILDCARD};
use kq_txn::STATE_TOPIC;
use std::collections::BTreeSet;

/// The characters of a topic's name. One of them sets a probe apart from the longer names in the ACLs.
const NAME_CHARACTERS: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
const PROBE_SUFFIX: &str = "-kq-probe-of-rights";
const NAMES_PER_REQUEST: usize = 1000;

/// # Errors
/// Metadata may omit a topic.
pub fn sees_all_topics(kafka: &mut Kafka) -> Result<(), Failure> {
    sees_all(kafka, ResourceKind::Topic, "topic", |kafka, names| Ok(!hidden_topics(kafka, names)?.is_empty()))
}

/// # Errors
/// ListTransactions may omit a transactional ID.
pub fn sees_all_transactional_ids(kafka: &mut Kafka) -> Result<(), Failure> {
    sees_all(kafka, ResourceKind::TransactionalId, "transactional ID", |kafka, names| {
        let request =
            DescribeTransactionsRequest { transactional_ids: names.iter().map(|id| id.as_str().into()).collect() };
        let answer = kafka.call::<DescribeTransactions>(To::Any, &request)?;
        let denied = ErrorCode::TransactionalIdAuthorizationFailed.code();
        Ok(answer.read()?.transaction_states.iter().any(|state| state.error_code == denied))
    })?;
    sees_all_coordinators(kafka, STATE_TOPIC)
}

/// # Errors
/// ListGroups may omit a group. It shows all of them to a login that may describe the cluster.
pub(crate) fn sees_all_groups(kafka: &mut Kafka) -> Result<(), Failure> {
    acls_of(kafka, ResourceKind::Cluster, "group")?;
    sees_all_coordinators(kafka, OFFSETS_TOPIC)
}

/// Those of `names` that the login may not describe, whether or not they exist.
///
/// # Errors
/// No broker answers.
pub(crate) fn hidden_topics(kafka: &mut Kafka, names: &[String]) -> Result<Vec<String>, Failure> {
    let request =
        MetadataRequest { topics: Some(request_topics(names)), allow_auto_topic_creation: false, ..Default::default() };
    let answer = kafka.call::<Metadata>(To::Any, &request)?;
    let response = answer.read()?;
    let hidden = response.topics.iter().filter(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code());
    Ok(hidden.filter_map(|topic| topic.name.as_deref().map(str::to_owned)).collect())
}

fn sees_all(
    kafka: &mut Kafka,
    kind: ResourceKind,
    noun: &str,
    is_any_hidden: impl Fn(&mut Kafka, &[String]) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let Some(acls) = acls_of(kafka, kind, noun)? else { return Ok(()) };
    let names_of =
        |pattern| acls.iter().filter(|acl| acl.pattern == pattern).map(|acl| acl.name.as_str()).collect_set();
    for names in
        one_name_per_class(&names_of(PatternType::Literal), &names_of(PatternType::Prefixed)).chunks(NAMES_PER_REQUEST)
    {
        if is_any_hidden(kafka, names)? {
            let failure = Failure::new("HIDDEN", format!("this login may not describe every {noun}"));
            return Err(failure.hint(format!("use a login that has DESCRIBE on every {noun}")));
        }
    }
    Ok(())
}

/// Each literal is a class. So are the other names that share their longest prefix, and those without a prefix.
fn one_name_per_class(literals: &BTreeSet<&str>, prefixes: &BTreeSet<&str>) -> Vec<String> {
    let mut names: Vec<String> =
        literals.iter().filter(|name| **name != WILDCARD).map(|name| (*name).to_owned()).collect();
    for prefix in prefixes.iter().copied().chain([""]) {
        let is_in_class = |name: &String| {
            let mut longer_prefixes = (prefix.len() + 1..=name.len()).map(|end| &name[..end]);
            !literals.contains(name.as_str()) && !longer_prefixes.any(|longer| prefixes.contains(longer))
        };
        let mut probes = NAME_CHARACTERS.chars().map(|first| format!("{prefix}{first}{PROBE_SUFFIX}"));
        names.push(probes.find(is_in_class).unwrap_or_else(|| format!("{prefix}{PROBE_SUFFIX}")));
    }
    names
}

/// `None` if the cluster has no authorizer, or is so old that it refuses a listing instead of filtering it.
fn acls_of(kafka: &mut Kafka, kind: ResourceKind, noun: &str) -> Result<Option<Vec<Acl>>, Failure> {
    kafka.reset_deadline();
    if !kafka.supports::<DescribeAcls>(To::Any, 0)? {
        return Ok(None);
    }
    match list_acls(kafka, To::Any, &AclFilter { kind: Some(kind), ..AclFilter::default() }) {
        Ok(acls) => Ok(Some(acls)),
        Err(failure) if failure.is(ErrorCode::SecurityDisabled) => Ok(None),
        Err(failure) if failure.is(ErrorCode::ClusterAuthorizationFailed) => {
            let message = format!("this login may not describe the cluster, so ACLs may hide a {noun} from it");
            Err(Failure::new(&failure.code, message).hint("use a login that has DESCRIBE on the cluster"))
        }
        Err(failure) => Err(failure),
    }
}

/// A login that may not describe the coordinators' topic goes by the brokers: each partition has a leader while all are up.
fn sees_all_coordinators(kafka: &mut Kafka, topic: &str) -> Result<(), Failure> {
    kafka.refresh(&[topic])?;
    let is_led = kafka.topic(topic).map(|found| found.partitions.iter().all(|partition| partition.leader.is_some()));
    let (code, message) = match is_led {
        Ok(true) => return Ok(()),
        Ok(false) => (
            ErrorCode::CoordinatorNotAvailable,
            format!("a partition of {topic} has no leader, so its coordinator is offline"),
        ),
        Err(failure) if failure.is(ErrorCode::UnknownTopicOrPartition) => return Ok(()),
        Err(failure) if !failure.is_authorization() => return Err(failure),
        Err(_) if super::brokers::are_all_up(kafka)? => return Ok(()),
        Err(_) => (
            ErrorCode::TopicAuthorizationFailed,
            format!(
                "a broker may be down, and this login lacks DESCRIBE on {topic} to see whether a coordinator is offline"
            ),
        ),
    };
    Err(Failure::new(code.name(), message).hint("see `kq cluster health`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_matches_no_acl_of_another_class() {
        let literals = BTreeSet::from(["*", "b-kq-probe-of-rights"]);
        let names = one_name_per_class(&literals, &BTreeSet::from(["a", "aa-kq"]));
        let beginnings: Vec<&str> = names.iter().filter_map(|name| name.strip_suffix(PROBE_SUFFIX)).collect();
        assert_eq!(beginnings, ["b", "ab", "aa-kqa", "c"]);
    }
}
