//! What a topic asks of the records inside a producer's batch: keys, a codec, a true largest timestamp. Most batches are
//! passed through unopened. Those that have to be unpacked or packed can cost a thousand times their size, so that work is a
//! value, [`Inspection`], which any thread can run.

use super::batch::{self, BatchHeader, UNPACKED_BYTES_MAX};
use super::compress::Codec;
use super::error::RecordError;
use super::records;

/// What one inspection may unpack, all its batches together, in bytes.
const INSPECTED_BYTES_MAX: usize = 4 * UNPACKED_BYTES_MAX;

/// What is asked of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demands {
    /// Every record has a key: the topic is compacted.
    pub keys: bool,
    /// It is packed anew with this codec and level.
    pub codec: Option<(Codec, Option<i32>)>,
    /// The header gets the largest timestamp of its records: some clients leave it out, and retention goes by it.
    pub max_timestamp: bool,
    /// What it may take when it is packed anew, in bytes.
    pub max_bytes: usize,
}

/// Why a batch does not meet the demands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// Its records cannot be read.
    Unreadable(RecordError),
    /// The records with these indexes, and perhaps later ones, have no key.
    Keyless(Vec<i32>),
    /// Packed anew it takes so many bytes.
    TooLarge(usize),
}

impl From<RecordError> for Unfit {
    fn from(error: RecordError) -> Self {
        Unfit::Unreadable(error)
    }
}

/// What came of a batch: the one that takes its place, `None` where it stays as it is.
pub type Finding = Result<Option<Vec<u8>>, Unfit>;

impl Demands {
    /// Whether a batch with this header has to be unpacked or packed. Otherwise the work goes by its size.
    pub fn need_codec(&self, header: &BatchHeader) -> bool {
        self.codec.is_some() || ((self.keys || self.max_timestamp) && header.codec() != Ok(Codec::None))
    }

    /// Holds a batch against them. `room` is what may be unpacked still, in bytes.
    ///
    /// # Errors
    /// The first demand that it does not meet.
    pub fn meet(&self, batch: &[u8], room: &mut usize) -> Finding {
        if self.keys {
            let keyless = records::without_key(batch, room)?;
            if !keyless.is_empty() {
                return Err(Unfit::Keyless(keyless));
            }
        }
        let mut other = self.codec.map(|(codec, level)| records::recompress(batch, codec, level, room)).transpose()?;
        if let Some(packed) = other.as_ref().filter(|packed| packed.len() > self.max_bytes) {
            return Err(Unfit::TooLarge(packed.len()));
        }
        if self.max_timestamp
            && let Some((_, latest)) = records::max_timestamp(batch, room)?
        {
            batch::set_max_timestamp(other.get_or_insert_with(|| batch.to_vec()), latest);
        }
        Ok(other)
    }
}

/// Batches of one request, each with what is asked of it.
#[derive(Clone, Debug, Default)]
pub struct Inspection(pub Vec<(Vec<u8>, Demands)>);

impl Inspection {
    /// A finding for each batch, in order. It may take seconds.
    pub fn run(self) -> Vec<Finding> {
        let mut room = INSPECTED_BYTES_MAX;
        self.0.into_iter().map(|(batch, demands)| demands.meet(&batch, &mut room)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Builder;

    const KEYS: Demands = Demands { keys: true, codec: None, max_timestamp: false, max_bytes: 500 };

    fn zeros(key: Option<&[u8]>) -> Vec<u8> {
        let mut builder = Builder::new(Codec::Zstd, None);
        builder.push(7, key, Some(&[0; 1000]), &[]);
        builder.finish()
    }

    #[test]
    fn each_batch_gets_its_finding() {
        let (good, mut untimed) = (zeros(Some(b"k")), zeros(Some(b"k")));
        batch::set_max_timestamp(&mut untimed, -1);
        let batches = vec![
            (good.clone(), KEYS),
            (zeros(None), KEYS),
            (good.clone(), Demands { codec: Some((Codec::None, None)), ..KEYS }),
            (untimed, Demands { max_timestamp: true, ..KEYS }),
        ];
        let found = [Ok(None), Err(Unfit::Keyless(vec![0])), Err(Unfit::TooLarge(1071)), Ok(Some(good))];
        assert_eq!(Inspection(batches).run(), found);
    }

    /// Batches that failed took no room, so a request could have any number of them unpacked.
    #[test]
    fn what_is_unpacked_in_vain_takes_room_too() {
        let mut room = 900;
        let found = KEYS.meet(&zeros(Some(b"k")), &mut room);
        assert_eq!((found, room), (Err(RecordError::TooLarge { max_bytes: 900 }.into()), 0));
    }
}
