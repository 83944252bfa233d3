//! Passes the optimization level to the crate, which has no other way to know it.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=KQD_OPT_LEVEL={}", std::env::var("OPT_LEVEL").expect("cargo sets it"));
}
