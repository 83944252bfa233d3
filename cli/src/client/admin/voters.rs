//! Changes the voters of the metadata quorum.

use super::quorum::{Member, MemberRole, describe};
use crate::connection::{Kafka, To};
use kq::api::add_raft_voter::{AddRaftVoter, AddRaftVoterRequest, Listener};
use kq::api::remove_raft_voter::{RemoveRaftVoter, RemoveRaftVoterRequest};
use kq::api::transfer_quorum_leader::{TransferQuorumLeader, TransferQuorumLeaderRequest};
use kq::api::unregister_controller::{UnregisterController, UnregisterControllerRequest};
use kq_base::types::{ErrorCode, Uuid};
use kq_cli_base::failure::Failure;
use std::time::{Duration, Instant};

/// How long the broker may wait for the quorum before it responds.
const REQUEST_TIMEOUT_MS: i32 = 5_000;
/// How long to wait for a node that just started, or was just removed as a voter, to appear as an observer.
const OBSERVER_WAIT: Duration = Duration::from_secs(3);

/// A controller that observes the quorum and can become a voter.
pub struct Candidate {
    pub id: i32,
    pub directory: Uuid,
    /// Name, host and port of the controller listener.
    pub listener: (String, String, u16),
}

/// Finds a controller among the observers. Returns `None` if it is a voter already.
///
/// # Errors
/// The node is not a controller that observes the quorum.
pub fn candidate(kafka: &mut Kafka, id: i32) -> Result<Option<Candidate>, Failure> {
    let began = Instant::now();
    let mut retry = kafka.retry();
    loop {
        let (summary, members) = describe(kafka)?;
        if summary.iter().any(|summary| summary.zookeeper_message.is_some()) {
            return Err(Failure::new(
                "VOTER_NOT_FOUND",
                "the cluster stores its metadata in ZooKeeper and has no voters",
            )
            .hint("every running broker can be elected controller, so there is nothing to add"));
        }
        let mut copies = members.into_iter().filter(|member| member.id == id).peekable();
        if copies.peek().is_some_and(|member| member.role != MemberRole::Observer) {
            return Ok(None);
        }
        if let Some((directory, listener)) = copies.find_map(|member| Some((member.directory, member.listener?))) {
            return Ok(Some(Candidate { id, directory, listener }));
        }
        if began.elapsed() >= OBSERVER_WAIT
            || !retry.pause(format_args!("node {id} is not an observer of the quorum yet"))
        {
            let hint = "start it with controller.quorum.bootstrap.servers and a controller listener, then check \
                 that `kq quorum status` lists it";
            let message = format!("no controller with node.id {id} is an observer of the quorum");
            return Err(Failure::new("VOTER_NOT_FOUND", message).hint(hint));
        }
    }
}

/// Makes an observer a voter.
///
/// # Errors
/// The controller refuses, or the command times out.
pub fn add(kafka: &mut Kafka, candidate: Candidate) -> Result<(), Failure> {
    let (name, host, port) = candidate.listener;
    let request = AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: REQUEST_TIMEOUT_MS,
        voter_id: candidate.id,
        voter_directory_id: candidate.directory,
        listeners: vec![Listener { name: name.into(), host: host.into(), port }],
        ack_when_committed: true,
    };
    call_with_retries(kafka, candidate.id, |kafka| {
        let answer = kafka.call::<AddRaftVoter>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|message| message.into_owned())))
    })
}

/// Makes a voter an observer.
///
/// # Errors
/// As for [`add`].
pub fn remove(kafka: &mut Kafka, voter: &Member) -> Result<(), Failure> {
    let request = RemoveRaftVoterRequest { cluster_id: None, voter_id: voter.id, voter_directory_id: voter.directory };
    call_with_retries(kafka, voter.id, |kafka| {
        let answer = kafka.call::<RemoveRaftVoter>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|message| message.into_owned())))
    })
}

/// Removes the registration that Kafka keeps of a former voter.
pub fn unregister(kafka: &mut Kafka, id: i32) -> Result<(), Failure> {
    let request = UnregisterControllerRequest { controller_id: id };
    call_with_retries(kafka, id, |kafka| {
        let answer = kafka.call::<UnregisterController>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|message| message.into_owned())))
    })
}

/// Makes a voter the leader.
///
/// # Errors
/// As for [`add`].
pub fn transfer_leadership(kafka: &mut Kafka, id: i32) -> Result<(), Failure> {
    let request = TransferQuorumLeaderRequest { voter_id: id };
    call_with_retries(kafka, id, |kafka| {
        let answer = kafka.call::<TransferQuorumLeader>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|message| message.into_owned())))
    })
}

/// Retries until the change succeeds, is rejected, or the command times out. A change may have to wait for another
/// change, or for a new voter to catch up.
fn call_with_retries(
    kafka: &mut Kafka,
    id: i32,
    mut call: impl FnMut(&mut Kafka) -> Result<(i16, Option<String>), Failure>,
) -> Result<(), Failure> {
    let mut retry = kafka.retry();
    let mut is_retry = false;
    loop {
        let (code, message) = call(kafka)?;
        let code = ErrorCode::from_code(code);
        // On a retry, these errors mean that an earlier attempt succeeded.
        let was_done = is_retry && matches!(code, ErrorCode::DuplicateVoter | ErrorCode::VoterNotFound);
        if code.is_none() || was_done {
            return Ok(());
        }
        let is_retriable = matches!(code, ErrorCode::RequestTimedOut | ErrorCode::NotController);
        let failure = Failure::from_error_code(code, format!("node {id}"), message.as_deref());
        if !is_retriable || !retry.after(&failure) {
            return Err(failure);
        }
        is_retry = true;
    }
}
