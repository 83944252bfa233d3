//! The live view of `kq top`.

pub mod gauges;
pub mod sample;
pub mod sampler;
pub mod screen;
