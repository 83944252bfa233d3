//! Restores a quorum node from its Raft log.

use super::bootstrap::Bootstrap;
use super::formation::initial_term;
use super::message::Codec;
use super::store::{Store, conf};
use super::voters::{self, PLACEHOLDER_VOTER, Vacancies, initial_peer_id, new_peer_id};
use super::{BadRecord, Index, Peer, Quorum, QuorumConfig, Restored, SnapshotData, Voter, entry, node_of, raft_log};
use kq_base::event::Level;
use kq_base::simulation::splitmix;
use kq_base::types::Millis;
use raft::{Config, RawNode};
use std::collections::{BTreeMap, VecDeque};

/// Ticks per election timeout. Enough that several nodes rarely start elections on the same tick.
const ELECTION_TICKS: i64 = 50;
/// Maximum size of the entries in one message. A single entry may be larger.
const MESSAGE_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of append messages in flight to one follower.
const MESSAGES_IN_FLIGHT_MAX: usize = 64;
/// An unacknowledged snapshot is sent again after this many election timeouts.
const SNAPSHOT_RETRY_ELECTIONS: i64 = 4;

impl Quorum {
    /// Restores a node from its Raft log.
    ///
    /// # Errors
    /// The Raft log is unreadable, has lost records that no other node may have, belongs to another node, or belongs to
    /// a cluster although this node is standalone.
    pub fn open(mut config: QuorumConfig, now: Millis, raft_log: &[u8]) -> Result<(Quorum, Restored), BadRecord> {
        let is_sole_initial_voter = config.founders == [config.node];
        let mut content =
            if is_sole_initial_voter { raft_log::decode(raft_log)? } else { raft_log::decode_remains(raft_log)? };
        if content.in_zookeeper {
            return Err(BadRecord::new("this cluster's metadata is stored in ZooKeeper (hint: set zookeeper.connect)"));
        }
        let lacks_base =
            !raft_log.is_empty() && content.peer == 0 && content.base.voters.is_empty() && !content.keyless;
        if lacks_base || content.orphan_index.is_some() {
            // The node continues as after the loss of its disk.
            content = raft_log::Content::default();
            config.damaged = true;
        }
        let own = initial_peer_id(config.node);
        let is_new = content.base.voters.is_empty() && !content.keyless;
        if content.keyless || (is_new && is_sole_initial_voter) {
            content.base.voters = vec![Voter { peer: own, ..Voter::default() }];
        }
        let mut state = config.seed;
        if is_new && is_sole_initial_voter && !config.alone {
            content.hard.term = initial_term(config.seed);
        }
        let mut peer = match content.peer {
            0 if is_new && !is_sole_initial_voter => new_peer_id(config.node, splitmix(&mut state)),
            0 => own,
            known => known,
        };
        if node_of(peer) != Some(config.node) {
            let owner = node_of(peer).unwrap_or(-1);
            return Err(BadRecord::new(format!("it was written by node {owner}, but node.id is {}", config.node)));
        }
        let (mut commit, mut voters) = committed_state(&content, peer);
        if config.accepted {
            peer = voters.iter().find(|voter| voter.node() == config.node).map_or(peer, |voter| voter.peer);
            (commit, voters) = committed_state(&content, peer);
        } else if config.damaged && is_sole(&voters, peer) {
            // The lost records may have added voters, and unknown topics could be displaced by new ones of the same
            // name.
            return Err(BadRecord::new(
                "it has lost records that were on disk, and no other voter is known to have them (hint: restore its \
                 directory from a backup, or start once with kqd --accept-damaged-metadata to continue with the \
                 remaining records)",
            ));
        } else if config.damaged && content.peer != 0 {
            peer = new_peer_id(config.node, splitmix(&mut state));
        }
        if config.alone && !is_sole(&voters, peer) {
            let nodes: Vec<String> = voters.iter().map(|voter| voter.node().to_string()).collect();
            return Err(BadRecord::new(format!(
                "it belongs to a cluster with voters {} (hint: set controller.quorum.voters)",
                nodes.join(", ")
            )));
        }
        content.hard.commit = commit;
        let base_index = content.base.index;
        let restored = Restored {
            snapshot: (base_index > 0).then(|| SnapshotData { index: base_index, data: content.base.data.clone() }),
            entries: content.entries.iter().take((commit - base_index) as usize).map(entry).collect(),
        };
        let must_bootstrap = is_new && !is_sole_initial_voter && config.founders.contains(&config.node);
        let state = match voters.is_empty() {
            true => conf(&[Voter { peer: PLACEHOLDER_VOTER, ..Voter::default() }], Some(peer)),
            false => conf(&voters, Some(peer)),
        };
        let mut vacancies = Vacancies::default();
        vacancies.apply_all(&content.entries[..(commit - base_index) as usize]);
        let persisted_term = content.hard.term;
        let store = Store::new(content.hard, state, content.base, content.entries);
        let (_, tick_ms) = ticks(&config);
        let mut quorum = Quorum {
            codec: Codec::new(config.cluster),
            placeholder_id: None,
            has_placeholder_id: false,
            peer,
            voters,
            reported_voters: Vec::new(),
            moved: Vec::new(),
            vacancies,
            node: raft_node(&config, peer, commit, store),
            tick_ms,
            ticked: now,
            clock: now,
            snapshot_retry_ms: config.election_ms.saturating_mul(SNAPSHOT_RETRY_ELECTIONS),
            last_write_id: 0,
            pending_writes: VecDeque::new(),
            persisted_term,
            is_stalled: false,
            unsynced_delivery: Default::default(),
            base_unwritten: content.peer != peer,
            written: !raft_log.is_empty(),
            released: Vec::new(),
            messages: Vec::new(),
            requests: Vec::new(),
            responses: Vec::new(),
            installed: None,
            confirmed_checks: VecDeque::new(),
            startup_elections: Some(0),
            installing: BTreeMap::new(),
            outgoing_snapshot: None,
            incoming: None,
            bootstrap: must_bootstrap.then(|| Bootstrap::new(now)),
            hello_at: now,
            is_leader_doubted: false,
            contacts: BTreeMap::new(),
            led: None,
            led_since: now,
            log_messages: Vec::new(),
            has_lost_entries: false,
            config,
        };
        if is_sole_initial_voter && !quorum.config.alone && quorum.voters.len() > 1 {
            let message = "no other controller is configured, so this node would form a separate cluster if its \
                 disk were replaced (hint: list the other controllers in controller.quorum.bootstrap.servers)";
            quorum.log_messages.push((Level::Warn, message.to_owned()));
        }
        quorum.reset_election_timeout();
        if quorum.config.again {
            return Ok((quorum, restored));
        }
        quorum.expedite_election(0);
        // Campaigning writes to an accepted damaged Raft log, so that the acceptance persists across restarts.
        if (!quorum.config.alone || quorum.config.accepted) && is_sole(&quorum.voters, quorum.peer) {
            quorum.campaign();
        }
        Ok((quorum, restored))
    }
}

/// The last committed index and the voters at that index. Everything on a sole voter's disk is committed.
fn committed_state(content: &raft_log::Content, own_peer: Peer) -> (Index, Vec<Voter>) {
    let base = &content.base;
    let entries = &content.entries;
    let mut known = (content.hard.commit - base.index) as usize;
    let mut voters = base.voters.clone();
    voters::apply_all(&mut voters, &entries[..known]);
    while known < entries.len() && is_sole(&voters, own_peer) {
        voters::apply_all(&mut voters, &entries[known..=known]);
        known += 1;
    }
    (base.index + known as u64, voters)
}

fn is_sole(voters: &[Voter], own_peer: Peer) -> bool {
    voters.len() == 1 && voters[0].peer == own_peer
}

/// The number of ticks per election timeout, and the tick length in milliseconds.
fn ticks(config: &QuorumConfig) -> (usize, i64) {
    let tick_ms = (config.election_ms / ELECTION_TICKS).max(1);
    ((config.election_ms / tick_ms).max(2) as usize, tick_ms)
}

pub(super) fn raft_node(config: &QuorumConfig, peer: Peer, applied: Index, store: Store) -> RawNode<Store> {
    let (election_ticks, tick_ms) = ticks(config);
    let raft = Config {
        id: peer,
        election_tick: election_ticks,
        heartbeat_tick: ((config.heartbeat_ms / tick_ms).max(1) as usize).min(election_ticks - 1),
        applied,
        max_size_per_msg: MESSAGE_BYTES_MAX,
        max_inflight_msgs: MESSAGES_IN_FLIGHT_MAX,
        check_quorum: true,
        pre_vote: true,
        ..Config::default()
    };
    let logger = slog::Logger::root(super::raft_logging::ToTracing, slog::o!());
    RawNode::new(&raft, store, &logger).expect("a valid configuration and store")
}
