//! Rows about disks: power that goes with what was not synced, no room, errors, and syncs that take long.

use crate::burden::{census, saturate};
use crate::chance::Chance;
use crate::link::Link;
use crate::reader::{latest, read_first};
use crate::rows::rounds;
use crate::stage::{BROKERS, HEAL_PATIENCE, PARTITIONS, Stage, until};
use crate::writer::TOPIC;
use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(2);
/// A disk with less room than this, in bytes, is full for whoever writes batches of half a megabyte.
const FULL_BYTES: u64 = 1 << 20;
const STALL: Duration = Duration::from_secs(5);

/// Some brokers lose their power in one moment; their disks keep what was on them.
fn lose_power(stage: &mut Stage, ids: &[i32]) {
    stage.note(&format!("brokers {ids:?} lose their power"));
    ids.iter().for_each(|id| stage.host(*id).pause());
    for id in ids {
        if let Err(why) = stage.host(*id).cut_power() {
            stage.history.wrong(format!("the disk of broker {id} does not come back: {why}"));
        }
    }
}

pub fn power_cuts(stage: &mut Stage, chance: &mut Chance, time: Duration) {
    rounds(time, |round| {
        let first = chance.below(BROKERS as u64) as i32;
        let ids: Vec<i32> = (first..=first + (round % 3) as i32).map(|id| id % BROKERS + 1).collect();
        lose_power(stage, &ids);
        if ids.len() == 1 {
            stage.recover(12 * SECOND);
        }
        stage.wait(Duration::from_millis(chance.below(2000)));
        stage.heal(10 * SECOND);
        stage.wait(Duration::from_millis(500 + chance.below(2500)));
    });
}

pub fn power_cuts_of_one(stage: &mut Stage, chance: &mut Chance, time: Duration) {
    rounds(time, |round| {
        stage.wait(Duration::from_millis(1000 + chance.below(2000)));
        lose_power(stage, &[stage.leader(round as i32 % PARTITIONS)]);
        stage.wait(Duration::from_millis(chance.below(1000)));
        stage.heal(10 * SECOND);
        stage.settle();
    });
}

pub fn power_cuts_of_all(stage: &mut Stage, chance: &mut Chance, time: Duration) {
    rounds(time, |_| {
        stage.wait(Duration::from_millis(1000 + chance.below(3000)));
        lose_power(stage, &[1, 2, 3]);
        stage.heal(15 * SECOND);
    });
}

/// Two replicas each: one is cut off and leaves the in-sync set; the other, alone in it, loses its power and what it had
/// only in memory. What was acknowledged is on both: whoever comes first must not make the other one forget it (KIP-966).
pub fn last_standing(stage: &mut Stage, _: &mut Chance, time: Duration) {
    for (partition, replicas) in (0..PARTITIONS).zip([[1, 2], [2, 3], [3, 1]]) {
        stage.reassign(TOPIC, partition, &replicas);
    }
    let few = until(HEAL_PATIENCE, || (0..PARTITIONS).all(|partition| stage.replicas(TOPIC, partition).len() == 2));
    if !few {
        return stage.history.wrong("the replicas did not become two each");
    }
    rounds(time, |round| {
        let last = stage.leader(round as i32 % PARTITIONS);
        let replicas = stage.replicas(TOPIC, round as i32 % PARTITIONS);
        let first = replicas.into_iter().find(|id| *id != last).unwrap_or(1);
        stage.note(&format!("broker {first} is cut off; broker {last} is the last in sync"));
        for other in (1..=BROKERS).filter(|other| *other != first) {
            stage.cut_both(first, other);
        }
        stage.wait(6 * SECOND);
        lose_power(stage, &[last]);
        if round % 2 == 0 {
            stage.note(&format!("broker {last} is back first, with less than it acknowledged"));
            stage.start(last);
            stage.wait(4 * SECOND);
        }
        stage.host(first).heal();
        (1..=BROKERS).filter(|other| *other != last).for_each(|other| stage.host(other).heal());
        stage.wait(4 * SECOND);
        stage.heal(15 * SECOND);
        stage.wait(SECOND);
    });
    for partition in 0..PARTITIONS {
        stage.reassign(TOPIC, partition, &[1, 2, 3]);
    }
}

/// One topic fills every disk. Nobody dies of that, what is there can be read, and the topic can be deleted: then there is
/// room, and everything goes on by itself.
pub fn full_disks(stage: &mut Stage, _: &mut Chance, time: Duration) {
    rounds(time, |round| {
        let topic = format!("ballast-{round}");
        if let Err(why) = stage.create(&topic, 1) {
            return stage.history.wrong(why);
        }
        let writing = AtomicBool::new(true);
        let hosts = &stage.hosts;
        let (full, sent) = std::thread::scope(|scope| {
            let ballast = scope.spawn(|| saturate(&topic, Duration::from_millis(5), &writing));
            let full = until(HEAL_PATIENCE, || hosts.iter().all(|host| host.drives[0].free_bytes() < FULL_BYTES));
            // It goes on for a while against full disks.
            std::thread::sleep(3 * SECOND);
            writing.store(false, Ordering::Relaxed);
            (full, ballast.join().unwrap_or_default())
        });
        stage.note(&format!("disks are full: {full}, after {} MB of {topic}", sent >> 20));
        stage.check_alive();
        if !full {
            stage.history.wrong("the disks did not become full");
        }
        if let Err(why) = read_first(TOPIC, 0, BROKERS) {
            stage.history.wrong(format!("nothing can be read from full disks: {why}"));
        }
        // A topic that there is no room for is served once there is.
        let late = format!("late-{round}");
        let made = stage.create(&late, 1);
        stage.note(&format!("{late} is made on full disks: {made:?}"));
        stage.delete(&topic);
        stage.recover(15 * SECOND);
        let ends = |id: i32| Link::open(id, PATIENCE).and_then(|mut link| latest(&mut link, &late, 0));
        if made.is_ok() && !until(15 * SECOND, || (1..=BROKERS).any(|id| ends(id).is_ok())) {
            stage.history.wrong(format!("{late} is not served though there is room"));
        }
        stage.delete(&late);
        stage.wait(SECOND);
    });
}

/// Something else fills the disk of a leader. Its replicas resign, and all partitions take records without it; once there is room,
/// it catches up.
pub fn one_full_disk(stage: &mut Stage, _: &mut Chance, time: Duration) {
    rounds(time, |round| {
        let id = stage.leader(round as i32 % PARTITIONS);
        let ballast = stage.host(id).drives[0].at.join("ballast");
        let fill = || io::copy(&mut io::repeat(0), &mut File::options().create(true).append(true).open(&ballast)?);
        let filled = fill();
        if !filled.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::StorageFull) {
            return stage.history.wrong(format!("the disk of broker {id} does not fill: {filled:?}"));
        }
        stage.note(&format!("the disk of broker {id} is full"));
        let is_out = |stage: &Stage| {
            let view = stage.view(stage.other(id), TOPIC);
            view.is_ok_and(|view| view.topics[TOPIC].partitions.iter().all(|part| !part.isr.contains(&id)))
        };
        let resigned = until(10 * SECOND, || {
            // What the file system finds later, or kqd gives back, is taken too.
            let _ = fill();
            is_out(stage)
        });
        if !resigned {
            stage.history.wrong(format!("broker {id} stays in sync with a full disk"));
        }
        stage.recover(5 * SECOND);
        stage.wait(2 * SECOND);
        std::fs::remove_file(&ballast).expect("it was just made");
        stage.settle();
    });
}

/// The second log directory of a leader's first takes 5 s for every sync, then fails: its partitions get other leaders and
/// nothing is served from it any more, while the broker goes on with the others. After a restart it catches up.
pub fn bad_directory(stage: &mut Stage, _: &mut Chance, time: Duration) {
    rounds(time, |round| {
        stage.settle();
        let Some((id, partition)) = on_second_disk(stage, round) else {
            return stage.history.wrong(format!("no partition of {TOPIC} lies on a second disk"));
        };
        let others = (1..=BROKERS).filter(|other| *other != id);
        stage.reassign(TOPIC, partition, &[id].into_iter().chain(others).collect::<Vec<i32>>());
        stage.elect(TOPIC, partition);
        until(PATIENCE, || stage.leader(partition) == id);
        stall(stage, id, partition);
        stage.note(&format!("the second disk of broker {id} fails"));
        stage.host(id).drives[1].cut_power();
        stage.recover(5 * SECOND);
        let served = Link::open(id, PATIENCE).and_then(|mut link| latest(&mut link, TOPIC, partition));
        if let Ok((end, _)) = served {
            stage.history.wrong(format!("I12: broker {id} says that partition {partition} ends at {end}"));
        }
        let elsewhere = (0..PARTITIONS).filter(|other| !lies_on_second_disk(stage, id, *other)).count();
        stage.note(&format!("broker {id} goes on with {elsewhere} of {PARTITIONS} partitions"));
        stage.wait(SECOND);
        stage.host(id).kill();
        if let Err(why) = stage.host(id).renew_disks() {
            stage.history.wrong(format!("the disk of broker {id} does not come back: {why}"));
        }
        stage.heal(10 * SECOND);
    });
}

fn lies_on_second_disk(stage: &Stage, id: i32, partition: i32) -> bool {
    stage.hosts[id as usize - 1].drives[0].at.join(format!("{TOPIC}-{partition}")).exists()
}

/// A broker and a partition that it has on its second disk.
fn on_second_disk(stage: &Stage, round: usize) -> Option<(i32, i32)> {
    let all = (1..=BROKERS).flat_map(|id| (0..PARTITIONS).map(move |partition| (id, partition)));
    let there: Vec<(i32, i32)> = all.filter(|(id, partition)| lies_on_second_disk(stage, *id, *partition)).collect();
    there.get(round * 4 % there.len().max(1)).copied()
}

/// Nothing gets to the disk for a while. The in-sync set may shrink and grow by it, once each.
fn stall(stage: &mut Stage, id: i32, partition: i32) {
    stage.note(&format!("syncs of partition {partition} take {STALL:?} at its leader, broker {id}"));
    let over = AtomicBool::new(false);
    let (history, hosts) = (stage.history.clone(), &stage.hosts);
    let changes = std::thread::scope(|scope| {
        let census = scope.spawn(|| census(TOPIC, partition, &history, &over));
        let shelf = &hosts[id as usize - 1].drives[1];
        shelf.freeze();
        std::thread::sleep(STALL);
        shelf.thaw();
        std::thread::sleep(5 * SECOND);
        over.store(true, Ordering::Relaxed);
        census.join().unwrap_or_default()
    });
    if changes.len() > 4 {
        stage.history.wrong(format!("the in-sync set swings after one slow sync: {changes:?}"));
    }
    stage.recover(5 * SECOND);
}
