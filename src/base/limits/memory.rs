//! [`MemoryLimit`]: the one table that divides a node's memory among its pools.
//!
//! Buffers push back at their bound, and caches evict. Not all are full at once, so their shares add up to more than is left
//! beside the state. From 8 GiB on, each has its largest size.

const MIB: u64 = 1 << 20;

/// Memory that grows with what clients do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pool {
    /// Producers, groups, offsets, transactional IDs and share-partitions, which a start loads again.
    State,
    /// The default of `queued.max.request.bytes`.
    Requests,
    /// The default of `log.cleaner.dedupe.buffer.size`.
    CleanerKeys,
    /// Batches that were rewritten or copied, and wait for a writer.
    CopiedBatches,
    /// The least that the batches for a stalled log directory may take.
    StalledBatches,
    /// What a follower has fetched from one leader, and has not written yet.
    FetchedBatches,
    /// Batches that a mirror has fetched, and has not written yet.
    MirroredBatches,
    UnsentResponses,
    /// The spare read buffers of one thread.
    SpareBuffers,
    ForwardedRequests,
    FetchSessions,
    /// Consumers' fetches in progress, beyond their sessions.
    Fetches,
    /// Share sessions, each with a waiting fetch.
    ShareSessions,
    /// Each of the remote store's caches in memory, for indexes and for blocks.
    RemoteCache,
    RemoteDownloads,
    TelemetryQueue,
    RegistryRequests,
    RegistryResponses,
    /// The kernel's buffers of connections. The bound applies to their growth beyond the initial size.
    SocketBuffers,
    /// The files of all log directories on a tmpfs or ramfs.
    Tmpfs,
}

/// Each pool with its name, the divisor of the limit that gives its bound, and its largest bound.
const TABLE: [(Pool, &str, u64, u64); 20] = [
    (Pool::State, "state", 3, u64::MAX),
    (Pool::Requests, "requests", 8, 1024 * MIB),
    (Pool::CleanerKeys, "cleaner_keys", 16, 128 * MIB),
    (Pool::CopiedBatches, "copied_batches", 32, 64 * MIB),
    (Pool::StalledBatches, "stalled_batches", 32, 256 * MIB),
    (Pool::FetchedBatches, "fetched_batches", 64, 64 * MIB),
    (Pool::MirroredBatches, "mirrored_batches", 64, 32 * MIB),
    (Pool::UnsentResponses, "unsent_responses", 32, 64 * MIB),
    (Pool::SpareBuffers, "spare_buffers", 128, 32 * MIB),
    (Pool::ForwardedRequests, "forwarded_requests", 32, 256 * MIB),
    (Pool::FetchSessions, "fetch_sessions", 16, u64::MAX),
    (Pool::Fetches, "fetches", 16, u64::MAX),
    (Pool::ShareSessions, "share_sessions", 16, 256 * MIB),
    (Pool::RemoteCache, "remote_cache", 64, 64 * MIB),
    (Pool::RemoteDownloads, "remote_downloads", 32, 128 * MIB),
    (Pool::TelemetryQueue, "telemetry_queue", 64, 32 * MIB),
    (Pool::RegistryRequests, "registry_requests", 32, 64 * MIB),
    (Pool::RegistryResponses, "registry_responses", 32, 96 * MIB),
    (Pool::SocketBuffers, "socket_buffers", 8, u64::MAX),
    (Pool::Tmpfs, "tmpfs", 4, u64::MAX),
];

/// The memory that a process may use, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimit(pub u64);

impl Pool {
    pub fn all() -> impl Iterator<Item = Pool> {
        TABLE.iter().map(|(pool, ..)| *pool)
    }

    /// The name in metrics and logs.
    pub fn name(self) -> &'static str {
        TABLE[self as usize].1
    }
}

impl MemoryLimit {
    pub const NONE: MemoryLimit = MemoryLimit(1 << 60);

    /// The part of the limit that is left to the kernel and to the program's own pages.
    #[inline]
    pub fn margin(self) -> u64 {
        (self.0 / 20).clamp(6 * MIB, 256 * MIB).min(self.0 / 4)
    }

    /// A pool's bound in bytes.
    #[inline]
    pub fn of(self, pool: Pool) -> usize {
        let (_, _, divisor, bytes_max) = TABLE[pool as usize];
        usize::try_from((self.0 / divisor).min(bytes_max)).unwrap_or(usize::MAX)
    }
}

impl Default for MemoryLimit {
    fn default() -> Self {
        MemoryLimit::NONE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_8_gib_on_every_pool_has_its_largest_size() {
        for (index, (pool, _, _, bytes_max)) in TABLE.into_iter().enumerate() {
            assert_eq!(pool as usize, index);
            assert!(bytes_max == u64::MAX || MemoryLimit(8 << 30).of(pool) as u64 == bytes_max, "{pool:?}");
        }
    }
}
