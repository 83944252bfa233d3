//! The steps from which a [`Plan`](crate::plan::Plan) is built, one per file.

mod boot;
mod check;
mod healthy;
mod hook;
mod prepare;
mod push_config;
mod push_release;
mod remove;
mod restart;
mod service;
mod start;
mod stop;
mod switch;
mod verify_release;

pub use boot::Boot;
pub use check::{Check, IsRelease};
pub use healthy::Healthy;
pub use hook::Hooks;
pub use prepare::Prepare;
pub use push_config::PushConfig;
pub use push_release::PushRelease;
pub use remove::Remove;
pub use restart::{Restart, RestartPolicy};
pub use service::Service;
pub use start::Start;
pub use stop::Stop;
pub use switch::Switch;
pub use verify_release::VerifyRelease;
