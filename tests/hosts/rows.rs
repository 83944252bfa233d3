//! The rows of the fault matrix and their scripts.

use crate::disks::{
    bad_directory, full_disks, last_standing, one_full_disk, power_cuts, power_cuts_of_one, power_cuts_until_loss,
    power_cuts_while_lagging, power_cuts_with_damage,
};
use crate::fault::{self, Fault, Role};
use crate::quorum::quorum;
use crate::reboot::reboots;
use crate::rng::Rng;
use crate::stage::{BROKERS, HEAL_TIMEOUT, PARTITIONS, Stage, until};
use crate::transactions::{
    ONE_COORDINATOR, compaction, coordinator_failovers, copies_with_high_latency, delayed_end_txn,
    power_cuts_with_transactions, takeovers,
};
use crate::workloads::{coordinators, leader_transfers, many_partitions, reassignments, slow_follower};
use crate::writer::TOPIC;
use std::time::{Duration, Instant};

/// A row of the fault matrix. `settings` are applied on top of the common broker settings.
pub struct Row {
    pub number: &'static str,
    pub name: &'static str,
    pub settings: &'static [&'static str],
    pub hosts: Hosts,
    pub script: fn(&mut Stage, &mut Rng, Duration),
}

/// Special host features that a row needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Hosts {
    /// Inter-broker traffic goes through `proxy.py`.
    pub proxied: bool,
    /// Adjustable clocks (libfaketime).
    pub own_clocks: bool,
    pub disk: Disk,
}

/// Where a host stores its data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Disk {
    /// The test machine's own file system.
    Shared,
    /// A dedicated disk with this size in MiB.
    Own(u64),
    /// A second log directory on a dedicated disk with this size in MiB, whose backing file is on another disk.
    Second(u64),
}

const PLAIN: Hosts = Hosts { proxied: false, own_clocks: false, disk: Disk::Shared };
/// Large enough for everything that a row writes.
const LARGE_DISK: Disk = Disk::Own(1024);
/// Acknowledge writes from the page cache without syncing, as Kafka does.
const PAGE_CACHE: &str = "log.flush.interval.messages=9223372036854775807";
/// With high latency a vote can take 600 ms, more than the default timeout of 500 ms.
const SLOW_QUORUM: &str = "controller.quorum.fetch.timeout.ms=3000";

pub const ROWS: &[Row] = &[
    Row { number: "mixed", name: "1 to 3 random faults", settings: &[], hosts: PLAIN, script: mixed },
    Row {
        number: "1",
        name: "kill -9 of leader, follower, controller, all",
        settings: &[],
        hosts: PLAIN,
        script: kills,
    },
    Row {
        number: "2",
        name: "SIGSTOP of leader, controller, coordinator: 2, 15, 60 s",
        settings: &[],
        hosts: PLAIN,
        script: pauses,
    },
    Row { number: "3", name: "one host cut off from two", settings: &[], hosts: PLAIN, script: isolation },
    Row { number: "4", name: "one-way partitions", settings: &[], hosts: PLAIN, script: one_way },
    Row { number: "5", name: "two hosts cut, both see the third", settings: &[], hosts: PLAIN, script: bridge },
    Row {
        number: "6",
        name: "in-sync set shrinks to one, which dies",
        settings: &["min.insync.replicas=1"],
        hosts: PLAIN,
        script: jepsen_2013,
    },
    Row {
        number: "6u",
        name: "the same with unclean elections: loses, and the oracle must see it",
        settings: &["min.insync.replicas=1", "unclean.leader.election.enable=true"],
        hosts: PLAIN,
        script: jepsen_2013,
    },
    Row {
        number: "7",
        name: "the last replica in sync loses its power, and what was not on disk",
        settings: &[PAGE_CACHE],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: last_standing,
    },
    Row {
        number: "8",
        name: "power cut of one, two, three brokers",
        settings: &[],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts,
    },
    Row {
        number: "8a",
        name: "the same, if commits wait for the syncs of all replicas",
        settings: &["log.flush.replicas=all"],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts,
    },
    Row {
        number: "8l",
        name: "power cut of all three while one disk lags, after which each pair returns first",
        settings: &[],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts_while_lagging,
    },
    Row {
        number: "8d",
        name: "power cut of all three, after which each in turn has lost its last records",
        settings: &[],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts_with_damage,
    },
    Row {
        number: "8p",
        name: "power cut of one at a time, acknowledged in the page cache",
        settings: &[PAGE_CACHE],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts_of_one,
    },
    Row {
        number: "8o",
        name: "the same of all three, acknowledged in the page cache: loses, and the oracle must see it",
        settings: &[PAGE_CACHE],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts_until_loss,
    },
    Row {
        number: "8t",
        name: "transactions, and power cuts of all three brokers",
        settings: &[],
        hosts: Hosts { disk: LARGE_DISK, ..PLAIN },
        script: power_cuts_with_transactions,
    },
    Row {
        number: "9",
        name: "leaders change places ten times a second",
        settings: &[],
        hosts: PLAIN,
        script: leader_transfers,
    },
    Row {
        number: "10",
        name: "a follower restarts between its fetch and its leader's AlterPartition",
        // The leader is unreachable for a while and must not time out.
        settings: &[
            "broker.session.timeout.ms=60000",
            "replica.lag.time.max.ms=60000",
            "controller.quorum.fetch.timeout.ms=10000",
        ],
        hosts: PLAIN,
        script: reboots,
    },
    Row {
        number: "12",
        name: "full disks, then free space",
        settings: &["log.segment.bytes=4194304"],
        hosts: Hosts { disk: Disk::Own(160), ..PLAIN },
        script: full_disks,
    },
    Row {
        number: "12l",
        name: "the disk of one leader is full, the others go on",
        // Recovery must not depend on the full broker exceeding the lag limit.
        settings: &["replica.lag.time.max.ms=30000"],
        hosts: Hosts { disk: Disk::Own(160), ..PLAIN },
        script: one_full_disk,
    },
    Row {
        number: "13",
        name: "one log directory of two: syncs take 5 s, then fail",
        settings: &[],
        hosts: Hosts { disk: Disk::Second(512), ..PLAIN },
        script: bad_directory,
    },
    Row {
        number: "15",
        name: "a follower with 5 MB/s of a saturated topic",
        settings: &[],
        hosts: PLAIN,
        script: slow_follower,
    },
    Row {
        number: "16",
        name: "200 ms ± 100 between brokers, connections break",
        settings: &[SLOW_QUORUM],
        hosts: Hosts { proxied: true, ..PLAIN },
        script: high_latency,
    },
    Row {
        number: "16t",
        name: "the same with transactions and an exactly-once copy",
        settings: &[SLOW_QUORUM, "transaction.state.log.num.partitions=3"],
        hosts: Hosts { proxied: true, ..PLAIN },
        script: copies_with_high_latency,
    },
    Row {
        number: "17",
        name: "EndTxn is delayed into the next transaction",
        settings: &[ONE_COORDINATOR],
        hosts: PLAIN,
        script: delayed_end_txn,
    },
    Row {
        number: "18",
        name: "the transaction coordinator fails over every 2 s",
        settings: &[ONE_COORDINATOR],
        hosts: PLAIN,
        script: coordinator_failovers,
    },
    Row {
        number: "19",
        name: "the group's coordinator dies, members come and go",
        settings: &[],
        hosts: PLAIN,
        script: coordinators,
    },
    Row {
        number: "20",
        name: "two clients take a transactional id from each other",
        settings: &[ONE_COORDINATOR],
        hosts: PLAIN,
        script: takeovers,
    },
    Row {
        number: "21",
        name: "transactions in a compacted topic, restarts and kill -9",
        settings: &["log.retention.check.interval.ms=500"],
        hosts: PLAIN,
        script: compaction,
    },
    Row {
        number: "22",
        name: "reassignment, topics deleted and made again",
        settings: &[],
        hosts: PLAIN,
        script: reassignments,
    },
    Row {
        number: "23",
        name: "quorum without one, without two, with a new disk, with a voter less",
        settings: &["metadata.log.max.record.bytes.between.snapshots=20000"],
        hosts: PLAIN,
        script: quorum,
    },
    Row { number: "24", name: "clean restarts one after the other", settings: &[], hosts: PLAIN, script: rolling },
    Row {
        number: "25",
        name: "clocks jump an hour, back and forth",
        settings: &[
            // Slightly above the largest clock difference, so any deletion by retention is premature.
            "log.retention.hours=26",
            "log.retention.check.interval.ms=500",
            "log.segment.bytes=1048576",
            // The default of one hour is exactly how far a broker's clock falls behind.
            "log.message.timestamp.after.max.ms=7200000",
        ],
        hosts: Hosts { own_clocks: true, ..PLAIN },
        script: clocks,
    },
    Row { number: "26", name: "3,000 partitions and kill -9", settings: &[], hosts: PLAIN, script: many_partitions },
];

const SECOND: Duration = Duration::from_secs(1);

/// Calls `round` at least once, and repeats until `time` has elapsed.
pub fn rounds(time: Duration, mut round: impl FnMut(usize)) {
    let end = Instant::now() + time;
    let mut number = 0;
    while number == 0 || Instant::now() < end {
        round(number);
        number += 1;
    }
}

fn mixed(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |_| {
        for _ in 0..=rng.below(3) {
            stage.inject(fault::any(rng));
            stage.wait(Duration::from_millis(200 + rng.below(1500)));
        }
        stage.wait(Duration::from_millis(500 + rng.below(6000)));
        stage.heal(HEAL_TIMEOUT);
        stage.wait(Duration::from_millis(500 + rng.below(2500)));
    });
}

pub fn kills(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let partition = rng.below(PARTITIONS);
        let (fault, limit) = match round % 4 {
            0 => (Fault::Kill(Role::Leader(partition)), 5),
            1 => (Fault::Kill(Role::Follower(partition)), 5),
            2 => (Fault::Kill(Role::Controller), 5),
            _ => (Fault::KillAll, 10),
        };
        stage.inject(fault);
        if round % 4 < 3 {
            // The other two brokers continue.
            stage.recover(limit * SECOND);
        }
        stage.wait(Duration::from_millis(rng.below(2000)));
        stage.heal(limit * SECOND);
        stage.wait(Duration::from_millis(rng.below(2000)));
    });
}

fn pauses(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let partition = rng.below(PARTITIONS);
        let roles = [Role::Leader(partition), Role::Controller, Role::Coordinator];
        // Pause each role for longer than the session timeout. Then pause one for less, and one for longer than the
        // client timeouts. A 60 s run covers all five.
        let (role, pause) = match round % 5 {
            3 => (*rng.pick(&roles), 2),
            4 => (*rng.pick(&roles), 60),
            each => (roles[each], 15),
        };
        stage.inject(Fault::Pause(role));
        stage.wait(pause * SECOND);
        stage.heal(10 * SECOND);
        stage.wait(SECOND);
    });
}

/// The other two brokers must continue during the fault, and all three after it heals.
fn cut(stage: &mut Stage, fault: Fault, rng: &mut Rng) {
    stage.inject(fault);
    stage.recover(12 * SECOND);
    stage.wait(Duration::from_millis(rng.below(4000)));
    stage.heal(10 * SECOND);
    stage.wait(Duration::from_millis(rng.below(2000)));
}

fn isolation(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let partition = rng.below(PARTITIONS);
        let role = [Role::Leader(partition), Role::Controller, Role::Follower(partition)][round % 3];
        cut(stage, Fault::Isolate(role), rng);
    });
}

fn one_way(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let partition = rng.below(PARTITIONS);
        let role = if round % 4 < 2 { Role::Leader(partition) } else { Role::Controller };
        let fault = if round % 2 == 0 { Fault::DropOutbound(role) } else { Fault::DropInbound(role) };
        cut(stage, fault, rng);
    });
}

fn bridge(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let partition = rng.below(PARTITIONS);
        let role = if round % 2 == 0 { Role::Leader(partition) } else { Role::Controller };
        cut(stage, Fault::Bridge(role), rng);
    });
}

/// With two replicas, one dies and leaves the ISR. The other continues alone (`min.insync.replicas=1`) and then dies.
/// The first returns, and must not become leader unless unclean elections are enabled.
fn jepsen_2013(stage: &mut Stage, _: &mut Rng, time: Duration) {
    for (partition, replicas) in (0..PARTITIONS).zip([[1, 2], [2, 3], [3, 1]]) {
        stage.reassign(TOPIC, partition, &replicas);
    }
    let few = until(HEAL_TIMEOUT, || (0..PARTITIONS).all(|partition| stage.replicas(TOPIC, partition).len() == 2));
    if !few {
        return stage.history.wrong("the reassignment to two replicas did not complete");
    }
    rounds(time, |_| {
        let last = stage.leader(0);
        let first = stage.replicas(TOPIC, 0).into_iter().find(|id| *id != last).unwrap_or(1);
        stage.log(&format!("killing broker {first}; broker {last} is the last ISR member"));
        stage.host(first).kill();
        stage.wait(3 * SECOND);
        stage.log(&format!("killing broker {last} and restarting broker {first}"));
        stage.host(last).kill();
        stage.start(first);
        stage.wait(4 * SECOND);
        stage.heal(15 * SECOND);
        stage.wait(SECOND);
    });
    for partition in 0..PARTITIONS {
        stage.reassign(TOPIC, partition, &[1, 2, 3]);
    }
}

/// Kills and restarts brokers that are connected by high-latency links.
pub fn high_latency(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        stage.recover(10 * SECOND);
        stage.wait(Duration::from_millis(2000 + rng.below(3000)));
        if round % 2 == 1 {
            stage.inject(Fault::Kill(Role::Leader(rng.below(PARTITIONS))));
            stage.wait(Duration::from_millis(rng.below(3000)));
            stage.heal(20 * SECOND);
        }
    });
}

/// Every few seconds, a random broker's clock jumps forward or backward.
fn clocks(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let id = 1 + rng.below(BROKERS);
        let offset = *rng.pick(&["+3600", "-3600", "+0", "+86400"]);
        stage.log(&format!("the clock of broker {id} is off by {offset} s"));
        stage.host(id).set_clock(offset);
        stage.wait(Duration::from_millis(1000 + rng.below(4000)));
        stage.recover(10 * SECOND);
        if round % 4 == 3 {
            stage.inject(Fault::Kill(Role::Leader(0)));
            stage.wait(SECOND);
            stage.heal(10 * SECOND);
        }
    });
    for id in 1..=BROKERS {
        stage.host(id).set_clock("+0");
    }
}

pub fn rolling(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |_| {
        for id in 1..=BROKERS {
            stage.log(&format!("broker {id} restarts"));
            stage.restart(id);
            stage.recover(5 * SECOND);
            stage.wait_for_full_isr();
            stage.wait(Duration::from_millis(rng.below(1000)));
        }
    });
}
