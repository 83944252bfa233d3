//! The state of self-healing, and its switches.

use crate::connection::{Kafka, To, check};
use kq::api::heal_cluster::{HealCluster, HealClusterRequest, HealClusterResponse};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;

pub struct Status {
    pub is_enabled: bool,
    pub is_paused: bool,
    pub moves: Vec<Move>,
    pub waits: Vec<Wait>,
}

pub struct Move {
    pub topic: String,
    pub partition: i32,
    pub from: i32,
    pub to: i32,
    pub bytes: i64,
    pub cause: String,
}

/// Replicas of one broker that wait for the same reason.
pub struct Wait {
    pub broker: i32,
    pub cause: String,
    pub replicas: i32,
    pub reason: String,
    pub detail: String,
    pub hint: String,
}

/// Sends an action to the controller, and returns the state after it.
///
/// # Errors
/// The cluster has no self-healing, or the controller cannot be reached or refuses.
pub fn heal(kafka: &mut Kafka, request: &HealClusterRequest) -> Result<Status, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<HealCluster>().is_err() {
        return Err(Failure::new("UNSUPPORTED_VERSION", "this cluster has no self-healing")
            .because("the broker is Apache Kafka or an older kqd")
            .hint("move replicas with `kq broker decommission` or `kq cluster rebalance`"));
    }
    let mut retry = kafka.retry();
    loop {
        let answer = kafka.call::<HealCluster>(To::Any, request)?;
        let response = answer.read()?;
        if ErrorCode::from_code(response.error_code) != ErrorCode::NotController
            || !retry.after_error(ErrorCode::NotController, "self-healing")
        {
            check(response.error_code, "self-healing", response.error_message.as_deref())?;
            return Ok(read_status(&response));
        }
    }
}

fn read_status(response: &HealClusterResponse<'_>) -> Status {
    let moves = response.moves.iter().map(|running| Move {
        topic: running.topic.to_string(),
        partition: running.partition,
        from: running.source_id,
        to: running.target_id,
        bytes: running.size_bytes,
        cause: running.cause.to_string(),
    });
    let waits = response.waits.iter().map(|wait| Wait {
        broker: wait.broker_id,
        cause: wait.cause.to_string(),
        replicas: wait.replicas,
        reason: wait.reason.to_string(),
        detail: wait.detail.to_string(),
        hint: wait.hint.to_string(),
    });
    Status {
        is_enabled: response.is_enabled,
        is_paused: response.is_paused,
        moves: moves.collect(),
        waits: waits.collect(),
    }
}
