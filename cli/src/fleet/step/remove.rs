//! Steps: remove the cluster from a host, and from ZooKeeper.

use crate::agent::service;
use crate::agent::zookeeper::{DeleteZnodes, ZnodesDeleted};
use crate::plan::{HostContext, Step};
use kq_cli_base::failure::Failure;
use kq_client::procedures::znodes::Owner;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// ZooKeeper expires sessions only at its ticks, which are 2 s apart by default.
const EXPIRY_DELAY: Duration = Duration::from_secs(5);

/// Removes the releases, configuration, service, data and server logs.
pub struct Remove {
    /// Keep the data directories.
    pub keep_data: bool,
    /// Keep `server.log`.
    pub keep_logs: bool,
}

impl Step for Remove {
    fn title(&self) -> String {
        match self.keep_data {
            true => "Remove kqd, and leave the records".to_owned(),
            false => "Remove kqd and all records".to_owned(),
        }
    }

    fn removes_node(&self) -> bool {
        true
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure> {
        let deployment = site.deployment.clone();
        let keep_data = self.keep_data;
        let keep_logs = self.keep_logs;
        let left = site.agent.call(&service::Remove { place: deployment, keep_data, keep_logs })?;
        Ok(if left.is_empty() { String::new() } else { format!("kept {}", left.join(", ")) })
    }
}

/// Deletes the cluster's znodes, which a new deployment would otherwise inherit. It must run after every broker has
/// stopped, and before [`Remove`] deletes the cluster id that proves ownership. The hosts try in turn, because some may
/// never have started and so do not know the id.
pub struct RemoveZnodes {
    connect: String,
    within: Duration,
    /// The result on the first host that deleted the znodes or failed to.
    outcome: Mutex<Option<Result<(), Failure>>>,
}

impl RemoveZnodes {
    /// `within` limits the wait for the sessions of killed brokers to expire.
    pub fn new(connect: &str, within: Duration) -> RemoveZnodes {
        RemoveZnodes { connect: connect.to_owned(), within, outcome: Mutex::new(None) }
    }

    fn delete(&self, host: &mut HostContext<'_>) -> Result<ZnodesDeleted, Failure> {
        let settings = host.cluster.settings(host.node);
        let session_ms = settings.load()?.cluster.zookeeper.map_or(0, |ensemble| ensemble.session_timeout_ms);
        let within = self.within.min(Duration::from_millis(session_ms.unsigned_abs()) + EXPIRY_DELAY);
        let request =
            DeleteZnodes { connect: self.connect.clone(), settings, data_dirs: host.node.data_dirs.clone(), within };
        host.agent.call(&request).map_err(|failure| {
            let first = failure.hint.as_ref().map(|hint| format!("{hint}; ")).unwrap_or_default();
            failure.hint(format!("{first}to destroy the cluster without ZooKeeper, add --keep-znodes"))
        })
    }
}

impl Step for RemoveZnodes {
    fn title(&self) -> String {
        "Remove the metadata from ZooKeeper".to_owned()
    }

    fn done(&self, _: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let mut outcome = self.outcome.lock().unwrap_or_else(PoisonError::into_inner);
        match &*outcome {
            Some(Ok(())) => return Ok("removed by another host".to_owned()),
            Some(Err(failure)) => {
                return Ok(format!("skipped: it failed on {}", failure.host.as_deref().unwrap_or("a host")));
            }
            None => {}
        }
        let deleted = self.delete(host).inspect_err(|failure| *outcome = Some(Err(failure.clone())))?;
        Ok(match deleted {
            ZnodesDeleted::Cluster(id) => {
                *outcome = Some(Ok(()));
                format!("removed the znodes of cluster {id}")
            }
            ZnodesDeleted::UnknownCluster => "nothing removed: this host has no cluster id".to_owned(),
            ZnodesDeleted::NotOwned(Owner::Unused) => "ZooKeeper holds no cluster".to_owned(),
            ZnodesDeleted::NotOwned(Owner::Kafka) => "kept the znodes: Apache Kafka has used this path".to_owned(),
            ZnodesDeleted::NotOwned(Owner::Cluster(id)) => format!("kept the znodes: they belong to cluster {id}"),
        })
    }
}
