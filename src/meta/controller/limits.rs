//! Limits on the number of replicas (`max.partitions.per.log.dir` per log directory of a broker) and on the size of
//! dynamic configs, which every node keeps in memory and reloads at startup.

use super::ControllerContext;
use super::command::{ConfigChange, Refusal};
use super::topics::Placement;
use crate::image::{Image, Overrides};
use kq_base::types::{ErrorCode, NodeId};
use kq_placement::load::{BrokerLoad, BrokerLoads};
use std::collections::BTreeMap;

/// Maximum size of the config changes in one request, which form a single metadata log entry.
const CHANGE_BYTES_MAX: usize = 8 << 20;
/// Maximum total size of all dynamic configs.
const CONFIG_BYTES_MAX: usize = 64 << 20;

/// The replica capacity reserved so far by one command.
#[derive(Default)]
pub(super) struct ReplicaBudget {
    reserved: BrokerLoads,
}

impl ReplicaBudget {
    /// What a broker holds, with the partitions of this command.
    pub(crate) fn load(&self, image: &Image, id: NodeId) -> BrokerLoad {
        let held = image.loads().of(id);
        let reserved = self.reserved.of(id);
        BrokerLoad { replicas: held.replicas + reserved.replicas, leaders: held.leaders + reserved.leaders }
    }

    /// Reserves capacity for these new partitions.
    ///
    /// # Errors
    /// POLICY_VIOLATION if a broker would exceed its limit. Nothing is reserved in that case.
    pub(crate) fn reserve(&mut self, cx: &ControllerContext, new: &[Placement]) -> Result<(), Refusal> {
        let each = cx.settings().max_partitions_per_log_dir;
        let image = cx.image();
        let each = usize::try_from(each).unwrap_or(usize::MAX);
        let mut wanted: BTreeMap<NodeId, usize> = BTreeMap::new();
        for id in new.iter().flat_map(|(replicas, _)| replicas) {
            *wanted.entry(*id).or_default() += 1;
        }
        for (id, more) in wanted {
            let count = self.load(image, id).replicas + more;
            let dirs = image.broker(id).map_or(1, |broker| broker.log_dirs.len().max(1));
            if count > each.saturating_mul(dirs) {
                let message = format!(
                    "Broker {id} would hold {count} partitions in {dirs} log directories; max.partitions.per.log.dir \
                     is {each}."
                );
                return Err(Refusal::new(ErrorCode::PolicyViolation, message));
            }
        }
        new.iter().for_each(|(replicas, _)| self.reserved.add(replicas));
        Ok(())
    }
}

/// Rejects config changes that exceed the size limits. The resource name counts toward every entry, because it is
/// stored with each one and group names are arbitrary.
pub(super) fn check_config_size(image: &Image, changes: &[ConfigChange]) -> Option<Refusal> {
    let size = |of: &str, name: &str, value: &str| of.len() + name.len() + value.len();
    let mut all = 0;
    let mut new = 0;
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
    let held: usize = if new > 0 { image.configs().map(of).sum() } else { 0 };
    if held + new > CONFIG_BYTES_MAX {
        return refuse(format!(
            "Topic, group and broker configs would total {} bytes; the limit is {CONFIG_BYTES_MAX}.",
            held + new
        ));
    }
    None
}
