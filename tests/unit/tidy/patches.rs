//! Without `--locked`, `cargo install` ignores the lock file, and may pick versions that the patched crates do not fit.

use crate::none;
use crate::tree::files;

#[test]
fn install_commands_use_the_lock_file() {
    let mut wrong = Vec::new();
    for file in files().iter().filter(|file| file.ending() == "md" || file.path.starts_with("config/")) {
        for (at, line) in file.text.lines().enumerate() {
            if line.contains("cargo install ") && !line.contains("--locked") {
                wrong.push(format!("{}:{}: {line}", file.path, at + 1));
            }
        }
    }
    none(&wrong, "add --locked");
}
