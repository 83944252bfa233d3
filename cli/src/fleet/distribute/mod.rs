//! Copies local paths, or a release and each host's configuration, to many hosts in parallel.

mod cluster;

pub use cluster::{ClusterFiles, STEP};

use crate::host::{Agent, connect, each, split_results};
use crate::sync::{Excludes, Item, Options, Outcome, Source};
use crate::topology::{HostArgs, Target};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The result of the copy to one host.
pub struct Row {
    pub host: String,
    pub outcome: Outcome,
    pub took: Duration,
}

/// The result of the copy to all hosts.
pub struct Copied {
    pub sources: Vec<Source>,
    pub rows: Vec<Row>,
    /// One failure for each host that has no row.
    pub failures: Vec<Failure>,
    /// Where the running brokers differ from the cluster's files after the copy, with the next step.
    pub differences: Vec<String>,
    /// Whether a host now has all that it needs to start kqd, and kqd is not running there.
    pub awaits_start: bool,
}

/// Scans the local files once and copies them to every selected host.
pub fn copy(
    reporter: &dyn Reporter,
    hosts: &HostArgs,
    targets: &[Target],
    items: &[Item],
    exclude_path: &[String],
    options: &Options,
) -> Result<Copied, Failure> {
    let excludes = Excludes::new(exclude_path)?;
    let source: OnceLock<Result<Source, Failure>> = OnceLock::new();
    // The local files are scanned while the connections are being set up.
    let scan = || match source.get_or_init(|| Source::scan(items, &excludes, options, targets.len())) {
        Ok(source) => std::slice::from_ref(source),
        Err(_) => &[],
    };
    let results = with_progress(reporter, scan, || {
        each(targets, hosts.concurrency(), |target| {
            let began = Instant::now();
            let mut agent = Agent::start(&connect(&target.host, hosts.connect_options())?)?;
            let outcome = source.wait().as_ref().map_err(Clone::clone)?.push(&mut agent, options);
            let outcome = outcome.map_err(|failure| failure.on(&target.host))?;
            Ok(Row { host: target.host.clone(), outcome, took: began.elapsed() })
        })
    });
    // A scan failure affects all hosts, so it is reported once.
    let source = source.into_inner().expect("the scan thread has finished")?;
    let (rows, failures) = split_results(results);
    Ok(Copied { sources: vec![source], rows, failures, differences: Vec::new(), awaits_start: false })
}

/// Runs `work` while another thread gets the sources and shows how much of them has been sent.
fn with_progress<'a, T>(
    reporter: &dyn Reporter,
    sources: impl FnOnce() -> &'a [Source] + Send,
    work: impl FnOnce() -> T,
) -> T {
    let progress = reporter.transfer("Copying", 0);
    let ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let watcher = scope.spawn(|| {
            let sources = sources();
            while !ended.load(Ordering::Relaxed) {
                progress(sources.iter().map(|source| source.bytes_sent.load(Ordering::Relaxed)).sum());
                std::thread::park_timeout(Duration::from_millis(100));
            }
        });
        let result = work();
        ended.store(true, Ordering::Relaxed);
        watcher.thread().unpark();
        result
    })
}

/// Maps each local path to its destination. Like the classic `xsync` script, it resolves symlinks in the parent
/// directories but not in the last component.
pub fn items(paths: &[PathBuf], to_dir: Option<&Path>) -> Result<Vec<Item>, Failure> {
    let mut items: Vec<Item> = Vec::new();
    for path in paths {
        let wrong =
            |error: std::io::Error| Failure::usage(format!("{} cannot be copied", path.display())).because(error);
        fs::symlink_metadata(path).map_err(wrong)?;
        let from = match path.file_name() {
            // `.`, `..` and paths that end in them have no file name.
            None => fs::canonicalize(path).map_err(wrong)?,
            Some(name) => {
                let above = path.parent().filter(|above| !above.as_os_str().is_empty()).unwrap_or(Path::new("."));
                fs::canonicalize(above).map_err(wrong)?.join(name)
            }
        };
        let Some(name) = from.file_name() else {
            return Err(Failure::usage("cannot copy the root directory").hint("specify directories under / instead"));
        };
        let to = to_dir.map_or_else(|| from.clone(), |to| to.join(name));
        if let Some(other) = items.iter().find(|item| item.to == to && item.from != from) {
            let one = other.from.display();
            let two = from.display();
            return Err(Failure::usage(format!("{one} and {two} would both be copied to {}", to.display())));
        }
        if !items.iter().any(|item| item.to == to) {
            items.push(Item { from, to });
        }
    }
    Ok(items)
}
