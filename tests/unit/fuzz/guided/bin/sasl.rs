//! libFuzzer's entry point for `../sasl.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::sasl::check(input);
});
