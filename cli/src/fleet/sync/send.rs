//! The sending side: sends the listing, then the contents that the host requests.

use super::blocks::Blocks;
use super::compare::Need;
use super::delta::differences;
use super::entry::{Entry, Kind, Meta, decode};
use super::op::{Op, PIECE_BYTES};
use super::receive::ReceiveFiles;
use super::source::{Batch, Source};
use super::{Options, Outcome, diff};
use crate::agent::Link;
use crate::host::Agent;
use kq_base::collections::CollectMap;
use kq_base::wire::Reader;
use kq_cli_base::failure::Failure;
use rustix::fs::OFlags;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

/// Maximum number of attempts to read a file that keeps changing.
const READS_MAX: u32 = 3;
/// Write size under a bandwidth limit. Small writes avoid bursts.
const PART_BYTES: usize = 32 << 10;
/// Received files are committed at the latest after this many bytes.
const COMMIT_BYTES: u64 = 1 << 30;

impl Source {
    /// Copies everything to a host. Per-file failures are reported in the outcome and in [`Source::read_failures`].
    ///
    /// # Errors
    /// The host cannot continue or is unreachable.
    pub fn push(&self, agent: &mut Agent, options: &Options) -> Result<Outcome, Failure> {
        self.push_with(agent, options, Vec::new())
    }

    /// Like [`Source::push`], but new directories appear atomically and extraneous files are deleted. Used for
    /// releases.
    ///
    /// # Errors
    /// As for [`Source::push`].
    pub(crate) fn push_atomic(&self, agent: &mut Agent, options: &Options) -> Result<Outcome, Failure> {
        let destinations = self.items.iter().map(|item| item.to.clone()).collect();
        self.push_with(agent, &Options { delete: true, ..*options }, destinations)
    }

    fn push_with(&self, agent: &mut Agent, options: &Options, whole: Vec<PathBuf>) -> Result<Outcome, Failure> {
        let delete = options.delete && self.complete;
        let keep = if delete { self.kept.clone() } else { Vec::new() };
        let roots = self.items.iter().map(|item| item.to.clone()).collect();
        let excludes = self.excludes.patterns().to_vec();
        agent.begin(&ReceiveFiles {
            checksum: options.checksum,
            delete,
            dry_run: options.dry_run,
            whole,
            keep,
            roots,
            excludes,
            identities: self.identities.iter().cloned().collect_map(),
        })?;
        let mut sender = Sender { source: self, sent: 0, pending: 0 };
        let mut diffs = Vec::new();
        let mut send_result = Ok(());
        for batch in &self.batches {
            send_result = sender.batch(agent.link(), batch, options, &mut diffs);
            if send_result.is_err() {
                break;
            }
        }
        let send_result = send_result.and_then(|()| agent.link().send(&[])).and_then(|()| agent.link().flush());
        send_result.map_err(|error| agent.connection_failure(error))?;
        let outcome = agent.end::<ReceiveFiles>()?;
        let name = agent.host().name();
        let failures = outcome.failures.into_iter().map(|failure| failure.on(name)).collect();
        let failed =
            outcome.failed + self.entries.saturating_sub(outcome.changed + outcome.unchanged + outcome.skipped);
        Ok(Outcome { sent_bytes: sender.sent, failed, diffs, failures, ..outcome })
    }
}

struct Sender<'a> {
    source: &'a Source,
    sent: u64,
    pending: u64,
}

impl Sender<'_> {
    fn batch(&mut self, link: &mut Link, batch: &Batch, options: &Options, diffs: &mut Vec<String>) -> io::Result<()> {
        let mut lacks = Vec::new();
        link.send(&batch.listing)?;
        link.flush()?;
        link.receive(&mut lacks)?;
        if lacks.iter().all(|lack| *lack == Need::Nothing as u8) {
            return Ok(());
        }
        let mut listing = Reader::new(&batch.listing);
        let mut before = PathBuf::new();
        for (number, (item, lack)) in (0..).zip(batch.items.iter().zip(&lacks)) {
            let entry = decode(&before, &mut listing).expect("a locally encoded listing is valid");
            before.clone_from(&entry.path);
            if *lack == Need::Nothing as u8 {
                continue;
            }
            let from = self.source.local_path(*item, &entry.path);
            if options.diff && matches!(entry.kind, Kind::File { size, .. } if size <= PIECE_BYTES as u64) {
                diffs.extend(diff::show(link, number, &from, &entry)?);
            }
            if !options.dry_run {
                self.file(link, number, &from, &entry, *lack == Need::Blocks as u8)?;
            }
        }
        self.pending = 0;
        link.send(&Op::End.encode())?;
        link.flush()
    }

    fn file(&mut self, link: &mut Link, number: u32, from: &Path, entry: &Entry, blocks: bool) -> io::Result<()> {
        if !matches!(entry.kind, Kind::File { .. }) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the host requested the content of an entry that is not a file",
            ));
        }
        for _ in 0..READS_MAX {
            // The path may have become a FIFO, and opening it must not block.
            let flags = (OFlags::NONBLOCK | OFlags::NOFOLLOW).bits() as i32;
            let opened = OpenOptions::new().read(true).custom_flags(flags).open(from);
            let (mut file, meta) = match opened.and_then(|file| file.metadata().map(|meta| (file, meta))) {
                Ok((file, meta)) if meta.is_file() => (file, meta),
                opened => {
                    let error = opened.err().unwrap_or_else(|| io::Error::other("it is no longer a regular file"));
                    self.source.record_read_failure(from, &error);
                    return Ok(());
                }
            };
            link.send(&Op::Begin(number).encode())?;
            let kept = match blocks {
                true => self.send_delta(link, &mut file)?,
                false => self.send_full(link, &file, &meta)?,
            };
            let kept = match kept {
                Ok(kept) => kept,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => continue,
                Err(error) => {
                    self.source.record_read_failure(from, &error);
                    return link.send(&Op::Abort.encode());
                }
            };
            let version = |meta: &std::fs::Metadata| (meta.len(), Meta::of(meta), meta.ctime(), meta.ctime_nsec());
            if file.metadata().is_ok_and(|after| version(&after) == version(&meta)) {
                let own = Meta::of(&meta);
                link.send(&if kept { Op::Keep(own) } else { Op::Done(own) }.encode())?;
                self.pending += meta.len();
                if self.pending >= COMMIT_BYTES {
                    self.pending = 0;
                    link.send(&Op::Commit.encode())?;
                }
                return Ok(());
            }
        }
        self.source.record_read_failure(
            from,
            &io::Error::new(io::ErrorKind::ResourceBusy, "it changed while it was being read"),
        );
        link.send(&Op::Abort.encode())
    }

    /// Sends the full content. The outer error is a connection error, and the inner one a read error.
    fn send_full(&mut self, link: &mut Link, file: &File, meta: &std::fs::Metadata) -> io::Result<io::Result<bool>> {
        let mut offset = 0;
        while offset < meta.len() {
            let piece = match self.source.pieces.get(file, meta, offset) {
                Ok(piece) => piece,
                Err(error) => return Ok(Err(error)),
            };
            self.send(link, &piece.encoded)?;
            offset += piece.length;
            self.source.bytes_sent.fetch_add(piece.length, Ordering::Relaxed);
        }
        Ok(Ok(false))
    }

    /// Sends a delta against the host's file. Returns true if the files are identical.
    fn send_delta(&mut self, link: &mut Link, file: &mut File) -> io::Result<io::Result<bool>> {
        let mut theirs = Vec::new();
        link.flush()?;
        link.receive(&mut theirs)?;
        let theirs = Blocks::decode(&theirs).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        let mut line = Ok(());
        let same = differences(file, &theirs, |word| {
            line = self.send(link, word);
            line.as_ref().map_err(|error| error.kind().into()).copied()
        });
        line.map(|()| same)
    }

    fn send(&mut self, link: &mut Link, word: &[u8]) -> io::Result<()> {
        self.sent += word.len() as u64;
        match &self.source.pace {
            None => link.send(word),
            Some(pace) => link.send_in_parts(word, PART_BYTES, |bytes| pace.throttle(bytes as u64)),
        }
    }
}
