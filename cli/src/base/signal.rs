//! Stop flags that are set by Ctrl-C and other signals.

use crate::failure::Failure;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::ffi::c_int;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

/// Set together with any flag of [`stop_flag_on`].
static STOPPING: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Whether a signal has asked the command to stop. Long waits deep inside the client end early then.
pub fn is_stopping() -> bool {
    STOPPING.load(Ordering::Relaxed)
}

/// Returns a flag that Ctrl-C and SIGTERM set. A second Ctrl-C exits immediately.
///
/// # Errors
/// If the signal handlers cannot be installed.
pub fn stop_flag() -> Result<Arc<AtomicBool>, Failure> {
    stop_flag_on(&[SIGINT, SIGTERM])
}

/// Like [`stop_flag`], but set by the given signals.
///
/// # Errors
/// See [`stop_flag`].
pub fn stop_flag_on(signals: &[c_int]) -> Result<Arc<AtomicBool>, Failure> {
    let stop = Arc::default();
    // Register this before the handler that sets the flag, or the first Ctrl-C would exit. It applies only to SIGINT,
    // because `timeout` and a closing terminal may send their signals twice.
    signal_hook::flag::register_conditional_shutdown(SIGINT, 130, Arc::clone(&stop)).map_err(signal_error)?;
    register_signals(&stop, signals)?;
    register_signals(&STOPPING, signals)?;
    Ok(stop)
}

/// Like [`stop_flag_on`], but ignores a second Ctrl-C. For commands that must clean up.
///
/// # Errors
/// See [`stop_flag`].
pub fn graceful_stop_flag_on(signals: &[c_int]) -> Result<Arc<AtomicBool>, Failure> {
    let stop = Arc::default();
    register_signals(&stop, signals)?;
    Ok(stop)
}

fn register_signals(stop: &Arc<AtomicBool>, signals: &[c_int]) -> Result<(), Failure> {
    signals
        .iter()
        .try_for_each(|signal| signal_hook::flag::register(*signal, Arc::clone(stop)).map(drop))
        .map_err(signal_error)
}

fn signal_error(error: std::io::Error) -> Failure {
    Failure::new("SIGNAL", "cannot install the Ctrl-C handler").because(error)
}
