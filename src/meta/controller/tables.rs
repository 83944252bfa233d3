//! Decisions that write table records, and the check that every broker can read them.

use super::Controller;
use super::command::{Refusal, Registration, Reply};
use crate::error::ErrorCode;
use crate::meta::{Image, MetadataRecord};
use crate::types::{Millis, NodeId};

/// The feature with which a broker registers that it can read table records.
pub(super) const TABLES_FEATURE: &str = "kq.table.records";

fn reads_tables(features: &[(String, i16, i16)]) -> bool {
    features.iter().any(|(name, ..)| name == TABLES_FEATURE)
}

/// A registered broker of an older release, as long as the cluster has no table records.
pub(crate) fn broker_without_tables(image: &Image, own_id: NodeId) -> Option<NodeId> {
    // This node's registration may be from before its upgrade.
    let outdated = image.brokers().find(|broker| broker.id != own_id && !reads_tables(&broker.features));
    outdated.filter(|_| image.tables().is_empty()).map(|broker| broker.id)
}

impl Controller {
    /// As [`Controller::submit`], for a decision that no [`Command`](super::Command) describes. Its records are refused
    /// as a whole if a broker could not read one of them.
    pub(crate) fn submit_decision(
        &mut self,
        now: Millis,
        token: u64,
        decide: impl FnOnce(&mut Controller) -> Result<(Vec<MetadataRecord>, Reply), Refusal>,
    ) {
        self.now = now;
        let decided = decide(self).and_then(|(records, reply)| {
            if records.iter().any(|record| matches!(record, MetadataRecord::Table(r) if !r.is_advisory())) {
                self.check_brokers_read_tables()?;
            }
            Ok((records, reply))
        });
        let (records, reply) = decided.unwrap_or_else(|refusal| (Vec::new(), Reply::Refused(refusal)));
        self.apply(records);
        self.pending_replies.push((token, reply));
    }

    /// Refuses the first table record while a broker of an older release is registered.
    pub(super) fn check_brokers_read_tables(&self) -> Result<(), Refusal> {
        let Some(id) = broker_without_tables(&self.state, self.node) else { return Ok(()) };
        let message = format!(
            "Broker {id} runs a release without mirrors, tiered storage and delegation tokens. Upgrade or unregister it \
             first."
        );
        Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
    }

    /// Refuses a broker that cannot read the table records in the log.
    pub(super) fn check_table_support(&self, registration: &Registration) -> Result<(), Refusal> {
        if self.state.tables().is_empty() || reads_tables(&registration.features) {
            return Ok(());
        }
        let message = format!(
            "The cluster uses mirrors, tiered storage or delegation tokens, which broker {} does not support. Upgrade \
             the broker.",
            registration.id
        );
        Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
    }
}
