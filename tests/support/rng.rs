//! The tests' random numbers. Recorded seeds depend on the sequence, so it must not change.

/// A splitmix64 generator and its state.
#[derive(Clone)]
pub struct Rng(pub u64);

impl Rng {
    /// Starts from a state that is derived from `seed`.
    pub fn new(seed: u64) -> Rng {
        Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x6b71)
    }

    /// Returns 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ z >> 31
    }

    /// Returns a number in `0..end`, or 0 if that range is empty.
    pub fn below<N: TryInto<u64> + TryFrom<u64>>(&mut self, end: N) -> N {
        let end: u64 = end.try_into().unwrap_or(0);
        let Ok(number) = N::try_from(self.bits() % end.max(1)) else { unreachable!("the number is below `end`") };
        number
    }

    /// Returns true with probability `1/n`.
    pub fn one_in(&mut self, n: i64) -> bool {
        self.below(n) == 0
    }

    /// Picks a random element.
    pub fn pick<'a, T>(&mut self, from: &'a [T]) -> &'a T {
        &from[self.below(from.len())]
    }

    /// Returns incompressible bytes.
    pub fn bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(length + 8);
        while bytes.len() < length {
            bytes.extend_from_slice(&self.bits().to_be_bytes());
        }
        bytes.truncate(length);
        bytes
    }
}
