//! Directories, ports and settings for the nodes of a test.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

pub fn scratch(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&dir);
    std::fs::create_dir_all(&dir).unwrap();
    dir
}

/// Returns free ports below the ephemeral range (from 32768), so that outgoing connections and binds to port 0 cannot
/// take them.
pub fn ports<const N: usize>() -> [u16; N] {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    [(); N].map(|()| {
        loop {
            let number = std::process::id().wrapping_mul(100).wrapping_add(GIVEN.fetch_add(1, Ordering::Relaxed));
            let port = 12_000 + (number % 20_000) as u16;
            if TcpListener::bind(("127.0.0.1", port)).is_ok() {
                return port;
            }
        }
    })
}

/// The setting that lists nodes 1 to 3 as voters.
pub fn voters_at(at: [u16; 3]) -> String {
    let voters: Vec<String> = (1..).zip(at).map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect();
    format!("controller.quorum.voters={}", voters.join(","))
}

/// The settings of one of three combined nodes.
pub fn combined_settings(at: [u16; 3], id: i32) -> Vec<String> {
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", at[id as usize - 1]);
    // Avoids spurious elections on a machine that is busy with other tests.
    let calm = "controller.quorum.fetch.timeout.ms=1500";
    let others = [calm, "default.replication.factor=3", "min.insync.replicas=2"].map(String::from);
    [format!("node.id={id}"), voters_at(at), listeners].into_iter().chain(others).collect()
}
