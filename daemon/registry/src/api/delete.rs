//! Soft and permanent deletes of versions and subjects.

use super::read::{find_version, versions_of};
use super::register::version_record;
use super::{Call, Outcome, Version};
use crate::error::Error;
use crate::store::{Entry, Key, Record, Setting, State};
use serde_json::{Value, json};

impl Call<'_> {
    pub(super) fn delete_version(&self, subject: &str, version: Version) -> Result<Outcome, Error> {
        self.require_writable(Some(subject))?;
        let state = self.registry.read();
        let is_permanent = self.query.flag("permanent");
        let entry = find_version(&state, subject, version, is_permanent || version != Version::Latest)?;
        let number = entry.version;
        let records = match (is_permanent, entry.is_deleted) {
            (false, true) => {
                let message = format!("Subject '{subject}' Version {number} was soft deleted. {USE_PERMANENT}");
                return Err(Error::new(Error::VERSION_SOFT_DELETED, message));
            }
            (true, false) => {
                let message = format!("Subject '{subject}' Version {number} {DELETE_SOFTLY_FIRST}");
                return Err(Error::new(Error::VERSION_NOT_SOFT_DELETED, message));
            }
            (false, false) => {
                check_unreferenced(&state, &entry, |referrer| !referrer.is_deleted)?;
                let mut rest = entry.other_fields.as_deref().cloned().unwrap_or_default();
                rest.insert("deleted".into(), true.into());
                vec![version_record(subject, number, entry.id, &entry.stored.schema, rest)]
            }
            (true, true) => {
                // The ID of a soft-deleted version is still served, and is useless without its references.
                check_unreferenced(&state, &entry, |_| true)?;
                erase(&state, subject, &[number])
            }
        };
        Ok(Outcome { body: number.to_string(), records })
    }

    pub(super) fn delete_subject(&self, subject: &str) -> Result<Outcome, Error> {
        self.require_writable(Some(subject))?;
        let state = self.registry.read();
        let is_permanent = self.query.flag("permanent");
        let mut versions = versions_of(&state, subject, true)?;
        // Compaction keeps only the subject's last such record, so it must cover the earlier ones.
        let last = versions.last().map(|entry| entry.version);
        let has_live = versions.iter().any(|entry| !entry.is_deleted);
        if is_permanent && has_live {
            let message = format!("Subject '{subject}' {DELETE_SOFTLY_FIRST}");
            return Err(Error::new(Error::SUBJECT_NOT_SOFT_DELETED, message));
        }
        if !is_permanent && !has_live {
            let message = format!("Subject '{subject}' was soft deleted. {USE_PERMANENT}");
            return Err(Error::new(Error::SUBJECT_SOFT_DELETED, message));
        }
        versions.retain(|entry| entry.is_deleted == is_permanent);
        let counts = |referrer: &Entry| *referrer.subject != *subject && (is_permanent || !referrer.is_deleted);
        versions.iter().try_for_each(|entry| check_unreferenced(&state, entry, counts))?;
        let numbers: Vec<i32> = versions.iter().map(|entry| entry.version).collect();
        let records = match is_permanent {
            true => erase(&state, subject, &numbers),
            false => {
                vec![Key::DeleteSubject(subject.to_owned()).record(json!({ "subject": subject, "version": last }))]
            }
        };
        Ok(Outcome { body: Value::from(numbers).to_string(), records })
    }
}

const USE_PERMANENT: &str = "Set permanent=true to delete permanently";
const DELETE_SOFTLY_FIRST: &str = "was not deleted first before being permanently deleted";

/// The message names IDs and not subjects, because the sender may have no right to those.
fn check_unreferenced(state: &State, entry: &Entry, counts: impl Fn(&Entry) -> bool) -> Result<(), Error> {
    let Some(referrer) = state.referrers(entry).into_iter().find(|referrer| counts(referrer)) else { return Ok(()) };
    let subject = &entry.subject;
    let version = entry.version;
    let id = referrer.id;
    let kind = if referrer.is_deleted { "the soft-deleted schema" } else { "the schema" };
    let message = format!("Version {version} of subject '{subject}' is referenced by {kind} with ID {id}.");
    Err(Error::new(Error::REFERENCED, message))
}

/// The records that delete versions permanently.
fn erase(state: &State, subject: &str, versions: &[i32]) -> Vec<Record> {
    let subject = subject.to_owned();
    let mut keys: Vec<Key> =
        versions.iter().map(|&version| Key::Schema { subject: subject.clone(), version }).collect();
    if state.versions(&subject).count() == versions.len() {
        let is_set = |setting: &Setting| state.settings(*setting, Some(&subject)).is_some();
        let settings = [Setting::Config, Setting::Mode].into_iter().filter(is_set);
        keys.extend(settings.map(|setting| Key::Setting(setting, Some(subject.clone()))));
        keys.push(Key::DeleteSubject(subject));
    }
    // After compaction, nothing else may show which IDs have been used.
    let highest_id = Record::highest_id(state.highest_id());
    std::iter::once(highest_id).chain(keys.iter().flat_map(|key| state.tombstones(key))).collect()
}
