//! One cluster from its first host to `kq cluster destroy`. The other stories repair fresh clusters, whereas here each
//! command meets the metadata that the earlier ones have left.

use crate::Story;
use crate::lost_hosts::{cut_off, produce};
use crate::net::address;
use crate::release::{next, pack_next};
use crate::rolling::eventually;
use crate::scale::{file, rows, voters};
use crate::stage::Stage;
use crate::upgrade::versions;

pub const STORIES: &[Story] = &[("history_of_a_cluster", 5, history)];

/// The number of records that each partition of `orders` gets after each step.
const RECORDS_PER_STEP: u32 = 10;

fn history(stage: &mut Stage) {
    let mut orders = Orders::default();
    start_on_one_host(stage);
    orders.write_and_check(stage, "the first start");

    grow_to_three_hosts(stage);
    orders.write_and_check(stage, "the growth to three hosts");

    change_a_setting(stage);
    orders.write_and_check(stage, "the change of a setting");

    stage.run(&format!("cluster scale-out kq4 --address {}", address(4))).exits_with(0);
    orders.write_and_check(stage, "the growth to four hosts");

    replace_second_host(stage);
    orders.write_and_check(stage, "the replacement");

    give_up_single_replica(stage);
    upgrade(stage);
    orders.write_and_check(stage, "the upgrade");

    stage.run("cluster scale-in kq1 -y").exits_with(0);
    assert_eq!(voters(stage), 3);
    orders.write_and_check(stage, "the removal of the first host");

    destroy(stage);
}

/// The records of the topic `orders`, which are consecutive numbers, and the offset of the group `billing`.
#[derive(Default)]
struct Orders {
    written: u32,
    committed_offset: Option<u32>,
}

impl Orders {
    /// Writes more records, checks all of them and the last committed offset, and commits a new one.
    fn write_and_check(&mut self, stage: &Stage, step: &str) {
        for partition in ["0", "1"] {
            produce(stage, partition, self.written..self.written + RECORDS_PER_STEP);
            self.written += RECORDS_PER_STEP;
        }
        let read = stage.run("console-consumer -C prod -t orders --from-beginning -e").exits_with(0);
        let mut numbers: Vec<u32> = read.stdout.lines().map(|line| line.parse().expect("a number")).collect();
        numbers.sort_unstable();
        assert_eq!(numbers, (0..self.written).collect::<Vec<_>>(), "the records after {step}");

        if let Some(offset) = self.committed_offset {
            let lag = rows(stage, &["group", "lag", "billing", "--by", "partition"]);
            let offsets: Vec<_> =
                lag.as_array().expect("rows").iter().map(|row| row["current_offset"].as_u64()).collect();
            assert_eq!(offsets, [Some(u64::from(offset)); 2], "the committed offsets after {step}");
        }
        let offset = self.committed_offset.unwrap_or(0) + 1;
        stage.run(&format!("group seek -C prod billing --topic orders --to {offset} -y")).exits_with(0);
        self.committed_offset = Some(offset);
    }
}

fn start_on_one_host(stage: &Stage) {
    stage.run("cluster init --name prod --hosts kq1").exits_with(0);
    stage.write("cluster.toml", &format!("{}address = \"{}\"\n", file(stage), address(1)));
    stage.run("cluster deploy --start").exits_with(0);
    stage.run("topic create -C prod orders -p 2 --wait").exits_with(0);
}

/// The scale-out raises the replication factor of the internal topics, and the operator that of the others.
fn grow_to_three_hosts(stage: &Stage) {
    let addresses = [2, 3].map(address).join(",");
    let grown = stage.run(&format!("cluster scale-out kq[2-3] --address {addresses}")).exits_with(0);
    grown.prints("__consumer_offsets has 3 replicas");
    stage.run("topic alter -C prod orders --replication-factor 3").exits_with(0);
    stage.run("topic alter -C prod orders --set min.insync.replicas=2").exits_with(0);
}

fn change_a_setting(stage: &Stage) {
    stage.edit("cluster.toml", "\n[server]\n", "\n[server]\n\"message.max.bytes\" = 2000000\n");
    stage.run("cluster apply").exits_with(0).prints("changed message.max.bytes");
}

/// The new host replays metadata in which `orders` and `__consumer_offsets` have one replica, and must copy them all the
/// same. Only the topic `single` really has no other replica.
fn replace_second_host(stage: &mut Stage) {
    const LOST_REPLICA: &str = "single-0 has no leader, because broker 2 has lost its only replica (hint: restart broker 2 \
         with the disk that has the records, or give them up with `kq cluster start -N id=2 --accept-lost-logs`";

    stage.run("topic create -C prod single --replica-assignment 2 --wait").exits_with(0);
    produce_single(stage, "lost\n");
    cut_off(stage, 1);
    let replace = format!("cluster replace kq2 kq5 --address {}", address(5));
    eventually("broker 2 is fenced", || stage.run(&format!("{replace} --dry-run")).code == 0);

    stage.run(&format!("{replace} -y")).exits_with(0).prints(LOST_REPLICA);
    stage.run("cluster health -C prod").exits_with(10).prints(LOST_REPLICA);
    stage.run("config get -C prod broker 2 message.max.bytes").exits_with(0).prints("2000000");
    // A restart would hide replicas that the new host has refused to copy, so this check comes before any.
    eventually("every replica is in sync", || {
        ["orders", "__consumer_offsets"].iter().all(|topic| has_full_isr(stage, topic))
    });
}

fn has_full_isr(stage: &Stage, topic: &str) -> bool {
    let described = rows(stage, &["topic", "describe", topic, "--section", "partitions"]);
    let partitions = described["partitions"].as_array().expect("rows");
    !partitions.is_empty() && partitions.iter().all(|row| row["isr"].as_array().is_some_and(|isr| isr.len() == 3))
}

fn produce_single(stage: &Stage, record: &str) {
    stage.write("record", record);
    stage.run("console-producer -C prod -t single --file record").exits_with(0);
}

/// Follows the advice of `replace` and health to the letter.
fn give_up_single_replica(stage: &Stage) {
    stage.run("cluster start -N id=2 --accept-lost-logs").exits_with(0);
    eventually("the cluster is healthy", || stage.run("cluster health -C prod").code == 0);
    produce_single(stage, "new\n");
    assert_eq!(stage.run("console-consumer -C prod -t single --from-beginning -e").exits_with(0).stdout, "new\n");
}

fn upgrade(stage: &Stage) {
    let next = next();
    pack_next(stage);
    stage.run(&format!("install {next} --mirror repo")).exits_with(0);
    stage.run(&format!("cluster upgrade {next} -y")).exits_with(0);
    assert_eq!(versions(stage), [next.as_str(); 4]);
}

/// Only the dead host keeps its files.
fn destroy(stage: &Stage) {
    stage.run("cluster destroy --yes-name prod").exits_with(0);
    stage.link_agents();
    for machine in stage.machines.iter().filter(|machine| machine.name != "kq2") {
        for path in ["/opt/kq", "/var/lib/kq"] {
            assert!(!machine.path(path).exists(), "{path} was not removed from {}", machine.name);
        }
    }
}
