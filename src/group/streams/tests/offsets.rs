//! Committed offsets, deletion and expiry, and conversion from and to classic groups.

use super::*;
use crate::command::{Commit, CommitTopic, FetchOffsets, Identity, Join};

impl Coordinator {
    /// The first error code of the reply. A join that waits for other members has none.
    fn submit(&mut self, command: GroupCommand) -> ErrorCode {
        match self.run(|shard, cx| shard.execute(cx, 1, "g", command)) {
            Some(GroupReply::Refused(refusal)) => refusal.code,
            Some(GroupReply::Committed(codes) | GroupReply::OffsetsDeleted(codes)) => codes[0],
            Some(GroupReply::Join(joined)) => joined.code,
            _ => ErrorCode::None,
        }
    }

    /// The type of the group, and its number of offsets.
    fn stored(&self) -> (Option<&'static str>, usize) {
        (self.shard.list().next().map(|group| group.kind), self.shard.stats().offsets)
    }
}

fn commit(member: &str, generation: Epoch, partition: i32) -> Commit {
    let topic =
        CommitTopic { name: "in".to_owned(), id: Uuid([1; 16]), partitions: vec![(partition, 5, -1, String::new())] };
    let who = Identity { member_id: member.to_owned(), instance_id: None, generation };
    Commit { who, retention_ms: -1, version: 9, topics: vec![topic] }
}

fn classic_join() -> GroupCommand {
    GroupCommand::Join(Join {
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![("stream".to_owned(), Vec::new())],
        ..Join::default()
    })
}

#[test]
fn an_older_epoch_commits_only_for_tasks_held_since_then() {
    let mut c = Coordinator::revoking();
    c.send(heartbeat("a", 2, Some("A0")));
    c.send(heartbeat("b", 3, None));
    c.restart();
    let ok = ErrorCode::None;
    let stale = ErrorCode::StaleMemberEpoch;
    let unknown = ErrorCode::UnknownMemberId;
    for (request, plain, transactional) in [
        (commit("a", 3, 0), ok, ok),
        (commit("a", 2, 0), ok, ok),
        (commit("a", 1, 0), stale, stale),
        (commit("a", 4, 0), stale, stale),
        (commit("a", 2, 1), stale, stale),
        (commit("b", 2, 1), stale, stale),
        (commit("c", 3, 0), unknown, unknown),
        (commit("", -1, 0), unknown, ok),
        (Commit { version: 8, ..commit("a", 3, 0) }, ErrorCode::UnsupportedVersion, ok),
    ] {
        let checked = c.shard.streams_group("g").unwrap().check_commit(&request, None);
        assert_eq!(checked.err().map_or(ok, |refusal| refusal.code), transactional, "{request:?}");
        assert_eq!(c.submit(GroupCommand::Commit(request.clone())), plain, "{request:?}");
    }
    for (member, member_epoch, code) in
        [(None, -1, ok), (Some("a"), 3, ok), (Some("a"), 2, stale), (Some("c"), 3, unknown)]
    {
        let request = FetchOffsets { member_id: member.map(str::to_owned), member_epoch, topics: None };
        assert_eq!(c.submit(GroupCommand::FetchOffsets(request)), code);
    }
}

#[test]
fn only_an_empty_group_changes_its_type_and_it_keeps_its_offsets() {
    let mut c = Coordinator::new();
    c.submit(GroupCommand::Commit(commit("", -1, 0)));
    assert_eq!(c.stored(), (Some("classic"), 1));
    c.send(join("a"));
    // The log cleaner removes tombstones in the end.
    c.log.retain(|(_, value)| value.is_some());
    c.restart();
    assert_eq!(c.stored(), (Some("streams"), 1));
    assert_eq!(c.submit(classic_join()), ErrorCode::InconsistentGroupProtocol);
    c.send(heartbeat("a", -1, None));
    assert_eq!(c.submit(classic_join()), ErrorCode::None);
    assert_eq!(c.error(join("a")), ErrorCode::GroupIdNotFound);
    c.restart();
    assert_eq!(c.stored(), (Some("classic"), 1));
}

#[test]
fn offsets_are_deleted_or_expire_only_once_the_group_is_empty() {
    for is_deleted in [true, false] {
        let mut c = Coordinator::new();
        let retention_ms = c.broker.groups.offsets_retention_ms;
        let expire_after = |c: &mut Coordinator, ms: Millis| {
            c.now += ms;
            c.run(|shard, cx| shard.remove_expired(cx));
        };
        c.send(join("a"));
        c.submit(GroupCommand::Commit(commit("a", 2, 0)));
        assert_eq!(c.submit(GroupCommand::Delete), ErrorCode::NonEmptyGroup);
        assert_eq!(
            c.submit(GroupCommand::DeleteOffsets(vec![("in".to_owned(), vec![0])])),
            ErrorCode::GroupSubscribedToTopic
        );
        expire_after(&mut c, retention_ms);
        c.send(heartbeat("a", -1, None));
        expire_after(&mut c, retention_ms - 1);
        assert_eq!(c.stored(), (Some("streams"), 1));
        if is_deleted {
            assert_eq!(c.submit(GroupCommand::Delete), ErrorCode::None);
        } else {
            expire_after(&mut c, 1);
        }
        assert_eq!(c.stored(), (None, 0));
        assert!(BTreeMap::from_iter(c.log).values().all(Option::is_none), "every key has a tombstone");
    }
}
