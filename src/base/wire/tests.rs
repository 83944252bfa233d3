//! Codec tests: round trips, limits and malformed input.

use super::*;
use crate::types::{FileRange, LogId, Uuid};

crate::message! {
    Sample<'a>: key 99, versions 0..=3, flexible 2;
    struct Sample<'a> {
        name: Option<Str<'a>> [0.., null 1..],
        old: i32 [0..=1, default -1],
        id: Uuid [2..],
        items: Vec<Item<'a>> [0..],
        numbers: Option<Vec<i32>> [0.., null 0..],
        extra: i64 [2.., tag 1, default -1],
        cursor: Option<Plain> [3.., null 3..],
    }
    struct Item<'a> {
        data: Bytes<'a> [0..],
    }
    struct Plain {
        on: bool [0..],
    }
}

fn round(sample: &Sample<'_>, version: i16) -> Vec<u8> {
    let mut w = Writer::new();
    sample.write(&mut w, version);
    let bytes = w.into_bytes();
    assert_eq!(&Sample::read(&bytes, version).unwrap(), sample);
    bytes
}

#[test]
fn versions_and_tags() {
    let mut sample =
        Sample { name: Some("x".into()), items: vec![Item { data: vec![7].into() }], ..Default::default() };
    assert_eq!(round(&sample, 0), [0, 1, b'x', 255, 255, 255, 255, 0, 0, 0, 1, 0, 0, 0, 1, 7, 255, 255, 255, 255]);
    sample.extra = 5;
    sample.cursor = Some(Plain { on: true });
    let bytes = round(&sample, 3);
    assert_eq!(bytes[..2], [2, b'x']);
    assert_eq!(bytes[bytes.len() - 11..], [1, 1, 8, 0, 0, 0, 0, 0, 0, 0, 5]);
}

#[test]
fn null_only_where_allowed() {
    let mut w = Writer::new();
    Sample::default().write(&mut w, 0);
    assert_eq!(Sample::read(w.as_bytes(), 0), Err(WireError::UnexpectedNull("Sample.name")));
    let mut w = Writer::new();
    Sample::default().write(&mut w, 1);
    assert!(Sample::read(w.as_bytes(), 1).is_ok());
}

#[test]
fn four_hostile_bytes_reserve_nothing() {
    // An array with a declared length of 2^31-1 is rejected before anything is allocated.
    let bytes = [0, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff];
    assert_eq!(Sample::read(&bytes, 0), Err(WireError::Truncated { need: 0x7fff_ffff, have: 0 }));
}

#[test]
fn every_truncation_is_an_error() {
    let sample = Sample {
        name: Some("abc".into()),
        items: vec![Item { data: vec![1, 2].into() }],
        extra: 9,
        ..Default::default()
    };
    for version in 0..=3 {
        let mut w = Writer::new();
        sample.write(&mut w, version);
        for end in 0..w.len() {
            assert!(Sample::read(&w.as_bytes()[..end], version).is_err(), "version {version}, {end} bytes");
        }
    }
}

#[test]
fn ranges_become_chunks() {
    let range = FileRange { log: LogId(1), segment: 0, position: 10, len: 300, more: false };
    let mut w = Writer::new();
    w.i32(1);
    w.range(range);
    w.i32(2);
    assert_eq!(w.len(), 308);
    assert_eq!(w.into_chunks(), [Chunk::Bytes(vec![0, 0, 0, 1]), Chunk::Range(range), Chunk::Bytes(vec![0, 0, 0, 2])]);
}

#[test]
fn varints() {
    for v in [0, 1, -1, 63, 64, -64, -65, i32::MAX, i32::MIN] {
        let mut w = Writer::new();
        w.varint(v);
        w.varlong(i64::from(v) << 31);
        let mut r = Reader::new(w.as_bytes());
        assert_eq!(r.varint(), Ok(v));
        assert_eq!(r.varlong(), Ok(i64::from(v) << 31));
    }
    assert_eq!(Reader::new(&[0xff; 6]).uvarint(), Err(WireError::BadVarint));
    assert_eq!(Reader::new(&[0xff; 11]).varlong(), Err(WireError::BadVarint));
}

#[test]
fn the_network_reader_accepts_what_kafka_accepts() {
    // An invalid UTF-8 name, a null array of length -2, and three bytes after the last field.
    let bytes = [0, 2, b'a', 0xff, 0, 0, 0, 7, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xfe, 1, 2, 3];
    let expected = Sample { name: Some("a\u{fffd}".into()), old: 7, ..Default::default() };
    assert_eq!(Sample::read_prefix(&bytes, 0), Ok(expected));
    assert_eq!(Sample::read(&bytes, 0), Err(WireError::TrailingBytes(3)));

    // Tag 5 before tag 1, and tag 1 twice.
    let mut bytes = round(&Sample::default(), 2);
    bytes.pop();
    bytes.extend([3, 5, 0, 1, 8, 0, 0, 0, 0, 0, 0, 0, 1, 1, 8, 0, 0, 0, 0, 0, 0, 0, 2]);
    assert_eq!(Sample::read_prefix(&bytes, 2).map(|sample| sample.extra), Ok(2));
}

crate::message! {
    Texts<'a>: key 98, versions 0..=1, flexible 1;
    struct Texts<'a> {
        error_message: Option<Str<'a>> [0.., null 0..],
        name: Str<'a> [0..],
        note: Str<'a> [1.., tag 0],
    }
}

fn written(texts: &Texts<'_>, version: i16) -> Writer {
    let mut w = Writer::new();
    texts.write(&mut w, version);
    w
}

#[test]
fn a_string_that_is_too_long_fails_the_message() {
    let longest = "x".repeat(32_767);
    let overlong = "x".repeat(32_768);
    let named = |name: &str| Texts { name: name.to_owned().into(), ..Default::default() };
    let tagged = Texts { note: overlong.as_str().into(), ..Default::default() };
    for (texts, version) in [(named(&overlong), 0), (named(&overlong), 1), (tagged, 1)] {
        let w = written(&texts, version);
        assert_eq!(w.check(), Err(WireError::BadLength(32_768)));
        assert!(w.as_bytes().is_empty() && w.clone().into_bytes().is_empty() && w.into_chunks().is_empty());
    }
    for version in 0..=1 {
        let bytes = written(&named(&longest), version).into_bytes();
        assert_eq!(Texts::read(&bytes, version).unwrap().name, longest);
    }
}

#[test]
fn only_an_error_message_is_shortened() {
    let texts = Texts { error_message: Some(format!("a{}", "é".repeat(20_000)).into()), ..Default::default() };
    let bytes = written(&texts, 0).into_bytes();
    assert_eq!(Texts::read(&bytes, 0).unwrap().error_message.unwrap(), format!("a{}...", "é".repeat(16_381)));
}

crate::message! {
    Tags: key 97, versions 0..=0, flexible 0;
    struct Tags {
        plain: Option<Plain> [0.., null 0.., tag 3],
        number: i8 [0.., tag 1],
    }
}

#[test]
fn tagged_fields_are_written_in_the_order_of_their_tags() {
    let tags = Tags { plain: Some(Plain { on: true }), number: 7 };
    let mut w = Writer::new();
    tags.write(&mut w, 0);
    assert_eq!(w.as_bytes(), [2, 1, 1, 7, 3, 3, 1, 1, 0]);
    assert_eq!(Tags::read(w.as_bytes(), 0).unwrap(), tags);
}
