//! [`EncodedTopics`]: the topics of Metadata responses as they are sent, so that a refresh costs a copy.

use kq_base::collections::LookupMap;
use kq_base::types::TopicId;
use std::sync::Arc;

/// One topic of a response, without authorized operations.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct EncodedTopic {
    pub bytes: Vec<u8>,
    /// The error codes of its partitions, each with its number of occurrences.
    pub errors: Vec<(i16, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct EncodedTopics {
    /// The broker's view version for which the topics are valid.
    view_version: u64,
    /// By topic, version of the API and listener.
    topics: LookupMap<(TopicId, i16, usize), Arc<EncodedTopic>>,
}

impl EncodedTopics {
    pub(crate) fn get_or_encode(
        &mut self,
        view_version: u64,
        key: (TopicId, i16, usize),
        encode: impl FnOnce() -> EncodedTopic,
    ) -> Arc<EncodedTopic> {
        if self.view_version != view_version {
            *self = EncodedTopics { view_version, topics: LookupMap::default() };
        }
        if let Some(known) = self.topics.get(&key) {
            return Arc::clone(known);
        }
        let topic = Arc::new(encode());
        self.topics.insert(key, Arc::clone(&topic));
        topic
    }
}
