//! Groups changes into requests, and sends them. Each request gets the whole timeout.

use crate::admin::acls::{ITEMS_PER_REQUEST_MAX, create_acls, delete_acls, exactly};
use crate::admin::backup::back_up_topics;
use crate::admin::configs::{Bootstrap, ValidateOnly, alter_many_configs};
use crate::admin::owners::alter_claims;
use crate::admin::propagation::await_partition_counts;
use crate::admin::quotas::alter_many_quotas;
use crate::admin::topics::alter::create_many_partitions;
use crate::admin::topics::create::create_many_topics;
use crate::admin::topics::delete::delete_topics_by_id;
use crate::admin::users::{delete_credentials, set_credentials};
use crate::connection::{Kafka, Outcomes};
use crate::resources::change::{Change, Step};
use crate::resources::passwords::Passwords;
use crate::resources::plan::schema_graph::Graph;
use crate::resources::{Target, snapshot};
use kq::api::create_partitions::CreatePartitionsTopic;
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_registry::api::Level;

/// The assumed partition count of a topic whose count the plan lacks.
const PARTITIONS_ASSUMED: usize = 20;

/// Splits changes into runs of one phase whose metadata records fit one request.
pub(crate) fn batches(changes: &[Change]) -> impl Iterator<Item = &[Change]> {
    let records = |change: &Change| match &change.step {
        Step::CreateTopic { partitions, .. } | Step::AddPartitions(partitions) => {
            1 + change.fields.len() + usize::try_from(*partitions).unwrap_or(PARTITIONS_ASSUMED)
        }
        Step::DeleteTopic { .. } => PARTITIONS_ASSUMED,
        Step::AlterConfig(..) | Step::AlterQuotas(..) => 1 + change.fields.len(),
        Step::AddAcl(_) | Step::RemoveAcl(_) => 1,
        _ => ITEMS_PER_REQUEST_MAX,
    };
    let mut total = 0;
    changes.chunk_by(move |last, next| {
        total += records(last);
        let fits = last.phase == next.phase && total + records(next) <= ITEMS_PER_REQUEST_MAX;
        total = if fits { total } else { 0 };
        fits
    })
}

/// The items of a batch, whose changes all have the same type of step.
fn items<'a, T>(batch: &[&'a Change], item: impl Fn(&'a str, &'a Step) -> Option<T>) -> Vec<T> {
    batch.iter().map(|change| item(&change.name, &change.step).expect("a phase has one type of step")).collect()
}

/// A change that brokers cannot validate passes.
pub(crate) fn validate(kafka: &mut Kafka, batch: &[&Change]) -> Result<Outcomes, Failure> {
    Ok(send_validatable(kafka, batch, true)?.unwrap_or_else(|| vec![Ok(()); batch.len()]))
}

/// Returns `None` for a type of request without `validate_only`.
fn send_validatable(kafka: &mut Kafka, batch: &[&Change], validate_only: bool) -> Result<Option<Outcomes>, Failure> {
    kafka.reset_deadline();
    let mut outcomes = match batch[0].step {
        Step::CreateTopic { .. } => {
            let topics = items(batch, |name, step| {
                let Step::CreateTopic { partitions, replication_factor, config } = step else { return None };
                let configs = config.iter().map(|(name, value)| CreatableTopicConfig {
                    name: name.as_str().into(),
                    value: Some(value.as_str().into()),
                });
                Some(CreatableTopic {
                    name: name.into(),
                    num_partitions: *partitions,
                    replication_factor: *replication_factor,
                    assignments: Vec::new(),
                    configs: configs.collect(),
                })
            });
            create_many_topics(kafka, &topics, validate_only)?
        }
        Step::AddPartitions(_) => {
            let topics = items(batch, |name, step| {
                let Step::AddPartitions(count) = step else { return None };
                Some(CreatePartitionsTopic { name: name.into(), count: *count, assignments: None })
            });
            create_many_partitions(kafka, &topics, validate_only)?
        }
        Step::AlterConfig(..) => {
            let entities = items(batch, |_, step| {
                let Step::AlterConfig(entity, changes) = step else { return None };
                Some((entity, changes.as_slice()))
            });
            alter_many_configs(kafka, Bootstrap::Brokers, &entities, ValidateOnly::from(validate_only))?
        }
        Step::AlterQuotas(..) => {
            let entities = items(batch, |_, step| {
                let Step::AlterQuotas(entity, changes) = step else { return None };
                Some((entity, changes.iter().map(|(name, limit)| (name.as_str(), *limit)).collect()))
            });
            alter_many_quotas(kafka, Bootstrap::Brokers, &entities, validate_only)?
        }
        Step::AlterClaims(ref changes) => vec![alter_claims(kafka, changes, validate_only)],
        _ => return Ok(None),
    };
    // A lost response or another client causes this. The final comparison shows whether the topic is as declared.
    for outcome in &mut outcomes {
        if outcome.as_ref().is_err_and(|failure| failure.is(ErrorCode::TopicAlreadyExists)) {
            *outcome = Ok(());
        }
    }
    if let Some(last) = outcomes.iter().rposition(Result::is_ok).map(|index| batch[index]).filter(|_| !validate_only)
        && let Step::CreateTopic { partitions, .. } | Step::AddPartitions(partitions) = last.step
    {
        await_partition_counts(kafka, std::slice::from_ref(&last.name), |count| count >= partitions.max(1) as usize);
    }
    Ok(Some(outcomes))
}

pub(crate) struct Sender<'a> {
    pub target: &'a mut Target,
    pub passwords: &'a Passwords,
    /// Learns the numbers of the versions as they are registered.
    pub schemas: Graph,
}

impl Sender<'_> {
    pub(crate) fn send(&mut self, batch: &[&Change]) -> Result<Outcomes, Failure> {
        let kafka = &mut self.target.kafka;
        let Change { name, step, .. } = batch[0];
        if let Some(outcomes) = send_validatable(kafka, batch, false)? {
            return Ok(outcomes);
        }
        let acls = || {
            items(batch, |_, step| if let Step::AddAcl(acl) | Step::RemoveAcl(acl) = step { Some(acl) } else { None })
        };
        let outcome = match step {
            Step::DeleteTopic { .. } => return delete_topics(kafka, batch),
            Step::AddAcl(_) => {
                Ok(create_acls(kafka, Bootstrap::Brokers, &Vec::from_iter(acls().into_iter().cloned()))?)
            }
            Step::RemoveAcl(_) => {
                Ok(delete_acls(kafka, Bootstrap::Brokers, &Vec::from_iter(acls().into_iter().map(exactly)))?)
            }
            Step::SetCredentials(credentials) => {
                set_credentials(kafka, Bootstrap::Brokers, credentials, &self.passwords[name])
            }
            Step::DeleteCredentials(mechanisms) => delete_credentials(kafka, Bootstrap::Brokers, name, mechanisms),
            Step::SetSchemaSettings { subject, level, normalize } => {
                self.target.registry()?.set_config(subject.as_deref(), level.map(Level::name), *normalize)
            }
            Step::Register(index) => self.register(name, *index),
            Step::DeleteSubject => self.target.registry()?.delete(name, None, false).map(drop),
            other => unreachable!("{other:?} is sent elsewhere"),
        };
        Ok(vec![outcome; batch.len()])
    }

    fn register(&mut self, subject: &str, index: usize) -> Result<(), Failure> {
        let unknown = || Failure::new("BAD_ANSWER", "the registry has not named the version of a reference");
        let schema = self.schemas.resolved(index).ok_or_else(unknown)?;
        self.schemas.versions[index].number =
            self.target.registry()?.register(subject, &schema, false, (None, None))?.1;
        Ok(())
    }
}

fn delete_topics(kafka: &mut Kafka, batch: &[&Change]) -> Result<Outcomes, Failure> {
    let backed_up = batch.iter().filter(|change| matches!(change.step, Step::DeleteTopic { is_backed_up: true, .. }));
    let names: Vec<String> = backed_up.map(|change| change.name.clone()).collect();
    if !names.is_empty() {
        // The plan has promised a backup.
        back_up_topics(kafka, &names).map_err(|failure| {
            let message = format!("no topic is deleted while its backup is incomplete: {failure}");
            Failure { message, ..failure }.hint("see `kq backup status`, or use `kq topic delete`")
        })?;
    }
    let now = snapshot::written(kafka, batch.iter().map(|change| &change.name))?;
    let has_grown =
        |it: &Change| matches!(it.step, Step::DeleteTopic { written, .. } if now.get(&it.name) != Some(&written));
    if let Some(change) = batch.iter().find(|change| has_grown(change)) {
        let message = format!("topic {} is not deleted: it has got records since the plan", change.name);
        return Err(Failure::new("TOPIC_IN_USE", message).hint("stop its producers, or declare it"));
    }
    let topics =
        items(batch, |name, step| if let Step::DeleteTopic { id, .. } = step { Some((name, *id)) } else { None });
    let outcomes = delete_topics_by_id(kafka, &topics)?;
    if let Some(last) = outcomes.iter().rposition(Result::is_ok) {
        await_partition_counts(kafka, std::slice::from_ref(&batch[last].name), |count| count == 0);
    }
    Ok(outcomes)
}
