//! Entry point of `kqd`. The implementation is in the library crate.

fn main() -> std::process::ExitCode {
    kqd::main(std::env::args_os().skip(1))
}
