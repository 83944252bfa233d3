//! `kafka-acls.sh`: lists, adds and removes ACLs. Kafka prints resources and entries in an order that depends on the
//! JVM's identity hash codes; here they are sorted.

mod arguments;

use super::admin::{self, print, print_fields};
use super::java_library::{DEFAULT_CAPACITY, sort_by_bucket, string_hash};
use super::options;
use crate::output::Ui;
use arguments::{Changes, Entry, Options, Resource};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_client::admin::acls::{create_acls, delete_acls, list_acls};
use kq_client::admin::configs::Bootstrap;
use kq_client::connection::{Kafka, To};
use kq_fleet::addressing;
use kq_security::acl::{Acl, AclFilter, PatternFilter, PatternType};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;

pub(crate) fn main(words: &[OsString]) -> u8 {
    let options: Options = match options::parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    admin::run(&options.stray, |ui| {
        let changes = options.changes()?;
        let (kafka, bootstrap) = options.controllers.client(&options.connection)?;
        let mut session = Session { ui, kafka, bootstrap };
        // Kafka prints errors in the command line to stderr, but all later ones to stdout.
        session.act(&options, &changes).inspect_err(|failure| {
            // A closed stdout must not replace the failure.
            let _ = print(session.ui, &format!("Error while executing ACL command: {failure}"));
        })
    })
}

struct Session<'a> {
    ui: &'a mut Ui,
    kafka: Kafka,
    bootstrap: Bootstrap,
}

impl Session<'_> {
    fn act(&mut self, options: &Options, changes: &Changes) -> Result<(), Failure> {
        if let Some(principal) = options.malformed_principal() {
            let message = format!("expected a string in format principalType:principalName but got {principal}");
            return Err(Failure::usage(message).hint(format!("for a user, write User:{principal}")));
        }
        admin::connect(self.ui, &mut self.kafka, self.bootstrap)?;
        if options.list {
            return self.list(options);
        }
        for (resource, entries) in changes {
            self.kafka.reset_deadline();
            match resource.pattern {
                PatternFilter::Exact(pattern) if options.add => self.add(resource, pattern, entries)?,
                _ if options.force || self.confirm(resource, entries)? => self.remove(resource, entries)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn list(&mut self, options: &Options) -> Result<(), Failure> {
        let resources = options.resources();
        let mut filters: Vec<AclFilter<'_>> = resources.iter().map(Resource::filter).collect();
        if filters.is_empty() {
            filters.push(AclFilter::default());
        }
        let mut acls: BTreeSet<Acl> = BTreeSet::new();
        for filter in &filters {
            acls.extend(list_acls(&mut self.kafka, To::Any, filter)?);
        }
        if options.principal.is_empty() {
            return self.print_acls(&acls.iter().collect::<Vec<_>>());
        }
        let mut seen = BTreeSet::new();
        let principals = options.principal.iter().map(|principal| principal.trim());
        let mut principals: Vec<&str> = principals.filter(|principal| seen.insert(*principal)).collect();
        sort_by_bucket(&mut principals, DEFAULT_CAPACITY, |principal| principal_hash(principal));
        for principal in principals {
            print(self.ui, &format!("ACLs for principal `{principal}`"))?;
            self.print_acls(&acls.iter().filter(|acl| acl.principal == principal).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Prints sorted ACLs, grouped by resource.
    fn print_acls(&mut self, acls: &[&Acl]) -> Result<(), Failure> {
        for group in acls.chunk_by(|a, b| (a.kind, a.pattern, &a.name) == (b.kind, b.pattern, &b.name)) {
            let Acl { kind, pattern, name, .. } = group[0];
            let resource = Resource { kind: *kind, pattern: PatternFilter::Exact(*pattern), name: name.clone() };
            print(self.ui, &format!("Current ACLs for resource `{resource}`:"))?;
            group.iter().try_for_each(|acl| self.print_entry(&Entry::of(acl)))?;
            print(self.ui, "")?;
        }
        Ok(())
    }

    fn add(&mut self, resource: &Resource, pattern: PatternType, entries: &BTreeSet<Entry>) -> Result<(), Failure> {
        let existing: BTreeSet<Entry> =
            list_acls(&mut self.kafka, To::Any, &resource.filter())?.iter().map(Entry::of).collect_set();
        for entry in entries.intersection(&existing) {
            print(self.ui, &format!("Acl (pattern={resource}, entry={entry}) already exists."))?;
        }
        let new: BTreeSet<Entry> = entries.difference(&existing).cloned().collect_set();
        if new.is_empty() {
            return Ok(());
        }
        self.print_entries(&format!("Adding ACLs for resource `{resource}`: "), &new)?;
        print(self.ui, "")?;
        let acls = new.into_iter().map(|Entry { principal, host, operation, permission }| {
            let kind = resource.kind;
            let name = resource.name.clone();
            Acl { kind, pattern, name, principal, host, operation, permission }
        });
        create_acls(&mut self.kafka, self.bootstrap, &acls.collect::<Vec<_>>())
    }

    fn remove(&mut self, resource: &Resource, entries: &BTreeSet<Entry>) -> Result<(), Failure> {
        let filters = entries.iter().map(|entry| AclFilter {
            principal: Some(&entry.principal),
            host: Some(&entry.host),
            operation: Some(entry.operation),
            permission: Some(entry.permission),
            ..resource.filter()
        });
        let filters: Vec<AclFilter<'_>> = if entries.is_empty() { vec![resource.filter()] } else { filters.collect() };
        delete_acls(&mut self.kafka, self.bootstrap, &filters)
    }

    /// Asks on stdout. Like Kafka's tool, it takes the answer only from a terminal.
    fn confirm(&mut self, resource: &Resource, entries: &BTreeSet<Entry>) -> Result<bool, Failure> {
        let filter = format!("resource filter `{resource}`? (y/n)");
        if entries.is_empty() {
            print(self.ui, &format!("Are you sure you want to delete all ACLs for {filter}"))?;
        } else {
            self.print_entries("Are you sure you want to remove ACLs: ", entries)?;
            print(self.ui, &format!(" from {filter}"))?;
        }
        self.ui.flush()?;
        if !self.ui.can_prompt() {
            return Err(Failure::usage("cannot ask for confirmation without a terminal").hint("add --force"));
        }
        self.ui.note(format!("[{}]", addressing::cluster_label(self.kafka.settings())));
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer).map_err(|e| Failure::usage("cannot read the answer").because(e))?;
        self.kafka.reset_deadline();
        Ok(answer.trim().eq_ignore_ascii_case("y"))
    }

    fn print_entries(&mut self, heading: &str, entries: &BTreeSet<Entry>) -> Result<(), Failure> {
        print(self.ui, heading)?;
        self.ui.text(" ")?;
        entries.iter().try_for_each(|entry| self.print_entry(entry))
    }

    fn print_entry(&mut self, entry: &Entry) -> Result<(), Failure> {
        print_fields(self.ui, &[String::new(), entry.to_string()])
    }
}

/// `KafkaPrincipal.hashCode`.
fn principal_hash(principal: &str) -> u32 {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    string_hash(kind).wrapping_mul(31).wrapping_add(string_hash(name))
}

impl Resource {
    fn filter(&self) -> AclFilter<'_> {
        AclFilter { kind: Some(self.kind), pattern: self.pattern, name: Some(&self.name), ..AclFilter::default() }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = match self.pattern {
            PatternFilter::Any => "ANY",
            PatternFilter::Match => "MATCH",
            PatternFilter::Exact(pattern) => pattern.name(),
        };
        write!(f, "ResourcePattern(resourceType={}, name={}, patternType={pattern})", self.kind.name(), self.name)
    }
}

impl Entry {
    fn of(acl: &Acl) -> Entry {
        let principal = acl.principal.clone();
        let host = acl.host.clone();
        Entry { principal, host, operation: acl.operation, permission: acl.permission }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operation = self.operation.name();
        let permission = self.permission.name();
        let Entry { principal, host, .. } = self;
        write!(f, "(principal={principal}, host={host}, operation={operation}, permissionType={permission})")
    }
}
