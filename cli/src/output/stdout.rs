//! Writes formatted records to standard output.

use super::written;
use kq_cli_base::failure::Failure;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::Write;

/// Size at which buffered output is written to stdout.
pub(crate) const OUT_BYTES: usize = 64 << 10;

/// Writes directly to stdout, bypassing the `Ui` buffer so that records appear immediately. A closed pipe ends the
/// command quietly.
pub(crate) fn write_out(out: &mut Vec<u8>) -> Result<(), Failure> {
    let mut stdout = std::io::stdout().lock();
    written(stdout.write_all(out).and_then(|()| stdout.flush()))?;
    out.clear();
    Ok(())
}

/// Whether the read end of stdout is closed (`kq … | head`). This detects it while there are no records to write.
pub(crate) fn is_stdout_closed() -> bool {
    let stdout = std::io::stdout();
    let mut fds = [PollFd::new(&stdout, PollFlags::empty())];
    poll(&mut fds, Some(&Timespec::default())).is_ok() && fds[0].revents().contains(PollFlags::ERR)
}
