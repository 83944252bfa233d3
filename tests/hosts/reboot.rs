//! The KIP-903 row. A follower catches up, its leader sends AlterPartition to add it to the ISR, and the follower
//! restarts before the controller receives the request. A fetch from the follower's previous broker epoch must not
//! count. A cut link delays the request. After each race, a random broker is killed and restarted.

use crate::client_conn::ClientConn;
use crate::net::{address, netns};
use crate::private::run;
use crate::rng::Rng;
use crate::rows::rounds;
use crate::stage::{BROKERS, HEAL_TIMEOUT, PARTITIONS, Stage, until};
use crate::watcher::all_metadata;
use crate::writer::TOPIC;
use std::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);

pub fn reboots(stage: &mut Stage, rng: &mut Rng, time: Duration) {
    let mut begun = 0;
    let mut ended = 0;
    rounds(time, |_| {
        let controller = stage.controller();
        let leader = stage.other(controller);
        let follower = stage.other(stage.other(controller));
        let race = Race { partition: rng.below(PARTITIONS), controller, leader, follower };
        begun += 1;
        match race.run(stage) {
            Ok(RaceOutcome::Refused) => ended += 1,
            Ok(RaceOutcome::Inconclusive) => stage.log("the leader was unreachable for too long and was replaced"),
            Err(why) => stage.history.wrong(why),
        }
        race.restore_route();
        stage.heal(HEAL_TIMEOUT);
        stage.wait_for_full_isr();
        let id = *rng.pick(&[leader, follower]);
        stage.log(&format!("killing and restarting broker {id} three times"));
        for _ in 0..3 {
            stage.host(id).kill();
            stage.start(id);
            stage.wait(Duration::from_millis(20 + rng.below(400)));
        }
        stage.recover(5 * SECOND);
        stage.wait_for_full_isr();
    });
    stage.log(&format!("{ended} of {begun} races completed"));
    if ended == 0 {
        stage.history.wrong("no race completed");
    }
}

struct Race {
    partition: i32,
    controller: i32,
    leader: i32,
    follower: i32,
}

enum RaceOutcome {
    /// The leader continues without the follower in the ISR.
    Refused,
    /// Nodes close a silent connection after 4 s. On a busy machine, that can happen before the follower is back.
    Inconclusive,
}

impl Race {
    fn run(&self, stage: &mut Stage) -> Result<RaceOutcome, String> {
        let Race { partition, controller, leader, follower } = *self;
        stage.reassign(TOPIC, partition, &[leader, follower, controller]);
        stage.elect(TOPIC, partition);
        let reported_by = |stage: &Stage, broker: i32| {
            let view = stage.view(broker, TOPIC).ok().filter(|view| view.brokers.len() == BROKERS as usize)?;
            view.topics.get(TOPIC)?.partitions.get(partition as usize).cloned()
        };
        wait_for("the preferred replica is the leader", || {
            reported_by(stage, leader).is_some_and(|it| it.leader == Some(leader))
        })?;

        stage.log(&format!(
            "broker {follower} restarts, cut off from broker {leader}, the leader of partition {partition}"
        ));
        self.restart_follower_isolated(stage)?;
        let is_out = || reported_by(stage, leader).is_some_and(|it| !it.isr.contains(&follower));
        wait_for("the leader sees the follower as live but out of the ISR", is_out)?;

        stage.log(&format!(
            "broker {follower} catches up; packets from broker {leader} to controller {controller} are dropped"
        ));
        stage.host(leader).cut(controller);
        self.restore_route();
        wait_for("the follower catches up", || self.log_bytes(stage, follower) == self.log_bytes(stage, leader))?;
        // The leader learns this from the follower's next fetch.
        stage.wait(SECOND / 5);

        stage
            .log(&format!("broker {follower} restarts, cut off again; then the link from broker {leader} is restored"));
        self.restart_follower_isolated(stage)?;
        stage.host(leader).heal();
        let since = Instant::now();
        wait_for("writes resume", || {
            stage.history.partition(partition).newest_acked_batch.is_some_and(|made| made > since)
        })
        .or_else(|why| self.verdict().and(Err(why)))?;
        // Each TCP connection retransmits on its own timer.
        stage.wait(SECOND);
        self.verdict()
    }

    /// Checks all of the leader's partitions. A leader has one AlterPartition request in flight at a time, and it may
    /// be for whichever partition caught up first.
    fn verdict(&self) -> Result<RaceOutcome, String> {
        let Race { partition, controller, leader, follower } = *self;
        let view = all_metadata(&mut ClientConn::open(controller, HEAL_TIMEOUT)?)?;
        for (name, topic) in &view.topics {
            if let Some(it) = topic.partitions.iter().find(|it| it.leader == Some(leader) && it.isr.contains(&follower))
            {
                return Err(format!(
                    "broker {follower} joined the ISR of {name}-{} based on a fetch from before its restart",
                    it.index
                ));
            }
        }
        let raced = view.topics.get(TOPIC).and_then(|topic| topic.partitions.get(partition as usize));
        Ok(if raced.is_some_and(|it| it.leader == Some(leader)) {
            RaceOutcome::Refused
        } else {
            RaceOutcome::Inconclusive
        })
    }

    /// Kills and restarts the follower without a route to the leader. Its connections fail immediately instead of
    /// timing out.
    fn restart_follower_isolated(&self, stage: &mut Stage) -> Result<(), String> {
        stage.host(self.follower).kill();
        self.route("add")?;
        stage.start(self.follower);
        wait_for("the follower is ready", || stage.host(self.follower).is_ready())
    }

    /// Restores the follower's route to the leader.
    fn restore_route(&self) {
        let _ = self.route("del");
    }

    fn route(&self, verb: &str) -> Result<(), String> {
        run("ip", &["-n", &netns(self.follower), "route", verb, "unreachable", &address(self.leader)]).map(drop)
    }

    /// The total size of a replica's segments.
    fn log_bytes(&self, stage: &Stage, broker: i32) -> u64 {
        let dir = stage.hosts[broker as usize - 1].log_dirs()[0].join(format!("{TOPIC}-{}", self.partition));
        let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let segments = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "log"));
        segments.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    }
}

fn wait_for(what: &str, holds: impl FnMut() -> bool) -> Result<(), String> {
    if until(HEAL_TIMEOUT, holds) {
        Ok(())
    } else {
        Err(format!("timed out after {HEAL_TIMEOUT:?} waiting until {what}"))
    }
}
