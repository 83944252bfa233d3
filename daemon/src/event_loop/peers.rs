//! Event loop handling of connections to other nodes ([`crate::net::peers`]): epoll events, responses and disconnects.

use super::{EventLoop, PEER};
use crate::executor::EffectExecutor;
use crate::net::peers::{PeerContext, Received};
use crate::runtime::completion::Completion;
use kq::event::{Input, PeerChannel};
use kq::types::{Millis, NodeId};
use rustix::event::epoll::EventFlags;
use rustix::fd::OwnedFd;
use std::net::ToSocketAddrs;

/// A disconnect can make the core send again, which can fail again. After this many rounds the rest waits a pass.
const POLL_ROUNDS_MAX: usize = 4;

impl EventLoop {
    /// Connects, sends queued frames and reports disconnects to the core.
    pub(super) fn poll_peers(&mut self) {
        for _ in 0..POLL_ROUNDS_MAX {
            let EventLoop { executor, epoll, congestion, .. } = self;
            with_peer_context(executor, epoll, congestion.as_deref(), |peers, now, context| peers.poll(now, context));
            for job in executor.peers.take_login_jobs() {
                let mailbox = executor.mailbox.clone();
                executor.logins.run(move || mailbox.post(Completion::Login(job.run())));
            }
            for job in executor.peers.take_tls_jobs() {
                executor.network.run_for_peer(job, &executor.logins);
            }
            for (level, message) in executor.peers.take_log_messages() {
                crate::logging::emit(level, &message);
            }
            let lost = executor.peers.take_disconnects();
            if lost.is_empty() {
                break;
            }
            self.step_all(
                lost.into_iter().map(|(node, channel, loss)| Input::PeerLost { node, lane: channel, loss }).collect(),
            );
        }
    }

    /// The earliest deadline of any connection to another node.
    pub(super) fn peer_deadline(&mut self) -> Option<Millis> {
        let EventLoop { executor, epoll, congestion, .. } = self;
        with_peer_context(executor, epoll, congestion.as_deref(), |peers, _, context| peers.deadline(context))
    }

    pub(super) fn handle_peer_event(&mut self, token: u64, flags: EventFlags) {
        self.executor.peers.event(token & !PEER, flags);
    }

    /// Reads responses and passes them to the core from the read buffer, so fetched batches are appended without a
    /// copy.
    pub(super) fn receive_replies(&mut self) {
        while let Some(mut received) = self.executor.peers.receive(&mut self.buffers) {
            let error = self.step_replies(&mut received);
            received.inbound.consume(&mut self.buffers);
            self.executor.peers.finish_receive(self.executor.now, received, error);
        }
    }

    fn step_replies(&mut self, received: &mut Received) -> Option<String> {
        let EventLoop { node, executor, .. } = self;
        let mut frames = Vec::new();
        let error = loop {
            match executor.peers.next_reply(received, &executor.settings) {
                Ok(Some(bytes)) => frames.push(bytes),
                Ok(None) => break None,
                Err(why) => break Some(why),
            }
        };
        let mut effects = Vec::new();
        for frame in frames {
            let bytes = received.inbound.bytes(frame);
            node.step(
                executor.now,
                Input::PeerReply { node: received.node, lane: received.channel, bytes },
                &mut effects,
            );
        }
        executor.perform(node, effects);
        error
    }
}

fn with_peer_context<T>(
    executor: &mut EffectExecutor,
    epoll: &OwnedFd,
    congestion: Option<&str>,
    then: impl FnOnce(&mut crate::net::peers::Peers, Millis, &PeerContext<'_>) -> T,
) -> T {
    let EffectExecutor { peers, settings, tls, resolvers, mailbox, now, .. } = executor;
    let resolve = |node: NodeId, channel: PeerChannel, host: String, port: u16| {
        let mailbox = mailbox.clone();
        resolvers.run(move || {
            let found = (host.as_str(), port).to_socket_addrs().map(Iterator::collect);
            let found = found.map_err(|e| format!("cannot resolve {host}: {e}"));
            mailbox.post(Completion::Resolved { node, channel, host, found });
        });
    };
    then(peers, *now, &PeerContext { epoll, token: PEER, settings, tls, congestion, resolve: &resolve })
}
