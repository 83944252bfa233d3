//! The users, ACLs and topics of the node, for the daemon's HTTP services. Audit entries are written by the next step.

use super::Status;
use crate::broker::{Access, Caller, internal_replication_factor};
use kq_base::types::{Epoch, Offset, PROMOTED_EPOCH, next_epoch_range};
use kq_config::security::Mechanism;
use kq_meta::Image;
use kq_meta::backup::{RestoredTopic, TopicBackup};
use kq_meta::mirror::{MirroredTopic, State, read_only_message};
use kq_security::acl::{Operation, ResourceKind};
use kq_security::principal::Principal;
use kq_security::sasl::scram::ScramCredential;

impl Status<'_> {
    /// The stored credential of a SCRAM user.
    pub fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        self.broker.state.image.scram_credential(user, mechanism)
    }

    /// Whether a principal at a host may perform an operation on a resource, or `None` until the ACLs are loaded.
    /// With `audit_as`, which names the API, a denial is added to the audit log.
    pub fn authorize(
        &self,
        (principal, host): (&Principal, &str),
        (operation, kind, name): (Operation, ResourceKind, &str),
        audit_as: Option<&'static str>,
    ) -> Option<bool> {
        let caller = Caller { principal: principal.clone(), host: host.to_owned() };
        let access = Access::new(&self.broker.state, &caller);
        access.can_decide().then(|| match audit_as {
            Some(api) => access.for_request(api, 0).allows(operation, kind, name),
            None => access.permits(operation, kind, name),
        })
    }

    /// The replication factor with which a service creates its missing topic.
    ///
    /// # Errors
    /// Says why it must not: a mirror or a restore can still bring the topic, and would find its name taken.
    pub fn plan_service_topic(&self, name: &str) -> Result<i16, String> {
        let state = &self.broker.state;
        if let Some(mirror) = state.image.mirror_selecting(name) {
            return Err(format!(
                "topic {name} is not created, because mirror {mirror} may still copy it (hint: if the source has no \
                 such topic, add it to topics.exclude, as in `kq mirror update {mirror} --exclude-topics {name}`)"
            ));
        }
        self.check_not_deleted(name)?;
        Ok(internal_replication_factor(state, state.settings.groups.offsets_topic_replication_factor))
    }

    /// # Errors
    /// A service's missing topic was deleted, and can still be restored.
    pub fn check_not_deleted(&self, name: &str) -> Result<(), String> {
        if TopicBackup::all(&self.broker.state.image).any(|deleted| deleted.name == name && !deleted.is_purging) {
            return Err(format!(
                "topic {name} was deleted, and the remote store still has it (hint: run `kq restore {name}`, or start \
                 afresh with `kq topic create {name} -p 1 -c cleanup.policy=compact`)"
            ));
        }
        Ok(())
    }

    /// The offset at which a restore or a mirror's failover has left the topic's first partition. The original may have
    /// had more records. It is 0 for a topic that a failover has not brought at all.
    pub fn end_of_partial_copy(&self, name: &str) -> Option<Offset> {
        let image = &self.broker.state.image;
        let id = image.topic(name)?.id;
        match image.mirrored_row(name).filter(|row| row.id == id) {
            Some(row) => row.ends.get(&0).copied().filter(|_| is_failed_over(&row)),
            None => match RestoredTopic::find(image, id) {
                Some(restored) => restored.offsets.first().map(|offsets| offsets.end),
                None => has_failed_over(image).then_some(0),
            },
        }
    }

    /// Whether a mirror knows how copying ended, if the topic ever was a copy.
    pub fn has_mirror(&self, name: &str) -> bool {
        self.broker.state.image.mirrored_row(name).is_some()
    }

    /// Why a topic takes no records, if it is fenced or mirrored.
    pub fn why_read_only(&self, name: &str) -> Option<String> {
        if !self.broker.state.image.mirror_state(name)?.is_fenced() {
            return Some(read_only_message(name));
        }
        Some(format!(
            "topic {name} is fenced by `kq mirror failback` or `kq mirror switch`, and is read-only (hint: use the \
             other cluster)"
        ))
    }

    /// How often a partition with this leader epoch has changed between being a copy and accepting writes.
    pub fn epoch_jumps(epoch: Epoch) -> i32 {
        let range = next_epoch_range(PROMOTED_EPOCH) - PROMOTED_EPOCH;
        if epoch < PROMOTED_EPOCH { 0 } else { 1 + (epoch - PROMOTED_EPOCH) / range }
    }
}

/// Whether copying was cut off. A topic whose fence was lifted has `ends` too, but lacks none of its records.
fn is_failed_over(row: &MirroredTopic) -> bool {
    let was_only_fenced = row.is_adopted && row.source_id.is_zero();
    row.state >= State::Stopping && !row.is_promoted && !was_only_fenced
}

/// Whether any topic was failed over, or a mirror before it had one.
fn has_failed_over(image: &Image) -> bool {
    image.mirrors().any(|(name, mirror)| {
        let is_empty = image.mirrored_rows(name).next().is_none();
        let is_cut_off = image.mirrored_rows(name).any(|(_, row)| is_failed_over(&row));
        is_cut_off || (is_empty && mirror.state == State::Stopped && mirror.promotions == 0)
    })
}
