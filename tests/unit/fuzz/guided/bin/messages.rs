//! libFuzzer's entry point for `../messages.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::messages::check(input);
});
