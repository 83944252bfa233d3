//! Hostile group members and corrupt group records must not cause a panic, use memory out of proportion to the input,
//! or affect other groups.

use crate::counting;
use crate::damage::damage;
use crate::rng::Rng;
use kq_base::record::{Builder, Codec};
use kq_base::types::{ErrorCode, Millis, TopicId, Uuid};
use kq_config::{BrokerSettings, GroupSettings, parse_properties};
use kq_group::command::{Commit, CommitTopic, Identity, Join, Sync};
use kq_group::{Cx, GroupCommand, GroupRecord, GroupReply, NO_OVERRIDES, Shard, Topics, replay_batches};
use std::time::{Duration, Instant};

/// Mutated inputs per run.
const ROUNDS: usize = 2_000;
/// Maximum memory overhead per member, in bytes, in addition to its metadata.
const MEMBER_BYTES_MAX: usize = 4096;

struct NoTopics;

impl Topics for NoTopics {
    fn id_of(&self, _: &str) -> Option<TopicId> {
        None
    }
    fn name_of(&self, _: TopicId) -> Option<&str> {
        None
    }
    fn partitions_of(&self, _: &str) -> Option<i32> {
        None
    }
    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(std::iter::empty())
    }
    fn version(&self) -> u64 {
        0
    }
}

/// A shard with its settings, its clock and the records it has written.
struct Harness {
    shard: Shard,
    settings: GroupSettings,
    now: Millis,
    token: u64,
    records: Vec<GroupRecord<'static>>,
}

impl Harness {
    fn with(settings: &str) -> Harness {
        let entries = parse_properties(&format!("node.id=1\n{settings}")).expect("properties");
        let (settings, _) = BrokerSettings::load(&entries).expect("settings");
        Harness { shard: Shard::default(), settings: settings.groups, now: 1000, token: 0, records: Vec::new() }
    }

    fn with_shard(
        &mut self,
        work: impl FnOnce(&mut Shard, &Cx<'_>, u64) -> kq_group::GroupOutcome,
    ) -> Vec<(u64, GroupReply)> {
        self.token += 1;
        let fresh = Uuid(u128::from(self.token).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
        let now = self.now;
        let settings = &self.settings;
        let record_bytes_max = 1 << 20;
        let cx = Cx { now, written_at: now, settings, own: NO_OVERRIDES, topics: &NoTopics, fresh, record_bytes_max };
        let outcome = work(&mut self.shard, &cx, self.token);
        self.records.extend(outcome.records);
        outcome.replies
    }

    fn submit(&mut self, group: &str, command: GroupCommand) -> Vec<(u64, GroupReply)> {
        self.with_shard(|shard, cx, token| shard.execute(cx, token, group, command))
    }

    fn wake(&mut self, now: Millis) -> Vec<(u64, GroupReply)> {
        self.now = now;
        self.with_shard(|shard, cx, _| shard.run_alarms(cx))
    }

    /// Creates a stable group with one member and returns the member id.
    fn create_single_member_group(&mut self, group: &str) -> String {
        self.submit(group, join("", b"\0\0"));
        let replies = self.wake(self.now + 10_000);
        let Some((_, GroupReply::Join(joined))) = replies.into_iter().next() else { panic!("no JoinGroup response") };
        assert_eq!(joined.code, ErrorCode::None);
        let sync = Sync { who: identity(&joined.member_id, 1), assignments: Vec::new(), ..Sync::default() };
        let replies = self.submit(group, GroupCommand::Sync(sync));
        assert!(matches!(replies[..], [(_, GroupReply::Sync(_))]), "{replies:?}");
        joined.member_id
    }
}

fn join(member_id: &str, metadata: &[u8]) -> GroupCommand {
    GroupCommand::Join(Join {
        member_id: member_id.to_owned(),
        client_id: "c".to_owned(),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![("range".to_owned(), metadata.to_vec())],
        ..Join::default()
    })
}

fn identity(member_id: &str, generation: i32) -> Identity {
    Identity { member_id: member_id.to_owned(), instance_id: None, generation }
}

fn commit(who: Identity, offset: i64, text: &str) -> GroupCommand {
    let partitions = vec![(0, offset, -1, text.to_owned())];
    let topics = vec![CommitTopic { name: "t".to_owned(), id: Uuid::ZERO, partitions }];
    GroupCommand::Commit(Commit { who, retention_ms: -1, topics, ..Commit::default() })
}

fn code_of(replies: &[(u64, GroupReply)]) -> ErrorCode {
    match replies {
        [(_, GroupReply::Join(joined))] => joined.code,
        [(_, GroupReply::Refused(refusal))] => refusal.code,
        [(_, GroupReply::Committed(codes))] => codes[0],
        [(_, GroupReply::Done | GroupReply::Sync(_))] => ErrorCode::None,
        other => panic!("{other:?}"),
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the test checks the elapsed time")]
fn ten_thousand_members_join_one_group() {
    for (settings, capacity) in [("", 10_000), ("group.max.size=100", 100)] {
        let mut harness = Harness::with(settings);
        let other = harness.create_single_member_group("other");
        let started = Instant::now();
        let metadata = [0; 100];
        let (refused, peak) = counting::peak(|| {
            let mut refused = 0;
            for _ in 0..10_000 {
                let replies = harness.submit("crowd", join("", &metadata));
                if !replies.is_empty() {
                    assert_eq!(code_of(&replies), ErrorCode::GroupMaxSizeReached);
                    refused += 1;
                }
            }
            refused
        });
        assert_eq!(refused, 10_000 - capacity);
        assert!(
            peak <= capacity * (metadata.len() + MEMBER_BYTES_MAX) + (1 << 20),
            "{peak} bytes for {capacity} members"
        );
        // Other groups are unaffected.
        assert_eq!(code_of(&harness.submit("other", GroupCommand::Heartbeat(identity(&other, 1)))), ErrorCode::None);
        // The join phase is extended while members arrive. When it ends, every member gets a response and exactly one
        // is the leader.
        let mut joined = Vec::new();
        while let Some(at) = harness.shard.deadline().filter(|_| joined.len() < capacity) {
            let now = at.max(harness.now);
            joined.extend(harness.wake(now));
        }
        assert_eq!(joined.len(), capacity);
        let leads = |(_, reply): &(u64, GroupReply)| matches!(reply, GroupReply::Join(joined) if joined.members.len() == capacity);
        assert_eq!(joined.iter().filter(|reply| leads(reply)).count(), 1);
        assert!(started.elapsed() < Duration::from_secs(120), "{:?} for {capacity} of 10,000", started.elapsed());
    }
}

#[test]
fn unused_pending_member_ids_expire() {
    let mut harness = Harness::with("");
    let asks = |harness: &mut Harness| {
        let GroupCommand::Join(request) = join("", b"") else { unreachable!("a join") };
        code_of(&harness.submit("g", GroupCommand::Join(Join { needs_member_id: true, ..request })))
    };
    for _ in 0..10_000 {
        assert_eq!(asks(&mut harness), ErrorCode::MemberIdRequired);
    }
    while let Some(at) = harness.shard.deadline() {
        harness.wake(at);
    }
    assert_eq!(asks(&mut harness), ErrorCode::MemberIdRequired);
    assert_eq!(harness.shard.deadline(), Some(harness.now + 30_000), "one pending member id is left to expire");
}

#[test]
fn malformed_subscriptions_do_not_affect_other_groups() {
    let mut harness = Harness::with("");
    let other = harness.create_single_member_group("other");
    let mut rng = Rng(0x6b71_0003);
    let good = [0, 3, 0, 0, 0, 1, 0, 1, b't', 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xff];
    for round in 0..ROUNDS {
        let mut metadata = good.to_vec();
        damage(&mut rng, &mut metadata, &good);
        let group = format!("g{round}");
        harness.records.clear();
        let (_, peak) = counting::peak(|| {
            let GroupCommand::Join(mut request) = join("", &metadata) else { unreachable!("a join") };
            request.protocols.push(("range".to_owned(), metadata.clone()));
            harness.submit(&group, GroupCommand::Join(request));
            let replies = harness.wake(harness.now + 10_000);
            let Some((_, GroupReply::Join(joined))) = replies.first() else { panic!("no JoinGroup response") };
            // The leader sends malformed assignments, one of them for an unknown member.
            let assignments =
                vec![(joined.member_id.clone(), metadata.clone()), ("nobody".to_owned(), metadata.clone())];
            let sync = Sync { who: identity(&joined.member_id, 1), assignments, ..Sync::default() };
            let replies = harness.submit(&group, GroupCommand::Sync(sync));
            let [(_, GroupReply::Sync(synced))] = &replies[..] else { panic!("{replies:?}") };
            assert_eq!(synced.assignment, metadata, "the assignment is passed through unchanged");
            harness.submit(&group, GroupCommand::Describe);
            harness.with_shard(|shard, cx, _| shard.remove_expired(cx));
            harness.submit("other", GroupCommand::Heartbeat(identity(&other, 1)));
        });
        assert!(peak < 1 << 20, "{peak} bytes for {metadata:02x?}");
    }
    assert_eq!(code_of(&harness.submit("other", GroupCommand::Heartbeat(identity(&other, 1)))), ErrorCode::None);
}

#[test]
fn invalid_requests_get_their_error_codes() {
    let mut harness = Harness::with("offset.metadata.max.bytes=10");
    let id = harness.create_single_member_group("g");
    let cases = [
        ("metadata too large for a record", join("", &vec![0; 2 << 20]), ErrorCode::UnknownServerError),
        ("an unknown member joins", join("who?", b""), ErrorCode::UnknownMemberId),
        ("heartbeat from an unknown member", GroupCommand::Heartbeat(identity("who?", 1)), ErrorCode::UnknownMemberId),
        ("heartbeat with a stale generation", GroupCommand::Heartbeat(identity(&id, 0)), ErrorCode::IllegalGeneration),
        ("heartbeat with a future generation", GroupCommand::Heartbeat(identity(&id, 2)), ErrorCode::IllegalGeneration),
        ("an unknown member commits", commit(identity("who?", 1), 5, ""), ErrorCode::UnknownMemberId),
        ("a stale generation commits", commit(identity(&id, 0), 5, ""), ErrorCode::IllegalGeneration),
        ("a non-member commits to an active group", commit(identity("", -1), 5, ""), ErrorCode::UnknownMemberId),
        ("offset metadata too long", commit(identity(&id, 1), 5, "12345678901"), ErrorCode::OffsetMetadataTooLarge),
        ("a stale generation syncs", sync(&id, 0), ErrorCode::IllegalGeneration),
        ("an unknown member syncs", sync("who?", 1), ErrorCode::UnknownMemberId),
        ("deleting an active group", GroupCommand::Delete, ErrorCode::NonEmptyGroup),
        ("a valid heartbeat", GroupCommand::Heartbeat(identity(&id, 1)), ErrorCode::None),
        ("offset metadata at the limit", commit(identity(&id, 1), 5, "1234567890"), ErrorCode::None),
    ];
    for (what, command, code) in cases {
        assert_eq!(code_of(&harness.submit("g", command)), code, "{what}");
    }
    // A second member joins. Syncs and commits are rejected until the leader has rejoined and sent an assignment.
    harness.submit("g", join("", b"\0\0"));
    assert_eq!(code_of(&harness.submit("g", sync(&id, 1))), ErrorCode::RebalanceInProgress);
    assert_eq!(
        code_of(&harness.submit("g", GroupCommand::Heartbeat(identity(&id, 1)))),
        ErrorCode::RebalanceInProgress
    );
    harness.submit("g", join(&id, b"\0\0"));
    assert_eq!(code_of(&harness.submit("g", commit(identity(&id, 2), 6, ""))), ErrorCode::RebalanceInProgress);
    let absent = harness.submit("nowhere", GroupCommand::Heartbeat(identity(&id, 1)));
    assert_eq!(code_of(&absent), ErrorCode::UnknownMemberId);
}

fn sync(member_id: &str, generation: i32) -> GroupCommand {
    GroupCommand::Sync(Sync { who: identity(member_id, generation), ..Sync::default() })
}

/// Encodes group and offset records as a log: one batch per record if `apart`, otherwise a single batch.
fn log(records: &[(Vec<u8>, Option<Vec<u8>>)], apart: bool) -> Vec<u8> {
    let batch = |records: &[(Vec<u8>, Option<Vec<u8>>)]| {
        let mut builder = Builder::new(Codec::None, None);
        records.iter().for_each(|(key, value)| builder.push(1, Some(key), value.as_deref(), &[]));
        builder.finish()
    };
    if apart { records.chunks(1).flat_map(batch).collect() } else { batch(records) }
}

#[test]
fn corrupt_group_records_are_skipped_and_counted() {
    let mut harness = Harness::with("");
    harness.create_single_member_group("a");
    harness.submit("b", commit(identity("", -1), 7, "so far"));
    harness.create_single_member_group("c");
    let good: Vec<_> = harness.records.iter().map(GroupRecord::encode).collect();
    let mut rng = Rng(0x6b71_0004);
    let mut skipped = 0;
    for round in 0..ROUNDS {
        // Insert mutated copies among the valid records, so that the last record for each original key is still valid.
        let mut records = good.clone();
        for _ in 0..=rng.below(3) {
            let (mut key, mut value) = good[rng.below(good.len())].clone();
            let other = &good[rng.below(good.len())].0;
            match value.as_mut().filter(|_| rng.below(2) == 0) {
                Some(value) => damage(&mut rng, value, other),
                None => damage(&mut rng, &mut key, other),
            }
            records.insert(rng.below(records.len() - good.len() + 1), (key, value));
        }
        let bytes = log(&records, round % 2 == 0);
        let mut shard = Shard::default();
        let (loaded, peak) = counting::peak(|| replay_batches(&mut shard, &bytes));
        let loaded = loaded.unwrap_or_else(|error| panic!("round {round}: {error}"));
        assert!(peak <= 64 * bytes.len() + (1 << 16), "round {round}: {peak} bytes of memory for {}", bytes.len());
        assert_eq!(loaded.skipped > 0, loaded.first.is_some());
        skipped += loaded.skipped;
        // The valid records are all loaded.
        let mut harness =
            Harness { shard, settings: harness.settings.clone(), now: 2000, token: 0, records: Vec::new() };
        for group in ["a", "c"] {
            let replies = harness.submit(group, GroupCommand::Describe);
            let [(_, GroupReply::Described(described))] = &replies[..] else { panic!("round {round}: {replies:?}") };
            assert_eq!((described.state, described.members.len()), ("Stable", 1), "round {round}: {group}");
        }
        let listed = harness.shard.list().filter(|listed| ["a", "b", "c"].contains(&listed.id.as_str())).count();
        assert_eq!(listed, 3, "round {round}");
        harness.with_shard(|shard, cx, _| shard.activate(cx));
        while let Some(at) = harness.shard.deadline().filter(|at| *at < 1_000_000) {
            harness.wake(at);
        }
    }
    assert!(skipped > ROUNDS as u64 / 4, "only {skipped} records were unreadable: the mutations are too mild");
}

#[test]
fn only_the_batch_that_fails_to_decompress_is_skipped() {
    let mut harness = Harness::with("");
    harness.submit("a", commit(identity("", -1), 7, ""));
    harness.submit("b", commit(identity("", -1), 8, ""));
    let good: Vec<_> = harness.records.iter().map(GroupRecord::encode).collect();
    let mut bytes = log(&good[..1], true);
    let at = bytes.len();
    bytes.extend(log(&good[..1], true));
    // Give the second batch an unknown compression codec.
    bytes[at + 22] |= 7;
    bytes.extend(log(&good[1..], true));
    let mut shard = Shard::default();
    let loaded = replay_batches(&mut shard, &bytes).expect("batches");
    assert_eq!((loaded.skipped, shard.stats().offsets), (1, 2), "{:?}", loaded.first);
    assert!(loaded.first.is_some_and(|first| first.starts_with("at offset 0: ")));
}
