//! Plans and applies changes to a group's offsets.

pub mod offset_deletion;
pub mod overwrite;
pub mod reset_plan;
pub mod reset_target;
