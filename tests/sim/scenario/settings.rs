//! The properties text of a simulated node.

use super::{Part, Scenario, stream};
use crate::world::host::{CONTROLLER_PORT, DATA_PORT, Role};
use kq_base::types::Millis;
use kq_flow::Tuning;
use std::collections::BTreeMap;

/// The factor by which the defaults of times and sizes are reduced.
const SCALE: i64 = 50;

/// The times and sizes that are scaled down, with the range in which a short run can use them. Random settings take any
/// value of that range.
const SCALED: &[(&str, i64, i64)] = &[
    ("broker.heartbeat.interval.ms", 10, 40),
    ("broker.session.timeout.ms", 60, 240),
    ("controller.quorum.election.timeout.ms", 40, 120),
    ("controller.quorum.fetch.timeout.ms", 80, 240),
    ("controller.quorum.request.timeout.ms", 100, 100),
    ("controller.socket.timeout.ms", 400, 600),
    ("zookeeper.session.timeout.ms", 60, 360),
    ("replica.lag.time.max.ms", 70, 600),
    ("replica.socket.timeout.ms", 400, 600),
    ("replica.fetch.wait.max.ms", 20, 30),
    ("replica.fetch.backoff.ms", 1, 20),
    ("replica.high.watermark.checkpoint.interval.ms", 30, 130),
    ("leader.imbalance.check.interval.seconds", 1, 6),
    ("self.healing.delay.ms", 300, 1_000),
    ("log.flush.offset.checkpoint.interval.ms", 30, 400),
    ("log.retention.check.interval.ms", 50, 150),
    ("log.cleaner.backoff.ms", 50, 300),
    ("log.segment.delete.delay.ms", 20, 100),
    ("log.roll.ms", 60, 300),
    ("log.index.interval.bytes", 1, 500),
    ("log.write.ahead.max.bytes", 32 << 10, 256 << 10),
    ("log.dir.reserve.bytes", 16 << 10, 16 << 10),
    ("log.dir.stall.timeout.ms", 200, 300),
    ("log.dir.failure.timeout.ms", 400, 600),
    ("log.scrub.interval.ms", 200, 700),
    ("internal.metadata.log.segment.bytes", 600, 4_600),
    ("metadata.log.max.record.bytes.between.snapshots", 1_000, 12_000),
    ("offsets.topic.num.partitions", 1, 2),
    ("offsets.commit.timeout.ms", 100, 500),
    ("group.min.session.timeout.ms", 10, 120),
    ("group.initial.rebalance.delay.ms", 0, 60),
    ("group.consumer.assignment.interval.ms", 0, 60),
    ("transaction.state.log.num.partitions", 1, 2),
    ("group.share.assignment.interval.ms", 0, 20),
    ("group.share.initialize.retry.interval.ms", 200, 600),
    ("group.share.delivery.count.limit", 2, 10),
    ("group.share.partition.max.record.locks", 100, 400),
    ("share.coordinator.state.topic.num.partitions", 1, 2),
    ("share.coordinator.state.topic.prune.interval.ms", 50, 450),
    ("share.coordinator.cold.partition.snapshot.interval.ms", 100, 500),
    ("share.coordinator.snapshot.update.records.per.snapshot", 0, 30),
    ("share.coordinator.write.timeout.ms", 100, 500),
    ("group.streams.assignment.interval.ms", 0, 50),
    ("group.streams.initial.rebalance.delay.ms", 0, 60),
    ("group.streams.num.standby.replicas", 0, 2),
    ("remote.log.manager.task.interval.ms", 20, 60),
    ("remote.log.manager.task.retry.backoff.ms", 10, 10),
    ("remote.log.manager.task.retry.backoff.max.ms", 80, 80),
    ("remote.log.backup.max.age.ms", 100, 300),
    ("remote.log.orphan.check.interval.ms", 200, 500),
    ("remote.log.manifest.page.segments", 2, 14),
    ("remote.fetch.max.wait.ms", 100, 100),
];

/// The factor by which times are shorter than in kqd.
pub const fn time_divisor(pace: Millis) -> u64 {
    if pace < SCALE { (SCALE / pace) as u64 } else { 1 }
}

pub fn draw(seed: u64, is_random: bool, pace: Millis) -> BTreeMap<&'static str, i64> {
    let value = |&(name, min, max): &(&'static str, i64, i64)| {
        let default = kq_config::table::find(name).expect("a known setting").default;
        let value = match default.and_then(|text| text.parse::<i64>().ok()) {
            _ if is_random => min + stream(seed, name).below(max - min + 1),
            Some(default) if name.ends_with("limit") => default,
            default => default.map_or(max, |default| (default / SCALE).clamp(min, max)),
        };
        (name, if name.ends_with(".ms") { value * pace } else { value })
    };
    let mut settings: BTreeMap<_, _> = SCALED.iter().map(value).collect();
    for (longer, factor, shorter) in [
        ("broker.session.timeout.ms", 3, "broker.heartbeat.interval.ms"),
        ("controller.quorum.fetch.timeout.ms", 2, "controller.quorum.election.timeout.ms"),
    ] {
        settings.insert(longer, settings[longer].max(factor * settings[shorter]));
    }
    settings
}

impl Scenario {
    /// The rules of flow control, scaled down like the settings.
    pub fn tuning(&self) -> Tuning {
        let mut tuning = Tuning::scaled(time_divisor(self.pace), self.size_divisor);
        if self.has(Part::SmallBacklog) {
            tuning.backlog_bytes_max = 2_000 + self.stream(Part::SmallBacklog).below(30_000_u64);
        }
        // Most runs look up nearly every abort in the transaction indexes.
        if !self.stream("recent aborts").one_in(4) {
            tuning.recent_aborts_max = 2;
        }
        tuning
    }

    /// A single node without a quorum of its own.
    pub fn is_standalone(&self) -> bool {
        self.roles.len() == 1 && !self.has(Part::ZooKeeper) && !self.stream("standalone").one_in(4)
    }

    /// Whether [`Part::MixedFlush`] puts a node in page-cache mode.
    pub fn has_page_cache_file(&self, h: usize, incarnation: u64) -> bool {
        let mut rng = self.stream(Part::MixedFlush);
        self.has(Part::MixedFlush) && h == rng.below(self.brokers()) && incarnation % 2 == rng.below(2_u64)
    }

    /// The settings of the node with this index. Only [`Part::UnequalMinIsr`] and [`Part::MixedFlush`] change them at a restart.
    pub fn properties(&self, h: usize, incarnation: u64) -> String {
        let id = h + 1;
        let role = self.roles[h];
        let data = format!("PLAINTEXT://node{id}:{DATA_PORT}");
        let control = format!("CONTROLLER://node{id}:{CONTROLLER_PORT}");
        let dirs: Vec<String> = (0..self.dirs[h]).map(|dir| format!("/disk{dir}")).collect();
        let mut lines = vec![format!("node.id={id}"), format!("log.dirs={}", dirs.join(","))];
        if self.has(Part::ZooKeeper) || self.is_standalone() {
            lines.push(format!("listeners={data}"));
            lines.extend(self.has(Part::ZooKeeper).then(|| "zookeeper.connect=zookeeper:2181/kq".to_owned()));
        } else {
            let voters = (1..).zip(&self.roles).filter(|(_, role)| **role != Role::Broker);
            let voters: Vec<String> = voters.map(|(id, _)| format!("{id}@node{id}:{CONTROLLER_PORT}")).collect();
            lines.push(format!("controller.quorum.voters={}\ncontroller.listener.names=CONTROLLER", voters.join(",")));
            lines.push(match role {
                Role::Both => format!("process.roles=broker,controller\nlisteners={data},{control}"),
                Role::Broker => format!("process.roles=broker\nlisteners={data}"),
                Role::Controller => format!("process.roles=controller\nlisteners={control}"),
            });
            lines.extend((role != Role::Controller).then(|| "inter.broker.listener.name=PLAINTEXT".to_owned()));
        }
        lines.extend(self.settings.iter().map(|(name, value)| format!("{name}={value}")));
        // The replicas are those that `kq cluster` configures.
        let replicas = self.replicas();
        let min_isr = if self.replicas() == 3 { 2 } else { 1 };
        lines.push(format!("offsets.topic.replication.factor={replicas}\nmin.insync.replicas={min_isr}"));
        for topic in ["transaction.state.log", "share.coordinator.state.topic"] {
            lines.push(format!("{topic}.replication.factor={replicas}\n{topic}.min.isr={min_isr}"));
        }
        lines.push(format!("auto.create.topics.enable=false\nlog.message.timestamp.after.max.ms={}", i64::MAX));
        lines.push(crate::workloads::group_settings(self.pace));
        let bucket = format!(
            "remote.log.storage.url=file:///bucket\nremote.log.delete.grace.ms={}\n\
             follower.fetch.last.tiered.offset.enable={}",
            crate::world::bucket::GRACE_MS,
            self.has(Part::RandomSettings) && self.stream(Part::Bucket).one_in(2)
        );
        let of_parts = [
            (Part::Racks, format!("broker.rack=rack{}", h % self.racks)),
            (Part::Bucket, bucket),
            (Part::SelfHealing, "self.healing.enable=true".to_owned()),
            (Part::AllSync, "log.flush.replicas=all".to_owned()),
            (Part::NoWriteAheadLog, "log.write.ahead.max.bytes=0".to_owned()),
            (Part::PageCache, format!("log.flush.interval.messages={}", i64::MAX)),
            (Part::UnequalMinIsr, format!("min.insync.replicas={}", 1 + (h as u64 + incarnation) % 2)),
        ];
        lines.extend(of_parts.into_iter().filter(|(part, _)| self.has(*part)).map(|(_, text)| text));
        if self.has_page_cache_file(h, incarnation) {
            lines.push(format!("log.flush.interval.messages={}", i64::MAX));
        }
        lines.join("\n") + "\n"
    }
}
