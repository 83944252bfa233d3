//! Checks of the repository's structure: layers inside crates, broker components, leftovers and the core's dependencies.

#![allow(clippy::disallowed_methods, reason = "it reads the repository's files")]

mod components;
mod core;
mod docs;
mod files;
mod layers;
mod links;
mod patches;
mod removal;
mod settings;
mod text;
mod tree;
mod waits;

/// Fails with one line for each violation.
fn none(wrong: &[String], what_next: &str) {
    assert!(wrong.is_empty(), "\n  {}\n  what next: {what_next}\n", wrong.join("\n  "));
}
