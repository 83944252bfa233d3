//! Event loop handling of connections to other nodes ([`crate::net::peers`]): requests, responses and disconnects.

use super::slow_steps::StepTimer;
use super::{Completion, EffectExecutor, EventLoop, PEER};
use crate::net::network::Network;
use crate::net::peers::{PeerContext, Peers};
use crate::net::processor::{Check, Frames};
use kq::engine::Engine;
use kq_base::types::Millis;
use kq_step::Input;
use kq_storage::Pass;
use rustix::fd::OwnedFd;

/// A disconnect can make the core send again, which can fail again. After this many rounds the rest waits a pass.
const POLL_ROUNDS_MAX: usize = 4;

impl EventLoop {
    /// Connects, sends queued frames and reports disconnects to the core.
    pub(super) fn poll_peers(&mut self) {
        for _ in 0..POLL_ROUNDS_MAX {
            let EventLoop { executor, epoll, congestion, node, .. } = self;
            with_peer_context(executor, node, epoll, congestion.as_deref(), |peers, network, now, context| {
                peers.poll(now, network, context)
            });
            for job in executor.peers.take_login_jobs() {
                let mailbox = executor.mailbox.clone();
                executor.logins.run(move || mailbox.post(Completion::Login(job.run())));
            }
            for (level, message) in executor.peers.take_log_messages() {
                crate::logging::emit(level, &message);
            }
            let lost = executor.peers.take_disconnects();
            if lost.is_empty() {
                break;
            }
            self.step_all(lost.into_iter().map(|(node, channel, loss)| Input::PeerLost { node, channel, loss }));
        }
    }

    /// The earliest deadline of any connection to another node.
    pub(super) fn peer_deadline(&mut self) -> Option<Millis> {
        let EventLoop { executor, epoll, congestion, node, .. } = self;
        with_peer_context(executor, node, epoll, congestion.as_deref(), |peers, _, _, context| peers.deadline(context))
    }

    /// Passes responses to the core from their read buffer, so fetched batches are appended without a copy.
    pub(super) fn step_responses(&mut self, frames: &Frames) {
        let EventLoop { node, executor, .. } = self;
        let now = executor.now;
        let mut effects = executor.effect_buffer();
        let timer = StepTimer::start();
        for frame in &frames.frames {
            let bytes = frames.bytes(frame);
            let Some((from, channel)) = executor.peers.on_response(now, frames.conn, bytes, frames.is_last) else {
                continue;
            };
            let verified = if let Check::Fetch(verified) = frame.check { Some(verified) } else { None };
            node.step(now, Input::PeerReply { node: from, channel, bytes, verified }, &mut effects);
        }
        let mut pass = Pass::default();
        pass.share(&frames.buffer);
        executor.perform_in(pass, node, effects);
        timer.finish("responses");
    }
}

fn with_peer_context<T>(
    executor: &mut EffectExecutor,
    engine: &Engine,
    epoll: &OwnedFd,
    congestion: Option<&str>,
    then: impl FnOnce(&mut Peers, &mut Network, Millis, &PeerContext<'_>) -> T,
) -> T {
    let EffectExecutor { peers, network, settings, tls, now, .. } = executor;
    let cluster_id = &|| engine.status().cluster_id();
    then(peers, network, *now, &PeerContext { cluster_id, epoll, token: PEER, settings, tls, congestion })
}
