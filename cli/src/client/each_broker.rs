//! Asks all brokers in parallel, so that a silent one delays no other.

use super::{Kafka, To};
use kq::types::NodeId;
use std::time::Duration;

impl Kafka {
    /// Calls `ask` for each broker in the metadata, with a client that knows only that broker.
    pub(super) fn ask_each_broker<T: Send>(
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

    /// Sends the requests for [`To::Any`] to a broker that is connected.
    pub(super) fn prefer_broker(&mut self, id: NodeId) {
        self.seed = self.links.remove(&id).or(self.seed.take());
    }
}
