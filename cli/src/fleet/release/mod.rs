//! Releases: packed into a signed archive, fetched from a file or a repository, verified, and installed atomically.
//!
//! ```text
//! version manifest keys    a release's version, file list and signature
//! pack                     builds an archive from kq, kqd and the bundled files
//! scripts links            Kafka's scripts, and the links to kq
//! repository download      fetch archives
//! unpack                   extracts an archive, writing nothing before the signature is verified
//! home                     the layout on a machine: `releases/VERSION`, `current`
//! choice                   selects the release to deploy
//! ```

mod choice;
mod download;
mod home;
pub(crate) mod keys;
pub mod links;
pub(crate) mod manifest;
mod pack;
mod repository;
pub mod scripts;
#[cfg(test)]
mod tests;
mod unpack;
mod version;

pub use choice::Release;
pub use home::Home;
pub(crate) use home::damaged;
pub use keys::{Key, Keys};
pub use manifest::Manifest;
pub use pack::{Packed, pack};
pub use repository::{Offer, Repository};
pub use unpack::{Outcome, ReleaseRequirements, unpack};
pub use version::Version;

/// The platforms for which releases are built.
pub const TARGETS: [&str; 2] = ["x86_64-linux", "aarch64-linux"];

/// The platform that this executable was built for, such as `x86_64-linux`.
pub fn target() -> String {
    format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS)
}
