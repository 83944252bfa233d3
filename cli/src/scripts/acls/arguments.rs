//! The command line of `kafka-acls.sh`: the resources, and the entries for each.

use crate::scripts::options::{ClusterOptions, ControllerOptions};
use clap::{ArgGroup, Parser};
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::grant::{Operations, parse_operation};
use kq_security::acl::{CLUSTER_NAME, Operation, PatternFilter, PatternType, Permission, ResourceKind, WILDCARD};
use std::collections::BTreeSet;

const LITERAL: PatternFilter = PatternFilter::Exact(PatternType::Literal);

/// Lists, adds and removes ACLs
#[derive(Parser, Debug)]
#[command(name = "kafka-acls.sh")]
#[command(group(ArgGroup::new("action").required(true).args(["list", "add", "remove"])))]
pub(crate) struct Options {
    #[command(flatten)]
    pub connection: ClusterOptions,
    #[command(flatten)]
    pub controllers: ControllerOptions,
    /// Print the ACLs of the resources, or all ACLs
    #[arg(
        long,
        conflicts_with_all = ["producer", "consumer", "allow_principal", "allow_host", "deny_principal", "deny_host"]
    )]
    pub list: bool,
    /// Add ACLs
    #[arg(long)]
    pub add: bool,
    /// Remove ACLs. Without a principal, removes all ACLs of the resources
    #[arg(long)]
    remove: bool,
    /// Remove without asking
    #[arg(long)]
    pub force: bool,
    /// A topic, or '*' for all
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    topic: Vec<String>,
    /// A consumer group, or '*' for all
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    group: Vec<String>,
    /// A transactional id, or '*' for all
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    transactional_id: Vec<String>,
    /// A delegation token, or '*' for all
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    delegation_token: Vec<String>,
    /// A user as a resource, for the operations on delegation tokens
    #[arg(long, value_name = "TYPE:NAME")]
    user_principal: Vec<String>,
    /// The cluster resource
    #[arg(long)]
    cluster: bool,
    /// literal or prefixed. --list and --remove also take any (both types) and match (all that cover the name)
    #[arg(long, value_name = "TYPE", default_value = "literal", value_parser = parse_pattern)]
    pub resource_pattern_type: PatternFilter,
    /// A principal that is allowed the operations
    #[arg(long, value_name = "TYPE:NAME")]
    allow_principal: Vec<String>,
    /// An IP address from which they are allowed [default: *]
    #[arg(long, value_name = "ADDRESS")]
    allow_host: Vec<String>,
    /// A principal that is denied the operations
    #[arg(long, value_name = "TYPE:NAME")]
    deny_principal: Vec<String>,
    /// An IP address from which they are denied [default: *]
    #[arg(long, value_name = "ADDRESS")]
    deny_host: Vec<String>,
    /// With --list, print only the ACLs of this principal
    #[arg(long, value_name = "TYPE:NAME", conflicts_with_all = ["add", "remove"])]
    pub principal: Vec<String>,
    /// Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs and so on [default: All]
    #[arg(long, value_name = "NAME")]
    operation: Vec<String>,
    /// The operations of a producer, on topics and transactional ids
    #[arg(long, conflicts_with_all = ["operation", "deny_principal", "deny_host"])]
    producer: bool,
    /// With --producer, also IdempotentWrite on the cluster
    #[arg(long)]
    idempotent: bool,
    /// The operations of a consumer, on topics and groups
    #[arg(long, conflicts_with_all = ["operation", "deny_principal", "deny_host"])]
    consumer: bool,
    #[arg(hide = true)]
    pub stray: Vec<String>,
}

/// A resource pattern, or a filter for patterns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Resource {
    pub kind: ResourceKind,
    pub pattern: PatternFilter,
    pub name: String,
}

/// An ACL without its resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub principal: String,
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

/// The resources to change, each with its entries.
pub(crate) type Changes = Vec<(Resource, BTreeSet<Entry>)>;

impl Options {
    /// Returns the changes of `--add` or `--remove`. A resource without entries stands for all of its ACLs.
    ///
    /// # Errors
    /// The options are incomplete or contradict each other.
    pub(crate) fn changes(&self) -> Result<Changes, Failure> {
        self.check()?;
        if self.list {
            return Ok(Vec::new());
        }
        let mut listed = Vec::new();
        let producer = self.producer;
        let consumer = self.consumer;
        for name in &self.operation {
            listed.push(parse_operation(name.trim()).map_err(|why| Failure::usage(format!("--operation: {why}")))?);
        }
        if listed.is_empty() && !producer && !consumer {
            listed.push(Operation::All);
        }
        let operations = Operations { listed, producer, consumer };
        let mut resources = self.resources();
        if resources.is_empty() {
            return Err(Failure::usage("no resource is given").hint("use --topic, --group, --cluster or the like"));
        }
        if producer || consumer {
            resources.retain(|resource| resource.kind != ResourceKind::Cluster);
            resources.retain(|resource| !operations.on(resource.kind).is_empty());
            resources.extend(self.idempotent.then(cluster_resource));
        }
        let mut changes = Vec::new();
        for resource in resources {
            let entries = self.entries(&operations.checked_on(resource.kind)?);
            changes.push((resource, entries));
        }
        Ok(changes)
    }

    fn check(&self) -> Result<(), Failure> {
        let has_other_resources = self.cluster || !self.transactional_id.is_empty();
        let mistake = if (self.producer || self.consumer) && self.topic.is_empty() {
            "--producer and --consumer need a --topic"
        } else if self.idempotent && !self.producer {
            "--idempotent needs --producer"
        } else if self.consumer && self.group.is_empty() {
            "--consumer needs a --group"
        } else if self.consumer && !self.producer && has_other_resources {
            "--consumer cannot be used with --cluster or --transactional-id"
        } else if self.add && self.allow_principal.is_empty() && self.deny_principal.is_empty() {
            "--add needs --allow-principal or --deny-principal"
        } else if self.add && !matches!(self.resource_pattern_type, PatternFilter::Exact(_)) {
            "--add needs the --resource-pattern-type literal or prefixed"
        } else {
            return Ok(());
        };
        Err(Failure::usage(mistake).hint("see kafka-acls.sh --help"))
    }

    /// Returns the first principal that has no type.
    pub(crate) fn malformed_principal(&self) -> Option<&str> {
        let all = self.allow_principal.iter().chain(&self.deny_principal).chain(&self.principal);
        all.map(|principal| principal.trim()).find(|principal| !principal.contains(':'))
    }

    /// Returns the distinct resources. As in Kafka, `--cluster` counts only with the literal pattern type.
    pub(crate) fn resources(&self) -> Vec<Resource> {
        let pattern = self.resource_pattern_type;
        let flags = [
            (ResourceKind::Topic, &self.topic),
            (ResourceKind::Group, &self.group),
            (ResourceKind::TransactionalId, &self.transactional_id),
            (ResourceKind::DelegationToken, &self.delegation_token),
            (ResourceKind::User, &self.user_principal),
        ];
        let mut named: BTreeSet<(ResourceKind, &str)> = BTreeSet::new();
        for (kind, names) in flags {
            let keeps_spaces = kind == ResourceKind::TransactionalId;
            named.extend(names.iter().map(|name| (kind, if keeps_spaces { name.as_str() } else { name.trim() })));
        }
        let named = named.into_iter().map(|(kind, name)| Resource { kind, pattern, name: name.to_owned() });
        named.chain((self.cluster && pattern == LITERAL).then(cluster_resource)).collect()
    }

    fn entries(&self, operations: &BTreeSet<Operation>) -> BTreeSet<Entry> {
        let sides = [
            (Permission::Allow, &self.allow_principal, &self.allow_host),
            (Permission::Deny, &self.deny_principal, &self.deny_host),
        ];
        let mut entries = BTreeSet::new();
        for (permission, principals, hosts) in sides {
            let hosts = if hosts.is_empty() { vec![WILDCARD.to_owned()] } else { hosts.clone() };
            for principal in principals {
                for host in &hosts {
                    for &operation in operations {
                        let principal = principal.trim().to_owned();
                        let host = host.trim().to_owned();
                        entries.insert(Entry { principal, host, operation, permission });
                    }
                }
            }
        }
        entries
    }
}

fn cluster_resource() -> Resource {
    Resource { kind: ResourceKind::Cluster, pattern: LITERAL, name: CLUSTER_NAME.to_owned() }
}

fn parse_pattern(text: &str) -> Result<PatternFilter, String> {
    match text.to_lowercase().as_str() {
        "any" => Ok(PatternFilter::Any),
        "match" => Ok(PatternFilter::Match),
        other => PatternType::from_name(other)
            .map(PatternFilter::Exact)
            .ok_or_else(|| "expected literal, prefixed, any or match".to_owned()),
    }
}
