//! The users, ACLs and topics of the node, for the daemon's HTTP services. Audit entries are written by the next step.

use super::Status;
use crate::broker::{Access, Caller, internal_replication_factor};
use crate::config::security::Mechanism;
use crate::meta::backup::{RestoredTopic, TopicBackup};
use crate::security::acl::{Operation, ResourceKind};
use crate::security::principal::Principal;
use crate::security::sasl::scram::ScramCredential;
use crate::types::Offset;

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
        if TopicBackup::all(&state.image).any(|deleted| deleted.name == name && !deleted.is_purging) {
            return Err(format!(
                "topic {name} was deleted, and the remote store still has it (hint: run `kq restore {name}`, or start \
                 afresh with `kq topic create {name} -p 1 -c cleanup.policy=compact`)"
            ));
        }
        Ok(internal_replication_factor(state, state.settings.groups.offsets_topic_replication_factor))
    }

    /// The offset at which a restore or a mirror's failover has left the topic's first partition. The original may have
    /// had more records.
    pub fn end_of_partial_copy(&self, name: &str) -> Option<Offset> {
        let image = &self.broker.state.image;
        let id = image.topic(name)?.id;
        match image.mirrored_row(name).filter(|row| row.id == id) {
            Some(row) => row.ends.get(&0).copied().filter(|_| !row.is_promoted),
            None => RestoredTopic::find(image, id)?.offsets.first().map(|offsets| offsets.end),
        }
    }
}
