//! Microbenchmarks of the request path: codec, batch validation, `Engine::step` and index lookup.
//!
//! Run `cargo bench --bench micro`, or `cargo bench --bench micro -- codec` for a subset. With
//! `--steps produce|fetch COUNT`, it only handles that many requests, for `instructions.py`.

#![allow(clippy::disallowed_methods, reason = "divan reads the clock")]

#[path = "../support/node.rs"]
pub mod test_node;

mod batch;
mod codec;
mod log;
mod node;

use kq_base::record::{Builder, Codec};

fn main() {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [flag, request, count] if flag == "--steps" => node::run_steps(request, count.parse().expect("a step count")),
        _ => divan::main(),
    }
}

/// Builds a batch of `records` records with `bytes` bytes each.
fn build_batch(records: usize, bytes: usize) -> Vec<u8> {
    let mut builder = Builder::new(Codec::None, None);
    let value = vec![0x5a; bytes];
    (0..records).for_each(|_| builder.push(1, None, Some(&value), &[]));
    builder.finish()
}

/// Record count and record size of a tiny, a default and a large batch.
const SIZES: [(usize, usize); 3] = [(1, 100), (16, 1024), (1000, 1024)];
