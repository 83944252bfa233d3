//! Identifies the cluster that a ZooKeeper path holds, and deletes the znodes of a kq cluster.

use crate::connection::zookeeper::{parse_connect, with_session};
use kq_cli_base::failure::Failure;
use kq_config::security::ZooKeeperSecurity;
use kq_meta::zookeeper::{CLUSTER_ID, cluster_id_of};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use zookeeper_client::{Acls, Client, Error};

/// A znode that Apache Kafka creates and kqd never does.
const KAFKA_MARKER: &str = "/brokers/topics";
/// The znodes whose children are the chunks of kq's metadata.
const CHUNK_PARENTS: [&str; 2] = ["/kq/log", "/kq/snapshot"];
/// Number of znodes deleted per request. It keeps a request far below ZooKeeper's limit of 1 MiB.
const DELETES_PER_REQUEST: usize = 500;

/// The owner of the znodes under a chroot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Owner {
    Unused,
    /// Apache Kafka, whose cluster kqd cannot join.
    Kafka,
    /// The kq cluster with this id.
    Cluster(String),
}

/// The result of [`delete_cluster`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Deletion {
    Deleted,
    /// Nothing was deleted, because the znodes are not those of the cluster.
    NotOwned(Owner),
    /// Nothing was deleted, because these brokers are registered. Empty if only the controller's session is left.
    InUse(Vec<String>),
}

/// Returns the owner of the znodes under the chroot of `connect`. Nothing is written.
///
/// # Errors
/// If `connect` is invalid, or ZooKeeper is too old for kqd or does not respond within `timeout`.
pub fn owner(connect: &str, security: &ZooKeeperSecurity, timeout: Duration) -> Result<Owner, Failure> {
    let ensemble = parse_connect(connect)?;
    let chroot = ensemble.chroot.as_str();
    with_session(&ensemble, security, timeout, "read the cluster id from", async |client: &Client| {
        kqd::check_zookeeper_version(client).await?;
        let owner = read_owner(client, chroot).await?;
        // As in kqd, Kafka's marker does not matter once kq's own metadata exists.
        if owner == Owner::Kafka && client.check_stat(&format!("{chroot}{}", CHUNK_PARENTS[0])).await?.is_some() {
            return read_cluster_id(client, chroot).await;
        }
        Ok(owner)
    })
}

/// Deletes the znodes that kqd creates, if they belong to the cluster `cluster_id` and none of its brokers is
/// registered. The chroot and all other znodes stay. After an interruption, another call finishes the deletion.
///
/// # Errors
/// If `connect` is invalid, or ZooKeeper refuses a request or does not finish within `timeout`.
pub fn delete_cluster(
    connect: &str,
    security: &ZooKeeperSecurity,
    cluster_id: &str,
    timeout: Duration,
) -> Result<Deletion, Failure> {
    let ensemble = parse_connect(connect)?;
    let chroot = ensemble.chroot.as_str();
    with_session(&ensemble, security, timeout, "delete the cluster's znodes from", async |client: &Client| {
        let deletion = delete_owned(client, chroot, cluster_id).await?;
        if matches!(deletion, Deletion::Deleted) && !chroot.is_empty() {
            release_chroot(client, chroot).await?;
        }
        Ok(deletion)
    })
}

/// Opens a chroot that belongs to the cluster's digest login. That login goes with the cluster, so no later one could use it.
async fn release_chroot(client: &Client, chroot: &str) -> Result<(), Error> {
    let (acls, _) = client.get_acl(chroot).await?;
    if matches!(acls.as_slice(), [only] if only.scheme() == "digest") {
        client.set_acl(chroot, &Acls::anyone_all(), None).await?;
    }
    Ok(())
}

async fn delete_owned(client: &Client, chroot: &str, cluster_id: &str) -> Result<Deletion, Error> {
    let path = |relative: &str| format!("{chroot}{relative}");
    match read_owner(client, chroot).await? {
        Owner::Cluster(id) if id == cluster_id => {}
        other => return Ok(Deletion::NotOwned(other)),
    }
    // ZooKeeper refuses to delete `/brokers/ids` while a broker is registered, so none can register unnoticed.
    let brokers = path("/brokers/ids");
    if client.check_stat(&path("/controller")).await?.is_some() || !delete_if_empty(client, &brokers).await? {
        return Ok(Deletion::InUse(children(client, &brokers).await?));
    }
    for parent in CHUNK_PARENTS.map(path) {
        for names in children(client, &parent).await?.chunks(DELETES_PER_REQUEST) {
            let mut writer = client.new_multi_writer();
            for name in names {
                writer.add_delete(&format!("{parent}/{name}"), None)?;
            }
            writer.commit().await?;
        }
        delete_if_empty(client, &parent).await?;
    }
    // `/kq` may also be another cluster's chroot. The cluster id marks the znodes as ours, so it goes after them.
    for relative in ["/kq", "/controller_epoch", "/brokers", CLUSTER_ID, "/cluster"] {
        delete_if_empty(client, &path(relative)).await?;
    }
    Ok(Deletion::Deleted)
}

/// A path that Apache Kafka has ever used counts as Kafka's.
async fn read_owner(client: &Client, chroot: &str) -> Result<Owner, Error> {
    match client.check_stat(&format!("{chroot}{KAFKA_MARKER}")).await? {
        Some(_) => Ok(Owner::Kafka),
        None => read_cluster_id(client, chroot).await,
    }
}

async fn read_cluster_id(client: &Client, chroot: &str) -> Result<Owner, Error> {
    match client.get_data(&format!("{chroot}{CLUSTER_ID}")).await {
        Ok((json, _)) => match cluster_id_of(&json) {
            Some(id) => Ok(Owner::Cluster(id.to_text())),
            None => Err(Error::UnexpectedError(format!("{chroot}{CLUSTER_ID} holds no cluster id"))),
        },
        Err(Error::NoNode) => Ok(Owner::Unused),
        Err(error) => Err(error),
    }
}

async fn children(client: &Client, path: &str) -> Result<Vec<String>, Error> {
    match client.list_children(path).await {
        Err(Error::NoNode) => Ok(Vec::new()),
        result => result,
    }
}

/// Returns whether the znode is gone.
async fn delete_if_empty(client: &Client, path: &str) -> Result<bool, Error> {
    match client.delete(path, None).await {
        Ok(()) | Err(Error::NoNode) => Ok(true),
        Err(Error::NotEmpty) => Ok(false),
        Err(error) => Err(error),
    }
}
