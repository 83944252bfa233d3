//! The recovery commands for a broker whose metadata is in ZooKeeper. See [`kq_meta::zookeeper::recovery`].

use super::{import, metadata_dir, node_dirs, read_with, save_before_recovery};
use crate::disk::{self, format};
use crate::zookeeper::BlockingSession;
use kq_base::types::NodeId;
use kq_config::{BrokerSettings, ZooKeeperSettings};
use kq_meta::zookeeper::recovery::{MetadataCopy, Outcome, rejoin};
use std::path::Path;

/// The output of `--describe-metadata`.
pub(super) fn description(settings: &BrokerSettings) -> Result<String, String> {
    let copy = read(settings)?.ok_or_else(|| no_copy(settings))?;
    Ok(format!(
        "node: {}\ncluster id: {}\nformation: {}\nindex: {}\ntopics: {}",
        settings.node_id,
        copy.cluster_id,
        copy.formation(),
        copy.index(),
        copy.image.topics().count()
    ))
}

pub(super) fn export(settings: &BrokerSettings) -> Result<Vec<u8>, String> {
    let copy = read(settings)?.ok_or_else(|| no_copy(settings))?;
    Ok(copy.export(jiff::Timestamp::now().as_millisecond()))
}

/// Carries out `--recover-quorum`, and returns what it did. The first of `survivors` writes its copy to ZooKeeper.
pub(super) fn recover(
    settings: &BrokerSettings,
    ensemble: &ZooKeeperSettings,
    survivors: &[NodeId],
    from: Option<&Path>,
) -> Result<String, String> {
    let id = settings.node_id;
    let dirs = node_dirs(settings)?;
    let Some(dir) = metadata_dir(&dirs) else { return without_copy(settings, survivors[0]) };
    let (disk, _lock) = disk::lock_one(dir)?;

    let own = read(settings)?;
    let imported = from.map(|path| import(path, MetadataCopy::import)).transpose()?;
    let Some(source) = imported.as_ref().or(own.as_ref()) else { return without_copy(settings, survivors[0]) };
    let cluster_id = source.cluster_id;
    if format::read(dir)?.is_none_or(|meta| meta.node_id != id || meta.cluster_id != cluster_id.to_text()) {
        return Err(format!("{} does not belong to node {id} of cluster {cluster_id}", dir.display()));
    }

    crate::kerberos::set_zookeeper_login(settings.security.zookeeper.kerberos.clone());
    let session = BlockingSession::open(ensemble, &settings.security.zookeeper)?;
    let now = jiff::Timestamp::now();
    let outcome = source.recover(id, survivors, now.as_millisecond(), |request| session.call(request));
    session.close();

    let (index, summary) = match outcome? {
        Outcome::Intact if id == survivors[0] => {
            return Err(format!(
                "ZooKeeper has the metadata up to index {}, so nothing was recovered (hint: list the node with the \
                 latest metadata first; to replace damaged znodes, give all brokers a new chroot)",
                source.index()
            ));
        }
        Outcome::Intact => return Ok(format!("ZooKeeper has all metadata of node {id}, so nothing was changed")),
        Outcome::Written(index) => {
            (index, "wrote the metadata to ZooKeeper: run this command on the other brokers, and then start all")
        }
        Outcome::AlreadyRecovered(index) if source.is_later_than_recovered(index) => (
            index,
            "warning: ZooKeeper was recovered from an earlier copy, and lacks the last changes that this broker had (hint: \
             before you start any broker, give all a new chroot, and recover again from the saved file with --recover-from)",
        ),
        Outcome::AlreadyRecovered(index) => {
            (index, "ZooKeeper is already recovered: this broker keeps its partitions and will read the metadata there")
        }
    };

    let mut lines = Vec::new();
    if let Some(own) = &own {
        lines.push(save_before_recovery(dir, id, now, &own.export(now.as_millisecond()))?);
    }
    rejoin(&disk, index, now.as_millisecond())
        .map_err(|error| format!("cannot write the metadata log: {} (hint: run the command again)", error.what))?;
    lines.push(summary.to_owned());
    Ok(lines.join("\n"))
}

fn read(settings: &BrokerSettings) -> Result<Option<MetadataCopy>, String> {
    read_with(&node_dirs(settings)?, MetadataCopy::read)
}

fn without_copy(settings: &BrokerSettings, first: NodeId) -> Result<String, String> {
    let missing = no_copy(settings);
    if settings.node_id == first {
        return Err(format!(
            "{missing} (hint: if the command has succeeded here, start the broker; otherwise list the node with the \
             latest metadata first, or pass --recover-from)"
        ));
    }
    Ok(format!("{missing}, so nothing was changed: start this broker after node {first}"))
}

fn no_copy(settings: &BrokerSettings) -> String {
    format!("there is no copy of the metadata in {}", disk::storage_dirs(settings).join(", "))
}
