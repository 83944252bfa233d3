//! The changes to the secrets directory that replace its CA. Each can be repeated, and none needs the old CA's key.

use super::{AUTHORITY_FILE, AUTHORITY_KEY_FILE, Secrets, TRUST_SETTING, Trust, new_authority, trust_setting};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::{format_time, now_ms};
use kq_client::connection::profile::Profiles;
use std::fs;

/// The new CA's key and certificate. The file exists from the first step of a rotation until the last.
const NEXT_FILE: &str = "next-ca.key";

impl Secrets {
    pub fn is_rotating(&self) -> bool {
        self.0.join(NEXT_FILE).exists()
    }

    /// The new CA, during a rotation.
    ///
    /// # Errors
    /// Its file is damaged.
    pub(crate) fn next_authority(&self) -> Result<Option<Trust>, Failure> {
        if !self.is_rotating() {
            return Ok(None);
        }
        let next = Trust::parse(&self.read(NEXT_FILE)?).with_key(self.key(NEXT_FILE)?.public_key_raw());
        if next.is_empty() { Err(self.unusable(NEXT_FILE, &"it holds no certificate")) } else { Ok(Some(next)) }
    }

    /// Creates the new CA, and trusts it beside the old one.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub(crate) fn add_authority(&self, cluster: &str) -> Result<(), Failure> {
        if !self.is_rotating() {
            // Some clients try only the first trusted CA of a name. X.509 limits a name to 64 characters.
            let name = format!("kq CA of {cluster:.30} {}", format_time(now_ms()));
            let (key, certificate) = new_authority(&name).map_err(|error| self.unwritable(NEXT_FILE, &error))?;
            self.write(NEXT_FILE, &(key + &certificate))?;
        }
        self.set_trust(&self.trust()?.union(&self.next_authority()?.unwrap_or_default()))
    }

    /// Makes the new CA issue all further certificates.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub(crate) fn switch_authority(&self) -> Result<(), Failure> {
        self.write(AUTHORITY_KEY_FILE, &self.key(NEXT_FILE)?.serialize_pem())
    }

    /// Trusts only the new CA, and ends the rotation.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub(crate) fn drop_old_authority(&self) -> Result<(), Failure> {
        let Some(next) = self.next_authority()? else { return Ok(()) };
        // Another operator may have reissued the certificates, with a copy of this directory.
        self.switch_authority()?;
        self.set_trust(&next)?;
        fs::remove_file(self.0.join(NEXT_FILE)).map_err(|error| self.unwritable(NEXT_FILE, &error))
    }

    fn set_trust(&self, trust: &Trust) -> Result<(), Failure> {
        let pem = trust.to_pem();
        if self.admin_file().exists() {
            self.replace_admin_setting(TRUST_SETTING, &trust_setting(&pem))?;
        }
        if let Ok(old) = self.read(AUTHORITY_FILE) {
            update_profiles(&old, &pem)?;
        }
        self.write(AUTHORITY_FILE, &pem)
    }
}

/// A profile that was created from `admin.properties` has a copy of the certificates instead of their path.
fn update_profiles(old: &str, new: &str) -> Result<(), Failure> {
    let before = Profiles::load().unwrap_or_default();
    let mut after = before.clone();
    for profile in after.profiles.values_mut() {
        if profile.settings.get(TRUST_SETTING).is_some_and(|own| own.split_whitespace().eq(old.split_whitespace())) {
            profile.set(TRUST_SETTING, new);
        }
    }
    if after == before { Ok(()) } else { after.save() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::ADMIN_FILE;

    #[test]
    fn each_step_can_be_repeated_and_keeps_the_password() {
        let dir = tempfile::tempdir().unwrap();
        let secrets = Secrets(dir.path().join("secrets"));
        secrets.create("prod").unwrap();
        let old = secrets.trust().unwrap();
        let password = secrets.admin_password().unwrap();
        secrets.add_authority("prod").unwrap();
        let new = secrets.next_authority().unwrap().unwrap();
        let both = old.union(&new);
        let check = |step: &dyn Fn() -> Result<(), Failure>, trusted: &Trust, issuer: &Trust| {
            step().and_then(|()| step()).unwrap();
            let key_store = secrets.authority().unwrap().issue(&["a".to_owned()].into(), 60).unwrap();
            assert_eq!((&secrets.trust().unwrap(), &both.issuers_of(key_store.expose())), (trusted, issuer));
            assert!(secrets.read(ADMIN_FILE).unwrap().ends_with(&trust_setting(&trusted.to_pem())));
            assert_eq!(secrets.admin_password().unwrap(), password);
        };
        check(&|| secrets.add_authority("prod"), &both, &old);
        fs::remove_file(secrets.0.join(AUTHORITY_KEY_FILE)).unwrap();
        check(&|| secrets.switch_authority(), &both, &new);
        check(&|| secrets.drop_old_authority(), &new, &new);
        assert!(!secrets.is_rotating());
    }
}
