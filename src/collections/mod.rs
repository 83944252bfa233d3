//! Alternatives to the generic code of the standard library that takes longest to compile.
//!
//! Each `BTreeMap` type, each call of a sort with a closure, and each `collect` into a `BTreeMap` gets its own copy of a
//! large algorithm. docs/contributing.md says how to measure that.

mod collect;
mod small_map;
mod sort;

pub(crate) use collect::CollectMap;
pub(crate) use small_map::SmallMap;
pub(crate) use sort::SharedSort;
