//! Ctrl-C and SIGTERM during a run. The first signal lets the steps in progress finish, so that no broker is left half
//! restarted. A second Ctrl-C exits immediately.

use crate::topology::{Node, Role};
use kq_cli_base::failure::{Failure, INTERRUPTED, Kind};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag::register_conditional_default;
use signal_hook::iterator::{Handle, Signals};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::{io, thread};

const SIGNALS: [c_int; 2] = [SIGINT, SIGTERM];

/// While this flag is set, the signals terminate kq. Removing a handler does not restore a signal's default action, so
/// without it kq would ignore Ctrl-C after a run.
static TERMINATES: LazyLock<io::Result<Arc<AtomicBool>>> = LazyLock::new(|| {
    let flag = Arc::new(AtomicBool::new(false));
    for signal in SIGNALS {
        register_conditional_default(signal, Arc::clone(&flag))?;
    }
    Ok(flag)
});

/// Whether a run was interrupted, and which nodes it would leave stopped. Shared by all threads of the run.
#[derive(Default)]
pub(crate) struct Interrupt {
    requested: Arc<AtomicBool>,
    /// Descriptions of the nodes that may be down, by node id.
    down: Mutex<BTreeMap<i32, String>>,
}

/// Ends the signal thread when dropped, also if a step panics.
struct Watch<'a> {
    signals: Handle,
    terminates: &'a AtomicBool,
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.terminates.store(true, Ordering::SeqCst);
        self.signals.close();
    }
}

impl Interrupt {
    /// Runs `work` while another thread calls `on_first` for the first signal and `on_second` for a later Ctrl-C.
    ///
    /// # Errors
    /// The signal handlers cannot be installed, or `work` fails.
    pub(crate) fn watch(
        &self,
        on_first: impl Fn() + Send,
        on_second: impl Fn() + Send,
        work: impl FnOnce() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed = |error: &io::Error| Failure::new("SIGNAL", "cannot install the Ctrl-C handler").because(error);
        let mut signals = Signals::new(SIGNALS).map_err(|error| failed(&error))?;
        let terminates = TERMINATES.as_ref().map_err(failed)?;
        terminates.store(false, Ordering::SeqCst);
        thread::scope(|scope| {
            let _watch = Watch { signals: signals.handle(), terminates };
            scope.spawn(move || {
                for signal in signals.forever() {
                    let is_first = !self.requested.swap(true, Ordering::SeqCst);
                    // A repeated SIGTERM does not count, because `timeout` sends it twice.
                    if is_first {
                        on_first();
                    } else if signal == SIGINT {
                        on_second();
                    }
                }
            });
            work()
        })
    }

    /// Whether a signal has arrived.
    pub(crate) fn is_requested(&self) -> bool {
        self.requested.load(Ordering::SeqCst)
    }

    /// The flag behind [`Interrupt::is_requested`].
    pub(crate) fn flag(&self) -> &Arc<AtomicBool> {
        &self.requested
    }

    /// Records that kqd on `node` is stopping, stopped or starting.
    pub(crate) fn mark_down(&self, node: &Node) {
        let role = if node.is(Role::Broker) { "broker" } else { "controller" };
        self.down().insert(node.id, format!("{role} {} on {}", node.id, node.host));
    }

    /// Records that kqd on `node` is ready.
    pub(crate) fn mark_up(&self, node: &Node) {
        self.down().remove(&node.id);
    }

    /// The failure of an interrupted run. It names the nodes that may be down.
    pub(crate) fn failure(&self, message: &str) -> Failure {
        let down: Vec<String> = self.down().values().cloned().collect();
        let message =
            if down.is_empty() { message.to_owned() } else { format!("{message}; {} may be down", down.join(", ")) };
        interrupted(message)
    }

    fn down(&self) -> MutexGuard<'_, BTreeMap<i32, String>> {
        self.down.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A failure with exit code 130.
pub(crate) fn interrupted(message: impl Into<String>) -> Failure {
    Failure { kind: Kind::Interrupted, ..Failure::new(INTERRUPTED, message) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::Topology;
    use std::path::Path;

    #[test]
    fn the_failure_names_the_nodes_that_have_not_come_back() {
        let text = "[cluster]\nname = \"prod\"\n[[nodes]]\nid = 1\nhost = \"kq1\"\n[[nodes]]\nid = 2\nhost = \"kq2\"\n\
                    [[nodes]]\nid = 3\nhost = \"kq3\"\n";
        let topology = Topology::read(Path::new("cluster.toml"), text).unwrap();
        let interrupt = Interrupt::default();
        assert_eq!(interrupt.failure("interrupted").message, "interrupted");
        topology.nodes.iter().for_each(|node| interrupt.mark_down(node));
        interrupt.mark_up(&topology.nodes[0]);
        let failure = interrupt.failure("interrupted");
        assert_eq!(failure.message, "interrupted; broker 2 on kq2, broker 3 on kq3 may be down");
        assert_eq!(failure.kind.exit_code(), 130);
    }
}
