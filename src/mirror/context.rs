//! What a call to the mirrors borrows from the broker.

use crate::broker::{
    self, ControllerChannel, GroupCoordinator, MetadataLog, MirrorInbox, RemoteLogManager, ReplicaManager,
};
use kq_base::types::Millis;
use kq_meta::Image;
use kq_step::{Effect, SourceRequest};

/// The context of every component, and the components that mirrors call.
pub(crate) struct Cx<'s, 'a> {
    pub now: Millis,
    pub base: broker::Cx<'s, 'a>,
    pub replicas: &'s mut ReplicaManager,
    pub remote: &'s mut RemoteLogManager,
    pub groups: &'s mut GroupCoordinator,
    pub metadata: &'s mut MetadataLog,
    pub channel: &'s mut ControllerChannel,
    pub inbox: &'s mut MirrorInbox,
}

impl<'s> Cx<'s, '_> {
    /// Whether `at` has come. If not, the mirrors are polled then.
    pub(super) fn is_due(&mut self, at: Millis) -> bool {
        if at > self.now {
            self.wake_at(at);
        }
        at <= self.now
    }

    pub(super) fn wake_at(&mut self, at: Millis) {
        self.inbox.wake_at(at);
    }

    pub(super) fn new_id(&mut self) -> u64 {
        self.inbox.new_token()
    }

    pub(super) fn request(&mut self, request: SourceRequest) {
        self.base.out.push(Effect::Source(request));
    }

    pub(super) fn image(&self) -> &'s Image {
        self.base.image
    }

    pub(super) fn wall_clock(&self) -> Millis {
        self.base.state.clocks().1
    }
}
