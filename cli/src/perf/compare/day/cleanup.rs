//! Undoes changes to the machine. A separate process does so, because kq may be killed or get a second Ctrl-C.

use crate::compare::child::wait;
use kq_cli_base::failure::Failure;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// Collects a command from each line, and runs them in reverse order at the end of the input.
const SCRIPT: &str = r#"trap '' HUP INT TERM PIPE; all=; while read -r line; do all="$line; $all"; done; eval "$all""#;
/// After this time, the process continues in the background.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Shell commands that run when this is dropped or kq exits, the latest first.
pub(super) struct Cleanup(Child);

impl Cleanup {
    pub(crate) fn start() -> Result<Cleanup, Failure> {
        let mut command = Command::new("sh");
        command.args(["-c", SCRIPT]).stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0);
        command.spawn().map(Cleanup).map_err(|error| Failure::new("CHILD", "cannot start sh").because(error))
    }

    pub(crate) fn add(&mut self, command: &str) -> Result<(), Failure> {
        assert!(!command.contains('\n'), "a cleanup command has one line");
        let input = self.0.stdin.as_mut().expect("the pipe is open until the drop");
        let line = format!("{command}\n");
        input
            .write_all(line.as_bytes())
            .map_err(|error| Failure::new("CHILD", "the cleanup process has exited").because(error))
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = wait(&mut self.0, TIMEOUT, &AtomicBool::new(false));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_run_in_reverse_order_despite_failures() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("order");
        let mut cleanup = Cleanup::start().unwrap();
        for number in 1..=2 {
            cleanup.add(&format!("echo {number} >>'{}'; false", file.display())).unwrap();
        }
        assert!(!file.exists());

        drop(cleanup);
        assert_eq!(std::fs::read_to_string(file).unwrap(), "2\n1\n");
    }
}
