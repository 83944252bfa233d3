//! Text formats for records, shared by the console producer and consumer.

pub mod base64;
pub mod decoder;
pub mod escape;
pub mod properties;
pub mod template;

pub use properties::Properties;
pub use template::Template;
