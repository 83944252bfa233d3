//! The broker, which connects the state machines. It applies each input to partitions, metadata and delayed requests.

mod brokers;
mod certain;
mod control;
mod damage;
mod dirs;
mod early;
mod feeds;
mod fetching;
mod follow;
mod gaps;
mod group_configs;
mod groups;
mod hosting;
mod isr;
mod lanes;
mod membership;
mod metadata;
mod observing;
mod partition;
mod probe;
mod proposals;
mod quorum;
mod replication;
mod resign;
mod session;
mod storage;
mod turns;
mod voters;
mod waiting;

pub use brokers::{LeaderHints, LiveBroker, PartitionMetadata};
pub use certain::DeferredRequest;
pub use control::{ControllerRequest, RequestBody, ResponseMatch};
pub use early::TopicRef;
pub use feeds::{
    FetchPosition, FollowerFetchRequest, FollowerFetchSessions, PendingFetch, diverging_epoch, is_prefix_of_leader,
};
pub use fetching::{FetchPart, ResponseFreshness, SentFetch};
pub use gaps::{RejectedSequences, SequenceRange};
pub use groups::{GroupResult, Groups};
pub use partition::{HostedPartition, State};
pub use probe::{AfterRestart, BeforeRestart, PartitionSample};
pub use session::{Session, SessionKey, SessionPart, Sessions, next_epoch};
pub use turns::{OrderingClass, RequestSequencer};
pub use voters::VoterChange;
pub use waiting::Reader;

use crate::config::BrokerSettings;
use crate::error::ErrorCode;
use crate::event::{Effect, QueryResult, StorageQuery};
use crate::meta::{Command, Controller, Image, Reply};
use crate::purgatory::{Callback, Purgatory, Token, Waiting};
use crate::replica::{Leader, ReplicaView};
use crate::types::{ConnId, Epoch, LogId, Millis, NodeId, Partition, TopicId, Uuid};
use crate::wire::{Message, Writer, header};
use quorum::Metadata;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use crate::types::META_LOG;

/// The destination and encoding of a response.
#[derive(Clone, Copy, Debug)]
pub struct ReplyTo {
    pub conn: ConnId,
    /// The request's sequence number on its connection.
    pub slot: u64,
    /// The request's API version.
    pub version: i16,
    pub correlation_id: i32,
}

/// The advertised address of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Hostname or IP address.
    pub host: String,
    pub port: u16,
}

#[derive(Debug)]
pub struct Broker {
    /// The time of the current step.
    pub now: Millis,
    /// Wall-clock time; 0 if unknown. Only client-supplied timestamps are compared with it.
    pub wall_clock: Millis,
    pub node: NodeId,
    pub cluster_id: String,
    /// Settings, dynamic ones included.
    pub settings: Arc<BrokerSettings>,
    /// The static settings, without dynamic overrides.
    pub file_settings: Arc<BrokerSettings>,
    /// Advertised endpoints, by listener index.
    pub endpoints: Vec<Endpoint>,
    /// Committed metadata.
    pub image: Image,
    /// Delayed requests.
    pub purgatory: Purgatory,
    /// Requests queued behind earlier ones on their connection.
    pub sequencer: RequestSequencer,
    /// Gaps in producer sequences caused by batches rejected here.
    pub rejected_sequences: RejectedSequences,
    /// Incremental fetch sessions (KIP-227).
    pub sessions: Sessions,
    /// This broker's block of producer ids: the next id and the end of the block.
    pub producer_ids: (i64, i64),
    groups: Groups,
    controller: Controller,
    meta: Metadata,
    hosted: Vec<Option<Box<HostedPartition>>>,
    /// Logs by topic and partition; `None` if this node has no replica.
    by_topic: BTreeMap<TopicId, Vec<Option<LogId>>>,
    replication: replication::Replication,
    proposals: isr::IsrProposals,
    resignations: resign::Resignations,
    generations: u32,
    /// All logs found at startup, including the metadata log, had been closed cleanly.
    stopped_cleanly: bool,
    pub(crate) log_level: crate::event::Level,
    lifecycle: membership::BrokerLifecycle,
    controller_channel: control::ControllerChannel,
    leadership_checks: certain::LeadershipChecks,
    peer_addresses: lanes::PeerAddresses,
    replica_fetcher: fetching::ReplicaFetcher,
    /// Fetch sessions of remote followers.
    pub follower_sessions: FollowerFetchSessions,
    observers: observing::ObserverTransport,
    voter_changes: voters::VoterChanges,
    /// An AlterPartition request with ISR proposals is in flight.
    isr_request_in_flight: bool,
    dirs: dirs::LogDirs,
    pre_leadership_batches: early::PreLeadershipBatches,
    start: StartupState,
    flush_watch: BTreeSet<(Millis, LogId)>,
    retention_at: Option<Millis>,
    /// When to retry logs that failed to open for lack of space.
    reopen_at: Option<Millis>,
    /// Index of the log at which the retention pass resumes.
    retention_cursor: usize,
}

/// Startup progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StartupState {
    /// The metadata log is being read.
    Metadata,
    /// Partition logs are being opened, and this many remain.
    Logs(usize),
    /// All logs are open, and the broker is waiting to be registered and unfenced.
    Joining,
    /// The broker is serving clients.
    Ready,
}

impl Broker {
    /// Creates a broker that has not been started.
    pub fn new(settings: Arc<BrokerSettings>, cluster_id: Uuid, endpoints: Vec<Endpoint>, seed: [u64; 2]) -> Self {
        let node = settings.node_id;
        Broker {
            now: 0,
            wall_clock: 0,
            node,
            cluster_id: cluster_id.to_text(),
            controller: Controller::new(node, settings.clone(), seed),
            sessions: Sessions::new(
                settings.max_incremental_fetch_session_cache_slots.max(0) as usize,
                seed[0] ^ seed[1].rotate_left(17),
            ),
            file_settings: settings.clone(),
            settings,
            endpoints,
            image: Image::default(),
            purgatory: Purgatory::default(),
            sequencer: RequestSequencer::default(),
            rejected_sequences: RejectedSequences::default(),
            producer_ids: (0, 0),
            groups: Groups::new([seed[0].rotate_left(23), seed[1].rotate_left(41)]),
            meta: Metadata::new(seed[0].rotate_left(7) ^ seed[1]),
            hosted: Vec::new(),
            by_topic: BTreeMap::new(),
            replication: replication::Replication::default(),
            proposals: isr::IsrProposals::default(),
            resignations: resign::Resignations::default(),
            generations: 0,
            stopped_cleanly: true,
            log_level: crate::event::Level::Info,
            lifecycle: membership::BrokerLifecycle::new(seed),
            controller_channel: control::ControllerChannel::default(),
            leadership_checks: certain::LeadershipChecks::default(),
            peer_addresses: lanes::PeerAddresses::default(),
            replica_fetcher: fetching::ReplicaFetcher::default(),
            follower_sessions: FollowerFetchSessions::default(),
            observers: observing::ObserverTransport::default(),
            voter_changes: voters::VoterChanges::default(),
            isr_request_in_flight: false,
            dirs: dirs::LogDirs::default(),
            pre_leadership_batches: early::PreLeadershipBatches::default(),
            start: StartupState::Metadata,
            flush_watch: BTreeSet::new(),
            retention_at: None,
            reopen_at: None,
            retention_cursor: 0,
        }
    }

    /// Starts the broker by opening the metadata log, which drives the rest of startup.
    pub fn begin(&mut self, out: &mut Vec<Effect<'_>>) {
        self.poll_voters(self.now, out);
        self.hosted.push(None); // reserved for the metadata log
        self.open_metadata(out);
    }

    /// Whether the broker accepts clients.
    pub fn is_ready(&self) -> bool {
        self.start == StartupState::Ready
    }

    /// Whether all logs are open.
    pub fn logs_loaded(&self) -> bool {
        matches!(self.start, StartupState::Joining | StartupState::Ready)
    }

    /// The time of the next timer.
    pub fn deadline(&self) -> Option<Millis> {
        let flush = self.flush_watch.first().map(|(at, _)| *at);
        let replica = &self.settings.cluster.replica;
        [
            self.purgatory.deadline(),
            flush,
            self.retention_at,
            self.reopen_at,
            self.groups.deadline(),
            self.replication.deadline(),
            self.proposals.deadline(),
            self.quorum_deadline(),
            self.controller.deadline(),
            self.lifecycle_deadline(),
            self.voter_changes.deadline(),
            self.dirs.deadline(),
            self.controller_channel.deadline(self.settings.cluster.controller_socket_timeout_ms.max(1)),
            self.replica_fetcher.deadline(replica.socket_timeout_ms.max(1)),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub fn hosted(&self, log: LogId) -> Option<&HostedPartition> {
        self.hosted.get(log.0 as usize)?.as_deref()
    }

    pub fn hosted_mut(&mut self, log: LogId) -> Option<&mut HostedPartition> {
        self.hosted.get_mut(log.0 as usize)?.as_deref_mut()
    }

    /// All partitions hosted here.
    pub fn all_hosted(&self) -> impl Iterator<Item = (LogId, &HostedPartition)> {
        self.hosted.iter().enumerate().filter_map(|(i, hosted)| Some((LogId(i as u32), hosted.as_deref()?)))
    }

    /// The log of a partition, by topic id.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION if the partition does not exist, NOT_LEADER_OR_FOLLOWER if this node has no replica.
    pub fn log_of(&self, topic: TopicId, partition: Partition) -> Result<LogId, ErrorCode> {
        let index = usize::try_from(partition).map_err(|_| ErrorCode::UnknownTopicOrPartition)?;
        if let Some(Some(log)) = self.by_topic.get(&topic).and_then(|logs| logs.get(index)) {
            return Ok(*log);
        }
        let known = self.image.topic_by_id(topic).is_some_and(|topic| index < topic.partitions.len());
        Err(if known { ErrorCode::NotLeaderOrFollower } else { ErrorCode::UnknownTopicOrPartition })
    }

    /// The log of a partition, by topic name.
    ///
    /// # Errors
    /// As [`Broker::log_of`].
    pub fn log_of_name(&self, topic: &str, partition: Partition) -> Result<LogId, ErrorCode> {
        self.log_of(self.image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?.id, partition)
    }

    /// The local leader of a partition, validated against the client's leader epoch (KIP-320). -1 skips the validation.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn leader_at(&self, log: LogId, current_epoch: Epoch) -> Result<&Leader, ErrorCode> {
        let leader = self.hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?.leader()?;
        match current_epoch {
            -1 => Ok(leader),
            epoch if epoch < leader.epoch => Err(ErrorCode::FencedLeaderEpoch),
            epoch if epoch > leader.epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(leader),
        }
    }

    /// The local replica for consumers that may fetch from followers (KIP-392), validated against the client's leader
    /// epoch. A follower without a known leader serves no reads.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn replica_at(&self, log: LogId, current_epoch: Epoch) -> Result<ReplicaView<'_>, ErrorCode> {
        match &self.hosted(log).ok_or(ErrorCode::UnknownTopicOrPartition)?.state {
            State::Following(follower) if follower.leader >= 0 && follower.leader != self.node => match current_epoch {
                -1 => Ok(ReplicaView::Follower(follower)),
                epoch if epoch < follower.epoch => Err(ErrorCode::FencedLeaderEpoch),
                epoch if epoch > follower.epoch => Err(ErrorCode::UnknownLeaderEpoch),
                _ => Ok(ReplicaView::Follower(follower)),
            },
            _ => self.leader_at(log, current_epoch).map(ReplicaView::Leader),
        }
    }

    /// Whether the local replica is in the ISR according to the image.
    pub fn is_in_sync(&self, log: LogId) -> bool {
        let name = self.hosted(log).map(|hosted| &hosted.name);
        let known = name.and_then(|name| self.image.partition(name.topic_id, name.partition));
        known.is_some_and(|known| known.isr.contains(&self.node))
    }

    /// Whether this node leads the partition and its ISR has no other member.
    pub(crate) fn is_only_in_sync_replica(&self, log: LogId) -> bool {
        self.leader_at(log, -1).is_ok_and(|leader| leader.isr().len() == 1)
    }

    /// Sends a reply.
    pub fn reply<'m, M: Message<'m>>(&self, to: ReplyTo, response: &M, out: &mut Vec<Effect<'_>>) {
        let mut writer = Writer::with_capacity(128);
        let flexible = to.version >= M::FLEXIBLE_FROM;
        header::encode_response(&mut writer, M::KEY, to.correlation_id, flexible);
        response.write(&mut writer, to.version);
        out.push(Effect::Reply { conn: to.conn, slot: to.slot, chunks: writer.into_chunks(), throttle_ms: 0 });
    }

    /// Queries storage. `then` gets the result.
    pub fn query_storage(&mut self, question: StorageQuery, then: Callback<QueryResult>, out: &mut Vec<Effect<'_>>) {
        let token = self.purgatory.put(Waiting::Answer(then), None);
        out.push(Effect::Ask { token, question });
    }

    /// Submits a command to the local controller. `then` gets the reply once its records are committed and any new logs
    /// are open.
    pub fn command(&mut self, now: Millis, command: Command, then: Callback<Option<Reply>>, out: &mut Vec<Effect<'_>>) {
        let frame = self.take_current_request();
        if !self.ensure_controller_active(out) {
            if let Some(frame) = frame {
                // Dispatch the request again, so that it reaches the next controller.
                return out.push(frame.redispatch());
            }
            let reply = self.inactive_controller_reply();
            return then(self, reply, out);
        }
        let token = self.purgatory.put(Waiting::Meta(then), None);
        self.track_submitted_request(token, frame);
        self.controller.submit(now, token, command);
        self.drive_quorum(now, out);
    }

    /// Completes a storage query.
    pub fn on_query_result(&mut self, token: Token, answer: QueryResult, out: &mut Vec<Effect<'_>>) {
        if let Some(Waiting::Answer(then)) = self.purgatory.take(token) {
            then(self, answer, out);
        }
    }

    /// Runs due timers and the work that follows every step.
    pub fn tick(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        while let Some((token, waiting)) = self.purgatory.take_due(now) {
            self.expire_request(token, waiting, out);
        }
        self.flush_due(now, out);
        if self.retention_at.is_some_and(|at| at <= now) {
            self.apply_retention(now, out);
        }
        if self.reopen_at.is_some_and(|at| at <= now) {
            self.retry_failed_opens(now, out);
        }
        self.tick_replication(now, out);
        self.poll_isr_checks(now, out);
        self.tick_groups(now, out);
        self.poll_lifecycle(now, out);
        self.send_dir_assignments(now, out);
        self.tick_quorum(now, out);
        if self.settings.cluster.is_cluster() {
            self.poll_controller_requests(now, out);
            self.send_proposals(now, out);
            self.send_resignations(now, out);
            self.poll_peers(now, out);
        }
    }
}
