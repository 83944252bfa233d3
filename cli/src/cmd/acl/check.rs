//! `kq acl check`.

use super::{OperationArgs, ResourceArgs};
use crate::args::CommonArgs;
use crate::cmd::Ctx;
use crate::output::{Column, OutputSchema, Ui};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::{Failure, Kind};
use kq_client::admin::acls::check_principal;
use kq_client::admin::acls::explain::{Explanation, Policy, Request};
use kq_client::admin::acls::grant::{Operations, parse_host, parse_principal, require_resource};
use kq_security::acl::{Operation, ResourceKind};
use serde_json::json;
use std::collections::BTreeSet;

/// Explain why a principal's operations are allowed or denied
#[derive(clap::Args, Debug)]
#[command(after_help = "Evaluates the cluster's ACLs, and the super.users and allow.everyone.if.no.acl.found of its \
         first broker. It warns if a setting that it cannot read, or the client's address, could reverse a result. \
         Exits with code 3 if a given operation is denied. Without operations, it shows all of them and exits with 0. \
         --producer does not require create.\n\nExamples:\n  kq acl check alice --topic orders\n  \
         kq acl check bob --consumer --topic orders --group billing --host 192.0.2.7\n  \
         kq acl check alice --operation alter --kafka-cluster")]
pub(crate) struct Args {
    /// A user's name, or TYPE:NAME. A name with a colon needs the type: User:a:b
    #[arg(value_name = "PRINCIPAL", value_parser = parse_principal)]
    principal: String,
    #[command(flatten)]
    resources: ResourceArgs,
    #[command(flatten)]
    operations: OperationArgs,
    /// The client's IP address
    #[arg(long, value_name = "ADDRESS", value_parser = parse_host)]
    host: Option<String>,
    #[command(flatten)]
    pub common: CommonArgs,
}

struct Row {
    operation: Operation,
    kind: ResourceKind,
    name: String,
    explanation: Explanation,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("operation", "string: READ, WRITE, …", |r| json!(r.operation.name())),
    Column::new("resource_type", "string: TOPIC, GROUP, CLUSTER or TRANSACTIONAL_ID", |r| json!(r.kind.name())),
    Column::new("resource", "string: resource name", |r| json!(r.name)),
    Column::new("allowed", "boolean: the decision, as far as it can be known", |r| json!(r.explanation.is_allowed)),
    Column::new("reason", "string: the ACL or setting that decides", |r| json!(r.explanation.reason)),
    Column::wide("caveats", "array of strings: what could reverse the decision", |r| json!(r.explanation.caveats)),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let resources = args.resources.get();
    let operations = args.operations.get();
    require_resource(&resources)?;
    let mut requests = Vec::new();
    for (kind, name) in &resources {
        for operation in to_check(&operations, *kind)? {
            let principal = args.principal.as_str();
            let host = args.host.as_deref();
            requests.push(Request { principal, host, operation, kind: *kind, name });
        }
    }
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    if let Some(warning) = check_principal(&mut kafka, &args.principal)? {
        ui.warn(warning);
    }
    let policy = Policy::read(&mut kafka)?;
    let mut rows = Vec::new();
    for request in requests {
        let Request { operation, kind, name, .. } = request;
        rows.push(Row { operation, kind, name: name.to_owned(), explanation: policy.explain(request) });
    }
    ui.rows(COLUMNS, &rows)?;
    ui.flush()?;
    for row in &rows {
        for caveat in &row.explanation.caveats {
            ui.warn(format!("{} on {} {}: {caveat}", row.operation.name(), row.kind.name(), row.name));
        }
    }
    let denied = rows.iter().filter(|row| !row.explanation.is_allowed).count();
    if denied == 0 || operations.is_empty() {
        return Ok(());
    }
    Err(Failure { kind: Kind::Preflight, ..Failure::new("DENIED", format!("{denied} of {} denied", rows.len())) })
}

fn to_check(operations: &Operations, kind: ResourceKind) -> Result<BTreeSet<Operation>, Failure> {
    if operations.is_empty() || operations.listed.contains(&Operation::All) {
        return Ok(kind.operations().iter().copied().collect_set());
    }
    let mut selected = operations.checked_on(kind)?;
    // A producer works without it if the topic exists.
    if operations.producer {
        selected.remove(&Operation::Create);
    }
    Ok(selected)
}
