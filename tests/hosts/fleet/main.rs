//! End-to-end tests of `kq` on whole machines. Each test host has its own network address, hostname, PID namespace and
//! writable root, and runs a real sshd. Each story (test scenario) starts from fresh hosts and checks what a user would
//! see.
//!
//! Arguments after `--` select stories by a substring of their name. Stories named `bench_…` or `portable_…` run only
//! on request, and those named `soak_…` or listed in [`SOAK_ONLY`] on request or with `KQ_SOAK=1`.
//! `KQ_FLEET_KEEP=1` keeps the files of a failed story.

#[allow(dead_code, reason = "the stories only freeze disks")]
#[path = "../drive.rs"]
mod drive;
#[path = "../net.rs"]
mod net;
#[path = "../private.rs"]
mod private;
#[path = "../verifiable.rs"]
mod verifiable;

#[path = "../../support/installed.rs"]
pub mod installed;
#[path = "../../support/rng.rs"]
pub mod rng;
#[path = "../../support/zookeeper_server.rs"]
pub mod zookeeper_server;

mod advice;
mod boot;
mod by_hand;
mod check;
mod cluster;
mod defaults;
mod diagnostics;
mod dist;
mod faults;
mod first_hour;
mod history;
mod identity;
mod inherited;
mod load;
mod logs;
mod lost_hosts;
mod machine;
mod nspawn;
mod operators;
mod platforms;
mod programs;
mod racks;
mod reach;
mod release;
mod restore;
mod rolling;
mod scale;
mod secure;
mod self_healing;
mod server;
mod stage;
mod sudo;
mod systemd;
mod top;
mod tree;
mod upgrade;
mod xcall;
mod zookeeper;
mod zookeeper_cluster;

use machine::Image;
use stage::Stage;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::sync::atomic::Ordering;
use std::time::Instant;

/// A test scenario: its name, number of hosts and body.
type Story = (&'static str, u8, fn(&mut Stage));

/// All stories, grouped by file.
const STORIES: &[&[Story]] = &[
    // The longest first.
    zookeeper_cluster::STORIES,
    history::STORIES,
    self_healing::STORIES,
    restore::STORIES,
    upgrade::STORIES,
    scale::STORIES,
    racks::STORIES,
    lost_hosts::STORIES,
    secure::STORIES,
    rolling::STORIES,
    operators::STORIES,
    first_hour::STORIES,
    advice::STORIES,
    defaults::STORIES,
    identity::STORIES,
    platforms::STORIES,
    by_hand::STORIES,
    boot::STORIES,
    check::STORIES,
    cluster::STORIES,
    dist::STORIES,
    logs::STORIES,
    reach::STORIES,
    release::STORIES,
    sudo::STORIES,
    systemd::STORIES,
    nspawn::STORIES,
    top::STORIES,
    faults::STORIES,
    xcall::STORIES,
];

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if words.iter().any(|word| word == "--list") {
        STORIES.iter().flat_map(|file| file.iter()).for_each(|(name, ..)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    let outcome = match private::task() {
        Ok(Some((dir, words))) => return perform(&dir, &words.split_whitespace().collect::<Vec<_>>()),
        Ok(None) => outside(&words.join(" ")),
        Err(why) => Err(why),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("fleet: {why}");
            ExitCode::FAILURE
        }
    }
}

/// Number of stories that run concurrently. A story waits for much of its time, so two leave two cores partly idle.
const WORKERS: usize = 3;

/// Stories that depend on timing or would disturb others. They run alone, after all the others.
const ALONE: &[&str] = &[
    "bench_dist",
    "bench_xcall",
    "cluster_hangs",
    "dist_limit",
    "logs_followed",
    "reach_trouble",
    "self_healing",
    "xcall_ends",
    "xcall_many",
    "xcall_outcomes",
];

/// Stories that test or measure the upload of kq's agent. The hosts of the other stories have it from the start.
const WITHOUT_AGENT: &[&str] = &[
    "bench_dist",
    "bench_xcall",
    "cluster_life",
    "cluster_unfit_hosts",
    "first_readme",
    "old_glibc",
    "portable_arm64",
    "portable_glibc",
    "reach_ps",
];

/// Stories that deploy a cluster, but test neither the copying of a release nor a bare host. Their hosts have kq and kqd
/// from the start.
const WITH_PROGRAMS: &[&str] = &[
    "advice_ipv6",
    "advice_network",
    "advice_reboot",
    "boot_by_cron",
    "cluster_apply",
    "cluster_two_operators",
    "defaults_insecure",
    "defaults_secured",
    "history_of_a_cluster",
    "operators_data_dirs",
    "operators_same_name",
    "operators_share",
    "racks_restart",
    "recover_metadata_disks",
    "recover_other_cluster",
    "recover_unreachable_hosts",
    "recover_wiped_hosts",
    "replace_dead_host",
    "restore_wiped_cluster",
    "rolling_interrupted",
    "rolling_lost_logs",
    "scale_dead_host",
    "scale_raft",
    "scale_zookeeper",
    "secure_deploy",
    "secure_new_ca",
    "self_healing",
    "top_with_hosts",
];

/// Long stories that the gate has no time for.
const SOAK_ONLY: &[&str] =
    &["cluster_hangs", "first_orders_root", "release_download", "upgrade_killed", "upgrade_stops", "zookeeper_cluster"];

fn is_wanted(name: &str, words: &[&str]) -> bool {
    if (name.starts_with("soak_") || SOAK_ONLY.contains(&name)) && words.is_empty() {
        return std::env::var_os("KQ_SOAK").is_some();
    }
    if let Some(kind) = ["bench", "portable"].into_iter().find(|kind| name.starts_with(kind)) {
        return words.iter().any(|word| word.starts_with(kind) && name.contains(word));
    }
    words.is_empty() || words.iter().any(|word| name.contains(word))
}

/// Runs the stories in [`WORKERS`] inner processes, and keeps the files after a failure.
fn outside(words: &str) -> Result<(), String> {
    private::check()?;
    let chosen: Vec<&str> = words.split_whitespace().collect();
    let all = || STORIES.iter().flat_map(|file| file.iter());
    if !all().any(|(name, ..)| is_wanted(name, &chosen)) {
        return Err(format!("no story matches {words}"));
    }
    let interrupted = private::interrupted()?;
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fleet-{}", std::process::id()));
    std::fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    programs::copy_to(&dir)?;
    let enter = |task: &str| private::enter(&dir, &format!("{task} {words}"), Stdio::inherit(), &interrupted);
    let beside = std::thread::scope(|scope| {
        let workers: [_; WORKERS] = std::array::from_fn(|_| scope.spawn(|| enter("beside")));
        workers.into_iter().try_for_each(|worker| worker.join().expect("a thread"))
    });
    let ended = beside.and(enter("alone"));
    all().for_each(|(name, ..)| drop(std::fs::remove_file(dir.join(format!("{name}.begun")))));
    let _ = std::fs::remove_dir_all(dir.join(release::SHARED_DIR));
    let _ = std::fs::remove_dir_all(dir.join(programs::DIR));
    if ended.is_ok() || interrupted.load(Ordering::Relaxed) {
        let _ = std::fs::remove_dir_all(&dir);
    } else {
        // This only succeeds if the directory is empty.
        let _ = std::fs::remove_dir(&dir);
    }
    ended
}

fn perform(dir: &Path, words: &[&str]) -> ExitCode {
    let (task, words) = words.split_first().expect("a task");
    // The process that creates the marker file runs the story.
    let is_mine = |name: &str| {
        ALONE.contains(&name) == (*task == "alone")
            && is_wanted(name, words)
            && std::fs::File::create_new(dir.join(format!("{name}.begun"))).is_ok()
    };
    let mut passed = 0;
    let mut failed = Vec::new();
    net::bridge().expect("a bridge");
    programs::use_from(dir);
    inherited::hide(Path::new("/"), Path::new(inherited::LAYER));
    for (name, hosts, story) in STORIES.iter().flat_map(|file| file.iter()).filter(|(name, ..)| is_mine(name)) {
        let started = Instant::now();
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let image = if WITH_PROGRAMS.contains(name) { Image::WithPrograms } else { Image::Bare };
            let mut stage = Stage::up(&dir.join(name), *hosts, image);
            if !WITHOUT_AGENT.contains(name) {
                stage.link_agents();
            }
            story(&mut stage);
        }));
        let word = if outcome.is_ok() { "ok" } else { "FAILED" };
        println!("test {name} ... {word} ({:.1} s)", started.elapsed().as_secs_f32());
        match outcome {
            Ok(()) => passed += 1,
            Err(_) => failed.push(*name),
        }
    }
    let word = if failed.is_empty() { "ok" } else { "FAILED" };
    println!("\ntest result: {word}. {passed} passed; {} failed {}", failed.len(), failed.join(" "));
    if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
