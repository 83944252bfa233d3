//! A queue to a thread that waits on epoll. The thread takes all items at once, and a post costs a system call only if
//! the thread is asleep.
//!
//! The queue needs no limit of its own, because it is bounded by the requests and jobs in flight.

use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{EventfdFlags, eventfd};
use rustix::fd::OwnedFd;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A queue with an eventfd for wakeups. Clones share the same queue.
#[derive(Debug)]
pub(crate) struct Mailbox<T> {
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
    /// The receiver may be waiting, and no post has woken it yet.
    needs_wakeup: bool,
}

/// Posts one kind of message to a [`Mailbox`], without knowing the type of its items.
pub(crate) struct Sender<M>(Arc<PostAll<M>>);

type PostAll<M> = dyn Fn(&mut dyn Iterator<Item = M>) + Send + Sync;

impl<M> Clone for Sender<M> {
    fn clone(&self) -> Self {
        Sender(Arc::clone(&self.0))
    }
}

impl<M> Sender<M> {
    pub(crate) fn post(&self, message: M) {
        self.post_all(std::iter::once(message));
    }

    /// Adds messages, taking the lock and waking the receiver once.
    pub(crate) fn post_all(&self, mut messages: impl Iterator<Item = M>) {
        (self.0)(&mut messages);
    }
}

impl<T> Clone for Mailbox<T> {
    fn clone(&self) -> Self {
        Mailbox { shared: Arc::clone(&self.shared) }
    }
}

impl<T> Mailbox<T> {
    /// # Errors
    /// Fails if the process is out of file descriptors.
    pub(crate) fn new() -> io::Result<Self> {
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let queue = Mutex::new(Queue { items: Vec::new(), needs_wakeup: false });
        Ok(Mailbox { shared: Arc::new(Shared { queue, wake }) })
    }

    /// Makes posts wake `epoll`, with this token.
    ///
    /// # Errors
    /// Any error of `epoll_ctl`.
    pub(crate) fn register(&self, epoll: &OwnedFd, token: u64) -> io::Result<()> {
        // With edge triggering, each write is an event, and the counter need not be read.
        Ok(epoll::add(epoll, &self.shared.wake, EventData::new_u64(token), EventFlags::IN | EventFlags::ET)?)
    }

    /// A sender whose messages `wrap` turns into items. `wrap` may run under the queue's lock.
    pub(crate) fn sender<M: 'static>(&self, wrap: impl Fn(M) -> T + Send + Sync + 'static) -> Sender<M>
    where
        T: Send + 'static,
    {
        let mailbox = self.clone();
        Sender(Arc::new(move |messages: &mut dyn Iterator<Item = M>| mailbox.post_all(messages.map(&wrap))))
    }

    pub(crate) fn post(&self, item: T) {
        self.post_all(std::iter::once(item));
    }

    /// Adds items, waking the receiver once.
    pub(crate) fn post_all(&self, more: impl IntoIterator<Item = T>) {
        let mut more = more.into_iter().peekable();
        if more.peek().is_none() {
            return;
        }
        let mut queue = self.lock();
        queue.items.extend(more);
        let needs_wakeup = std::mem::take(&mut queue.needs_wakeup);
        drop(queue);
        if needs_wakeup {
            #[allow(clippy::host_endian_bytes, reason = "the kernel reads the counter in host order")]
            let one = 1u64.to_ne_bytes();
            // The write fails only after 2^64 of them.
            let _ = rustix::io::write(&self.shared.wake, &one);
        }
    }

    /// Whether the queue is empty. If so, the next post wakes the receiver.
    pub(crate) fn may_sleep(&self) -> bool {
        let mut queue = self.lock();
        queue.needs_wakeup = queue.items.is_empty();
        queue.needs_wakeup
    }

    /// Moves all items into `out`, which must be empty. The allocation of `out` is reused for later items.
    pub(crate) fn take(&self, out: &mut Vec<T>) {
        debug_assert!(out.is_empty());
        let mut queue = self.lock();
        queue.needs_wakeup = false;
        std::mem::swap(&mut queue.items, out);
    }

    fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        self.shared.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::Mailbox;
    use crate::runtime::poller::Poller;

    #[test]
    fn only_a_sleeping_receiver_is_woken() {
        let mailbox = Mailbox::new().unwrap();
        let mut poller = Poller::new().unwrap();
        mailbox.register(&poller.epoll(), 7).unwrap();
        let mut wakeups = || poller.wait(Some(0)).unwrap().count();
        for _ in 0..300 {
            mailbox.post(1);
            assert_eq!((wakeups(), mailbox.may_sleep()), (0, false));
            mailbox.take(&mut Vec::new());
            assert!(mailbox.may_sleep());
            mailbox.post(2);
            assert_eq!((wakeups(), wakeups()), (1, 0));
        }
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

    #[test]
    fn senders_of_different_messages_share_one_order() {
        let mailbox = Mailbox::<Result<u32, char>>::new().unwrap();
        let numbers = mailbox.sender(Ok);
        let letters = mailbox.sender(Err);
        numbers.post_all(1..3);
        letters.post('a');
        numbers.post(3);
        let mut out = Vec::new();
        mailbox.take(&mut out);
        assert_eq!(out, [Ok(1), Ok(2), Err('a'), Ok(3)]);
    }
}
