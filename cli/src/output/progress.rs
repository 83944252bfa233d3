//! Progress bars on stderr, shown only on a terminal, and progress lines for logs.

use super::{Ui, print_message, printable};
use indicatif::{HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle, WeakProgressBar};
use kq_cli_base::failure::Failure;
use kq_cli_base::report::{ProgressFn, Reporter};
use std::fmt::Write;
use std::io::IsTerminal;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The time between two progress lines in a log.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// The bars that may be on the screen, oldest first.
static BARS: Mutex<Vec<WeakProgressBar>> = Mutex::new(Vec::new());

/// Hides the current bar, if any, while `print` writes to stderr.
pub(crate) fn suspend(print: impl FnOnce()) {
    let bar = BARS.lock().unwrap_or_else(PoisonError::into_inner).iter().rev().find_map(WeakProgressBar::upgrade);
    match bar {
        Some(bar) => bar.suspend(print),
        None => print(),
    }
}

/// A progress display that is cleared on drop.
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
}

impl Progress {
    /// A bar to `total`, or a spinner when `total` is 0.
    pub(crate) fn new(what: &str, total: u64, visible: bool) -> Self {
        if !visible {
            return Progress { bar: None };
        }
        let bar = ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::stderr_with_hz(10));
        let template = if total == 0 {
            "{msg} {human_pos} ({rate}/s, {elapsed})"
        } else {
            "{msg} [{wide_bar}] {human_pos}/{human_len} ({rate}/s{left})"
        };
        bar.set_style(style(template));
        bar.set_message(what.to_string());
        let mut bars = BARS.lock().unwrap_or_else(PoisonError::into_inner);
        bars.retain(|other| other.upgrade().is_some());
        bars.push(bar.downgrade());
        Progress { bar: Some(bar) }
    }

    /// Like [`Progress::new`], formatted as bytes.
    pub(crate) fn bytes(what: &str, total: u64, visible: bool) -> Self {
        let progress = Progress::new(what, total, visible);
        let template = match total {
            0 => "{msg} {bytes} ({bytes_per_sec}, {elapsed})",
            _ => "{msg} [{wide_bar}] {bytes}/{total_bytes} ({bytes_per_sec}{left})",
        };
        if let Some(bar) = &progress.bar {
            bar.set_style(style(template));
        }
        progress
    }

    /// Sets the position.
    pub(crate) fn at(&self, done: u64) {
        if let Some(bar) = &self.bar {
            bar.set_position(done);
        }
    }

    /// Prints a line above the bar.
    pub(crate) fn line(&self, text: &str) {
        let text = printable(text);
        match &self.bar {
            Some(bar) => bar.println(text),
            None => eprintln!("{text}"),
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

fn style(template: &str) -> ProgressStyle {
    // The built-in rate has four decimals.
    let rate = |state: &ProgressState, out: &mut dyn Write| {
        let _ = write!(out, "{:.0}", state.per_sec());
    };
    let left = |state: &ProgressState, out: &mut dyn Write| {
        let _ = out.write_str(&time_left(state.eta()));
    };
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    style.with_key("rate", rate).with_key("left", left).progress_chars("=> ")
}

/// The estimate is zero until there is progress to measure, so it is shown only from one second.
fn time_left(estimate: Duration) -> String {
    if estimate.as_secs() == 0 { String::new() } else { format!(", {:#} left", HumanDuration(estimate)) }
}

/// For a command that usually runs in CI: without a terminal, progress is a line every few seconds.
pub(crate) struct LoggedProgress<'a>(pub &'a Ui);

impl Reporter for LoggedProgress<'_> {
    fn note(&self, text: &str) {
        self.0.note(text);
    }

    fn warn(&self, text: &str) {
        self.0.warn(text);
    }

    fn error(&self, failure: &Failure) {
        self.0.error(failure);
    }

    fn progress(&self, what: &str, total: u64) -> ProgressFn {
        if std::io::stderr().is_terminal() || !self.0.prints_notices() {
            return Reporter::progress(self.0, what, total);
        }
        let what = what.to_owned();
        let last = Mutex::new(Instant::now());
        Box::new(move |done| {
            let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
            if last.elapsed() >= LINE_INTERVAL {
                *last = Instant::now();
                print_message(&format!("{what}: {done} of {total}"));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_time_is_shown_without_an_estimate() {
        let texts = [0, 400, 5_000, 180_000].map(|ms| time_left(Duration::from_millis(ms)));
        assert_eq!(texts, ["", "", ", 5s left", ", 3m left"]);
    }
}
