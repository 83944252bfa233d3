//! The table of the commands that reassign partitions.

use super::Column;
use kq_client::procedures::reassignment::Row;
use serde_json::json;

pub(crate) const COLUMNS: &[Column<Row>] = &[
    Column::new("topic", "string: topic name", |r| json!(r.partition.0)),
    Column::new("partition", "integer: partition index", |r| json!(r.partition.1)),
    Column::new("replicas", "list of integers: current replicas, preferred leader first", |r| json!(r.before)),
    Column::new("target", "list of integers: replicas after the reassignment", |r| json!(r.after)),
    Column::new(
        "result",
        "string: planned (without -y), same, moving, moved, called-off (cancelled), or the Kafka error name",
        |r| json!(r.result),
    ),
];
