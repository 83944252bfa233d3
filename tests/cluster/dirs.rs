//! Multiple log directories: replicas move between them, and a failed directory does not affect the others.

use crate::broker::{Broker, command, eventually, run_to_exit};
use crate::client::{Client, batch, produce};
use kq::api::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirs, AlterReplicaLogDirsRequest,
};
use kq::api::produce::Produce;
use rustix::process::{Resource, Rlimit, prlimit};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

struct Dirs {
    temp_dir: tempfile::TempDir,
    all: [PathBuf; 2],
}

impl Dirs {
    fn new() -> Dirs {
        let room = tempfile::tempdir().unwrap();
        let root = room.path().canonicalize().unwrap();
        Dirs { temp_dir: room, all: [root.join("data"), root.join("more")] }
    }

    fn setting(&self) -> String {
        format!("log.dirs={},{}", self.all[0].display(), self.all[1].display())
    }

    fn start(&self) -> Broker {
        Broker::start(self.temp_dir.path(), &[&self.setting()])
    }

    fn holds(&self, dir: usize, directory: &str) -> bool {
        self.all[dir].join(directory).exists()
    }
}

pub fn move_replica(client: &mut Client, dir: &Path, partition: i32) -> i16 {
    let path = dir.display().to_string();
    let topics = vec![AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![partition] }];
    let request = AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path: path.into(), topics }] };
    client.call::<AlterReplicaLogDirs, _>(2, &request, |response| response.results[0].partitions[0].error_code)
}

/// Whether the metadata log has a record that a directory has served.
fn has_served(metadata_dir: &Path, dir: &Path) -> bool {
    let properties = std::fs::read_to_string(dir.join("meta.properties")).unwrap();
    let id = properties.lines().find_map(|line| line.strip_prefix("directory.id=")).unwrap();
    let log = std::fs::read(metadata_dir.join("__cluster_metadata-0/00000000000000000000.log")).unwrap();
    String::from_utf8_lossy(&log).contains(&format!("served:{id}"))
}

/// The partition of a directory that is back gets its leader a moment after the start.
fn read_once_served(broker: &Broker, partition: i32) -> Vec<(i64, String)> {
    eventually("the partition has a record", || broker.client().offset("t", partition, -1) > 0);
    broker.client().read_all("t", partition)
}

#[test]
fn a_replica_moves_to_another_directory_while_it_is_written_to() {
    let dirs = Dirs::new();
    let broker = dirs.start();
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let from = usize::from(dirs.holds(1, "t-0"));
    let mut values: Vec<String> = Vec::new();
    let mut put = |client: &mut Client| {
        let value = format!("record {}", values.len());
        assert_eq!(client.produce("t", 0, -1, &batch(&[&value])).0, 0);
        values.push(value);
    };
    (0..100).for_each(|_| put(&mut client));
    assert_eq!(move_replica(&mut client, Path::new("/nowhere"), 0), 57, "LOG_DIR_NOT_FOUND");
    assert_eq!(move_replica(&mut client, &dirs.all[1 - from], 7), 3, "UNKNOWN_TOPIC_OR_PARTITION");
    assert_eq!(move_replica(&mut client, &dirs.all[1 - from], 0), 0);
    eventually("the replica is only in the target directory", || {
        put(&mut client);
        dirs.holds(1 - from, "t-0") && !dirs.holds(from, "t-0")
    });
    (0..100).for_each(|_| put(&mut client));
    let check = |client: &mut Client| {
        let all: Vec<String> = client.read_all("t", 0).into_iter().map(|(_, value)| value).collect();
        assert_eq!(all, values);
    };
    check(&mut client);
    broker.kill();
    let broker = dirs.start();
    check(&mut broker.client());
    assert!(!dirs.holds(from, "t-0"), "the replica was recreated in the source directory");
}

#[test]
fn a_move_refuses_no_write_and_no_fetch() {
    let dirs = Dirs::new();
    let broker = dirs.start();
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let record = batch(&["v"]);
    let mut end = 0;
    for acks in [1, -1, 1, -1] {
        let from = usize::from(dirs.holds(1, "t-0"));
        assert_eq!(move_replica(&mut client, &dirs.all[1 - from], 0), 0);
        let deadline = Instant::now() + Duration::from_secs(30);
        // The loop does not pause, so that requests arrive during the switch.
        loop {
            let has_moved = dirs.holds(1 - from, "t-0") && !dirs.holds(from, "t-0");
            client.send::<Produce>(7, &produce("t", 0, 0, &record)).unwrap();
            assert_eq!(client.produce("t", 0, acks, &record), (0, end + 1));
            end += 2;
            assert_eq!(client.fetch("t", 0, 0, 1, 0).error, 0);
            if has_moved {
                break;
            }
            assert!(Instant::now() < deadline, "the replica does not move");
        }
    }
    assert_eq!(client.read_all("t", 0).len() as i64, end);
}

#[test]
fn a_move_to_a_full_directory_releases_its_space() {
    let dirs = Dirs::new();
    let broker = dirs.start();
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let value = "x".repeat(500_000);
    for offset in 0..4 {
        assert_eq!(client.produce_values("t", &[&value]), (0, offset));
    }
    let from = usize::from(dirs.holds(1, "t-0"));
    // Limit files to 1 MiB, as if the target disk were full.
    let limit = |current| Rlimit { current, maximum: None };
    prlimit(Some(broker.pid()), Resource::Fsize, limit(Some(1 << 20))).unwrap();
    assert_eq!(move_replica(&mut client, &dirs.all[1 - from], 0), 0);
    broker.wait_for_log("cannot move t-0 to");
    let left: Vec<_> =
        std::fs::read_dir(&dirs.all[1 - from]).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert!(!left.iter().any(|name| name.to_string_lossy().contains("t-0")), "{left:?}");
    prlimit(Some(broker.pid()), Resource::Fsize, limit(None)).unwrap();
    assert_eq!(client.produce_values("t", &["small"]), (0, 4));
    assert_eq!(move_replica(&mut client, &dirs.all[1 - from], 0), 0);
    eventually("the replica is only in the target directory", || {
        dirs.holds(1 - from, "t-0") && !dirs.holds(from, "t-0")
    });
    assert_eq!(client.read_all("t", 0).len(), 5);
}

#[test]
fn startup_continues_without_an_unusable_directory() {
    let dirs = Dirs::new();
    let broker = dirs.start();
    let mut client = broker.client();
    assert_eq!(client.create("t", 4, &[]), 0);
    for partition in 0..4 {
        assert_eq!(client.produce("t", partition, -1, &batch(&["v"])), (0, 0));
    }
    let there: Vec<i32> = (0..4).filter(|partition| dirs.holds(1, &format!("t-{partition}"))).collect();
    assert!(!there.is_empty() && there.len() < 4, "{there:?}");
    assert_eq!(broker.stop(), Some(0));
    let aside = dirs.all[1].with_extension("aside");
    std::fs::rename(&dirs.all[1], &aside).unwrap();
    std::fs::write(&dirs.all[1], "no directory").unwrap();
    let broker = dirs.start();
    let mut client = broker.client();
    for partition in 0..4 {
        let taken = client.produce("t", partition, -1, &batch(&["w"])).0 == 0;
        assert_eq!(taken, !there.contains(&partition), "partition {partition}");
    }
    assert!(broker.server_log().contains("and its partitions are offline until restart"), "{}", broker.server_log());
    broker.stop();
    std::fs::remove_file(&dirs.all[1]).unwrap();
    std::fs::rename(&aside, &dirs.all[1]).unwrap();
    let broker = dirs.start();
    let mut client = broker.client();
    for partition in 0..4 {
        let count = if there.contains(&partition) { 1 } else { 2 };
        assert_eq!(client.read_all("t", partition).len(), count, "partition {partition}");
    }
}

#[test]
fn startup_is_refused_if_the_metadata_of_existing_logs_is_missing_or_foreign() {
    let dirs = Dirs::new();
    let broker = dirs.start();
    let mut client = broker.client();
    assert_eq!(client.create("t", 4, &[]), 0);
    for partition in 0..4 {
        assert_eq!(client.produce("t", partition, -1, &batch(&["v"])), (0, 0));
    }
    assert_eq!(broker.stop(), Some(0));
    let refused_with = |what: &str| {
        let (code, stderr) = run_to_exit(command(dirs.temp_dir.path(), &[&dirs.setting()]));
        assert_eq!(code, Some(1), "{stderr}");
        assert!(stderr.contains(what), "{stderr}");
    };
    let metadata = dirs.all.iter().map(|dir| dir.join("__cluster_metadata-0")).find(|path| path.exists()).unwrap();
    let aside = dirs.temp_dir.path().join("aside");
    std::fs::rename(&metadata, &aside).unwrap();
    refused_with("no log directory holds the metadata log");
    std::fs::create_dir(&metadata).unwrap();
    // As Apache Kafka writes it.
    std::fs::write(metadata.join("partition.metadata"), "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ").unwrap();
    refused_with("the metadata of Apache Kafka");
    std::fs::remove_dir_all(&metadata).unwrap();
    std::fs::rename(&aside, &metadata).unwrap();
    let broker = dirs.start();
    let mut client = broker.client();
    for partition in 0..4 {
        assert_eq!(client.read_all("t", partition).len(), 1, "partition {partition}");
    }
}

#[test]
fn partitions_of_an_unmounted_disk_are_not_recreated() {
    let dirs = Dirs::new();
    let broker = dirs.start();
    let mut client = broker.client();
    assert_eq!(client.create("t", 4, &[]), 0);
    let there: Vec<i32> = (0..4).filter(|partition| dirs.holds(1, &format!("t-{partition}"))).collect();
    let of = |partition: i32| batch(&[&format!("of {partition}")]);
    (0..4).for_each(|partition| assert_eq!(client.produce("t", partition, -1, &of(partition)), (0, 0)));
    let partition = *there.first().expect("each directory should have a partition");
    assert_eq!(broker.stop(), Some(0));

    let away = dirs.temp_dir.path().join("away");
    std::fs::rename(&dirs.all[1], &away).unwrap();
    let broker = dirs.start();
    assert_ne!(broker.client().produce("t", partition, -1, &of(partition)).0, 0);
    broker.wait_for_log("its log directory is missing (hint: check that every disk is mounted");
    assert_eq!(broker.stop(), Some(0));
    std::fs::remove_dir_all(&dirs.all[1]).unwrap();
    std::fs::rename(&away, &dirs.all[1]).unwrap();
    let broker = dirs.start();
    for partition in 0..4 {
        assert_eq!(read_once_served(&broker, partition), [(0, format!("of {partition}"))]);
    }
    assert_eq!(broker.stop(), Some(0));

    std::fs::remove_dir_all(&dirs.all[1]).unwrap();
    let mut accepting = command(dirs.temp_dir.path(), &[&dirs.setting()]);
    accepting.arg("--accept-lost-logs");
    let broker = Broker::run(accepting, dirs.temp_dir.path());
    eventually("the partition is recreated empty", || {
        broker.client().produce("t", partition, -1, &of(partition)) == (0, 0)
    });
    assert_eq!(broker.stop(), Some(0));
}

#[test]
fn a_partition_that_has_moved_to_an_unmounted_disk_is_not_recreated_by_later_starts() {
    let dirs = Dirs::new();
    let first_only = format!("log.dirs={}", dirs.all[0].display());
    let broker = Broker::start(dirs.temp_dir.path(), &[&first_only]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(client.produce("t", 0, -1, &batch(&["kept"])), (0, 0));
    assert_eq!(broker.stop(), Some(0));
    assert_eq!(dirs.start().stop(), Some(0));

    // The metadata knows nothing of this move, as after a crash at the end of one.
    std::fs::rename(dirs.all[0].join("t-0"), dirs.all[1].join("t-0")).unwrap();
    let away = dirs.temp_dir.path().join("away");
    std::fs::rename(&dirs.all[1], &away).unwrap();
    for _ in 0..3 {
        let broker = dirs.start();
        assert_ne!(broker.client().produce("t", 0, -1, &batch(&["refused"])).0, 0);
        assert_eq!(broker.stop(), Some(0));
        assert!(!dirs.holds(0, "t-0") && !dirs.holds(1, "t-0"), "the log was created again");
    }

    std::fs::remove_dir_all(&dirs.all[1]).unwrap();
    std::fs::rename(&away, &dirs.all[1]).unwrap();
    let broker = dirs.start();
    assert_eq!(read_once_served(&broker, 0), [(0, "kept".to_owned())]);
}

#[test]
fn a_moved_partition_is_not_recreated_while_one_of_two_missing_disks_is_back() {
    for returning in [1, 2] {
        let room = tempfile::tempdir().unwrap();
        let root = room.path().canonicalize().unwrap();
        let dirs = ["data", "second", "third"].map(|name| root.join(name));
        let setting = format!("log.dirs={},{},{}", dirs[0].display(), dirs[1].display(), dirs[2].display());
        let broker = Broker::start(&root, &[&format!("log.dirs={}", dirs[0].display())]);
        assert_eq!(broker.client().create("t", 1, &[]), 0);
        assert_eq!(broker.client().produce("t", 0, -1, &batch(&["kept"])), (0, 0));
        assert_eq!(broker.stop(), Some(0));
        let broker = Broker::start(&root, &[&setting]);
        eventually("the metadata knows the new disks", || dirs.iter().all(|dir| has_served(&dirs[0], dir)));
        assert_eq!(broker.stop(), Some(0));

        let holder = 3 - returning;
        std::fs::rename(dirs[0].join("t-0"), dirs[holder].join("t-0")).unwrap();
        for dir in &dirs[1..] {
            std::fs::rename(dir, dir.with_extension("away")).unwrap();
        }
        for next in [returning, holder] {
            for _ in 0..2 {
                let broker = Broker::start(&root, &[&setting]);
                assert_ne!(broker.client().produce("t", 0, -1, &batch(&["refused"])).0, 0);
                assert_eq!(broker.stop(), Some(0));
            }
            std::fs::remove_dir_all(&dirs[next]).unwrap();
            std::fs::rename(dirs[next].with_extension("away"), &dirs[next]).unwrap();
        }

        let broker = Broker::start(&root, &[&setting]);
        assert_eq!(read_once_served(&broker, 0), [(0, "kept".to_owned())]);
    }
}
