//! A ZooKeeper session for commands that run without the event loop.

use super::security::{acls, explain};
use super::{close, connect_to, fault, runtime, send};
use kq_base::event::{ZkError, ZkRequest, ZkResponse};
use kq_config::ZooKeeperSettings;
use kq_config::security::ZooKeeperSecurity;
use tokio::runtime::Runtime;
use zookeeper_client::{Acls, Client};

pub(crate) struct BlockingSession {
    runtime: &'static Runtime,
    client: Client,
    acls: Acls<'static>,
}

impl BlockingSession {
    /// Connects, and creates the chroot if it is missing.
    ///
    /// # Errors
    /// Returns a one-line message if ZooKeeper is unreachable.
    pub(crate) fn open(settings: &ZooKeeperSettings, security: &ZooKeeperSecurity) -> Result<BlockingSession, String> {
        let runtime = runtime()?;
        let client = runtime
            .block_on(connect_to(settings, security, None))
            .map_err(|error| format!("ZooKeeper at {} cannot be reached: {}", settings.connect(), explain(&error)))?;
        Ok(BlockingSession { runtime, client, acls: acls(security) })
    }

    /// Sends a request and waits for its response.
    pub(crate) fn call(&self, request: ZkRequest) -> Result<ZkResponse, ZkError> {
        self.runtime.block_on(async {
            let response = send(&self.client, self.acls, request).expect("the session has begun");
            response.await.result.map_err(fault)
        })
    }

    pub(crate) fn close(self) {
        self.runtime.block_on(close(self.client));
    }
}
