//! The Kafka client of the CLI, in four layers. Each imports only those before it:
//!
//! 1. [`connection`] reaches the brokers. Only this layer has methods of `Kafka`.
//! 2. [`records`] produces and consumes.
//! 3. [`admin`] describes and changes one kind of resource at a time.
//! 4. [`procedures`] combines those requests into plans, waits and reports.

pub mod admin;
pub mod connection;
pub mod procedures;
pub mod records;
