//! What the simulator needs from the product: random numbers that a seed repeats, and flaws that it must detect.

mod planted;
mod random;

pub use planted::Flaw;
#[cfg(feature = "flaws")]
pub use planted::Planted;
pub use random::splitmix;
