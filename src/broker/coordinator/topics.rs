//! The topics as groups see them.

use crate::broker::Access;
use kq_base::types::{Offset, Partition, TopicId};
use kq_group::Topics;
use kq_meta::Image;
use kq_meta::mirror::State;
use kq_security::acl::{Operation, ResourceKind};
use std::collections::BTreeMap;

/// The metadata image as seen by groups, with its topics version.
pub(super) struct ImageTopics<'a>(pub &'a Image, pub u64);

impl Topics for ImageTopics<'_> {
    fn id_of(&self, name: &str) -> Option<TopicId> {
        Some(self.0.topic(name)?.id)
    }

    fn name_of(&self, id: TopicId) -> Option<&str> {
        Some(&self.0.topic_by_id(id)?.name)
    }

    fn partitions_of(&self, name: &str) -> Option<i32> {
        i32::try_from(self.0.topic(name)?.partitions.len()).ok()
    }

    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(self.0.topics().map(|topic| topic.name.as_str()))
    }

    fn version(&self) -> u64 {
        self.1
    }

    fn is_mirrored(&self, name: &str) -> bool {
        self.0.is_mirrored(name)
    }

    fn truncation(&self, name: &str) -> Option<BTreeMap<Partition, Offset>> {
        self.0.mirror_state(name).filter(|state| *state == State::Truncating)?;
        Some(self.0.mirrored_row(name)?.ends)
    }
}

/// The topics as one client sees them: regular expressions match only those that it may describe (KAFKA-19147).
pub(super) struct VisibleTopics<'a> {
    pub all: &'a dyn Topics,
    pub access: Access<'a>,
}

impl Topics for VisibleTopics<'_> {
    fn id_of(&self, name: &str) -> Option<TopicId> {
        self.all.id_of(name)
    }

    fn name_of(&self, id: TopicId) -> Option<&str> {
        self.all.name_of(id)
    }

    fn partitions_of(&self, name: &str) -> Option<i32> {
        self.all.partitions_of(name)
    }

    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(
            self.all.names().filter(move |name| self.access.permits(Operation::Describe, ResourceKind::Topic, name)),
        )
    }

    fn version(&self) -> u64 {
        self.all.version()
    }

    fn is_mirrored(&self, name: &str) -> bool {
        self.all.is_mirrored(name)
    }

    fn truncation(&self, name: &str) -> Option<BTreeMap<Partition, Offset>> {
        self.all.truncation(name)
    }
}
