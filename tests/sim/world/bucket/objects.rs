//! The bucket's objects, and the rules that every change of them must keep.

use super::jobs::{Request, Response};
use crate::checks::oracle::PartitionId;
use kq_remote::{
    Manifest, ObjectVersion, PutMode, StoreError, StoreErrorKind, StoreResult, TOPICS_PREFIX, manifest_key,
};
use std::collections::{BTreeMap, BTreeSet};

const MANIFEST: &str = "manifest";

#[derive(Default)]
pub struct Bucket {
    pub objects: BTreeMap<String, Vec<u8>>,
    /// Each manifest by its key, with the keys that it refers to.
    manifests: BTreeMap<String, (Manifest, BTreeSet<String>)>,
    /// The keys of all uploads so far.
    uploaded: BTreeSet<String>,
    pub violation: Option<String>,
}

impl Bucket {
    pub fn apply(&mut self, request: Request) -> StoreResult<Response> {
        let missing = |key: &str| StoreError::new(StoreErrorKind::NotFound, format!("{key} does not exist"));
        let mut response = Response::default();
        match request {
            Request::Get(key) => {
                response.bytes = self.objects.get(&key).ok_or_else(|| missing(&key))?.clone();
                response.version = version_of(&response.bytes);
            }
            Request::Read(key, range) => {
                let object = self.objects.get(&key).ok_or_else(|| missing(&key))?;
                let truncated = || StoreError::new(StoreErrorKind::Damaged, format!("{key} is truncated"));
                response.bytes = object.get(range.start as usize..range.end as usize).ok_or_else(truncated)?.to_vec();
            }
            Request::Put(key, bytes, mode) => {
                let current = self.objects.get(&key);
                let holds = match mode {
                    PutMode::Overwrite => true,
                    PutMode::Create => current.is_none(),
                    PutMode::Update(version) => current.is_some_and(|current| version_of(current) == version),
                };
                if !holds {
                    return Err(StoreError::new(StoreErrorKind::Conflict, format!("{key} has changed")));
                }
                if manifest_of(&key).as_ref() == Some(&key)
                    && let Err(what) = self.replace_manifest(&key, &bytes)
                {
                    self.violation.get_or_insert(format!("a write of {key}: {what}"));
                }
                response.version = version_of(&bytes);
                self.objects.insert(key, bytes);
            }
            Request::Upload(key, bytes) => {
                if !self.uploaded.insert(key.clone()) {
                    self.violation.get_or_insert(format!("{key} is uploaded twice"));
                }
                self.objects.insert(key, bytes);
            }
            Request::List(prefix) => {
                // A store promises no order.
                response.keys = self.objects.keys().rev().filter(|key| key.starts_with(&prefix)).cloned().collect();
            }
            Request::Delete(keys) => {
                for key in keys {
                    if self.is_in_use(&key) {
                        self.violation.get_or_insert(format!("{key} is deleted while its manifest needs it"));
                    }
                    self.lose(&key);
                }
            }
        }
        Ok(response)
    }

    /// Removes an object, whatever needs it.
    pub fn lose(&mut self, key: &str) {
        self.objects.remove(key);
        self.manifests.remove(key);
    }

    pub fn manifest(&self, (topic, partition): PartitionId) -> Option<&Manifest> {
        self.manifests.get(&manifest_key(topic, partition)).map(|(manifest, _)| manifest)
    }

    /// Whether the object is a manifest that is not being deleted, or such a manifest refers to it.
    pub fn is_in_use(&self, key: &str) -> bool {
        let owner = manifest_of(key).and_then(|manifest| self.manifests.get(&manifest));
        owner.is_some_and(|(manifest, keys)| !manifest.is_deleted && (key.ends_with(MANIFEST) || keys.contains(key)))
    }

    fn replace_manifest(&mut self, key: &str, bytes: &[u8]) -> Result<(), String> {
        let new = Manifest::decode(key, bytes).map_err(|error| error.message)?;
        let keys = match new.is_deleted {
            true => Vec::new(),
            false => new.referenced_keys(|key| self.objects.get(key).cloned()).map_err(|error| error.message)?,
        };
        // An object that is in use and missing was lost by the store.
        if let Some(missing) = keys.iter().find(|key| !self.objects.contains_key(*key) && !self.is_in_use(key)) {
            return Err(format!("it refers to {missing}, which does not exist"));
        }
        if let Some((old, _)) = self.manifests.get(key) {
            if new.leader_epoch < old.leader_epoch {
                return Err(format!(
                    "the leader of epoch {} overwrites that of {}",
                    new.leader_epoch, old.leader_epoch
                ));
            }
            if old.is_tiered && !new.is_deleted && (new.end < old.end || new.start < old.start) {
                return Err(format!("{}..{} replaces {}..{}", new.start, new.end, old.start, old.end));
            }
        }
        self.manifests.insert(key.to_owned(), (new, keys.into_iter().collect()));
        Ok(())
    }
}

/// The key of the manifest in whose prefix an object is.
fn manifest_of(key: &str) -> Option<String> {
    key.rsplit_once('/').filter(|_| key.starts_with(TOPICS_PREFIX)).map(|(prefix, _)| format!("{prefix}/{MANIFEST}"))
}

/// As in S3, equal contents have equal ETags.
fn version_of(bytes: &[u8]) -> ObjectVersion {
    let hash = bytes.iter().fold(17u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
    ObjectVersion { e_tag: Some(format!("{hash:x}")), version: None }
}
