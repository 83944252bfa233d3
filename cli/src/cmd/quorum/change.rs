//! `kq quorum add`, `remove` and `transfer`.

use crate::args::CommonArgs;
use crate::client::quorum::{OBSERVER, describe, leader};
use crate::client::{Kafka, To};
use crate::cmd::Ctx;
use crate::output::failure::Failure;
use crate::output::{Column, Ui};
use kq::api::add_raft_voter::{AddRaftVoter, AddRaftVoterRequest, Listener};
use kq::api::remove_raft_voter::{RemoveRaftVoter, RemoveRaftVoterRequest};
use kq::api::transfer_quorum_leader::{TransferQuorumLeader, TransferQuorumLeaderRequest};
use kq::error::ErrorCode;
use serde_json::json;
use std::time::{Duration, Instant};

/// How long the broker may wait for the quorum before it responds.
const REQUEST_TIMEOUT_MS: i32 = 5_000;
/// How long to wait for a node that just started, or was just removed as a voter, to appear as an observer.
const OBSERVER_WAIT: Duration = Duration::from_secs(3);

/// Promote a running observer controller to a voter
#[derive(clap::Args, Debug)]
#[command(after_help = "Start the new controller with controller.quorum.bootstrap.servers first, so that `kq quorum \
         status` lists it as an observer.\n\nExample:\n  kq quorum add 4")]
pub struct AddArgs {
    /// The controller's node.id
    id: i32,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Remove a voter. The node becomes an observer and can be shut down permanently
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq quorum remove 3")]
pub struct RemoveArgs {
    /// The voter's node.id
    id: i32,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Transfer quorum leadership to another voter, making it the active controller
#[derive(clap::Args, Debug)]
#[command(after_help = "Apache Kafka does not support this operation.\n\nExample:\n  kq quorum transfer 2")]
pub struct TransferArgs {
    /// The new leader's node.id
    id: i32,
    #[command(flatten)]
    pub common: CommonArgs,
}

/// The result for a node.
struct Row {
    id: i32,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("id", "integer: node id", |r| json!(r.id)),
    Column::new("result", "string: added, removed, leads, same (no change needed), or planned (--dry-run)", |r| {
        json!(r.result)
    }),
];

pub fn add(ui: &mut Ui, ctx: &Ctx, args: &AddArgs) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (began, mut retry) = (Instant::now(), kafka.retry());
    let (directory, (name, host, port)) = loop {
        let (summary, members) = describe(&mut kafka)?;
        if summary.iter().any(|summary| summary.zookeeper_message.is_some()) {
            return Err(Failure::new(
                "VOTER_NOT_FOUND",
                "the cluster stores its metadata in ZooKeeper and has no voters",
            )
            .hint("every running broker can be elected controller, so there is nothing to add"));
        }
        let mut mine = members.into_iter().filter(|member| member.id == args.id).peekable();
        if mine.peek().is_some_and(|member| member.role != OBSERVER) {
            return ui.rows(COLUMNS, &[Row { id: args.id, result: "same" }]);
        }
        if let Some(found) = mine.find_map(|member| Some((member.directory, member.listener?))) {
            break found;
        }
        if began.elapsed() >= OBSERVER_WAIT || !kafka.pause(&mut retry) {
            let hint = "start it with controller.quorum.bootstrap.servers and a controller listener, then check \
                 that `kq quorum status` lists it";
            let message = format!("no controller with node.id {} is an observer of the quorum", args.id);
            return Err(Failure::new("VOTER_NOT_FOUND", message).hint(hint));
        }
    };
    if args.dry_run {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "planned" }]);
    }
    let request = AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: REQUEST_TIMEOUT_MS,
        voter_id: args.id,
        voter_directory_id: directory,
        listeners: vec![Listener { name: name.into(), host: host.into(), port }],
        ack_when_committed: true,
    };
    call_with_retries(&mut kafka, args.id, |kafka| {
        let answer = kafka.call::<AddRaftVoter>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|words| words.into_owned())))
    })?;
    ui.rows(COLUMNS, &[Row { id: args.id, result: "added" }])
}

pub fn remove(ui: &mut Ui, ctx: &Ctx, args: &RemoveArgs) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let (_, members) = describe(&mut kafka)?;
    let Some(voter) = members.iter().find(|member| member.id == args.id && member.role != OBSERVER) else {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "same" }]);
    };
    if args.dry_run {
        if members.iter().all(|member| member.id == args.id || member.role == OBSERVER) {
            let why = format!("Cannot remove node {}: it is the only voter.", args.id);
            return Err(Failure::from_error_code(ErrorCode::VoterNotFound, format!("node {}", args.id), Some(&why)));
        }
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "planned" }]);
    }
    let request = RemoveRaftVoterRequest { cluster_id: None, voter_id: args.id, voter_directory_id: voter.directory };
    call_with_retries(&mut kafka, args.id, |kafka| {
        let answer = kafka.call::<RemoveRaftVoter>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|words| words.into_owned())))
    })?;
    ui.rows(COLUMNS, &[Row { id: args.id, result: "removed" }])
}

pub fn transfer(ui: &mut Ui, ctx: &Ctx, args: &TransferArgs) -> Result<(), Failure> {
    if ui.wants_schema() {
        return ui.rows(COLUMNS, &[]);
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if leader(&mut kafka)?.0 == Some(args.id) {
        return ui.rows(COLUMNS, &[Row { id: args.id, result: "same" }]);
    }
    let request = TransferQuorumLeaderRequest { voter_id: args.id };
    call_with_retries(&mut kafka, args.id, |kafka| {
        let answer = kafka.call::<TransferQuorumLeader>(To::Any, &request)?;
        let response = answer.read()?;
        Ok((response.error_code, response.error_message.map(|words| words.into_owned())))
    })?;
    ui.rows(COLUMNS, &[Row { id: args.id, result: "leads" }])
}

/// Retries until the change succeeds, is rejected, or the command times out. A change may have to wait for another
/// change, or for a new voter to catch up.
fn call_with_retries(
    kafka: &mut Kafka,
    id: i32,
    mut call: impl FnMut(&mut Kafka) -> Result<(i16, Option<String>), Failure>,
) -> Result<(), Failure> {
    let mut retry = kafka.retry();
    let mut asked_before = false;
    loop {
        let (code, words) = call(kafka)?;
        let code = ErrorCode::from_code(code);
        // On a retry, these errors mean that an earlier attempt succeeded.
        let was_done = asked_before && matches!(code, ErrorCode::DuplicateVoter | ErrorCode::VoterNotFound);
        if code.is_none() || was_done {
            return Ok(());
        }
        let waits = matches!(code, ErrorCode::RequestTimedOut | ErrorCode::NotController);
        if !waits || !kafka.pause(&mut retry) {
            return Err(Failure::from_error_code(code, format!("node {id}"), words.as_deref()));
        }
        asked_before = true;
    }
}
