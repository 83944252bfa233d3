//! The tables and the live view of `kq top`.

pub(crate) mod sample;
pub(crate) mod screen;
