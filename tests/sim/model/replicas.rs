//! A set of replicas.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

pub const REPLICAS_MAX: usize = 4;

/// A replica's index, below [`REPLICAS_MAX`].
pub type Id = usize;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Replicas(u8);

impl Replicas {
    pub const NONE: Replicas = Replicas(0);

    pub fn first(count: usize) -> Replicas {
        Replicas((1 << count) - 1)
    }

    pub fn only(id: Id) -> Replicas {
        Replicas(1 << id)
    }

    pub fn contains(self, id: Id) -> bool {
        self.0 >> id & 1 == 1
    }

    pub fn with(self, id: Id) -> Replicas {
        self | Replicas::only(id)
    }

    pub fn without(self, id: Id) -> Replicas {
        self - Replicas::only(id)
    }

    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Has bit `16 * id` set for each member.
    pub fn spread(self) -> u64 {
        (u64::from(self.0) * 0x0000_2000_4000_8001) & 0x0001_0001_0001_0001
    }

    pub fn iter(self) -> impl Iterator<Item = Id> {
        (0..REPLICAS_MAX).filter(move |id| self.contains(*id))
    }

    pub fn subsets(self) -> impl Iterator<Item = Replicas> {
        (0..=self.0).filter(move |bits| bits & !self.0 == 0).map(Replicas)
    }

    pub fn filter(self, is_wanted: impl Fn(Id) -> bool) -> Replicas {
        self.iter().filter(|id| is_wanted(*id)).fold(Replicas::NONE, Replicas::with)
    }
}

impl BitOr for Replicas {
    type Output = Replicas;

    fn bitor(self, other: Replicas) -> Replicas {
        Replicas(self.0 | other.0)
    }
}

impl BitAnd for Replicas {
    type Output = Replicas;

    fn bitand(self, other: Replicas) -> Replicas {
        Replicas(self.0 & other.0)
    }
}

impl Sub for Replicas {
    type Output = Replicas;

    fn sub(self, other: Replicas) -> Replicas {
        Replicas(self.0 & !other.0)
    }
}

impl fmt::Debug for Replicas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
