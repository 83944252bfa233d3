//! Lists the backups in a cluster's remote store, and restores topics, settings and group offsets from them.
//!
//! Every step adds only what is missing, so an interrupted restore continues when it is run again.

mod drills;
mod offsets;
pub mod preflight;
pub mod select;
mod space;
mod uploads;

pub use drills::without_drills;
pub use offsets::{GroupOutcome, restore_offsets};
pub use uploads::plan;

use crate::admin::backup::{Gap, Topic, alter_backup, backup_status, inspect_backup, verify_backup};
use crate::connection::{Kafka, To, TopicPartition, UNREACHABLE, check, is_no_response};
use crate::records::offsets::{LATEST, list_offsets};
use kq::api::alter_backup::AlterBackupRequest;
use kq::api::describe_backup::{DescribeBackup, DescribeBackupRequest};
use kq::api::list_backups::{ListBackups, ListBackupsRequest, ListedBackup, ListedTopic};
use kq::api::restore_backup::{
    RestorablePartition, RestorableTopic, RestorableTopicResult, RestoreBackup, RestoreBackupRequest,
};
use kq_base::collections::{CollectSet, SharedSort};
use kq_base::types::{ErrorCode, Uuid};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::time::now_us;
use kq_cli_base::wait::Wait;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The values of a request's `until` that are not a time.
const UNTIL_CONSISTENT: i64 = -1;
const UNTIL_LATEST: i64 = -2;

/// The number of topics in one request, and so the step of the progress display.
const TOPICS_PER_REQUEST: usize = 200;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const ACTIVATION_WAIT: Duration = Duration::from_secs(10);
const HEARTBEAT_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Every running cluster changes its heartbeat within this time.
const HEARTBEAT_WAIT_MS_MAX: u64 = 40_000;

/// The backup of one cluster.
#[derive(Clone, Debug, Default)]
pub struct Backup {
    pub id: Uuid,
    /// Why it cannot be read.
    pub error: Option<String>,
    pub cluster_id: String,
    /// It belongs to the cluster that the client is connected to.
    pub is_own: bool,
    pub written_at: i64,
    /// When another cluster's last heartbeat expires, or 0.
    pub heartbeat_expires_at: i64,
    /// The time of its newest restore point.
    pub point_at: Option<i64>,
    /// Its cluster began as a copy of this backup, as in a drill.
    pub copied_from: Option<Uuid>,
    /// What is wrong with its metadata or its restore points.
    pub damage: Vec<String>,
    pub configs: i32,
    pub acls: i32,
    pub credentials: i32,
    pub quotas: i32,
    pub topics: Vec<Topic>,
}

/// How topics are restored.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub new_name: Option<String>,
    pub until: Option<i64>,
    /// Leave the objects in the bucket to their owner.
    pub copy: bool,
    /// Keep the transactions after the restore point.
    pub latest: bool,
}

/// The controller's answer for one topic.
#[derive(Debug)]
pub struct Outcome {
    pub topic: Topic,
    /// The name of the restored topic.
    pub name: String,
    pub failure: Option<Failure>,
    /// An earlier run created the topic.
    pub was_restored: bool,
    pub is_in_place: bool,
    /// The topic's objects belong to another cluster, which loses them.
    pub takes_over: bool,
    pub replication_factor: i16,
    pub partitions: Vec<RestorablePartition>,
    pub warnings: Vec<String>,
}

impl Outcome {
    /// Whether this run creates the topic.
    fn is_new(&self) -> bool {
        self.failure.is_none() && !self.was_restored
    }

    /// The number of offsets, which is the number of records unless the topic is compacted or has transactions.
    pub fn offsets(&self) -> i64 {
        self.partitions.iter().map(|partition| partition.end_offset - partition.start_offset).sum()
    }

    pub fn size_bytes(&self) -> i64 {
        self.partitions.iter().map(|partition| partition.size_bytes).sum()
    }

    pub fn newest_timestamp(&self) -> Option<i64> {
        self.partitions.iter().map(|partition| partition.max_timestamp).max().filter(|at| *at >= 0)
    }
}

/// Lists the backups, newest first.
///
/// # Errors
/// The broker has no remote store, or cannot list it.
pub fn list(kafka: &mut Kafka) -> Result<Vec<Backup>, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<ListBackups>().is_err() {
        let failure = Failure::new(ErrorCode::UnsupportedVersion.name(), "the broker does not support backups");
        return Err(failure.hint("`kq restore` needs kqd 0.3.0 or later"));
    }
    let answer = kafka.call::<ListBackups>(To::Any, &ListBackupsRequest::default()).map_err(|failure| {
        match is_no_response(&failure) {
            true => failure.hint("the broker may not reach the remote store; see `kq cluster health`"),
            false => failure,
        }
    })?;
    let response = answer.read()?;
    check(response.error_code, "cannot list the backups", response.error_message.as_deref())?;
    let mut backups: Vec<Backup> = response.backups.iter().map(read_backup).collect();
    backups.shared_sort_by_key(|backup| std::cmp::Reverse(backup.written_at));
    Ok(backups)
}

/// Like [`list`], with each backup's restore point and origin.
///
/// # Errors
/// As [`list`].
pub fn list_with_points(kafka: &mut Kafka) -> Result<Vec<Backup>, Failure> {
    let mut backups = list(kafka)?;
    for backup in backups.iter_mut().filter(|backup| backup.error.is_none()) {
        let findings = inspect_backup(kafka, backup.id)?;
        backup.point_at = findings.point_at;
        backup.copied_from = findings.copied_from;
        backup.damage = findings.gaps.into_iter().map(|gap| gap.reason).collect();
    }
    Ok(backups)
}

/// Records that the restores with these commands have begun and ended. The cluster is unhealthy in between.
///
/// # Errors
/// The controller cannot be reached.
pub fn track(kafka: &mut Kafka, begun: &[String], ended: &[String]) -> Result<(), Failure> {
    kafka.reset_deadline();
    // A controller becomes active soon after its election, but never if it has no remote store or another one.
    let wait = Wait::every(POLL_INTERVAL).within(ACTIVATION_WAIT);
    loop {
        match backup_status(kafka)? {
            Some(status) if status.is_active => break,
            Some(_) if !wait.is_expired() => wait.pause(),
            _ => return Ok(()),
        }
    }
    kafka.reset_deadline();
    let [begun_restores, ended_restores] =
        [begun, ended].map(|all| all.iter().map(|command| command.as_str().into()).collect());
    alter_backup(kafka, &AlterBackupRequest { begun_restores, ended_restores, reset_store: false }).map(drop)
}

/// The offsets that the copies of these topics have skipped.
///
/// # Errors
/// The bucket cannot be listed.
pub fn gaps(kafka: &mut Kafka, outcomes: &[Outcome]) -> Result<Vec<Gap>, Failure> {
    kafka.reset_deadline();
    let mut gaps = verify_backup(kafka, To::Any, &Default::default())?.gaps;
    gaps.retain(|gap| outcomes.iter().any(|outcome| outcome.name == gap.topic));
    gaps.shared_sort_by_key(|gap| {
        (gap.topic.clone(), gap.partition, gap.offsets.as_ref().map(|offsets| *offsets.start()))
    });
    Ok(gaps)
}

fn read_backup(backup: &ListedBackup<'_>) -> Backup {
    let topic = |topic: &ListedTopic<'_>| Topic {
        backup_id: backup.backup_id,
        id: topic.topic_id,
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        is_tiered: topic.is_tiered,
        is_compacted: topic.is_compacted,
        deleted_at: (topic.deleted_at >= 0).then_some(topic.deleted_at),
        is_replaced: topic.is_replaced,
    };
    let mut topics: Vec<Topic> = backup.topics.iter().map(topic).collect();
    topics.shared_sort_by(|a, b| (&a.name, a.deleted_at).cmp(&(&b.name, b.deleted_at)));
    Backup {
        id: backup.backup_id,
        error: backup.error_message.as_deref().map(str::to_owned),
        cluster_id: backup.cluster_id.to_string(),
        is_own: backup.is_own,
        written_at: backup.written_at,
        heartbeat_expires_at: backup.heartbeat_expires_at,
        configs: backup.configs,
        acls: backup.acls,
        credentials: backup.credentials,
        quotas: backup.quotas,
        topics,
        ..Backup::default()
    }
}

/// Has the controller create the topics, or only check them. Their records may still be on their way afterwards.
///
/// # Errors
/// The controller cannot be reached, or cannot read a backup. Other failures are in the outcomes.
pub fn restore_topics(
    kafka: &mut Kafka,
    topics: &[Topic],
    options: &Options,
    validate_only: bool,
    reporter: &dyn Reporter,
) -> Result<Vec<Outcome>, Failure> {
    let progress =
        reporter.progress(if validate_only { "reading manifests" } else { "creating topics" }, topics.len() as u64);
    let mut outcomes = Vec::new();
    for chunk in topics.chunk_by(|a, b| a.backup_id == b.backup_id).flat_map(|all| all.chunks(TOPICS_PER_REQUEST)) {
        let new_name = options.new_name.as_deref();
        let wanted = |topic: &Topic| RestorableTopic { topic_id: topic.id, new_name: new_name.map(Into::into) };
        let request = RestoreBackupRequest {
            backup_id: chunk[0].backup_id,
            validate_only,
            copy: options.copy,
            until: options.until.unwrap_or(if options.latest { UNTIL_LATEST } else { UNTIL_CONSISTENT }),
            topics: chunk.iter().map(wanted).collect(),
            ..Default::default()
        };
        for (topic, result) in chunk.iter().zip(submit(kafka, request)?) {
            let what = format!("topic {}", topic.name);
            let failure = check(result.error_code, &what, result.error_message.as_deref()).err().map(|failure| {
                match failure.is(ErrorCode::TopicAlreadyExists) {
                    true => failure.hint("restore it under another name with --as, or delete the existing topic first"),
                    false => failure,
                }
            });
            let warnings = result.error_message.as_deref().filter(|_| failure.is_none()).unwrap_or_default();
            outcomes.push(Outcome {
                warnings: warnings.lines().map(str::to_owned).collect(),
                topic: topic.clone(),
                name: new_name.unwrap_or(&topic.name).to_owned(),
                failure,
                was_restored: result.was_restored,
                is_in_place: result.is_in_place,
                takes_over: result.takes_over,
                replication_factor: result.replication_factor,
                partitions: result.partitions,
            });
        }
        progress(outcomes.len() as u64);
    }
    Ok(outcomes)
}

/// The time within which the cluster of a backup changes its heartbeat, if it is running.
fn heartbeat_ms(kafka: &mut Kafka, heartbeat_of: Uuid) -> u64 {
    let answer = kafka.call::<DescribeBackup>(To::Any, &DescribeBackupRequest { heartbeat_of }).ok();
    let stored = answer.and_then(|answer| u64::try_from(answer.read().ok()?.heartbeat_ms).ok());
    stored.filter(|ms| (1..HEARTBEAT_WAIT_MS_MAX).contains(ms)).unwrap_or(HEARTBEAT_WAIT_MS_MAX)
}

/// Watches the heartbeat of each cluster that may own objects that `plan` takes over, until it must have changed. The
/// time in it is another machine's, so it shows nothing.
///
/// # Errors
/// Such a cluster is still running, or the backups cannot be listed.
pub fn check_owners_stopped(kafka: &mut Kafka, plan: &[Outcome], reporter: &dyn Reporter) -> Result<(), Failure> {
    let taken = plan.iter().filter(|outcome| outcome.takes_over && outcome.failure.is_none());
    let taken: BTreeSet<Uuid> = taken.map(|outcome| outcome.topic.id).collect_set();
    if taken.is_empty() {
        return Ok(());
    }
    kafka.reset_deadline();
    // The owner may be a cluster that has restored the chosen backup.
    let mut owners = list(kafka)?;
    owners.retain(|backup| backup.topics.iter().any(|topic| taken.contains(&topic.id)));
    owners.retain(|owner| owner.heartbeat_expires_at != 0);
    let Some(wait_ms) = owners.iter().map(|owner| heartbeat_ms(kafka, owner.id)).max() else { return Ok(()) };
    reporter.note(&format!("waiting up to {} s to see that the other cluster has stopped", wait_ms.div_ceil(1000)));
    let mut wait = Wait::every(HEARTBEAT_POLL_INTERVAL).within(Duration::from_millis(wait_ms));
    let has_renewed = |backup: &Backup| {
        owners.iter().any(|owner| {
            owner.id == backup.id && ![0, owner.heartbeat_expires_at].contains(&backup.heartbeat_expires_at)
        })
    };
    while !wait.is_expired() {
        wait.set_interval(wait.left().min(HEARTBEAT_POLL_INTERVAL));
        wait.pause();
        kafka.reset_deadline();
        if let Some(owner) = list(kafka)?.into_iter().find(has_renewed) {
            let message = format!("cluster {} is still running, and would lose its objects", owner.cluster_id);
            let hint = "add --copy to leave them to it, or stop that cluster for good";
            return Err(Failure::new("CLUSTER_RUNNING", message).hint(hint));
        }
    }
    Ok(())
}

/// Sets the brokers' defaults and the groups' configs that have no value.
///
/// # Errors
/// The controller cannot be reached, cannot read the backup, or refuses the change.
pub fn restore_configs(kafka: &mut Kafka, backup_id: Uuid) -> Result<(), Failure> {
    submit(kafka, RestoreBackupRequest { backup_id, configs: true, ..Default::default() }).map(drop)
}

/// Adds the ACLs, SCRAM credentials and quotas that do not exist.
///
/// # Errors
/// As [`restore_configs`].
pub fn restore_security(kafka: &mut Kafka, backup_id: Uuid) -> Result<(), Failure> {
    submit(kafka, RestoreBackupRequest { backup_id, security: true, ..Default::default() }).map(drop)
}

/// Sends a request and polls for its result. The timeout restarts while the controller reports that it is working.
fn submit(
    kafka: &mut Kafka,
    mut request: RestoreBackupRequest<'_>,
) -> Result<Vec<RestorableTopicResult<'static>>, Failure> {
    let mut is_running = false;
    kafka.reset_deadline();
    loop {
        if !is_running {
            request.request_id = now_us() ^ (i64::from(std::process::id()) << 40);
        }
        let poll = RestoreBackupRequest { request_id: request.request_id, ..Default::default() };
        let failure = match kafka.call::<RestoreBackup>(To::Any, if is_running { &poll } else { &request }) {
            Ok(answer) => {
                let response = answer.read()?;
                match check(response.error_code, "cannot restore", response.error_message.as_deref()) {
                    Ok(()) if response.is_done => return Ok(response.topics.into_iter().map(owned).collect()),
                    Ok(()) => None,
                    Err(failure) if failure.is(ErrorCode::NotController) => Some(failure),
                    Err(failure) => return Err(failure),
                }
            }
            Err(failure) if is_no_response(&failure) || failure.code == UNREACHABLE => Some(failure),
            Err(failure) => return Err(failure),
        };
        is_running = failure.is_none();
        let wait = Wait::every(POLL_INTERVAL).until(kafka.deadline());
        match failure {
            Some(failure) if wait.left() <= POLL_INTERVAL => return Err(failure),
            Some(_) => {}
            None => kafka.reset_deadline(),
        }
        wait.pause();
    }
}

fn owned(result: RestorableTopicResult<'_>) -> RestorableTopicResult<'static> {
    RestorableTopicResult {
        error_code: result.error_code,
        error_message: result.error_message.map(|message| message.into_owned().into()),
        was_restored: result.was_restored,
        is_in_place: result.is_in_place,
        takes_over: result.takes_over,
        replication_factor: result.replication_factor,
        partitions: result.partitions,
    }
}

/// Waits until consumers can read every restored record. The timeout restarts whenever a partition advances. A topic
/// that stalls gets a failure.
///
/// # Errors
/// No broker can be reached.
pub fn await_records(kafka: &mut Kafka, outcomes: &mut [Outcome], reporter: &dyn Reporter) -> Result<(), Failure> {
    // The offset that each unfinished partition has reached, and its end.
    let mut open: BTreeMap<TopicPartition, (i64, i64)> = BTreeMap::new();
    for outcome in outcomes.iter().filter(|outcome| outcome.failure.is_none()) {
        for (index, partition) in (0..).zip(&outcome.partitions) {
            open.insert((outcome.name.clone(), index), (partition.start_offset, partition.end_offset));
        }
    }
    let remaining = |open: &BTreeMap<TopicPartition, (i64, i64)>| -> u64 {
        open.values().map(|(reached, end)| (end - reached).max(0) as u64 + 1).sum()
    };
    let total = remaining(&open);
    let progress = reporter.progress("restoring records", total);
    let timeout = kafka.settings().timeout;
    let mut wait = Wait::every(POLL_INTERVAL).within(timeout);
    while !open.is_empty() && !wait.is_expired() {
        let before = remaining(&open);
        let partitions = open.keys().cloned().collect::<Vec<_>>();
        let mut names: Vec<&str> = partitions.iter().map(|(name, _)| name.as_str()).collect();
        names.dedup();
        kafka.reset_deadline();
        kafka.refresh(&names)?;
        // A partition without a leader must not hold back the others.
        let ends = kafka.with_timeout(Duration::from_secs(2), |kafka| list_offsets(kafka, &partitions, LATEST));
        for (partition, found) in ends.unwrap_or_default() {
            let (Ok((offset, _)), Some((reached, end))) = (found, open.get_mut(&partition)) else { continue };
            *reached = offset.max(*reached);
            if offset >= *end {
                open.remove(&partition);
            }
        }
        if remaining(&open) < before {
            wait.restart();
            progress(total - remaining(&open));
        }
        wait.pause();
    }
    for outcome in outcomes.iter_mut().filter(|outcome| outcome.failure.is_none()) {
        let first = open.range((outcome.name.clone(), 0)..=(outcome.name.clone(), i32::MAX)).next();
        outcome.failure = first.map(|((name, index), (reached, end))| {
            Failure::timed_out(format!("topic {name}, partition {index} stays at offset {reached} of {end}")).hint(
                "the brokers keep trying; see `kq cluster health` and the leader's log, then run this command again",
            )
        });
    }
    Ok(())
}
