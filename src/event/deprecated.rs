//! Deprecated names that released code still uses. Each is exported at its original path.

use super::StorageError;

#[deprecated(note = "renamed to `ZkCreateMode`")]
pub use super::ZkCreateMode as Life;
#[deprecated(note = "renamed to `ZkError`")]
pub use super::ZkError as EnsembleFault;
#[deprecated(note = "renamed to `ZkEvent`")]
pub use super::ZkEvent as Heard;
#[deprecated(note = "renamed to `ZkOp`")]
pub use super::ZkOp as Change;
#[deprecated(note = "renamed to `ZkRequest`")]
pub use super::ZkRequest as Ask;
#[deprecated(note = "renamed to `ZkResponse`")]
pub use super::ZkResponse as Found;
#[deprecated(note = "renamed to `StorageError`")]
pub type StorageFault = StorageError;
#[deprecated(note = "renamed to `DisconnectReason`")]
pub use super::DisconnectReason as Loss;
#[deprecated(note = "renamed to `PeerChannel`")]
pub use super::PeerChannel as Lane;
#[deprecated(note = "renamed to `QueryResult`")]
pub use super::QueryResult as Answer;
#[deprecated(note = "renamed to `StorageQuery`")]
pub use super::StorageQuery as Question;
