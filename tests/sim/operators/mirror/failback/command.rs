//! Runs the production failback, and crashes nodes or the command itself at each new step.

use super::workload::Model;
use super::{Pair, SCHEMAS, SIDES, Side, other};
use crate::operators::mirror::operator::NAME;
use kq::api::Api;
use kq::api::produce::{CONDITIONAL_CLIENT, Produce, ProduceRequest};
use kq::client::{Connection, Handshake, Response};
use kq::mirror::failback::{self, Clusters, Entry, Error, Failback, Options, Step};
use kq::types::{Millis, NodeId};
use std::collections::BTreeSet;

/// Longer than a fetch of the command waits.
const REQUEST_TIMEOUT_MS: Millis = 700;
/// Time limit of a command with its repetitions. It covers the mirror's own request timeouts.
const COMMAND_MS_MAX: Millis = 90_000;
const PAUSE_MS: Millis = 30;
/// Parts of the refusals after which the operator repeats the command. Any other refusal fails the run.
const REPEATABLE: [&str; 2] = ["the promotion was refused", "the plan did not show"];

struct Connections<'p> {
    pair: &'p mut Pair,
    /// Encodes the requests to all nodes, which have the same versions.
    codec: Connection,
    /// The command is killed after this many more requests.
    calls_left: Option<u32>,
}

impl Clusters for Connections<'_> {
    fn call<A: Api>(
        &mut self,
        side: failback::Side,
        broker: Option<NodeId>,
        request: &A::Request<'_>,
    ) -> Result<Response<A>, Error> {
        if let Some(left) = &mut self.calls_left {
            *left = left.checked_sub(1).ok_or_else(|| Error::Retry("the command is killed".to_owned()))?;
        }
        let side = if side == failback::Side::Primary { Side::Source } else { Side::Target };
        let frame = self.codec.request::<A>(request)?.split_off(4);
        let host = broker.map(|id| id as usize - 1);
        let Some(response) = self.pair.ask_with_frame((side, host), frame, REQUEST_TIMEOUT_MS) else {
            self.codec.forget_last();
            return Err(Error::Retry(format!("{} gets no response from the {side:?}", A::NAME)));
        };
        Ok(self.codec.answer::<A>(response)?)
    }

    fn call_as_registry(
        &mut self,
        side: failback::Side,
        broker: NodeId,
        request: &ProduceRequest<'_>,
    ) -> Result<Response<Produce>, Error> {
        self.call::<Produce>(side, Some(broker), request)
    }

    fn on_saved(&mut self, topic: &str, records: usize) {
        self.pair.trace(&format!("saved {records} records of {topic}"));
        if self.pair.rng.one_in(3) {
            self.crash();
        }
    }

    fn merge_schemas(&mut self, active: &[Entry], old: &[Entry]) -> Vec<Entry> {
        kq_registry::merge::merge(active, old).records
    }
}

impl Connections<'_> {
    fn crash(&mut self) {
        match SIDES.get(self.pair.rng.below(3_usize)) {
            Some(side) => self.pair.crash_soon(*side),
            None => self.calls_left = Some(self.pair.rng.below(12)),
        }
    }
}

fn negotiate(pair: &mut Pair) -> Result<Connection, String> {
    let mut codec = Connection::new(CONDITIONAL_CLIENT, ("kq", "1"));
    let response = pair.ask_with_frame((Side::Source, None), codec.negotiate().split_off(4), REQUEST_TIMEOUT_MS);
    match codec.negotiated(response.ok_or("ApiVersions gets no response")?) {
        Ok(Handshake::Ready) => Ok(codec),
        result => Err(format!("ApiVersions gets {result:?}")),
    }
}

/// Repeats the command until `goal` accepts the writes, and the other cluster follows it.
pub(super) fn run(pair: &mut Pair, model: &mut Model, goal: Side) -> Result<(), String> {
    let options = Options {
        name: NAME.to_owned(),
        goal: if goal == Side::Source { failback::Side::Primary } else { failback::Side::Standby },
        standby_servers: Some("node1:9092,node2:9092,node3:9092".to_owned()),
        standby_security: None,
        schemas_topic: SCHEMAS.to_owned(),
    };
    let (codec, deadline) = (pair.retry(negotiate)?, pair.target.now + COMMAND_MS_MAX);
    let mut clusters = Connections { pair, codec, calls_left: None };
    let (mut command, mut is_planned) = (Failback::new(options.clone()), false);
    let mut steps = BTreeSet::new();
    loop {
        let result = if is_planned {
            command.advance(&mut clusters)
        } else {
            command.plan(&mut clusters).map(|plan| Step::Working(format!("planned ({plan:?})")))
        };
        is_planned |= result.is_ok();
        clusters.pair.trace(&format!("to the {goal:?}: {result:?}"));
        clusters.pair.check_violations()?;
        if clusters.pair.target.now > deadline {
            return Err(format!("after {COMMAND_MS_MAX} ms, the move to the {goal:?} is at {result:?}"));
        }
        match result {
            Ok(Step::Done) => {
                model.is_primary_failing = false;
                return Ok(());
            }
            Ok(Step::ReadyToSwitch) => {
                // Only the first time, because a request to fence may be in flight later.
                if std::mem::take(&mut model.is_primary_failing) && clusters.pair.rng.one_in(2) {
                    model.work(clusters.pair, other(goal))?;
                }
                command.allow_switch();
            }
            Ok(Step::Working(text)) => {
                // Numbers and the reason for a delay change within a step.
                if steps.insert(text.split(" (").next().unwrap_or_default().replace(char::is_numeric, "")) {
                    for side in SIDES {
                        model.write_once(clusters.pair, side);
                    }
                    clusters.crash();
                }
            }
            Err(Error::Retry(_)) => {}
            Err(Error::Refused(why)) if REPEATABLE.iter().any(|part| why.contains(*part)) => {
                clusters.calls_left = Some(0)
            }
            Err(Error::Refused(why)) => return Err(format!("the move to the {goal:?} is refused: {why}")),
        }
        if clusters.calls_left == Some(0) {
            (command, is_planned, clusters.calls_left) = (Failback::new(options.clone()), false, None);
        }
        clusters.pair.advance(PAUSE_MS);
    }
}
