//! Old names of public items. Each is re-exported at its released path.

#[deprecated(note = "renamed to `logging`")]
pub use crate::logging as note;

#[deprecated(note = "renamed to `Logger`")]
pub type Notes = crate::logging::Logger;

#[deprecated(note = "renamed to `LogMetrics`")]
pub type LogFigures = crate::metrics::LogMetrics;

#[deprecated(note = "renamed to `MetricsSnapshot`")]
pub type Moment = crate::metrics::MetricsSnapshot;
