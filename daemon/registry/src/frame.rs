//! The link from a record to its schema: an ID in front of the key or value, or an ID or GUID in a header.

use crate::schema::Guid;
use std::fmt;

/// The header that names the schema of a record's key.
pub const KEY_HEADER: &str = "__key_schema_id";
/// The header that names the schema of a record's value.
pub const VALUE_HEADER: &str = "__value_schema_id";

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;

/// The schema that a record was written with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    Id(i32),
    Guid(Guid),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SchemaId::Id(id) => write!(f, "{id}"),
            SchemaId::Guid(guid) => write!(f, "{guid}"),
        }
    }
}

/// A key or value that names a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    pub id: SchemaId,
    /// The rest of the header, if there is one. It holds the index path of a Protobuf message.
    pub(crate) header: Option<&'a [u8]>,
    /// Without a header, a Protobuf payload starts with the index path.
    pub(crate) payload: &'a [u8],
}

impl<'a> Framed<'a> {
    /// Splits a key or value. `header` is the value of the record's last [`KEY_HEADER`] or [`VALUE_HEADER`].
    pub fn parse(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Framed<'a>> {
        if let Some((id, rest)) = header.and_then(split_id) {
            return Some(Framed { id, header: Some(rest), payload: bytes });
        }
        // Too much other data starts with a 1, so a GUID counts only in a header.
        let (id, payload) = split_id(bytes).filter(|(id, _)| matches!(id, SchemaId::Id(1..)))?;
        Some(Framed { id, header: None, payload })
    }
}

fn split_id(bytes: &[u8]) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (&MAGIC_ID, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Id(i32::from_be_bytes(*id)), rest)),
        (&MAGIC_GUID, rest) => rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(Guid(*guid)), rest)),
        _ => None,
    }
}

/// The bytes in front of a payload.
pub(crate) fn prefix(id: i32) -> Vec<u8> {
    [&[MAGIC_ID][..], &id.to_be_bytes()[..]].concat()
}

/// Reads a zigzag varint, as in Avro and in an index path.
pub(crate) fn read_zigzag(bytes: &mut &[u8]) -> Option<i64> {
    let mut bits = 0u64;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((bits >> 1) as i64 ^ -((bits & 1) as i64));
        }
    }
    None
}

pub(crate) fn write_zigzag(number: i64, out: &mut Vec<u8>) {
    let mut bits = ((number << 1) ^ (number >> 63)) as u64;
    while bits >= 0x80 {
        out.push(bits as u8 | 0x80);
        bits >>= 7;
    }
    out.push(bits as u8);
}

#[cfg(test)]
mod tests {
    use super::{Framed, Guid, SchemaId};

    #[test]
    fn a_header_overrides_the_prefix_and_only_a_header_holds_a_guid() {
        let id = |bytes: &[u8], header: Option<&[u8]>| Framed::parse(bytes, header).map(|framed| framed.id);
        let prefixed = [0u8, 0, 0, 1, 2, 7];
        let guid = [1u8; 17];
        assert_eq!(id(&prefixed, None), Some(SchemaId::Id(258)));
        assert_eq!(id(&prefixed, Some(guid.as_slice())), Some(SchemaId::Guid(Guid([1; 16]))));
        assert_eq!(id(&guid, None), None);
        assert_eq!(id(&prefixed[..4], None), None);
    }
}
