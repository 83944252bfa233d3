//! Reads a ticket cache from a KCM server, such as SSSD's or Heimdal's. Every call blocks.

use super::FILE_BYTES_MAX;
use super::kdc::TIMEOUT;
use super::krb5_conf::Krb5Conf;
use kq_config::excerpt;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;

const SOCKET: &str = "/var/run/.heim_org.h5l.kcm-socket";
const UUID_BYTES: usize = 16;
const ENTRIES_MAX: usize = 4096;
/// Operations of protocol version 2.0.
const GET_PRINCIPAL: u8 = 8;
const GET_CRED_UUID_LIST: u8 = 9;
const GET_CRED_BY_UUID: u8 = 10;
const GET_DEFAULT_CACHE: u8 = 20;

/// The owner and the entries, encoded as in a file. An empty name selects the user's default cache.
pub(crate) fn read(name: &str, conf: &Krb5Conf) -> Result<Vec<u8>, String> {
    let socket = conf.file_name("kcm_socket").unwrap_or_else(|| SOCKET.to_owned());
    read_from(&socket, name).map_err(|error| format!("{}: {error}", excerpt(&socket)))
}

fn read_from(socket: &str, name: &str) -> io::Result<Vec<u8>> {
    let stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let mut responses = (&stream).take(FILE_BYTES_MAX);
    let mut call = |operation: u8, arguments: &[u8]| {
        (&stream)
            .write_all(&[&(4 + arguments.len() as u32).to_be_bytes(), &[2, 0, 0, operation], arguments].concat())?;
        read_response(&mut responses)
    };
    let name = if name.is_empty() { call(GET_DEFAULT_CACHE, &[])? } else { format!("{name}\0").into_bytes() };
    let mut bytes = call(GET_PRINCIPAL, &name)?;
    for uuid in call(GET_CRED_UUID_LIST, &name)?.chunks(UUID_BYTES).take(ENTRIES_MAX) {
        bytes.extend(call(GET_CRED_BY_UUID, &[&name, uuid].concat())?);
    }
    Ok(bytes)
}

pub(super) fn read_response(stream: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    let mut status = [0; 4];
    let mut body = Vec::new();
    stream.read_exact(&mut length)?;
    stream.read_exact(&mut status)?;
    stream.take(u32::from_be_bytes(length).into()).read_to_end(&mut body)?;
    // The body begins with a second status.
    let result = body.strip_prefix(&[0; 4]).filter(|_| status == [0; 4]);
    result.map(<[u8]>::to_vec).ok_or_else(|| io::Error::other("the server has no such cache for this user"))
}
