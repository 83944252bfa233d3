//! The types and formats that every other crate of kq uses. Nothing here knows a broker.
//!
//! | Module | Contents |
//! |---|---|
//! | [`types`] | IDs, offsets, times and Kafka's error codes |
//! | [`wire`] | The codec of Kafka's protocol, and [`message!`], which declares a request or a response |
//! | [`record`] | Record batches, their compression and validation, and the state of their producers |
//! | [`event`] | The values that the core's inputs and effects carry |
//! | [`limits`] | Memory pools, backoff and rate limits |
//! | [`monitoring`] | Log messages, metrics and the evidence of health |
//! | [`simulation`] | Seeded random numbers, and the flaws that tests plant |
//! | [`collections`] | Collections that compile or run faster than the standard ones |
//!
//! Begin with [`record`]. The formats work on their own, as they do in the CLI:
//!
//! ```
//! use kq_base::record::{Builder, Codec, decode};
//!
//! let mut builder = Builder::new(Codec::Lz4, None);
//! builder.push(1_700_000_000_000, Some(b"order-1"), Some(b"paid"), &[]);
//! let batch = builder.finish();
//!
//! let records = decode(&batch, 1 << 20)?;
//! let record = records.iter().next().expect("the batch has a record")?;
//! assert_eq!(record.value, Some(&b"paid"[..]));
//! # Ok::<(), kq_base::record::RecordError>(())
//! ```

#![warn(unreachable_pub)]

pub mod collections;
pub mod event;
pub mod limits;
pub mod monitoring;
pub mod record;
pub mod simulation;
pub mod types;
pub mod wire;

#[cfg(test)]
#[path = "../../tests/support/rng.rs"]
pub mod rng;
