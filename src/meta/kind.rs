//! The kinds of metadata, and what backups, restores and mirrors do with each.

use super::tables::Table;
use super::{MetadataRecord, ResourceType, SecurityChange};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Broker,
    FeatureLevel,
    ProducerIds,
    Topic,
    /// A partition's replicas, leader and ISR.
    Partition,
    /// For [`ResourceType::Broker`], only the cluster-wide defaults.
    Config(ResourceType),
    SingleBrokerConfig,
    /// A config of a resource type that this release does not know. The image ignores it.
    UnknownConfig,
    Acl,
    Quota,
    Credential,
    InitialUser,
    Table(Table),
}

/// What backups and restores do with a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InBackup {
    Omitted,
    /// Stored unchanged. A restore adds what its cluster lacks.
    Restored,
    /// Stored unchanged. A restore only reads it.
    Consulted,
    /// [`Image::backup_records`](super::Image::backup_records) stores the part that a restore needs.
    Converted,
}

/// What a mirror does with a kind in its target cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InMirror {
    Untouched,
    /// Follows the source.
    Copied,
    /// Written for the mirror's own use, whatever the source has.
    Written,
}

impl Kind {
    pub(crate) fn of(record: &MetadataRecord) -> Kind {
        use MetadataRecord as R;
        match record {
            R::RegisterBroker(_) | R::UnregisterBroker(_) | R::BrokerChange(_) => Kind::Broker,
            R::FeatureLevel(_) => Kind::FeatureLevel,
            R::ProducerIds(_) => Kind::ProducerIds,
            R::Topic(_) | R::RemoveTopic(_) => Kind::Topic,
            R::Partition(_) | R::PartitionChange(_) | R::ClearElr(_) => Kind::Partition,
            R::Config(r) => ResourceType::from_code(r.resource_type)
                .map_or(Kind::UnknownConfig, |resource| Kind::of_config(resource, &r.resource_name)),
            R::Security(change) => Kind::of_security(change),
            R::Table(r) => Kind::Table(r.table()),
        }
    }

    pub(crate) fn of_config(resource: ResourceType, name: &str) -> Kind {
        if resource == ResourceType::Broker && !name.is_empty() {
            Kind::SingleBrokerConfig
        } else {
            Kind::Config(resource)
        }
    }

    pub(crate) fn of_security(change: &SecurityChange) -> Kind {
        match change {
            SecurityChange::AddAcl(_) | SecurityChange::RemoveAcl(_) => Kind::Acl,
            SecurityChange::Quota { .. } => Kind::Quota,
            SecurityChange::Credential { .. } => Kind::Credential,
            SecurityChange::InitialUserApplied { .. } => Kind::InitialUser,
        }
    }

    /// The match has no wildcard, so that a new kind does not compile without these decisions.
    pub(crate) fn handling(self) -> (InBackup, InMirror) {
        use InBackup::{Consulted, Converted, Omitted, Restored};
        use InMirror::{Copied, Untouched, Written};
        match self {
            // These describe this cluster's nodes. The configs of single brokers include all passwords.
            Kind::Broker | Kind::FeatureLevel | Kind::SingleBrokerConfig | Kind::InitialUser => (Omitted, Untouched),
            Kind::UnknownConfig => (Omitted, Untouched),
            // A restore skips the ids that the backup's cluster has used.
            Kind::ProducerIds => (Consulted, Untouched),
            // A backup has each topic as a remote topic, which names no broker.
            Kind::Topic | Kind::Config(ResourceType::Topic) => (Converted, Copied),
            Kind::Partition => (Converted, Written),
            Kind::Config(ResourceType::Broker | ResourceType::ClientMetrics) => (Restored, Untouched),
            Kind::Acl | Kind::Quota | Kind::Credential | Kind::Config(ResourceType::Group) => (Restored, Copied),
            // A restored topic is not mirrored, and the source's secrets stay out of the bucket.
            Kind::Table(Table::Mirror | Table::MirrorSource | Table::MirroredTopic | Table::MirroredAcl) => {
                (Omitted, Written)
            }
            // Grace periods belong to this cluster, and a topic that is being purged cannot be restored.
            Kind::Table(Table::BackupState | Table::RemoteTopic) => (Converted, Untouched),
            // A restored cluster keeps the promise of the original, but has other voters.
            Kind::Table(Table::CommitDefaults) => (Converted, Untouched),
            // Each cluster has its own `kq apply`.
            Kind::Table(Table::Owners) => (Restored, Untouched),
            Kind::Table(Table::RestoredTopic) => (Consulted, Untouched),
            // Tokens are valid only with this cluster's secret key.
            Kind::Table(Table::DelegationToken | Table::TokenOwner) => (Omitted, Untouched),
            // Each cluster makes its own.
            Kind::Table(Table::DecoyKey) => (Omitted, Untouched),
            // A copy has clients of its own.
            Kind::Table(Table::TopicUsage) => (Omitted, Untouched),
            // These concern this cluster's brokers.
            Kind::Table(
                Table::Demotion
                | Table::HealingState
                | Table::HealingMoves
                | Table::TopicHistory
                | Table::Handovers
                | Table::DirEpochs
                | Table::CommitSets,
            ) => (Omitted, Untouched),
        }
    }

    /// Whether a backup has the kind's records unchanged.
    pub(crate) fn is_backed_up_unchanged(self) -> bool {
        matches!(self.handling().0, InBackup::Restored | InBackup::Consulted)
    }

    pub(crate) fn is_restored(self) -> bool {
        self.handling().0 == InBackup::Restored
    }

    pub(crate) fn is_changed_by_mirrors(self) -> bool {
        self.handling().1 != InMirror::Untouched
    }
}
