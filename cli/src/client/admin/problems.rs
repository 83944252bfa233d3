//! Asks all brokers and the active controller for their problems, in parallel.

use crate::connection::{Kafka, To};
use kq::api::describe_health::{DescribeHealth, DescribeHealthRequest};
use kq_base::types::{ErrorCode, NodeId};
use kq_cli_base::failure::{Failure, Kind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, Instant};

/// Time for all responses.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The kind of problem of a node that has not answered.
pub const NO_RESPONSE: &str = "no_response";
/// The kind of problem of a broker that finds the cluster's metadata missing from ZooKeeper.
pub const METADATA_LOST: &str = "metadata_lost";

/// See [`kq_base::monitoring::health::Problem`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Problem {
    pub node: NodeId,
    pub is_broker: bool,
    pub kind: String,
    pub is_warning: bool,
    pub cause: String,
    pub hint: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_broker { "broker" } else { "node" };
        write!(f, "{role} {}: {} (hint: {})", self.node, self.cause, self.hint)
    }
}

/// Returns the problems of the brokers in the metadata and of `controller`. Kafka and older kqd report none.
///
/// # Errors
/// If no broker is reachable, or the user may not describe the cluster.
pub(crate) fn list_problems(kafka: &mut Kafka, controller: Option<NodeId>) -> Result<Vec<Problem>, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<DescribeHealth>().is_err() {
        return Ok(Vec::new());
    }
    // Leave time for the caller's other requests.
    let timeout = TIMEOUT.min(kafka.deadline().saturating_duration_since(Instant::now()) / 2);
    let mut answers = kafka.ask_each_broker(timeout, problems_at);
    let dedicated = controller.filter(|id| !kafka.cluster.brokers.contains_key(id));
    answers.extend(dedicated.map(|id| (id, kafka.with_timeout(timeout, |kafka| problems_at(kafka, To::Any)))));
    let mut problems = BTreeSet::new();
    let denied = ErrorCode::ClusterAuthorizationFailed;
    for (node, answer) in answers {
        match answer {
            Ok(found) => problems.extend(found),
            Err(failure) if failure.kind == Kind::Interrupted || failure.is(denied) => return Err(failure),
            Err(failure) => {
                tracing::debug!("cannot read the health of node {node}: {failure}");
                problems.insert(Problem {
                    node,
                    is_broker: dedicated != Some(node),
                    kind: NO_RESPONSE.to_owned(),
                    is_warning: false,
                    cause: if dedicated == Some(node) {
                        "it cannot be reached through the brokers"
                    } else {
                        "it cannot be reached from this machine"
                    }
                    .to_owned(),
                    hint: "`kq doctor` tests the connection, and `kq cluster status` the process".to_owned(),
                });
            }
        }
    }
    Ok(problems.into_iter().collect())
}

/// Asks one broker, or with [`To::Any`] the controller.
fn problems_at(kafka: &mut Kafka, to: To) -> Result<Vec<Problem>, Failure> {
    if kafka.link(to)?.connection().version_of::<DescribeHealth>().is_err() {
        // A new connection notices when the broker has been upgraded.
        kafka.drop_link(to);
        return Ok(Vec::new());
    }
    let answer = kafka.call::<DescribeHealth>(to, &DescribeHealthRequest { of_controller: to == To::Any })?;
    let response = answer.read()?;
    let code = ErrorCode::from_code(response.error_code);
    if !code.is_none() {
        return Err(Failure::from_error_code(code, "cluster health", None));
    }
    let problems = response.problems.iter().map(|problem| Problem {
        node: problem.node_id,
        is_broker: problem.is_broker,
        kind: problem.kind.to_string(),
        is_warning: problem.is_warning,
        cause: problem.cause.to_string(),
        hint: problem.hint.to_string(),
    });
    Ok(problems.collect())
}
