//! Presets narrow the draw, so that a rare fault shows sooner. Some replace the usual course of a run with a script.

use super::Part::{self, *};
use super::Scenario;
use super::parts::DESTRUCTIVE;
use super::scripts::load::ordinary;
use super::scripts::{
    bucket, commit_sets, coordinators, load, mistakes, racks, repair, replication, storage, zookeeper,
};
use crate::operators::mirror::{diverged_source, failback};
use kq_base::types::Millis;

pub struct Preset {
    pub name: &'static str,
    always: &'static [Part],
    /// The parts that keep their usual chance, or a third if that is more. `None` is all parts, unchanged.
    sometimes: Option<&'static [&'static [Part]]>,
    /// The factor by which all timers are slower.
    pub pace: Millis,
    pub run: fn(Scenario) -> Result<(), String>,
    /// It runs one seed for this many of [`RANDOM`]. Cheap presets that catch a planted flaw run most often.
    pub one_in: u64,
}

/// The variations of a node that no check depends on.
pub const NODE: &[Part] = &[SeveralDirs, SpareCores, NetworkThreads, RandomSettings, NoWriteAheadLog];
const CRASHES: &[Part] = &[Kill, PowerCut, PowerCutOfAll, Restart];
const CLUSTER: &[Part] =
    &[ZooKeeper, SpareBrokers, AllSync, Reassign, CriticalCrash, RollingCrash, Pause, Isolation, Split, Latency];

const ORDINARY: &[&[Part]] = &[&[SpareCores, DedicatedControllers]];

pub const RANDOM: Preset = Preset { name: "", always: &[], sometimes: None, pace: 1, run: crate::run::play, one_in: 1 };

const fn preset(
    name: &'static str,
    always: &'static [Part],
    sometimes: &'static [&'static [Part]],
    one_in: u64,
) -> Preset {
    Preset { name, always, sometimes: Some(sometimes), one_in, ..RANDOM }
}

const fn script(preset: Preset, run: fn(Scenario) -> Result<(), String>) -> Preset {
    Preset { run, ..preset }
}

/// The bandwidths of these scripts are chosen for the default timeouts, so they must not draw [`RandomSettings`].
const fn load_script(preset: Preset, run: fn(Scenario) -> Result<(), String>) -> Preset {
    Preset { run, pace: load::PACE, ..preset }
}

const GROUPS: Preset = script(
    preset(
        "groups",
        &[OneBroker, ConsumerGroups, DeleteGroups, Recreate, AddPartitions],
        &[NODE, CRASHES, &[CrashMidWrite, FullDisk, FailingDisk, MoveDirs]],
        5,
    ),
    crate::checks::groups::run_with_audit,
);

pub const PRESETS: &[Preset] = &[
    RANDOM,
    preset(
        "storage",
        &[OneBroker, Producers, PowerCut, CrashMidWrite],
        &[
            NODE,
            CRASHES,
            &[LazyFlush, Compaction, Retention, MoveDirs, Trim, Recreate, FullDisk, FailingDisk, UnmountedDisk],
            &[CriticalCrash],
        ],
        2,
    ),
    GROUPS,
    // A run lasts for minutes, so that offsets expire and patterns are refreshed.
    Preset { name: "expiry", pace: 100, one_in: 40, ..GROUPS },
    preset("replication", &[Producers, CriticalCrash, RandomSettings], &[NODE, CRASHES, CLUSTER, &[OneWayLinks]], 10),
    preset(
        "lagging",
        &[LaggingDisk],
        &[
            NODE,
            CRASHES,
            &[DedicatedControllers, ZooKeeper, MixedFlush, FailingDisk, CriticalCrash],
            &[Transactions, Tombstones, Trim, Recreate],
        ],
        5,
    ),
    preset(
        "files",
        &[PowerCutOfAll],
        &[NODE, DESTRUCTIVE, &[ZooKeeper, DedicatedControllers, Compaction, Commits, CriticalCrash]],
        20,
    ),
    preset("transactions", &[Transactions, CriticalCrash, Kill], &[NODE, CRASHES, CLUSTER, &[Compaction]], 8),
    preset(
        "queue",
        &[ShareGroup, CriticalCrash, Kill],
        &[NODE, CRASHES, CLUSTER, &[WaitingRecords, DeadLetters, Retention]],
        4,
    ),
    preset(
        "lazy-queue",
        &[ShareGroup, OneBroker, RandomSettings, LazyFlush, PowerCutOfAll],
        &[&[WaitingRecords, DeadLetters]],
        100,
    ),
    preset("damaged-queue", &[ShareGroup, DamagedFile], &[NODE, &[WaitingRecords, DeadLetters]], 20),
    preset("tiered", &[Bucket, TieredTopics, BucketErrors], &[NODE, CRASHES, CLUSTER, &[Restore, Transactions]], 20),
    preset("mirror", &[Standby, Transactions, Commits], &[NODE, CRASHES, CLUSTER, &[Compaction, Failover]], 15),
    preset("lost-quorum", &[RecoverQuorum, Commits], &[NODE, CRASHES, &[DedicatedControllers]], 50),
    preset(
        "lasting",
        &[Producers, LastingFault],
        &[NODE, &[ZooKeeper, SpareBrokers, DedicatedControllers, Commits, AllSync, SmallBacklog]],
        10,
    ),
    preset(
        "past",
        &[Past],
        &[NODE, CRASHES, &[ZooKeeper, SpareBrokers, DedicatedControllers, Commits, CriticalCrash, UnmountedDisk]],
        5,
    ),
    preset("configs", &[ChangeConfigs], &[NODE, &[ZooKeeper]], 50),
    script(preset("failback", &[], &[NODE, &[ZooKeeper, Racks]], 40), failback::run),
    script(preset("diverged-source", &[OneBroker], &[&[SpareCores]], 8), diverged_source::run),
    script(preset("earlier-fetch", &[DedicatedControllers], &[NODE], 10), replication::earlier_fetch),
    script(preset("first-read", &[], &[NODE], 25), replication::first_read),
    script(
        preset("scattered-damage", &[CriticalCrash], &[NODE, CRASHES, &[ZooKeeper, DedicatedControllers]], 10),
        repair::scattered_damage,
    ),
    script(preset("joining-follower", &[DedicatedControllers], &[NODE], 10), replication::joining_follower),
    script(preset("late-answer", &[DedicatedControllers], &[NODE], 8), replication::late_answer),
    script(preset("diverged-leader", &[DedicatedControllers], &[NODE], 8), replication::diverged_leader),
    script(preset("quick-restart", &[DedicatedControllers], &[NODE], 8), replication::quick_restart),
    script(preset("lagging-cut", &[DedicatedControllers], &[NODE, &[ZooKeeper]], 6), commit_sets::cut_while_lagging),
    script(preset("lagging-shrink", &[DedicatedControllers], &[NODE], 12), commit_sets::shrink_while_lagging),
    script(preset("lagging-unknown", &[DedicatedControllers], &[NODE], 8), commit_sets::crash_unknown_to_controller),
    script(preset("lagging-empty", &[DedicatedControllers], &[NODE], 25), commit_sets::return_with_empty_log),
    script(preset("lagging-folder", &[DedicatedControllers], &[NODE], 25), commit_sets::lose_new_folder),
    script(preset("lagging-tombstones", &[DedicatedControllers], &[NODE], 25), commit_sets::lose_tombstones),
    script(preset("lagging-stop", &[DedicatedControllers], &[NODE], 25), commit_sets::stop_while_lagging),
    script(preset("set-of-one", &[DedicatedControllers], &[NODE], 25), commit_sets::crash_as_last_member),
    script(preset("unmounted-cut", &[DedicatedControllers], &[NODE], 12), commit_sets::cut_and_unmount),
    script(preset("below-min-isr", &[DedicatedControllers], &[NODE], 8), replication::below_min_isr),
    script(
        preset("lost-page-cache", &[DedicatedControllers, RandomSettings, PageCache], &[NODE], 10),
        replication::last_replica,
    ),
    script(preset("lost-synced-data", &[DedicatedControllers, LostTails], &[NODE], 10), replication::last_replica),
    script(
        preset("unclean-election", &[DedicatedControllers, Bucket, TieredTopics], &[NODE, &[ZooKeeper]], 10),
        bucket::unclean_election,
    ),
    script(preset("late-manifest", &[Bucket, TieredTopics], &[NODE], 8), bucket::late_manifest),
    script(preset("upload-backlog", &[OneBroker, Bucket, TieredTopics], &[NODE], 10), bucket::upload_backlog),
    script(preset("checkpoint", &[OneBroker], &[&[SpareCores, RandomSettings]], 5), storage::cut_after_checkpoint),
    script(preset("moved-log", &[OneBroker, SeveralDirs, MoveDirs], &[NODE], 5), storage::cut_after_move),
    script(preset("moved-log-unmounted", &[OneBroker, SeveralDirs], &[NODE], 10), storage::unmount_after_move),
    script(
        preset("slow-write", &[OneBroker, SpareCores, RandomSettings, NoWriteAheadLog], &[], 3),
        storage::cut_after_slow_write,
    ),
    script(preset("waiting-queue", &[OneBroker, ShareGroup, WaitingRecords], &[NODE], 4), coordinators::waiting_queue),
    script(
        preset("lost-jobs", &[OneBroker, ShareGroup, RandomSettings, LazyFlush], &[NODE], 4),
        coordinators::lost_jobs,
    ),
    script(preset("late-batches", &[OneBroker, Transactions], &[NODE], 10), coordinators::late_batches),
    script(
        preset("deposed-coordinator", &[DedicatedControllers, Transactions], &[NODE], 50),
        coordinators::deposed_coordinator,
    ),
    script(preset("moving-tasks", &[OneBroker, StreamsGroup], &[NODE], 6), coordinators::moving_tasks),
    script(preset("deleted-old-files", &[], &[NODE, &[ZooKeeper]], 10), mistakes::deleted_old_files),
    script(preset("unexplained-start", &[], &[NODE, &[ZooKeeper]], 10), mistakes::unexplained_start),
    script(preset("short-backup", &[Bucket], &[NODE], 30), mistakes::backup_of_short_leader),
    script(preset("lowered-retention", &[OneBroker, Bucket], &[NODE], 4), mistakes::lowered_retention),
    script(preset("missing-segment", &[], &[NODE], 12), mistakes::missing_segment),
    script(preset("moved-replica", &[DedicatedControllers], &[NODE, &[ZooKeeper]], 8), mistakes::moved_replica),
    script(preset("moved-older-records", &[DedicatedControllers], &[NODE], 20), mistakes::moved_older_records),
    script(
        preset("outdated-replica", &[DedicatedControllers, CriticalCrash], &[NODE, CRASHES, &[ZooKeeper]], 12),
        mistakes::outdated_replica,
    ),
    script(
        preset("outdated-sole-replica", &[OneBroker, DedicatedControllers], &[NODE, &[ZooKeeper]], 8),
        mistakes::outdated_sole_replica,
    ),
    script(
        preset("restored-snapshot", &[OneBroker, DedicatedControllers], &[&[SpareCores]], 20),
        mistakes::restored_snapshot,
    ),
    script(preset("short-sole-replica", &[OneBroker], &[NODE, &[Retention]], 6), mistakes::short_sole_replica),
    script(preset("new-sole-replica", &[OneBroker], &[NODE, &[Retention]], 6), mistakes::new_sole_replica),
    script(preset("damaged-retry", &[OneBroker], &[NODE], 4), mistakes::damaged_retry),
    script(preset("lost-zookeeper", &[ZooKeeper], &[NODE, &[OneBroker]], 20), zookeeper::lost_metadata),
    script(preset("unreached-controller", &[ZooKeeper], &[NODE], 25), zookeeper::unreached_controller),
    load_script(preset("backfill", &[], &[&[SpareCores, AllSync, DedicatedControllers]], 40), load::backfill),
    load_script(
        preset("bulk-load", &[DedicatedControllers], &[&[SpareCores, AllSync, OneBroker]], 40),
        load::bulk_load,
    ),
    load_script(preset("catch-up", &[], &[&[SpareCores, AllSync, DedicatedControllers]], 40), load::catch_up),
    load_script(
        preset("cluster-stop", &[SpareBrokers], &[&[SpareCores, AllSync, DedicatedControllers]], 6),
        load::cluster_stop,
    ),
    load_script(
        preset("handover", &[SpareBrokers], &[&[SpareCores, AllSync, DedicatedControllers]], 15),
        load::handover,
    ),
    load_script(preset("full-stop", &[], &[&[SpareCores, AllSync, DedicatedControllers]], 40), load::full_stop),
    load_script(preset("hung-follower", &[DedicatedControllers], &[&[SpareCores, AllSync]], 30), load::hung_follower),
    load_script(preset("busy-rejoin", &[], &[&[SpareCores, AllSync, DedicatedControllers]], 60), load::busy_rejoin),
    Preset { pace: ordinary::PACE, ..script(preset("ordinary", &[], ORDINARY, 10), ordinary::without_faults) },
    Preset { pace: ordinary::PACE, ..script(preset("slowed-disk", &[], ORDINARY, 40), ordinary::slowed_disk) },
    Preset { pace: ordinary::PACE, ..script(preset("dipping-disks", &[], ORDINARY, 40), ordinary::dipping_disks) },
    script(
        preset("full-metadata-disk", &[], &[&[SpareCores, DedicatedControllers]], 25),
        replication::full_metadata_disk,
    ),
    script(preset("full-follower", &[], &[&[SpareCores, DedicatedControllers]], 25), replication::full_follower),
    script(preset("lost-route", &[Racks], &[&[AllSync]], 50), racks::lost_route),
    script(preset("cut-racks", &[Racks], &[&[AllSync]], 75), racks::cut_racks),
    script(preset("one-way-firewall", &[Racks, Transactions], &[&[ShareGroup]], 30), racks::one_way_firewall),
    script(preset("returning-rack", &[Racks], &[&[AllSync]], 75), racks::returning_rack),
    script(preset("rack-of-one", &[Racks], &[&[AllSync]], 75), racks::rack_of_one),
    // These simulate one layer alone, and take only the seed from the scenario.
    script(preset("quorum", &[], &[], 1), |scenario| crate::quorum::run(scenario.seed)),
    // The seed modulo 12 selects the script, so these periods must be coprime to 12. Every fourth seed is a bulk load.
    script(preset("write-ahead", &[], &[], 5), |scenario| crate::write_ahead::run(scenario.seed)),
    script(preset("write-ahead-bulk", &[], &[], 13), |scenario| crate::write_ahead::run(4 * scenario.seed + 3)),
];

impl Preset {
    pub fn named(name: &str) -> &'static Preset {
        let names: Vec<&str> = PRESETS.iter().map(|preset| preset.name).collect();
        let preset = PRESETS.iter().find(|preset| preset.name == name);
        preset.unwrap_or_else(|| panic!("{name} is none of the presets {names:?}"))
    }

    /// The chance of a part that usually has `percent`.
    pub fn percent(&self, part: Part, percent: u64) -> u64 {
        match self.sometimes {
            None => percent,
            _ if self.always.contains(&part) => 100,
            Some(lists) if lists.iter().any(|list| list.contains(&part)) => percent.max(33),
            Some(_) => 0,
        }
    }
}
