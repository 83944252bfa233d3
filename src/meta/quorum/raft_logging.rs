//! Passes the Raft library's `slog` records to `tracing`. Without a subscriber, as in the simulator, they are dropped.

use slog::KV as _;
use std::fmt::{Arguments, Write as _};

pub(super) struct ToTracing;

impl slog::Drain for ToTracing {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        // Below INFO, the library logs every message that it sends.
        if record.level().is_at_least(slog::Level::Info) {
            tracing::debug!(target: "raft", "{}{}", record.msg(), fields(record));
        }
        Ok(())
    }
}

fn fields(record: &slog::Record<'_>) -> String {
    let mut fields = Fields(String::new());
    let _ = record.kv().serialize(record, &mut fields);
    fields.0
}

struct Fields(String);

impl slog::Serializer for Fields {
    fn emit_arguments(&mut self, key: slog::Key, value: &Arguments<'_>) -> slog::Result {
        Ok(write!(self.0, " {key}={value}")?)
    }
}
