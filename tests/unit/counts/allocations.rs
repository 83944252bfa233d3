//! A global allocator that counts the allocations of chosen work, and the bytes that a value holds.
#![allow(unsafe_code)] // `GlobalAlloc` is an unsafe trait.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

struct Counting;

thread_local! {
    static COUNT: Cell<u64> = const { Cell::new(0) };
    static LIVE_BYTES: Cell<i64> = const { Cell::new(0) };
}

// SAFETY: every call is forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        COUNT.set(COUNT.get() + 1);
        LIVE_BYTES.set(LIVE_BYTES.get() + layout.size() as i64);
        // SAFETY: the caller upholds the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        LIVE_BYTES.set(LIVE_BYTES.get() - layout.size() as i64);
        // SAFETY: the caller upholds the contract of `dealloc`.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

/// Runs `work`, and adds its allocations to `total`.
pub fn count<T>(total: &mut u64, work: impl FnOnce() -> T) -> T {
    let before = COUNT.get();
    let result = work();
    *total += COUNT.get() - before;
    result
}

/// Drops `value`, and returns the bytes that this frees.
pub fn bytes_held_by<T>(value: T) -> i64 {
    let before = LIVE_BYTES.get();
    drop(value);
    before - LIVE_BYTES.get()
}
