//! Measures the process's memory for the core, more often as the limit comes closer. It wakes no idle loop.

use super::EventLoop;
use crate::disk::tmpfs;
use crate::net::unsent::UnsentBytes;
use crate::runtime::memory;
use kq_base::limits::Pool;
use kq_base::types::Millis;
use kq_step::Input;

/// The fastest growth that a measurement must not miss.
const GROWTH_BYTES_PER_MS: u64 = 2 << 20;
const INTERVAL_MS_MIN: Millis = 5;
const INTERVAL_MS_MAX: Millis = 1_000;

impl EventLoop {
    pub(super) fn measure_memory(&mut self) {
        let now = self.executor.now;
        if now < self.measure_memory_at {
            return;
        }

        let usage = memory::usage();
        let bytes = usage.bytes;
        let left_ms = (memory::limit().0.saturating_sub(bytes) / GROWTH_BYTES_PER_MS) as Millis;
        self.measure_memory_at = now + left_ms.clamp(INTERVAL_MS_MIN, INTERVAL_MS_MAX);
        let budget = &self.executor.network.budget;
        let yielded = budget.yield_to(self.node.status().excess_state_bytes());
        let pools = vec![
            (Pool::Requests, budget.total().saturating_sub(yielded)),
            (Pool::CopiedBatches, self.executor.storage.unshared_bytes()),
            (Pool::UnsentResponses, UnsentBytes::total()),
            (Pool::SocketBuffers, usage.socket_bytes as usize),
            // Files that an earlier process wrote may be charged to another cgroup.
            (Pool::Tmpfs, tmpfs::held_bytes().min(usage.file_bytes) as usize),
        ];
        self.step(Input::MemoryMeasured { bytes, pools });
    }
}
