//! Host selection: all hosts of the topology, filtered by `-N`, `-R` and `-x`.

use super::{Node, Role, Topology, without_brackets};
use crate::host::{ConnectOptions, SshArgs, open_files};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::parse_duration;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// Flags shared by all commands that operate on hosts.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct HostArgs {
    /// Only these hosts, node ids or racks: `kq1,kq3`, `kq[1-3]`, `id=2`, `rack=a`; names not in the topology are used as ssh
    /// destinations
    #[arg(short = 'N', long = "node", value_name = "HOSTS", help_heading = "Hosts")]
    pub nodes: Vec<String>,
    /// Only nodes with this role
    #[arg(short = 'R', long = "role", value_name = "ROLE", value_enum, help_heading = "Hosts")]
    pub role: Option<Role>,
    /// Exclude these hosts, node ids or racks
    #[arg(short = 'x', long = "exclude", value_name = "HOSTS", help_heading = "Hosts")]
    pub exclude: Vec<String>,
    /// Number of hosts to work on in parallel [default: 16]
    #[arg(short = 'c', long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..), help_heading = "Hosts")]
    pub concurrency: Option<u16>,
    /// Treat a host as unreachable if it does not respond within this time [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "Hosts")]
    pub connect_timeout: Option<Duration>,
    /// Use the cluster with this name, as `kq cluster list` shows it [default: the current profile, if there is no
    /// topology file]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Hosts")]
    pub cluster: Option<String>,
    /// The topology file that lists the hosts [env: KQ_TOPOLOGY] [default: ./cluster.toml]
    #[arg(long, value_name = "FILE", help_heading = "Hosts")]
    pub topology: Option<PathBuf>,
    #[command(flatten)]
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
