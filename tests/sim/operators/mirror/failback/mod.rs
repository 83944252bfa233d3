//! A primary (the pair's source) and a standby (its target) fail over and back, or switch as
//! planned, with crashes at the steps. The operator does the applications' work too, one request at a time.

mod checks;
mod command;
mod requests;
mod settings;
mod workload;

use super::Pair;
use super::operator::Side;
use crate::checks::oracle::Cleanup;
use crate::scenario::presets::NODE;
use crate::scenario::{Part, Scenario};
use crate::workloads::client::Purpose;
use crate::workloads::topic;
use crate::world::Cluster;
use kq::api::alter_mirror::MirrorAction;
use settings::Settings;
use workload::Model;

const NODES: usize = 3;
const PLAIN: &str = "topic-0";
const COMPACTED: &str = "topic-1";
const SCHEMAS: &str = "_schemas";
/// The partitions of the applications. The groups consume the first.
const PARTITIONS: [Place; 3] = [(PLAIN, 0), (PLAIN, 1), (COMPACTED, 0)];
const SIDES: [Side; 2] = [Side::Source, Side::Target];
/// The long fetch wait keeps idle partitions cheap.
const SETTINGS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:ANONYMOUS\nreplica.fetch.wait.max.ms=100\nreplica.lag.time.max.ms=300\n";

/// A topic's name and a partition index.
type Place = (&'static str, i32);

pub fn run(scenario: Scenario) -> Result<(), String> {
    let standby = scenario.derive("standby", &[], &[NODE, &[Part::ZooKeeper]].concat());
    let mut pair = Pair::new(new_cluster(scenario), new_cluster(standby));
    let mut model = Model::default();
    let result = rounds(&mut pair, &mut model);
    crate::coverage::work("records saved by a fail-back", model.saved as u64);
    // A violation stops its cluster, so it is the cause of any other error.
    pair.check_violations().and(result)
}

fn new_cluster(scenario: Scenario) -> Cluster {
    let mut cluster = Cluster::new(scenario);
    for (name, partitions, cleanup) in
        [(PLAIN, 2, Cleanup::Delete), (COMPACTED, 1, Cleanup::Compact), (SCHEMAS, 1, Cleanup::Compact)]
    {
        cluster.add_topic(topic(&cluster.scenario, name, Purpose::Records, partitions, cleanup));
    }
    cluster.hosts.iter_mut().for_each(|host| host.extra_settings = SETTINGS);
    cluster
}

fn rounds(pair: &mut Pair, model: &mut Model) -> Result<(), String> {
    pair.source.begin();
    pair.target.begin();
    pair.create_topics()?;
    model.work(pair, Side::Source)?;
    pair.create_mirror(&[("acls.enable", "true")])?;
    model.check(pair, Side::Source)?;
    model.settings = Settings::read(pair)?;
    model.settings.change_between_rounds(pair)?;
    let count = 2 + pair.rng.below(2_usize);
    // At least one round is a failover.
    let planned = pair.rng.below(2 * count);
    for round in 0..count {
        let (name, result) = if round == planned {
            ("planned switch", rehearse(pair, model))
        } else {
            ("failover", fail_over_and_back(pair, model))
        };
        result
            .and_then(|()| model.settings.check(pair))
            .and_then(|()| model.settings.change_between_rounds(pair))
            .map_err(|what| format!("round {round}, a {name}: {what}"))?;
    }
    Ok(())
}

fn rehearse(pair: &mut Pair, model: &mut Model) -> Result<(), String> {
    switch(pair, model, Side::Target)?;
    model.settings.change_on_standby(pair)?;
    switch(pair, model, Side::Source)
}

fn switch(pair: &mut Pair, model: &mut Model, goal: Side) -> Result<(), String> {
    let saved = model.saved;
    model.work(pair, other(goal))?;
    if pair.rng.one_in(4) {
        model.abandon_transaction(pair, other(goal))?;
    }
    let readers = model.readers(pair, other(goal))?;
    command::run(pair, model, goal)?;
    model.check(pair, goal)?;
    pair.check_readers(&readers)?;
    if model.saved == saved {
        Ok(())
    } else {
        Err(format!("a switch took the saved records from {saved} to {}", model.saved))
    }
}

/// Begins a switch and does not repeat it after an abort. The primary has the writes afterwards.
fn abort_switch(pair: &mut Pair, model: &mut Model) -> Result<(), String> {
    if command::run_until(pair, model, Side::Target, command::Outcome::Aborted)? == command::Outcome::Moved {
        model.check(pair, Side::Target)?;
        return switch(pair, model, Side::Source);
    }
    pair.retry(|pair| pair.try_alter(MirrorAction::Resume, Default::default()))?;
    model.check(pair, Side::Source)
}

fn fail_over_and_back(pair: &mut Pair, model: &mut Model) -> Result<(), String> {
    if pair.rng.one_in(5) {
        abort_switch(pair, model)?;
    }
    model.is_primary_failing = true;
    model.work(pair, Side::Source)?;
    let mut spanning = model.begin(pair, Side::Source)?;
    let copying_ms = pair.rng.below(150);
    pair.advance(copying_ms);
    pair.trace("the link is cut");
    pair.link.is_cut = true;
    let cut_at = model.last_number;
    if pair.rng.one_in(2) {
        model.extend(pair, &mut spanning)?;
    }
    model.end(pair, spanning)?;
    if !pair.rng.one_in(5) {
        model.work(pair, Side::Source)?;
    }
    if pair.rng.one_in(4) {
        model.abandon_transaction(pair, Side::Source)?;
    }
    // The standby never has these values, so its own writes to their keys cannot replace them.
    let unreplicated = model.latest.values().filter(|number| **number > cut_at);
    model.acked.extend(unreplicated.map(|number| (*number, (COMPACTED, 0))));
    pair.cut_over(MirrorAction::Failover)?;
    if !pair.rng.one_in(8) {
        model.work(pair, Side::Target)?;
    }
    model.settings.change_on_standby(pair)?;
    if pair.rng.one_in(3) {
        Settings::shorten_on_standby(pair)?;
    }
    pair.link.is_cut = false;
    let goal = if pair.rng.one_in(4) { Side::Target } else { Side::Source };
    command::run(pair, model, goal)?;
    model.check(pair, goal)?;
    if goal == Side::Target { switch(pair, model, Side::Source) } else { Ok(()) }
}

fn other(side: Side) -> Side {
    if side == Side::Source { Side::Target } else { Side::Source }
}

impl Pair {
    fn trace(&self, text: &str) {
        self.source.trace(|| format!("operator: {text}"));
    }
}
