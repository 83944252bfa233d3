//! Converts between the released inputs and effects and the engine's.

use super::channel::{internal, is_released, released};
use super::event::{Effect, Input};
use crate::broker::request_failure_note;
use crate::event::CloseKind;
use crate::removal::{Cleanup, Removal, Trim};
use crate::step;

/// Defines both directions from the variants that are the same, and from the match arms for the others.
macro_rules! conversions {
    (
        $kind:ident;
        same { $($variant:ident $({ $($field:ident),* })? $(($value:ident))?,)* }
        into_internal { $($inward:tt)* }
        from_internal { $($outward:tt)* }
    ) => {
        impl<'a> $kind<'a> {
            pub(super) fn into_internal(self) -> step::$kind<'a> {
                match self {
                    $($kind::$variant $({ $($field),* })? $(($value))? => {
                        step::$kind::$variant $({ $($field),* })? $(($value))?
                    })*
                    $($inward)*
                }
            }

            /// `None` if the released enum has no such variant.
            pub(super) fn from_internal(internal: step::$kind<'a>) -> Option<Self> {
                Some(match internal {
                    $(step::$kind::$variant $({ $($field),* })? $(($value))? => {
                        $kind::$variant $({ $($field),* })? $(($value))?
                    })*
                    $($outward)*
                })
            }
        }
    };
}

conversions! {
    Input;
    same {
        Disconnected { conn },
        Opened { log, generation, result },
        Appended { log, generation, result },
        Synced { log, generation, result },
        Answer { token, answer },
        Trimmed { log, generation, result },
        AbortsRemoved { log, generation, markers },
        Ensemble(value),
        Carried { log, generation, dir },
        DirFailed { dir },
        Tick,
        Stop,
    }
    into_internal {
        Input::Frame { conn, slot, peer, bytes } => step::Input::Frame { conn, slot, peer, bytes, summary: None },
        Input::PeerReply { node, lane, bytes } => {
            step::Input::PeerReply { node, channel: internal(lane), bytes, verified: None }
        }
        Input::PeerLost { node, lane, loss } => step::Input::PeerLost { node, channel: internal(lane), loss },
    }
    from_internal {
        // Only the results of storage take this direction.
        _ => return None,
    }
}

conversions! {
    Effect;
    same {
        Reply { conn, slot, chunks, throttle_ms },
        Again { conn, slot, peer, bytes },
        Open { log, generation, name, dir, config, replay, must_exist },
        Carry { log, generation, dir },
        Settle { log, generation },

        Configure { log, config },
        Append { log, generation, base_offset, epoch, batch },
        Sync { log, generation },

        SaveProducers { log, generation, offset, bytes },
        SaveEpochs { log, generation, epochs },
        SaveHighWatermarks { offsets },

        Ensemble(value),
        Ask { token, question },
        Note { level, message },
        Settings { settings },
        Fatal { reason },
        Stopped,
    }
    into_internal {
        Effect::Close { conn, reason } => {
            step::Effect::Close { conn, kind: CloseKind::of(&reason).unwrap_or(CloseKind::InvalidRequest), reason }
        }
        Effect::Delete { log } => step::Effect::Delete { log, removal: Removal::unchecked() },
        Effect::Trim { log, generation, start } => step::Effect::Trim { log, generation, trim: Trim::unchecked(start) },
        Effect::Retain { log, generation, upto, tombstones } => {
            step::Effect::Retain { log, generation, cleanup: Cleanup::unchecked(upto), tombstones }
        }
        Effect::Truncate { log, generation, to } => step::Effect::Truncate { log, generation, to, removal: Removal::unchecked() },
        Effect::Restart { log, generation, start } => step::Effect::Restart { log, generation, start, seed: None, removal: Removal::unchecked() },
        Effect::Peer { node, lane, address } => step::Effect::Peer { node, channel: internal(lane), address },
        Effect::Send { node, lane, frame } => step::Effect::Send { node, channel: internal(lane), frame },
    }
    from_internal {
        step::Effect::Close { conn, reason, .. } => Effect::Close { conn, reason },
        step::Effect::Delete { log, .. } => Effect::Delete { log },
        step::Effect::Trim { log, generation, trim } => Effect::Trim { log, generation, start: trim.start() },
        step::Effect::Retain { log, generation, cleanup, tombstones } => {
            Effect::Retain { log, generation, upto: cleanup.upto(), tombstones }
        }
        step::Effect::Truncate { log, generation, to, .. } => Effect::Truncate { log, generation, to },
        step::Effect::Restart { log, generation, start, seed: None, .. } => Effect::Restart { log, generation, start },
        // The channel whose connection it shares has the same address, and `reset_shared_connections` closes that.
        step::Effect::Peer { channel, .. } if !is_released(channel) => return None,
        step::Effect::Peer { node, channel, address } => Effect::Peer { node, lane: released(channel), address },
        step::Effect::Send { node, channel, frame } => Effect::Send { node, lane: released(channel), frame },
        step::Effect::RequestFailed { api, code, count, .. } => {
            return Effect::from_internal(request_failure_note(api, code, count));
        }
        // The released node returns these from methods of their own.
        step::Effect::Restart { seed: Some(_), .. }
        | step::Effect::RelieveDir { .. }
        | step::Effect::Checkpoint { .. }
        | step::Effect::KeepLoss { .. }
        | step::Effect::ForgetLoss { .. }
        | step::Effect::MarkOlderRecords { .. }
        | step::Effect::SaveDirEpoch { .. }
        | step::Effect::Process { .. }
        | step::Effect::Remote(_)
        | step::Effect::Scrub(_)
        | step::Effect::SetAside(_)
| step::Effect::FindRecord { .. }
        | step::Effect::Source(_)
        | step::Effect::Telemetry(_)
        | step::Effect::AwaitSent { .. }
        | step::Effect::Admit { .. } => return None,
    }
}

/// Appends the effects of `call` to `out`.
pub(super) fn with_effects<'a>(out: &mut Vec<Effect<'a>>, call: impl FnOnce(&mut Vec<step::Effect<'a>>)) {
    let mut effects = Vec::new();
    call(&mut effects);
    out.extend(effects.into_iter().filter_map(Effect::from_internal));
}
