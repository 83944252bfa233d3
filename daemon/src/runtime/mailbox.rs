//! A queue from worker threads to the event loop. The loop takes all items at once and is woken only once
//! for them.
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
    queue: Mutex<Queue<T>>,
    wake: OwnedFd,
}

#[derive(Debug)]
struct Queue<T> {
    items: Vec<T>,
    is_signalled: bool,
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
        let queue = Mutex::new(Queue { items: Vec::new(), is_signalled: false });
        Ok(Mailbox { shared: Arc::new(Shared { queue, wake }) })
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
        self.post_deferrable(more, || false);
    }

    /// Like [`Mailbox::post_all`], but leaves the wakeup to a later post if `is_followed` says that one is certain.
    pub fn post_deferrable(&self, more: impl IntoIterator<Item = T>, is_followed: impl FnOnce() -> bool) {
        let mut queue = self.shared.queue.lock().unwrap_or_else(PoisonError::into_inner);
        queue.items.extend(more);
        if !queue.is_signalled && !queue.items.is_empty() && !is_followed() {
            queue.is_signalled = true;
            // The write fails only if the counter would overflow, and then a wakeup is already pending.
            let _ = rustix::io::write(&self.shared.wake, &1u64.to_be_bytes());
        }
    }

    /// Moves all items into `out`, which must be empty. The allocation of `out` is reused for later items.
    pub fn take(&self, out: &mut Vec<T>) {
        debug_assert!(out.is_empty());
        let mut queue = self.shared.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let mut counter = [0; 8];
        let _ = rustix::io::read(&self.shared.wake, &mut counter);
        queue.is_signalled = false;
        std::mem::swap(&mut queue.items, out);
    }
}

#[cfg(test)]
mod tests {
    use super::Mailbox;
    use rustix::event::{PollFd, PollFlags, Timespec, poll};

    #[test]
    fn a_deferred_wakeup_comes_with_the_next_post() {
        let mailbox = Mailbox::new().unwrap();
        let is_readable =
            || poll(&mut [PollFd::new(&mailbox.fd(), PollFlags::IN)], Some(&Timespec::default())) == Ok(1);
        mailbox.post_deferrable([1], || true);
        assert!(!is_readable());
        mailbox.post(2);
        assert!(is_readable());
        let mut items = Vec::new();
        mailbox.take(&mut items);
        assert_eq!((items, is_readable()), (vec![1, 2], false));
    }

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
