//! Detects ZooKeeper 3.4, which lacks the operation `create2`. The client library has no other way to create a znode in
//! a transaction, and the metadata log needs transactions to fence a former controller.

use zookeeper_client::{Acls, Client, CreateMode, Error};

/// What [`Error::Unimplemented`] means, and what to do about it.
pub const ZOOKEEPER_TOO_OLD: &str = "this ZooKeeper is too old: kqd needs version 3.5 or later";
pub const ZOOKEEPER_UPGRADE_HINT: &str = "upgrade ZooKeeper, or keep the metadata of a new cluster in Raft";
/// It cannot be created, because its parent does not exist.
const PROBE_PATH: &str = "/zookeeper/kq-version-probe/child";

/// Tries the operation without changing a znode. The command `srvr`, which shows the version, may be disabled.
///
/// # Errors
/// [`Error::Unimplemented`] if the server is too old.
pub async fn check_zookeeper_version(client: &Client) -> Result<(), Error> {
    let options = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
    match client.create(PROBE_PATH, &[], &options).await {
        Ok(_) | Err(Error::NoNode | Error::NoAuth) => Ok(()),
        Err(error) => Err(error),
    }
}
