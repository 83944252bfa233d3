//! `kq acl`: access control lists, and the flags and columns that its subcommands share.

mod add;
mod check;
mod list;
mod remove;

use super::{Ctx, perform};
use crate::output::Column;
use clap::Subcommand;
use kq_client::admin::acls::grant::{Grant, Operations, parse_host, parse_operation, parse_principal};
use kq_security::acl::{Acl, CLUSTER_NAME, Operation, Permission, ResourceKind};
use serde_json::json;

/// Subcommands of `kq acl`.
#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    #[command(alias = "ls")]
    List(list::Args),
    Add(add::Args),
    #[command(alias = "rm")]
    Remove(remove::Args),
    Check(check::Args),
}

impl Verb {
    /// Runs the subcommand and returns the exit code.
    pub(crate) fn run(self, ctx: &Ctx) -> u8 {
        match self {
            Verb::List(args) => {
                perform("acl.list", args.common.settings(), list::schema(), |ui| list::run(ui, ctx, &args))
            }
            Verb::Add(args) => perform("acl.add", args.common.settings(), add::schema(), |ui| add::run(ui, ctx, &args)),
            Verb::Remove(args) => {
                perform("acl.remove", args.common.settings(), remove::schema(), |ui| remove::run(ui, ctx, &args))
            }
            Verb::Check(args) => {
                perform("acl.check", args.common.settings(), check::schema(), |ui| check::run(ui, ctx, &args))
            }
        }
    }
}

#[derive(clap::Args, Debug)]
struct ResourceArgs {
    /// A topic. Repeat a flag for several resources
    #[arg(short = 't', long, value_name = "NAME")]
    topic: Vec<String>,
    /// A consumer group
    #[arg(short = 'g', long, value_name = "NAME")]
    group: Vec<String>,
    /// A transactional id
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster resource, for administration and for requests between brokers
    #[arg(long)]
    kafka_cluster: bool,
}

impl ResourceArgs {
    fn get(&self) -> Vec<(ResourceKind, String)> {
        let topics = self.topic.iter().map(|name| (ResourceKind::Topic, name.clone()));
        let groups = self.group.iter().map(|name| (ResourceKind::Group, name.clone()));
        let ids = self.transactional_id.iter().map(|name| (ResourceKind::TransactionalId, name.clone()));
        let cluster = self.kafka_cluster.then(|| (ResourceKind::Cluster, CLUSTER_NAME.to_owned()));
        topics.chain(groups).chain(ids).chain(cluster).collect()
    }
}

#[derive(clap::Args, Debug)]
struct OperationArgs {
    /// read, write, create, delete, alter, describe, describe-configs, alter-configs, cluster-action, idempotent-write
    /// or all; comma-separated
    #[arg(long, value_name = "OPERATION", value_delimiter = ',', value_parser = parse_operation)]
    operation: Vec<Operation>,
    /// The operations of a producer: write, describe and create on topics, write and describe on transactional ids
    #[arg(long, conflicts_with = "operation")]
    producer: bool,
    /// The operations of a consumer: read and describe on topics, read on groups
    #[arg(long, conflicts_with = "operation")]
    consumer: bool,
}

impl OperationArgs {
    fn get(&self) -> Operations {
        Operations { listed: self.operation.clone(), producer: self.producer, consumer: self.consumer }
    }
}

#[derive(clap::Args, Debug)]
struct GrantArgs {
    /// A user's name, TYPE:NAME, or '*' for all users. A name with a colon needs the type: User:a:b
    #[arg(required = true, value_name = "PRINCIPAL", value_parser = parse_principal)]
    principals: Vec<String>,
    #[command(flatten)]
    resources: ResourceArgs,
    /// The resource names are prefixes
    #[arg(long)]
    prefixed: bool,
    #[command(flatten)]
    operations: OperationArgs,
    /// Only for clients with this IP address
    #[arg(long, value_name = "ADDRESS", value_parser = parse_host)]
    host: Vec<String>,
    /// DENY instead of ALLOW. A DENY overrides every ALLOW
    #[arg(long, conflicts_with_all = ["producer", "consumer"])]
    deny: bool,
}

impl GrantArgs {
    fn get(&self) -> Grant {
        Grant {
            principals: self.principals.clone(),
            resources: self.resources.get(),
            prefixed: self.prefixed,
            operations: self.operations.get(),
            hosts: self.host.clone(),
            permission: if self.deny { Permission::Deny } else { Permission::Allow },
        }
    }
}

struct Row {
    acl: Acl,
    result: &'static str,
}

const COLUMNS: &[Column<Row>] = &[
    Column::new("principal", "string: TYPE:NAME; User:* is every user", |r| json!(r.acl.principal)),
    Column::new("permission", "string: ALLOW or DENY", |r| json!(r.acl.permission.name())),
    Column::new("operation", "string: READ, WRITE, ALL, …", |r| json!(r.acl.operation.name())),
    Column::new("resource_type", "string: TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID, …", |r| json!(r.acl.kind.name())),
    Column::new("resource", "string: name or prefix; the literal * is every name", |r| json!(r.acl.name)),
    Column::new("pattern", "string: LITERAL or PREFIXED", |r| json!(r.acl.pattern.name())),
    Column::new("host", "string: client's IP address, or * for all", |r| json!(r.acl.host)),
    Column::new("result", "string: added, exists, removed, or planned (--dry-run)", |r| json!(r.result)),
];
