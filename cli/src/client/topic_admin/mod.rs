//! Topic administration: the requests, planning and polling behind `kq topic`, `kafka-topics.sh` and the console.

pub mod alter;
mod controller;
pub mod create;
pub mod delete;
pub mod describe;
pub mod elect;
pub mod lookup;
pub mod reassign;
pub mod replication;
pub mod select;
pub mod trim;
