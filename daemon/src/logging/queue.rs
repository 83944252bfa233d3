//! A bounded queue of log messages, with a thread that writes them. An output that hangs stops only that thread.

use super::line::Line;
use crate::runtime::clock::wall_us;
use kq_base::event::Level;
use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const QUEUE_BYTES_MAX: usize = 8 << 20;

/// The lines that all queues have dropped.
pub(super) static DROPPED: AtomicU64 = AtomicU64::new(0);

#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    added: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct State {
    messages: VecDeque<Message>,
    bytes: usize,
    added: u64,
    written: u64,
    /// The value of `written` at which a flush has timed out.
    hung_at: Option<u64>,
}

struct Message {
    time_ms: i64,
    level: Level,
    text: String,
    dropped_after: u64,
}

impl Queue {
    pub(crate) fn start(name: &str, write: impl FnMut(Line<'_>) + Send + 'static) -> io::Result<Arc<Queue>> {
        let queue = Arc::new(Queue::default());
        let served = Arc::clone(&queue);
        std::thread::Builder::new().name(name.to_owned()).spawn(move || served.serve(write))?;
        Ok(queue)
    }

    /// Adds a message, or counts it as dropped if the queue is full.
    pub(crate) fn push(&self, level: Level, text: &str) {
        let mut state = self.lock();
        if state.bytes >= QUEUE_BYTES_MAX
            && let Some(last) = state.messages.back_mut()
        {
            last.dropped_after += 1;
            DROPPED.fetch_add(1, Ordering::Relaxed);
            return;
        }
        state.bytes += size_of::<Message>() + text.len();
        state.added += 1;
        state.messages.push_back(Message { time_ms: wall_us() / 1000, level, text: text.to_owned(), dropped_after: 0 });
        drop(state);
        self.added.notify_one();
    }

    /// Waits until the messages so far are written, and returns whether they are. A write that hangs is awaited once.
    pub(crate) fn flush(&self, timeout: Duration) -> bool {
        let state = self.lock();
        let target = state.added;
        let is_pending = |state: &mut State| state.written < target && state.hung_at != Some(state.written);
        let (mut state, _) =
            self.written.wait_timeout_while(state, timeout, is_pending).unwrap_or_else(PoisonError::into_inner);
        if state.written < target {
            state.hung_at = Some(state.written);
        }
        state.written >= target
    }

    fn serve(&self, mut write: impl FnMut(Line<'_>)) {
        let mut state = self.lock();
        loop {
            let Some(Message { time_ms, level, text, dropped_after }) = state.messages.pop_front() else {
                state = self.added.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            state.bytes -= size_of::<Message>() + text.len();
            drop(state);
            write(Line { time_ms, level, message: &text });
            if dropped_after > 0 {
                let message = format!("dropped {dropped_after} log messages here, because this output was blocked");
                write(Line { time_ms, level: Level::Warn, message: &message });
            }
            state = self.lock();
            state.written += 1;
            self.written.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hung_output_blocks_no_caller_and_reports_the_gap() {
        // Each write blocks until the test receives its line.
        let (sender, lines) = std::sync::mpsc::sync_channel::<String>(0);
        let queue = Queue::start("test", move |line| drop(sender.send(line.message.to_owned()))).unwrap();
        let text = "x".repeat(QUEUE_BYTES_MAX / 4);
        (0..10).for_each(|_| queue.push(Level::Info, &text));
        assert!(!queue.flush(Duration::from_millis(10)));
        assert!(DROPPED.load(Ordering::Relaxed) >= 5);
        assert!(lines.iter().any(|line| line.starts_with("dropped ")));
    }
}
