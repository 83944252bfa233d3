//! The comparison of kqd with Apache Kafka.

pub mod bench;
pub mod broker;
pub mod broker_config;
pub mod child;
pub mod disk;
pub mod groups;
pub mod jars;
pub mod limits;
pub mod load;
pub mod measure;
pub mod plan;
pub mod process;
pub mod readiness;
pub mod report;
pub mod rows;
pub mod secure;
pub mod share;
pub mod svg;
pub mod target;
pub mod tools;
pub mod transactions;
pub mod trio;
pub mod warm_up;
pub mod work;
