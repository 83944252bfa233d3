//! Rows with disk faults: power cuts that lose unsynced data, full disks, I/O errors and slow syncs.

use crate::client_conn::ClientConn;
use crate::reader::{latest, read_first};
use crate::rng::Rng;
use crate::rows::rounds;
use crate::stage::{BROKERS, HEAL_TIMEOUT, PARTITIONS, Stage, until};
use crate::workloads::{saturate, watch_isr_size};
use crate::writer::TOPIC;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);
/// A disk with fewer free bytes than this counts as full: producers are refused near its reserve of 4 MiB.
const FULL_BYTES: u64 = 6 << 20;
const STALL: Duration = Duration::from_secs(5);

/// Cuts the power of several brokers at once. Their disks keep only the data already written to them.
fn lose_power(stage: &mut Stage, ids: &[i32]) {
    stage.log(&format!("brokers {ids:?} lose power"));
    ids.iter().for_each(|id| stage.host(*id).pause());
    for id in ids {
        if let Err(why) = stage.host(*id).cut_power() {
            stage.history.wrong(format!("cannot remount the disk of broker {id}: {why}"));
        }
    }
}

pub fn power_cuts(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let first = rng.below(BROKERS);
        let ids: Vec<i32> = (first..=first + (round % 3) as i32).map(|id| id % BROKERS + 1).collect();
        lose_power(stage, &ids);
        if ids.len() == 1 {
            stage.recover(12 * SECOND);
        }
        stage.wait(Duration::from_millis(rng.below(2000)));
        stage.heal(10 * SECOND);
        stage.wait(Duration::from_millis(500 + rng.below(2500)));
    });
}

pub fn power_cuts_of_one(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |round| {
        stage.wait(Duration::from_millis(1000 + rng.below(2000)));
        lose_power(stage, &[stage.leader(round as i32 % PARTITIONS)]);
        stage.wait(Duration::from_millis(rng.below(1000)));
        stage.heal(10 * SECOND);
        stage.wait_for_full_isr();
    });
}

pub fn power_cuts_of_all(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    rounds(time, |_| {
        stage.wait(Duration::from_millis(1000 + rng.below(3000)));
        lose_power(stage, &[1, 2, 3]);
        stage.heal(15 * SECOND);
    });
}

/// One broker stops syncing while writes go on, and all then lose power. Each pair of brokers returns first in turn, and must
/// serve every record.
pub fn power_cuts_while_lagging(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let end = Instant::now() + time;
    let lagging = 1 + rng.below(BROKERS);
    for round in (0..).take_while(|round| *round < BROKERS || Instant::now() < end) {
        stage.wait_for_full_isr();
        // The leaders get their commit sets with a heartbeat.
        stage.wait(SECOND);
        stage.log(&format!("the syncs of broker {lagging} are held"));
        let mut strace = match stage.host(lagging).hold_syncs() {
            Ok(strace) => strace,
            Err(why) => return stage.history.wrong(why),
        };
        stage.wait(Duration::from_millis(1000 + rng.below(1000)));
        stage.recover(3 * SECOND);

        // A traced process ends only once its tracer lets it, and a stopped one begins no further sync.
        (1..=BROKERS).for_each(|id| stage.host(id).pause());
        stage.host(lagging).drives[0].cut_power();
        if strace.try_wait().is_ok_and(|exit| exit.is_some()) {
            stage.history.wrong(format!("strace cannot hold the syncs of broker {lagging}"));
        }
        let _ = strace.kill().and_then(|()| strace.wait());
        lose_power(stage, &[1, 2, 3]);

        let last = round % BROKERS + 1;
        stage.log(&format!("all but broker {last} return"));
        (1..=BROKERS).filter(|id| *id != last).for_each(|id| stage.start(id));
        stage.recover(20 * SECOND);
        stage.heal(10 * SECOND);
    }
}

/// After each power cut of all brokers, another one comes back short, and starts first.
pub fn power_cuts_with_damage(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let end = Instant::now() + time;
    for round in (0..).take_while(|round| *round < BROKERS || Instant::now() < end) {
        stage.wait(Duration::from_millis(1000 + rng.below(1000)));
        lose_power(stage, &[1, 2, 3]);
        let victim = round % BROKERS + 1;
        stage.log(&format!("broker {victim} loses the end of its write-ahead log"));
        if let Err(why) = damage_last_entries(&stage.host(victim).log_dirs()[0], 1 + 4 * rng.below(2_i64)) {
            stage.history.wrong(format!("cannot damage broker {victim}: {why}"));
        }
        stage.start(victim);
        stage.wait(Duration::from_millis(500));
        stage.heal(15 * SECOND);
        stage.wait_for_full_isr();
    }
}

/// Flips a bit in the last `count` entries of a write-ahead log, which a replay cannot tell from a torn write.
fn damage_last_entries(dir: &Path, count: i64) -> io::Result<()> {
    const BLOCK_BYTES: usize = 4096;
    let mut blocks = Vec::new();
    for path in (0..).map(|index| dir.join(format!("write-ahead.{index}"))).take_while(|path| path.exists()) {
        for (index, block) in std::fs::read(&path)?.chunks_exact(BLOCK_BYTES).enumerate() {
            let number = i64::from_be_bytes(block[8..16].try_into().expect("eight bytes"));
            blocks.push((number, path.clone(), (index * BLOCK_BYTES) as u64, block[0]));
        }
    }
    let last = blocks
        .iter()
        .map(|block| block.0)
        .max()
        .filter(|last| *last >= 0)
        .ok_or_else(|| io::Error::other("it has no entry"))?;
    for (_, path, position, byte) in blocks.into_iter().filter(|block| block.0 >= 0 && block.0 > last - count) {
        File::options().write(true).open(path)?.write_all_at(&[byte ^ 1], position)?;
    }
    Ok(())
}

/// Cuts the power of all brokers until a client sees that offsets have gone back (I6), or `time` has passed.
pub fn power_cuts_until_loss(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let end = Instant::now() + time;
    for generation in 1.. {
        stage.wait(Duration::from_millis(1000 + rng.below(3000)));
        lose_power(stage, &[1, 2, 3]);
        // A new leader delays the producers whose state was lost for 30 s. New producers can write at once.
        stage.start_writers(generation);
        stage.heal(15 * SECOND);
        let is_lost = || stage.history.violations().iter().any(|what| what.contains("I6:"));
        if until(SECOND, is_lost) || Instant::now() > end {
            return;
        }
    }
}

/// With two replicas, one is isolated and leaves the ISR. The last ISR member then loses power, and its unflushed data.
/// Both replicas had the acknowledged records, so neither may be truncated by the one that returns first (KIP-966).
pub fn last_standing(stage: &mut Stage, _: &mut Rng, time: Duration) {
    for (partition, replicas) in (0..PARTITIONS).zip([[1, 2], [2, 3], [3, 1]]) {
        stage.reassign(TOPIC, partition, &replicas);
    }
    let few = until(HEAL_TIMEOUT, || (0..PARTITIONS).all(|partition| stage.replicas(TOPIC, partition).len() == 2));
    if !few {
        return stage.history.wrong("the reassignment to two replicas did not complete");
    }
    rounds(time, |round| {
        let last = stage.leader(round as i32 % PARTITIONS);
        let replicas = stage.replicas(TOPIC, round as i32 % PARTITIONS);
        let first = replicas.into_iter().find(|id| *id != last).unwrap_or(1);
        stage.log(&format!("broker {first} is isolated; broker {last} is the last ISR member"));
        for other in (1..=BROKERS).filter(|other| *other != first) {
            stage.cut_both(first, other);
        }
        stage.wait(6 * SECOND);
        lose_power(stage, &[last]);
        if round % 2 == 0 {
            stage.log(&format!("broker {last} returns first, missing acknowledged records"));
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

/// One topic fills every disk. No broker may exit, existing records stay readable, and the topic can be deleted. Writes
/// then resume without intervention.
pub fn full_disks(stage: &mut Stage, _: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let topic = format!("ballast-{round}");
        if let Err(why) = stage.create(&topic, 1) {
            return stage.history.wrong(why);
        }
        let writing = AtomicBool::new(true);
        let hosts = &stage.hosts;
        let (full, sent) = std::thread::scope(|scope| {
            let ballast = scope.spawn(|| saturate(&topic, Duration::from_millis(5), &writing));
            let full = until(HEAL_TIMEOUT, || hosts.iter().all(|host| host.drives[0].free_bytes() < FULL_BYTES));
            // Keep producing to the full disks for a while.
            std::thread::sleep(3 * SECOND);
            writing.store(false, Ordering::Relaxed);
            (full, ballast.join().unwrap_or_default())
        });
        stage.log(&format!("disks are full: {full}, after {} MB of {topic}", sent >> 20));
        stage.check_alive();
        if !full {
            stage.history.wrong("the disks did not fill up");
        }
        if let Err(why) = read_first(TOPIC, 0, BROKERS) {
            stage.history.wrong(format!("cannot read from full disks: {why}"));
        }
        // A topic created on full disks is served once space is freed.
        let late = format!("late-{round}");
        let made = stage.create(&late, 1);
        stage.log(&format!("creating {late} on full disks: {made:?}"));
        stage.delete(&topic);
        stage.recover(15 * SECOND);
        let ends = |id: i32| ClientConn::open(id, TIMEOUT).and_then(|mut link| latest(&mut link, &late, 0));
        if made.is_ok() && !until(15 * SECOND, || (1..=BROKERS).any(|id| ends(id).is_ok())) {
            stage.history.wrong(format!("{late} is not served although space was freed"));
        }
        stage.delete(&late);
        stage.wait(SECOND);
    });
}

/// An unrelated file fills a leader's disk. Its replicas leave the ISR and all partitions accept writes without it. It
/// catches up once space is freed.
pub fn one_full_disk(stage: &mut Stage, _: &mut Rng, time: Duration) {
    rounds(time, |round| {
        let id = stage.leader(round as i32 % PARTITIONS);
        let ballast = stage.host(id).drives[0].mount_point.join("ballast");
        let fill = || io::copy(&mut io::repeat(0), &mut File::options().create(true).append(true).open(&ballast)?);
        let filled = fill();
        if !filled.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::StorageFull) {
            return stage.history.wrong(format!("cannot fill the disk of broker {id}: {filled:?}"));
        }
        stage.log(&format!("the disk of broker {id} is full"));
        let is_out = |stage: &Stage| {
            let view = stage.view(stage.other(id), TOPIC);
            view.is_ok_and(|view| view.topics[TOPIC].partitions.iter().all(|part| !part.isr.contains(&id)))
        };
        let resigned = until(10 * SECOND, || {
            // Also use up any space that the file system or kqd frees later.
            let _ = fill();
            is_out(stage)
        });
        if !resigned {
            stage.history.wrong(format!("broker {id} stays in the ISR with a full disk"));
        }
        stage.recover(5 * SECOND);
        stage.wait(2 * SECOND);
        std::fs::remove_file(&ballast).expect("remove the filler file");
        stage.wait_for_full_isr();
    });
}

/// Syncs in a leader's second log directory take 5 s, then the directory fails. Its partitions get new leaders and are
/// no longer served from it, while the broker keeps serving the others. It catches up after a restart.
pub fn bad_directory(stage: &mut Stage, _: &mut Rng, time: Duration) {
    rounds(time, |round| {
        stage.wait_for_full_isr();
        let Some((id, partition)) = on_second_disk(stage, round) else {
            return stage.history.wrong(format!("no partition of {TOPIC} is on a second disk"));
        };
        if let Err(why) = stage.move_leader(TOPIC, partition, id) {
            return stage.history.wrong(why);
        }
        stall(stage, id, partition);
        stage.log(&format!("the second disk of broker {id} fails"));
        stage.host(id).drives[1].cut_power();
        stage.recover(5 * SECOND);
        let served = ClientConn::open(id, TIMEOUT).and_then(|mut link| latest(&mut link, TOPIC, partition));
        if let Ok((end, _)) = served {
            stage.history.wrong(format!(
                "I12: broker {id} reports end offset {end} for partition {partition} on its failed disk"
            ));
        }
        let elsewhere = (0..PARTITIONS).filter(|other| !is_on_second_disk(stage, id, *other)).count();
        stage.log(&format!("broker {id} still has {elsewhere} of {PARTITIONS} partitions"));
        stage.wait(SECOND);
        stage.host(id).kill();
        if let Err(why) = stage.host(id).remount_disks() {
            stage.history.wrong(format!("cannot remount the disk of broker {id}: {why}"));
        }
        stage.heal(10 * SECOND);
    });
}

fn is_on_second_disk(stage: &Stage, id: i32, partition: i32) -> bool {
    stage.hosts[id as usize - 1].drives[0].mount_point.join(format!("{TOPIC}-{partition}")).exists()
}

/// Picks a broker and a partition on its second disk.
fn on_second_disk(stage: &Stage, round: usize) -> Option<(i32, i32)> {
    let all = (1..=BROKERS).flat_map(|id| (0..PARTITIONS).map(move |partition| (id, partition)));
    let there: Vec<(i32, i32)> = all.filter(|(id, partition)| is_on_second_disk(stage, *id, *partition)).collect();
    there.get(round * 4 % there.len().max(1)).copied()
}

/// Blocks disk writes for a while. The ISR may shrink and expand, but must not flap.
fn stall(stage: &mut Stage, id: i32, partition: i32) {
    stage.log(&format!("syncs of partition {partition} take {STALL:?} on its leader, broker {id}"));
    let over = AtomicBool::new(false);
    let history = stage.history.clone();
    let hosts = &stage.hosts;
    let changes = std::thread::scope(|scope| {
        let isr_watcher = scope.spawn(|| watch_isr_size(TOPIC, partition, &history, &over));
        let shelf = &hosts[id as usize - 1].drives[1];
        shelf.freeze();
        std::thread::sleep(STALL);
        shelf.thaw();
        std::thread::sleep(5 * SECOND);
        over.store(true, Ordering::Relaxed);
        isr_watcher.join().unwrap_or_default()
    });
    if changes.len() > 4 {
        stage.history.wrong(format!("the ISR flaps after one slow sync: {changes:?}"));
    }
    stage.recover(5 * SECOND);
}
