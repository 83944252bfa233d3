//! Metadata that Kafka has no records for, as tables of typed rows.
//!
//! A record sets or removes one field. It is stored with the fields of a `ConfigRecord`: the resource type is the
//! table's code, and the resource name is the row's key. A new table needs a `row!`, a line in the list below, and an
//! arm in [`Kind::handling`](super::kind::Kind::handling).
//!
//! A table with a positive code is advisory. Its records are stored as configs of a resource type that older releases
//! ignore, so it prevents no rollback, and its rows may be lost in one.

use super::MetadataRecord;
use super::backup::{RestoredTopicRow, TopicBackup};
use super::backup_state::{BackupState, ClusterKey};
use super::codec::fields::{Row, Text, parse_key};
use super::codec::{bad_field, stored_field, unknown_record};
use super::commit_set::{CommitDefaults, CommitSets};
use super::decoy_key::DecoyKey;
use super::delegation_token::{OwnedTokens, TokenRow};
use super::dir_epochs::DirEpochs;
use super::handover::Handovers;
use super::healing::{Demotion, HealingMoves, HealingState};
use super::mirror::{Mirror, MirrorSource, MirroredAcls, MirroredTopic};
use super::owners::Owners;
use super::record::{BadRecord, ConfigRecord};
use super::rows::{Rows, TableRow};
use super::topic_history::TopicHistory;
use super::topic_usage::TopicUsage;
use kq_base::types::{NodeId, TopicId};
use std::cmp::Reverse;
use std::collections::BTreeMap;

macro_rules! tables {
    ($($(#[$doc:meta])* $member:ident: $Table:ident($Key:ty, $Row:ty) = $code:literal, secret: $secret:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Table {
            $($(#[$doc])* $Table,)*
        }

        /// The key of a row, and a change to one of its fields.
        #[derive(Clone, Debug, PartialEq)]
        pub enum TableRecord {
            $($(#[$doc])* $Table($Key, <$Row as Row>::Field),)*
        }

        /// The tables of an image.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Tables {
            $($(#[$doc])* pub $member: Rows<$Key, $Row>,)*
        }

        /// The code of each table, and whether its values include secrets.
        pub(super) const CODES: &[(i8, bool)] = &[$(($code, $secret)),*];

        $(impl TableRow for $Row {
            type Key = $Key;

            fn record(key: $Key, field: <$Row as Row>::Field) -> MetadataRecord {
                MetadataRecord::Table(TableRecord::$Table(key, field))
            }
        })*

        impl TableRecord {
            pub fn table(&self) -> Table {
                match self {
                    $(TableRecord::$Table(..) => Table::$Table,)*
                }
            }

            pub fn encode(&self) -> ConfigRecord<'static> {
                match self {
                    $(TableRecord::$Table(key, field) => {
                        stored_field($code, key.to_stored(), <$Row as Row>::encode(field))
                    })*
                }
            }

            pub fn decode(record: &ConfigRecord<'_>) -> Result<TableRecord, BadRecord> {
                $(if record.resource_type == $code && let Some(key) = parse_key::<$Key>(&record.resource_name) {
                    return match <$Row as Row>::decode(&record.name, record.value.as_deref()) {
                        Ok(field) => Ok(TableRecord::$Table(key, field)),
                        Err(expected) => Err(bad_field(stringify!($member), record, expected)),
                    };
                })*
                Err(unknown_record("table", record))
            }
        }

        impl Tables {
            /// The number of rows outside the advisory tables.
            pub fn row_count(&self) -> usize {
                [$(if i8::is_positive($code) { 0 } else { self.$member.count() }),*].into_iter().sum()
            }

            /// Whether the row that a record changes exists.
            pub fn has_row_of(&self, record: &TableRecord) -> bool {
                match record {
                    $(TableRecord::$Table(key, _) => self.$member.contains(key),)*
                }
            }

            pub(super) fn apply(&mut self, record: &TableRecord) {
                match record {
                    $(TableRecord::$Table(key, field) => self.$member.apply(key, field),)*
                }
            }

            /// The records that rebuild the chosen tables, by descending code and then by the text of the key.
            pub(super) fn snapshot(&self, is_chosen: impl Fn(Table) -> bool) -> Vec<MetadataRecord> {
                let mut rows: BTreeMap<(Reverse<i8>, String), Vec<MetadataRecord>> = BTreeMap::new();
                $(if is_chosen(Table::$Table) {
                    for (key, records) in self.$member.snapshot() {
                        rows.insert((Reverse($code), key), records);
                    }
                })*
                rows.into_values().flatten().collect()
            }
        }
    };
}

tables! {
    /// Mirrors, by name.
    mirrors: Mirror(String, Mirror) = -32, secret: false;
    /// The settings with which a mirror connects to its source, by the mirror's name.
    mirror_sources: MirrorSource(String, MirrorSource) = -33, secret: true;
    /// Topics that are or were mirrored, by name.
    mirrored_topics: MirroredTopic(String, MirroredTopic) = -34, secret: false;
    /// The ACLs that a mirror has created, by the mirror's name.
    mirrored_acls: MirroredAcl(String, MirroredAcls) = -35, secret: false;
    /// The state of this cluster's backup. Its key distinguishes it from the remote topics, which have the same code.
    backup_state: BackupState(ClusterKey, BackupState) = -40, secret: false;
    /// Topics that have objects in the remote store. A row outlives its topic until they are deleted.
    remote_topics: RemoteTopic(TopicId, TopicBackup) = -40, secret: false;
    /// Topics that are restored from the remote store. A row lasts as long as its topic.
    restored_topics: RestoredTopic(TopicId, RestoredTopicRow) = -41, secret: false;
    /// Delegation tokens, by a hash of their HMAC.
    delegation_tokens: DelegationToken(String, TokenRow) = -48, secret: false;
    /// The ids of each user's delegation tokens, by the user's name.
    token_owners: TokenOwner(String, OwnedTokens) = -49, secret: false;
    /// The brokers that are elected last.
    demotions: Demotion(NodeId, Demotion) = 101, secret: false;
    /// What suspends self-healing.
    healing_state: HealingState(ClusterKey, HealingState) = 102, secret: false;
    /// The reassignments that self-healing has started.
    healing_moves: HealingMoves(TopicId, HealingMoves) = 103, secret: false;
    /// Deletions, reassignments and elections that brokers may have missed.
    topic_history: TopicHistory(TopicId, TopicHistory) = 104, secret: false;
    /// Who manages a resource and its settings.
    owners: Owners(String, Owners) = 105, secret: false;
    /// When topics were last used.
    topic_usage: TopicUsage(TopicId, TopicUsage) = 106, secret: false;
    /// The planned changes of leader that wait for their successor.
    handovers: Handovers(TopicId, Handovers) = 107, secret: false;
    /// When the log directories of each broker have last served.
    dir_epochs: DirEpochs(NodeId, DirEpochs) = 108, secret: false;
    /// What decides the commit rule besides the settings.
    commit_defaults: CommitDefaults(ClusterKey, CommitDefaults) = 109, secret: false;
    /// The replicas of which one need not have synced a committed record.
    commit_sets: CommitSets(TopicId, CommitSets) = 110, secret: false;
    /// The key from which the salts of unknown SCRAM users are made up.
    decoy_key: DecoyKey(ClusterKey, DecoyKey) = 111, secret: true;
}
