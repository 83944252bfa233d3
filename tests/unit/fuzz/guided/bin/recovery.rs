//! libFuzzer's entry point for `../recovery.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::recovery::check(input);
});
