//! A ZooKeeper ensemble, as the unit tests of the machine that speaks to it have it, too.

use kq::event::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};

mod tree;

pub use tree::Tree;
