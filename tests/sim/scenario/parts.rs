//! The parts from which a scenario is drawn, and the rules for combining them.

use Part::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Topology,
    Setting,
    Workload,
    Action,
    Fault,
}

macro_rules! parts {
    ($($class:ident { $($(#[$doc:meta])* $name:ident $percent:literal,)* })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Part {
            $($($(#[$doc])* $name,)*)*
        }

        /// Each part with its chance in percent. Of two parts that exclude each other, the first one wins.
        pub const PARTS: &[(Part, Class, u64)] = &[$($((Part::$name, Class::$class, $percent),)*)*];
    };
}

parts! {
    Topology {
        /// Without this part and the next two, there are three brokers.
        OneBroker 12,
        TwoBrokers 7,
        /// Four or five brokers.
        SpareBrokers 25,
        ZooKeeper 28,
        DedicatedControllers 25,
        Racks 30,
        SeveralDirs 50,
        /// Writes are jobs also with one directory.
        SpareCores 50,
        /// The batches of Produce requests and fetch responses are checked before the node gets them.
        NetworkThreads 50,
        /// The clocks are hours apart.
        SkewedClocks 50,
        Bucket 25,
        /// A second cluster mirrors this one, and is promoted.
        Standby 7,
    }
    Setting {
        /// Without this part, the settings are kqd's defaults, scaled down.
        RandomSettings 50,
        SelfHealing 50,
        NoWriteAheadLog 20,
        /// Records are acknowledged from the page cache. That tolerates power cuts of one broker, so the others only pause.
        PageCache 12,
        /// A single broker has a topic that is synced only now and then.
        LazyFlush 50,
        /// The brokers' `min.insync.replicas` differ, and change at each restart.
        UnequalMinIsr 8,
        /// One broker's file selects page-cache mode at every other start, as during a rolling change.
        MixedFlush 15,
        /// Commits wait for the syncs of the whole ISR, as in an upgraded cluster.
        AllSync 30,
        /// A slow disk soon has as many unsynced bytes as it may.
        SmallBacklog 25,
    }
    Workload {
        /// More producers, with any `acks`, beside the idempotent one that each partition of the first topic has.
        Producers 45,
        Commits 45,
        Transactions 35,
        /// Classic and consumer groups.
        ConsumerGroups 30,
        ShareGroup 28,
        WaitingRecords 50,
        DeadLetters 40,
        StreamsGroup 18,
        Compaction 40,
        /// Keys of a compacted topic are deleted, and their tombstones expire soon.
        Tombstones 30,
        Retention 30,
        TieredTopics 70,
    }
    Action {
        Restart 40,
        Reassign 35,
        MoveDirs 50,
        Trim 20,
        Recreate 25,
        AddPartitions 15,
        DeleteGroups 50,
        ChangeConfigs 12,
        ChangeVoters 30,
        /// A majority of the voters loses its disks.
        RecoverQuorum 6,
        /// All nodes are lost, and a new cluster is restored from the bucket.
        Restore 25,
        /// The standby takes over by force.
        Failover 50,
        /// The cluster has a [past](crate::operators::past), and a node is replaced or added after the faults.
        Past 30,
    }
    Fault {
        Kill 40,
        PowerCut 35,
        /// Half of the time, some nodes are spared.
        PowerCutOfAll 35,
        /// Nodes crash in turn, each before the last one has caught up.
        RollingCrash 20,
        /// A node crashes at one of its next writes or syncs.
        CrashMidWrite 30,
        /// A node fails when it enters a delicate state.
        CriticalCrash 45,
        Pause 25,
        ClockJump 20,
        ResetConnections 25,
        /// Connections drop all packets, and neither end is informed.
        SilentConnections 20,
        Latency 25,
        NarrowLinks 15,
        OneWayLinks 25,
        Isolation 30,
        Split 30,
        ClosedPort 15,
        ZooKeeperOutage 50,
        BucketErrors 65,
        BucketOutage 35,
        FullDisk 15,
        FailingDisk 18,
        SlowDisk 15,
        HungDisk 15,
        /// A node's syncs wait while its writes go on. That often ends with crashes, of which some repeat.
        LaggingDisk 35,
        UnmountedDisk 20,
        /// A disk is replaced with an empty one. If the fault lasts, the whole host is gone.
        LostDisk 15,
        /// Every log of a node has lost synced records at its end.
        LostTails 8,
        LostFile 14,
        ShortenedFile 10,
        DamagedFile 10,
        UnreadableFile 3,
        /// After the other faults, one more stays in place while service is checked.
        LastingFault 45,
        /// That fault never ends.
        PermanentFault 35,
    }
}

/// The faults that destroy synced data. They all hit the same node, so that the other copies stay intact.
pub const DESTRUCTIVE: &[Part] = &[LostDisk, LostTails, LostFile, ShortenedFile, DamagedFile, UnreadableFile];
/// The faults that can last.
pub const LASTING: &[Part] =
    &[NarrowLinks, OneWayLinks, Isolation, ClosedPort, BucketOutage, FullDisk, SlowDisk, HungDisk, LostDisk];

/// The first parts are drawn only with the second.
const NEEDS: &[(&[Part], Part)] = &[
    (&[SelfHealing, NoWriteAheadLog, PageCache, LazyFlush, UnequalMinIsr, SmallBacklog], RandomSettings),
    (&[LazyFlush], OneBroker),
    (&[WaitingRecords, DeadLetters], ShareGroup),
    (&[TieredTopics, Restore, BucketErrors, BucketOutage], Bucket),
    (&[MoveDirs, UnmountedDisk], SeveralDirs),
    (&[DeleteGroups], ConsumerGroups),
    (&[Failover], Standby),
    (&[ZooKeeperOutage], ZooKeeper),
    (&[PermanentFault], LastingFault),
];

/// No part of the first list is drawn together with one of the second.
const EXCLUSIONS: &[(&[Part], &[Part], &str)] = &[
    (&[OneBroker], &[TwoBrokers, SpareBrokers, Reassign], "there is one broker"),
    (&[TwoBrokers], &[SpareBrokers], "there are two brokers"),
    (&[ZooKeeper], &[DedicatedControllers, ChangeVoters, RecoverQuorum], "there is no quorum"),
    (&[OneBroker, TwoBrokers], &[LastingFault, ChangeVoters, RecoverQuorum], "one fault leaves no majority"),
    (&[OneBroker, TwoBrokers], &[PageCache, UnequalMinIsr], "these settings need three replicas"),
    (&[OneBroker, TwoBrokers, UnequalMinIsr], DESTRUCTIVE, "an acknowledged record may have only one copy"),
    (&[PageCache], &[UnequalMinIsr], "an acknowledged record may have no durable copy"),
    (&[OneBroker, TwoBrokers, PageCache, UnequalMinIsr], &[MixedFlush], "a second member must be in disk mode"),
    (&[MixedFlush], DESTRUCTIVE, "an acknowledged record may have only one durable copy"),
    (&[MixedFlush], &[RecoverQuorum], "the surviving broker may lack acknowledged records"),
    (&[Tombstones], DESTRUCTIVE, "a whole copy may take longer than a tombstone stays"),
    (&[Tombstones], &[Reassign, SelfHealing, Standby, Restore, RecoverQuorum], "a new copy may outlast a tombstone"),
    (&[PageCache, UnequalMinIsr], &[RecoverQuorum], "the surviving broker may lack acknowledged records"),
    (&[Standby, Bucket], &[LazyFlush], "the other copy may be ahead of the topic"),
    (&[Standby], &[RecoverQuorum, Restore], "a run has one disaster besides the recovery of the quorum"),
    (&[SpareBrokers], &[RecoverQuorum], "the lost nodes may hold the only in-sync replicas"),
    (&[OneBroker, TwoBrokers], &[Past], "a replaced node leaves no majority"),
    (&[PageCache, UnequalMinIsr, MixedFlush], &[Past], "a replaced node may have the only durable copy"),
    (&[Tombstones], &[Past], "a new copy may outlast a tombstone"),
    (&[Standby, Restore, RecoverQuorum], &[Past], "the run ends with a disaster instead"),
    (&[Restore], &[PermanentFault], "the former cluster must be whole when it returns"),
];

impl Part {
    pub fn all() -> impl Iterator<Item = Part> {
        PARTS.iter().map(|(part, ..)| *part)
    }

    pub fn class(self) -> Class {
        PARTS[self as usize].1
    }

    pub fn needs(self) -> impl Iterator<Item = Part> {
        NEEDS.iter().filter(move |(parts, _)| parts.contains(&self)).map(|(_, needed)| *needed)
    }

    /// Why no scenario has both parts.
    pub fn exclusion(self, other: Part) -> Option<&'static str> {
        let has = |list: &[Part], part: Part| list.contains(&part) || part.needs().any(|needed| list.contains(&needed));
        let mut rules = EXCLUSIONS.iter();
        rules.find(|(a, b, _)| has(a, self) && has(b, other) || has(a, other) && has(b, self)).map(|rule| rule.2)
    }
}
