//! Standard base64 with padding, used for binary data in JSON.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};

/// Appends the encoding of `bytes` to `out`.
pub(crate) fn encode(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(STANDARD.encode(bytes).as_bytes());
}

/// Decodes `text`, which may have any amount of padding. Returns `None` if it is not valid base64.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rfc_4648() {
        let cases = [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")];
        for (bytes, text) in cases {
            let mut out = Vec::new();
            encode(bytes.as_bytes(), &mut out);
            assert_eq!(out, text.as_bytes());
            assert_eq!(decode(text).as_deref(), Some(bytes.as_bytes()));
        }
        let mut out = Vec::new();
        encode(&[0, 255, 254], &mut out);
        assert_eq!(out, b"AP/+");
        assert_eq!((decode("Z"), decode("Zg*="), decode("Zh==")), (None, None, None));
    }

    #[test]
    fn padding_is_optional_and_the_alphabet_is_standard() {
        for text in ["Zg", "Zg=", "Zg==", "Zg====="] {
            assert_eq!(decode(text), Some(b"f".to_vec()), "{text}");
        }
        for text in ["AP_-", "Zg==Zg==", "Zm9v\n"] {
            assert_eq!(decode(text), None, "{text}");
        }
    }
}
