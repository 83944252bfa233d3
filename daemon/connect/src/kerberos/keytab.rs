//! Reads keytabs in MIT's format, version 2, which Active Directory and Heimdal also write.

use super::key::{ENCRYPTION_HINT, Key};
use super::krb5_conf::Krb5Conf;
use super::principal::Principal;
use super::{read_file, variable};
use kq_base::wire::{Reader, WireError};
use kq_config::security::KerberosFile;
use std::cmp::Reverse;

const MAGIC: [u8; 2] = [5, 2];

/// Never empty. It holds keys, and therefore does not implement `Debug`.
#[derive(PartialEq)]
pub(crate) struct Keytab {
    /// For messages: `the keytab /etc/krb5.keytab`.
    pub description: String,
    entries: Vec<Entry>,
}

#[derive(PartialEq)]
struct Entry {
    principal: Principal,
    version: u32,
    /// `None` if the encryption type is not supported.
    key: Option<Key>,
    /// The entry as the file has it, without its length.
    encoded: Vec<u8>,
}

impl Keytab {
    pub(crate) fn load(file: &KerberosFile, conf: &Krb5Conf) -> Result<Keytab, String> {
        let default = variable("KRB5_KTNAME").or_else(|| conf.file_name("default_keytab_name"));
        let (description, bytes) = read_file("keytab", file, default.as_deref().unwrap_or("/etc/krb5.keytab"))?;
        let why = match bytes.strip_prefix(&MAGIC).map(parse) {
            Some(Ok(entries)) if !entries.is_empty() => return Ok(Keytab { description, entries }),
            Some(Ok(_)) => "has no keys",
            Some(Err(_)) => "is damaged",
            None => "is not a keytab",
        };
        Err(format!("{description} {why} (hint: check it with klist -k)"))
    }

    /// The principal with this name, or the first one. It must have a usable key.
    pub(crate) fn principal(&self, name: Option<&str>, conf: &Krb5Conf) -> Result<Principal, String> {
        let description = &self.description;
        let first = &self.entries[0].principal;
        let realm = conf.default_realm().unwrap_or(&first.realm);
        let principal = name.map_or_else(|| first.clone(), |name| Principal::parse(name, realm));
        if !self.entries.iter().any(|entry| entry.principal == principal) {
            return Err(format!(
                "{description} has no key for {principal}; its first principal is {first} (hint: compare the JAAS \
                 option principal with klist -k)"
            ));
        }
        if self.keys(&principal).is_empty() {
            return Err(format!(
                "{description} has no key of a supported encryption type for {principal} ({ENCRYPTION_HINT})"
            ));
        }
        Ok(principal)
    }

    /// The usable keys of a principal with their versions, the newest and strongest first.
    pub(crate) fn keys(&self, principal: &Principal) -> Vec<(u32, &Key)> {
        let entries = self.entries.iter().filter(|entry| entry.principal == *principal);
        let mut keys: Vec<(u32, &Key)> =
            entries.filter_map(|entry| Some((entry.version, entry.key.as_ref()?))).collect();
        keys.sort_by_key(|(version, key)| Reverse((*version, key.encryption_type())));
        keys
    }

    /// A keytab with only the usable keys of this principal.
    pub(crate) fn extract(&self, principal: &Principal) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        for entry in self.entries.iter().filter(|entry| entry.principal == *principal && entry.key.is_some()) {
            bytes.extend((entry.encoded.len() as u32).to_be_bytes());
            bytes.extend(&entry.encoded);
        }
        bytes
    }
}

fn parse(bytes: &[u8]) -> Result<Vec<Entry>, WireError> {
    let mut reader = Reader::new(bytes);
    let mut entries = Vec::new();
    while reader.remaining() > 0 {
        let length = reader.i32()?;
        let encoded = reader.take(length.unsigned_abs() as usize)?;
        match length {
            0 => break,
            1.. => entries.push(parse_entry(encoded)?),
            // A removed entry leaves a hole.
            _ => {}
        }
    }
    Ok(entries)
}

fn parse_entry(encoded: &[u8]) -> Result<Entry, WireError> {
    let mut reader = Reader::new(encoded);
    let count = reader.u16()?;
    let mut text = || counted(&mut reader).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    let principal = Principal { realm: text()?, components: (0..count).map(|_| text()).collect::<Result<_, _>>()? };
    let _name_type = reader.u32()?;
    let _timestamp = reader.u32()?;
    let short_version = reader.take(1)?[0];
    let key = Key::new(reader.u16()?.into(), counted(&mut reader)?).ok();
    let version = reader.u32().ok().filter(|version| *version != 0).unwrap_or(short_version.into());
    Ok(Entry { principal, version, key, encoded: encoded.to_vec() })
}

fn counted<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], WireError> {
    let length = reader.u16()?;
    reader.take(length.into())
}
