//! Compares kq's codec with the `kafka-protocol` crate, an independent implementation of the same schemas.
//!
//! That crate trusts the array lengths in a frame, so it only gets valid frames: golden ones, or ones that kq has
//! re-encoded.

use crate::damage::damage;
use crate::lines::{GoldenLine, Kind, lines, recode};
use crate::rng::Rng;
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, RequestKind, ResponseKind};

/// Decodes and re-encodes a message with the crate. Returns `None` if the crate does not support it.
fn recode_with_crate(line: &GoldenLine, bytes: &[u8]) -> Option<Result<Vec<u8>, String>> {
    let key = ApiKey::try_from(line.key).ok()?;
    let versions = key.valid_versions();
    if line.version < versions.min || versions.max < line.version {
        return None;
    }
    let mut input = Bytes::copy_from_slice(bytes);
    let mut output = BytesMut::new();
    let recoded = match line.kind {
        Kind::Request => RequestKind::decode(key, &mut input, line.version)
            .and_then(|message| message.encode(&mut output, line.version)),
        Kind::Response => ResponseKind::decode(key, &mut input, line.version)
            .and_then(|message| message.encode(&mut output, line.version)),
        _ => return None,
    };
    Some(match recoded {
        // `valid_versions` covers both the request and the response. Each may support fewer versions.
        Err(error) if format!("{error:#}").contains("specified version not supported by this message type") => {
            return None;
        }
        Ok(()) if !input.is_empty() => Err(format!("{} bytes left over", input.len())),
        Ok(()) => Ok(output.to_vec()),
        Err(error) => Err(format!("{error:#}")),
    })
}

#[test]
fn the_crate_reads_and_writes_the_golden_lines_as_we_do() {
    let mut compared = 0;
    for line in lines() {
        let Some(theirs) = recode_with_crate(&line, &line.bytes) else { continue };
        assert_eq!(
            theirs.as_ref(),
            Ok(&line.bytes),
            "key {} v{} {:?} {}",
            line.key,
            line.version,
            line.kind,
            line.instance
        );
        compared += 1;
    }
    assert!(compared > 1000, "only {compared} lines could be compared");
}

#[test]
fn damaged_frames_that_we_accept_are_accepted_by_the_crate() {
    let lines = lines();
    let mut rng = Rng(0x6b71);
    let mut compared = 0;
    for round in 0..100_000 {
        let line = &lines[rng.below(lines.len())];
        let mut bytes = line.bytes.clone();
        let other = &lines[rng.below(lines.len())];
        damage(&mut rng, &mut bytes, &other.bytes);
        let Some(Ok(ours)) = recode(line.kind, line.key, line.version, &bytes) else { continue };
        let Some(theirs) = recode_with_crate(line, &ours) else { continue };
        assert_eq!(theirs.as_ref(), Ok(&ours), "round {round}: key {} v{} {:?}", line.key, line.version, line.kind);
        compared += 1;
    }
    assert!(compared > 5_000, "only {compared} mutated frames were readable");
}
