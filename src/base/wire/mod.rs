//! Kafka's wire format: primitive types and message framing.
//!
//! Decoding never panics, and allocation is bounded by the size of the input (see [`Reader::reserve`]). Each message is
//! declared once with [`message!`](crate::message). All values are big-endian and go through [`Reader`] and [`Writer`].

pub mod consumer_protocol;
mod field;
pub mod header;
mod macros;
mod read;
mod write;

pub use field::{Bytes, Cx, Field, FieldInfo, Records, Str, Struct, StructInfo, Versions, ends};
pub use read::{Reader, WireError};
pub use write::{Chunk, Writer};

/// The maximum length of a string in bytes. Kafka applies the limit of a two-byte length to compact strings too.
pub const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// A top-level request or response.
pub trait Message<'a>: Field<'a> + Default {
    /// Kafka's name for it, for instance `ProduceRequest`.
    const NAME: &'static str;
    /// The API key.
    const KEY: i16;
    /// The inclusive range of declared versions.
    const VERSIONS: (i16, i16);
    /// The first flexible version (KIP-482), or `i16::MAX`.
    const FLEXIBLE_FROM: i16;

    /// The context in which `version` is read and written.
    fn cx(version: i16) -> Cx {
        Cx { version, flexible: version >= Self::FLEXIBLE_FROM }
    }

    /// Decodes the fields. A message overrides this and [`Message::write`] if it converts a version from another type.
    #[inline(always)]
    fn decode_body(reader: &mut Reader<'a>, version: i16) -> Result<Self, WireError> {
        Self::decode(reader, Self::cx(version))
    }

    /// Reads a message body that came over the network. Bytes after the last field are ignored, as Kafka ignores them:
    /// librdkafka sends some in its all-topics Metadata request.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are malformed.
    fn read_prefix(bytes: &'a [u8], version: i16) -> Result<Self, WireError> {
        Self::decode_body(&mut Reader::new(bytes), version)
    }

    /// Reads a stored message body. Bytes after the last field are an error, since they indicate corruption.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are malformed.
    fn read(bytes: &'a [u8], version: i16) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let message = Self::decode_body(&mut reader, version)?;
        reader.finish()?;
        Ok(message)
    }

    /// Appends the message body to `writer`. [`Writer::check`] tells whether it could be encoded.
    fn write(&self, writer: &mut Writer, version: i16) {
        self.encode(writer, Self::cx(version));
    }
}

#[cfg(test)]
#[allow(unreachable_pub, reason = "`message!` declares public types")]
mod tests;
