//! What enters and leaves a step of the core: [`Input`] and [`Effect`]. It has no other way to interact with the outside.
//!
//! Begin with those two enums. The other files have the values of single variants.
//!
//! They are addressed by connection or by log. Record bytes are borrowed from their request frame, so an effect lives
//! only for the event loop pass that processed its input.

#![warn(unreachable_pub)]

mod channel;
mod effect;
mod input;
mod remote_job;
mod scrub;
mod set_aside;
mod source;

pub use channel::Channel;
pub use effect::{Effect, TelemetryPush};
pub use input::{ConnectionFact, FailedLogin, Findings, Input, VerifiedFetch};
pub use remote_job::{Pool, RemoteJob, RemoteResult, Snapshot};
pub use scrub::{RepairError, ScrubCommand, ScrubEvent, ScrubProgress};
pub use set_aside::{SetAsideCommand, SetAsideEvent};
pub use source::{ResponseCheck, SourceEvent, SourceId, SourceRequest, SourceSecurity};
