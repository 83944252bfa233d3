//! Ends a start that is about to exceed the hard memory limit. The kernel would kill it without a word, and again at every start.
//!
//! To the logs, this is like a kill: they need no cleanup, and the next start continues their recovery.

use crate::logging;
use crate::runtime::memory;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(2);
const EXIT_CODE: i32 = 2;

/// Watches until it is dropped.
pub(crate) struct StartWatch {
    _ends: Sender<()>,
}

impl StartWatch {
    pub(crate) fn begin() -> Result<StartWatch, String> {
        let (sender, ended) = channel();
        let limit = memory::hard_limit().0;
        let bytes_max = limit - memory::hard_limit().margin();
        let watch = move || {
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let used = memory::usage().bytes;
                if used >= bytes_max {
                    exit(limit, used);
                }
            }
        };
        if !memory::may_swap() {
            let thread = std::thread::Builder::new().name("kqd-start".to_owned());
            thread.spawn(watch).map_err(|e| format!("cannot start a thread: {e}"))?;
        }
        Ok(StartWatch { _ends: sender })
    }
}

/// What has been loaded is state, which gets a third of the limit.
fn exit(limit: u64, used: u64) -> ! {
    let why = format!(
        "the start has used {} MiB of the memory limit of {} MiB, and has not loaded all logs and metadata yet; nothing \
         was deleted (hint: raise the limit to at least {} MiB)",
        used >> 20,
        limit >> 20,
        3 * (limit >> 20)
    );
    logging::print_failure(&why);
    tracing::error!("cannot start: {why}");
    logging::flush();
    std::process::exit(EXIT_CODE)
}
