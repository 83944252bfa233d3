//! Reads the user's input for the front ends: records from standard input or a file, and passwords.

pub(crate) mod password;
pub(crate) mod records;
