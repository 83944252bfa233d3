//! Limits on the number of replicas (`max.partitions.per.log.dir` per log directory of a broker) and on the size of
//! dynamic configs, which every node keeps in memory and reloads at startup.

use super::Controller;
use super::command::{ConfigChange, Refusal};
use super::topics::Placement;
use crate::error::ErrorCode;
use crate::meta::image::Overrides;
use crate::types::NodeId;
use std::collections::BTreeMap;

/// Maximum size of the config changes in one request, which form a single metadata log entry.
const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum total size of all dynamic configs.
const CONFIG_BYTES_MAX: usize = 64 << 20;

/// The replica capacity reserved so far by one command.
#[derive(Default)]
pub(super) struct ReplicaBudget {
    /// New partitions so far.
    partitions: usize,
    /// New replicas so far, by broker.
    reserved: BTreeMap<NodeId, usize>,
    /// Existing replicas per broker, counted on first use.
    existing: Option<BTreeMap<NodeId, usize>>,
}

impl ReplicaBudget {
    /// Reserves capacity for these new partitions.
    ///
    /// # Errors
    /// POLICY_VIOLATION if a broker would exceed its limit. Nothing is reserved in that case.
    pub fn reserve(&mut self, controller: &Controller, new: &[Placement]) -> Result<(), Refusal> {
        let (each, state) = (controller.settings.max_partitions_per_log_dir, &controller.state);
        let each = usize::try_from(each).unwrap_or(usize::MAX);
        let mut wanted: BTreeMap<NodeId, usize> = BTreeMap::new();
        for id in new.iter().flat_map(|(replicas, _)| replicas) {
            *wanted.entry(*id).or_default() += 1;
        }
        // A broker has at most one replica per partition, so only very large clusters need the per-broker count.
        if state.partition_count() + self.partitions + new.len() > each {
            let held = self.existing.get_or_insert_with(|| {
                let mut held = BTreeMap::new();
                let partitions = state.topics().flat_map(|topic| &topic.partitions);
                partitions.flat_map(|partition| &partition.replicas).for_each(|id| *held.entry(*id).or_default() += 1);
                held
            });
            for (id, more) in &wanted {
                let has = |of: &BTreeMap<NodeId, usize>| of.get(id).copied().unwrap_or_default();
                let count = has(held) + has(&self.reserved) + more;
                let dirs = state.broker(*id).map_or(1, |broker| broker.log_dirs.len().max(1));
                if count > each.saturating_mul(dirs) {
                    let message = format!(
                        "Broker {id} would hold {count} partitions in {dirs} log directories; max.partitions.per.log.dir \
                         is {each}."
                    );
                    return Err(Refusal::new(ErrorCode::PolicyViolation, message));
                }
            }
        }
        self.partitions += new.len();
        wanted.into_iter().for_each(|(id, more)| *self.reserved.entry(id).or_default() += more);
        Ok(())
    }
}

impl Controller {
    /// Rejects config changes that exceed the size limits. The resource name counts toward every entry, because it is
    /// stored with each one and group names are arbitrary.
    pub(super) fn check_config_size(&self, changes: &[ConfigChange]) -> Option<Refusal> {
        let size = |of: &str, name: &str, value: &str| of.len() + name.len() + value.len();
        let (mut all, mut new) = (0, 0);
        for change in changes {
            for (name, value) in &change.values {
                let bytes = size(&change.name, name, value.as_deref().unwrap_or_default());
                all += bytes;
                new += if value.is_some() { bytes } else { 0 };
            }
        }
        let refuse = |message: String| Some(Refusal::new(ErrorCode::PolicyViolation, message));
        if all > CHANGE_BYTES_MAX {
            return refuse(format!(
                "The config changes in this request total {all} bytes, including resource names; the limit per \
                 request is {CHANGE_BYTES_MAX}."
            ));
        }
        let of = |(_, of, overrides): (_, &str, &Overrides)| -> usize {
            overrides.iter().map(|(name, value)| size(of, name, value)).sum()
        };
        let held: usize = if new > 0 { self.state.configs().map(of).sum() } else { 0 };
        if held + new > CONFIG_BYTES_MAX {
            return refuse(format!(
                "Topic, group and broker configs would total {} bytes; the limit is {CONFIG_BYTES_MAX}.",
                held + new
            ));
        }
        None
    }
}
