//! The parts of driving the metadata log that only the ZooKeeper backend needs.

use super::{CommittedItem, MetadataLog, replay};
use crate::broker::Endpoint;
use crate::broker::context::{Cx, Event, StartupState};
use kq_base::event::{StorageError, ZkEvent};
use kq_meta::zookeeper::{self, ZkMetadataLog, ZkMetadataLogConfig};
use kq_meta::{Image, MetaLog};
use kq_step::Effect;

impl MetadataLog {
    /// Handles an event from ZooKeeper.
    pub(crate) fn on_zookeeper_event(&mut self, cx: &mut Cx<'_, '_>, event: ZkEvent) {
        if let Some(backend) = self.log.as_mut().and_then(MetaLog::ensemble) {
            backend.handle_event(cx.now, event);
            cx.emit(Event::DriveQuorum);
        }
    }

    /// Creates the ZooKeeper-backed metadata log.
    pub(super) fn open_zookeeper_log(&self, cx: &Cx<'_, '_>) -> ZkMetadataLog {
        let listener = |(listener, at): (&kq_config::Listener, &Endpoint)| zookeeper::Endpoint {
            name: listener.name.clone(),
            protocol: listener.protocol.name().to_owned(),
            host: at.host.clone(),
            port: at.port,
        };
        let endpoints = cx.settings.listeners.iter().zip(&cx.state.endpoints).map(listener).collect();
        ZkMetadataLog::new(ZkMetadataLogConfig { node: cx.node, endpoints, rack: cx.settings.rack.clone() }, cx.now)
    }

    /// Builds the initial image from the first complete read of ZooKeeper.
    fn load_image_from_zookeeper(&mut self, cx: &mut Cx<'_, '_>) {
        let mut image = Box::<Image>::default();
        let read = self.backlog.drain(..).try_for_each(|item| {
            let (index, data) = match &item {
                CommittedItem::Snapshot(snapshot) => {
                    *image = Image::default();
                    (snapshot.index, &snapshot.data)
                }
                CommittedItem::Entry(entry) => (entry.index, &entry.data),
            };
            self.applied = index;
            replay(&mut image, data)
        });
        match read {
            Ok(()) => cx.emit(Event::ImageLoaded(image)),
            Err(e) => cx.out.push(Effect::Fatal { reason: format!("cannot read the metadata in ZooKeeper: {e}") }),
        }
    }

    /// Emits pending ZooKeeper requests and handles changes in its state.
    pub(super) fn poll_zookeeper(&mut self, cx: &mut Cx<'_, '_>) {
        let Some(MetaLog::Ensemble(backend)) = &mut self.log else { return };
        if self.active.is_some() {
            backend.watch_brokers(cx.image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id));
        }
        let disconnected = backend.take_gone();
        cx.out.extend(backend.take_requests().into_iter().map(Effect::ZooKeeper));
        if let Some(discontinuity) = backend.discontinuity().filter(|_| !cx.status.is_ready()) {
            let reason = format!("{} (hint: {})", discontinuity.cause(), discontinuity.hint());
            return cx.out.push(Effect::Fatal { reason });
        }
        let loaded = backend.is_loaded();
        let broken = backend.broken().map(str::to_owned);
        if let Some(reason) = broken {
            let message = format!("cannot read the metadata in ZooKeeper: {reason}");
            return match cx.status.startup {
                StartupState::Metadata => cx.out.push(Effect::Fatal { reason: message }),
                _ => self.metadata_failed(cx, StorageError::new(message)),
            };
        }
        if loaded && cx.status.startup == StartupState::Metadata {
            self.load_image_from_zookeeper(cx);
        }
        for id in disconnected {
            cx.emit(Event::BrokerGone(id));
        }
    }

    /// Unlike a quorum's leader, a controller in ZooKeeper keeps its role when no broker reaches it. It must resign
    /// instead of fencing them all.
    pub(super) fn tick_controller(&mut self, cx: &Cx<'_, '_>) {
        let wait_ms = cx.settings.cluster.broker_session_timeout_ms / 2;
        if let Some(backend) = self.log.as_mut().and_then(MetaLog::ensemble)
            && self.controller.is_isolated(cx.now)
            && backend.abstain(cx.now, wait_ms, self.controller.has_had_contact())
        {
            return;
        }
        self.controller.tick(cx.now);
    }

    /// Enters the controller election in ZooKeeper, once all logs are open.
    pub(crate) fn enter_controller_election(&mut self) {
        if let Some(backend) = self.log.as_mut().and_then(MetaLog::ensemble) {
            backend.become_candidate();
        }
    }

    /// Whether ZooKeeper has been unresponsive for a whole broker session timeout.
    pub(crate) fn is_zookeeper_unresponsive(&self, cx: &Cx<'_, '_>) -> bool {
        let session_ms = cx.settings.cluster.broker_session_timeout_ms;
        matches!(&self.log, Some(MetaLog::Ensemble(backend)) if backend.silent_ms(cx.now) >= session_ms)
    }
}
