//! Failback simulation: a primary (the pair's source) and a standby (its target) fail over and back, or switch as
//! planned, with crashes at the steps. The operator does the applications' work too, one request at a time.

mod checks;
mod command;
mod requests;
mod workload;

use super::Pair;
use super::link::Link;
use super::operator::Side;
use crate::client::Topic;
use crate::cluster::client_conn::AnyClient;
use crate::cluster::ensemble::SimZooKeeper;
use crate::cluster::host::Role;
use crate::cluster::observer::Observer;
use crate::cluster::{Cluster, ENSEMBLE_ONE_IN, topic};
use crate::oracle::Cleanup;
use crate::rng::Rng;
use crate::world::{Summary, Verbosity};
use kq::api::alter_mirror::MirrorAction;
use kq::types::Uuid;
use workload::Model;

const NODES: usize = 3;
const PLAIN: &str = "topic-0";
const COMPACTED: &str = "topic-1";
const SCHEMAS: &str = "_schemas";
/// The partitions of the applications. The groups consume the first.
const PARTITIONS: [Place; 3] = [(PLAIN, 0), (PLAIN, 1), (COMPACTED, 0)];
const SIDES: [Side; 2] = [Side::Source, Side::Target];
/// The long fetch wait keeps idle partitions cheap.
const TUNING: &str = "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=3\n\
    transaction.state.log.min.isr=2\nshare.coordinator.state.topic.num.partitions=1\n\
    share.coordinator.state.topic.replication.factor=3\nshare.coordinator.state.topic.min.isr=2\n\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n\
    replica.fetch.wait.max.ms=100\nreplica.lag.time.max.ms=300\n";

/// A topic's name and a partition index.
type Place = (&'static str, i32);

/// Runs the failback simulation for one seed. The summary's `reads` are the saved records.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, verbosity: Verbosity) -> Result<Summary, String> {
    let mut rng = Rng::new(seed);
    let [source, target] = [8, 9].map(|id| new_cluster(rng.bits(), Uuid([id; 16])));
    let mut pair =
        Pair { source, target, link: Link::default(), reverse_link: Link::default(), rng, early_writes: Vec::new() };
    // The lines of a trace do not name their cluster, so it shows only one.
    let traced = if std::env::var("KQ_TRACE_PRIMARY").is_ok() { Side::Source } else { Side::Target };
    pair.side(traced).oracle.tracing = verbosity == Verbosity::Trace;
    let mut model = Model::default();
    let result = rounds(&mut pair, &mut model);
    // A violation stops its cluster, so it is the cause of any other error.
    pair.check_violations().and(result)?;
    let (source, target) = (pair.source.summary, pair.target.summary);
    Ok(Summary {
        fingerprint: source.fingerprint ^ target.fingerprint,
        crashes: source.crashes + target.crashes,
        acks: model.acked.len() as u64,
        reads: model.saved as u64,
        ..Summary::default()
    })
}

fn new_cluster(seed: u64, id: Uuid) -> Cluster {
    let mut rng = Rng::new(seed);
    let schemas = Topic { name: SCHEMAS.to_owned(), ..topic(2, 1, Cleanup::Compact) };
    let topics = vec![topic(0, 2, Cleanup::Delete), topic(1, 1, Cleanup::Compact), schemas];
    let with_ensemble = rng.below(ENSEMBLE_ONE_IN) == 0;
    let zookeeper = with_ensemble.then(|| SimZooKeeper::new(NODES, 60 + rng.below(140)));
    let clients = vec![AnyClient::Observer(Observer::default())];
    let mut cluster = Cluster { zookeeper, ..Cluster::with(seed, rng, &[Role::Both; NODES], topics, clients) };
    cluster.tuning += TUNING;
    cluster.shape.keeps_records = true;
    for host in &mut cluster.hosts {
        // With skewed clocks, a new coordinator would abort a transaction that the model commits.
        host.skew_ms = 0;
        host.cluster_id = with_ensemble.then_some(id);
    }
    cluster
}

fn rounds(pair: &mut Pair, model: &mut Model) -> Result<(), String> {
    pair.source.begin();
    pair.target.begin();
    pair.create_topics()?;
    model.work(pair, Side::Source)?;
    pair.create_mirror(&[("acls.enable", "true")])?;
    model.check(pair, Side::Source)?;
    let count = 2 + pair.rng.below(2_usize);
    // At least one round is a failover.
    let planned = pair.rng.below(2 * count);
    for round in 0..count {
        let (name, result) = if round == planned {
            ("planned switch", switch(pair, model, Side::Target).and_then(|()| switch(pair, model, Side::Source)))
        } else {
            ("failover", fail_over_and_back(pair, model))
        };
        result.map_err(|what| format!("round {round}, a {name}: {what}"))?;
    }
    Ok(())
}

fn switch(pair: &mut Pair, model: &mut Model, goal: Side) -> Result<(), String> {
    let saved = model.saved;
    model.work(pair, other(goal))?;
    if pair.rng.one_in(4) {
        model.abandon_transaction(pair, other(goal))?;
    }
    command::run(pair, model, goal)?;
    model.check(pair, goal)?;
    if model.saved == saved {
        Ok(())
    } else {
        Err(format!("a switch took the saved records from {saved} to {}", model.saved))
    }
}

fn fail_over_and_back(pair: &mut Pair, model: &mut Model) -> Result<(), String> {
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
        for cluster in [&self.source, &self.target] {
            cluster.oracle.trace(|| format!("{} operator: {text}", cluster.now));
        }
    }
}
