//! Reads and writes a host's revision of the topology.

use super::{CONFIG, Deployment};
use crate::agent::{AgentRequest, Link};
use crate::revision::Revision;
use crate::topology::shared::placeholder;
use kq_base::collections::CollectMap;
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

const FILE: &str = "config/topology.json";

/// Request: read the revision in this `deploy_dir`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadRevision(pub PathBuf);

impl AgentRequest for ReadRevision {
    const NAME: &'static str = "read-revision";
    type Response = Option<Revision>;

    fn handle(self, _: &mut Link) -> Result<Option<Revision>, Failure> {
        let path = self.0.join(FILE);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            result => result.map_err(|error| {
                Failure::new(TOPOLOGY_ERROR, format!("cannot read {}: {error}", path.display()))
                    .hint("use another host; `kq cluster apply` writes the file again")
            }),
        }
    }
}

/// Request: store a revision, unless the node is not deployed on this host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WriteRevision {
    pub deployment: Deployment,
    pub revision: Revision,
}

impl AgentRequest for WriteRevision {
    const NAME: &'static str = "write-revision";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let path = self.deployment.deploy_dir.join(FILE);
        let text = serde_json::to_string_pretty(&self.revision).expect("a revision is JSON");
        if !self.deployment.config().exists() || fs::read_to_string(&path).is_ok_and(|old| old == text) {
            return Ok(());
        }
        super::prepare::replace_private(&self.deployment, &path, &text)
            .map_err(|error| Failure::new(TOPOLOGY_ERROR, format!("cannot write {}: {error}", path.display())))
    }
}

/// Request: find the values in the host's configuration that these placeholders stand for.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReadSecrets {
    pub deploy_dir: PathBuf,
    /// The key of the fingerprints.
    pub key: String,
    pub placeholders: BTreeSet<String>,
}

impl AgentRequest for ReadSecrets {
    const NAME: &'static str = "read-secrets";
    type Response = BTreeMap<String, String>;

    fn handle(self, _: &mut Link) -> Result<Self::Response, Failure> {
        let entries = kq_connect::input::read_properties(&self.deploy_dir.join(CONFIG)).unwrap_or_default();
        let values = entries.into_iter().map(|entry| (placeholder(&self.key, &entry.value), entry.value));
        Ok(values.filter(|(placeholder, _)| self.placeholders.contains(placeholder)).collect_map())
    }
}
