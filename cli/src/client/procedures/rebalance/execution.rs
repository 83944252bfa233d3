//! Carries out a plan, as a series of steps that are each polled until they are done.

use super::snapshot::replica_sizes;
use super::{Goal, PartitionChange, Progress, RebalancePlan};
use crate::admin::demotion::list_demotions;
use crate::admin::moves::{self, Reassignments, ReplicationFactorPolicy, Results, alter_reassignments, list_moves};
use crate::connection::{Kafka, TopicPartition, UNREACHABLE, is_no_response};
use crate::procedures::copy_progress::{CopyProgress, SIZES_TIMEOUT};
use crate::procedures::handover::{HANDOVER_WAIT_MAX, Pending, accepted};
use crate::procedures::placement::Assignments;
use crate::procedures::reassignment::format_partitions;
use crate::procedures::throttle;
use crate::procedures::topics::reassign::{Throttle, start};
use kq_base::collections::{CollectMap, CollectSet, SharedSort};
use kq_base::limits::Backoff;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind, unless_denied};
use kq_cli_base::report::Reporter;
use kq_cli_base::wait;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

/// Replicas, old and new, of the reassignments in progress at one time. This limits the extra disk space, and keeps a
/// topic's throttled replicas within the 32 KiB of a config value.
const IN_PROGRESS_REPLICAS_MAX: usize = 1_500;
/// Number of partitions in one ElectLeaders request.
const ELECTION_PARTITIONS_MAX: usize = 1_000;
/// Kafka's election type for the preferred leader.
const PREFERRED_ELECTION: i8 = 0;
/// The interval between polls, which grows while a step waits.
const POLL_BACKOFF: Backoff = Backoff::new(50, 500);
/// Minimum interval between progress reports.
const REPORT_INTERVAL_MIN: Duration = Duration::from_millis(400);
/// How long a broker or the controller may be unavailable, such as for a restart.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// Time for a completed change to reach the brokers' metadata.
const METADATA_WAIT_MAX: Duration = Duration::from_secs(15);
/// How long the number of partitions without their preferred leader may fail to decrease.
const ELECTION_WAIT_MAX: Duration = Duration::from_secs(60);

/// The outcome of one poll of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Done,
    /// The step made progress, and should be polled again soon.
    Advanced,
    Waiting,
}

/// The part of the cluster that a run is responsible for.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    /// A rebalance, which takes over all reassignments and elects the preferred leaders.
    Cluster,
    /// New replication factors for these topics. Other reassignments keep their throttles, and are not waited for.
    Topics { names: &'a [String], reporter: &'a dyn Reporter },
}

/// The new replicas of partitions, as [`alter_reassignments`] takes them.
type Requests = BTreeMap<TopicPartition, Option<Vec<i32>>>;

type Entry<'a> = (&'a TopicPartition, &'a PartitionChange);

struct Execution<'a> {
    plan: &'a RebalancePlan,
    goal: &'a Goal,
    scope: Scope<'a>,
    report: &'a mut dyn FnMut(&Progress) -> bool,
    progress: Progress,
    copy: CopyProgress,
    reported_at: Option<Instant>,
    /// When the current step started or last advanced.
    advanced_at: Instant,
    /// Reassignments to submit. Those that replace one in progress come first.
    pending: VecDeque<Entry<'a>>,
    /// Topics whose throttled replicas may have to be removed with the next batch.
    throttled_topics: BTreeSet<String>,
    /// The first reassignment that the controller rejected. No batch is submitted after it.
    rejection: Option<Failure>,
    /// The fewest partitions seen without their preferred leader.
    unelected: usize,
    /// Accepted elections whose handover outlasted the wait.
    handovers: Pending,
}

/// Runs a plan, and leaves the latest metadata of all topics in the client's cache. Returns the pending handovers.
///
/// # Errors
/// See [`super::execute`].
pub(crate) fn run(
    kafka: &mut Kafka,
    plan: &RebalancePlan,
    goal: &Goal,
    scope: Scope<'_>,
    report: &mut dyn FnMut(&Progress) -> bool,
) -> Result<Pending, Failure> {
    let mut pending: Vec<Entry<'_>> =
        plan.partitions.iter().filter(|(_, change)| change.target != change.basis).collect();
    pending.shared_sort_by_key(|(_, change)| !change.was_moving());
    let mut execution = Execution {
        plan,
        goal,
        scope,
        report,
        progress: Progress {
            partitions_done: 0,
            partitions: plan.partitions.len(),
            bytes_done: 0,
            bytes: plan.bytes(),
        },
        copy: CopyProgress::default(),
        reported_at: None,
        advanced_at: Instant::now(),
        pending: pending.into(),
        throttled_topics: BTreeSet::new(),
        rejection: None,
        unelected: usize::MAX,
        handovers: Pending::new(),
    };
    let result = execution.run_steps(kafka);
    if result.is_err() {
        // Reassignments in progress stay throttled. If this cleanup fails, the next run repeats it.
        kafka.reset_deadline();
        if list_moves(kafka).is_ok_and(|moves| moves.is_empty()) {
            let _ = throttle::remove_unused(kafka, &[], &goal.drain);
        }
    }
    result.map(|()| execution.handovers)
}

impl<'a> Execution<'a> {
    fn run_steps(&mut self, kafka: &mut Kafka) -> Result<(), Failure> {
        self.poll(kafka, Self::set_rates)?;
        self.poll(kafka, Self::reassign)?;
        if let Some(failure) = self.rejection.take() {
            return Err(failure);
        }
        self.poll(kafka, Self::confirm_replicas)?;
        self.poll(kafka, Self::remove_throttle)?;
        if matches!(self.scope, Scope::Cluster) {
            self.poll(kafka, Self::elect_leaders)?;
        }
        // Nothing is left to interrupt.
        (self.report)(&self.progress);
        Ok(())
    }

    /// Repeats a step until it is done. A step can be repeated after any failure.
    fn poll(
        &mut self,
        kafka: &mut Kafka,
        step: impl Fn(&mut Self, &mut Kafka) -> Result<Status, Failure>,
    ) -> Result<(), Failure> {
        let mut idle_polls: u32 = 0;
        let mut failing_since: Option<Instant> = None;
        self.advanced_at = Instant::now();
        loop {
            if self.reported_at.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL_MIN) {
                self.reported_at = Some(Instant::now());
                if !(self.report)(&self.progress) {
                    return Err(self.interruption());
                }
            }
            kafka.reset_deadline();
            match step(self, kafka) {
                Ok(Status::Done) => return Ok(()),
                Ok(Status::Advanced) => {
                    idle_polls = 0;
                    failing_since = None;
                    self.advanced_at = Instant::now();
                }
                Ok(Status::Waiting) => failing_since = None,
                Err(failure) => {
                    let outage = failing_since.get_or_insert_with(Instant::now).elapsed();
                    if !is_transient(&failure) || outage >= OUTAGE_MAX {
                        return Err(failure);
                    }
                    tracing::debug!("rebalance: retrying after: {failure}");
                }
            }
            wait::pause(POLL_BACKOFF.delay(idle_polls));
            idle_polls = idle_polls.saturating_add(1);
        }
    }

    fn interruption(&self) -> Failure {
        let Progress { partitions_done, partitions, .. } = self.progress;
        let what = match self.scope {
            Scope::Cluster => "the rebalance",
            Scope::Topics { .. } => "the change of the replication factor",
        };
        let message = format!("{what} was interrupted after {partitions_done} of {partitions} partitions");
        let failure = Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, message) };
        if partitions_done < partitions { failure.hint(self.copy.hint(Instant::now())) } else { failure }
    }

    fn rate(&self) -> Option<u64> {
        self.goal.throttle.filter(|rate| *rate > 0)
    }

    /// Applies this run's rate, which also changes or lifts the throttle on the reassignments of an earlier run.
    fn set_rates(&mut self, kafka: &mut Kafka) -> Result<Status, Failure> {
        if let Scope::Topics { names, reporter } = self.scope {
            let moves = self.moves(kafka)?;
            if self.rate().is_some() {
                self.start_resizing(reporter, kafka, &Requests::new(), &moves)?;
            } else if !moves.is_empty() {
                throttle::set_lists(kafka, names, &throttle::Lists::new(), &Reassignments::new())?;
            }
        } else if self.rate().is_some() && self.plan.replica_moves() > 0 {
            throttle::set_rebalance_rate(kafka, self.rate(), &self.goal.drain)?;
        } else if self.plan.leftover_throttle {
            throttle::set_rebalance_rate(kafka, None, &self.goal.drain)?;
        }
        Ok(Status::Done)
    }

    /// Returns the reassignments in progress that this run waits for.
    fn moves(&self, kafka: &mut Kafka) -> Result<Reassignments, Failure> {
        let mut moves = list_moves(kafka)?;
        if matches!(self.scope, Scope::Topics { .. }) {
            moves.retain(|partition, _| self.plan.partitions.contains_key(partition));
        }
        Ok(moves)
    }

    /// Starts `requests`, and throttles them and this run's `moves` in the way of `kq topic move`.
    fn start_resizing(
        &self,
        reporter: &dyn Reporter,
        kafka: &mut Kafka,
        requests: &Requests,
        moves: &Reassignments,
    ) -> Result<Results, Failure> {
        let mut before = Assignments::new();
        let mut after = Assignments::new();
        for partition in requests.keys().chain(moves.keys()) {
            let change = &self.plan.partitions[partition];
            if change.adding().next().is_some() {
                before.insert(partition.clone(), change.origin.clone());
                after.insert(partition.clone(), change.target.clone());
            }
        }

        let rate = self.rate().filter(|_| !after.is_empty());
        let limit = rate.map(|rate| Throttle { rate, before: &before, after: &after });
        start(reporter, kafka, requests, ReplicationFactorPolicy::MayChange, limit)
    }

    /// Submits a batch when there is room for one. Done when no reassignment is pending or in progress.
    fn reassign(&mut self, kafka: &mut Kafka) -> Result<Status, Failure> {
        let moves = self.moves(kafka)?;
        kafka.refresh::<&str>(&[])?;
        self.measure(kafka, &moves);
        let batch = self.next_batch(&moves);
        if !batch.is_empty() {
            self.submit(kafka, &batch, &moves)?;
            self.pending.drain(..batch.len());
            return Ok(Status::Advanced);
        }
        check_brokers(kafka, &moves)?;
        Ok(if moves.is_empty() { Status::Done } else { Status::Waiting })
    }

    /// Returns the pending reassignments to submit now.
    fn next_batch(&self, moves: &Reassignments) -> Vec<Entry<'a>> {
        let replaces = self.pending.front().is_some_and(|(_, change)| change.was_moving());
        // A replacement cannot wait for room: the reassignment in progress may be copying to a dead broker.
        let mut replicas: usize = if replaces { 0 } else { moves.values().map(|moving| moving.replicas.len()).sum() };
        let mut batch = Vec::new();
        if self.rejection.is_some() || replicas > IN_PROGRESS_REPLICAS_MAX / 2 {
            return batch;
        }
        for &(partition, change) in &self.pending {
            if change.was_moving() != replaces || replicas >= IN_PROGRESS_REPLICAS_MAX {
                break;
            }
            replicas += change.origin.len() + change.adding().count();
            batch.push((partition, change));
        }
        batch
    }

    /// Throttles and starts a batch. Leaves out partitions that were deleted or reassigned since the plan was made.
    fn submit(&mut self, kafka: &mut Kafka, batch: &[Entry<'a>], moves: &Reassignments) -> Result<(), Failure> {
        let mut topics: Vec<&str> = batch.iter().map(|(partition, _)| partition.0.as_str()).collect();
        topics.dedup();
        kafka.refresh(&topics)?;
        let mut origins = Assignments::new();
        let mut copying = Assignments::new();
        let mut reassignments = BTreeMap::new();
        let mut factor = ReplicationFactorPolicy::Fixed;
        for &(partition, change) in batch {
            let Some(replicas) = cached_replicas(kafka, partition, change) else { continue };
            let is_unchanged = match moves.get(partition) {
                Some(moving) => moving.target() == change.basis,
                // The metadata may still list the replicas that a completed reassignment has removed.
                None if change.was_moving() => change.basis.iter().all(|id| replicas.contains(id)),
                None => change.basis == replicas,
            };
            if !is_unchanged {
                continue;
            }
            if change.was_moving() {
                // The reassignment in progress may change the replication factor, and the plan keeps its target's.
                factor = ReplicationFactorPolicy::MayChange;
            }
            if change.adding().next().is_some() {
                origins.insert(partition.clone(), change.origin.clone());
                copying.insert(partition.clone(), change.target.clone());
            }
            reassignments.insert(partition.clone(), Some(change.target.clone()));
        }
        if self.rate().is_some() && matches!(self.scope, Scope::Cluster) {
            let lists = throttle::replicas(&origins, &copying);
            if !lists.is_empty() {
                // A move that has ended since the last batch has removed the rate from the idle brokers.
                throttle::set_rebalance_rate(kafka, self.rate(), &self.goal.drain)?;
            }
            self.throttled_topics.extend(lists.keys().cloned());
            let throttled: Vec<String> = self.throttled_topics.iter().cloned().collect();
            throttle::set_lists(kafka, &throttled, &lists, moves)?;
            let moving: BTreeSet<&String> = moves.keys().map(|partition| &partition.0).collect_set();
            self.throttled_topics.retain(|topic| lists.contains_key(topic) || moving.contains(topic));
        }
        if !reassignments.is_empty() {
            kafka.reset_deadline();
            let results = match self.scope {
                Scope::Cluster => alter_reassignments(kafka, &reassignments, factor)?,
                Scope::Topics { reporter, .. } => self.start_resizing(reporter, kafka, &reassignments, moves)?,
            };
            let mut failures = results.into_values().filter_map(Result::err);
            self.rejection = failures.find(|failure| !failure.is(ErrorCode::UnknownTopicOrPartition));
        }
        Ok(())
    }

    /// Updates the progress from the reassignments in progress and the sizes of their new replicas.
    fn measure(&mut self, kafka: &mut Kafka, moves: &Reassignments) {
        let plan = self.plan;
        let mut unfinished: BTreeMap<&TopicPartition, &PartitionChange> = self.pending.iter().copied().collect_map();
        let mut copying: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
        for partition in moves.keys() {
            let Some(change) = plan.partitions.get(partition) else { continue };
            unfinished.insert(partition, change);
            for id in change.adding() {
                copying.entry(id).or_default().entry(partition.0.as_str()).or_default().push(partition.1);
            }
        }
        let mut left = unfinished.values().map(|change| change.bytes()).fold(0, u64::saturating_add);
        let mut copied = Some(0_u64);
        for (id, partitions) in copying {
            let sizes = kafka.with_timeout(SIZES_TIMEOUT, |kafka| replica_sizes(kafka, id, Some(partitions)));
            let Ok(sizes) = sizes else {
                copied = None;
                continue;
            };
            for (partition, size) in sizes {
                copied = copied.map(|bytes| bytes.saturating_add(size));
                let planned = plan.partitions.get(&partition).map_or(0, |change| change.size_bytes);
                left = left.saturating_sub(size.min(planned));
            }
        }
        kafka.reset_deadline();
        self.copy.record(Instant::now(), unfinished.len(), copied);
        self.progress.partitions_done = self.progress.partitions - unfinished.len();
        self.progress.bytes_done = self.progress.bytes_done.max(self.progress.bytes.saturating_sub(left));
    }

    /// Done when the metadata shows every partition with its target replicas.
    fn confirm_replicas(&mut self, kafka: &mut Kafka) -> Result<Status, Failure> {
        kafka.refresh_all()?;
        let mut differing = Vec::new();
        for (partition, change) in &self.plan.partitions {
            if cached_replicas(kafka, partition, change).is_some_and(|replicas| change.target != replicas) {
                differing.push(partition.clone());
            }
        }
        if differing.is_empty() {
            return Ok(Status::Done);
        }
        self.wait_up_to(METADATA_WAIT_MAX, || {
            let names = format_partitions(&differing);
            Failure::new("CALLED_OFF", format!("another client cancelled or changed the reassignment of {names}"))
                .hint("run the command again to plan from the current assignment")
        })
    }

    /// Done when the brokers no longer show a throttle.
    fn remove_throttle(&mut self, kafka: &mut Kafka) -> Result<Status, Failure> {
        let was_set = match self.scope {
            Scope::Cluster => throttle::remove_unused(kafka, &[], &self.goal.drain)?,
            // A change without a throttle needs no right to the brokers' configs.
            Scope::Topics { names, .. } => unless_denied(throttle::remove_unused(kafka, names, &[]))?,
        };
        if !was_set {
            return Ok(Status::Done);
        }
        self.wait_up_to(OUTAGE_MAX, || {
            Failure::new("THROTTLE", "the replication throttle is still set after its removal")
                .hint("another rebalance may be running; run the command again when it has finished")
        })
    }

    /// Done when the metadata shows every partition led by its preferred replica, unless that is demoted or
    /// takes too long to catch up.
    fn elect_leaders(&mut self, kafka: &mut Kafka) -> Result<Status, Failure> {
        kafka.refresh_all()?;
        let demoted = list_demotions(kafka)?;
        let mut unelected = Vec::new();
        let mut eligible = Vec::new();
        for topic in kafka.cluster.topics.values() {
            for partition in topic.partitions.iter().filter(|one| one.leader != one.replicas.first().copied()) {
                if partition.replicas.first().is_some_and(|preferred| demoted.contains_key(preferred)) {
                    continue;
                }
                unelected.push((topic.name.clone(), partition.index));
                if partition.replicas.first().is_some_and(|preferred| partition.isr.contains(preferred)) {
                    eligible.push((topic.name.clone(), partition.index));
                }
            }
        }
        if unelected.is_empty() {
            return Ok(Status::Done);
        }
        let mut handovers = Pending::new();
        for batch in eligible.chunks(ELECTION_PARTITIONS_MAX) {
            kafka.reset_deadline();
            // The next poll repeats any election that fails.
            handovers.extend(accepted(&moves::elect_leaders(kafka, PREFERRED_ELECTION, batch)?));
        }
        if unelected.len() < self.unelected {
            self.unelected = unelected.len();
            return Ok(Status::Advanced);
        }
        unelected.retain(|partition| !handovers.contains(partition));
        if unelected.is_empty() && self.advanced_at.elapsed() >= HANDOVER_WAIT_MAX {
            self.handovers = handovers;
            return Ok(Status::Done);
        }
        self.wait_up_to(ELECTION_WAIT_MAX, || {
            let message = format!("cannot elect the preferred leader of {}", format_partitions(&unelected));
            Failure::new(ErrorCode::PreferredLeaderNotAvailable.name(), message)
                .hint("the replicas have moved; run the command again when `kq cluster health` shows them in sync")
        })
    }

    fn wait_up_to(&self, limit: Duration, failure: impl FnOnce() -> Failure) -> Result<Status, Failure> {
        if self.advanced_at.elapsed() < limit { Ok(Status::Waiting) } else { Err(failure()) }
    }
}

/// Returns a partition's replicas from the cached metadata, or `None` if its topic was deleted.
fn cached_replicas<'k>(kafka: &'k Kafka, partition: &TopicPartition, change: &PartitionChange) -> Option<&'k [i32]> {
    kafka.cluster.topics.get(&partition.0).filter(|topic| topic.id == change.topic_id)?;
    Some(&kafka.partition(partition)?.replicas)
}

/// Fails if a reassignment cannot complete because a new replica, or every old one, is down.
fn check_brokers(kafka: &Kafka, moves: &Reassignments) -> Result<(), Failure> {
    let is_down = |id: &i32| !kafka.cluster.brokers.contains_key(id);
    for ((topic, index), moving) in moves {
        let origin = moving.origin();
        let source = origin.first().copied().filter(|_| origin.iter().all(is_down));
        if let Some(id) = moving.adding.iter().copied().find(is_down).or(source) {
            let message = format!("broker {id} is down, so the reassignment of {topic}-{index} cannot complete");
            return Err(Failure::new(ErrorCode::BrokerNotAvailable.name(), message)
                .hint("start the broker, then run the command again"));
        }
    }
    Ok(())
}

/// Whether a failure may end when a broker has restarted or a controller has been elected.
fn is_transient(failure: &Failure) -> bool {
    let codes = [ErrorCode::BrokerNotAvailable, ErrorCode::NotController];
    is_no_response(failure) || failure.code == UNREACHABLE || failure.is_any(&codes)
}
