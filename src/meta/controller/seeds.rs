//! [`Seeds`]: the controller's pseudo-random choices. Their results are written to records, so replay needs no seed.

use crate::Image;
use kq_base::simulation::splitmix;
use kq_base::types::{NodeId, Uuid};
use kq_placement::{UsableBroker, place_new};

#[derive(Debug)]
pub(super) struct Seeds {
    ids: [u64; 2],
    /// Breaks ties in replica placement.
    placement: u64,
}

impl Seeds {
    pub(crate) fn new(seed: [u64; 2]) -> Seeds {
        Seeds { ids: seed, placement: seed[0].rotate_left(29) ^ seed[1] }
    }

    /// The current seed of the ids. It is not secret, because topic ids reveal it.
    pub(crate) fn id_seed(&self) -> [u64; 2] {
        self.ids
    }

    /// A random (version 4) id that no topic has and that does not begin with a dash, as in Kafka.
    pub(crate) fn new_id(&mut self, image: &Image) -> Uuid {
        loop {
            let mut id = Uuid::ZERO;
            for (half, bytes) in id.0.chunks_mut(8).enumerate() {
                bytes.copy_from_slice(&splitmix(&mut self.ids[half]).to_be_bytes());
            }
            id.0[6] = id.0[6] & 0x0f | 0x40;
            id.0[8] = id.0[8] & 0x3f | 0x80;
            if image.topic_by_id(id).is_none() && !id.to_text().starts_with('-') {
                return id;
            }
        }
    }

    /// Chooses the replicas of new partitions among `brokers`, leader first.
    pub(crate) fn place(
        &mut self,
        brokers: Vec<UsableBroker>,
        partitions: usize,
        factor: usize,
    ) -> Result<Vec<Vec<NodeId>>, String> {
        place_new(brokers, partitions, factor, &mut self.placement)
    }
}
