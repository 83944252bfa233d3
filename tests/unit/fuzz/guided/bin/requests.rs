//! libFuzzer's entry point for `../requests.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::requests::check(input);
});
