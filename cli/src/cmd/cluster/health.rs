//! `kq cluster health`.

use super::fleet::connect_to_topology;
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, Format, OutputSchema, Ui, section};
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind};
use kq_cli_base::shell::quoted;
use kq_cli_base::signal::stop_flag_on;
use kq_cli_base::stall;
use kq_cli_base::time::parse_duration;
use kq_cli_base::wait::{self, PauseEnd};
use kq_client::admin::problems::METADATA_LOST;
use kq_client::admin::quorum::ZOOKEEPER_HINT;
use kq_client::procedures::health::{Health, fetch_health};
use kq_fleet::addressing;
use serde_json::{Value, json};
use signal_hook::consts::SIGINT;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// Timeout of one health check when polling.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Check that all brokers are up, all replicas are in sync and the remote store works; exit with 10 if not
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exit codes: 0 healthy, 10 unhealthy, 1 no broker is reachable, 124 not healthy within --timeout \
         (with --exit-when-healthy).\n\nExamples:\n  kq cluster health\n  kq cluster health --exit-when-healthy \
         --timeout 2m\n  kq cluster health --watch\n  kq cluster health --topology prod.toml"
)]
pub(crate) struct Args {
    /// Wait until the cluster is healthy, up to --timeout if given
    #[arg(long)]
    exit_when_healthy: bool,
    /// Print the status again whenever it changes, until interrupted
    #[arg(long)]
    watch: bool,
    /// Time between checks
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "500ms")]
    interval: Duration,
    /// Connect to the brokers in this topology file, and expect all of them to be registered
    #[arg(long, value_name = "FILE", conflicts_with = "bootstrap_server", help_heading = "Connection")]
    topology: Option<PathBuf>,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Summary {
    health: Health,
    is_table: bool,
}

/// A node id as an output value. Tables show `id=0`, because a bare number among counts would read as a count.
pub(super) fn node_id(id: i32, is_table: bool) -> Value {
    if is_table { json!(format!("id={id}")) } else { json!(id) }
}

const SUMMARY: &[Column<Summary>] = &[
    Column::new("health", "string: healthy or unhealthy", |s| {
        json!(if s.health.reasons().is_empty() { "healthy" } else { "unhealthy" })
    }),
    Column::new("controller", "integer or null: id of the active controller", |s| {
        json!(s.health.controller.map(|id| node_id(id, s.is_table)))
    }),
    Column::new("brokers", "integer: number of registered brokers", |s| json!(s.health.brokers)),
    Column::new("fenced", "list of integers: ids of registered brokers that are down", |s| {
        s.health.fenced.iter().map(|id| node_id(*id, s.is_table)).collect()
    }),
    Column::new("topics", "integer: number of topics, including internal ones", |s| json!(s.health.topics)),
    Column::new("partitions", "integer: total number of partitions", |s| json!(s.health.partitions)),
    Column::new("leaderless", "integer: partitions without a leader", |s| json!(s.health.leaderless)),
    Column::new("under_min_isr", "integer: partitions below min.insync.replicas, which reject acks=all", |s| {
        json!(s.health.under_min_isr)
    }),
    Column::new("under_replicated", "integer: partitions with out-of-sync replicas", |s| {
        json!(s.health.under_replicated)
    }),
    Column::wide("moving", "integer: partitions being reassigned", |s| json!(s.health.moving)),
];

struct Reason(String);

const REASONS: &[Column<Reason>] = &[Column::new("reason", "string: why the cluster is unhealthy", |r| json!(r.0))];

const WARNINGS: &[Column<Reason>] =
    &[Column::new("warning", "string: a problem that does not affect service yet", |r| json!(r.0))];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::sections(&[
        section("summary", SUMMARY, &[]),
        section("reasons", REASONS, &[]),
        section("warnings", WARNINGS, &[]),
    ])
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    if args.watch && matches!(ui.format(), Format::Json | Format::Yaml) {
        return Err(Failure::usage("--watch does not support JSON or YAML output")
            .hint("use -o tsv, or run the command repeatedly"));
    }
    let begin = Instant::now();
    let deadline = args.common.timeout.get().map(|timeout| begin + timeout);
    let again = args.watch || args.exit_when_healthy;
    // A single check installs no handler, so Ctrl-C ends it immediately.
    let stop = if again { stop_flag_on(&[SIGINT])? } else { Arc::default() };
    let topology = args.topology.clone().or_else(|| addressing::fallback_topology(ui, &args.common.connect.sources()));
    let (mut kafka, expected) = connect_to_topology(ui, ctx, &args.common, topology.as_deref())?;
    let mut shown = None;
    loop {
        if again {
            let look_until = Instant::now() + CHECK_TIMEOUT;
            kafka.set_deadline(deadline.map_or(look_until, |deadline| deadline.min(look_until)));
        }
        let health = match fetch_health(&mut kafka) {
            Ok(mut health) => {
                health.expect_brokers(&expected, &kafka);
                health
            }
            // Brokers may be starting, or an election may be in progress.
            Err(failure) if args.exit_when_healthy && failure.kind != Kind::Usage => {
                tracing::debug!("health check failed: {failure}");
                stall::retrying(begin, stall::describe(&failure));
                sleep_until_next_check(args, deadline, &stop, std::slice::from_ref(&failure.message))?;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        let reasons = health.reasons();
        let done = !again || (args.exit_when_healthy && reasons.is_empty());
        if done || (args.watch && shown.as_ref() != Some(&health)) {
            if shown.is_some() && ui.is_for_people() {
                ui.text("\n")?;
            }
            show(ui, std::slice::from_ref(&health))?;
            ui.flush()?;
            health.warnings().iter().for_each(|warning| ui.warn(warning));
        }
        if done {
            let start = topology
                .as_ref()
                .map(|path| format!("kq cluster start --topology {}", quoted(&path.to_string_lossy())));
            return verdict(&health)
                .map_err(|failure| without_repetition(ui, failure))
                .map_err(|failure| advise_start(failure, &health, start.or(kafka.settings().start_command())));
        }
        if !args.watch {
            stall::retrying(begin, reasons.join("; "));
        }
        shown = Some(health);
        sleep_until_next_check(args, deadline, &stop, &reasons)?;
    }
}

fn show(ui: &mut Ui, health: &[Health]) -> Result<(), Failure> {
    let reasons: Vec<Reason> =
        health.iter().flat_map(Health::reasons).map(|reason| Reason(ui.advice(&reason))).collect();
    let is_table = ui.is_for_people();
    let summary: Vec<Summary> = health.iter().map(|health| Summary { health: health.clone(), is_table }).collect();
    if is_table && reasons.is_empty() {
        return ui.rows(SUMMARY, &summary);
    }
    let mut sections = vec![section("summary", SUMMARY, &summary), section("reasons", REASONS, &reasons)];
    // The other formats keep their rows, and have the warnings only on stderr.
    if matches!(ui.format(), Format::Json | Format::Yaml) {
        let warnings: Vec<Reason> =
            health.iter().flat_map(Health::warnings).map(|warning| Reason(ui.advice(&warning))).collect();
        sections.push(section("warnings", WARNINGS, &warnings));
    }
    ui.sections(&sections)
}

fn verdict(health: &Health) -> Result<(), Failure> {
    let reasons = health.reasons();
    if reasons.is_empty() {
        return Ok(());
    }
    let message = format!("the cluster is unhealthy: {}", reasons.join("; "));
    let hint = match health.controller {
        Some(_) if reasons == health.remote_problems => {
            "records stay on local disk meanwhile; `kq cluster check` tests the bucket from each host, and `kq backup \
             status` shows what a restore would lose"
        }
        Some(_) => match health.faults().next() {
            Some(problem) => problem.hint.as_str(),
            None => "`kq topic describe -r '.*' --under-replicated --unavailable` lists the partitions",
        },
        None if health.awaits_zookeeper => {
            let loss = health.problems.iter().find(|problem| problem.kind == METADATA_LOST);
            loss.map_or(ZOOKEEPER_HINT, |problem| problem.hint.as_str())
        }
        None => {
            "if a controller is running, check its disk first (/healthz, its log); otherwise start the quorum voters; \
             run `kq cluster recover` only if `kq cluster status` shows a majority lost for good; the rest of this \
             report may be stale"
        }
    };
    Err(Failure { kind: Kind::OverLimit, ..Failure::new("UNHEALTHY", message) }.hint(hint))
}

/// On a terminal, the reasons are right above the error. A script may keep only stderr, and finds them there too.
fn without_repetition(ui: &Ui, mut failure: Failure) -> Failure {
    if ui.is_for_people() && io::stdout().is_terminal() && io::stderr().is_terminal() {
        failure.message = String::from("the cluster is unhealthy");
    }
    failure
}

/// Puts the command that starts the cluster before the other advice, if a node is down.
fn advise_start(failure: Failure, health: &Health, start: Option<String>) -> Failure {
    let is_node_down = [&health.fenced, &health.down_voters, &health.unregistered].iter().any(|ids| !ids.is_empty())
        || (health.controller.is_none() && !health.awaits_zookeeper);
    if !is_node_down {
        return failure;
    }
    let advice = match start {
        Some(start) => format!("`{start}` starts the nodes that are down, and tests the network between the hosts"),
        None => "start the nodes that are down".to_owned(),
    };
    let other = failure.hint.clone().unwrap_or_default();
    failure.hint(format!("{advice}; {other}"))
}

/// Sleeps until the next check. Fails on Ctrl-C, or at the deadline if that comes before the check.
fn sleep_until_next_check(
    args: &Args,
    deadline: Option<Instant>,
    stop: &AtomicBool,
    reasons: &[String],
) -> Result<(), Failure> {
    let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
    let last_pause = left.filter(|left| args.exit_when_healthy && *left <= args.interval);
    if wait::pause_unless(stop, last_pause.unwrap_or(args.interval)) == PauseEnd::Interrupted {
        let stopped_waiting = Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, "stopped watching") };
        return Err(if args.watch { Failure::stopped_watching() } else { stopped_waiting });
    }
    if last_pause.is_some() {
        return Err(Failure::timed_out(format!("the cluster did not become healthy: {}", reasons.join("; "))));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_client::admin::problems::{NO_RESPONSE, Problem};

    #[test]
    fn a_problem_is_unhealthy_and_a_warning_is_not() {
        let problem = Problem { node: 2, is_broker: true, cause: "a".into(), hint: "b".into(), ..Problem::default() };
        let mut health = Health { controller: Some(1), problems: vec![problem], ..Health::default() };
        assert_eq!(health.reasons(), ["broker 2: a (hint: b)"]);
        health.problems[0].is_warning = true;
        assert!(verdict(&health).is_ok() && health.warnings().len() == 1);
    }

    #[test]
    fn each_cause_is_given_once_and_before_its_effects() {
        let silent = Problem { node: 3, kind: NO_RESPONSE.into(), ..Problem::default() };
        let disk = Problem { node: 2, cause: "a".into(), hint: "b".into(), ..Problem::default() };
        let health = Health {
            controller: Some(1),
            down_voters: vec![3],
            leaderless: 1,
            problems: vec![silent, disk],
            ..Health::default()
        };
        assert_eq!(
            health.reasons(),
            ["quorum voter 3 is down, or too slow to answer", "node 2: a (hint: b)", "1 partition without a leader"]
        );

        let failure = advise_start(verdict(&health).unwrap_err(), &health, None);
        assert_eq!(failure.hint.as_deref(), Some("start the nodes that are down; b"));
    }

    #[test]
    fn reasons_describe_each_problem() {
        let well = Health { controller: Some(1), brokers: 3, topics: 1, partitions: 6, moving: 2, ..Health::default() };
        assert_eq!(well.reasons(), [""; 0], "reassignments do not make a cluster unhealthy");
        let ill = Health { controller: None, fenced: vec![2, 3], leaderless: 1, under_min_isr: 4, ..well };
        assert_eq!(
            ill.reasons(),
            [
                "the metadata quorum has no leader",
                "down: broker 2, broker 3",
                "1 partition without a leader",
                "4 partitions below min.insync.replicas"
            ]
        );
    }

    #[test]
    fn a_missing_controller_is_explained_for_its_backend() {
        let failure = verdict(&Health { awaits_zookeeper: true, ..Health::default() }).unwrap_err();
        assert_eq!(failure.message, "the cluster is unhealthy: no controller is elected in ZooKeeper");
        assert_eq!(failure.hint.as_deref(), Some(ZOOKEEPER_HINT));
    }

    #[test]
    fn ids_do_not_look_like_counts_in_a_table() {
        let fields = |is_table: bool| {
            let health = Health { controller: Some(1), fenced: vec![0], ..Health::default() };
            let rows = section("", SUMMARY, &[Summary { health, is_table }]).to_json();
            json!([rows[0]["controller"], rows[0]["fenced"]])
        };
        assert_eq!(fields(true), json!(["id=1", ["id=0"]]));
        assert_eq!(fields(false), json!([1, [0]]));
    }

    #[test]
    fn ctrl_c_in_the_last_interval_is_not_a_timeout() {
        let args = Args {
            exit_when_healthy: true,
            watch: false,
            interval: Duration::from_secs(60),
            topology: None,
            common: CommonArgs::default(),
        };
        let failure_kind = |is_interrupted: bool, left: Duration| {
            let stop = AtomicBool::new(is_interrupted);
            sleep_until_next_check(&args, Some(Instant::now() + left), &stop, &[]).unwrap_err().kind
        };
        assert_eq!(failure_kind(true, Duration::from_secs(30)), Kind::Interrupted);
        assert_eq!(failure_kind(true, Duration::ZERO), Kind::Interrupted);
        assert_eq!(failure_kind(false, Duration::from_millis(10)), Kind::TimedOut);
    }

    #[test]
    fn unhealthy_is_exit_10() {
        let well = Health { controller: Some(1), ..Health::default() };
        assert!(verdict(&well).is_ok());
        let failure = verdict(&Health { fenced: vec![2], ..well }).unwrap_err();
        assert_eq!((failure.kind.exit_code(), failure.code.as_str()), (10, "UNHEALTHY"));
    }
}
