//! Crashes, pauses and clock jumps.

use crate::rng::Rng;
use crate::scenario::Part;
use crate::world::host::StopKind;
use crate::world::{Cluster, Event};
use kq_base::types::Millis;

/// A fault that was scheduled for one node.
#[derive(Clone, Copy)]
pub enum NodeFault {
    Crash(StopKind),
    /// A crash, after which the node stays down for this long.
    Outage(StopKind, Millis),
    Pause(Millis),
}

pub fn any_crash(rng: &mut Rng) -> StopKind {
    *rng.pick(&[StopKind::Kill, StopKind::PowerCut])
}

impl Cluster {
    pub(super) fn disturb_process(&mut self, h: usize, fault: Part, rng: &mut Rng, ms: Millis) {
        match fault {
            Part::Restart => self.request_shutdown(h),
            Part::Kill => self.end(h, StopKind::Kill, ms),
            Part::PowerCut => self.end(h, StopKind::PowerCut, ms),
            Part::PowerCutOfAll => {
                let spares_some = rng.one_in(2);
                self.cut_power(spares_some, rng, ms);
            }
            Part::RollingCrash => {
                let gap_ms = 1 + rng.below(60);
                let fault = NodeFault::Crash(any_crash(rng));
                for step in 0..2 + rng.below(3_usize) {
                    let host = (h + step) % self.hosts.len();
                    self.at(self.now + step as Millis * gap_ms, Event::NodeFault { host, fault });
                }
            }
            // A node that is down crashes during its recovery.
            Part::CrashMidWrite if !self.keeps_page_cache(h) && self.hosts[h].crashes_mid_write.is_none() => {
                let host = &mut self.hosts[h];
                host.crashes_mid_write = Some(if rng.one_in(3) { StopKind::Kill } else { StopKind::PowerCut });
                match (rng.pick(&host.disks), rng.one_in(2)) {
                    (disk, true) => disk.freeze_at_sync(1 + rng.below(40_u64)),
                    (disk, false) => disk.freeze_at_change(1 + rng.below(150_u64)),
                }
            }
            Part::CrashMidWrite => {}
            Part::Pause => self.pause(h, ms),
            // A clock moves forward while its process runs, and backward otherwise.
            Part::ClockJump => {
                let ms = if rng.one_in(2) { rng.below(400) } else { rng.below(7_200_000) };
                let host = &mut self.hosts[h];
                host.skew_ms += if host.process.is_some() { ms } else { -ms };
                self.oracle.clock_jumped(self.now, if host.process.is_some() { ms } else { 0 });
            }
            _ => unreachable!("{fault:?} is no fault of a process"),
        }
    }

    pub(super) fn cut_power(&mut self, spares_some: bool, rng: &mut Rng, down_ms: Millis) {
        for h in 0..self.hosts.len() {
            if !spares_some || rng.one_in(2) {
                self.end(h, StopKind::PowerCut, 1 + rng.below(down_ms));
            }
        }
    }

    /// SIGSTOP, and SIGCONT later.
    pub fn pause(&mut self, h: usize, ms: Millis) {
        // Pauses must not overlap, so that deferred events keep their order.
        if self.hosts[h].paused_until <= self.now {
            self.trace(|| format!("n{} is paused for {ms} ms", h + 1));
            self.hosts[h].paused_until = self.now + ms;
        }
    }

    /// Crashes a node for a short time, or pauses it.
    pub fn apply_node_fault(&mut self, h: usize, fault: NodeFault) {
        let down_ms = 1 + self.rng.below(80);
        match fault {
            _ if self.faults.have_ended || self.is_fragile() => {}
            NodeFault::Crash(ending) => self.end(h, ending, down_ms),
            NodeFault::Outage(ending, ms) => self.end(h, ending, ms),
            NodeFault::Pause(ms) => self.pause(h, ms),
        }
    }
}
