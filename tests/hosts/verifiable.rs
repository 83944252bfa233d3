//! Errors from Apache Kafka's VerifiableProducer that are not caused by a broker.

/// Whether an error comes from the producer's own shutdown, which closes the client before or during a send on another
/// thread.
pub fn is_shutdown_error(error: &str) -> bool {
    ["after producer has been closed", "Producer closed while send in progress"].iter().any(|end| error.contains(end))
}
