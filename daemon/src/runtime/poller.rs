//! An epoll instance with its buffer of events.

use kq_base::types::Millis;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventFlags};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use std::io;
use std::mem::MaybeUninit;
use std::sync::Arc;

/// Maximum number of events per `epoll_wait` call.
const EVENTS_MAX: usize = 512;

pub(crate) struct Poller {
    epoll: Arc<OwnedFd>,
    ready: Vec<(u64, EventFlags)>,
}

impl Poller {
    /// # Errors
    /// Fails if the process is out of file descriptors.
    pub(crate) fn new() -> io::Result<Poller> {
        Ok(Poller { epoll: Arc::new(epoll::create(CreateFlags::CLOEXEC)?), ready: Vec::new() })
    }

    /// The descriptor with which sources are registered.
    pub(crate) fn epoll(&self) -> Arc<OwnedFd> {
        Arc::clone(&self.epoll)
    }

    /// Waits for events, and returns their tokens and flags.
    ///
    /// # Errors
    /// Any error of `epoll_wait` except an interruption.
    pub(crate) fn wait(&mut self, timeout_ms: Option<Millis>) -> io::Result<impl Iterator<Item = (u64, EventFlags)>> {
        // Older kernels take at most `i32::MAX` milliseconds.
        let timeout = timeout_ms.map(|ms| ms.min(i32::MAX.into()));
        let timeout = timeout.map(|ms| Timespec { tv_sec: ms / 1000, tv_nsec: (ms % 1000) * 1_000_000 });
        let mut events = [MaybeUninit::<Event>::uninit(); EVENTS_MAX];
        match epoll::wait(&self.epoll, &mut events[..], timeout.as_ref()) {
            Ok((events, _)) => self.ready.extend(events.iter().map(|event| (event.data.u64(), event.flags))),
            Err(Errno::INTR) => {}
            Err(e) => return Err(e.into()),
        }
        Ok(self.ready.drain(..))
    }
}
