//! The Kafka client of the CLI, and the work that needs only brokers. It returns values and knows no terminal.
//!
//! Begin with [`connection::Kafka`], and then with a file in [`admin`]. A module never imports from a higher layer
//! (`tests/unit/tidy` checks this):
//!
//! ```text
//!  4  resources         compares files with a cluster, and applies them
//!  4  push              delivers the records of a share group to a receiver
//!  4  log_files         reads the files of a log directory
//!  3  procedures        combines requests into plans, waits and reports
//!  2  admin             describes and changes one kind of resource at a time
//!  1  records           produces and consumes
//!  0  connection        reaches the brokers; only this layer has methods of Kafka
//! ```

#![warn(unreachable_pub)]

pub mod admin;
pub mod connection;
pub mod log_files;
pub mod procedures;
pub mod push;
pub mod records;
pub mod resources;

#[cfg(test)]
#[path = "../../../tests/support/rng.rs"]
pub mod rng;
