//! Request headers (v0 to v2) and response headers (v0 and v1).

use super::{Cx, Field, Reader, Str, WireError, Writer};

/// The header that precedes every request body.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RequestHeader<'a> {
    pub api_key: i16,
    pub api_version: i16,
    /// Chosen by the client and echoed in the response.
    pub correlation_id: i32,
    pub client_id: Option<Str<'a>>,
}

impl<'a> RequestHeader<'a> {
    /// Reads the API key, version and correlation id. Every header version starts with these eight bytes, and they
    /// suffice to reject an unsupported request.
    ///
    /// # Errors
    /// [`WireError::Truncated`].
    #[inline]
    pub fn peek(frame: &[u8]) -> Result<(i16, i16, i32), WireError> {
        let mut r = Reader::new(frame);
        Ok((r.i16()?, r.i16()?, r.i32()?))
    }

    /// Reads a header. If the body is `flexible`, the header is v2, which has tagged fields but no compact client id.
    ///
    /// # Errors
    /// [`WireError`].
    pub fn decode(r: &mut Reader<'a>, flexible: bool) -> Result<Self, WireError> {
        let header = RequestHeader {
            api_key: r.i16()?,
            api_version: r.i16()?,
            correlation_id: r.i32()?,
            client_id: Field::decode(r, Cx { version: 1, flexible: false })?,
        };
        if flexible {
            skip_tags(r)?;
        }
        Ok(header)
    }

    /// Writes a header.
    pub fn encode(&self, w: &mut Writer, flexible: bool) {
        w.i16(self.api_key);
        w.i16(self.api_version);
        w.i32(self.correlation_id);
        self.client_id.encode(w, Cx { version: 1, flexible: false });
        if flexible {
            w.uvarint(0);
        }
    }
}

/// Skips all tagged fields.
///
/// # Errors
/// [`WireError`].
pub(crate) fn skip_tags(r: &mut Reader<'_>) -> Result<(), WireError> {
    for _ in 0..r.uvarint()? {
        r.uvarint()?;
        let len = r.uvarint()? as usize;
        r.take(len)?;
    }
    Ok(())
}

/// Whether the response header has tagged fields. It does for flexible versions, except for ApiVersions (KIP-511),
/// which must be readable before versions are negotiated.
pub(crate) fn response_is_tagged(api_key: i16, flexible: bool) -> bool {
    flexible && api_key != 18
}

/// Writes a response header.
#[inline]
pub fn encode_response(w: &mut Writer, api_key: i16, correlation_id: i32, flexible: bool) {
    w.i32(correlation_id);
    if response_is_tagged(api_key, flexible) {
        w.uvarint(0);
    }
}

/// Reads a response header and returns its correlation id.
///
/// # Errors
/// [`WireError`].
pub fn decode_response(r: &mut Reader<'_>, api_key: i16, flexible: bool) -> Result<i32, WireError> {
    let correlation_id = r.i32()?;
    if response_is_tagged(api_key, flexible) {
        skip_tags(r)?;
    }
    Ok(correlation_id)
}
