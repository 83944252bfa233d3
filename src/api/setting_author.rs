//! The client that changes settings. Metadata records do not name it, so only the controller can log it.

use super::Context;
use crate::broker::security::UNKNOWN_HOST;
use crate::broker::{Broker, Caller, ReplyTo, report_setting_author};
use kq_meta::ConfigChange;

pub(super) struct SettingAuthor {
    caller: Caller,
    client_id: String,
}

impl SettingAuthor {
    /// The client that has sent a request. A broker of an earlier release forwards an anonymous client's request without an
    /// Envelope, and its address must not be taken for the client's.
    pub(super) fn of(broker: &Broker, cx: &Context<'_>) -> SettingAuthor {
        let ReplyTo { conn, slot, .. } = cx.to;
        let mut caller = broker.security.caller(conn, slot, cx.peer);
        let is_from_node = if broker.state.settings.is_controller_listener(cx.peer.listener) {
            !broker.connections.is_controller_client(conn)
        } else {
            broker.connections.is_broker_connection(conn)
        };
        if is_from_node && broker.security.forwarded(conn, slot).is_none() {
            caller.host = UNKNOWN_HOST.to_owned();
        }
        SettingAuthor { caller, client_id: cx.client_id.to_owned() }
    }

    /// Logs a change that is committed.
    pub(super) fn report(&self, broker: &Broker, change: &ConfigChange) {
        report_setting_author(&broker.state, change, &self.caller, &self.client_id);
    }
}
