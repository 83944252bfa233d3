//! Warns when an old Kafka tool writes to ZooKeeper. With `--zookeeper`, such a tool reports success once it has
//! written a znode, and expects the brokers to act on it. kqd never does.

use super::RETRY_BACKOFF;
use crate::logging::LogLimit;
use futures::future::join_all;
use kq_base::event::Level;
use kq_base::monitoring::log_message::LogMessage;
use std::collections::BTreeSet;
use zookeeper_client::{Client, Error};

/// The znodes whose children ask for a change: of topics, settings, users, quotas and ACLs.
const PARENTS: [&str; 9] = [
    "/brokers/topics",
    "/admin/delete_topics",
    "/config/topics",
    "/config/brokers",
    "/config/users",
    "/config/clients",
    "/config/ips",
    "/kafka-acl-changes",
    "/kafka-acl-extended-changes",
];
/// The znodes that ask for a change by existing.
const LEAVES: [&str; 2] = ["/admin/reassign_partitions", "/admin/preferred_replica_election"];

/// Every message names one znode, so this also limits a long list.
static IGNORED_ZNODES: LogLimit = LogLimit::new();

/// Logs each such znode once, including those that exist already. Never completes: it is dropped with its session.
pub(crate) async fn watch(client: &Client) {
    join_all(PARENTS.into_iter().chain(LEAVES).map(|path| watch_path(client, path))).await;
    std::future::pending().await
}

async fn watch_path(client: &Client, path: &str) {
    let mut known = BTreeSet::new();
    loop {
        match report_and_wait(client, path, &mut known).await {
            Ok(()) => {}
            // The znode belongs to another application.
            Err(Error::NoAuth) => return,
            Err(_) => tokio::time::sleep(RETRY_BACKOFF).await,
        }
    }
}

/// Logs the znodes at `path` that are not in `known`, and waits for the next change.
async fn report_and_wait(client: &Client, path: &str, known: &mut BTreeSet<String>) -> Result<(), Error> {
    let (found, watcher) = match client.list_and_watch_children(path).await {
        Ok((_, watcher)) if LEAVES.contains(&path) => (BTreeSet::from([path.to_owned()]), watcher),
        Ok((names, watcher)) => (names.iter().map(|name| format!("{path}/{name}")).collect(), watcher),
        Err(Error::NoNode) => match client.check_and_watch_stat(path).await? {
            (None, watcher) => (BTreeSet::new(), watcher),
            // It has been created in between.
            (Some(_), _) => return Ok(()),
        },
        Err(error) => return Err(error),
    };
    for znode in found.difference(known) {
        let text = "ignoring a change that a Kafka tool has written to ZooKeeper (hint: repeat it with \
                    --bootstrap-server, or with kq's scripts)";
        IGNORED_ZNODES.log(Level::Warn, &LogMessage::new(text).field("znode", znode).finish());
    }
    *known = found;
    watcher.changed().await;
    Ok(())
}
