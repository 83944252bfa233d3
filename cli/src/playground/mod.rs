//! A throwaway cluster of local processes.

pub mod cluster;
pub mod daemon;
pub mod state;
