//! Takes the complete frames from a connection's buffer, checks their batches, and reports them.

use super::message::Frame;
use super::{Check, CloseReason, Connection, Context, Event, Frames, Place, Role};
use crate::net::admission::Admission;
use crate::net::buffer_pool::BUFFER_BYTES;
use crate::net::inbound::NextFrame;
use crate::net::peers::{LOGIN_RESPONSE_BYTES_MAX, NODE_FRAME_BYTES_MAX, NOT_KAFKA};
use crate::runtime::clock::since_boot_us;
use kq::api::api_versions::ApiVersions;
use kq::api::produce::summarize;
use kq::api::sasl_authenticate::SaslAuthenticate;
use kq::api::sasl_handshake::SaslHandshake;
use kq::api::{Api, verify_fetch_response};
use kq_base::record::HEADER_BYTES;
use kq_config::BrokerSettings;
use kq_step::Channel;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Decompressed bytes that one read may check, which bounds how long other connections wait for the thread. The core
/// has the remaining batches validated.
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;

impl Connection {
    /// Reports the complete frames, up to the connection's in-flight limit.
    pub(super) fn take_frames(&mut self, is_last: bool, cx: &mut Context) {
        let first_slot = self.inbound.frame_count();
        let is_logging_in = self.admission == Admission::Login;
        let mut budget = if self.decompresses { DECOMPRESSED_BYTES_MAX } else { 0 };
        let mut frames = Vec::new();
        let mut bad_length = None;
        let now_us = since_boot_us();
        let frames_max = cx.frames_max();
        if is_logging_in && self.inbound.unread() >= BUFFER_BYTES {
            cx.events.push(Event::LargeLogin(self.id));
        }
        self.has_backlog = false;
        loop {
            if !self.accepts_frames(cx.now) || frames.len() >= frames_max {
                self.has_backlog = self.inbound.unread() >= 4 && self.admission >= Admission::Login;
                break;
            }
            let (setting, max) = self.frame_limit(&cx.settings);
            match self.inbound.next(max) {
                NextFrame::Partial => break,
                NextFrame::BadLength(length) => {
                    bad_length = Some(self.explain_length(length, setting, max));
                    break;
                }
                NextFrame::Frame(slot, range) => {
                    let bytes = self.inbound.bytes(range.clone());
                    if self.is_client() {
                        self.out.reserve_slot(slot, api_key(bytes, is_logging_in), bytes.len(), now_us);
                        self.uses_acks_zero = has_acks_zero(bytes).unwrap_or(self.uses_acks_zero);
                    }
                    cx.received = (cx.received.0 + bytes.len(), cx.received.1 + 1);
                    // A shorter frame has no batch.
                    let (check, check_micros) = match cx.place == Place::Thread && bytes.len() > HEADER_BYTES {
                        true => check(self.role, bytes, &mut budget),
                        false => (Check::None, 0),
                    };
                    frames.push(Frame { range, check, check_micros });
                    self.awaits_login_step = is_logging_in;
                }
            }
        }
        if !frames.is_empty() {
            self.mark_active(cx.now);
            let buffer = self.inbound.hand_over(&cx.buffers);
            cx.events.push(Event::Frames(Frames { conn: self.id, first_slot, buffer, frames, is_last }));
        }
        self.inbound.recycle_buffer(&cx.buffers);
        if let Some(why) = bad_length {
            self.end(CloseReason::Invalid(why), cx);
        }
    }

    /// The size limit for the next frame, and the setting that it comes from.
    fn frame_limit(&self, settings: &BrokerSettings) -> (&'static str, i32) {
        // The limit is meant for clients. It must not block messages between nodes.
        let between_nodes = settings.socket_request_max_bytes.max(NODE_FRAME_BYTES_MAX);
        let max = match self.role {
            Role::Peer { logs_in: true, .. } if self.inbound.frame_count() == 0 => LOGIN_RESPONSE_BYTES_MAX,
            // A leader sends a whole batch regardless of the fetch size, and old batches may exceed today's limit.
            Role::Peer { channel: Channel::Fetch, .. } => i32::MAX,
            Role::Server { .. } if self.inbound.account.budget.is_some() => settings.socket_request_max_bytes,
            _ => between_nodes,
        };
        if let (Role::Server { listener }, Admission::Login) = (self.role, self.admission)
            && let Some(sasl) = settings.security.listeners.get(listener).and_then(|security| security.sasl.as_ref())
            && let Ok(login_max) = i32::try_from(sasl.max_receive_bytes)
            && login_max < max
        {
            return (kq_config::declared!(Broker, "sasl.server.max.receive.size"), login_max);
        }
        (kq_config::declared!(Broker, "socket.request.max.bytes"), max)
    }

    fn explain_length(&self, length: i32, setting: &str, max: i32) -> String {
        match self.role {
            Role::Server { .. } => {
                let hint = hint_for(self.inbound.rest());
                format!("a request of {length} bytes is not allowed ({setting} = {max}){hint}")
            }
            Role::Peer { logs_in: true, .. } if self.inbound.frame_count() == 0 => NOT_KAFKA.to_owned(),
            Role::Peer { .. } => format!("a response of {length} bytes is not allowed"),
        }
    }
}

/// Checks a frame's batches, decompressing at most about `budget` bytes. Also returns the microseconds that it took.
fn check(role: Role, frame: &[u8], budget: &mut usize) -> (Check, u64) {
    let started = since_boot_us();
    let check = || match role {
        Role::Server { .. } => summarize(frame, budget).map(Check::Produce),
        Role::Peer { channel: Channel::Fetch, .. } => verify_fetch_response(frame).map(Check::Fetch),
        Role::Peer { .. } => None,
    };
    // A panic in a decoder must not take the thread's other connections with it.
    let check = catch_unwind(AssertUnwindSafe(check)).ok().flatten().unwrap_or(Check::None);
    (check, since_boot_us() - started)
}

/// The API key under which a frame is counted. Before the login, a frame may be a bare SASL token, whose first bytes
/// must not appear in metrics.
fn api_key(frame: &[u8], is_logging_in: bool) -> i16 {
    let key = frame.first_chunk::<2>().map_or(-1, |key| i16::from_be_bytes(*key));
    if is_logging_in && key != ApiVersions::KEY && key != SaslHandshake::KEY { SaslAuthenticate::KEY } else { key }
}

/// Whether a Produce request has `acks=0`, or `None` for any other frame.
fn has_acks_zero(frame: &[u8]) -> Option<bool> {
    let [0, 0, 0, version, _, _, _, _, high, low, rest @ ..] = frame else { return None };
    let client_id_bytes = usize::try_from(i16::from_be_bytes([*high, *low])).unwrap_or(0);
    // From v3 a null transactional id precedes `acks`, and from v9 the header ends with an empty list of tags.
    let expected: &[u8] = match *version {
        0..=2 => &[0, 0],
        3..=8 => &[0xff, 0xff, 0, 0],
        _ => &[0, 0, 0, 0],
    };
    Some(rest.get(client_id_bytes..)?.starts_with(expected))
}

/// A hint for the log message if the bytes look like another protocol.
fn hint_for(bytes: &[u8]) -> &'static str {
    match bytes {
        [b'G', b'E', b'T', b' ', ..] | [b'P', b'O', b'S', b'T', ..] | [b'H', b'E', b'A', b'D', ..] => {
            " (hint: this looks like HTTP, which is served on http.listener)"
        }
        [0x16, 0x03, ..] => " (hint: this looks like TLS; the listener is plaintext)",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_token_is_counted_as_sasl_authenticate() {
        assert_eq!(api_key(b"\0Alice\0secret", true), 36);
        assert_eq!([api_key(&[0, 17, 0, 1], true), api_key(&[0, 18, 0, 3], true)], [17, 18]);
        assert_eq!([api_key(&[0, 65, 0, 0], false), api_key(&[], false)], [65, -1]);
    }
}
