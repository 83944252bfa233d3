//! libFuzzer's entry point for `../properties.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::properties::check(input);
});
