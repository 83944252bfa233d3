//! Clients' requests that wait for the bucket or for the controller, other than restores.

use super::metadata::{self, Backup};
use super::offsets::{StoredOffsets, read_offsets};
use super::verify::{self, Findings, Subject};
use super::{BACKUPS_PREFIX, BackupResult, Decided, Parts, REQUESTS_MAX, Task, refusal_of};
use crate::broker::continuation::to_backups;
use crate::broker::{Callback, Cx};
use kq_base::types::{ErrorCode, TopicId, Uuid};
use kq_meta::{MetadataRecord, Refusal};
use kq_remote::{Store, StoreResult};
use kq_step::Pool;
use std::collections::{BTreeMap, BTreeSet};

/// Each backup by its id, or why it cannot be read.
pub(crate) type BackupList = BTreeMap<Uuid, Result<Backup, Refusal>>;

type Responder<T> = Callback<Result<T, Refusal>>;

/// A request, with the operation that sends its response.
#[derive(Debug)]
pub(crate) enum BackupRequest {
    /// Reads every backup in the bucket, or only one.
    List(Option<Uuid>, Responder<BackupList>),
    /// Reads the offsets that a backup has for some topics.
    ReadOffsets(Uuid, Vec<TopicId>, Responder<StoredOffsets>),
    Verify(Subject, Responder<Findings>),
    /// Has the local controller commit the records, if there are any.
    Commit(Vec<MetadataRecord>, Responder<()>),
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    running: BTreeMap<u64, Phase>,
    last_id: u64,
}

#[derive(Debug)]
enum Phase {
    New(BackupRequest),
    Listing(Option<Uuid>, Responder<BackupList>),
    Loading(Loads, Responder<BackupList>),
    ReadingOffsets(Responder<StoredOffsets>),
    Verifying(Subject, Responder<Findings>),
    Committing(Responder<()>),
}

/// The reads of the listed backups.
#[derive(Debug, Default)]
struct Loads {
    waiting: BTreeSet<Uuid>,
    running: usize,
    ended: BackupList,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Admitted,
    Listed(StoreResult<Vec<String>>),
    Loaded(Uuid, Result<Box<Backup>, Refusal>),
    OffsetsRead(StoreResult<StoredOffsets>),
    Verified(StoreResult<Findings>),
    Decided(Decided),
}

impl BackupRequest {
    pub(super) fn refuse(self, cx: &mut Cx<'_, '_>, refusal: Refusal) {
        match self {
            BackupRequest::List(_, to) => cx.complete(to, Err(refusal)),
            BackupRequest::ReadOffsets(_, _, to) => cx.complete(to, Err(refusal)),
            BackupRequest::Verify(_, to) => cx.complete(to, Err(refusal)),
            BackupRequest::Commit(_, to) => cx.complete(to, Err(refusal)),
        }
    }
}

impl Requests {
    pub(crate) fn count(&self) -> usize {
        self.running.len()
    }

    /// Returns the id of the request, which begins with [`Outcome::Admitted`].
    pub(crate) fn add(&mut self, request: BackupRequest) -> u64 {
        self.last_id += 1;
        self.running.insert(self.last_id, Phase::New(request));
        self.last_id
    }

    pub(crate) fn on_outcome(&mut self, cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, id: u64, outcome: Outcome) {
        let next = match (self.running.remove(&id).expect("a request is kept until it is answered"), outcome) {
            (Phase::New(request), Outcome::Admitted) => begin(cx, parts, id, request),
            (Phase::Listing(_, to), Outcome::Listed(Err(error))) => answer(cx, to, Err(refusal_of(error))),
            (Phase::Listing(only, to), Outcome::Listed(Ok(names))) => {
                let backups = names.iter().filter_map(|name| Uuid::from_text(name)).chain(cx.image.backup_id());
                let waiting = backups.filter(|backup| only.is_none_or(|only| only == *backup)).collect();
                load_more(cx, id, Loads { waiting, ..Loads::default() }, to)
            }
            (Phase::Loading(mut loads, to), Outcome::Loaded(backup, result)) => {
                loads.running -= 1;
                // A directory without metadata is a backup that has been removed, or is about to be written.
                if !result.as_ref().is_err_and(|refusal| refusal.code == ErrorCode::ResourceNotFound) {
                    loads.ended.insert(backup, result.map(|loaded| *loaded));
                }
                load_more(cx, id, loads, to)
            }
            (Phase::ReadingOffsets(to), Outcome::OffsetsRead(result)) => answer(cx, to, result.map_err(refusal_of)),
            (Phase::Verifying(Subject::RestoredGaps, to), Outcome::Listed(keys)) => {
                let result = keys.map(|keys| verify::restored_gaps(cx, &keys));
                answer(cx, to, result.map_err(refusal_of))
            }
            (Phase::Verifying(subject, to), Outcome::Verified(result)) => {
                if let (Subject::Partition(_, topic, ..), Ok(findings)) = (subject, &result) {
                    verify::report_gap(cx, parts, topic, findings);
                }
                answer(cx, to, result.map_err(refusal_of))
            }
            (Phase::Committing(to), Outcome::Decided(result)) => answer(cx, to, result),
            _ => unreachable!("a request gets the result that it waits for"),
        };
        self.running.extend(next.map(|phase| (id, phase)));
    }

    pub(crate) fn check_invariants(&self) {
        for phase in self.running.values() {
            if let Phase::Loading(loads, _) = phase {
                assert!((1..=REQUESTS_MAX).contains(&loads.running), "a listing has reads, within the limit");
            }
        }
    }
}

fn resume<T: 'static>(id: u64, outcome: impl FnOnce(T) -> Outcome + Send + 'static) -> Callback<T> {
    to_backups(move |result| BackupResult(Task::Request(id, outcome(result))))
}

/// Ends a request, which then has no next phase.
fn answer<T: Send + 'static>(cx: &mut Cx<'_, '_>, to: Responder<T>, result: Result<T, Refusal>) -> Option<Phase> {
    cx.complete(to, result);
    None
}

fn begin(cx: &mut Cx<'_, '_>, parts: &mut Parts<'_>, id: u64, request: BackupRequest) -> Option<Phase> {
    match request {
        BackupRequest::List(only, to) => {
            let list = |store: Store| async move { store.list_directories(BACKUPS_PREFIX).await };
            cx.run_remote(Pool::Metadata, "list the backups", list, resume(id, Outcome::Listed));
            Some(Phase::Listing(only, to))
        }
        BackupRequest::ReadOffsets(backup, topics, to) => {
            read_offsets(cx, backup, topics, resume(id, Outcome::OffsetsRead));
            Some(Phase::ReadingOffsets(to))
        }
        BackupRequest::Verify(subject, to) => {
            begin_verification(cx, id, subject);
            Some(Phase::Verifying(subject, to))
        }
        BackupRequest::Commit(records, to) if records.is_empty() => answer(cx, to, Ok(())),
        BackupRequest::Commit(records, to) => {
            parts.commit(cx, records, resume(id, Outcome::Decided));
            Some(Phase::Committing(to))
        }
    }
}

fn begin_verification(cx: &mut Cx<'_, '_>, id: u64, subject: Subject) {
    let own = cx.image.backup_id();
    match subject {
        Subject::Backup(backup) => {
            let check = move |store: Store| verify::check_backup(store, backup);
            cx.run_remote(Pool::Metadata, "verify a backup", check, resume(id, Outcome::Verified));
        }
        Subject::Partition(backup, topic, partition, from) => {
            let backup = own.filter(|_| backup.is_zero()).unwrap_or(backup);
            let check = move |store: Store| verify::check_partition(store, backup, topic, partition, from);
            cx.run_remote(Pool::Read, "verify a partition", check, resume(id, Outcome::Verified));
        }
        Subject::RestoredGaps => {
            let list = move |store: Store| verify::gap_keys(store, own.unwrap_or_default());
            cx.run_remote(Pool::Metadata, "list the gaps", list, resume(id, Outcome::Listed));
        }
    }
}

fn load_more(cx: &mut Cx<'_, '_>, id: u64, mut loads: Loads, to: Responder<BackupList>) -> Option<Phase> {
    while loads.running < REQUESTS_MAX
        && let Some(backup) = loads.waiting.pop_first()
    {
        if let Some(own) = metadata::own(cx, backup) {
            loads.ended.insert(backup, Ok(own));
        } else {
            metadata::load(cx, backup, resume(id, move |result| Outcome::Loaded(backup, result)));
            loads.running += 1;
        }
    }
    if loads.running == 0 { answer(cx, to, Ok(loads.ended)) } else { Some(Phase::Loading(loads, to)) }
}
