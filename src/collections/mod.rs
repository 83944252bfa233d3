//! Alternatives to the generic code of the standard library that takes longest to compile or to run.
//!
//! Each `BTreeMap` type, each call of a sort with a closure, and each `collect` into a `BTreeMap` or a `BTreeSet` gets its
//! own copy of a large algorithm. docs/contributing.md says how to measure that. This module is public only for kq's other
//! crates, and is no interface.

mod collect;
mod lookup_map;
mod small_map;
mod sort;
mod zeros;

pub use collect::{CollectMap, CollectSet};
pub(crate) use lookup_map::LookupMap;
pub(crate) use small_map::SmallMap;
pub use sort::SharedSort;
pub(crate) use zeros::resize_with_zeros;
