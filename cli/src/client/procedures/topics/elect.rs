//! Runs leader elections, or predicts their failures for a dry run.

use crate::admin::moves::{Results, elect_leaders};
use crate::connection::{Kafka, TopicPartition};
use crate::procedures::handover::{Pending, accepted, await_elections};
use crate::records::offsets::select_partitions;
use kq::client::Partition;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;

/// Election type.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, clap::ValueEnum)]
pub enum Kind {
    /// Elect the first replica, if it is in sync
    #[default]
    Preferred,
    /// For partitions without a leader, elect any live replica. Records may be lost
    Unclean,
}

impl Kind {
    /// Whether the partition needs an election of this type.
    pub fn is_needed(self, partition: &Partition) -> bool {
        match self {
            Kind::Preferred => partition.leader != partition.replicas.first().copied(),
            Kind::Unclean => partition.leader.is_none(),
        }
    }
}

/// Runs the elections and waits for the new leaders. Also returns the accepted elections whose handover is pending.
pub fn elect(kafka: &mut Kafka, kind: Kind, wanted: &[TopicPartition]) -> Result<(Results, Pending), Failure> {
    let election_type = if kind == Kind::Unclean { 1 } else { 0 };
    let results = elect_leaders(kafka, election_type, wanted)?;

    // Callers also show the current leaders of the partitions whose election was refused.
    let mut names: Vec<&String> = results.keys().map(|partition| &partition.0).collect();
    names.dedup();
    kafka.refresh(&names)?;

    let pending = await_elections(kafka, kind, accepted(&results))?;
    // An unclean election has no handover, so only the broker's metadata can be behind.
    Ok((results, if kind == Kind::Unclean { Pending::new() } else { pending }))
}

/// Returns the failures that the elections would have.
pub fn predict_failures(kafka: &Kafka, kind: Kind, scope: &[(TopicPartition, Partition)]) -> Results {
    let mut results = Results::new();
    for (topic_partition, partition) in scope.iter().filter(|(_, partition)| kind.is_needed(partition)) {
        // ElectLeaders has no validate-only mode, so a dry run repeats the controller's check here.
        let is_up = |id: &i32| kafka.cluster.brokers.contains_key(id) && !partition.offline.contains(id);
        let code = match kind {
            Kind::Preferred
                if !partition.replicas.first().is_some_and(|id| is_up(id) && partition.isr.contains(id)) =>
            {
                ErrorCode::PreferredLeaderNotAvailable
            }
            Kind::Unclean if !partition.replicas.iter().any(is_up) => ErrorCode::EligibleLeadersNotAvailable,
            _ => continue,
        };
        results.insert(
            topic_partition.clone(),
            Err(Failure::from_error_code(
                code,
                format!("topic {}, partition {}", topic_partition.0, topic_partition.1),
                None,
            )),
        );
    }
    results
}

/// Returns the selected partitions.
pub fn scope(
    kafka: &mut Kafka,
    topics: &[String],
    chosen: &[i32],
) -> Result<Vec<(TopicPartition, Partition)>, Failure> {
    if topics.is_empty() {
        kafka.refresh_all()?;
    } else {
        kafka.refresh(topics)?;
    }
    let names: Vec<String> = match topics {
        [] => kafka.cluster.topics.keys().cloned().collect(),
        names => names.to_vec(),
    };
    let mut scope = Vec::new();
    for name in &names {
        kafka.topic(name)?;
        let partitions = select_partitions(kafka, name, chosen)?;
        scope.extend(
            partitions
                .into_iter()
                .filter_map(|partition| Some((partition.clone(), kafka.partition(&partition)?.clone()))),
        );
    }
    Ok(scope)
}

/// Returns the partition's leader from the cached metadata.
pub fn leader_of(kafka: &Kafka, partition: &TopicPartition) -> Option<i32> {
    kafka.partition(partition)?.leader
}
