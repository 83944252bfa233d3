//! Host selection: all hosts of the topology, filtered by `-N`, `-R` and `-x`.

use super::{Node, Role, Topology, without_brackets};
use crate::failure::Failure;
use crate::fleet::host::{ConnectOptions, SshArgs, open_files};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// The hosts to operate on, and how to connect to them.
#[derive(Clone, Debug, Default)]
pub struct HostArgs {
    /// Hosts or node ids, such as `kq1,kq3`, `kq[1-3]`, `id=2` or `rack=a`. Empty selects all.
    pub nodes: Vec<String>,
    pub role: Option<Role>,
    pub exclude: Vec<String>,
    pub concurrency: Option<u16>,
    pub connect_timeout: Option<Duration>,
    /// The name of a recorded cluster.
    pub cluster: Option<String>,
    pub topology: Option<PathBuf>,
    pub ssh: SshArgs,
}

/// A selected host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The ssh destination.
    pub host: String,
    /// The node id, if the host is in the topology.
    pub id: Option<i32>,
}

impl HostArgs {
    pub fn connect_options(&self) -> ConnectOptions {
        let connect_timeout = self.connect_timeout.unwrap_or(ConnectOptions::default().connect_timeout);
        ConnectOptions { connect_timeout, ssh: self.ssh }
    }

    /// The number of hosts to work on in parallel.
    pub fn concurrency(&self) -> usize {
        usize::from(self.concurrency.unwrap_or(16)).min(open_files::batch_max().unwrap_or(usize::MAX))
    }

    /// The selected hosts, in topology order. `-N` may also name other ssh destinations. This also prepares the process for
    /// connections to that many hosts.
    ///
    /// # Errors
    /// No host is selected, or a name is invalid.
    pub fn choose(&self, topology: Option<&Topology>) -> Result<Vec<Target>, Failure> {
        let nodes = topology.map(|topology| topology.nodes.as_slice()).unwrap_or_default();
        let all = nodes.iter().map(|node| Target { host: node.host.clone(), id: Some(node.id) }).collect::<Vec<_>>();
        let wanted = expand_racks(expand_hosts(&self.nodes)?, nodes)?;
        let mut chosen = match wanted.is_empty() {
            true => all.clone(),
            false => {
                let known: Vec<Target> = all.iter().filter(|t| wanted.iter().any(|w| names(w, t))).cloned().collect();
                let mut chosen = known;
                for word in wanted.iter().filter(|word| !all.iter().any(|target| names(word, target))) {
                    if word.starts_with("id=") {
                        return Err(Failure::usage(format!("the topology has no node with {word}")));
                    }
                    chosen.push(Target { host: word.clone(), id: None });
                }
                chosen
            }
        };
        if let Some(role) = self.role {
            let has = |target: &Target| nodes.iter().any(|node| Some(node.id) == target.id && node.is(role));
            chosen.retain(has);
        }
        let out = expand_racks(expand_hosts(&self.exclude)?, nodes)?;
        if let Some(word) = out.iter().find(|word| !all.iter().chain(&chosen).any(|target| names(word, target))) {
            return Err(Failure::usage(format!("-x {word}: no such host; nothing was changed")));
        }
        chosen.retain(|target| !out.iter().any(|word| names(word, target)));
        open_files::reserve(chosen.len().max(nodes.len()));
        match chosen.is_empty() {
            true => Err(Failure::usage("no hosts are selected").hint("check -N, -R and -x")),
            false => Ok(chosen),
        }
    }

    /// Like [`HostArgs::choose`], but returns the topology's nodes.
    ///
    /// # Errors
    /// No host is selected, or a host is not part of the cluster.
    pub fn nodes<'t>(&self, topology: &'t Topology) -> Result<Vec<&'t Node>, Failure> {
        self.choose(Some(topology))?.iter().map(|target| topology.member(&target.host)).collect()
    }
}

fn names(word: &str, target: &Target) -> bool {
    match word.strip_prefix("id=") {
        Some(id) => target.id.is_some_and(|own| id == own.to_string()),
        None => word == without_brackets(&target.host),
    }
}

/// Replaces each `rack=NAME` with the IDs of that rack's nodes.
fn expand_racks(words: Vec<String>, nodes: &[Node]) -> Result<Vec<String>, Failure> {
    let mut expanded = Vec::new();
    for word in words {
        let Some(rack) = word.strip_prefix("rack=") else {
            expanded.push(word);
            continue;
        };
        let members: Vec<&Node> = nodes.iter().filter(|node| node.rack.as_deref() == Some(rack)).collect();
        if members.is_empty() {
            let racks: BTreeSet<&str> = nodes.iter().filter_map(|node| node.rack.as_deref()).collect();
            let hint = match racks.into_iter().collect::<Vec<_>>().join(", ") {
                racks if racks.is_empty() => "set `rack` for the nodes in cluster.toml".to_owned(),
                racks => format!("its racks are {racks}"),
            };
            return Err(Failure::usage(format!("the topology has no node with {word}")).hint(hint));
        }
        expanded.extend(members.iter().map(|node| format!("id={}", node.id)));
    }
    Ok(expanded)
}

/// Expands host patterns such as `a,b[1-3,7],c`. Leading zeros are kept: `kq[08-10]` is `kq08`, `kq09`, `kq10`.
///
/// # Errors
/// A pattern is invalid.
pub fn expand_hosts(words: &[String]) -> Result<Vec<String>, Failure> {
    const HOSTS_MAX: usize = 10_000;
    let mut out = Vec::new();
    for word in words.iter().flat_map(|word| split(word)) {
        let wrong = || Failure::usage(format!("`{word}` is not a valid host pattern")).hint("use kq1,kq2 or kq[1-3,7]");
        let word = without_brackets(word);
        let is_ipv6 = |rest: &str| rest.split(']').next().is_some_and(|inner| inner.contains(':'));
        let Some((before, rest)) = word.split_once('[').filter(|(_, rest)| !is_ipv6(rest)) else {
            out.push(word.to_owned());
            continue;
        };
        let (ranges, after) = rest.split_once(']').ok_or_else(wrong)?;
        for range in ranges.split(',') {
            let (from, to) = range.split_once('-').unwrap_or((range, range));
            let first = from.parse::<u32>().map_err(|_| wrong())?;
            let last = to.parse::<u32>().map_err(|_| wrong())?;
            if first > last || (last - first) as usize >= HOSTS_MAX || out.len() >= HOSTS_MAX {
                return Err(wrong());
            }
            out.extend((first..=last).map(|n| format!("{before}{n:0width$}{after}", width = from.len())));
        }
    }
    Ok(out)
}

/// Splits at commas outside brackets.
fn split(word: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut inside = false;
    for (at, c) in word.char_indices() {
        match c {
            '[' => inside = true,
            ']' => inside = false,
            ',' if !inside => {
                parts.push(&word[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&word[start..]);
    parts.retain(|part| !part.is_empty());
    parts
}
