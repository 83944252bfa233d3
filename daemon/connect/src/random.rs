//! Random numbers and ids.

use kq_base::types::Uuid;
use std::io::Read;

/// Reads random bytes from `/dev/urandom`.
pub struct Random(std::fs::File);

impl Random {
    pub fn open() -> Result<Random, String> {
        let file = std::fs::File::open("/dev/urandom").map_err(|e| format!("cannot open /dev/urandom: {e}"))?;
        Ok(Random(file))
    }

    pub fn bytes<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes).map_err(|e| format!("cannot read /dev/urandom: {e}"))?;
        Ok(bytes)
    }

    pub fn number(&mut self) -> Result<u64, String> {
        Ok(u64::from_be_bytes(self.bytes()?))
    }

    /// Generates a version 4 UUID as Kafka does. It never starts with a dash, which tools would parse as a flag.
    pub fn id(&mut self) -> Result<Uuid, String> {
        loop {
            let mut bytes: [u8; 16] = self.bytes()?;
            bytes[6] = bytes[6] & 0x0f | 0x40;
            bytes[8] = bytes[8] & 0x3f | 0x80;
            let id = Uuid(bytes);
            if !id.to_text().starts_with('-') {
                return Ok(id);
            }
        }
    }
}
