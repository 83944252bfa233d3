//! Alternatives to the generic code of the standard library that takes longest to compile or to run.
//!
//! Each `BTreeMap` type, each call of a sort with a closure, and each `collect` into a `BTreeMap` or a `BTreeSet` gets its
//! own copy of a large algorithm.
//!
//! | Instead of | Use | Where |
//! |---|---|---|
//! | `BTreeMap` | `SmallMap`, a sorted vector | Only if the number of keys is bounded by nodes or log directories |
//! | `collect` into a `BTreeMap` or a `BTreeSet` | `collect_map`, `collect_set` | Outside the path of a record |
//! | `sort_by`, `sort_by_key` | `shared_sort_by`, `shared_sort_by_key` | Outside the path of a record |
//!
//! To find the largest sources, add up the sizes of the functions by name:
//!
//! ```sh
//! nm -SC -td "$(ls -t target/ci/deps/libkq-*.rlib | head -n 1)" |
//!   awk '$3 ~ /[tT]/ { size = $2; $1 = $2 = $3 = ""; sum[$0] += size } END { for (name in sum) print sum[name], name }' | sort -n | tail
//! ```

mod collect;
mod lookup_map;
mod small_map;
mod sort;
mod zeros;

pub use collect::{CollectMap, CollectSet};
pub use lookup_map::LookupMap;
pub use small_map::SmallMap;
pub use sort::SharedSort;
pub use zeros::resize_with_zeros;
