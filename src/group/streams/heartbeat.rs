//! StreamsGroupHeartbeat: updates the member, the group epoch and the target assignment, and builds the reply.

use super::assign::{Candidate, Claim, assign};
use super::command::{Status, StatusCode};
use super::record::{GroupEpoch, MemberMetadata, NOT_VALIDATED, Record};
use super::task::{Role, Tasks};
use super::topology::{Configured, configure};
use super::wire::{KeyValue, TaskOffset, Topology};
use super::{Heartbeat, HeartbeatReply, StreamsGroup};
use crate::consumer::JOIN_EPOCH;
use crate::{Alarm, Cause, Cx, Refusal};
use kq_base::collections::CollectMap;
use kq_base::types::{Epoch, ErrorCode, Millis};
use kq_config::excerpt;
use kq_config::streams::StreamsSettings;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The keys of the assignment configs in the group's epoch record.
const STANDBYS_KEY: &str = "num.standby.replicas";
const TAGS_KEY: &str = "rack.aware.assignment.tags";

impl StreamsGroup {
    /// Handles a heartbeat with which a member joins or stays.
    pub(super) fn heartbeat(
        &mut self,
        cx: &Cx<'_>,
        settings: &StreamsSettings,
        request: &Heartbeat,
    ) -> Result<HeartbeatReply, Refusal> {
        let id = &request.member_id;
        let replaced = self.admit(request, settings.max_size)?;
        let old = self.members.get(replaced.as_ref().unwrap_or(id)).map(|member| &member.metadata);
        let metadata = updated_metadata(old, request);
        let cause = rebalance_reason(old, &metadata).map(|reason| Cause::member(reason, id));
        let topology = self.check_topology(request)?;
        let topology_epoch = topology.epoch;
        let mut records = Vec::new();
        if replaced.is_some() || old != Some(&metadata) {
            records.push(self.check_size(
                cx,
                "member's metadata",
                Record::Member(Arc::clone(id), Some(metadata.into())),
            )?);
        }
        if self.topology.is_none() {
            records.push(self.check_size(cx, "topology", Record::Topology(Some(topology.clone())))?);
        }
        let configured = match &self.configured {
            Some(configured) if configured.topics_version == cx.topics.version() => Arc::clone(configured),
            _ => Arc::new(configure(cx, topology)?),
        };
        check_tasks(&configured, request.owned.as_ref())?;

        // The request is accepted.
        if self.members.is_empty() && self.delayed_until.is_none() && settings.initial_rebalance_delay_ms > 0 {
            let until = cx.now.saturating_add(settings.initial_rebalance_delay_ms);
            self.delayed_until = Some(until);
            self.outcome.alarms.push((until, Alarm::Group));
        }
        if let Some(replaced) = &replaced {
            self.replace_member(replaced, id);
        }
        records.into_iter().for_each(|record| self.write(record));
        self.configured = Some(Arc::clone(&configured));
        self.note_shutdown(request);
        self.note_task_offsets(&configured, request);
        let inputs = GroupEpoch {
            number: self.epoch.number,
            metadata_hash: configured.metadata_hash,
            validated_topology_epoch: if configured.problem.is_none() { topology_epoch } else { NOT_VALIDATED },
            assignment_configs: assignment_configs(settings),
        };
        self.update_epoch(cx, inputs, cause);
        let delay = self.update_target(cx.now, settings.assignment_interval_ms);
        let lacks_tasks = self.lacks_tasks(request);
        let is_changed = self.reconcile(id, request.owned.as_ref());
        self.extend_session(id, cx.now, settings.session_timeout_ms);

        let had_endpoints = std::mem::replace(&mut self.session(id).has_endpoints, true);
        let needs_endpoints =
            request.endpoint_epoch != self.endpoint_epoch || (!had_endpoints && self.endpoint_epoch != 0);
        let member = &self.members[id];
        let statuses = [
            stale_topology(&member.metadata, topology_epoch),
            delay,
            configured.problem.clone(),
            self.shutdown_requester.as_deref().map(shutdown_requested),
            missing_tags(&member.metadata, settings),
        ];
        Ok(HeartbeatReply {
            member_epoch: member.current.epoch,
            statuses: statuses.into_iter().flatten().collect(),
            tasks: (is_changed || lacks_tasks).then(|| member.current.assigned.keys().cloned().collect()),
            endpoint_epoch: self.endpoint_epoch,
            endpoints: needs_endpoints.then(|| self.endpoints(cx)),
            missing_topics: configured.missing_topics.clone(),
        })
    }

    pub(super) fn end_initial_delay(&mut self, now: Millis) {
        // The alarm may belong to an earlier group with the same id.
        if self.delayed_until.take_if(|until| *until <= now).is_some() {
            self.update_target(now, 0);
        }
    }

    /// Returns the group's topology, which the first member supplies. A member with an older epoch may have another.
    fn check_topology<'t>(&'t self, request: &'t Heartbeat) -> Result<&'t Topology<'static>, Refusal> {
        match (&self.topology, &request.topology) {
            (Some(known), Some(sent)) if sent.epoch >= known.epoch && sent != known => {
                Err(Refusal::new(ErrorCode::InvalidRequest, "Topology updates are not supported yet."))
            }
            (Some(topology), _) | (None, Some(topology)) => Ok(topology),
            // The topology's record was unreadable. This error makes the member join again.
            (None, None) => Err(self.unknown_member(&request.member_id)),
        }
    }

    fn check_size(&self, cx: &Cx<'_>, name: &str, record: Record) -> Result<Record, Refusal> {
        let (key, value) = record.encode(&self.id);
        let bytes = key.len() + value.map_or(0, |value| value.len());
        let limit = cx.record_bytes_max;
        if bytes <= limit {
            return Ok(record);
        }
        let message =
            format!("The {name} has {bytes} bytes, and a record of __consumer_offsets holds at most {limit}.");
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    }

    /// Whether the sender joins, or may have missed the response with its tasks. A client reports its tasks after a
    /// failed request, which reveals a missed change within one epoch.
    fn lacks_tasks(&self, request: &Heartbeat) -> bool {
        let current = &self.members[&request.member_id].current;
        let differs = || request.owned.as_ref().is_some_and(|owned| !owned.iter().eq(current.assigned.keys()));
        request.member_epoch == JOIN_EPOCH
            || request.member_epoch != current.epoch
            || (current.previous_epoch == current.epoch && differs())
    }

    /// Keeps only the offsets of the group's tasks, which bounds their size.
    fn note_task_offsets(&mut self, configured: &Configured, request: &Heartbeat) {
        let is_known = |entry: &&TaskOffset<'static>| configured.has_task(&entry.subtopology_id, entry.partition);
        let session = self.session(&request.member_id);
        for (kept, sent) in [
            (&mut session.task_offsets, &request.task_offsets),
            (&mut session.task_end_offsets, &request.task_end_offsets),
        ] {
            if let Some(sent) = sent {
                let by_task: BTreeMap<_, _> = sent
                    .iter()
                    .filter(is_known)
                    .map(|entry| ((&entry.subtopology_id, entry.partition), entry))
                    .collect_map();
                *kept = by_task.into_values().cloned().collect();
            }
        }
    }

    /// Starts a new group epoch if a member is the `cause` for one, or the other inputs of the assignment have changed.
    fn update_epoch(&mut self, cx: &Cx<'_>, inputs: GroupEpoch, cause: Option<Cause>) {
        let cause = match cause {
            Some(cause) => cause,
            None if inputs == self.epoch => return,
            None if inputs.assignment_configs == self.epoch.assignment_configs => {
                Cause::group("the topics of the topology changed")
            }
            None => Cause::group("the assignment settings changed"),
        };
        self.bump_epoch(cx.written_at, inputs, cause);
    }

    /// Computes the target assignment if it is due. Returns a status if it has to wait.
    fn update_target(&mut self, now: Millis, interval_ms: Millis) -> Option<Status> {
        // The timestamp may come from a coordinator whose clock is ahead.
        let is_recent = self.assigned_at != 0 && (0..interval_ms).contains(&now.saturating_sub(self.assigned_at));
        let setting = if self.assignment_epoch >= self.epoch.number {
            return None;
        } else if self.delayed_until.is_some() {
            "initial rebalance delay"
        } else if is_recent {
            "assignment interval"
        } else {
            self.compute_target(now);
            return None;
        };
        Some((StatusCode::AssignmentDelayed, format!("Assignment delayed due to the configured {setting}.")))
    }

    fn compute_target(&mut self, now: Millis) {
        let configured = self.configured.as_ref().expect("a heartbeat has configured the topology");
        let mut candidates = Vec::new();
        for (id, member) in &self.members {
            let mut claims = Vec::new();
            for (role, task) in self.targets.get(id).into_iter().flatten() {
                claims.push((task.clone(), if *role == Role::Active { Claim::Owner } else { Claim::Replica }));
            }
            claims.extend(member.current.held().map(|task| (task.clone(), Claim::Replica)));
            for TaskOffset { subtopology_id, partition, offset } in &member.session.task_offsets {
                claims.push(((Arc::from(&**subtopology_id), *partition), Claim::State(Reverse(*offset))));
            }
            candidates.push(Candidate { process: &member.metadata.process_id, claims });
        }
        let standbys = self.epoch.assignment_configs.iter().find(|config| config.key == STANDBYS_KEY);
        // A negative number in a stored group config means no standbys.
        let standbys = standbys.expect("a heartbeat has set the assignment configs").value.parse().unwrap_or(0);
        let targets = assign(&candidates, &configured.tasks, standbys);
        assert_eq!(targets.len(), self.members.len(), "the assignor returns a target for each member");
        let targets = self.members.keys().zip(targets);
        let changed = targets.filter(|(id, target)| self.targets.get(*id) != Some(target));
        let mut records: Vec<Record> =
            changed.map(|(id, target)| Record::Target(Arc::clone(id), Some(target))).collect();
        records.push(Record::TargetEpoch(Some((self.epoch.number, now))));
        records.into_iter().for_each(|record| self.write(record));
    }
}

fn updated_metadata(old: Option<&MemberMetadata>, request: &Heartbeat) -> MemberMetadata {
    let old = old.cloned().unwrap_or_default();
    MemberMetadata {
        instance_id: request.instance_id.clone().or(old.instance_id),
        rack_id: request.rack_id.clone().or(old.rack_id),
        client_id: request.client_id.clone().into(),
        client_host: request.client_host.clone().into(),
        rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(old.rebalance_timeout_ms),
        topology_epoch: request.topology.as_ref().map_or(old.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.clone().unwrap_or(old.process_id),
        user_endpoint: request.endpoint.clone().or(old.user_endpoint.filter(|_| request.member_epoch != JOIN_EPOCH)),
        client_tags: request.client_tags.clone().unwrap_or(old.client_tags),
    }
}

/// A static member may return with another address or client id without a rebalance.
fn rebalance_reason(old: Option<&MemberMetadata>, new: &MemberMetadata) -> Option<&'static str> {
    let Some(old) = old else { return Some("a member joined") };
    let affects_assignment = (old.topology_epoch, &old.rack_id, &old.process_id, &old.client_tags)
        != (new.topology_epoch, &new.rack_id, &new.process_id, &new.client_tags);
    (affects_assignment || (new.instance_id.is_none() && old != new)).then_some("a member changed its metadata")
}

fn check_tasks(configured: &Configured, owned: Option<&Tasks>) -> Result<(), Refusal> {
    let mut tasks = owned.filter(|_| configured.problem.is_none()).into_iter().flatten();
    match tasks.find(|(_, (subtopology, partition))| !configured.has_task(subtopology, *partition)) {
        Some((_, (subtopology, partition))) => {
            let message = format!("Task {subtopology}_{partition} does not exist in the topology.");
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        }
        None => Ok(()),
    }
}

fn assignment_configs(settings: &StreamsSettings) -> Vec<KeyValue<'static>> {
    let configs =
        [(STANDBYS_KEY, settings.num_standby_replicas.to_string()), (TAGS_KEY, settings.required_tags.join(","))];
    let set = configs.into_iter().filter(|(_, value)| !value.is_empty());
    set.map(|(key, value)| KeyValue { key: key.into(), value: value.into() }).collect()
}

fn stale_topology(member: &MemberMetadata, group_epoch: Epoch) -> Option<Status> {
    let epoch = member.topology_epoch;
    (epoch < group_epoch).then(|| {
        let detail = format!("The member's topology epoch {epoch} is behind the group's topology epoch {group_epoch}.");
        (StatusCode::StaleTopology, detail)
    })
}

fn shutdown_requested(member: &str) -> Status {
    let detail = format!("Member {} had a fatal error and asked the whole application to shut down.", excerpt(member));
    (StatusCode::ShutdownApplication, detail)
}

fn missing_tags(member: &MemberMetadata, settings: &StreamsSettings) -> Option<Status> {
    let is_missing = |key: &&str| member.client_tags.binary_search_by(|tag| str::cmp(&tag.key, key)).is_err();
    let missing: Vec<&str> = settings.required_tags.iter().map(String::as_str).filter(is_missing).collect();
    (!missing.is_empty()).then(|| {
        let keys = excerpt(&missing.join(", "));
        (
            StatusCode::MissingClientTags,
            format!("The group requires the client tags [{keys}]. Set client.tag.<key> for each."),
        )
    })
}
