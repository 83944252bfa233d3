//! Deterministic simulator: runs the production core with a virtual clock, disks that lose unsynced writes, and clients
//! that check every response.
//!
//! There are eight simulations: producers and consumers, groups, the metadata quorum alone, multi-node clusters,
//! transactions, share groups and streams groups on such clusters, and a mirror between two of them. A third of the
//! clusters use ZooKeeper. A seed reproduces a failure:
//! `KQ_SEED=17 cargo test --profile ci --test sim`, or `KQ_GROUP_SEED=17`, `KQ_QUORUM_SEED=17`, `KQ_CLUSTER_SEED=17`,
//! `KQ_TXN_SEED=17`, `KQ_SHARE_SEED=17`, `KQ_STREAMS_SEED=17`, `KQ_MIRROR_SEED=17`, `KQ_FAILBACK_SEED=17`,
//! `KQ_TIERED_SEED=17`. The write-ahead log has a simulation of storage alone: `KQ_WRITE_AHEAD_SEED=17`.
//! `KQ_WAITING_SEED=17` selects a share group with a back-off, a delay or order by key. These run a fifth of the seeds.
//!
//! `KQ_SIM_SEEDS` sets the number of seeds, `KQ_CLUSTER_SEEDS` overrides it for clusters, and `KQ_FIRST_SEED` sets the
//! first seed. Share groups run half as many, streams groups and lost quorums a fifth, mirrors and failbacks a 25th.
//! `KQ_SIM_GO_ON` reports all failing seeds instead of stopping at the first.

#![allow(clippy::disallowed_methods, reason = "environment variables select the seeds")]

#[path = "../support/node.rs"]
pub mod node;
#[path = "../support/rng.rs"]
pub mod rng;

mod admin;
mod auditor;
mod client;
mod cluster;
mod consumer;
mod ensemble;
mod flaws;
mod member;
mod oracle;
mod producer;
mod quorum;
mod storage;
mod world;
mod write_ahead;

/// A run makes many small allocations and takes 25% longer with the system allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

use std::panic::{AssertUnwindSafe, catch_unwind};
use world::{Summary, Verbosity, run, run_groups};

/// Default number of seeds per simulation, split among its tests.
const SEEDS: u64 = 100;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

fn seeds((name, _): Kind) -> u64 {
    let all = number("KQ_SIM_SEEDS").unwrap_or(SEEDS);
    match name {
        "KQ_CLUSTER_SEED" => number("KQ_CLUSTER_SEEDS").unwrap_or(all),
        "KQ_SHARE_SEED" => all / 2,
        "KQ_LOST_QUORUM_SEED" | "KQ_STREAMS_SEED" | "KQ_TIERED_SEED" => all / 5,
        // Fewer seeds would have no crash or no dead letter.
        "KQ_WAITING_SEED" => (all / 5).max(40),
        "KQ_LOST_PAGE_CACHE_SEED" | "KQ_LOST_SYNCED_DATA_SEED" | "KQ_MIRROR_SEED" | "KQ_FAILBACK_SEED" => {
            (all / 25).max(4)
        }
        "KQ_HEALING_SEED" | "KQ_RECREATED_TOPIC_SEED" | "KQ_TIERED_SCENARIO_SEED" => all / 10,
        "KQ_WRITE_AHEAD_SEED" => (all / 50).max(4),
        _ => all,
    }
}

/// A simulation: the environment variable that selects one seed, and the entry point.
type Kind = (&'static str, fn(u64, Verbosity) -> Result<Summary, String>);

/// Producers, consumers and an admin client.
const DATA: Kind = ("KQ_SEED", run);
/// Members of groups.
const GROUPS: Kind = ("KQ_GROUP_SEED", run_groups);
/// Nodes of the metadata quorum.
const QUORUM: Kind = ("KQ_QUORUM_SEED", quorum::run);
/// Nodes of a cluster, and clients that follow its leaders.
const CLUSTER: Kind = ("KQ_CLUSTER_SEED", cluster::run);
/// Transactional writers and `read_committed` consumers on a cluster.
const TRANSACTIONS: Kind = ("KQ_TXN_SEED", cluster::transactions::run);
/// Share consumers on a cluster.
const SHARES: Kind = ("KQ_SHARE_SEED", cluster::shares::run);
/// Share consumers whose group has a back-off, a delay or order by key.
const WAITING: Kind = ("KQ_WAITING_SEED", cluster::shares::waiting::run);
/// Members of a streams group on a cluster.
const STREAMS: Kind = ("KQ_STREAMS_SEED", cluster::streams::run);
/// A mirror between two clusters, and its promotion or failover.
const MIRRORS: Kind = ("KQ_MIRROR_SEED", cluster::mirror::run);
/// Two clusters that fail over and back.
const FAILBACKS: Kind = ("KQ_FAILBACK_SEED", cluster::mirror::failback::run);
/// Scripted scenarios that random runs hit too rarely.
const EARLIER_FETCH: Kind = ("KQ_EARLIER_FETCH_SEED", cluster::scenarios::earlier_fetch);
const LATE_ANSWER: Kind = ("KQ_LATE_ANSWER_SEED", cluster::scenarios::late_answer);
const LOST_PAGE_CACHE: Kind = ("KQ_LOST_PAGE_CACHE_SEED", cluster::scenarios::lost_page_cache);
const LOST_SYNCED_DATA: Kind = ("KQ_LOST_SYNCED_DATA_SEED", cluster::scenarios::lost_synced_data);
const MEETING_CHANGES: Kind = ("KQ_MEETING_CHANGES_SEED", cluster::scenarios::meeting_changes);
const RECREATED_TOPIC: Kind = ("KQ_RECREATED_TOPIC_SEED", cluster::scenarios::recreated_topic);
/// Half-dead brokers, damage and lost hosts, which the cluster must get past by itself.
const HEALING: Kind = ("KQ_HEALING_SEED", cluster::healing::run);
/// The loss of a majority of the quorum, and its recovery.
const LOST_QUORUM: Kind = ("KQ_LOST_QUORUM_SEED", cluster::lost_quorum::run);
/// Clusters, transactions and share groups with a faulty remote store.
const TIERED: Kind = ("KQ_TIERED_SEED", cluster::tiering::run);
/// Unclean elections, outages of the store, and restores.
const TIERED_SCENARIOS: Kind = ("KQ_TIERED_SCENARIO_SEED", cluster::tiering::scenarios::run);
/// Storage with a write-ahead log, and a power cut at every step.
const WRITE_AHEAD: Kind = ("KQ_WRITE_AHEAD_SEED", write_ahead::run);
const KINDS: [Kind; 21] = [
    DATA,
    GROUPS,
    QUORUM,
    CLUSTER,
    TRANSACTIONS,
    SHARES,
    WAITING,
    STREAMS,
    MIRRORS,
    FAILBACKS,
    EARLIER_FETCH,
    LATE_ANSWER,
    LOST_PAGE_CACHE,
    LOST_SYNCED_DATA,
    MEETING_CHANGES,
    RECREATED_TOPIC,
    HEALING,
    LOST_QUORUM,
    TIERED,
    TIERED_SCENARIOS,
    WRITE_AHEAD,
];

/// Runs one seed. On failure, panics with the command that reproduces it.
fn run_seed(kind: Kind, seed: u64, verbosity: Verbosity) -> Summary {
    attempt(kind, seed, verbosity).unwrap_or_else(|failure| panic!("{failure}"))
}

fn attempt((name, run): Kind, seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let failure = match catch_unwind(AssertUnwindSafe(|| run(seed, verbosity))) {
        Ok(Ok(summary)) => return Ok(summary),
        Ok(Err(what)) => what,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
        }
    };
    Err(format!("{failure}\n  again: {name}={seed} cargo test --profile ci --test sim"))
}

/// Runs a quarter of the seeds, so that the test harness can use several cores. Returns `None` if a single seed is
/// selected.
fn quarter(kind: Kind, first: u64) -> Option<Summary> {
    every_nth_seed(kind, first, 4)
}

fn every_nth_seed(kind: Kind, first: u64, step: usize) -> Option<Summary> {
    if KINDS.iter().any(|(name, _)| std::env::var(name).is_ok()) {
        return None;
    }
    let mut all = Summary::default();
    let mut failures = 0;
    let from = number("KQ_FIRST_SEED").unwrap_or(0);
    for seed in (from + first..from + seeds(kind)).step_by(step) {
        let summary = match attempt(kind, seed, Verbosity::Quiet) {
            Ok(summary) => summary,
            Err(failure) if std::env::var("KQ_SIM_GO_ON").is_ok() => {
                println!("{failure}");
                failures += 1;
                continue;
            }
            Err(failure) => panic!("{failure}"),
        };
        all.acks += summary.acks;
        all.reads += summary.reads;
        all.crashes += summary.crashes;
        all.assignments += summary.assignments;
        all.commits += summary.commits;
        all.transactions += summary.transactions;
        all.dropped += summary.dropped;
        all.dead_letters += summary.dead_letters;
        all.waits += summary.waits;
        all.uploads += summary.uploads;
        all.remote_reads += summary.remote_reads;
        all.slowest_ms = all.slowest_ms.max(summary.slowest_ms);
    }
    assert_eq!(failures, 0, "seeds failed");
    Some(all)
}

fn data_quarter(first: u64) {
    let Some(all) = quarter(DATA, first) else { return };
    println!("{} crashes, {} records acknowledged, {} read", all.crashes, all.acks, all.reads);
    assert!(all.acks > 0 && all.reads > 0, "the simulation made no progress");
}

fn group_quarter(first: u64) {
    let Some(all) = quarter(GROUPS, first) else { return };
    println!("{} crashes, {} assignments, {} offsets committed", all.crashes, all.assignments, all.commits);
    assert!(all.assignments > 0 && all.commits > 0, "the simulation made no progress");
}

fn cluster_quarter(first: u64) {
    let Some(all) = quarter(CLUSTER, first) else { return };
    println!(
        "{} crashes, {} records acknowledged, {} read, {} offsets committed; recovered within {} ms",
        all.crashes, all.acks, all.reads, all.commits, all.slowest_ms
    );
    assert!(all.acks > 0 && all.reads > 0 && all.commits > 0, "the simulation made no progress");
}

fn transaction_quarter(first: u64) {
    let Some(all) = quarter(TRANSACTIONS, first) else { return };
    println!(
        "{} crashes, {} transactions committed, {} records read, {} aborted records dropped, {} stable offsets read",
        all.crashes, all.transactions, all.reads, all.dropped, all.commits
    );
    let counts = [all.crashes, all.transactions, all.reads, all.dropped, all.commits];
    assert!(!counts.contains(&0), "the simulation made no progress");
}

fn share_quarter(first: u64) {
    let Some(all) = quarter(SHARES, first) else { return };
    println!(
        "{} crashes, {} assignments, {} records delivered, {} acknowledged, {} dead letters",
        all.crashes, all.assignments, all.reads, all.commits, all.dead_letters
    );
    let counts = [all.crashes, all.assignments, all.reads, all.commits, all.dead_letters];
    assert!(!counts.contains(&0), "the simulation made no progress");
}

fn waiting_seeds(quarters: [u64; 2]) {
    let [Some(one), Some(other)] = quarters.map(|first| quarter(WAITING, first)) else { return };
    let (crashes, dead_letters) = (one.crashes + other.crashes, one.dead_letters + other.dead_letters);
    let mut checks = one.waits;
    checks += other.waits;
    println!("{crashes} crashes, {dead_letters} dead letters, {checks:?}");
    assert!(crashes > 0 && dead_letters > 0, "the simulation made no progress");
    let counts = [checks.retries, checks.retries_after_failover, checks.delays, checks.key_successors];
    assert!(!counts.contains(&0), "a check was never exercised: {checks:?}");
}

fn failback_seeds(quarters: [u64; 2]) {
    let [Some(one), Some(other)] = quarters.map(|first| quarter(FAILBACKS, first)) else { return };
    let (crashes, acks, saved) = (one.crashes + other.crashes, one.acks + other.acks, one.reads + other.reads);
    println!("{crashes} crashes, {acks} records acknowledged, {saved} saved");
    assert!(crashes > 0 && acks > 0 && saved > 0, "the simulation made no progress");
}

fn mirror_seeds(quarters: [u64; 2]) {
    let [Some(one), Some(other)] = quarters.map(|first| quarter(MIRRORS, first)) else { return };
    let (crashes, records) = (one.crashes + other.crashes, one.reads + other.reads);
    println!(
        "{crashes} crashes, {records} records compared, {} offsets checked, {} transactions aborted by a failover",
        one.commits + other.commits,
        one.dropped + other.dropped
    );
    assert!(crashes > 0 && records > 0, "the simulation made no progress");
}

fn quorum_seeds(quarters: [u64; 2]) {
    for first in quarters {
        let Some(all) = quarter(QUORUM, first) else { return };
        println!("{} crashes, {} entries committed", all.crashes, all.acks);
        assert!(all.acks > 0 && all.crashes > 0, "the simulation made no progress");
    }
}

#[test]
fn seeds_first_quarter() {
    data_quarter(0);
}

#[test]
fn seeds_second_quarter() {
    data_quarter(1);
}

#[test]
fn seeds_third_quarter() {
    data_quarter(2);
}

#[test]
fn seeds_last_quarter() {
    data_quarter(3);
}

#[test]
fn groups_first_quarter() {
    group_quarter(0);
}

#[test]
fn groups_second_quarter() {
    group_quarter(1);
}

#[test]
fn groups_third_quarter() {
    group_quarter(2);
}

#[test]
fn groups_last_quarter() {
    group_quarter(3);
}

#[test]
fn clusters_first_quarter() {
    cluster_quarter(0);
}

#[test]
fn clusters_second_quarter() {
    cluster_quarter(1);
}

#[test]
fn clusters_third_quarter() {
    cluster_quarter(2);
}

#[test]
fn clusters_last_quarter() {
    cluster_quarter(3);
}

#[test]
fn transactions_first_quarter() {
    transaction_quarter(0);
}

#[test]
fn transactions_second_quarter() {
    transaction_quarter(1);
}

#[test]
fn transactions_third_quarter() {
    transaction_quarter(2);
}

#[test]
fn transactions_last_quarter() {
    transaction_quarter(3);
}

#[test]
fn shares_first_quarter() {
    share_quarter(0);
}

#[test]
fn shares_second_quarter() {
    share_quarter(1);
}

#[test]
fn shares_third_quarter() {
    share_quarter(2);
}

#[test]
fn shares_last_quarter() {
    share_quarter(3);
}

#[test]
fn waiting_first_half() {
    waiting_seeds([0, 1]);
}

#[test]
fn waiting_last_half() {
    waiting_seeds([2, 3]);
}

#[test]
fn streams_groups() {
    for first in 0..4 {
        let Some(all) = quarter(STREAMS, first) else { return };
        println!("{} crashes, {} assignments", all.crashes, all.assignments);
        assert!(all.crashes > 0 && all.assignments > 0, "the simulation made no progress");
    }
}

#[test]
fn mirrors_first_half() {
    mirror_seeds([0, 1]);
}

#[test]
fn mirrors_last_half() {
    mirror_seeds([2, 3]);
}

#[test]
fn failbacks_first_half() {
    failback_seeds([0, 1]);
}

#[test]
fn failbacks_last_half() {
    failback_seeds([2, 3]);
}

#[test]
fn quorum_first_half() {
    quorum_seeds([0, 1]);
}

#[test]
fn quorum_last_half() {
    quorum_seeds([2, 3]);
}

fn scenario_seeds(kind: Kind) {
    let Some(all) = every_nth_seed(kind, 0, 1) else { return };
    assert!(all.acks > 0 && all.crashes > 0, "the simulation made no progress");
}

#[test]
fn a_lost_quorum_is_recovered_with_all_records() {
    scenario_seeds(LOST_QUORUM);
}

#[test]
fn a_replica_that_lost_records_does_not_lead() {
    scenario_seeds(LOST_PAGE_CACHE);
    scenario_seeds(LOST_SYNCED_DATA);
}

#[test]
fn a_cluster_heals_while_the_fault_lasts() {
    for all in (0..4).filter_map(|first| quarter(HEALING, first)) {
        assert!(all.acks > 0, "the simulation made no progress");
    }
}

#[test]
fn a_recreated_topic_gets_a_leader() {
    scenario_seeds(RECREATED_TOPIC);
}

#[test]
fn the_write_ahead_log_survives_a_power_cut_at_every_step() {
    scenario_seeds(WRITE_AHEAD);
}

fn tiered_seeds(kind: Kind, quarters: [u64; 2]) {
    for first in quarters {
        let Some(all) = quarter(kind, first) else { return };
        println!("{} crashes, {} segments uploaded, {} remote reads", all.crashes, all.uploads, all.remote_reads);
        assert!(
            ![all.crashes, all.acks, all.uploads, all.remote_reads].contains(&0),
            "the simulation made no progress"
        );
    }
}

#[test]
fn tiered_clusters_first_half() {
    tiered_seeds(TIERED, [0, 1]);
}

#[test]
fn tiered_clusters_last_half() {
    tiered_seeds(TIERED, [2, 3]);
}

#[test]
fn tiered_scenarios_first_half() {
    tiered_seeds(TIERED_SCENARIOS, [0, 1]);
}

#[test]
fn tiered_scenarios_last_half() {
    tiered_seeds(TIERED_SCENARIOS, [2, 3]);
}

/// Regression seeds outside the default range:
///
/// - 6674: a replica moves to another log directory, which is missing after a crash. It must not be recreated empty.
/// - 35619: the quorum leader has no disk space for its first snapshot, and must keep sending metadata to brokers.
/// - 62192: a directory fails while the only in-sync replica is being created in it. The replica must lead again.
/// - 77346: a former leader has unreplicated records that end at the new log start offset. When it leads again, it must
///   not acknowledge their retry as a duplicate.
/// - 1467, 4291, 4370, 6319, 7995: a new log replaces a deleted topic's directory, and the node crashes. The log must not
///   inherit that topic's checkpoint entries.
/// - 3328, 9452: a leftover directory has the name of a log that is in another log directory, which may be missing.
/// - 7316: a loading coordinator reports success to the heartbeat of a classic member that has expired.
/// - 394: a power cut leaves a moving log in both directories, and later the disk with the one in use is unmounted.
/// - 1322: one shard loads so slowly that the silent members of another expire during the audit.
/// - 4750, 5958: a replica moves to a disk that is then replaced. It recovers with `--accept-lost-logs`.
/// - 7032: a log is set aside, and the node crashes. A later topic of that name must not inherit its recovery point.
/// - 2224: a voter's lost Raft log is removed. Its node must not count as settled before the new one is added.
/// - 6560: the node is killed before it learns that a sync has failed, which loses the page cache.
/// - 4887, 5151: a write in an epoch that the coordinator never wrote in is truncated. The coordinator is not stale.
/// - 3499: a classic process takes over an instance id while a heartbeat response to the old process is on its way.
/// - 7004: the logs are so long that copying them to two empty disks takes five seconds.
#[test]
fn seeds_that_failed_once() {
    for seed in [1_834, 6_674, 35_619, 62_192, 77_346] {
        run_seed(CLUSTER, seed, Verbosity::Quiet);
    }
    for seed in [394, 1_467, 2_630, 3_328, 4_291, 4_370, 6_319, 6_560, 7_995, 9_452] {
        run_seed(DATA, seed, Verbosity::Quiet);
    }
    for seed in [1_322, 3_499, 7_316] {
        run_seed(GROUPS, seed, Verbosity::Quiet);
    }
    for seed in [4_750, 4_887, 5_151, 5_958] {
        run_seed(TRANSACTIONS, seed, Verbosity::Quiet);
    }
    for seed in [104, 140, 184] {
        run_seed(WRITE_AHEAD, seed, Verbosity::Quiet);
    }
    for (kind, seed) in [
        (HEALING, 713),
        (SHARES, 2_224),
        (LOST_QUORUM, 7_004),
        (RECREATED_TOPIC, 7_032),
        (TIERED, 89),
        (TIERED_SCENARIOS, 541),
    ] {
        run_seed(kind, seed, Verbosity::Quiet);
    }
}

#[test]
fn one_seed() {
    let _planted = flaws::from_env();
    for kind in KINDS {
        if let Some(seed) = number(kind.0) {
            println!("{:?}", run_seed(kind, seed, Verbosity::Trace));
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for kind in KINDS {
        // Runs with a mirror, a remote store or a power cut at every step are long.
        let seeds = match kind.0 {
            "KQ_MIRROR_SEED" | "KQ_FAILBACK_SEED" => 2,
            name if name.starts_with("KQ_TIERED") => 5,
            "KQ_WAITING_SEED" => 5,
            "KQ_WRITE_AHEAD_SEED" => 1,
            _ => 20,
        };
        // The gate's 500 seeds select them all.
        let percent = (number("KQ_SIM_SEEDS").unwrap_or(SEEDS) / 5).min(100);
        for seed in 0..u64::div_ceil(seeds * percent, 100) {
            assert_eq!(run_seed(kind, seed, Verbosity::Quiet), run_seed(kind, seed, Verbosity::Quiet), "seed {seed}");
        }
    }
}
