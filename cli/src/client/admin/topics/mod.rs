//! The requests behind `kq topic`, `kafka-topics.sh` and the console.

pub mod alter;
mod controller;
pub mod create;
pub mod delete;
pub mod describe;
pub mod lookup;
pub mod min_isr;
pub mod select;
pub mod trim;
pub mod trim_age;
