//! Reads the ticket-granting ticket from a ticket cache of the type FILE, KCM or KEYRING. It never writes the cache.

use super::context::Credential;
use super::key::Key;
use super::krb5_conf::Krb5Conf;
use super::messages::decode;
use super::principal::Principal;
use super::{kcm, keyring, read_file, variable};
use kq_base::types::Millis;
use kq_base::wire::{Reader, WireError};
use kq_config::excerpt;
use kq_config::security::KerberosFile;

struct Entry<'a> {
    client: Principal,
    server: Principal,
    key: Result<Key, String>,
    starts_at: Millis,
    ends_at: Millis,
    ticket: &'a [u8],
}

/// The valid ticket-granting ticket of the cache's owner, who must be `name` if that is set.
pub(crate) fn load(
    file: &KerberosFile,
    name: Option<&str>,
    conf: &Krb5Conf,
    now: Millis,
) -> Result<Credential, String> {
    let default = variable("KRB5CCNAME").or_else(|| conf.file_name("default_ccache_name"));
    let default = default.unwrap_or_else(|| format!("/tmp/krb5cc_{}", rustix::process::getuid().as_raw()));
    let (description, bytes) = read(file, &default, conf)
        .map_err(|why| format!("{why} (hint: run kinit for a FILE, KCM or KEYRING cache, or configure a keytab)"))?;
    let failed = |why: &str| format!("{description} {why} (hint: run kinit)");
    let Ok(Some((owner, entries))) = parse(&bytes) else { return Err(failed("is damaged or not a ticket cache")) };
    let wanted = name.map(|name| Principal::parse(name, conf.default_realm().unwrap_or(&owner.realm)));
    if let Some(wanted) = wanted.filter(|wanted| *wanted != owner) {
        return Err(failed(&format!("belongs to {owner}, not to {wanted}")));
    }
    let service = Principal::ticket_granting(&owner.realm, &owner.realm);
    let granting = entries.into_iter().filter(|entry| entry.client == owner && entry.server == service);
    let Entry { client, server, key, starts_at, ends_at, ticket } =
        granting.max_by_key(|entry| entry.ends_at).ok_or_else(|| failed("has no ticket-granting ticket"))?;
    if ends_at <= now {
        return Err(failed(&format!("has a ticket of {owner} that expired {} s ago", (now - ends_at) / 1000)));
    }
    let ticket = decode(ticket).ok_or_else(|| failed("is damaged"))?;
    let key = key.map_err(|why| format!("cannot use {description}: {why}"))?;
    Ok(Credential { client, server, key, starts_at, ends_at, ticket })
}

/// The cache's description, and its content in the format of a file.
fn read(file: &KerberosFile, default: &str, conf: &Krb5Conf) -> Result<(String, Vec<u8>), String> {
    let name = match file {
        KerberosFile::Path(name) => name,
        KerberosFile::Default => default,
        _ => "",
    };
    let content = match name.split_once(':') {
        Some(("KCM", name)) => kcm::read(name, conf),
        Some(("KEYRING", name)) => keyring::read(name),
        _ => return read_file("ticket cache", file, default),
    };
    let description = format!("the ticket cache {}", excerpt(name));
    let content = content.map_err(|why| format!("cannot read {description}: {why}"))?;
    Ok((description, [vec![5, 4, 0, 0], content].concat()))
}

/// The owner and the entries, or `None` for another format.
fn parse(bytes: &[u8]) -> Result<Option<(Principal, Vec<Entry<'_>>)>, WireError> {
    let mut reader = Reader::new(bytes);
    let [5, version @ (3 | 4)] = reader.u16()?.to_be_bytes() else { return Ok(None) };
    if version == 4 {
        let header_bytes = reader.u16()?;
        reader.take(header_bytes.into())?;
    }
    let owner = principal(&mut reader)?;
    // Another program may be appending an entry.
    Ok(Some((owner, std::iter::from_fn(|| entry(&mut reader, version).ok()).collect())))
}

fn entry<'a>(reader: &mut Reader<'a>, version: u8) -> Result<Entry<'a>, WireError> {
    let client = principal(reader)?;
    let server = principal(reader)?;
    let encryption_type = reader.u16()?;
    if version == 3 {
        reader.u16()?;
    }
    let key = Key::new(encryption_type.into(), counted(reader)?);
    let mut time = || reader.u32().map(|seconds| Millis::from(seconds) * 1000);
    let authenticated_at = time()?;
    let starts_at = time()?;
    let ends_at = time()?;
    let _renewable_until = time()?;
    let _is_user_to_user = reader.i8()?;
    let _flags = reader.u32()?;
    // The addresses, and the authorization data.
    for _ in 0..2 {
        for _ in 0..reader.u32()? {
            reader.u16()?;
            counted(reader)?;
        }
    }
    let ticket = counted(reader)?;
    let _second_ticket = counted(reader)?;
    Ok(Entry { client, server, key, starts_at: starts_at.max(authenticated_at), ends_at, ticket })
}

fn principal(reader: &mut Reader<'_>) -> Result<Principal, WireError> {
    let _name_type = reader.u32()?;
    let count = reader.u32()?;
    let mut text = || counted(reader).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    Ok(Principal { realm: text()?, components: (0..count).map(|_| text()).collect::<Result<_, _>>()? })
}

fn counted<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], WireError> {
    let length = reader.u32()?;
    reader.take(length as usize)
}
