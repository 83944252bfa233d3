//! The released functions that drive a [`Broker`] without a node.

use super::channel::{of_response, reset_shared_connections};
use super::convert::with_effects;
use super::event::Effect;
use crate::api::{self, Frame};
use crate::broker::{Broker, ReplyTo};
use crate::event::PeerChannel;
use crate::types::{Millis, NodeId};
use crate::wire::Message;

/// Decodes a frame and runs its handler.
pub fn dispatch<'a>(broker: &mut Broker, now: Millis, frame: Frame<'a>, out: &mut Vec<Effect<'a>>) {
    with_effects(out, |out| api::dispatch_frame(broker, now, frame, out));
}

/// Sends the requests that are due.
pub fn pump(broker: &mut Broker, _now: Millis, out: &mut Vec<Effect<'_>>) {
    broker.background.mark();
    with_effects(out, |out| api::peer::send_due(broker, out));
}

/// Sends the quorum's messages.
pub fn pump_quorum(broker: &mut Broker, out: &mut Vec<Effect<'_>>) {
    with_effects(out, |out| api::quorum_message::send_due(broker, out));
}

/// Handles the next response on a channel.
pub fn reply<'a>(
    broker: &mut Broker,
    now: Millis,
    node: NodeId,
    channel: PeerChannel,
    bytes: &'a [u8],
    out: &mut Vec<Effect<'a>>,
) {
    let channel = of_response(broker, node, channel, bytes);
    with_effects(out, |out| {
        api::peer::on_response(broker, now, node, channel, bytes, None, out);
        reset_shared_connections(broker, out);
    });
}

impl ReplyTo {
    /// Sends the response. If it cannot be encoded, closes the connection, as Kafka does.
    pub fn send<'m, M: Message<'m>>(self, response: &M, out: &mut Vec<Effect<'_>>) {
        with_effects(out, |out| self.reply(response, out));
    }
}
