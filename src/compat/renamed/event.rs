//! Deprecated names that released code still uses. Each is exported at its original path.

use crate::event::StorageError;

#[deprecated(note = "renamed to `ZkCreateMode`")]
pub use crate::event::ZkCreateMode as Life;
#[deprecated(note = "renamed to `ZkError`")]
pub use crate::event::ZkError as EnsembleFault;
#[deprecated(note = "renamed to `ZkEvent`")]
pub use crate::event::ZkEvent as Heard;
#[deprecated(note = "renamed to `ZkOp`")]
pub use crate::event::ZkOp as Change;
#[deprecated(note = "renamed to `ZkRequest`")]
pub use crate::event::ZkRequest as Ask;
#[deprecated(note = "renamed to `ZkResponse`")]
pub use crate::event::ZkResponse as Found;
#[deprecated(note = "renamed to `StorageError`")]
pub type StorageFault = StorageError;
#[deprecated(note = "renamed to `DisconnectReason`")]
pub use crate::event::DisconnectReason as Loss;
#[deprecated(note = "renamed to `PeerChannel`")]
pub use crate::event::PeerChannel as Lane;
#[deprecated(note = "renamed to `QueryResult`")]
pub use crate::event::QueryResult as Answer;
#[deprecated(note = "renamed to `StorageQuery`")]
pub use crate::event::StorageQuery as Question;
