//! The program `kq`.

fn main() -> std::process::ExitCode {
    kq_cli::main()
}
