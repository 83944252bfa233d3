//! `kq cluster check`: finds host problems that would make kqd fail, lose data or run slowly. Each host is checked on
//! its own, then against the others for clock skew and port reachability.

use crate::args::OutputArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::{Failure, Kind};
use kq_fleet::addressing;
use kq_fleet::check::collect::{HostFacts, collect, repair};
use kq_fleet::check::evaluate::{Verdict, evaluate};
use kq_fleet::check::{Category, Fix, Row};
use kq_fleet::host::each;
use kq_fleet::plan::{Intent, Record};
use kq_fleet::revision::RevisionArgs;
use kq_fleet::topology::{HostArgs, Topology, by_hosts};
use serde_json::json;
use std::io::{IsTerminal, stdout};
use std::time::Instant;

/// Check the hosts' limits, disks, clocks, ports, hostname resolution and access to ZooKeeper and the bucket
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Exit codes: 0 no check failed, 3 a check failed, 4 a host is unreachable. Warnings do not affect \
         the exit code.\n\nExamples:\n  kq cluster check\n  kq cluster check --fix\n  kq cluster check --category \
         disk,time -o wide"
)]
pub(crate) struct Args {
    /// Apply the safe fixes (directories, user, kernel settings), then check again
    #[arg(long)]
    fix: bool,
    /// Show only these categories: os, disk, net, time, port, ssh
    #[arg(long, value_enum, value_delimiter = ',', value_name = "LIST", hide_possible_values = true)]
    category: Vec<Category>,
    #[command(flatten)]
    hosts: HostArgs,
    #[command(flatten)]
    revision: RevisionArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("node", "string: host name", |r| json!(r.node)),
    Column::wide("category", "string: os, disk, net, time, port, ssh", |r| {
        json!(format!("{:?}", r.category).to_lowercase())
    }),
    Column::new("check", "string: name of the check", |r| json!(r.check)),
    Column::new("result", "string: pass, warn, fail", |r| json!(r.verdict.as_str())),
    Column::new("value", "string: observed value", |r| json!(r.value)),
    Column::new("want", "string: expected value", |r| json!(r.want)),
    Column::new("fix", "string or null: suggested fix", |r| match &r.fix {
        Fix::None => json!(null),
        Fix::Manual(what) => json!(what),
        Fix::Prepare => json!("--fix creates them"),
        Fix::Close => json!("--fix closes it to other users"),
        Fix::Tune(name, value) => json!(format!("--fix, or sysctl -w {name}={value}")),
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = addressing::topology(ui, &args.hosts)?;
    let hosts: Vec<String> = args.hosts.choose(Some(&topology))?.into_iter().map(|target| target.host).collect();
    args.revision.check(ui, &topology, &args.hosts)?;
    let (mut rows, mut failures) = check_all(args, &topology, &hosts);
    if args.fix {
        let mut stuck = Vec::new();
        let wrong =
            |row: &Row| row.verdict != Verdict::Pass && matches!(row.fix, Fix::Prepare | Fix::Close | Fix::Tune(..));
        let before: Vec<Row> = rows.iter().filter(|row| wrong(row)).cloned().collect();
        if !before.is_empty() {
            stuck = apply_fixes(ctx, args, &topology, &before)?;
            (rows, failures) = check_all(args, &topology, &hosts);
        }
        let changes = before.iter().map(|row| {
            let now = rows.iter().find(|now| (&now.node, &now.check) == (&row.node, &row.check));
            let now = now.map_or("gone", |now| now.verdict.as_str());
            (row.node.as_str(), format!("{} was {}, now {now}", row.check, row.verdict.as_str()))
        });
        for (hosts, change) in by_hosts(changes, ui.folds_notices()) {
            ui.note(format!("{hosts}: {change}"));
        }
        // Do not report a host twice if it is still unreachable.
        stuck.retain(|stuck| !failures.iter().any(|failure| failure.host == stuck.host));
        failures.extend(stuck);
    }
    show(ui, &rows)?;
    ui.flush()?;
    Failure::of_hosts(ui, failures, hosts.len())?;
    let failed = rows.iter().filter(|row| row.verdict == Verdict::Fail).count();
    if failed == 0 {
        return Ok(());
    }
    let message = format!("{failed} of {} checks failed", rows.len());
    Err(Failure { kind: Kind::Preflight, ..Failure::new("CHECK", message) })
}

/// Applies the automatic fixes. Returns the failures of the hosts that could not be repaired.
fn apply_fixes(ctx: &Ctx, args: &Args, topology: &Topology, wrong: &[Row]) -> Result<Vec<Failure>, Failure> {
    const STEP: &str = "Repair";
    let mut hosts: Vec<&str> = wrong.iter().map(|row| row.node.as_str()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    let title = format!("repair hosts of cluster {}", topology.name);
    let steps = vec![(STEP.to_owned(), hosts.iter().map(|host| (*host).to_owned()).collect())];
    let intent = Intent { cluster: topology, title: &title, steps, resume_args: &[] };
    let record = Record::open(intent, ctx.resumes.as_deref())?;
    let repaired = each(&hosts, args.hosts.concurrency(), |host| {
        let began = Instant::now();
        let own: Vec<&Row> = wrong.iter().filter(|row| row.node == *host).collect();
        let fixes: Vec<&Fix> = own.iter().map(|row| &row.fix).collect();
        let result = repair(topology, host, args.hosts.connect_options(), &record, &fixes);
        let checks = own.iter().map(|row| row.check.as_str()).collect::<Vec<_>>().join(", ");
        record.record_step(STEP, host, result.as_ref().map(|()| checks), began.elapsed())?;
        result
    });
    let failures: Vec<Failure> =
        hosts.iter().zip(repaired).filter_map(|(host, result)| Some(result.err()?.on(host))).collect();
    // The checks report the remaining problems, so there is nothing to resume.
    record.end(Ok(()))?;
    Ok(failures)
}

/// Inspects all hosts and returns the results in the selected categories.
fn check_all(args: &Args, topology: &Topology, hosts: &[String]) -> (Vec<Row>, Vec<Failure>) {
    let mut seen = Vec::<HostFacts>::new();
    let mut failures = Vec::new();
    for looked in collect(topology, hosts, args.hosts.connect_options(), args.hosts.concurrency()) {
        match looked {
            Ok(one) => seen.push(one),
            Err(failure) => failures.push(failure),
        }
    }
    let mut rows = evaluate(topology, &seen);
    rows.retain(|row| args.category.is_empty() || args.category.contains(&row.category));
    (rows, failures)
}

/// Joins the rows that differ only in their host, if a person reads them on a terminal.
fn folded(ui: &Ui, rows: &[Row]) -> Vec<Row> {
    let results = rows.iter().map(|row| (row.node.as_str(), Row { node: String::new(), ..row.clone() }));
    let groups = by_hosts(results, ui.is_for_people() && stdout().is_terminal());
    groups.into_iter().map(|(node, row)| Row { node, ..row }).collect()
}

/// Prints the results. The default table omits checks that passed.
fn show(ui: &mut Ui, rows: &[Row]) -> Result<(), Failure> {
    if ui.format() != crate::output::Format::Table {
        return ui.rows(COLUMNS, &folded(ui, rows));
    }
    let wrong: Vec<Row> = rows.iter().filter(|row| row.verdict != Verdict::Pass).cloned().collect();
    if !wrong.is_empty() {
        ui.rows(COLUMNS, &folded(ui, &wrong))?;
        ui.flush()?;
    }
    ui.note(format!("{} of {} checks passed; use -o wide to show all", rows.len() - wrong.len(), rows.len()));
    Ok(())
}
