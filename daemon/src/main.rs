//! Entry point of `kqd`. The implementation is in the library crate.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // With huge pages set to `always`, the allocator's sparse arenas would become resident 2 MiB at a time. A kernel
    // that refuses the call only uses more memory.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    kqd::main(std::env::args_os().skip(1))
}
