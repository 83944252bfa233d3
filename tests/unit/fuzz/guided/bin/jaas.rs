//! libFuzzer's entry point for `../jaas.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kq_fuzz::jaas::check(input);
});
