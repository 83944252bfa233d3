//! Who manages which resources and settings, as `kq apply` and the flags of workers have recorded it.
//!
//! The brokers enforce none of this. A claim has the value that its owner wants, so it lapses when another client
//! changes that value.

use super::codec::fields::row;
use super::rows::TableRow;
use super::{Image, MetadataRecord, Refusal};
use kq_base::types::ErrorCode;
use std::collections::BTreeMap;

/// Stands for the schema registry's own settings where a subject's name is expected.
pub const REGISTRY: &str = "(registry)";
/// For each kind, so that the claims of tenants cannot keep out those to ACLs.
const CLAIMS_MAX: usize = 100_000;
const CLAIM_BYTES_MAX: usize = 2_000;
const OWNER_BYTES_MAX: usize = 100;

row! {
    /// The row's key is `KIND:NAME`.
    struct Owners, enum OwnersField {
        /// By `OWNER ITEM`.
        claims: BTreeMap<String, String> => Claim("claim:"),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnedKind {
    Topic,
    Group,
    /// A user's SCRAM credentials.
    User,
    /// The ACLs of a principal.
    Acl,
    Quota,
    Schema,
}

impl OwnedKind {
    pub const ALL: [OwnedKind; 6] = [Self::Topic, Self::Group, Self::User, Self::Acl, Self::Quota, Self::Schema];

    pub fn noun(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Group => "group",
            Self::User => "user",
            Self::Acl => "acl",
            Self::Quota => "quota",
            Self::Schema => "schema",
        }
    }

    pub fn from_noun(noun: &str) -> Option<OwnedKind> {
        Self::ALL.into_iter().find(|kind| kind.noun() == noun)
    }
}

impl std::str::FromStr for OwnedKind {
    type Err = &'static str;

    /// Also accepts the plural, in any case.
    fn from_str(text: &str) -> Result<OwnedKind, Self::Err> {
        let found = Self::from_noun(&text.trim_end_matches('s').to_ascii_lowercase());
        found.ok_or("expected topics, groups, users, acls, quotas or schemas")
    }
}

/// An owner's claim to one item of a resource: a setting, an ACL, a mechanism or, if it is empty, the resource itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Claim {
    pub kind: OwnedKind,
    pub name: String,
    pub item: String,
    pub owner: String,
}

/// # Errors
/// Describes a valid name.
pub fn check_owner(name: &str) -> Result<(), &'static str> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/".contains(c)) && !name.starts_with('-');
    let is_valid = is_plain && (1..=OWNER_BYTES_MAX).contains(&name.len());
    if is_valid {
        Ok(())
    } else {
        Err("an owner's name has 1 to 100 letters, digits, dots, hyphens, slashes and underscores")
    }
}

impl Image {
    /// Each resource that has an owner, with the owner, the item and the value of each claim.
    pub fn owned(&self) -> impl Iterator<Item = (OwnedKind, &str, impl Iterator<Item = (&str, &str, &str)>)> {
        self.tables().owners.iter().filter_map(|(key, row)| {
            let (kind, name) = key.split_once(':')?;
            let claims = row
                .claims
                .iter()
                .filter_map(|(key, value)| key.split_once(' ').map(|(owner, item)| (owner, item, value.as_str())));
            Some((OwnedKind::from_noun(kind)?, name, claims))
        })
    }

    /// The records that set claims to these values, or release them.
    pub fn owner_records(&self, changes: Vec<(Claim, Option<String>)>) -> Result<Vec<MetadataRecord>, Refusal> {
        let table = &self.tables().owners;
        let mut records = Vec::new();
        let mut counts = BTreeMap::<OwnedKind, usize>::new();
        self.owned().for_each(|(kind, _, claims)| *counts.entry(kind).or_default() += claims.count());
        for (Claim { kind, name, item, owner }, value) in changes {
            check_owner(&owner)
                .map_err(|why| Refusal::new(ErrorCode::InvalidRequest, format!("Invalid owner: {why}.")))?;
            if name.len() + item.len() + value.as_ref().map_or(0, String::len) > CLAIM_BYTES_MAX {
                let message = format!("A claim to a {} may have at most {CLAIM_BYTES_MAX} bytes.", kind.noun());
                return Err(Refusal::new(ErrorCode::InvalidRequest, message));
            }
            let key = format!("{}:{name}", kind.noun());
            let field = format!("{owner} {item}");
            let stored = table.get_or_default(&key).claims.get(&field);
            let count = counts.entry(kind).or_default();
            *count += usize::from(stored.is_none() && value.is_some());
            if *count > CLAIMS_MAX {
                let message = format!("The cluster records at most {CLAIMS_MAX} claims to {}s.", kind.noun());
                return Err(Refusal::new(ErrorCode::PolicyViolation, message));
            }
            if stored != value.as_ref() {
                records.push(Owners::record(key, OwnersField::Claim((field, value))));
            }
        }
        Ok(records)
    }

    /// The records that create the rows of a backup's image which this one lacks.
    pub fn missing_owner_records(&self, backup: &Image) -> Vec<MetadataRecord> {
        let rows = backup.tables().owners.iter().filter(|(key, _)| !self.tables().owners.contains(*key));
        rows.flat_map(|(key, row)| row.creation(key)).collect()
    }
}
