//! What kqd's event loop does: steps a node, and performs its effects.

use super::host::{DATA_PORT, Host};
use super::net::{Direction, Packet};
use super::storage::StorageEvent;
use super::{Cluster, Event};
use crate::checks::exemptions::Exemption;
use crate::checks::invariants::First;
use crate::coverage;
use crate::faults::DelicateState;
use kq_base::event::{Peer, StorageQuery};
use kq_base::types::{ConnId, LogId, Millis, NodeId};
use kq_log::memory::MemoryDisk;
use kq_step::{Channel, Effect, Input};
use std::net::Ipv4Addr;

/// The longest pause between two moves of a replica to another log directory.
const MOVE_PAUSE_MS: Millis = 150;
/// How long the connection of a single request stays open.
const SINGLE_REQUEST_MS: Millis = 100;
/// The invariants visit all of a node's state, so they are checked after one step in this many.
const INVARIANTS_ONE_IN: u64 = 8;
const LATE_TURNS_ONE_IN: u64 = 5;

impl Cluster {
    /// Steps a node, if it is running.
    pub fn step(&mut self, h: usize, input: Input<'_>) {
        let host = &mut self.hosts[h];
        let Some(process) = &mut host.process else { return };
        let mut effects = Vec::new();
        process.node.step(self.now + host.skew_ms, input, &mut effects);
        if self.event_count.is_multiple_of(INVARIANTS_ONE_IN) {
            process.node.check_invariants();
            process.node.check_skipped_poll();
            process.store.manager.check_invariants();
        }
        process.deadline = None;
        self.perform(h, effects);
        // Vary the number of steps per pass.
        if self.rng.one_in(3) {
            self.flush(h);
        } else {
            self.after_step(h);
        }
    }

    pub fn perform(&mut self, h: usize, effects: Vec<Effect<'_>>) {
        self.check_automatic_actions(h);
        let mut stopped = false;
        let mut again = Vec::new();
        if let Some(drops) =
            self.hosts[h].process.as_ref().map(|it| it.node.status().dropped_share_records()).filter(|it| *it != (0, 0))
        {
            self.oracle.shares.drops.insert((h, self.hosts[h].incarnation), drops);
        }
        for effect in effects {
            self.trace(|| format!("n{}   {}", h + 1, brief(&effect)));
            self.check_removal(h, &effect);
            self.note_truncation(h, &effect);
            if let Some(state) = DelicateState::of_effect(&effect) {
                self.enter_state(h, state);
            }

            let now = self.now + self.hosts[h].skew_ms;
            let Host { process: Some(process), log_history, .. } = &mut self.hosts[h] else { return };
            log_history.record_effect(&process.store, &effect);
            if process.failed.iter().any(|log| serves(&effect, *log)) {
                self.oracle.violated(format!("I12: n{} serves from a failed directory: {}", h + 1, brief(&effect)));
            }
            match process.store.submit(now, effect) {
                Some(Effect::Log { message, .. }) => {
                    coverage::log_message(&message);
                    process.misses_logs |= message.contains("--accept-lost-logs");
                    if Exemption::UnrecordedEpoch.when(message.contains("cannot record new leader epochs")) {
                        self.invariants.forget_batches();
                    }
                    process.share_unloads += u64::from(message.contains("share-partition unloaded"));
                    if message.contains("was not requested") {
                        self.oracle.violated(format!("n{}: {message}", h + 1));
                    }
                }
                Some(Effect::Reply { conn, slot, chunks, .. }) => self.replied(h, conn.0, slot, chunks),
                Some(Effect::AwaitSent { conn }) => {
                    let incarnation = self.hosts[h].incarnation;
                    self.at(self.now, Event::AwaitSent { host: h, incarnation, conn: conn.0 });
                }
                Some(Effect::Close { conn, kind, reason }) => self.close(h, conn.0, kind, &reason),
                Some(Effect::Peer { node, channel, address: Some(address) }) => {
                    process.addresses.insert((node, channel), address);
                }
                Some(Effect::Peer { node, channel, address: None }) => {
                    process.addresses.remove(&(node, channel));
                    if let Some(conn) = process.peer_conns.remove(&(node, channel)) {
                        self.hang_up(conn);
                    }
                }
                Some(Effect::Send { node, channel, frame }) => self.send(h, node, channel, frame),
                Some(Effect::Redispatch { conn, slot, peer, bytes }) => again.push((conn, slot, peer, bytes)),
                Some(Effect::ZooKeeper(request)) => self.send_zk_request(h, request),
                Some(Effect::Remote(job)) => process.remote.new.push(*job),
                Some(Effect::Source(request)) => process.source_requests.push(request),
                Some(Effect::Stopped) => stopped = true,
                Some(Effect::Fatal { reason }) => return self.exit(h, &reason),
                _ => {}
            }
        }
        for (conn, slot, peer, bytes) in again {
            self.step(h, Input::Frame { conn, slot, peer: &peer, bytes: &bytes, summary: None });
        }
        if stopped {
            self.stop_cleanly(h);
        }
    }

    /// Ends the pass and writes its appends.
    pub fn flush(&mut self, h: usize) {
        let now = self.now + self.hosts[h].skew_ms;
        let Some(process) = &mut self.hosts[h].process else { return };
        process.store.end_pass(now);
        self.after_step(h);
        self.check_commits(h);
    }

    /// Delivers storage's inputs to the node, and schedules its jobs.
    fn after_step(&mut self, h: usize) {
        loop {
            self.start_remote_jobs(h);
            let host = &self.hosts[h];
            if host.process.is_some()
                && host.crashes_mid_write.is_some()
                && host.disks.iter().any(MemoryDisk::is_frozen)
            {
                return self.exit(h, "it has crashed in the middle of a write");
            }
            let Host { process: Some(process), incarnation, skew_ms, .. } = &mut self.hosts[h] else { return };
            let incarnation = *incarnation;
            let now = self.now + *skew_ms;
            process.store.set_ready(process.node.status().is_ready());
            for (level, message) in process.store.manager.output().log_events.drain(..) {
                coverage::log_message(&message);
                self.oracle.trace(|| format!("{} n{} {level:?}: {message}", self.now, h + 1));
            }
            if process.store.manager.all_dirs_offline() {
                return self.exit(h, "all log directories are offline");
            }
            let (inputs, written) = process.store.take_inputs();
            for (at, event) in process.store.schedule(self.now, *skew_ms, &mut self.rng) {
                self.at(at, Event::Storage { host: h, incarnation, event });
            }
            for batch in written {
                match self.invariants.check_append(h, &batch) {
                    Ok(First::InEpoch) => self.enter_state(h, DelicateState::Election),
                    Ok(First::No) => {}
                    Err(what) => self.oracle.violated(what),
                }
            }
            if inputs.is_empty() {
                return self.schedule_reader_turn(h);
            }
            let mut effects = Vec::new();
            let mut failed = Vec::new();
            for input in &inputs {
                self.trace(|| format!("n{} {input:?}", h + 1));
                self.check_storage_input(h, input);
                self.note_synced(h, input);
                if let Some(state) = DelicateState::of_input(input) {
                    self.enter_state(h, state);
                }

                let host = &mut self.hosts[h];
                let process = host.process.as_mut().expect("only an effect stops a node");
                host.log_history.record_input(&process.store, input);
                if let Input::DirFailed { dir } = input {
                    failed.extend(process.store.partitions_in(*dir));
                }
            }
            let process = self.hosts[h].process.as_mut().expect("only an effect stops a node");
            process.node.step_all(now, &mut inputs.into_iter(), &mut effects);
            if self.event_count.is_multiple_of(INVARIANTS_ONE_IN) {
                process.node.check_skipped_poll();
            }
            process.deadline = None;
            self.perform(h, effects);
            if let Some(process) = &mut self.hosts[h].process {
                process.failed.extend(failed);
                process.store.end_pass(now);
            }
        }
    }

    /// Readers usually get their turn at once, and sometimes after whatever else happens in the next millisecond.
    fn schedule_reader_turn(&mut self, h: usize) {
        let Host { process: Some(process), incarnation, .. } = &mut self.hosts[h] else { return };
        if process.node.status().has_due_readers() && !std::mem::replace(&mut process.has_reader_turn, true) {
            let event = Event::ReaderTurn { host: h, incarnation: *incarnation };
            self.at(self.now + Millis::from(self.event_count.is_multiple_of(LATE_TURNS_ONE_IN)), event);
        }
    }

    pub fn give_reader_turn(&mut self, h: usize, incarnation: u64) {
        let host = &mut self.hosts[h];
        if let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) {
            process.has_reader_turn = false;
            self.step(h, Input::ReaderTurn);
        }
    }

    pub fn storage_event(&mut self, h: usize, incarnation: u64, event: StorageEvent) {
        // As in the daemon, results and timers are handled between passes.
        self.flush(h);
        let watched = self.watched_checkpoint_dir(&event).map(|dir| (dir, self.stored_recovery_points(h, dir)));

        let host = &mut self.hosts[h];
        if let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) {
            process.store.handle(self.now + host.skew_ms, event, &mut self.rng);
            if watched.is_some_and(|(dir, before)| self.stored_recovery_points(h, dir) != before) {
                self.enter_state(h, DelicateState::Checkpoint);
            }
            self.after_step(h);
        }
    }

    /// Delivers a request on a connection of its own. The response is dropped.
    pub fn request_once(&mut self, host: usize, bytes: &[u8]) {
        let Some(listener) = self.hosts[host].listener(DATA_PORT) else { return };
        self.next_conn += 1;
        let conn = self.next_conn;
        let incarnation = self.hosts[host].incarnation;
        self.trace(|| format!("n{} single request on {conn}: key {:?}", host + 1, &bytes[..2]));
        let peer = Peer { listener, host: "outside".to_owned() };
        let summary = self.summarize_request(conn, bytes);
        self.step(host, Input::Frame { conn: ConnId(conn), slot: 0, peer: &peer, bytes, summary });
        self.at(self.now + SINGLE_REQUEST_MS, Event::Gone { host, incarnation, conn });
    }

    /// Asks a broker to move one of its replicas to another log directory.
    pub fn move_replica(&mut self, h: usize, incarnation: u64) {
        let host = &self.hosts[h];
        let Some(process) =
            host.process.as_ref().filter(|_| host.incarnation == incarnation && !self.faults.have_ended)
        else {
            return;
        };
        if let Some(bytes) = process.store.move_request(&mut self.rng) {
            self.request_once(h, &bytes);
        }
        let next = self.now + 1 + self.rng.below(MOVE_PAUSE_MS * self.scenario.pace);
        self.at(next, Event::MoveReplica { host: h, incarnation });
    }

    /// Sends a frame on a peer channel, connecting first if needed.
    fn send(&mut self, h: usize, node: NodeId, channel: Channel, frame: Vec<u8>) {
        let Some(process) = &self.hosts[h].process else { return };
        let known = process.peer_conns.get(&(node, channel)).copied();
        let key = (node, channel);
        let address = process.addresses.get(&key).filter(|_| known.is_none()).cloned();
        match known.or_else(|| self.connect_peer(h, node, channel, address)) {
            Some(conn) => self.post(conn, Direction::ToServer, Packet::Frame(frame)),
            None => self.oracle.violated(format!("n{} sends to node {node} without knowing its address", h + 1)),
        }
    }

    /// Delivers a request frame to a node.
    pub fn frame_for(&mut self, conn: u64, bytes: &[u8]) {
        let Some(known) = self.conns.get_mut(&conn) else { return };
        let host = known.server;
        let slot = known.next_slot;
        let peer = known.peer.clone();
        known.next_slot += 1;
        self.trace(|| format!("n{} frame {slot} of {}, {conn}: key {:?}", host + 1, peer.host, &bytes[..2]));
        if slot == 0 {
            self.step(
                host,
                Input::Accepted { conn: ConnId(conn), listener: peer.listener, ip: Ipv4Addr::LOCALHOST.into() },
            );
        }
        let summary = self.summarize_request(conn, bytes);
        self.step(host, Input::Frame { conn: ConnId(conn), slot, peer: &peer, bytes, summary });
    }
}

/// Whether the effect appends to or reads from the log.
fn serves(effect: &Effect<'_>, served: LogId) -> bool {
    match effect {
        Effect::Append { log, .. } => *log == served,
        Effect::Query { question: StorageQuery::Locate { reads, .. }, .. } => {
            reads.iter().any(|read| read.log == served)
        }
        _ => false,
    }
}

/// Formats an effect on one line.
fn brief(effect: &Effect<'_>) -> String {
    match effect {
        Effect::Append { log, base_offset, .. } => format!("Append {log:?} at {base_offset}"),
        Effect::Reply { conn, slot, .. } => format!("Reply {conn:?} {slot}"),
        Effect::Send { node, channel, frame } => format!("Send {channel:?} to {node}: key {:?}", &frame[..2]),
        Effect::Log { level, message } => format!("{level:?}: {message}"),
        other => format!("{other:?}").chars().take(160).collect(),
    }
}
