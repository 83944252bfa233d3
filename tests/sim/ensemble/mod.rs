//! In-memory ZooKeeper model, shared with the unit tests of the ZooKeeper metadata backend.

use kq_base::event::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};

mod tree;

pub use tree::{Node, Tree};
