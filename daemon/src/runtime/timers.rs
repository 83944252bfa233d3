//! The daemon's timers. There is no periodic tick: a timer exists only while something is waiting for it.

use kq_base::types::Millis;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Number of stale timers that is tolerated before they are purged.
const PURGE_THRESHOLD: usize = 4096;

/// Pending timers, earliest first. `T` is the action to take.
#[derive(Debug)]
pub(crate) struct Timers<T>(BinaryHeap<Reverse<(Millis, T)>>);

impl<T: Ord> Default for Timers<T> {
    fn default() -> Self {
        Timers(BinaryHeap::new())
    }
}

impl<T: Ord> Timers<T> {
    pub(crate) fn add(&mut self, at: Millis, timer: T) {
        self.0.push(Reverse((at, timer)));
    }

    /// Removes the timers of closed connections once enough have accumulated. `open` connections remain.
    pub(crate) fn purge(&mut self, open: usize, is_needed: impl Fn(&T) -> bool) {
        if self.0.len() > 3 * open + PURGE_THRESHOLD {
            self.0.retain(|Reverse((_, timer))| is_needed(timer));
        }
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<Millis> {
        self.0.peek().map(|Reverse((at, _))| *at)
    }

    /// Removes and returns an expired timer.
    pub(crate) fn take(&mut self, now: Millis) -> Option<T> {
        if self.next()? > now {
            return None;
        }
        self.0.pop().map(|Reverse((_, timer))| timer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_connections_are_forgotten() {
        let mut timers = Timers::default();
        (0..PURGE_THRESHOLD + 2).for_each(|id| timers.add(5, id));
        timers.purge(1, |id| *id == 7);
        assert_eq!(timers.0.len(), PURGE_THRESHOLD + 2);
        timers.purge(0, |id| *id == 7);
        assert_eq!(timers.0.len(), 1);
    }

    #[test]
    fn soonest_first() {
        let mut timers = Timers::default();
        timers.add(20, "later");
        timers.add(10, "sooner");
        assert_eq!((timers.next(), timers.take(9)), (Some(10), None));
        assert_eq!(timers.take(30), Some("sooner"));
        assert_eq!(timers.take(30), Some("later"));
        assert_eq!(timers.take(30), None);
    }
}
