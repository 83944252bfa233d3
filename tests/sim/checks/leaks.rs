//! Checks that an idle cluster keeps no request in memory, and no file that belongs to no log.

use super::exemptions::Exemption;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use crate::world::host::Host;
use kq_log::{Disk, DiskFile, is_stray_dir};
use std::collections::BTreeSet;

/// The longest timeout of a request, in milliseconds.
const REQUEST_MS_MAX: i64 = 60_000;
/// The ends of the names of files that exist only during an operation.
const TEMPORARY: [&str; 4] = [".deleted", ".cleaned", ".swap", ".tmp"];

impl Cluster {
    pub fn check_leaks(&mut self) {
        let former = std::mem::replace(&mut self.is_silenced, |client| !matches!(client, AnyClient::Observer(_)));
        self.advance_until(REQUEST_MS_MAX, |cluster| {
            (0..cluster.hosts.len()).all(|h| cluster.leaked_requests(h).is_none())
        });
        self.await_none(|cluster| (0..cluster.hosts.len()).find_map(|h| cluster.leaked_requests(h)));
        self.await_none(|cluster| {
            (1..).zip(&cluster.hosts).find_map(|(id, host)| Some(format!("n{id} leaks a file: {}", leaked_file(host)?)))
        });
        self.is_silenced = former;
        self.resume_clients(self.busy);
    }

    fn leaked_requests(&self, h: usize) -> Option<String> {
        let process = self.hosts[h].process.as_ref()?;
        let status = process.node.status();
        let manager = &process.store.manager;
        // Each other node may wait for records and for metadata.
        let peers = self.conns.values().filter(|conn| conn.server == h && conn.client().is_none()).count();
        let requests = status.parked();
        let bytes = status.deferred_request_bytes() + manager.unshared_bytes();
        (requests > peers || bytes > 0)
            .then(|| format!("n{} leaks memory: {requests} requests of {peers} peers wait, with {bytes} bytes", h + 1))
    }
}

fn leaked_file(host: &Host) -> Option<String> {
    let logs = host.process.as_ref()?.store.manager.logs();
    let open: BTreeSet<(usize, String)> = logs.map(|(_, dir, log)| (dir, log.name().dir_name())).collect();
    for (dir, disk) in host.disks.iter().enumerate() {
        for name in disk.list("").ok()?.into_iter().filter(|name| disk.is_dir(name)) {
            // Without a topic ID, nothing shows that a directory was a deleted topic's, so it is left to the operator.
            let has_records = |file: &String| {
                let is_empty = disk.open(&format!("{name}/{file}")).and_then(|file| file.is_empty());
                file.ends_with(".log") && !is_empty.unwrap_or(false)
            };
            let is_half_created = || {
                kq_log::parse_dir_name(&name).is_some()
                    && kq_log::topic_id_of(disk, &name).is_ok_and(|id| id.is_none())
                    && disk.list(&name).is_ok_and(|files| !files.iter().any(has_records))
            };
            if !open.contains(&(dir, name.clone()))
                && !Exemption::StrayDirectory.when(is_stray_dir(&name) || is_half_created())
            {
                return Some(format!("/disk{dir}/{name} belongs to no replica"));
            }
            let mut files = disk.list(&name).ok()?.into_iter().filter(|_| !is_stray_dir(&name));
            if let Some(file) = files.find(|file| TEMPORARY.iter().any(|end| file.ends_with(end))) {
                return Some(format!("/disk{dir}/{name}/{file} is temporary"));
            }
        }
    }
    None
}
