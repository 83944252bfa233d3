//! Writes a stopped broker's copy of the metadata back to a ZooKeeper that has lost it.
//!
//! The steps and the recovered records are those of [a quorum's recovery](crate::recovery). The records become
//! the snapshot of a new formation. A broker drops its copy only once that snapshot is in ZooKeeper.

use super::continuity::{Discontinuity, formation_of, recovered_index};
use super::snapshot::CHUNK_BYTES_MAX;
use super::znodes::{self, SnapshotPointer};
use super::{CopyRecord, Index, LocalCopy, Position};
use crate::recovery::recovered_records;
use crate::{Image, MetadataRecord, decode_records, encode_records, local_log};
use kq_base::event::{ZkCreateMode, ZkError, ZkOp, ZkRequest, ZkResponse};
use kq_base::record::batch::check;
use kq_base::types::{Millis, NodeId, Uuid};
use kq_log::offline::{read_valid_batches, restart_with};
use kq_log::{Disk, DiskResult};

/// A broker's copy of the metadata.
pub struct MetadataCopy {
    pub cluster_id: Uuid,
    pub image: Image,
    position: Position,
}

/// The state of ZooKeeper after [`MetadataCopy::recover`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has lost nothing of this copy.
    Intact,
    /// This copy has become its snapshot at this index.
    Written(Index),
    /// It was recovered before, and has a snapshot at this index.
    AlreadyRecovered(Index),
}

/// Performs one request at a time in a ZooKeeper session.
struct Session<F>(F);

impl MetadataCopy {
    /// Reads the copy in a log directory of cluster `cluster_id`, if there is one, without changing it.
    ///
    /// # Errors
    /// The metadata log cannot be read.
    pub fn read<D: Disk>(disk: &D, cluster_id: Uuid) -> Result<Option<MetadataCopy>, String> {
        let content = read_valid_batches(disk, &local_log::name()).map_err(|error| error.what)?;
        MetadataCopy::decode(&content, Some(cluster_id))
    }

    /// Decodes the result of [`MetadataCopy::export`].
    ///
    /// # Errors
    /// The bytes are not a whole export.
    pub fn import(bytes: &[u8]) -> Result<MetadataCopy, String> {
        let decoded = if check(bytes).is_ok() { MetadataCopy::decode(bytes, None)? } else { None };
        decoded.ok_or_else(|| "it is not a complete export of metadata from ZooKeeper".to_owned())
    }

    fn decode(content: &[u8], cluster_id: Option<Uuid>) -> Result<Option<MetadataCopy>, String> {
        let LocalCopy { position, data } = LocalCopy::read(content).map_err(|error| error.to_string())?;
        let Some(data) = data else { return Ok(None) };

        let mut image = Image::default();
        for record in decode_records(&data).map_err(|error| error.to_string())? {
            image.apply(&record);
        }
        let cluster_id = image.cluster_id().or(cluster_id);
        Ok(cluster_id.map(|cluster_id| MetadataCopy { cluster_id, image, position }))
    }

    /// The index of the last entry. Within a cluster, the latest copy has the greatest.
    pub fn index(&self) -> Index {
        self.position.index
    }

    /// The number of recoveries that the metadata has been through.
    pub fn formation(&self) -> u64 {
        formation_of(self.position.index)
    }

    /// Whether the recovered snapshot at `index` comes from an earlier copy than this one.
    pub fn is_later_than_recovered(&self, index: Index) -> bool {
        recovered_index(self.position.index) > index
    }

    /// The metadata as one record batch, with the cluster id.
    pub fn export(&self, now: Millis) -> Vec<u8> {
        let mut records = self.image.snapshot();
        records.push(MetadataRecord::cluster_id(self.cluster_id));
        CopyRecord::Snapshot(&encode_records(now, &records)).encode(now, self.position)
    }

    /// Writes this copy to ZooKeeper, if ZooKeeper has lost it and `node` is the first of `survivors`. `call` performs a
    /// request. An interrupted recovery can be repeated.
    ///
    /// # Errors
    /// ZooKeeper fails, holds another cluster, has registered brokers, or still needs the first survivor's copy.
    pub fn recover(
        &self,
        node: NodeId,
        survivors: &[NodeId],
        now: Millis,
        call: impl FnMut(ZkRequest) -> Result<ZkResponse, ZkError>,
    ) -> Result<Outcome, String> {
        let mut session = Session(call);
        session.check_cluster_id(self.cluster_id)?;
        // These writes also bring a lagging server up to date.
        for (path, data) in znodes::PATHS {
            session.create(path, data.as_bytes())?;
        }

        let chunk = session.read(&znodes::log_path(self.position.index))?;
        let (snapshot, version) = session.read_pointer()?;
        let outcome = match self.position.check(&chunk, snapshot) {
            Ok(()) => Outcome::Intact,
            Err(Discontinuity::Recovered) => Outcome::AlreadyRecovered(snapshot),
            Err(Discontinuity::Lost(_)) if survivors.first() == Some(&node) => {
                session.check_brokers_stopped()?;
                let index = recovered_index(self.position.index);
                let data = encode_records(now, &recovered_records(&self.image, survivors, now));
                session.write_snapshot(index, &data, version)?;
                Outcome::Written(index)
            }
            Err(Discontinuity::Lost(_)) => {
                return Err(format!(
                    "ZooKeeper has not been recovered yet, so node {node} keeps its copy (hint: list the node with \
                     the latest metadata first, and run the command there first)"
                ));
            }
        };

        // The id comes last, because no broker with data starts without it.
        session.create("/cluster", &[])?;
        session.create(znodes::CLUSTER_ID, &znodes::cluster_id_node(self.cluster_id))?;
        Ok(outcome)
    }
}

/// Drops a broker's copy. The broker then accepts only a ZooKeeper that has the recovered snapshot at `index`, or a later
/// one. Its partitions stay.
///
/// # Errors
/// Any disk error.
pub fn rejoin<D: Disk>(disk: &D, index: Index, now: Millis) -> DiskResult<()> {
    let batch = CopyRecord::Rejoin.encode(now, Position::of_snapshot(index));
    restart_with(disk, &local_log::name(), local_log::config(None), &batch, now)
}

impl<F: FnMut(ZkRequest) -> Result<ZkResponse, ZkError>> Session<F> {
    fn check_cluster_id(&mut self, id: Uuid) -> Result<(), String> {
        match self.read(znodes::CLUSTER_ID)? {
            ZkResponse::Node { data, .. } if znodes::cluster_id_of(&data) != Some(id) => Err(format!(
                "this ZooKeeper path holds another cluster than {id} (hint: check zookeeper.connect, or give all \
                 brokers a new chroot)"
            )),
            _ => Ok(()),
        }
    }

    fn check_brokers_stopped(&mut self) -> Result<(), String> {
        match (self.0)(ZkRequest::List { id: 0, path: znodes::BROKERS.to_owned() }) {
            Ok(ZkResponse::Names(ids)) if !ids.is_empty() => Err(format!(
                "brokers are still registered in ZooKeeper: {} (hint: stop all brokers, and wait for \
                 zookeeper.session.timeout.ms)",
                ids.join(", ")
            )),
            Ok(_) => Ok(()),
            Err(error) => Err(failure(znodes::BROKERS, &error)),
        }
    }

    /// Returns the index of the latest snapshot, and the version of the pointer's znode.
    fn read_pointer(&mut self) -> Result<(Index, i32), String> {
        let found = match self.read(znodes::SNAPSHOT)? {
            ZkResponse::Node { data, version, .. } => {
                SnapshotPointer::decode(&data).map(|pointer| (pointer.index, version))
            }
            _ => None,
        };
        found.ok_or_else(|| format!("{} in ZooKeeper cannot be read", znodes::SNAPSHOT))
    }

    fn write_snapshot(&mut self, index: Index, data: &[u8], pointer_version: i32) -> Result<(), String> {
        let chunks = data.chunks(CHUNK_BYTES_MAX);
        let chunk_count = chunks.len() as u32;
        let pointer = SnapshotPointer { index, term: 0, chunk_count, bytes: data.len() as u64, first: index + 1 };

        for (number, chunk) in (0..).zip(chunks) {
            // An interrupted recovery may have left the znode with other data.
            let path = pointer.chunk_path(number);
            self.create(&path, &[])?;
            self.set(&path, chunk, -1)?;
        }
        self.set(znodes::SNAPSHOT, &pointer.encode(), pointer_version)
    }

    fn read(&mut self, path: &str) -> Result<ZkResponse, String> {
        (self.0)(ZkRequest::Read { id: 0, path: path.to_owned() }).map_err(|error| failure(path, &error))
    }

    /// Creates a znode unless it exists.
    fn create(&mut self, path: &str, data: &[u8]) -> Result<(), String> {
        let make = ZkOp::Make { path: path.to_owned(), data: data.to_vec(), life: ZkCreateMode::Lasting };
        match (self.0)(ZkRequest::Write { id: 0, changes: vec![make] }) {
            Ok(_) | Err(ZkError::Exists) => Ok(()),
            Err(error) => Err(failure(path, &error)),
        }
    }

    fn set(&mut self, path: &str, data: &[u8], version: i32) -> Result<(), String> {
        let set = ZkOp::Set { path: path.to_owned(), data: data.to_vec(), version };
        (self.0)(ZkRequest::Write { id: 0, changes: vec![set] }).map_err(|error| failure(path, &error))?;
        Ok(())
    }
}

fn failure(path: &str, error: &ZkError) -> String {
    format!("the ZooKeeper request for {path} failed: {error:?} (hint: run the command again)")
}
