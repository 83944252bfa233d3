//! Runs the production failback, and crashes nodes or the command itself at each new step.

use super::workload::Model;
use super::{Pair, SCHEMAS, SIDES, Side, other};
use crate::operators::mirror::operator::NAME;
use kq::api::Api;
use kq::api::alter_mirror::{AlterMirror, AlterMirrorRequest, MirrorAction};
use kq::api::manage_switch::ManageSwitch;
use kq::api::produce::{CONDITIONAL_CLIENT, Produce, ProduceRequest};
use kq::client::{Connection, Handshake, Response};
use kq::mirror::failback::{self, Clusters, Entry, Error, Failback, Options, Step};
use kq_base::types::{Millis, NodeId};
use std::collections::BTreeSet;

/// Longer than a fetch of the command waits.
const REQUEST_TIMEOUT_MS: Millis = 700;
/// Time limit of a command with its repetitions. It covers the mirror's own request timeouts.
const COMMAND_MS_MAX: Millis = 90_000;
const PAUSE_MS: Millis = 30;
const ABSENT_MS_MAX: Millis = 300;
/// Parts of the refusals after which the operator repeats the command. Any other refusal fails the run.
const REPEATABLE: [&str; 3] = ["the promotion was refused", "the plan did not show", "has taken over"];

struct Connections<'p> {
    pair: &'p mut Pair,
    /// Encodes the requests to all nodes, which have the same versions.
    codec: Connection,
    /// The command is killed after this many more requests.
    calls_left: Option<u32>,
    /// Otherwise the command works as that of release 0.4.0, until it is killed.
    stores_plans: bool,
    /// The steps of plans, which the network may deliver again at any later time.
    steps: Vec<(Side, Vec<u8>)>,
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
        if A::KEY == ManageSwitch::KEY && !self.steps.iter().any(|(to, sent)| (*to, &sent[8..]) == (side, &frame[8..]))
        {
            self.steps.push((side, frame.clone()));
        }
        let host = broker.map(|id| id as usize - 1);
        let Some(response) = self.pair.ask_with_frame((side, host), frame, REQUEST_TIMEOUT_MS) else {
            self.codec.forget_last();
            return Err(Error::Retry(format!("{} gets no response from the {side:?}", A::NAME)));
        };
        Ok(self.codec.answer::<A>(response)?)
    }

    fn serves<A: Api>(&mut self, _: failback::Side) -> Result<bool, Error> {
        Ok(self.stores_plans || A::KEY != ManageSwitch::KEY)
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
    /// Delivers an earlier step of a plan once more. Its response is lost.
    fn repeat_step(&mut self) {
        if !self.steps.is_empty() {
            let (side, frame) = self.steps[self.pair.rng.below(self.steps.len())].clone();
            self.pair.ask_with_frame((side, None), frame, REQUEST_TIMEOUT_MS);
        }
    }

    /// A pause makes the promotion fail, so that the switch is aborted.
    fn alter(&mut self, side: failback::Side, action: MirrorAction) {
        let request = AlterMirrorRequest { name: NAME.into(), action: action as i8, ..Default::default() };
        self.pair.trace(&format!("{action:?} on the {side:?}"));
        drop(self.call::<AlterMirror>(side, None, &request));
    }

    /// Leaves the clusters to themselves for a while, perhaps without a link between them.
    fn abandon(&mut self) {
        let is_cut = self.pair.rng.one_in(2);
        self.pair.trace(&format!("the command is gone; the link is cut: {is_cut}"));
        self.pair.link.is_cut = is_cut;
        self.pair.reverse_link.is_cut = is_cut;
        let absent_ms = self.pair.rng.below(ABSENT_MS_MAX);
        self.pair.advance(absent_ms);
        self.pair.link.is_cut = false;
        self.pair.reverse_link.is_cut = false;
    }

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
    run_until(pair, model, goal, Outcome::Moved).map(drop)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Moved,
    /// The fence is lifted, and the goal's mirror may still be paused.
    Aborted,
}

/// Crashes may let the writes move although an abort is `wanted`.
pub(super) fn run_until(pair: &mut Pair, model: &mut Model, goal: Side, wanted: Outcome) -> Result<Outcome, String> {
    let wants_abort = wanted == Outcome::Aborted;
    let options = Options {
        name: NAME.to_owned(),
        goal: if goal == Side::Source { failback::Side::Primary } else { failback::Side::Standby },
        standby_servers: Some("node1:9092,node2:9092,node3:9092".to_owned()),
        standby_security: None,
        schemas_topic: SCHEMAS.to_owned(),
        command: format!("move to the {goal:?}"),
        is_rebuilt: false,
        replaced: Vec::new(),
    };
    let codec = pair.retry(negotiate)?;
    let mut deadline = pair.target.now + COMMAND_MS_MAX;
    let stores_plans = model.has_plans || wants_abort || !pair.rng.one_in(6);
    let mut clusters =
        Connections { pair, codec, calls_left: None, stores_plans, steps: std::mem::take(&mut model.plan_steps) };
    let mut command = Failback::new(options.clone());
    let mut is_planned = false;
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
                model.has_plans = clusters.stores_plans;
                model.plan_steps = clusters.steps;
                return Ok(Outcome::Moved);
            }
            Err(Error::Refused(why)) if wants_abort && why.contains("accepts writes again") => {
                model.has_plans = true;
                model.plan_steps = clusters.steps;
                return Ok(Outcome::Aborted);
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
                    if text.starts_with(&format!("stopping writes on the {}", options.goal.other().name()))
                        && (wants_abort || clusters.pair.rng.one_in(4))
                    {
                        clusters.alter(options.goal, MirrorAction::Pause);
                    }
                    clusters.repeat_step();
                    clusters.crash();
                }
            }
            Err(Error::Retry(_)) => {}
            Err(Error::Refused(why)) if why.contains("paused") => {
                clusters.alter(options.goal, MirrorAction::Resume);
                clusters.calls_left = Some(0);
            }
            Err(Error::Refused(why)) if REPEATABLE.iter().any(|part| why.contains(*part)) => {
                clusters.calls_left = Some(0)
            }
            Err(Error::Refused(why)) => return Err(format!("the move to the {goal:?} is refused: {why}")),
        }
        if clusters.calls_left == Some(0) {
            command = Failback::new(options.clone());
            is_planned = false;
            clusters.calls_left = None;
            let began = clusters.pair.target.now;
            clusters.abandon();
            clusters.stores_plans = true;
            deadline += clusters.pair.target.now - began;
            for side in SIDES {
                model.write_once(clusters.pair, side);
            }
        }
        clusters.pair.advance(PAUSE_MS);
    }
}
