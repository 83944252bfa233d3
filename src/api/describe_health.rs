//! DescribeHealth (16025, kq only), v0. Reports the problems that a node knows.

use super::{Api, Context, ServedBy};
use crate::broker::Broker;
use crate::broker::health::StandbyProblem;
use kq_base::message;
use kq_base::wire::Str;
use kq_step::Effect;

pub enum DescribeHealth {}

impl Api for DescribeHealth {
    const KEY: i16 = 16025;
    const NAME: &'static str = "DescribeHealth";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = DescribeHealthRequest;
    type Response<'a> = DescribeHealthResponse<'a>;
}

message! {
    DescribeHealthRequest: key 16025, versions 0..=0, flexible 0;
    struct DescribeHealthRequest {
        // Ask the active controller, which clients cannot reach if it is not a broker.
        of_controller: bool [0..],
    }
}

message! {
    DescribeHealthResponse<'a>: key 16025, versions 0..=0, flexible 0;
    struct DescribeHealthResponse<'a> {
        error_code: i16 [0..],
        problems: Vec<HealthProblem<'a>> [0..],
    }
    struct HealthProblem<'a> {
        node_id: i32 [0..],
        is_broker: bool [0..],
        kind: Str<'a> [0..],
        is_warning: bool [0..],
        cause: Str<'a> [0..],
        hint: Str<'a> [0..],
    }
}

const PROBLEMS_MAX: usize = 100;
const TEXT_CHARS_MAX: usize = 1_000;

/// Whether this node answers for itself. It also does if there is no controller.
pub(super) fn is_local(broker: &Broker, body: &[u8]) -> bool {
    let of_controller = body.first().is_some_and(|byte| *byte != 0);
    !(of_controller && broker.status().controller.is_some())
}

impl HealthProblem<'_> {
    pub(super) fn detached(&self) -> StandbyProblem {
        let [kind, cause, hint] = [&self.kind, &self.cause, &self.hint].map(|text| shortened(text).into_owned());
        StandbyProblem { node: self.node_id, is_warning: self.is_warning, kind, cause, hint }
    }

    fn of_standby(problem: &StandbyProblem) -> HealthProblem<'static> {
        let [kind, cause, hint] = [&problem.kind, &problem.cause, &problem.hint].map(|text| text.clone().into());
        HealthProblem { node_id: problem.node, is_broker: false, is_warning: problem.is_warning, kind, cause, hint }
    }
}

fn shortened(text: &str) -> Str<'static> {
    text.chars().take(TEXT_CHARS_MAX).collect::<String>().into()
}

pub(super) fn own_problems(broker: &Broker) -> Vec<HealthProblem<'static>> {
    let problems = broker.health_view().problems().into_iter().take(PROBLEMS_MAX).map(|problem| HealthProblem {
        node_id: problem.node,
        is_broker: broker.state.image.broker(problem.node).is_some(),
        kind: problem.kind.into(),
        is_warning: problem.is_warning,
        cause: shortened(&problem.cause),
        hint: shortened(&problem.hint),
    });
    problems.collect()
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, _: DescribeHealthRequest, out: &mut Vec<Effect<'_>>) {
    let mut problems = own_problems(broker);
    problems.extend(broker.health.standby_problems(&broker.state).map(HealthProblem::of_standby));
    cx.to.reply(&DescribeHealthResponse { error_code: 0, problems }, out);
}
