//! Mirrors between two in-memory clusters. The simulator covers random faults.

mod access;
mod changes;
mod copying;
mod cutover;
mod entries;
mod groups;
mod own_settings;
mod pair;
mod queues;
mod requests;
mod status;
mod switch;
