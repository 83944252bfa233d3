//! The warnings, problems and metrics of the memory account.

use super::StateKind;
use crate::broker::coordinator::ShardMemory;
use crate::broker::health::HealthView;
use kq_base::limits::Pool;
use kq_base::monitoring::health::Problem;
use kq_base::monitoring::log_message::list;
use kq_base::monitoring::metrics::{self, Sink};

impl StateKind {
    fn label(self) -> &'static str {
        match self {
            StateKind::Producers => "producers",
            StateKind::Groups => "groups",
            StateKind::TransactionalIds => "transactional_ids",
        }
    }

    fn noun(self) -> &'static str {
        match self {
            StateKind::Producers => "idempotent producers",
            StateKind::Groups => "groups",
            StateKind::TransactionalIds => "transactional IDs",
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            StateKind::Producers => "have applications reuse their producers",
            StateKind::Groups => "remove unused groups with `kq group delete`, lower offsets.retention.minutes",
            StateKind::TransactionalIds => "lower transactional.id.expiration.ms",
        }
    }
}

impl HealthView<'_> {
    pub(in crate::broker) fn memory_problems(&self) -> Vec<Problem> {
        let memory = &self.state.memory;
        let limit_mib = memory.limit.0 >> 20;
        let mut problems = Vec::new();
        for ShardMemory { topic, unloaded, .. } in self.coordinators.iter().filter(|shards| shards.unloaded > 0) {
            let cause = format!(
                "{unloaded} partition(s) of {topic} do not fit into the memory limit of {} MiB, so their \
                 coordinator is unavailable",
                memory.hard_limit.0 >> 20
            );
            problems.push(self.problem("coordinator_unloaded", cause, "raise the memory limit, and restart kqd"));
        }

        for kind in StateKind::ALL.into_iter().filter(|kind| memory.warns_of(*kind)) {
            let is_full = memory.refuses(kind);
            let outcome =
                if is_full { "new ones are refused" } else { "new ones will be refused if they keep growing" };
            let mut cause = format!("{} take much of the memory limit of {limit_mib} MiB, and {outcome}", kind.noun());
            let creators = self.evidence.creators[kind as usize].describe();
            if !creators.is_empty() {
                cause = format!("{cause}; most come from {}", list(creators));
            }
            let hint = format!("{}, or raise the memory limit and restart kqd", kind.remedy());
            let name = if is_full { "memory_full" } else { "memory_nearly_full" };
            problems.push(Problem { is_warning: true, ..self.problem(name, cause, &hint) });
        }
        problems.extend(memory.is_under_pressure().then(|| self.memory_pressure()));
        problems
    }

    pub(in crate::broker) fn memory_pressure(&self) -> Problem {
        let memory = &self.state.memory;
        let state_bytes: usize = memory.state_bytes.iter().sum();
        let explained_bytes = state_bytes + self.buffer_pools().map(|(_, bytes)| bytes).sum::<usize>();
        let cause = format!(
            "{} MiB of the memory limit of {} MiB are in use, so clients' writes and reads are delayed; kqd's pools do not \
             explain {} MiB of that",
            memory.measured_bytes >> 20,
            memory.limit.0 >> 20,
            memory.measured_bytes.saturating_sub(explained_bytes as u64) >> 20,
        );
        let hint = "if this lasts, raise the memory limit and restart kqd, or use fewer partitions and connections";
        Problem { is_warning: true, ..self.problem("memory_pressure", cause, hint) }
    }

    /// The advice for a full log directory, if the files in memory have taken much of their pool.
    pub(in crate::broker) fn tmpfs_hint(&self) -> Option<&'static str> {
        let bytes_max = self.state.memory.limit.of(Pool::Tmpfs);
        let is_large = self.buffer_pools().any(|(pool, bytes)| pool == Pool::Tmpfs && bytes >= bytes_max / 2);
        is_large.then_some("a tmpfs may take a quarter of the memory limit; raise that limit, or lower the retention")
    }

    /// The use of each measured pool, except the state.
    fn buffer_pools(&self) -> impl Iterator<Item = (Pool, usize)> {
        let consumers = &self.fetch.consumers;
        let own = [
            (Pool::FetchSessions, consumers.session_bytes()),
            (Pool::Fetches, consumers.fetch_bytes()),
            (Pool::ShareSessions, self.share_partitions.session_bytes()),
        ];
        own.into_iter().chain(self.evidence.driver_pools.iter().copied())
    }

    pub(in crate::broker) fn collect_memory_metrics(&self, sink: &mut dyn Sink) {
        let memory = &self.state.memory;
        for kind in StateKind::ALL {
            sink.sample(&metrics::MEMORY_STATE, &[("kind", kind.label())], memory.bytes(kind) as f64);
        }
        for (pool, bytes) in [(Pool::State, memory.reserved_bytes())].into_iter().chain(self.buffer_pools()) {
            sink.sample(&metrics::MEMORY_POOL, &[("pool", pool.name())], bytes as f64);
        }

        sink.sample(&metrics::MEMORY_LIMIT, &[], memory.limit.0 as f64);
        for pool in Pool::all() {
            let bytes = self.state.settings.pool_bytes(memory.limit, pool);
            sink.sample(&metrics::MEMORY_POOL_LIMIT, &[("pool", pool.name())], bytes as f64);
        }
    }
}
