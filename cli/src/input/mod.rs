//! Reads the user's input for the front ends: records from standard input or a file, and passwords.

pub mod password;
pub mod records;
