//! Deprecated names that released code still uses. Each is exported at its original path.

use crate::log::{Disk, DiskResult, Log, Recovered, Truncation};
use crate::types::{Millis, Offset};

#[deprecated(note = "renamed to `Truncation`")]
pub use crate::log::Truncation as Cut;
#[deprecated(note = "renamed to `restore_aside`")]
pub use crate::log::restore_aside as take_back;
#[deprecated(note = "renamed to `set_aside`")]
pub use crate::log::set_aside as give_way;

impl<D: Disk> Log<D> {
    #[deprecated(note = "renamed to `write_topic_id`")]
    pub fn claim(&mut self) -> DiskResult<()> {
        self.write_topic_id()
    }

    #[deprecated(note = "renamed to `apply_truncation`")]
    pub fn cut(&mut self, truncation: Truncation, now: Millis) -> DiskResult<()> {
        self.apply_truncation(truncation, now)
    }

    #[deprecated(note = "renamed to `reload_state`")]
    pub fn stand(&mut self) -> DiskResult<Recovered> {
        self.reload_state()
    }

    #[deprecated(note = "renamed to `resume_after_failed_append`")]
    pub fn go_on(&mut self, durable: Offset) -> DiskResult<Option<Recovered>> {
        self.resume_after_failed_append(durable)
    }
}
