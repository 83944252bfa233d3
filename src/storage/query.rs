//! Lookups. Those in indexes and batch headers, which are mostly cached, are answered at once; the rest are jobs.

use super::job::{Outcome, Work, Worker};
use super::{LogManager, storage_fault};
use crate::event::{DirUse, Input, QueryResult, Read, StorageError, StorageQuery, locate_each};
use crate::log::{Disk, DiskFile, DiskResult, Log};
use crate::record::RecordError;
use crate::record::inspect::LogValidator;
use crate::types::{FileRange, LogId};
use std::path::Path;

/// The number of ranges per pass whose bytes are kept from the lookup for the response.
const LOADED_MAX: usize = 16;

pub(super) struct ReadJob<D: Disk> {
    token: u64,
    file: D::File,
    range: FileRange,
}

impl<D: Disk> ReadJob<D> {
    pub fn run(self) -> Outcome<D> {
        let mut bytes = vec![0; self.range.len as usize];
        let result = match self.file.read_at(&mut bytes, self.range.position) {
            Ok(read) if read == bytes.len() => Ok(bytes),
            Ok(read) => Err(StorageError::new(format!("read only {read} of {} bytes", bytes.len()))),
            Err(error) => Err(StorageError::new(error.what)),
        };
        Outcome::Answer { token: self.token, answer: QueryResult::Content(result) }
    }
}

/// Validates batches. The request is answered even if a codec panics, because its connection and shutdown wait for it.
pub(super) fn validate(inspection: LogValidator) -> QueryResult {
    let failed = vec![Err(RecordError::BadHeader("decompression failed").into()); inspection.0.len()];
    QueryResult::Inspected(std::panic::catch_unwind(|| inspection.run()).unwrap_or(failed))
}

impl<D: Disk> LogManager<D> {
    pub(super) fn query(&mut self, token: u64, question: StorageQuery) {
        let answer = match question {
            StorageQuery::Locate { reads, max_bytes } => {
                QueryResult::Located(locate_each(&reads, max_bytes, |read| self.locate(read)))
            }
            StorageQuery::FindTime { log, timestamp, upto } => {
                QueryResult::Found(self.with_log(log, |open| open.find_time(timestamp, upto)))
            }
            StorageQuery::MaxTimestamp { log, upto } => {
                QueryResult::Found(self.with_log(log, |open| open.max_timestamp(upto)))
            }
            StorageQuery::Content(read) => match self.read_job(token, &read) {
                Ok(Some(job)) => return self.spawn(Worker::Reader, Work::Read(job)),
                Ok(None) => QueryResult::Content(Ok(Vec::new())),
                Err(fault) => QueryResult::Content(Err(fault)),
            },
            StorageQuery::Inspect(inspection) => {
                return self.spawn(Worker::Validator, Work::Validate { token, inspection });
            }
            StorageQuery::Dirs => {
                let unusable = self.unusable_dirs.iter().map(|path| offline_usage(path));
                QueryResult::Dirs((0..self.dirs.len()).map(|dir| self.usage(dir)).chain(unusable).collect())
            }
        };
        self.out.inputs.push(Input::Answer { token, answer });
    }

    /// The file of a range that was located in this pass.
    ///
    /// # Errors
    /// The reason why the range can no longer be read.
    pub fn file_of(&mut self, range: &FileRange) -> Result<D::File, String> {
        let open = self.log_mut(range.log).ok_or("the log is no longer open")?;
        let file = open.file_of(range).map_err(|error| error.what)?;
        file.ok_or_else(|| format!("segment {} of {} was deleted", range.segment, open.name().dir_name()))
    }

    /// The bytes of a range, if they were read when it was located in this pass.
    pub fn take_loaded(&mut self, range: &FileRange) -> Option<Vec<u8>> {
        let position = self.loaded.iter().position(|(loaded, _)| loaded == range)?;
        Some(self.loaded.swap_remove(position).1)
    }

    /// Drops the loaded bytes that no response of this pass took.
    pub fn drop_loaded(&mut self) {
        self.loaded.clear();
    }

    fn read_job(&mut self, token: u64, read: &Read) -> Result<Option<ReadJob<D>>, StorageError> {
        let Some(range) = self.with_log(read.log, |open| open.next_run(read))? else { return Ok(None) };
        Ok(Some(ReadJob { token, file: self.file_of(&range).map_err(StorageError::new)?, range }))
    }

    fn locate(&mut self, read: &Read) -> Result<Option<FileRange>, StorageError> {
        let mut bytes = Vec::new();
        if self.loaded.len() < LOADED_MAX
            && let Some(range) = self.with_log(read.log, |open| open.load(read, &mut bytes))?
        {
            self.loaded.push((range, bytes));
            return Ok(Some(range));
        }
        self.with_log(read.log, |open| open.locate(read))
    }

    fn with_log<T>(&mut self, log: LogId, read: impl FnOnce(&mut Log<D>) -> DiskResult<T>) -> Result<T, StorageError> {
        let generation = self.entry(log).map_or(0, |entry| entry.generation);
        let (dir, open) = self.open_log(log, generation)?;
        read(open).map_err(|error| {
            self.disk_failed(dir, &error);
            storage_fault(&error)
        })
    }

    fn usage(&self, dir: usize) -> DirUse {
        let state = &self.dirs[dir];
        let space = state.disk.space();
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let known = space.as_ref().ok().and_then(Option::as_ref);
        let logs = self.logs().filter(|(_, other, _)| *other == dir);
        DirUse {
            path: state.path.display().to_string(),
            online: state.online && space.is_ok(),
            total_bytes: known.map_or(-1, |space| signed(space.total_bytes)),
            usable_bytes: known.map_or(-1, |space| signed(space.usable_bytes)),
            logs: logs.map(|(id, _, log)| (id, signed(log.size_bytes()))).collect(),
            coming: self.move_targets.iter().filter(|(_, to)| **to == dir).map(|(log, _)| *log).collect(),
        }
    }
}

fn offline_usage(path: &Path) -> DirUse {
    let path = path.display().to_string();
    DirUse { path, online: false, total_bytes: -1, usable_bytes: -1, logs: Vec::new(), coming: Vec::new() }
}
