//! A schema registry with Confluent's REST API and storage format. It has no sockets, files, threads or clock.
//!
//! ```text
//! api      REST requests: routes, rights, reads, and the records that a change needs
//! store    the records of `_schemas`, and the state that replaying them builds
//! merge    the records that keep a fenced cluster's IDs in a fail-back
//! format   Avro, JSON Schema and Protobuf: parsing, reprinting, compatibility, decoding and encoding
//! frame    the schema ID in front of a record's key or value, or in a header
//! schema   a schema as it is stored and sent
//! error    Confluent's error codes
//! ```
//!
//! kqd serves [`api`] over HTTP and keeps a [`store::Registry`] up to date with the topic. kq uses [`Parsed`] and
//! [`frame`] to decode and encode records. Begin with [`api`], or with the frame of a record:
//!
//! ```
//! use kq_registry::frame::{Framed, SchemaId};
//!
//! let value = [0, 0, 0, 0, 7, 2, b'a'];
//! assert_eq!(Framed::parse(&value, None).map(|framed| framed.id), Some(SchemaId::Id(7)));
//! ```

#![warn(unreachable_pub)]

pub mod api;
mod error;
mod format;
pub mod frame;
pub mod merge;
mod schema;
pub mod store;

pub use error::Error;
pub use format::{Omission, Origin, Parsed, PlainMessage, ProtoFiles, SCHEMA_BYTES_MAX};
pub use schema::{Guid, Reference, Schema, SchemaType};
