//! Text formats for records and the retry policy, shared by the console producer and consumer.

pub mod base64;
pub mod decoder;
pub mod escape;
pub mod properties;
pub mod template;
pub mod transient;

pub use properties::Properties;
pub use template::Template;
