//! Encoding and decoding of Kafka's field types.

use super::{Reader, STRING_BYTES_MAX, WireError, Writer};
use crate::types::{FileRange, Uuid};
use std::borrow::Cow;
use std::ops::{RangeFrom, RangeInclusive};

/// A string, either borrowed from a frame or owned.
pub type Str<'a> = Cow<'a, str>;
/// Bytes, either borrowed from a frame or owned.
pub type Bytes<'a> = Cow<'a, [u8]>;

/// The version context for encoding or decoding a value.
#[derive(Clone, Copy, Debug)]
pub struct Cx {
    /// The message's version.
    pub version: i16,
    /// Whether that version is flexible (KIP-482): compact lengths and tagged fields.
    pub flexible: bool,
}

/// The version range of a field, as written in `message!`: `3..` or `0..=12`.
pub trait Versions {
    /// Whether `version` has the field.
    fn has(&self, version: i16) -> bool;
    /// The inclusive bounds. An open range ends at `i16::MAX`.
    fn bounds(&self) -> (i16, i16);
}

/// The bounds of `range`, for use in message declarations.
pub const fn ends(range: RangeInclusive<i16>) -> (i16, i16) {
    (*range.start(), *range.end())
}

impl Versions for RangeFrom<i16> {
    #[inline(always)]
    fn has(&self, version: i16) -> bool {
        version >= self.start
    }
    fn bounds(&self) -> (i16, i16) {
        (self.start, i16::MAX)
    }
}

impl Versions for RangeInclusive<i16> {
    #[inline(always)]
    fn has(&self, version: i16) -> bool {
        version >= *self.start() && version <= *self.end()
    }
    fn bounds(&self) -> (i16, i16) {
        (*self.start(), *self.end())
    }
}

/// The declared schema of a struct. Tests compare it with Kafka's schemas.
#[derive(Debug)]
pub struct StructInfo {
    pub name: &'static str,
    /// Its fields, in wire order.
    pub fields: fn() -> Vec<FieldInfo>,
}

/// The declared schema of a field.
#[derive(Debug)]
pub struct FieldInfo {
    /// Kafka's name in snake case.
    pub name: &'static str,
    /// The Rust type as written.
    pub ty: &'static str,
    /// First and last version.
    pub versions: (i16, i16),
    /// First and last version in which the field is nullable.
    pub nullable: Option<(i16, i16)>,
    /// The tag number of a tagged field.
    pub tag: Option<u32>,
    /// The default as written.
    pub default: Option<&'static str>,
    /// The nested struct, looking through arrays and options.
    pub inner: Option<&'static StructInfo>,
}

/// A value that can be encoded to and decoded from the wire format.
pub trait Field<'a>: Sized {
    /// Set for structs, arrays of structs and nullable structs.
    const INNER: Option<&'static StructInfo> = None;

    /// Reads the value.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are malformed.
    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError>;

    /// Writes the value.
    fn encode(&self, w: &mut Writer, cx: Cx);

    /// Reads the value from a tagged field. Only nullable structs are encoded differently there.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are malformed.
    fn decode_tagged(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        Self::decode(r, cx)
    }

    /// Writes the value into a tagged field.
    fn encode_tagged(&self, w: &mut Writer, cx: Cx) {
        self.encode(w, cx);
    }

    /// Whether the value is null.
    fn is_null(&self) -> bool {
        false
    }
}

macro_rules! primitive {
    ($($ty:ty => $method:ident),*) => {$(
        impl<'a> Field<'a> for $ty {
            #[inline]
            fn decode(r: &mut Reader<'a>, _: Cx) -> Result<Self, WireError> {
                r.$method()
            }
            #[inline]
            fn encode(&self, w: &mut Writer, _: Cx) {
                w.$method(*self);
            }
        }
    )*};
}

primitive!(i8 => i8, i16 => i16, u16 => u16, i32 => i32, u32 => u32, i64 => i64, f64 => f64);

impl<'a> Field<'a> for bool {
    fn decode(r: &mut Reader<'a>, _: Cx) -> Result<Self, WireError> {
        Ok(r.i8()? != 0)
    }
    fn encode(&self, w: &mut Writer, _: Cx) {
        w.i8(i8::from(*self));
    }
}

impl<'a> Field<'a> for Uuid {
    fn decode(r: &mut Reader<'a>, _: Cx) -> Result<Self, WireError> {
        let mut id = Uuid::ZERO;
        id.0.copy_from_slice(r.take(16)?);
        Ok(id)
    }
    fn encode(&self, w: &mut Writer, _: Cx) {
        w.put(&self.0);
    }
}

/// Reads a length prefix. As in Kafka, any negative length means null. If `short`, a non-compact length has two bytes.
#[inline]
fn decode_len(r: &mut Reader<'_>, cx: Cx, short: bool) -> Result<Option<usize>, WireError> {
    let len = match (cx.flexible, short) {
        (true, _) => i64::from(r.uvarint()?) - 1,
        (false, true) => i64::from(r.i16()?),
        (false, false) => i64::from(r.i32()?),
    };
    match len {
        ..0 => Ok(None),
        0..=0x7fff_ffff => Ok(Some(len as usize)),
        _ => Err(WireError::BadLength(len)),
    }
}

#[inline]
fn encode_len(w: &mut Writer, cx: Cx, short: bool, len: Option<usize>) {
    match (cx.flexible, short) {
        (true, _) => w.uvarint(len.map_or(0, |n| n as u32 + 1)),
        (false, true) => w.i16(len.map_or(-1, |n| n as i16)),
        (false, false) => w.i32(len.map_or(-1, |n| n as i32)),
    }
}

impl<'a> Field<'a> for Option<Str<'a>> {
    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        let Some(len) = decode_len(r, cx, true)? else { return Ok(None) };
        // Kafka also rejects longer strings, although a compact length could express them.
        if len > STRING_BYTES_MAX {
            return Err(WireError::BadLength(len as i64));
        }
        // Kafka replaces invalid UTF-8, such as a client id in a legacy encoding. The result must still fit a string field.
        let bytes = r.take(len)?;
        // The strict check is several times faster on valid text.
        let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
        if let Cow::Owned(replaced) = &text {
            r.charge(replaced.len())?;
            if replaced.len() > STRING_BYTES_MAX {
                return Err(WireError::BadUtf8);
            }
        }
        Ok(Some(text))
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        match self {
            Some(text) => text.encode(w, cx),
            None => encode_len(w, cx, true, None),
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

impl<'a> Field<'a> for Str<'a> {
    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        <Option<Str<'a>>>::decode(r, cx)?.ok_or(WireError::UnexpectedNull("string"))
    }
    /// A string longer than [`STRING_BYTES_MAX`] fails the writer, unless it is an error message.
    fn encode(&self, w: &mut Writer, cx: Cx) {
        if self.len() > STRING_BYTES_MAX {
            return encode_overlong(self, w, cx);
        }
        encode_len(w, cx, true, Some(self.len()));
        w.put(self.as_bytes());
    }
}

/// An error message may quote a long input. It is shortened visibly, so that the client still gets the error code.
#[cold]
fn encode_overlong(text: &str, w: &mut Writer, cx: Cx) {
    const ELLIPSIS: &str = "...";
    if !w.is_in_error_message() {
        return w.fail(text.len());
    }
    let start = &text[..text.floor_char_boundary(STRING_BYTES_MAX - ELLIPSIS.len())];
    Str::Owned(format!("{start}{ELLIPSIS}")).encode(w, cx);
}

impl<'a> Field<'a> for Option<Bytes<'a>> {
    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        let Some(len) = decode_len(r, cx, false)? else { return Ok(None) };
        Ok(Some(Cow::Borrowed(r.take(len)?)))
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        encode_len(w, cx, false, self.as_ref().map(|b| b.len()));
        if let Some(bytes) = self {
            w.put(bytes);
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

impl<'a> Field<'a> for Bytes<'a> {
    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        <Option<Bytes<'a>>>::decode(r, cx)?.ok_or(WireError::UnexpectedNull("bytes"))
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        encode_len(w, cx, false, Some(self.len()));
        w.put(self);
    }
}

/// Record batches: bytes from a received frame, or a segment file range to send.
#[derive(Clone, Debug, PartialEq)]
pub enum Records<'a> {
    /// In memory.
    Bytes(Bytes<'a>),
    /// In one segment file.
    Range(FileRange),
}

impl Records<'_> {
    /// The bytes; empty for a file range, which has none in memory.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Records::Bytes(bytes) => bytes,
            Records::Range(_) => &[],
        }
    }
}

impl<'a> Field<'a> for Option<Records<'a>> {
    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        Ok(<Option<Bytes<'a>>>::decode(r, cx)?.map(Records::Bytes))
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        match self {
            None => encode_len(w, cx, false, None),
            Some(Records::Bytes(bytes)) => bytes.encode(w, cx),
            Some(Records::Range(range)) => {
                encode_len(w, cx, false, Some(range.len as usize));
                w.range(*range);
            }
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

impl<'a, T: Field<'a>> Field<'a> for Option<Vec<T>> {
    const INNER: Option<&'static StructInfo> = T::INNER;

    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        let Some(len) = decode_len(r, cx, false)? else { return Ok(None) };
        let mut items = Vec::with_capacity(r.reserve(len, size_of::<T>())?);
        for _ in 0..len {
            items.push(T::decode(r, cx)?);
        }
        Ok(Some(items))
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        match self {
            Some(items) => items.encode(w, cx),
            None => encode_len(w, cx, false, None),
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}

impl<'a, T: Field<'a>> Field<'a> for Vec<T> {
    const INNER: Option<&'static StructInfo> = T::INNER;

    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        <Option<Vec<T>>>::decode(r, cx)?.ok_or(WireError::UnexpectedNull("array"))
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        encode_len(w, cx, false, Some(self.len()));
        for item in self {
            item.encode(w, cx);
        }
    }
}

/// Marks the structs of `message!`, which can be nullable.
pub trait Struct {}

impl<'a, T: Field<'a> + Struct> Field<'a> for Option<T> {
    const INNER: Option<&'static StructInfo> = T::INNER;

    fn decode(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        if r.i8()? < 0 { Ok(None) } else { T::decode(r, cx).map(Some) }
    }
    fn encode(&self, w: &mut Writer, cx: Cx) {
        w.i8(if self.is_some() { 1 } else { -1 });
        if let Some(value) = self {
            value.encode(w, cx);
        }
    }
    /// In a tagged field, Kafka's presence marker is 0 or 1 instead of -1 or 1.
    fn decode_tagged(r: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        if r.uvarint()? == 0 { Ok(None) } else { T::decode(r, cx).map(Some) }
    }
    fn encode_tagged(&self, w: &mut Writer, cx: Cx) {
        w.uvarint(u32::from(self.is_some()));
        if let Some(value) = self {
            value.encode(w, cx);
        }
    }
    fn is_null(&self) -> bool {
        self.is_none()
    }
}
