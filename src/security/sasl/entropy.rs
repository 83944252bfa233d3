//! Unpredictable values for SCRAM, derived from one secret key, because the core has no source of randomness.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

const NONCE_BYTES: usize = 24;
const TOKEN_ID_BYTES: usize = 16;

/// A secret key and a counter. `Debug` does not show the key.
#[derive(Debug)]
pub struct Entropy {
    key: hmac::Key,
    counter: u64,
}

impl Entropy {
    /// `secret` must be unpredictable, and different at every start.
    pub fn new(secret: &[u8]) -> Entropy {
        Entropy { key: hmac::Key::new(hmac::HMAC_SHA256, secret), counter: 0 }
    }

    /// The next server nonce: an HMAC of the counter.
    pub(super) fn nonce(&mut self) -> String {
        self.counter += 1;
        let tag = hmac::sign(&self.key, format!("nonce {}", self.counter).as_bytes());
        URL_SAFE_NO_PAD.encode(&tag.as_ref()[..NONCE_BYTES])
    }

    /// The next id of a delegation token: 128 bits in the form of Kafka's ids, which never look like an option.
    pub fn token_id(&mut self) -> String {
        loop {
            self.counter += 1;
            let tag = hmac::sign(&self.key, format!("id {}", self.counter).as_bytes());
            let id = URL_SAFE_NO_PAD.encode(&tag.as_ref()[..TOKEN_ID_BYTES]);
            if !id.starts_with('-') {
                return id;
            }
        }
    }

    /// The key of this node's decoys while the cluster has none.
    pub fn decoy_key(&self) -> hmac::Key {
        self.key.clone()
    }
}
