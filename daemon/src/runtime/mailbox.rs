//! A queue from worker threads to the event loop. The loop takes all items at once and is woken only when the queue
//! becomes non-empty.
//!
//! The queue needs no limit of its own, because it is bounded by the work that the loop has submitted.

use rustix::event::{EventfdFlags, eventfd};
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

/// A queue with an eventfd for wakeups. Clones share the same queue.
#[derive(Debug)]
pub struct Mailbox<T> {
    shared: Arc<Shared<T>>,
}

#[derive(Debug)]
struct Shared<T> {
    items: Mutex<Vec<T>>,
    wake: OwnedFd,
}

impl<T> Clone for Mailbox<T> {
    fn clone(&self) -> Self {
        Mailbox { shared: Arc::clone(&self.shared) }
    }
}

impl<T> Mailbox<T> {
    /// # Errors
    /// Fails if the process is out of file descriptors.
    pub fn new() -> io::Result<Self> {
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        Ok(Mailbox { shared: Arc::new(Shared { items: Mutex::new(Vec::new()), wake }) })
    }

    /// A descriptor that is readable while the queue has items.
    pub fn fd(&self) -> BorrowedFd<'_> {
        self.shared.wake.as_fd()
    }

    pub fn post(&self, item: T) {
        self.post_all(std::iter::once(item));
    }

    /// Adds items, waking the loop once.
    pub fn post_all(&self, more: impl IntoIterator<Item = T>) {
        let mut items = self.shared.items.lock().unwrap_or_else(PoisonError::into_inner);
        let was_empty = items.is_empty();
        items.extend(more);
        if was_empty && !items.is_empty() {
            // The write fails only if the counter would overflow, and then a wakeup is already pending.
            let _ = rustix::io::write(&self.shared.wake, &1u64.to_be_bytes());
        }
    }

    /// Moves all items into `out`, which must be empty. The allocation of `out` is reused for later items.
    pub fn take(&self, out: &mut Vec<T>) {
        debug_assert!(out.is_empty());
        let mut items = self.shared.items.lock().unwrap_or_else(PoisonError::into_inner);
        let mut counter = [0; 8];
        let _ = rustix::io::read(&self.shared.wake, &mut counter);
        std::mem::swap(&mut *items, out);
    }
}

#[cfg(test)]
mod tests {
    use super::Mailbox;

    #[test]
    fn items_come_in_order_and_once() {
        let mailbox = Mailbox::new().unwrap();
        let poster = mailbox.clone();
        std::thread::spawn(move || (0..100).for_each(|i| poster.post(i))).join().unwrap();
        let mut out = Vec::new();
        mailbox.take(&mut out);
        assert_eq!(out, (0..100).collect::<Vec<_>>());
        out.clear();
        mailbox.take(&mut out);
        assert!(out.is_empty());
    }
}
