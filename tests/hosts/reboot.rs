//! The row of KIP-903: a follower catches up, its leader asks the controller to let it into the in-sync set, and the follower
//! starts anew before the controller hears that. What it had fetched in its earlier life says nothing of this one. The network
//! holds the request back; after each such race brokers die and come back by chance.

use crate::chance::Chance;
use crate::link::Link;
use crate::net::{address, netns};
use crate::private::run;
use crate::rows::rounds;
use crate::stage::{BROKERS, HEAL_PATIENCE, PARTITIONS, Stage, until};
use crate::watcher::ask_all;
use crate::writer::TOPIC;
use std::time::{Duration, Instant};

const SECOND: Duration = Duration::from_secs(1);

pub fn reboots(stage: &mut Stage, chance: &mut Chance, time: Duration) {
    let (mut begun, mut ended) = (0, 0);
    rounds(time, |_| {
        let controller = stage.controller();
        let (leader, follower) = (stage.other(controller), stage.other(stage.other(controller)));
        let race = Race { partition: chance.below(PARTITIONS as u64) as i32, controller, leader, follower };
        begun += 1;
        match race.run(stage) {
            Ok(End::Refused) => ended += 1,
            Ok(End::Void) => stage.note("the leader was not heard for too long, and is replaced"),
            Err(why) => stage.history.wrong(why),
        }
        race.join();
        stage.heal(HEAL_PATIENCE);
        stage.settle();
        let id = *chance.pick(&[leader, follower]);
        stage.note(&format!("broker {id} dies and comes back, three times"));
        for _ in 0..3 {
            stage.host(id).kill();
            stage.start(id);
            stage.wait(Duration::from_millis(20 + chance.below(400)));
        }
        stage.recover(5 * SECOND);
        stage.settle();
    });
    stage.note(&format!("{ended} of {begun} races were run to their end"));
    if ended == 0 {
        stage.history.wrong("no race was run to its end");
    }
}

struct Race {
    partition: i32,
    controller: i32,
    leader: i32,
    follower: i32,
}

enum End {
    /// The leader goes on without the follower.
    Refused,
    /// Nodes give a silent connection up after 4 s. On a busy machine that may be before the follower is back.
    Void,
}

impl Race {
    fn run(&self, stage: &mut Stage) -> Result<End, String> {
        let Race { partition, controller, leader, follower } = *self;
        stage.reassign(TOPIC, partition, &[leader, follower, controller]);
        stage.elect(TOPIC, partition);
        let told_by = |stage: &Stage, broker: i32| {
            let view = stage.view(broker, TOPIC).ok().filter(|view| view.brokers.len() == BROKERS as usize)?;
            view.topics.get(TOPIC)?.partitions.get(partition as usize).cloned()
        };
        wait_for("the first replica leads", || told_by(stage, leader).is_some_and(|it| it.leader == Some(leader)))?;

        stage.note(&format!("broker {follower} starts anew, apart from broker {leader}, which leads {partition}"));
        self.reboot_apart(stage)?;
        let is_out = || told_by(stage, leader).is_some_and(|it| !it.isr.contains(&follower));
        wait_for("the leader knows that the follower is back, and not in sync", is_out)?;

        stage.note(&format!("broker {follower} catches up; controller {controller} does not hear broker {leader}"));
        stage.host(leader).cut(controller);
        self.join();
        wait_for("the follower catches up", || self.log_bytes(stage, follower) == self.log_bytes(stage, leader))?;
        // Its next fetch tells the leader.
        stage.wait(SECOND / 5);

        stage.note(&format!("broker {follower} starts anew, apart again; then broker {leader} is heard"));
        self.reboot_apart(stage)?;
        stage.host(leader).heal();
        let since = Instant::now();
        wait_for("records are taken again", || stage.history.of(partition).fresh.is_some_and(|made| made > since))
            .or_else(|why| self.verdict().and(Err(why)))?;
        // Each connection sends again what it has kept in its own time.
        stage.wait(SECOND);
        self.verdict()
    }

    /// One request of a leader is under way at a time: it may be about any of its partitions, whichever had caught up first.
    fn verdict(&self) -> Result<End, String> {
        let Race { partition, controller, leader, follower } = *self;
        let view = ask_all(&mut Link::open(controller, HEAL_PATIENCE)?)?;
        for (name, topic) in &view.topics {
            if let Some(it) = topic.partitions.iter().find(|it| it.leader == Some(leader) && it.isr.contains(&follower))
            {
                return Err(format!(
                    "broker {follower} is in sync with {name}-{} by an earlier life's fetch",
                    it.index
                ));
            }
        }
        let raced = view.topics.get(TOPIC).and_then(|topic| topic.partitions.get(partition as usize));
        Ok(if raced.is_some_and(|it| it.leader == Some(leader)) { End::Refused } else { End::Void })
    }

    /// kill -9 and a start of the follower, which has no way to the leader: it hears that at once, and waits for nothing.
    fn reboot_apart(&self, stage: &mut Stage) -> Result<(), String> {
        stage.host(self.follower).kill();
        self.route("add")?;
        stage.start(self.follower);
        wait_for("the follower serves", || stage.host(self.follower).is_ready())
    }

    /// The follower has a way to the leader, if it had none.
    fn join(&self) {
        let _ = self.route("del");
    }

    fn route(&self, verb: &str) -> Result<(), String> {
        run("ip", &["-n", &netns(self.follower), "route", verb, "unreachable", &address(self.leader)]).map(drop)
    }

    /// The size of a replica's segments.
    fn log_bytes(&self, stage: &Stage, broker: i32) -> u64 {
        let dir = stage.hosts[broker as usize - 1].log_dirs()[0].join(format!("{TOPIC}-{}", self.partition));
        let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let segments = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "log"));
        segments.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    }
}

fn wait_for(what: &str, holds: impl FnMut() -> bool) -> Result<(), String> {
    if until(HEAL_PATIENCE, holds) { Ok(()) } else { Err(format!("not within {HEAL_PATIENCE:?}: {what}")) }
}
