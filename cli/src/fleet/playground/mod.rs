//! A throwaway cluster of local processes.

pub mod cluster;
pub mod daemon;
pub mod dir;
pub mod state;
