//! Keeps a silent broker from delaying the requests to the others.

use super::{Kafka, Link, To};
use kq::api::metadata::{Metadata, MetadataRequest};
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::signal::is_stopping;
use kq_cli_base::stall;
use kq_cli_base::time::now_ms;
use std::time::{Duration, Instant};

/// The interval at which a client that waits for a silent broker asks another one about it.
const SILENCE_CHECK: Duration = Duration::from_secs(1);

impl Kafka {
    /// Calls `ask` for each broker in the metadata, with a client that knows only that broker.
    pub(crate) fn ask_each_broker<T: Send>(
        &mut self,
        timeout: Duration,
        ask: impl Fn(&mut Kafka, To) -> T + Sync,
    ) -> Vec<(NodeId, T)> {
        let mut clients = Vec::new();
        for (id, broker) in &self.cluster.brokers {
            let mut client = Kafka { deadline: self.deadline, ..Kafka::new(self.settings.clone()) };
            client.cluster.brokers.insert(*id, broker.clone());
            client.links.extend(self.links.remove_entry(id));
            clients.push((*id, client));
        }
        let ask = &ask;
        let answers = std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for (id, client) in &mut clients {
                threads.push(
                    scope.spawn(move || (*id, client.with_timeout(timeout, |client| ask(client, To::Broker(*id))))),
                );
            }
            threads.into_iter().map(|thread| thread.join().expect("a request does not panic")).collect()
        });
        self.links.extend(clients.into_iter().flat_map(|(_, client)| client.links));
        answers
    }

    /// Whether the cluster has fenced a broker that is silent, according to one of the others. That one then gets the
    /// requests for [`To::Any`].
    fn has_fenced(&mut self, silent: NodeId) -> bool {
        let others: Vec<NodeId> = self.cluster.brokers.keys().copied().filter(|id| *id != silent).collect();
        let turn = usize::try_from(now_ms()).unwrap_or(0) % others.len().max(1);
        let Some(&other) = others.get(turn) else { return false };
        let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
        let deadline = std::mem::replace(&mut self.deadline, Instant::now() + SILENCE_CHECK);
        let answer = self.with_timeout(SILENCE_CHECK, |kafka| kafka.call::<Metadata>(To::Broker(other), &request));
        self.deadline = deadline;
        let Ok(answer) = answer else { return false };
        let is_fenced = answer.read().is_ok_and(|response| {
            let is_listed = |id| response.brokers.iter().any(|broker| broker.node_id == id);
            is_listed(other) && !is_listed(silent)
        });
        if is_fenced {
            self.links.remove(&silent);
            self.prefer_broker(other);
        }
        is_fenced
    }

    /// Waits until a broker begins to respond on `link`, or until `deadline`.
    ///
    /// # Errors
    /// The connection is broken, or the cluster has fenced the broker.
    pub(crate) fn await_broker(&mut self, id: NodeId, link: &mut Link, deadline: Instant) -> Result<(), Failure> {
        let began = Instant::now();
        while link.throttle_time().is_zero()
            && !is_stopping()
            && Instant::now() + SILENCE_CHECK < deadline
            && !link.poll_response(SILENCE_CHECK)?
        {
            stall::retrying(began, link.silence("responded"));
            if self.has_fenced(id) {
                return Err(Failure::timed_out(format!("{} is silent, and has left the cluster", link.address())));
            }
        }
        Ok(())
    }

    /// Sends the requests for [`To::Any`] to a broker that is connected.
    pub(crate) fn prefer_broker(&mut self, id: NodeId) {
        self.seed = self.links.remove(&id).or(self.seed.take());
    }
}
