//! The declared versions of all subjects, and the references between them.
//!
//! A registry numbers versions itself, so a reference to a declared version holds that version's index in the graph, as
//! a negative number, until the registry's number is known.

use crate::records::registry::{Registry, optional};
use crate::resources::declared::{Declared, LATEST, Location};
use kq_base::collections::CollectSet;
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use kq_registry::{Error, Origin, Parsed, Reference, Schema};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

#[derive(Clone, Default)]
pub(crate) struct Graph {
    pub versions: Vec<Version>,
    /// The indexes of each subject's versions, oldest first.
    pub subjects: BTreeMap<String, Range<usize>>,
}

#[derive(Clone)]
pub(crate) struct Version {
    pub subject: String,
    pub schema: Schema,
    /// The registry's number, once it has this version.
    pub number: Option<i32>,
    pub at: Location,
}

impl Version {
    /// The indexes of the declared versions that this one references.
    pub(crate) fn targets(&self) -> impl Iterator<Item = usize> {
        self.schema.references.iter().filter_map(index_of)
    }
}

fn index_of(reference: &Reference) -> Option<usize> {
    usize::try_from(!reference.version).ok()
}

impl Graph {
    /// # Errors
    /// A reference leads nowhere, or the registry fails.
    pub(crate) fn new(registry: &Registry, declared: &Declared) -> Result<Graph, Failure> {
        let mut graph = Graph::default();
        let mut labels = Vec::new();
        for (name, (subject, _)) in &declared.subjects {
            let Some(name) = name.as_ref().filter(|_| !subject.versions.is_empty()) else { continue };
            graph.subjects.insert(name.clone(), labels.len()..labels.len() + subject.versions.len());
            for version in &subject.versions {
                let schema = version.schema.clone();
                let at = version.at.clone();
                graph.versions.push(Version { subject: name.clone(), schema, number: None, at });
                labels.push(version.label);
            }
        }
        for (index, Version { subject, schema, at, .. }) in graph.versions.iter_mut().enumerate() {
            for reference in &mut schema.references {
                let name = excerpt(&reference.subject);
                let range = graph.subjects.get(&reference.subject).cloned().unwrap_or(0..0);
                let wanted = Some(reference.version).filter(|number| *number != LATEST);
                if wanted.is_none() && index + 1 != graph.subjects[subject].end {
                    return Err(at
                        .mistake(format!("the reference to {name} needs a version"))
                        .hint("only a subject's last version can follow the latest"));
                }
                reference.version = match range.clone().rfind(|other| wanted.is_none() || labels[*other] == wanted) {
                    Some(other) => !(other as i32),
                    None => match optional(registry.version(&reference.subject, wanted, false))? {
                        Some(found) => found.version,
                        None => {
                            let by_position = wanted.and_then(|number| range.clone().nth(number as usize - 1));
                            let missing = || {
                                at.mistake(format!(
                                    "the referenced version of {name} is in neither the files nor the registry"
                                ))
                            };
                            !(by_position.filter(|other| labels[*other].is_none()).ok_or_else(missing)? as i32)
                        }
                    },
                };
            }
        }
        Ok(graph)
    }

    /// The indexes in an order in which each version follows its predecessor and its references.
    ///
    /// # Errors
    /// The references form a cycle.
    pub(crate) fn order(&self) -> Result<Vec<usize>, Failure> {
        let mut waits = vec![0; self.versions.len()];
        let mut followers = vec![Vec::new(); self.versions.len()];
        for (index, version) in self.versions.iter().enumerate() {
            for earlier in version.targets().chain((self.subjects[&version.subject].start..index).next_back()) {
                waits[index] += 1;
                followers[earlier].push(index);
            }
        }
        let mut ready: BTreeSet<usize> = (0..waits.len()).filter(|index| waits[*index] == 0).collect_set();
        let mut order = Vec::new();
        while let Some(index) = ready.pop_first() {
            order.push(index);
            for &follower in &followers[index] {
                waits[follower] -= 1;
                ready.extend((waits[follower] == 0).then_some(follower));
            }
        }
        match waits.iter().position(|count| *count > 0) {
            Some(index) => Err(self.versions[index].at.mistake("the references lead into a cycle")),
            None => Ok(order),
        }
    }

    /// A version as the registry takes it, or `None` while the registry lacks one of its references.
    pub(crate) fn resolved(&self, index: usize) -> Option<Schema> {
        let mut schema = self.versions[index].schema.clone();
        for reference in &mut schema.references {
            if let Some(target) = index_of(reference) {
                reference.version = self.versions[target].number?;
            }
        }
        Some(schema)
    }

    /// Parses a declared or a registered schema with its references.
    ///
    /// # Errors
    /// It is invalid, or the registry fails.
    pub(crate) fn parse(&self, registry: &Registry, schema: &Schema, origin: Origin) -> Result<Parsed, Error> {
        Parsed::new(schema, origin, |reference| match index_of(reference).and_then(|index| self.versions.get(index)) {
            Some(target) => Ok(Arc::new(target.schema.clone())),
            None => match registry.version(&reference.subject, Some(reference.version), true) {
                Ok(found) => Ok(Arc::new(found.schema)),
                Err(failure) => Err(Error::new(0, failure.message)),
            },
        })
    }
}
