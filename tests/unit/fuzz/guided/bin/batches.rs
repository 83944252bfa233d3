//! libFuzzer's entry point for `../batches.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::batches::check(input);
});
