//! The little DER that is needed to unwrap and rewrap private keys, and to write trust anchors.

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
/// The explicit tag `[0]`.
pub(super) const CONTEXT_0: u8 = 0xa0;

/// Encodes a value whose content is the concatenation of `parts`.
pub(super) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    let mut encoded = vec![tag];
    if content.len() < 0x80 {
        encoded.push(content.len() as u8);
    } else {
        encoded.push(0x80 | length.len() as u8);
        encoded.extend(length);
    }
    encoded.extend(content);
    encoded
}

/// The content of the field at `index` in an encoded sequence.
pub(super) fn field(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let mut fields = split(sequence)?.0;
    for _ in 0..index {
        fields = split(fields)?.1;
    }
    Some(split(fields)?.0)
}

/// The input without the line breaks and spaces that follow its first value.
pub(super) fn trim_end(input: &[u8]) -> &[u8] {
    match split(input) {
        Some((_, rest)) if rest.trim_ascii().is_empty() => &input[..input.len() - rest.len()],
        _ => input,
    }
}

/// The content of the first value, and the bytes after that value.
pub(super) fn split(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let (&[_, first], rest) = input.split_first_chunk::<2>()?;
    match first {
        0..=0x7f => rest.split_at_checked(usize::from(first)),
        0x81..=0x83 => {
            let (length, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            rest.split_at_checked(length.iter().fold(0usize, |sum, byte| sum * 256 + usize::from(*byte)))
        }
        _ => None,
    }
}
