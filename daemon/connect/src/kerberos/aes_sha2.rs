//! The AES-SHA2 encryption types (RFC 8009), which `picky-krb` lacks, from AWS-LC's AES and HMAC.

use aws_lc_rs::cipher::{
    AES_128, AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext, UnboundCipherKey,
};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;

const BLOCK_BYTES: usize = 16;
const IV: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
/// The labels of the derived keys.
const CHECKSUM: u8 = 0x99;
const ENCRYPTION: u8 = 0xaa;
const INTEGRITY: u8 = 0x55;

/// A base key of 16 or 32 bytes, for one key usage.
pub(crate) struct AesSha2<'a> {
    pub key: &'a [u8],
    pub usage: i32,
}

impl AesSha2<'_> {
    pub(crate) fn checksum(&self, data: &[u8]) -> Vec<u8> {
        self.mac(CHECKSUM, data)
    }

    pub(crate) fn encrypt(&self, confounder: [u8; BLOCK_BYTES], plain: &[u8]) -> Option<Vec<u8>> {
        let mut data = [&confounder, plain].concat();
        let length = BLOCK_BYTES + plain.len();
        data.resize(length.next_multiple_of(BLOCK_BYTES), 0);
        EncryptingKey::cbc(self.cipher_key()?)
            .ok()?
            .less_safe_encrypt(&mut data, EncryptionContext::Iv128(IV.into()))
            .ok()?;
        swap_last_blocks(&mut data);
        data.truncate(length);
        data.extend(self.mac(INTEGRITY, &[&IV, data.as_slice()].concat()));
        Some(data)
    }

    /// `None` if the data was altered or encrypted with another key.
    pub(crate) fn decrypt(&self, data: &[u8]) -> Option<Vec<u8>> {
        let length = data.len().checked_sub(self.mac_bytes()).filter(|length| *length >= BLOCK_BYTES)?;
        let (data, mac) = data.split_at(length);
        verify_slices_are_equal(&self.mac(INTEGRITY, &[&IV, data].concat()), mac).ok()?;
        let key = DecryptingKey::cbc(self.cipher_key()?).ok()?;
        let decrypt = |blocks: &mut [u8]| key.decrypt(blocks, DecryptionContext::Iv128(IV.into())).ok().map(drop);
        let mut data = data.to_vec();
        let partial = length % BLOCK_BYTES;
        if partial > 0 {
            // The padding was zero, so the last whole block decrypts to the bytes that were cut off.
            let mut block = data[length - partial - BLOCK_BYTES..length - partial].to_vec();
            decrypt(&mut block)?;
            data.extend(&block[partial..]);
        }
        swap_last_blocks(&mut data);
        decrypt(&mut data)?;
        Some(data[BLOCK_BYTES..length].to_vec())
    }

    fn is_aes128(&self) -> bool {
        self.key.len() == 16
    }

    fn mac_bytes(&self) -> usize {
        if self.is_aes128() { 16 } else { 24 }
    }

    fn cipher_key(&self) -> Option<UnboundCipherKey> {
        UnboundCipherKey::new(
            if self.is_aes128() { &AES_128 } else { &AES_256 },
            &self.derive(ENCRYPTION, self.key.len()),
        )
        .ok()
    }

    fn mac(&self, label: u8, data: &[u8]) -> Vec<u8> {
        self.hmac(&self.derive(label, self.mac_bytes()), data, self.mac_bytes())
    }

    /// KDF-HMAC-SHA2 (section 3).
    fn derive(&self, label: u8, bytes: usize) -> Vec<u8> {
        let input = [&[0, 0, 0, 1][..], &self.usage.to_be_bytes(), &[label, 0], &(8 * bytes as u32).to_be_bytes()];
        self.hmac(self.key, &input.concat(), bytes)
    }

    fn hmac(&self, key: &[u8], data: &[u8], bytes: usize) -> Vec<u8> {
        let algorithm = if self.is_aes128() { hmac::HMAC_SHA256 } else { hmac::HMAC_SHA384 };
        hmac::sign(&hmac::Key::new(algorithm, key), data).as_ref()[..bytes].to_vec()
    }
}

/// The block order of ciphertext stealing (CBC-CS3).
fn swap_last_blocks(data: &mut [u8]) {
    if let Some(last) = data.last_chunk_mut::<{ 2 * BLOCK_BYTES }>() {
        last.rotate_left(BLOCK_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
    }

    /// From RFC 8009, appendix A. Each plaintext counts up from 0.
    #[test]
    fn the_test_vectors_match() {
        let aes128 = [
            ("7E5895EAF2672435BAD817F545A37148", "EF85FB890BB8472F4DAB20394DCA781DAD877EDA39D50C870C0D5A0A8E48C718"),
            (
                "7BCA285E2FD4130FB55B1A5C83BC5B24",
                "84D7F30754ED987BAB0BF3506BEB09CFB55402CEF7E6877CE99E247E52D16ED4421DFDF8976C",
            ),
            (
                "56AB21713FF62C0A1457200F6FA9948F",
                "3517D640F50DDC8AD3628722B3569D2AE07493FA8263254080EA65C1008E8FC295FB4852E7D83E1E7C48C37EEBE6B0D3",
            ),
        ];
        let aes256 = [
            (
                "F764E9FA15C276478B2C7D0C4E5F58E4",
                "41F53FA5BFE7026D91FAF9BE959195A058707273A96A40F0A01960621AC612748B9BBFBE7EB4CE3C",
            ),
            (
                "B80D3251C1F6471494256FFE712D0B9A",
                "4ED7B37C2BCAC8F74F23C1CF07E62BC7B75FB3F637B9F559C7F664F69EAB7B6092237526EA0D1F61CB20D69D10F2",
            ),
        ];
        let plain: Vec<u8> = (0..21).collect();
        for (key, checksum, cases) in [
            ("3705D96080C17728A0E800EAB6E0D23C", "D78367186643D67B411CBA9139FC1DEE", &aes128[..]),
            (
                "6D404D37FAF79F9DF0D33568D320669800EB4836472EA8A026D16B7182460C52",
                "45EE791567EEFCA37F4AC1E0222DE80D43C3BFA06699672A",
                &aes256[..],
            ),
        ] {
            let cipher = AesSha2 { key: &hex(key), usage: 2 };
            assert_eq!(cipher.checksum(&plain), hex(checksum));
            for ((confounder, encrypted), length) in cases.iter().zip([0, 6, 16]) {
                let mut encrypted = hex(encrypted);
                assert_eq!(cipher.encrypt(hex(confounder).try_into().unwrap(), &plain[..length]).unwrap(), encrypted);
                assert_eq!(cipher.decrypt(&encrypted).unwrap(), plain[..length]);
                encrypted[0] ^= 1;
                assert!((0..=encrypted.len()).all(|end| cipher.decrypt(&encrypted[..end]).is_none()));
            }
        }
    }
}
