//! The tables and the live view of `kq top`.

pub mod sample;
pub mod screen;
