//! Parses and validates a [`Topology`]. Errors give the file and line, or both lines for a conflict.

use super::remote_storage::RemoteStorageTable;
use super::security::SecurityTable;
use super::shared::is_placeholder;
use super::{Bind, Global, Node, Role, Service, Topology, ZOOKEEPER_CONNECT, zookeeper_entry};
use crate::host::is_valid_user_name;
use kq_cli_base::failure::{Failure, TOPOLOGY_ERROR};
use kq_client::connection::host_port;
use kq_config::security::Secret;
use kq_config::text::LineIndex;
use kq_config::{BrokerSettings, ConfigError, Entry, excerpt};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use toml::{Spanned, Value};

const HTTP_LISTENER: &str = kq_config::declared!(Broker, "http.listener");

type Settings = BTreeMap<String, Spanned<Value>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    cluster: ClusterTable,
    #[serde(default)]
    global: GlobalTable,
    #[serde(default)]
    server: Settings,
    security: Option<Spanned<SecurityTable>>,
    remote_storage: Option<RemoteStorageTable>,
    nodes: Vec<Spanned<NodeTable>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClusterTable {
    name: Spanned<String>,
    version: Option<String>,
    id: Option<Spanned<String>>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
struct GlobalTable {
    user: Option<String>,
    instead_of_root: Option<Spanned<String>>,
    deploy_dir: Option<Spanned<PathBuf>>,
    data_dirs: Option<Spanned<Vec<PathBuf>>>,
    log_dir: Option<Spanned<PathBuf>>,
    #[serde(default)]
    service: Service,
    #[serde(default)]
    bind: Bind,
    port: Option<u16>,
    controller_port: Option<u16>,
    metrics_port: Option<Spanned<u16>>,
    schema_registry_port: Option<Spanned<u16>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeTable {
    id: Spanned<i32>,
    host: Spanned<String>,
    rack: Option<String>,
    roles: Option<Spanned<Vec<Role>>>,
    address: Option<String>,
    advertised: Option<Spanned<String>>,
    listeners: Option<Spanned<Vec<String>>>,
    port: Option<Spanned<u16>>,
    controller_port: Option<Spanned<u16>>,
    data_dirs: Option<Spanned<Vec<PathBuf>>>,
    #[serde(default)]
    server: Settings,
}

/// The file being parsed, for locating errors.
struct Source<'a> {
    path: &'a Path,
    lines: LineIndex,
}

impl Source<'_> {
    fn line(&self, at: usize) -> usize {
        self.lines.line_of(at)
    }

    fn error(&self, line: usize, what: impl std::fmt::Display) -> Failure {
        Failure { code: TOPOLOGY_ERROR.into(), ..Failure::usage(format!("{}:{line}: {what}", self.path.display())) }
    }

    /// Entries that are derived from the topology have line 0.
    fn locate(&self, error: ConfigError) -> Failure {
        let line = error.line.filter(|line| *line > 0).unwrap_or(1);
        Failure { hint: error.hint, ..self.error(line, error.message) }
    }

    fn absolute(&self, paths: &Spanned<Vec<PathBuf>>) -> Result<(), Failure> {
        let line = self.line(paths.span().start);
        if paths.get_ref().is_empty() {
            return Err(self.error(line, "at least one directory is required"));
        }
        match paths.get_ref().iter().find(|path| !path.is_absolute()) {
            None => Ok(()),
            Some(path) => Err(self.error(line, format!("`{}` is not an absolute path", path.display()))),
        }
    }

    fn directory(&self, given: Option<Spanned<PathBuf>>, default: &str) -> Result<PathBuf, Failure> {
        let Some(given) = given else { return Ok(PathBuf::from(default)) };
        let span = given.span();
        let path = given.into_inner();
        self.absolute(&Spanned::new(span, vec![path.clone()]))?;
        Ok(path)
    }
}

/// Parses `text`, the contents of the file at `path`.
pub(crate) fn read(path: &Path, text: &str) -> Result<Topology, Failure> {
    let source = Source { path, lines: LineIndex::new(text) };
    let file: File = toml::from_str(text).map_err(|error| {
        let line = source.line(error.span().map_or(0, |span| span.start));
        source
            .error(line, excerpt(error.message().trim()))
            .hint("`kq cluster init --help` describes the topology format")
    })?;
    let name = file.cluster.name;
    if name.get_ref().is_empty() || !name.get_ref().chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
        let line = source.line(name.span().start);
        return Err(source.error(line, "a cluster name may only contain letters, digits, `-`, `_` and `.`"));
    }
    if let Some(id) = file.cluster.id.filter(|id| id.get_ref() != "auto") {
        let what =
            format!("cannot set the cluster id to `{}`: the nodes generate it on their first start", id.get_ref());
        return Err(source.error(source.line(id.span().start), what).hint("set id = \"auto\", or remove the line"));
    }
    let global = file.global;
    if let Some(user) = &global.instead_of_root
        && !is_valid_user_name(user.get_ref())
    {
        let line = source.line(user.span().start);
        let what = format!("instead_of_root: `{}` is not a valid user name", user.get_ref().escape_debug());
        return Err(source.error(line, what).hint("use letters, digits and . _ - @, or remove the line"));
    }
    if let Some(dirs) = &global.data_dirs {
        source.absolute(dirs)?;
    }
    let data_dirs = global.data_dirs.map_or_else(|| vec!["/var/lib/kq".into()], Spanned::into_inner);
    let port = global.port.unwrap_or(super::CLIENT_PORT);
    let controller_port = global.controller_port.unwrap_or(super::CONTROLLER_PORT);
    let security = file.security.map(|table| {
        let line = source.line(table.span().start);
        table.into_inner().into_security(path, name.get_ref(), line)
    });
    let mut topology = Topology {
        path: path.to_owned(),
        security,
        name: name.into_inner(),
        version: file.cluster.version,
        global: Global {
            user: global.user,
            instead_of_root: global.instead_of_root.map(Spanned::into_inner),
            deploy_dir: source.directory(global.deploy_dir, super::DEPLOY_DIR)?,
            data_dirs: data_dirs.clone(),
            log_dir: source.directory(global.log_dir, super::LOG_DIR)?,
            service: global.service,
        },
        nodes: Vec::with_capacity(file.nodes.len()),
        warnings: Vec::new(),
        zookeeper: None,
        shared: Vec::new(),
        text: Secret::new(text.to_owned()),
        hidden: Vec::new(),
    };
    check_duplicates(&source, &file.nodes)?;
    let mut shared = entries(&source, &file.server)?;
    let http_ports = [
        ("metrics_port", HTTP_LISTENER, 9644, global.metrics_port),
        (
            "schema_registry_port",
            kq_config::declared!(Broker, "schema.registry.listener"),
            8081,
            global.schema_registry_port,
        ),
    ];
    let http_ports = http_ports.map(|(key, setting, usual, port)| Some(HttpPort { key, setting, usual, port: port? }));
    for port in http_ports.iter().flatten() {
        let listener = port.entry(&source, &shared)?;
        shared.push(listener);
    }
    if let Some(table) = file.remote_storage {
        let own = table.into_entries(&shared, |at| source.line(at)).map_err(|error| source.locate(error))?;
        shared.extend(own);
    }
    topology.zookeeper = zookeeper_entry(&shared).map(|entry| entry.value.trim().to_owned());
    let lines: Vec<usize> = file.nodes.iter().map(|node| source.line(node.get_ref().host.span().start)).collect();
    for table in file.nodes {
        let mut node = node(&source, table, &shared, &data_dirs, port, controller_port)?;
        node.bind = global.bind;
        topology.hidden.extend(node.settings.extract_if(.., |entry| is_placeholder(&entry.value)));
        if let Some(security) = &topology.security {
            node.security = Some(security.clone());
            security.check(&node).map_err(|error| source.locate(error))?;
        }
        http_ports.iter().flatten().try_for_each(|port| port.bind(&source, &mut node))?;
        topology.nodes.push(node);
    }
    topology.shared = shared;
    check_addresses(&source, &topology, &lines)?;
    // A configuration may be invalid just because it lacks a secret.
    topology.warnings =
        check_cluster(&source, &topology).or_else(|invalid| topology.require_secrets().and(Err(invalid)))?;
    Ok(topology)
}

/// A key of `[global]` that opens an HTTP port on every node.
struct HttpPort {
    key: &'static str,
    /// The broker setting that it stands for.
    setting: &'static str,
    usual: u16,
    port: Spanned<u16>,
}

impl HttpPort {
    /// The broker setting for all interfaces. kqd refuses reloads from other hosts.
    fn entry(&self, source: &Source<'_>, shared: &[Entry]) -> Result<Entry, Failure> {
        let HttpPort { key, setting, usual, port } = self;
        let line = source.line(self.port.span().start);
        let value = format!(":{}", port.get_ref());
        if *port.get_ref() == 0 {
            return Err(source
                .error(line, format!("{key} must not be 0"))
                .hint(format!("its clients need a fixed port, such as {usual}")));
        }
        if let Some(other) = shared.iter().find(|entry| entry.key == *setting) {
            return Err(source
                .error(line, format!("{key} conflicts with {setting} on line {}", other.line))
                .hint(format!("remove one of them; a node's own `server` table can still override {key}")));
        }
        if let Some(other) = shared.iter().find(|entry| entry.key == HTTP_LISTENER && entry.value.ends_with(&value)) {
            let what = format!("{key} is also the metrics port on line {}", other.line);
            return Err(source.error(line, what).hint(format!("choose another port, such as {usual}")));
        }
        Ok(Entry { line, key: (*setting).to_owned(), value })
    }

    /// Puts the port on the same addresses as the node's Kafka listeners. Rejects a port that one of those has.
    fn bind(&self, source: &Source<'_>, node: &mut Node) -> Result<(), Failure> {
        let line = source.line(self.port.span().start);
        let port = *self.port.get_ref();
        let address = node.listen_address(port);
        let own = node.settings.iter_mut().find(|entry| entry.key == self.setting && entry.line == line);
        let Some(entry) = own else { return Ok(()) };
        entry.value = address;
        if node.ports().any(|(_, taken)| taken == port) {
            let what = format!("{} {port} is also a Kafka port of node {}", self.key, node.id);
            return Err(source.error(line, what).hint(format!("choose another port, such as {}", self.usual)));
        }
        Ok(())
    }
}

/// Rejects duplicate node ids and hosts, citing the line of the first occurrence.
fn check_duplicates(source: &Source<'_>, nodes: &[Spanned<NodeTable>]) -> Result<(), Failure> {
    let mut ids: BTreeMap<i32, usize> = BTreeMap::new();
    let mut hosts: BTreeMap<&str, usize> = BTreeMap::new();
    for node in nodes.iter().map(Spanned::get_ref) {
        let id = *node.id.get_ref();
        let host = node.host.get_ref().as_str();
        let id_line = source.line(node.id.span().start);
        let host_line = source.line(node.host.span().start);
        if let Some(first) = ids.insert(id, id_line) {
            return Err(source
                .error(id_line, format!("id {id} is already used by the node on line {first}"))
                .hint("every node needs a unique, permanent id"));
        }
        if let Some(first) = hosts.insert(host, host_line) {
            return Err(source
                .error(host_line, format!("host {host} is already listed on line {first}"))
                .hint("use one node per host: nodes on the same host would fail together"));
        }
    }
    Ok(())
}

/// Rejects nodes with the same address and port, such as two names for one machine.
fn check_addresses(source: &Source<'_>, topology: &Topology, lines: &[usize]) -> Result<(), Failure> {
    let mut taken: BTreeMap<(&str, u16), usize> = BTreeMap::new();
    for (node, line) in topology.nodes.iter().zip(lines) {
        for (_, port) in node.ports() {
            if let Some(first) = taken.insert((&node.address, port), *line) {
                let what = format!("{} is already used by the node on line {first}", host_port(&node.address, port));
                return Err(source
                    .error(*line, what)
                    .hint("use one node per machine: nodes on the same machine would fail together"));
            }
        }
    }
    Ok(())
}

fn node(
    source: &Source<'_>,
    table: Spanned<NodeTable>,
    shared: &[Entry],
    data_dirs: &[PathBuf],
    port: u16,
    controller_port: u16,
) -> Result<Node, Failure> {
    let line = source.line(table.span().start);
    let table = table.into_inner();
    let zookeeper = zookeeper_entry(shared);
    let roles = roles_of(source, table.roles, zookeeper)?;
    if roles.is_empty() || (roles.len() == 2 && roles[0] == roles[1]) || roles.len() > 2 {
        return Err(source.error(line, "roles must be \"broker\", \"controller\", or both"));
    }
    if let Some(dirs) = &table.data_dirs {
        source.absolute(dirs)?;
    }
    let ports = (table.port.as_ref().map(Spanned::get_ref), table.controller_port.as_ref().map(Spanned::get_ref));
    let port = *ports.0.unwrap_or(&port);
    let controller_port = *ports.1.unwrap_or(&controller_port);
    let (port, listeners) = match table.listeners {
        None => (port, None),
        Some(own) => {
            let at = source.line(own.span().start);
            if let Some(port) = &table.port {
                let what = format!("listeners conflicts with port on line {}", source.line(port.span().start));
                return Err(source.error(at, what).hint("remove `port`"));
            }
            let port = own.get_ref().first().and_then(|first| first.rsplit_once(':')?.1.parse().ok());
            let port = port.ok_or_else(|| {
                source
                    .error(at, "at least one listener with a port is required")
                    .hint("listeners = [\"PLAINTEXT://10.0.0.1:9092\"]")
            })?;
            (port, Some((at, own.into_inner().join(","))))
        }
    };
    if port == controller_port && zookeeper.is_none() {
        let at = table.port.as_ref().or(table.controller_port.as_ref()).map_or(line, |p| source.line(p.span().start));
        let what =
            format!("port {port} is both the client port and the controller port of node {}", table.id.get_ref());
        return Err(source.error(at, what).hint("port and controller_port must differ"));
    }
    let mut settings = shared.to_vec();
    for own in entries(source, &table.server)? {
        if own.key == ZOOKEEPER_CONNECT && own.value.trim() != zookeeper.map_or("", |entry| entry.value.trim()) {
            return Err(source
                .error(own.line, format!("{ZOOKEEPER_CONNECT} must be the same on every node"))
                .hint("set it only under [server]"));
        }
        settings.retain(|entry| entry.key != own.key);
        settings.push(own);
    }
    let host = table.host.into_inner();
    let address = table.address.map_or_else(|| plain_name(&host), |address| without_brackets(&address).to_owned());
    let advertised = match table.advertised {
        None => host_port(&address, port),
        Some(configured)
            if configured.get_ref().rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) =>
        {
            configured.into_inner()
        }
        Some(configured) => {
            let what = format!("`{}` is not a valid advertised address", configured.get_ref());
            return Err(source.error(source.line(configured.span().start), what).hint("use the form NAME:PORT"));
        }
    };
    Ok(Node {
        id: table.id.into_inner(),
        address,
        bind: Bind::All,
        advertised,
        listeners,
        host,
        rack: table.rack,
        roles,
        port,
        controller_port,
        data_dirs: table.data_dirs.map_or_else(|| data_dirs.to_vec(), Spanned::into_inner),
        settings,
        security: None,
    })
}

/// A node's roles. `zookeeper` is the cluster's `zookeeper.connect`, which rules out the controller role.
fn roles_of(
    source: &Source<'_>,
    given: Option<Spanned<Vec<Role>>>,
    zookeeper: Option<&Entry>,
) -> Result<Vec<Role>, Failure> {
    match (given, zookeeper) {
        (None, None) => Ok(vec![Role::Broker, Role::Controller]),
        (None, Some(_)) => Ok(vec![Role::Broker]),
        (Some(given), Some(connect)) if given.get_ref().contains(&Role::Controller) => {
            let what = format!("the controller role conflicts with {ZOOKEEPER_CONNECT} on line {}", connect.line);
            Err(source
                .error(source.line(given.span().start), what)
                .hint("remove `roles`: with ZooKeeper, the brokers elect one of themselves as the controller"))
        }
        (Some(given), _) => Ok(given.into_inner()),
    }
}

/// The hostname in an ssh destination (`user@name`, `ssh://user@name:22`).
pub(super) fn plain_name(host: &str) -> String {
    if host == "local" {
        return "127.0.0.1".to_owned();
    }
    let host = host.strip_prefix("ssh://").unwrap_or(host);
    let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
    match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _)) => address.to_owned(),
        None if host.parse::<Ipv6Addr>().is_ok() => host.to_owned(),
        None => host.split(':').next().unwrap_or(host).to_owned(),
    }
}

/// Removes the brackets around an IPv6 address.
pub(crate) fn without_brackets(host: &str) -> &str {
    let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    inner.filter(|inner| inner.parse::<Ipv6Addr>().is_ok()).unwrap_or(host)
}

/// Converts a table of Kafka settings to configuration entries.
fn entries(source: &Source<'_>, settings: &Settings) -> Result<Vec<Entry>, Failure> {
    /// Settings that are derived from the topology, each with the fields that determine it.
    const DECIDED: [(&str, &str); 9] = [
        (kq_config::declared!(Broker, "node.id"), "id"),
        (kq_config::declared!(Broker, "broker.id"), "id"),
        (kq_config::declared!(Broker, "process.roles"), "roles"),
        (kq_config::declared!(Broker, "listeners"), "address and port"),
        (kq_config::declared!(Broker, "advertised.listeners"), "address and port"),
        (kq_config::declared!(Broker, "controller.quorum.voters"), "the nodes' roles"),
        (kq_config::declared!(Broker, "broker.rack"), "rack"),
        (kq_config::declared!(Broker, "log.dirs"), "data_dirs"),
        (kq_config::declared!(Broker, "server.log.dir"), "log_dir"),
    ];
    let mut entries = Vec::new();
    for (key, value) in settings {
        let line = source.line(value.span().start);
        if let Some((_, by)) = DECIDED.iter().find(|(name, _)| name == key) {
            return Err(source.error(line, format!("{key} is set by {by}")).hint("remove this setting"));
        }
        let value = text(value.get_ref()).ok_or_else(|| {
            source
                .error(line, format!("{key} has an unsupported value type"))
                .hint("setting names that contain dots must be quoted")
        })?;
        entries.push(Entry { line, key: key.clone(), value });
    }
    Ok(entries)
}

/// A value as it stands in `server.properties`.
pub(super) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        Value::Float(number) => Some(number.to_string()),
        Value::Boolean(yes) => Some(yes.to_string()),
        Value::Array(items) => items.iter().map(text).collect::<Option<Vec<_>>>().map(|items| items.join(",")),
        Value::Datetime(_) | Value::Table(_) => None,
    }
}

/// Checks that need the whole topology. Each node's configuration is validated with kqd's own parser. Returns
/// the warnings.
fn check_cluster(source: &Source<'_>, topology: &Topology) -> Result<Vec<String>, Failure> {
    let brokers = topology.nodes.iter().filter(|node| node.is(Role::Broker)).count();
    if brokers == 0 && topology.zookeeper().is_some() {
        return Err(source.error(1, "the cluster needs at least one broker"));
    }
    let has_controller = topology.zookeeper().is_some() || topology.nodes.iter().any(|node| node.is(Role::Controller));
    if brokers == 0 || !has_controller {
        return Err(source.error(1, "the cluster needs at least one broker and one controller"));
    }
    let located = |error: ConfigError| source.locate(error);
    let mut warnings = Vec::new();
    for node in &topology.nodes {
        let entries = topology.entries(node);
        let (settings, _) = BrokerSettings::load(&entries).map_err(|error| {
            located(ConfigError { message: format!("node {} ({}): {}", node.id, node.host, error.message), ..error })
        })?;
        for warning in check_replication(&entries, &settings, brokers).map_err(located)? {
            let warning = located(warning).message;
            // The nodes share the settings in `[server]`.
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }
    Ok(warnings)
}

/// Checks that the replication settings among `entries` fit each other and the number of brokers. Returns the warnings.
pub(super) fn check_replication(
    entries: &[Entry],
    settings: &BrokerSettings,
    brokers: usize,
) -> Result<Vec<ConfigError>, ConfigError> {
    let given = |name: &str| entries.iter().find(|entry| entry.key == name);
    let exceeds_brokers = |(name, wanted): (&str, i32), consequence: &str| {
        let entry = given(name).filter(|_| usize::try_from(wanted).is_ok_and(|wanted| wanted > brokers))?;
        let what = format!("{name} = {wanted}, but there are only {brokers} brokers{consequence}");
        Some(ConfigError::new(what).at(entry.line))
    };
    let copies = kq_config::declared!(Broker, "default.replication.factor");
    let in_sync = kq_config::declared!(Broker, "min.insync.replicas");
    let factor = settings.default_replication_factor.max(0);
    let min_isr = settings.topic.min_insync_replicas;
    let offsets_factor = i32::from(settings.groups.offsets_topic_replication_factor);
    for setting in [
        (copies, factor),
        (in_sync, min_isr),
        (kq_config::declared!(Broker, "offsets.topic.replication.factor"), offsets_factor),
    ] {
        if let Some(error) = exceeds_brokers(setting, "") {
            return Err(error.hint("add brokers, or lower the value"));
        }
    }
    if let (Some(less), Some(more)) = (given(copies), given(in_sync))
        && min_isr > factor
    {
        let what = format!("{in_sync} = {min_isr} exceeds {copies} = {factor} on line {}", less.line);
        return Err(ConfigError::new(what)
            .at(more.line)
            .hint("topics would reject acks=all: lower min.insync.replicas or raise the replication factor"));
    }
    // These are not errors, because release 0.1.0 accepted any value and only some clients depend on them.
    let state_log_factor = i32::from(settings.transactions.state_log_replication_factor);
    let state_log = [
        (kq_config::declared!(Broker, "transaction.state.log.replication.factor"), state_log_factor),
        (kq_config::declared!(Broker, "transaction.state.log.min.isr"), settings.transactions.state_log_min_isr),
    ];
    let consequence = ": add brokers or lower the value before you use transactions";
    let mut warnings: Vec<_> =
        state_log.into_iter().filter_map(|setting| exceeds_brokers(setting, consequence)).collect();
    let share_state_factor = i32::from(settings.share.state_topic_replication_factor);
    let share_state = [
        (kq_config::declared!(Broker, "share.coordinator.state.topic.replication.factor"), share_state_factor),
        (kq_config::declared!(Broker, "share.coordinator.state.topic.min.isr"), settings.share.state_topic_min_isr),
    ];
    let consequence = ": add brokers or lower the value before you use share groups";
    warnings.extend(share_state.into_iter().filter_map(|setting| exceeds_brokers(setting, consequence)));
    Ok(warnings)
}

#[cfg(test)]
impl Topology {
    /// The keys that the parser accepts in the table in which `text` has an unknown one.
    pub(crate) fn expected_keys(text: &str) -> Vec<String> {
        let Err(error) = toml::from_str::<File>(text) else { return Vec::new() };
        let (_, keys) = error.message().split_once("expected").expect("a list of keys");
        keys.split('`').skip(1).step_by(2).map(str::to_owned).collect()
    }
}
