//! `kafka-reassign-partitions.sh`: plans, starts, verifies, cancels and lists reassignments and moves between log
//! directories. Like Kafka's tool, it prints its errors to stdout.

mod arguments;

use super::admin::{self, print};
use super::consumer_groups::hash_order::hash_order;
use super::options;
use super::partition_lists::{join, partition_name, reason, topics_of};
use crate::output::Ui;
use arguments::Options;
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::{ALREADY_REPORTED, Failure, Kind};
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::log_dir_moves::{self, Replica, ReplicaDirs, brokers_of, locate};
use kq_client::admin::moves::{Reassignments, ReplicationFactorPolicy, Results, alter_reassignments, list_moves};
use kq_client::connection::Kafka;
use kq_client::procedures::handover::{await_cancellations, warn_of_pending};
use kq_client::procedures::placement::{Assignments, Storage};
use kq_client::procedures::reassignment_file::{self, Plan};
use kq_client::procedures::topics::reassign;
use kq_client::procedures::{json_files, reassignment, throttle};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

const IN_PROGRESS: &str = "Cannot execute because there is an existing partition assignment.  Use --additional to \
    override this and create a new partition assignment in addition to the existing one. The --additional flag can \
    also be used to change the throttle by resubmitting the current reassignment.";
const VERIFY_PERIODICALLY: &str =
    "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.";

pub(crate) fn main(words: &[OsString]) -> u8 {
    let options = match options::parse::<Options>(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    admin::run(&options.stray, |ui| match run(ui, &options) {
        Err(failure) if failure.code != ALREADY_REPORTED => {
            let causes = join(failure.causes.iter().map(|cause| format!(": {cause}")), "");
            let hint = failure.hint.map(|hint| format!(" (hint: {hint})")).unwrap_or_default();
            fail(ui, &format!("Error: {}{causes}{hint}", failure.message))
        }
        result => result,
    })
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let plan = options.reassignment_json_file.as_deref().map(reassignment_file::read_with_log_dirs).transpose()?;
    let (mut kafka, bootstrap) = options.controllers.client(&options.cluster)?;
    admin::connect(ui, &mut kafka, bootstrap)?;
    match (&plan, &options.topics_to_move_json_file) {
        (Some(plan), _) if options.execute => execute(ui, &mut kafka, options, plan),
        (Some(plan), _) if options.verify => verify(ui, &mut kafka, options, plan),
        (Some(plan), _) => cancel(ui, &mut kafka, options, plan, bootstrap),
        (None, Some(topics)) => generate(ui, &mut kafka, options, topics),
        (None, None) => list(ui, &mut kafka),
    }
}

/// Prints the last line of a failed command.
fn fail(ui: &mut Ui, text: &str) -> Result<(), Failure> {
    print(ui, text)?;
    Err(Failure::already_reported(Kind::Failed, text))
}

fn print_lines(ui: &mut Ui, lines: &[&str]) -> Result<(), Failure> {
    lines.iter().try_for_each(|line| print(ui, line))
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

fn replica_name((broker, partition): &Replica) -> String {
    format!("{}-{broker}", partition_name(partition))
}

/// Returns the current replicas of all partitions of these topics, which must exist.
fn current_replicas(kafka: &mut Kafka, topics: &[String]) -> Result<Assignments, Failure> {
    kafka.refresh(topics)?;
    topics.iter().try_for_each(|name| kafka.topic(name).map(drop))?;
    Ok(reassignment::assignments(kafka, topics))
}

/// Formats replicas as a plan that also restores their current log directories.
fn rollback_plan(kafka: &mut Kafka, current: &Assignments) -> Result<String, Failure> {
    let brokers: BTreeSet<i32> = current.values().flatten().copied().collect_set();
    Ok(reassignment_file::format(current, &locate(kafka, &brokers)?.current))
}

/// Prints `heading` and the error of each partition, and fails, if there are any.
fn check_results(ui: &mut Ui, results: &Results, heading: impl Fn(usize) -> String) -> Result<(), Failure> {
    let errors: Vec<String> = results
        .iter()
        .filter_map(|(partition, result)| {
            Some(format!("{}: {}", partition_name(partition), reason(result.as_ref().err()?)))
        })
        .collect();
    let Some((last, others)) = errors.split_last() else { return Ok(()) };
    print(ui, &heading(errors.len()))?;
    others.iter().try_for_each(|line| print(ui, line))?;
    fail(ui, last)
}

fn list(ui: &mut Ui, kafka: &mut Kafka) -> Result<(), Failure> {
    let moves = list_moves(kafka)?;
    print(ui, if moves.is_empty() { "No partition reassignments found." } else { "Current partition reassignments:" })?;
    for (partition, moving) in &moves {
        let lists = [("replicas", &moving.replicas), ("adding", &moving.adding), ("removing", &moving.removing)];
        let lists = lists.into_iter().filter(|(_, ids)| !ids.is_empty());
        let lists = join(lists.map(|(label, ids)| format!("{label}: {}.", join(ids, ","))), " ");
        print(ui, &format!("{}: {lists}", partition_name(partition)))?;
    }
    Ok(())
}

fn generate(ui: &mut Ui, kafka: &mut Kafka, options: &Options, topics: &Path) -> Result<(), Failure> {
    let ids = options::broker_ids(options.broker_list.as_deref().unwrap_or_default())?;
    let unique: BTreeSet<i32> = ids.iter().copied().collect_set();
    if unique.len() < ids.len() {
        return Err(Failure::usage("--broker-list names a broker twice"));
    }
    let topics = json_files::topics(topics)?;
    let current = current_replicas(kafka, &topics)?;
    let mut brokers = reassignment::live_brokers(kafka);
    brokers.retain(|broker| unique.contains(&broker.id));
    for id in ids.iter().filter(|id| !kafka.cluster.brokers.contains_key(*id)) {
        ui.warn(format!("leaving out broker {id}, which does not exist or is down"));
    }
    if options.disable_rack_aware {
        brokers.iter_mut().for_each(|broker| broker.rack = None);
    }
    if brokers.iter().any(|broker| broker.rack.is_some()) && brokers.iter().any(|broker| broker.rack.is_none()) {
        return Err(Failure::usage("not all brokers have a rack").hint("add --disable-rack-aware"));
    }
    let storage = Storage::fetch(kafka, &Reassignments::new());
    let proposed = storage.spread(&current, &brokers).map_err(|(topic, factor)| {
        let usable = if factor > brokers.len() { "live" } else { "uncordoned" };
        Failure::usage(format!("topic {topic} has {factor} replicas, so --broker-list needs as many {usable} brokers"))
    })?;
    for warning in storage.warnings(&current, &proposed) {
        ui.warn(warning);
    }
    let proposed = reassignment_file::format(&proposed, &ReplicaDirs::new());
    let current = rollback_plan(kafka, &current)?;
    print_lines(ui, &["Current partition replica assignment", &current, ""])?;
    print_lines(ui, &["Proposed partition reassignment configuration", &proposed])
}

fn execute(ui: &mut Ui, kafka: &mut Kafka, options: &Options, plan: &Plan) -> Result<(), Failure> {
    let moves = list_moves(kafka)?;
    if !options.additional && !moves.is_empty() {
        return fail(ui, IN_PROGRESS);
    }
    if let Some(id) = plan.replicas.values().flatten().find(|id| !kafka.cluster.brokers.contains_key(*id)) {
        return fail(ui, &format!("Error: Unknown broker id {id}"));
    }
    let mut current = current_replicas(kafka, &topics_of(plan.replicas.keys()))?;
    current.retain(|partition, _| plan.replicas.contains_key(partition));
    if let Some(missing) = plan.replicas.keys().find(|partition| !current.contains_key(*partition)) {
        return fail(ui, &format!("Error: Unable to find partition: {}", partition_name(missing)));
    }
    let rollback = rollback_plan(kafka, &current)?;
    print_lines(ui, &["Current partition replica assignment", "", &rollback, ""])?;
    print(ui, "Save this to use as the --reassignment-json-file option during rollback")?;
    // The way back must be out before anything changes.
    ui.flush()?;

    // A negative rate means no throttle.
    let [rate, log_dir_rate] =
        [options.throttle, options.replica_alter_log_dirs_throttle].map(|rate| u64::try_from(rate?).ok());
    if let Some(rate) = log_dir_rate {
        let brokers: Vec<i32> = brokers_of(&plan.log_dirs).into_iter().collect();
        let kept = throttle::set_log_dir_rate(kafka, Some(rate), &brokers)?;
        kept.into_iter().for_each(|id| ui.warn(throttle::kept_rate_warning(id)));
    }
    let factor = if options.disallow_replication_factor_change {
        ReplicationFactorPolicy::Fixed
    } else {
        ReplicationFactorPolicy::MayChange
    };
    let origins = reassign::origins(&current, &moves);
    let reassignments: BTreeMap<_, _> =
        plan.replicas.clone().into_iter().map(|(key, target)| (key, Some(target))).collect_map();
    let limit = rate.map(|rate| reassign::Throttle { rate, before: &origins, after: &plan.replicas });
    let results = reassign::start(&*ui, kafka, &reassignments, factor, limit)?;
    if rate.or(log_dir_rate).is_some() {
        print(ui, VERIFY_PERIODICALLY)?;
    }
    for (kind, rate) in [("inter-broker", rate), ("replica-alter-dir", log_dir_rate)] {
        if let Some(rate) = rate {
            print(ui, &format!("The {kind} throttle limit was set to {rate} B/s"))?;
        }
    }
    check_results(ui, &results, |_| "Error reassigning partition(s):".to_owned())?;
    let names = join(reassignments.keys().map(partition_name), ",");
    print(ui, &format!("Successfully started partition reassignment{} for {names}", plural(reassignments.len())))?;
    move_logs(ui, kafka, &plan.log_dirs, options.timeout)
}

fn move_logs(ui: &mut Ui, kafka: &mut Kafka, wanted: &ReplicaDirs, timeout_ms: i64) -> Result<(), Failure> {
    let pending = log_dir_moves::start(kafka, wanted, timeout_ms)?;
    for ((broker, partition), dir) in wanted.iter().filter(|(replica, _)| !pending.contains_key(*replica)) {
        let name = partition_name(partition);
        print(
            ui,
            &format!("Successfully started moving log directory to {dir} for replica {name} with broker {broker} "),
        )?;
    }
    if pending.is_empty() {
        return Ok(());
    }
    let names = join(pending.keys().map(replica_name), ",");
    fail(ui, &format!("Timed out before log directory move{} could be started for: {names}", plural(pending.len())))
}

fn verify(ui: &mut Ui, kafka: &mut Kafka, options: &Options, plan: &Plan) -> Result<(), Failure> {
    let moves = list_moves(kafka)?;
    kafka.refresh(&topics_of(plan.replicas.keys()))?;
    print(ui, "Status of partition reassignment:")?;
    for (partition, target) in &plan.replicas {
        let name = partition_name(partition);
        let current = kafka.partition(partition).map(|state| state.replicas.clone()).unwrap_or_default();
        let line = if moves.contains_key(partition) {
            format!("Reassignment of partition {name} is still in progress.")
        } else if current == *target {
            format!("Reassignment of partition {name} is completed.")
        } else {
            let current = join(current, ",");
            let target = join(target, ",");
            format!(
                "There is no active reassignment of partition {name}, but replica set is {current} rather than \
                 {target}."
            )
        };
        print(ui, &line)?;
    }
    let found = locate(kafka, &brokers_of(&plan.log_dirs))?;
    let mut is_done = moves.is_empty();
    for (replica, target) in &plan.log_dirs {
        let current = found.current.get(replica);
        let future = found.future.get(replica);
        is_done &= current.is_some() && future.is_none();
        print(ui, &log_dir_state(replica, target, current, future))?;
    }
    if plan.log_dirs.is_empty() {
        print(ui, "")?;
    }
    if is_done && !options.preserve_throttles { clear_throttles(ui, kafka, plan) } else { Ok(()) }
}

fn log_dir_state(replica: &Replica, target: &str, current: Option<&String>, future: Option<&String>) -> String {
    let broker = replica.0;
    let partition = partition_name(&replica.1);
    let name = replica_name(replica);
    match (current, future) {
        (None, _) => format!(
            "Partition {partition} is not found in any live log dir on broker {broker}. There is likely an offline \
             log directory on the broker."
        ),
        (_, Some(future)) if future == target => format!("Reassignment of replica {name} is still in progress."),
        (_, Some(future)) => {
            format!("Partition {partition} on broker {broker} is being moved to log dir {future} instead of {target}.")
        }
        (Some(current), None) if current == target => format!("Reassignment of replica {name} completed successfully."),
        (Some(current), None) => {
            format!("Partition {partition} on broker {broker} is not being moved from log dir {current} to {target}.")
        }
    }
}

fn cancel(ui: &mut Ui, kafka: &mut Kafka, options: &Options, plan: &Plan, bootstrap: Bootstrap) -> Result<(), Failure> {
    let active = list_moves(kafka)?.into_keys().filter(|partition| plan.replicas.contains_key(partition));
    let reassignments: BTreeMap<_, _> = active.map(|partition| (partition, None)).collect_map();
    if reassignments.is_empty() {
        print(ui, "None of the specified partition reassignments are active.")?;
    } else {
        let results = alter_reassignments(kafka, &reassignments, ReplicationFactorPolicy::MayChange)?;
        check_results(ui, &results, |count| format!("Error cancelling partition reassignment{} for:", plural(count)))?;
        let pending = await_cancellations(kafka, &results)?;
        warn_of_pending(&*ui, &pending);
        let cancelled: Vec<_> = reassignments.into_keys().filter(|partition| !pending.contains(partition)).collect();
        if !cancelled.is_empty() {
            let names = join(cancelled.iter().map(partition_name), ",");
            print(
                ui,
                &format!("Successfully cancelled partition reassignment{} for: {names}", plural(cancelled.len())),
            )?;
        }
    }
    if bootstrap == Bootstrap::Controllers {
        ui.warn("to remove throttles and cancel moves between log directories, repeat this with --bootstrap-server");
        return Ok(());
    }
    // A move to the current directory cancels the move in progress.
    let found = locate(kafka, &brokers_of(&plan.log_dirs))?;
    let mut moving = found.current;
    moving.retain(|replica, _| plan.log_dirs.contains_key(replica) && found.future.contains_key(replica));
    if moving.is_empty() {
        // Kafka does not end this line.
        ui.text("None of the specified partition moves are active.")?;
    }
    move_logs(ui, kafka, &moving, options.timeout)?;
    if options.preserve_throttles { Ok(()) } else { clear_throttles(ui, kafka, plan) }
}

fn clear_throttles(ui: &mut Ui, kafka: &mut Kafka, plan: &Plan) -> Result<(), Failure> {
    let live: Vec<i32> = kafka.cluster.brokers.keys().copied().collect();
    let brokers = hash_order(live.iter().chain(plan.replicas.values().flatten()).copied());
    let topics = hash_order(topics_of(plan.replicas.keys()));
    print(ui, &format!("Clearing broker-level throttles on broker{} {}", plural(brokers.len()), join(&brokers, ",")))?;
    print(ui, &format!("Clearing topic-level throttles on topic{} {}", plural(topics.len()), topics.join(",")))?;
    throttle::remove_unused(kafka, &topics, &[])?;
    let mut kept = BTreeSet::from_iter(throttle::set_log_dir_rate(kafka, None, &live)?);
    kept.extend(throttle::inspect(kafka, None, &[])?.kept);
    kept.into_iter().for_each(|id| ui.warn(throttle::kept_rate_warning(id)));
    Ok(())
}
