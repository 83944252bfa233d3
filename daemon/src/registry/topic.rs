//! A blocking Kafka client for the registry's one partition. In a cluster it connects like another broker. A standalone
//! broker may have no credentials for itself, so there it gets a connection from the event loop.

use crate::http::calls::{LocalNode, LoopHandle};
use crate::runtime::clock::wall_us;
use kq::api::Api;
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopics, CreateTopicsRequest};
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataRequestTopic};
use kq::api::produce::{
    CONDITIONAL_ACKS, CONDITIONAL_CLIENT, PartitionProduceData, Produce, ProduceRequest, TopicProduceData,
};
use kq::api::repair_replica::{RepairReplica, RepairReplicaRequest, VERIFY};
use kq::client::{ClientError, Cluster, Response};
use kq::engine::Status;
use kq_base::record::{Builder, Codec};
use kq_base::types::{Epoch, ErrorCode, Offset, TopicId};
use kq_base::wire::Records;
use kq_config::BrokerSettings;
use kq_connect::client::{CallError, Client, ConnectError, Connector, Stream, connect};
use kq_registry::store::Record;
use std::collections::BTreeMap;
use std::fmt;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const SOCKET_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that a broker may take for a request. It is below [`SOCKET_TIMEOUT`].
const REQUEST_TIMEOUT_MS: i32 = 3000;
const FETCH_BYTES_MAX: i32 = 1 << 20;
/// `max.message.bytes` of a new topic. It takes the largest schema, and the tombstones of a large subject.
const BATCH_BYTES_MAX: &str = "16777216";
const LATEST_OFFSET: i64 = -1;
const EARLIEST_OFFSET: i64 = -2;
const TOPIC_RESOURCE: i8 = 2;

/// A host and a port.
type Address = (String, u16);

pub(crate) struct TopicSettings {
    pub name: String,
    pub broker: Arc<BrokerSettings>,
    /// This broker's advertised inter-broker listener.
    pub own_address: Address,
}

pub(crate) enum Failure {
    NotServing,
    /// A later attempt may succeed.
    Transient(String),
    /// An operator has to act.
    Permanent(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::NotServing => f.write_str("the broker is starting or stopping"),
            Failure::Transient(why) | Failure::Permanent(why) => f.write_str(why),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure::Transient(error.to_string())
    }
}

/// The leader of the topic's first partition.
pub(crate) struct Leader {
    pub topic_id: TopicId,
    pub epoch: Epoch,
    address: Address,
    partitions: usize,
}

impl Leader {
    /// See [`Status::epoch_jumps`].
    pub(crate) fn epoch_jumps(&self) -> i32 {
        Status::epoch_jumps(self.epoch)
    }
}

/// The result of a fetch.
pub(crate) enum Batch {
    Records(Vec<u8>),
    /// The offset is below the log's start, which is this.
    StartsAt(Offset),
    /// The log lacks records below the offset, or has others.
    Truncated,
}

pub(crate) struct Topic {
    settings: TopicSettings,
    event_loop: LoopHandle,
    runtime: &'static Runtime,
    links: BTreeMap<Address, Client>,
    /// The error that the node's health shows.
    reported: Option<String>,
}

impl Topic {
    pub(crate) fn new(settings: TopicSettings, event_loop: LoopHandle, runtime: &'static Runtime) -> Topic {
        Topic { settings, event_loop, runtime, links: BTreeMap::new(), reported: None }
    }

    /// Passes a lasting error, or its end, to the node's health.
    pub(crate) fn report(&mut self, error: Option<String>) {
        if error == self.reported {
            return;
        }
        let sent = error.clone();
        if self.runtime.block_on(self.event_loop.ask(move |node| node.report_registry_error(sent))).is_ok() {
            self.reported = error;
        }
    }

    /// The leader according to this broker's metadata, or `None` if that has no such topic.
    pub(crate) fn find_leader(&mut self) -> Result<Option<Leader>, Failure> {
        let name = self.settings.name.clone();
        let own = self.settings.own_address.clone();
        let topics = Some(vec![MetadataRequestTopic { name: Some(name.as_str().into()), ..Default::default() }]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let mut cluster = Cluster::default();
        cluster.absorb(&self.call::<Metadata>(&own, &request)?.read()?);
        let (broker, topic) = match cluster.leader(&name, 0) {
            Ok(broker) => (broker, &cluster.topics[&name]),
            Err(ErrorCode::UnknownTopicOrPartition) => return Ok(None),
            Err(code) => return Err(self.failure(code, None)),
        };
        let address =
            if broker.id == self.settings.broker.node_id { own.clone() } else { (broker.host.clone(), broker.port) };
        self.links.retain(|to, _| *to == own || *to == address);
        let epoch = topic.partitions[0].leader_epoch;
        let partitions = topic.partitions.len();
        Ok(Some(Leader { topic_id: topic.id, epoch, address, partitions }))
    }

    /// Fails while the missing topic can be restored. An empty registry would make producers write untyped records.
    pub(crate) fn check_not_deleted(&mut self) -> Result<(), Failure> {
        self.ask_node(|status, name| status.check_not_deleted(name))?.map_err(Failure::Permanent)
    }

    /// Asks the controller, because this broker's metadata may lag behind the topic's creation.
    pub(crate) fn confirm_missing(&mut self) -> Result<(), Failure> {
        match self.create(1, true)?.0 {
            code if code == ErrorCode::TopicAlreadyExists || code.is_retriable() => Err(self.failure(code, None)),
            _ => Ok(()),
        }
    }

    /// Creates the topic if it is missing, and checks that it keeps its records. It is not created earlier, so that
    /// a mirror or a restore can bring it.
    pub(crate) fn prepare_for_writing(&mut self) -> Result<Leader, Failure> {
        if let Some(why) = self.ask_node(|status, name| status.why_read_only(name))? {
            return Err(Failure::Permanent(why));
        }
        let name = self.settings.name.clone();
        let Some(leader) = self.find_leader()? else {
            let replication_factor =
                self.ask_node(|status, name| status.plan_service_topic(name))?.map_err(Failure::Permanent)?;
            return Err(match self.create(replication_factor, false)? {
                (ErrorCode::None | ErrorCode::TopicAlreadyExists, _) => {
                    self.failure(ErrorCode::LeaderNotAvailable, None)
                }
                (code, message) => self.failure(code, message.as_deref()),
            });
        };
        if leader.partitions != 1 {
            return Err(Failure::Permanent(format!(
                "topic {name} has {} partitions, and must have one",
                leader.partitions
            )));
        }
        let resource = DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: name.as_str().into(),
            configuration_keys: Some(vec![kq_config::declared!(Topic, "cleanup.policy").into()]),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let answer = self.call::<DescribeConfigs>(&leader.address, &request)?;
        let result = only(answer.read()?.results)?;
        self.check(result.error_code, None)?;
        match only(result.configs)?.value.as_deref().unwrap_or_default() {
            "compact" => Ok(leader),
            policy => Err(Failure::Permanent(format!(
                "topic {name} has cleanup.policy={policy}, which would delete schemas (hint: kq topic alter {name} \
                 --set cleanup.policy=compact)"
            ))),
        }
    }

    /// See [`Status::end_of_partial_copy`].
    pub(crate) fn end_of_partial_copy(&self) -> Result<Option<Offset>, Failure> {
        self.ask_node(|status, name| status.end_of_partial_copy(name))
    }

    /// See [`Status::has_mirror`].
    pub(crate) fn has_mirror(&self) -> Result<bool, Failure> {
        self.ask_node(|status, name| status.has_mirror(name))
    }

    /// Calls a function with this broker's node and the topic's name.
    fn ask_node<T: Send + 'static>(&self, question: fn(Status<'_>, &str) -> T) -> Result<T, Failure> {
        let name = self.settings.name.clone();
        let answer = self.event_loop.ask(move |event_loop| question(event_loop.status(), &name));
        self.runtime.block_on(answer).map_err(|why| Failure::Transient(why.to_string()))
    }

    fn create(&mut self, replication_factor: i16, validate_only: bool) -> Result<(ErrorCode, Option<String>), Failure> {
        let configs = [
            (kq_config::declared!(Topic, "cleanup.policy"), "compact"),
            (kq_config::declared!(Topic, "flush.messages"), "1"),
            (kq_config::declared!(Topic, "max.message.bytes"), BATCH_BYTES_MAX),
            (kq_config::declared!(Topic, "min.insync.replicas"), if replication_factor > 2 { "2" } else { "1" }),
            (kq_config::declared!(Topic, "unclean.leader.election.enable"), "false"),
        ];
        let config = |(name, value): (&'static str, &'static str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        };
        let topic = CreatableTopic {
            name: self.settings.name.clone().into(),
            num_partitions: 1,
            replication_factor,
            assignments: Vec::new(),
            configs: configs.map(config).into(),
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: REQUEST_TIMEOUT_MS, validate_only };
        let answer = self.call::<CreateTopics>(&self.settings.own_address.clone(), &request)?;
        let result = only(answer.read()?.topics)?;
        Ok((ErrorCode::from_code(result.error_code), result.error_message.map(String::from)))
    }

    /// The high watermark. Unlike a fetch, this fails while a new leader does not know it yet (KIP-207).
    pub(crate) fn committed_end(&mut self, leader: &Leader) -> Result<Offset, Failure> {
        self.offset_at(leader, LATEST_OFFSET)
    }

    fn offset_at(&mut self, leader: &Leader, timestamp: i64) -> Result<Offset, Failure> {
        let partition = ListOffsetsPartition {
            partition_index: 0,
            current_leader_epoch: leader.epoch,
            timestamp,
            ..Default::default()
        };
        let topics = vec![ListOffsetsTopic { name: self.settings.name.clone().into(), partitions: vec![partition] }];
        let request = ListOffsetsRequest { replica_id: -1, isolation_level: 0, topics, timeout_ms: REQUEST_TIMEOUT_MS };
        let answer = self.call::<ListOffsets>(&leader.address, &request)?;
        let partition = only(only(answer.read()?.topics)?.partitions)?;
        self.check(partition.error_code, None).map(|()| partition.offset)
    }

    /// Reads committed batches. With `last_epoch`, the leader first checks that its log has the batch before them.
    pub(crate) fn fetch(
        &mut self,
        leader: &Leader,
        offset: Offset,
        last_epoch: Option<Epoch>,
        max_wait_ms: i32,
    ) -> Result<Batch, Failure> {
        let partition = FetchPartition {
            current_leader_epoch: leader.epoch,
            fetch_offset: offset,
            last_fetched_epoch: last_epoch.unwrap_or(-1),
            partition_max_bytes: FETCH_BYTES_MAX,
            ..Default::default()
        };
        let topics = vec![FetchTopic { topic_id: leader.topic_id, partitions: vec![partition], ..Default::default() }];
        let request = FetchRequest { max_wait_ms, min_bytes: 1, topics, ..Default::default() };
        let answer = self.call::<Fetch>(&leader.address, &request)?;
        let response = answer.read()?;
        self.check(response.error_code, None)?;
        let partition = only(only(response.responses)?.partitions)?;
        if partition.error_code == ErrorCode::OffsetOutOfRange.code() {
            let start = self.offset_at(leader, EARLIEST_OFFSET)?;
            return Ok(if offset < start { Batch::StartsAt(start) } else { Batch::Truncated });
        }
        self.check(partition.error_code, None)?;
        if partition.diverging_epoch.end_offset >= 0 {
            return Ok(Batch::Truncated);
        }
        Ok(Batch::Records(partition.records.as_ref().map(|records| records.bytes().to_vec()).unwrap_or_default()))
    }

    /// Appends the records as one batch if the log ends at `offset`. Either way, it then has a batch at that offset.
    pub(crate) fn append(&mut self, leader: &Leader, offset: Offset, records: &[Record]) -> Result<(), Failure> {
        let mut batch = Builder::new(Codec::None, None);
        let now = wall_us() / 1000;
        records.iter().for_each(|record| batch.push(now, Some(&record.key), record.value.as_deref(), &[]));
        batch.set_position(offset, -1);
        let partition_data =
            vec![PartitionProduceData { index: 0, records: Some(Records::Bytes(batch.finish().into())) }];
        let topic_data = vec![TopicProduceData { topic_id: leader.topic_id, partition_data, ..Default::default() }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: CONDITIONAL_ACKS,
            timeout_ms: REQUEST_TIMEOUT_MS,
            topic_data,
        };
        let answer = self.call::<Produce>(&leader.address, &request)?;
        let partition = only(only(answer.read()?.responses)?.partition_responses)?;
        if partition.error_code == ErrorCode::OffsetOutOfRange.code() {
            return Ok(());
        }
        self.check(partition.error_code, partition.error_message.as_deref())
    }

    fn check(&self, code: i16, message: Option<&str>) -> Result<(), Failure> {
        if code == 0 { Ok(()) } else { Err(self.failure(ErrorCode::from_code(code), message)) }
    }

    fn failure(&self, code: ErrorCode, message: Option<&str>) -> Failure {
        let hint = match code {
            ErrorCode::InvalidReplicationFactor => {
                " (hint: start the brokers, or lower offsets.topic.replication.factor)"
            }
            ErrorCode::TopicAuthorizationFailed => " (hint: add the brokers' principal to super.users)",
            _ => "",
        };
        let why = message.filter(|message| !message.is_empty()).map_or_else(|| code.to_string(), str::to_owned);
        let why = format!("topic {}: {why}{hint}", self.settings.name);
        // The metadata may lag behind the topic's creation, and the other brokers may still be starting.
        let is_transient =
            code.is_retriable() || matches!(code, ErrorCode::TopicAlreadyExists | ErrorCode::InvalidReplicationFactor);
        if is_transient { Failure::Transient(why) } else { Failure::Permanent(why) }
    }

    /// Has the leader check its copy of a batch, which starts the repair.
    pub(crate) fn report_damage(&mut self, leader: &Leader, offset: Offset) {
        let request = RepairReplicaRequest {
            topic_id: leader.topic_id,
            action: VERIFY,
            start_offset: offset,
            end_offset: offset.saturating_add(1),
            ..Default::default()
        };
        // The next fetch meets the batch again, and repeats the report.
        let _ = self.call::<RepairReplica>(&leader.address, &request);
    }

    fn call<A: Api>(&mut self, address: &Address, request: &A::Request<'_>) -> Result<Response<A>, Failure> {
        // A connection that fails is not put back.
        let mut link = match self.links.remove(address) {
            Some(link) => link,
            None => self.connect(address)?,
        };
        let response = link.call::<A>(request).map_err(|error| failed_call(address, error))?;
        self.links.insert(address.clone(), link);
        Ok(response)
    }

    fn connect(&self, address: &Address) -> Result<Client, Failure> {
        if self.runtime.block_on(self.event_loop.ask(|event_loop| event_loop.is_serving())) != Ok(true) {
            return Err(Failure::NotServing);
        }
        let opened = if self.settings.broker.cluster.is_cluster() {
            self.connect_to_broker(address).map(|stream| Client::open(stream, CONDITIONAL_CLIENT))
        } else {
            self.connect_locally().map(|stream| Client::open(stream, CONDITIONAL_CLIENT))
        };
        opened.map_err(|why| unreachable_broker(address, why))?.map_err(|error| failed_call(address, error))
    }

    fn connect_to_broker(&self, (host, port): &Address) -> Result<Stream, String> {
        let socket = connect((host.as_str(), *port), CONNECT_TIMEOUT, None).map_err(|error| match error {
            ConnectError::Unresolved(error) => error.to_string(),
            _ => "it accepts no connection".to_owned(),
        })?;
        // Stores and tokens change, so each connection loads them.
        let settings = &self.settings.broker;
        Connector::for_node(settings, &settings.security.inter_broker)?.authenticate(socket, host, SOCKET_TIMEOUT)
    }

    fn connect_locally(&self) -> Result<UnixStream, String> {
        let (ours, theirs) = UnixStream::pair().map_err(|error| error.to_string())?;
        let limited = ours.set_read_timeout(Some(SOCKET_TIMEOUT)).and(ours.set_write_timeout(Some(SOCKET_TIMEOUT)));
        limited.and(theirs.set_nonblocking(true)).map_err(|error| error.to_string())?;
        let admit = move |event_loop: &mut dyn LocalNode| event_loop.admit_own_connection(theirs.into());
        self.runtime.block_on(self.event_loop.ask(admit)).map_err(|why| why.to_string())?;
        Ok(ours)
    }
}

fn failed_call(address: &Address, error: CallError) -> Failure {
    match error {
        CallError::Io(why) => unreachable_broker(address, why),
        CallError::Protocol(error) => error.into(),
    }
}

fn unreachable_broker((host, port): &Address, why: String) -> Failure {
    Failure::Transient(format!("cannot reach the broker at {host}:{port}: {why}"))
}

/// The one item of a response. A throttled response has none.
fn only<T>(items: Vec<T>) -> Result<T, Failure> {
    items.into_iter().next().ok_or_else(|| Failure::Transient("a broker has sent an empty response".to_owned()))
}
