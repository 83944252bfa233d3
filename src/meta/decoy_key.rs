//! The cluster's key for the [made-up credentials](kq_security::sasl::Decoys) of unknown SCRAM users. It protects only
//! the names of the users, and no login depends on it.

use super::backup_state::ClusterKey;
use super::codec::fields::row;
use super::rows::TableRow;
use super::{Image, MetadataRecord};

row! {
    struct DecoyKey, enum DecoyKeyField {
        key: Option<String> => Key("key"),
    }
}

impl Image {
    /// The controller creates the key with the first SCRAM credential.
    pub fn decoy_key(&self) -> Option<&str> {
        self.tables().decoy_key.get_or_default(&ClusterKey).key.as_deref()
    }
}

pub(super) fn decoy_key_record(key: String) -> MetadataRecord {
    DecoyKey::record(ClusterKey, DecoyKeyField::Key(Some(key)))
}
