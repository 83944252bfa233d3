//! The state of a cluster's own backup, uploads on demand, and checks of the bucket.

use super::remote_logs::has_remote_store;
use crate::connection::{Kafka, To, check};
use kq::api::alter_backup::{AlterBackup, AlterBackupRequest};
use kq::api::describe_backup::{DescribeBackup, DescribeBackupRequest};
use kq::api::verify_backup::{VerifyBackup, VerifyBackupRequest};
use kq_base::types::{ErrorCode, Uuid};
use kq_cli_base::failure::Failure;
use kq_cli_base::wait::Wait;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How far a backup may exceed its maximum age, which covers an election.
const AGE_SLACK_MS: i64 = 5_000;

/// A topic in a backup.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    pub backup_id: Uuid,
    pub id: Uuid,
    pub name: String,
    pub partitions: i32,
    pub replication_factor: i16,
    pub is_tiered: bool,
    pub is_compacted: bool,
    pub deleted_at: Option<i64>,
    /// A restored copy has taken its place.
    pub is_replaced: bool,
}

/// What a restore would bring back.
#[derive(Clone, Debug)]
pub struct Status {
    /// The controller takes restore points.
    pub is_active: bool,
    /// The number of the last restore point, or 0.
    pub point: i64,
    pub age_ms: i64,
    pub max_age_ms: i64,
    /// Why the next restore point is not complete.
    pub obstacle: Option<String>,
    /// The command that continues each.
    pub unfinished_restores: Vec<String>,
}

/// Something that is missing or damaged.
#[derive(Clone, Debug)]
pub struct Gap {
    /// Empty for the metadata and the restore points.
    pub topic: String,
    pub partition: i32,
    pub offsets: Option<RangeInclusive<i64>>,
    pub reason: String,
}

/// The result of one check.
#[derive(Debug, Default)]
pub struct Findings {
    pub point_at: Option<i64>,
    pub copied_from: Option<Uuid>,
    pub next_offset: Option<i64>,
    pub gaps: Vec<Gap>,
}

impl Status {
    pub fn problems(&self) -> Vec<String> {
        let is_late = match self.point {
            0 if !self.is_active => self.age_ms > AGE_SLACK_MS,
            _ => self.age_ms - AGE_SLACK_MS > self.max_age_ms,
        };
        let state = if self.point == 0 {
            "the backup has no restore point"
        } else {
            "the last restore point is older than remote.log.backup.max.age.ms"
        };
        let late = is_late.then(|| self.obstacle.as_ref().map_or(state.to_owned(), |why| format!("{state}: {why}")));
        let unfinished =
            |command| format!("a restore is unfinished: continue it with `{command}`, or run `kq restore --abandon`");
        late.into_iter().chain(self.unfinished_restores.iter().map(unfinished)).collect()
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(offsets) = &self.offsets {
            write!(f, "{}-{}, offsets {} to {}: ", self.topic, self.partition, offsets.start(), offsets.end())?;
        }
        f.write_str(&self.reason)
    }
}

/// `None` if the broker has no store, or is no kqd of release 0.4.0 or later.
///
/// # Errors
/// No broker responds, or the client may not describe the cluster.
pub fn backup_status(kafka: &mut Kafka) -> Result<Option<Status>, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<DescribeBackup>().is_err() || !has_remote_store(kafka)? {
        return Ok(None);
    }
    let answer = kafka.call::<DescribeBackup>(To::Any, &DescribeBackupRequest::default())?;
    let response = answer.read()?;
    check(response.error_code, "cannot describe the backup", None)?;
    Ok(Some(Status {
        is_active: response.is_active,
        point: response.last_point,
        age_ms: response.age_ms,
        max_age_ms: response.max_age_ms,
        obstacle: response.problem.as_deref().map(str::to_owned),
        unfinished_restores: response.unfinished_restores.iter().map(ToString::to_string).collect(),
    }))
}

/// Sends a change to the controller, which then takes a restore point. Returns a number below that point's.
///
/// # Errors
/// The controller cannot be reached, or refuses.
pub fn alter_backup(kafka: &mut Kafka, request: &AlterBackupRequest<'_>) -> Result<i64, Failure> {
    let mut retry = kafka.retry();
    loop {
        let answer = kafka.call::<AlterBackup>(To::Any, request)?;
        let response = answer.read()?;
        if ErrorCode::from_code(response.error_code) != ErrorCode::NotController
            || !retry.after_error(ErrorCode::NotController, "backup")
        {
            return check(response.error_code, "backup", response.error_message.as_deref()).map(|()| response.point);
        }
    }
}

/// Waits until the bucket has everything that was written before. Returns `None` as [`backup_status`] does.
///
/// # Errors
/// The deadline passes, or the client may not alter the cluster.
pub fn back_up_now(kafka: &mut Kafka) -> Result<Option<Status>, Failure> {
    let mut before = None;
    while let Some(status) = backup_status(kafka)? {
        match before {
            Some(before) if status.point > before => return Ok(Some(status)),
            None if status.is_active => before = Some(alter_backup(kafka, &AlterBackupRequest::default())?),
            _ => {}
        }
        // Each request may extend the deadline of the client.
        let wait = Wait::every(POLL_INTERVAL).until(kafka.deadline() - 4 * POLL_INTERVAL);
        if !wait.next_attempt() {
            let why = status.obstacle.map(|why| format!(": {why}")).unwrap_or_default();
            return Err(Failure::timed_out(format!("the backup is not complete yet{why}"))
                .hint("`kq backup status` shows any obstacle; if there is none, raise --timeout"));
        }
    }
    Ok(None)
}

/// Has a broker check the bucket. A broker of release 0.3.0 finds nothing.
///
/// # Errors
/// The broker or the store fails.
pub(crate) fn verify_backup(kafka: &mut Kafka, to: To, request: &VerifyBackupRequest) -> Result<Findings, Failure> {
    if kafka.link(to)?.connection().version_of::<VerifyBackup>().is_err() {
        return Ok(Findings::default());
    }
    let mut retry = kafka.retry();
    loop {
        let answer = kafka.call::<VerifyBackup>(to, request)?;
        let response = answer.read()?;
        if ErrorCode::from_code(response.error_code) == ErrorCode::InvalidUpdateVersion
            && retry.pause("the backup changes while it is being checked")
        {
            continue;
        }
        check(response.error_code, "cannot check the bucket", response.error_message.as_deref())?;
        let gaps = response.gaps.iter().map(|gap| Gap {
            topic: gap.topic.to_string(),
            partition: gap.partition_index,
            offsets: (gap.start_offset < gap.end_offset).then(|| gap.start_offset..=gap.end_offset - 1),
            reason: gap.reason.to_string(),
        });
        return Ok(Findings {
            point_at: Some(response.point_at).filter(|at| *at >= 0),
            copied_from: Some(response.copied_from).filter(|id| !id.is_zero()),
            next_offset: Some(response.next_offset).filter(|offset| *offset >= 0),
            gaps: gaps.collect(),
        });
    }
}

/// Checks a backup's metadata and its newest restore point.
///
/// # Errors
/// As [`verify_backup`].
pub fn inspect_backup(kafka: &mut Kafka, backup_id: Uuid) -> Result<Findings, Failure> {
    kafka.reset_deadline();
    verify_backup(kafka, To::Any, &VerifyBackupRequest { backup_id, ..Default::default() })
}

/// Lists or reads a partition's objects. Its leader does that if the metadata has one, and so learns of any damage.
///
/// # Errors
/// As [`verify_backup`].
pub fn verify_partition(
    kafka: &mut Kafka,
    topic: &Topic,
    partition_index: i32,
    reads: bool,
) -> Result<Vec<Gap>, Failure> {
    let live = kafka.cluster.topics.get(&topic.name).filter(|live| live.id == topic.id);
    let leader = live.and_then(|live| live.partitions.get(partition_index as usize)?.leader).map(To::Broker);
    let serves = |to: &To| kafka.link(*to).is_ok_and(|link| link.connection().version_of::<VerifyBackup>().is_ok());
    let to = leader.filter(serves).unwrap_or(To::Any);
    let mut next = Some(if reads { 0 } else { -1 });
    let mut gaps = Vec::new();
    while let Some(offset) = next {
        let request = VerifyBackupRequest { backup_id: topic.backup_id, topic_id: topic.id, partition_index, offset };
        let findings = verify_backup(kafka, to, &request)?;
        gaps.extend(findings.gaps.into_iter().map(|gap| Gap { topic: topic.name.clone(), ..gap }));
        next = findings.next_offset.inspect(|_| kafka.reset_deadline());
    }
    Ok(gaps)
}

/// Uploads everything, and checks that the objects of these topics exist. They must be in the metadata.
///
/// # Errors
/// A restore would not bring back all of their records.
pub fn back_up_topics(kafka: &mut Kafka, names: &[String]) -> Result<(), Failure> {
    if back_up_now(kafka)?.is_none() {
        return Ok(());
    }
    for name in names {
        let Some(live) = kafka.cluster.topics.get(name) else { continue };
        let topic = Topic { id: live.id, name: name.clone(), ..Topic::default() };
        for index in 0..live.partitions.len() as i32 {
            if let Some(gap) = verify_partition(kafka, &topic, index, false)?.iter().find(|gap| gap.offsets.is_some()) {
                return Err(Failure::new("BACKUP_DAMAGED", gap.to_string()));
            }
        }
    }
    Ok(())
}

/// Waits for [`back_up_topics`] for a limited time, and returns a warning if the backup may be incomplete.
pub fn back_up_before_deletion(kafka: &mut Kafka, names: &[String]) -> Option<String> {
    const UPLOAD_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);
    let failure = kafka.with_timeout(UPLOAD_TIMEOUT, |kafka| back_up_topics(kafka, names)).err()?;
    Some(format!("`kq restore` may not bring back all records: {}", failure.message))
}
