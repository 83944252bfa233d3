//! The kq and kqd that the stories run and deploy. They are copies without symbols, which are a third of the bytes.

use crate::private::run;
use crate::release::OWN;
use std::fs;
use std::path::Path;
use std::sync::OnceLock;

/// The directory of the copies, next to the stories' homes.
pub const DIR: &str = "programs";
/// An overlay layer with the programs where a deployment puts them. It is in the test's private `/run`.
pub const RELEASE_LAYER: &str = "/run/release-layer";

static KQ: OnceLock<String> = OnceLock::new();

/// Makes the copies, once for all workers.
pub fn copy_to(dir: &Path) -> Result<(), String> {
    let copies = dir.join(DIR);
    fs::create_dir_all(&copies).map_err(|error| format!("{}: {error}", copies.display()))?;
    for name in ["kq", "kqd"] {
        let built = Path::new(env!("CARGO_BIN_EXE_kq")).with_file_name(name);
        run("strip", &["-o", &copies.join(name).to_string_lossy(), &built.to_string_lossy()])?;
    }
    Ok(())
}

/// Makes a worker use the copies, and fills its [`RELEASE_LAYER`].
pub fn use_from(dir: &Path) {
    let copies = dir.join(DIR).display().to_string();
    KQ.set(format!("{copies}/kq")).expect("one call");

    // kq does not send a file that the host has with the same size and time.
    let release = format!("{RELEASE_LAYER}/opt/kq/releases/{OWN}");
    fs::create_dir_all(&release).expect("a directory");
    run("cp", &["-a", &copies, &format!("{release}/bin")]).expect("a copy");
}

/// The path of kq. kqd is next to it.
pub fn kq_path() -> &'static str {
    KQ.get().expect("a worker")
}
