//! What Apache Kafka's VerifiableProducer says, and is no fault of a broker's.

/// Whether an error is that of its own end: told to stop, it closes its client under the thread that sends, before or during a send.
pub fn is_its_end(error: &str) -> bool {
    ["after producer has been closed", "Producer closed while send in progress"].iter().any(|end| error.contains(end))
}
