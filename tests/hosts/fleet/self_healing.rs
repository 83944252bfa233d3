//! A cluster under load survives a frozen disk, a damaged segment and a destroyed host without an operator.

use crate::Story;
use crate::cluster::topology;
use crate::drive::Drive;
use crate::load::Load;
use crate::net::address;
use crate::scale::rows;
use crate::stage::Stage;
use kq_base::record::batch::batches;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::FileExt;
use std::thread::sleep;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[("self_healing", 4, self_healing)];

const DATA: &str = "/var/lib/kq";
const TOPICS: [&str; 2] = ["librdkafka", "java"];
/// `kq cluster init` has enabled self-healing.
const SETTINGS: &str = r#"[server]
"broker.heartbeat.interval.ms" = 500
"broker.session.timeout.ms" = 4000
"log.dir.stall.timeout.ms" = 3000
"log.roll.ms" = 5000
"log.scrub.interval.ms" = 2000
"self.healing.delay.ms" = 5000
"#;
/// The controller's own placement depends on the sizes of the disks, and on whether it knows them yet.
const ASSIGNMENT: &str = "--replica-assignment 1:2:3,2:3:4,3:4:1,4:1:2,1:3:4,2:4:1 --wait";
/// Longer than each timeout in [`SETTINGS`].
const QUIET: Duration = Duration::from_secs(6);
const RECOVERY_MAX: Duration = Duration::from_secs(30);

/// Thaws the disk even if the story fails, because a process that waits for a frozen disk cannot be killed.
struct Frozen<'a>(&'a Drive);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.0.thaw();
    }
}

fn self_healing(stage: &mut Stage) {
    let drive = add_drive(stage);
    topology(stage);
    stage.edit("cluster.toml", "[server]\n", SETTINGS);
    stage.run("cluster deploy --start").exits_with(0);
    let bootstrap: Vec<String> = (1..=4).map(|id| format!("{}:9092", address(id))).collect();
    let loads = Load::start_with(stage, &bootstrap.join(","), ASSIGNMENT);

    stay_healthy(stage);
    freeze_disk(stage, &drive, &loads);
    flip_bit(stage);

    stage.machines[3].reboot();
    fs::remove_dir_all(stage.machines[3].path(DATA)).expect("the data is removed");
    wait(stage, "the replicas of kq4 are replaced", || {
        partitions(stage).iter().all(|row| is_replicated(row) && !ids(&row["replicas"]).contains(&4))
    });
    for load in loads {
        load.check(stage);
    }
}

/// Gives kq1 a disk of its own, and enough cores that its event loop does not write.
fn add_drive(stage: &mut Stage) -> Drive {
    let machine = &mut stage.machines[0];
    let drive = Drive::new(&stage.home, &machine.path(DATA), 4096).expect("a disk");
    let config = format!("SetEnv KQD_CORES=8\n{}", machine.read("/etc/ssh/sshd_config"));
    fs::write(machine.path("/etc/ssh/sshd_config"), config).expect("sshd's configuration");
    // A machine sees the mounts that exist when it boots.
    machine.reboot();
    drive
}

fn stay_healthy(stage: &Stage) {
    wait(stage, "all replicas are in sync", || partitions(stage).iter().all(is_replicated));
    let roles = || -> Vec<[Value; 3]> {
        partitions(stage).iter().map(|row| ["leader", "epoch", "replicas"].map(|key| row[key].clone())).collect()
    };
    let before = roles();
    sleep(QUIET);
    assert_eq!(roles(), before, "a healthy cluster moves nothing");
    let health = stage.run("cluster health -C prod").exits_with(0).stdout;
    assert!(!health.contains("is demoted"), "{health}");
}

fn freeze_disk(stage: &Stage, drive: &Drive, loads: &[Load]) {
    assert!(partitions(stage).iter().any(|row| row["leader"] == 1), "kq1 leads a partition");
    drive.freeze();
    let frozen = Frozen(drive);
    let started = Instant::now();
    wait(stage, "health names the frozen disk", || {
        let health = stage.run("cluster health -C prod");
        let text = format!("{}{}", health.stdout, health.stderr);
        health.code != 0 && text.contains(&format!("{DATA} has a write or sync that hangs"))
    });
    wait(stage, "kq1 steps aside", || partitions(stage).iter().all(|row| !ids(&row["isr"]).contains(&1)));
    for load in loads {
        // Records are numbered from 0, so a partition that is stuck leaves a gap.
        let next = load.acknowledged().into_iter().max().expect("a record") + 1;
        wait(stage, "writes resume", || {
            load.acknowledged().into_iter().filter(|number| *number <= next).count() as u64 > next
        });
    }
    assert!(started.elapsed() < RECOVERY_MAX, "writes resumed after {:?}", started.elapsed());
    drop(frozen);
    wait(stage, "kq1 is in sync again", || partitions(stage).iter().all(is_replicated));
}

/// Damages the first batch of a replica on kq2. No client reads it, so only the scrub can find the damage.
fn flip_bit(stage: &Stage) {
    let first_batch = |index: i32| {
        let path = stage.machines[1].path(&format!("{DATA}/librdkafka-{index}/{:020}.log", 0));
        let bytes = fs::read(&path).ok()?;
        let batch = batches(&bytes).next()?.ok()?.1.to_vec();
        Some((path, batch))
    };
    let (path, batch) = (0..6).find_map(first_batch).expect("a batch on kq2");
    let last = batch.len() - 1;
    let file = fs::OpenOptions::new().write(true).open(&path).expect("the segment");
    file.write_all_at(&[batch[last] ^ 1], last as u64).expect("the bit is flipped");
    wait(stage, "the batch is repaired", || fs::read(&path).is_ok_and(|bytes| bytes.starts_with(&batch)));
}

fn partitions(stage: &Stage) -> Vec<Value> {
    let of_topic = |topic| {
        let described = rows(stage, &["topic", "describe", topic, "--section", "summary,partitions"]);
        let partitions = described["partitions"].as_array().expect("partitions").clone();
        assert_eq!(partitions.len(), 6, "{described}");
        partitions
    };
    TOPICS.into_iter().flat_map(of_topic).collect()
}

fn ids(list: &Value) -> Vec<i64> {
    list.as_array().expect("broker ids").iter().filter_map(Value::as_i64).collect()
}

fn is_replicated(partition: &Value) -> bool {
    ids(&partition["replicas"]).len() == 3 && ids(&partition["isr"]).len() == 3
}

/// Waits for a condition. After a timeout, shows what the cluster says about itself.
fn wait(stage: &Stage, what: &str, is_true: impl Fn() -> bool) {
    let started = Instant::now();
    while !is_true() {
        assert!(
            started.elapsed() < RECOVERY_MAX,
            "timed out waiting until {what}\n{}{}",
            stage.run("cluster health -C prod").stdout,
            stage.run("cluster heal status -C prod").stdout
        );
        sleep(Duration::from_millis(250));
    }
    println!("  {what}: {:?}", started.elapsed());
}
