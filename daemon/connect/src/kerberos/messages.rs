//! Encodes and decodes `picky-krb`'s messages, and converts their fields.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use kq_base::types::Millis;
use picky_asn1::bit_string::BitString;
use picky_asn1::date::GeneralizedTime;
use picky_asn1::wrapper::{BitStringAsn1, GeneralizedTimeAsn1, IntegerAsn1, Optional};
use picky_asn1_der::Length;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The protocol version in every message.
pub(crate) const VERSION: u32 = 5;
/// Deeper than any Kerberos message nests.
const DEPTH_MAX: usize = 24;
/// The bit of a DER tag that marks a value made of other values.
const CONSTRUCTED: u8 = 0x20;

pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    picky_asn1_der::to_vec(message).expect("a Kerberos message has only types that DER can encode")
}

/// Decodes the value at the start of `bytes`. The library adds lengths without checking them, so that is done first.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    skip_value(bytes, DEPTH_MAX)?;
    // Clients send these bytes before they log in, so a panic in the library must not stop the broker.
    std::panic::catch_unwind(|| picky_asn1_der::from_bytes(bytes).ok()).ok()?
}

/// The tag and the content of the first DER value, and the bytes after it.
pub(crate) fn split_value(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (tag, mut rest) = bytes.split_first()?;
    let length = Length::deserialized(&mut rest).ok()?;
    let (content, rest) = rest.split_at_checked(length)?;
    Some((*tag, content, rest))
}

fn skip_value(bytes: &[u8], depth: usize) -> Option<&[u8]> {
    let (tag, mut content, rest) = split_value(bytes)?;
    while tag & CONSTRUCTED != 0 && !content.is_empty() {
        content = skip_value(content, depth.checked_sub(1)?)?;
    }
    Some(rest)
}

/// An optional field that is present.
pub(crate) fn some<T, Tagged: From<T>>(value: T) -> Optional<Option<Tagged>> {
    Optional(Some(value.into()))
}

pub(crate) fn integer(value: u32) -> IntegerAsn1 {
    IntegerAsn1::from_bytes_be_unsigned(value.to_be_bytes().to_vec())
}

/// The low 32 bits. Some implementations send large unsigned numbers as negative ones.
pub(crate) fn number(value: &IntegerAsn1) -> u32 {
    let sign = if value.is_positive() { 0 } else { u32::MAX };
    value.0.iter().fold(sign, |number, byte| (number << 8) | u32::from(*byte))
}

/// Kerberos numbers flags from the most significant bit.
pub(crate) fn flags(set: &[usize]) -> BitStringAsn1 {
    let bits = set.iter().fold(0u32, |bits, flag| bits | (1u32 << (31 - flag)));
    BitStringAsn1(BitString::with_bytes(bits.to_be_bytes().to_vec()))
}

/// Reads the encoding, because the library's accessors panic on a short value.
pub(crate) fn has_flag(flags: &BitStringAsn1, flag: usize) -> bool {
    let encoded = encode(flags);
    let byte = split_value(&encoded).and_then(|(_, content, _)| content.get(1 + flag / 8).copied());
    byte.is_some_and(|byte| byte & (0x80u8 >> (flag % 8)) != 0)
}

/// A time in whole seconds.
pub(crate) fn time(at: Millis) -> GeneralizedTimeAsn1 {
    let at = Offset::UTC.to_datetime(Timestamp::from_millisecond(at.max(0)).unwrap_or(Timestamp::MAX));
    let [month, day, hour, minute, second] =
        [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(i8::unsigned_abs);
    let time = GeneralizedTime::new(at.year().unsigned_abs(), month, day, hour, minute, second);
    GeneralizedTimeAsn1(time.expect("the fields are those of a valid time"))
}

/// A date that does not exist gives 0, which is long expired.
pub(crate) fn millis(at: &GeneralizedTimeAsn1) -> Millis {
    let [month, day, hour, minute, second] =
        [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(u8::cast_signed);
    let time = DateTime::new(at.year().cast_signed(), month, day, hour, minute, second, 0);
    time.and_then(|time| Offset::UTC.to_timestamp(time)).map_or(0, |time| time.as_millisecond())
}
