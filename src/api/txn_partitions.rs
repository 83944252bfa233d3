//! The partition lists of AddPartitionsToTxn and WriteTxnMarkers: checks them, and pairs them with their results.

use kq_base::types::{ErrorCode, Partition};
use kq_base::wire::Str;
use kq_meta::Image;
use kq_txn::TopicPartition;
use std::collections::BTreeSet;

/// A partition and its error code, or `None` while the result is pending.
type PartitionResult = (Partition, Option<ErrorCode>);

/// The partitions of one transaction in a request, by topic.
pub(super) struct PartitionResults(Vec<(String, Vec<PartitionResult>)>);

impl PartitionResults {
    /// Checks the partitions, and also returns the pending ones. `refusal` gives the error for a topic that the request
    /// must not name.
    ///
    /// Each pending partition costs a copy of its topic's name, so repeats are dropped, and `budget` limits their
    /// number for the whole request. Those beyond it get a retriable error.
    pub(crate) fn check<'a>(
        image: &Image,
        topics: impl Iterator<Item = (Str<'a>, Vec<Partition>)>,
        refusal: impl Fn(&str) -> Option<ErrorCode>,
        budget: &mut usize,
    ) -> (PartitionResults, Vec<TopicPartition>) {
        let mut checked = Vec::new();
        let mut pending = Vec::new();
        let mut seen = BTreeSet::new();
        for (name, indexes) in topics {
            let topic_id = image.topic(&name).map(|topic| topic.id);
            let refused = refusal(&name);
            let mut results = Vec::new();
            for index in indexes {
                let code = match (refused, topic_id.filter(|id| image.partition(*id, index).is_some())) {
                    (Some(code), _) => Some(code),
                    (None, None) => Some(ErrorCode::UnknownTopicOrPartition),
                    (None, Some(id)) if seen.contains(&(id, index)) => continue,
                    (None, Some(_)) if *budget == 0 => Some(ErrorCode::RequestTimedOut),
                    (None, Some(id)) => {
                        *budget -= 1;
                        seen.insert((id, index));
                        pending.push((name.to_string(), index));
                        None
                    }
                };
                results.push((index, code));
            }
            checked.push((name.into_owned(), results));
        }
        (PartitionResults(checked), pending)
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.0.iter().flat_map(|(_, results)| results).any(|(_, code)| code.is_some())
    }

    /// Builds the topics of the response. `codes` has one code for each pending partition, in order.
    pub(crate) fn complete<T, P>(
        self,
        mut codes: impl Iterator<Item = ErrorCode>,
        topic: impl Fn(Str<'static>, Vec<P>) -> T,
        partition: impl Fn(Partition, i16) -> P,
    ) -> Vec<T> {
        let mut topics = Vec::with_capacity(self.0.len());
        for (name, results) in self.0 {
            let partitions = results.into_iter().map(|(index, code)| {
                partition(index, code.or_else(|| codes.next()).unwrap_or(ErrorCode::UnknownServerError).code())
            });
            topics.push(topic(name.into(), partitions.collect()));
        }
        topics
    }
}

/// Groups consecutive partitions of the same topic.
pub(super) fn by_topic(partitions: &[TopicPartition]) -> impl Iterator<Item = (&str, Vec<Partition>)> {
    let runs = partitions.chunk_by(|a, b| a.0 == b.0);
    runs.map(|run| (run[0].0.as_str(), run.iter().map(|(_, index)| *index).collect()))
}
