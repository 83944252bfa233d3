//! [`SetAside`]: the records that this node has [set aside](kq_log::removal). It reports them, serves them, and discards
//! those that the metadata or their grace period releases.

use super::Callback;
use super::context::{Cx, NodeState};
use super::replica_manager::{HostedReplica, ReplicaManager, Replicas};
use kq_base::collections::{SharedSort, SmallMap};
use kq_base::event::{Level, StorageError};
use kq_base::monitoring::health::Problem;
use kq_base::types::Millis;
use kq_log::removal::{Cause, FormerReplica, Removal};
use kq_log::{Stray, StrayBatches, StrayCursor, is_stray_dir};
use kq_step::{Effect, SetAsideCommand, SetAsideEvent};
use std::collections::BTreeMap;

/// Maximum number of reads that wait for storage.
const READS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct SetAside {
    /// By log directory, once storage has listed it.
    strays: SmallMap<usize, Vec<Stray>>,
    /// When each directory was last discarded. One that cannot be removed is not tried again at once.
    discarded_at: BTreeMap<(usize, String), Millis>,
    /// When space was last freed in a log directory. Its free space is only known after the next probe.
    freed_space_at: SmallMap<usize, Millis>,
    reads: BTreeMap<u64, Callback<Result<StrayBatches, StorageError>>>,
    /// Each with the number of log directories that have not answered.
    erasures: BTreeMap<u64, (usize, Callback<Result<(), StorageError>>)>,
    last_token: u64,
}

impl SetAside {
    /// Each with the index of its log directory.
    pub(crate) fn all(&self) -> impl Iterator<Item = (usize, &Stray)> {
        self.strays.iter().flat_map(|(dir, strays)| strays.iter().map(move |stray| (*dir, stray)))
    }

    /// Whether every configured log directory is online and listed.
    pub(crate) fn is_complete(&self, state: &NodeState, replicas: &ReplicaManager) -> bool {
        let dirs = replicas.dirs();
        !dirs.is_incomplete() && dirs.offline().is_empty() && self.strays.len() == state.dir_health.len()
    }

    pub(crate) fn expires_at(state: &NodeState, stray: &Stray) -> Option<Millis> {
        let at = stray.set_aside_at.filter(|_| stray.cause.has_grace_period() && !awaits_replacement(state, stray))?;
        Some(at.saturating_add(state.settings.healing.set_aside_grace_ms))
    }

    pub(crate) fn on_event(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, event: SetAsideEvent) {
        match event {
            SetAsideEvent::Listed { dir, strays } => self.on_listed(cx, replicas, dir, strays),
            SetAsideEvent::Read { token, result } => {
                let operation = self.reads.remove(&token).expect("storage answers a read once");
                cx.complete(operation, result);
            }
            SetAsideEvent::Erased { token, result } => match self.erasures.remove(&token) {
                Some((left @ 2.., operation)) if result.is_ok() => {
                    _ = self.erasures.insert(token, (left - 1, operation))
                }
                Some((_, operation)) => cx.complete(operation, result),
                // Another directory has failed.
                None => {}
            },
        }
    }

    pub(crate) fn read(
        &mut self,
        cx: &mut Cx<'_, '_>,
        (dir, folder): (usize, String),
        from: StrayCursor,
        operation: Callback<Result<StrayBatches, StorageError>>,
    ) {
        if self.reads.len() >= READS_MAX {
            return cx.complete(operation, Err(StorageError::new("too many reads are in progress")));
        }
        self.last_token += 1;
        self.reads.insert(self.last_token, operation);
        send(cx, SetAsideCommand::Read { token: self.last_token, dir, folder, from });
    }

    pub(crate) fn discard(&mut self, cx: &mut Cx<'_, '_>, (dir, folder): (usize, String), removal: Removal) {
        let is_recent = |at: &Millis| cx.now - *at < 3 * cx.state.settings.healing.probe_interval_ms();
        if !self.discarded_at.get(&(dir, folder.clone())).is_some_and(is_recent) {
            self.discarded_at.insert((dir, folder.clone()), cx.now);
            send(cx, SetAsideCommand::Discard { dir, folder, removal });
        }
    }

    /// Removes what is left of a topic's deleted records outside of segments and strays.
    pub(crate) fn erase_remains(
        &mut self,
        cx: &mut Cx<'_, '_>,
        topic: String,
        operation: Callback<Result<(), StorageError>>,
    ) {
        self.last_token += 1;
        self.erasures.insert(self.last_token, (cx.state.dir_health.len(), operation));
        send(cx, SetAsideCommand::Erase { token: self.last_token, topic });
    }

    pub(crate) fn problem(&self, state: &NodeState) -> Option<Problem> {
        let mut strays = self.all().map(|(_, stray)| stray).filter(|stray| stray.bytes > 0);
        let name = strays.next()?.name.dir_name();
        let others = strays.count();
        let others = if others > 0 { format!(", and {others} more range(s)") } else { String::new() };
        let cause = format!("it has set aside records of {}{others}", name.escape_debug());
        let hint = "`kq set-aside list` shows why; copy them into a topic, or discard them".to_owned();
        Some(Problem { node: state.node, kind: "records_set_aside", is_warning: true, cause, hint })
    }

    fn on_listed(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, dir: usize, strays: Vec<Stray>) {
        let is_in = |all: &[Stray], folder: &String| all.binary_search_by(|stray| stray.folder.cmp(folder)).is_ok();
        self.discarded_at.retain(|(other, folder), _| *other != dir || is_in(&strays, folder));
        let former = self.strays.remove(&dir).unwrap_or_default();
        let mut expiring = Vec::new();
        for stray in &strays {
            match release_of(cx, replicas, stray) {
                Some(removal) => self.discard(cx, (dir, stray.folder.clone()), removal),
                None if stray.cause.has_grace_period() && !awaits_replacement(cx.state, stray) => expiring.push(stray),
                None if stray.cause == Cause::UnknownReplica && !is_in(&former, &stray.folder) => {
                    let path = cx.state.dir_health.get(&dir).map_or("", |health| &health.path);
                    let message = format!(
                        "{path}/{} belongs to no topic on this broker, and is left unchanged (hint: kq set-aside list)",
                        stray.folder
                    );
                    cx.log(Level::Warn, message);
                }
                None => {}
            }
        }
        self.free_space(cx, dir, expiring);
        self.strays.insert(dir, strays);
    }

    /// Discards the oldest of `expiring`, until twice the directory's reserve is free.
    fn free_space(&mut self, cx: &mut Cx<'_, '_>, dir: usize, mut expiring: Vec<&Stray>) {
        let Some(health) = cx.state.dir_health.get(&dir) else { return };
        let is_measured = self.freed_space_at.get(&dir).is_none_or(|at| health.synced_at > Some(*at));
        let Some(space) = health.space.filter(|_| is_measured) else { return };
        let mut missing =
            (2 * cx.state.settings.healing.reserve_of(space.total_bytes)).saturating_sub(space.usable_bytes);
        expiring.shared_sort_by_key(|stray| std::cmp::Reverse(stray.set_aside_at));
        while let Some(stray) = expiring.pop()
            && let Some(removal) = Removal::of_full_disk(stray.cause, missing)
        {
            missing = missing.saturating_sub(stray.bytes);
            self.freed_space_at.insert(dir, cx.now + cx.state.settings.healing.probe_interval_ms() * 3 / 2);
            self.discard(cx, (dir, stray.folder.clone()), removal);
        }
    }
}

/// Whether a failback or an outdated replica is copying the log afresh, so that the stray may be its only complete log.
fn awaits_replacement(state: &NodeState, stray: &Stray) -> bool {
    let partition = state.image.partition(stray.name.topic_id, stray.name.partition);
    let is_copying =
        partition.is_some_and(|known| known.replicas.contains(&state.node) && !known.isr.contains(&state.node));
    (stray.cause == Cause::Outdated && is_copying)
        || state.image.mirrored_row_of(stray.name.topic_id).is_some_and(|row| row.is_replacing)
}

/// The permission to remove a stray, if there is evidence for one.
fn release_of(cx: &Cx<'_, '_>, replicas: &Replicas, stray: &Stray) -> Option<Removal> {
    if stray.is_put_back {
        return None;
    }
    // A crash during the creation of a log leaves an empty directory without an id.
    let is_unfinished = stray.name.topic_id.is_zero() && stray.bytes == 0;
    let named = cx.image.topic(&stray.name.topic).filter(|_| is_unfinished);
    let topic = named.map_or(stray.name.topic_id, |topic| topic.id);
    let partition = stray.name.partition;
    if let Some(removal) = Removal::of_deleted_topic(cx.image, topic) {
        return Some(removal);
    }
    if !is_stray_dir(&stray.folder) {
        let verified_epoch = stray.last_epoch.unwrap_or(-1);
        return Removal::of_directory(
            cx.image,
            FormerReplica {
                topic,
                partition,
                node: cx.node,
                verified_epoch,
                has_older_records: stray.has_older_records,
                start: stray.offsets.start,
            },
        );
    }

    let expires_at = SetAside::expires_at(cx.state, stray)?;
    let hosted = replicas.find(topic, partition).and_then(|log| replicas.hosted(log));
    Removal::of_grace_period(stray.cause, expires_at, cx.state.clocks().0)
        .or_else(|| Removal::of_passed_range(stray.offsets.end, hosted?.log_start()?))
        .or_else(|| release_of_replaced(cx, hosted?, stray))
}

/// A whole log may go once the replica is in sync again, and has all of its records.
fn release_of_replaced(cx: &Cx<'_, '_>, hosted: &HostedReplica, stray: &Stray) -> Option<Removal> {
    let known = cx.image.partition(hosted.name.topic_id, hosted.name.partition)?;
    let is_intact = !hosted.integrity.is_damaged() && hosted.integrity.damaged_ranges().is_empty();
    if !is_intact || !known.isr.contains(&cx.node) || !hosted.log_start()?.lacked_from(stray.offsets.start).is_empty() {
        return None;
    }
    let (replica, epochs) = hosted.open_replica()?;
    let last_epoch = stray.last_epoch?;
    Removal::of_replaced_log(
        (last_epoch, stray.offsets.end),
        epochs.end_of(last_epoch, replica.durable_high_watermark())?,
    )
}

fn send(cx: &mut Cx<'_, '_>, command: SetAsideCommand) {
    cx.out.push(Effect::SetAside(Box::new(command)));
}
