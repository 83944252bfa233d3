//! The columns and sort orders of a sample.

use crate::output::Column;
use kq_base::collections::SharedSort;
use kq_client::procedures::activity::{Broker, Group, Sample, Topic};
use serde_json::{Value, json};

/// Sort order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Sort {
    #[default]
    BytesIn,
    Lag,
    Size,
    Name,
}

impl Sort {
    pub(crate) fn next(self) -> Sort {
        match self {
            Sort::BytesIn => Sort::Lag,
            Sort::Lag => Sort::Size,
            Sort::Size => Sort::Name,
            Sort::Name => Sort::BytesIn,
        }
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Sort::BytesIn => "bytes-in",
            Sort::Lag => "lag",
            Sort::Size => "size",
            Sort::Name => "name",
        }
    }
}

/// Rounds a rate to one decimal place.
fn rate(value: Option<f64>) -> Value {
    json!(value.map(|value| (value * 10.0).round() / 10.0))
}

pub(crate) const BROKERS: &[Column<Broker>] = &[
    Column::new("broker", "integer: broker id", |b| json!(b.id)),
    Column::new("host", "string: advertised host", |b| json!(b.host)),
    Column::new("state", "string: up or fenced", |b| json!(b.state)),
    Column::new("leaders", "integer: number of partitions led", |b| json!(b.leaders)),
    Column::new("out_of_sync", "integer: number of hosted replicas outside the ISR", |b| json!(b.out_of_sync)),
    Column::new("size_bytes", "integer or null: total size of the hosted replicas", |b| json!(b.bytes)),
    Column::new("in_bytes_s", "number or null: bytes received per second", |b| rate(b.gauges.map(|g| g[0]))),
    Column::new("out_bytes_s", "number or null: bytes sent per second", |b| rate(b.gauges.map(|g| g[1]))),
    Column::new("requests_s", "number or null: requests handled per second", |b| rate(b.gauges.map(|g| g[2]))),
    Column::new("connections", "integer or null: number of client connections", |b| {
        json!(b.gauges.map(|g| g[3] as i64))
    }),
];

pub(crate) const TOPICS: &[Column<Topic>] = &[
    Column::new("topic", "string: topic name", |t| json!(t.name)),
    Column::new("partitions", "integer: number of partitions", |t| json!(t.partitions)),
    Column::new("out_of_sync", "integer: partitions with out-of-sync replicas", |t| json!(t.out_of_sync)),
    Column::new("records_s", "number or null: records written per second", |t| rate(t.records_s)),
    Column::new("in_bytes_s", "number or null: log growth per second, counting one replica per partition", |t| {
        rate(t.bytes_s)
    }),
    Column::new("size_bytes", "integer or null: total size of all replicas", |t| json!(t.bytes)),
    Column::new("lag", "integer: total lag of all groups", |t| json!(t.lag)),
];

pub(crate) const GROUPS: &[Column<Group>] = &[
    Column::new("group", "string: group id", |g| json!(g.name)),
    Column::new("state", "string: Stable, Empty, …", |g| json!(g.state)),
    Column::new("members", "integer: number of members", |g| json!(g.members)),
    Column::new("lag", "integer or null: records left to read", |g| json!(g.lag)),
    Column::new(
        "records_s",
        "number or null: records committed per second; null while a group with lag has not committed",
        |g| rate(g.records_s),
    ),
];

/// Sorts each table by its closest equivalent of `sort`, largest first. Ties are broken by name or id.
pub(crate) fn sort_tables(sample: &mut Sample, sort: Sort) {
    let most = |value: Option<f64>| -> i64 { -(value.unwrap_or(0.0) * 1_000.0) as i64 };
    sample.brokers.shared_sort_by_key(|broker| {
        let first = match sort {
            Sort::BytesIn => most(broker.gauges.map(|gauges| gauges[0])),
            Sort::Size => -broker.bytes.unwrap_or(0),
            Sort::Lag => -(broker.out_of_sync as i64),
            Sort::Name => 0,
        };
        (first, broker.id)
    });
    sample.topics.shared_sort_by(|a, b| {
        let first = |topic: &Topic| match sort {
            Sort::BytesIn => (most(topic.bytes_s), most(topic.records_s)),
            Sort::Lag => (-topic.lag, 0),
            Sort::Size => (-topic.bytes.unwrap_or(0), 0),
            Sort::Name => (0, 0),
        };
        (first(a), &a.name).cmp(&(first(b), &b.name))
    });
    sample.groups.shared_sort_by(|a, b| {
        let first = |group: &Group| match sort {
            Sort::BytesIn => most(group.records_s),
            Sort::Lag | Sort::Size => -group.lag.unwrap_or(0),
            Sort::Name => 0,
        };
        (first(a), &a.name).cmp(&(first(b), &b.name))
    });
}
