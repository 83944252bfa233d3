//! Stores sets of single dead letters, which one position per partition cannot describe.
//!
//! A set is a series of share groups without members, `PREFIX/0`, `PREFIX/1` and so on. Each start offset in them is
//! one dead letter. A partition uses the groups in order, so the first group without offsets ends the series, and a
//! reader does not depend on a listing of the groups, which can be incomplete during a failover.

use super::{load_offsets, store_offset};
use crate::admin::groups::delete_groups;
use crate::connection::{Kafka, TopicPartition};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Marks {
    prefix: String,
    /// The offsets of each partition, in the order of their groups.
    offsets: BTreeMap<TopicPartition, Vec<i64>>,
    group_count: usize,
}

impl Marks {
    /// The dead letters that were sent as part of a selection.
    pub(super) fn sent(kafka: &mut Kafka, group: &str) -> Result<Marks, Failure> {
        Marks::load(kafka, format!("kq-redrive-sent.{group}"))
    }

    /// The newest dead letters whose records a run could not find.
    pub(super) fn lost(kafka: &mut Kafka, group: &str) -> Result<Marks, Failure> {
        Marks::load(kafka, format!("kq-redrive-lost.{group}"))
    }

    fn load(kafka: &mut Kafka, prefix: String) -> Result<Marks, Failure> {
        let mut marks = Marks { prefix, offsets: BTreeMap::new(), group_count: 0 };
        loop {
            let stored = load_offsets(kafka, &marks.group(marks.group_count))?;
            if stored.is_empty() {
                return Ok(marks);
            }
            for (partition, start) in stored {
                marks.offsets.entry(partition).or_default().push(start.offset);
            }
            marks.group_count += 1;
        }
    }

    pub(super) fn of(&self, partition: &TopicPartition) -> &[i64] {
        self.offsets.get(partition).map(Vec::as_slice).unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.group_count == 0
    }

    pub(super) fn add(&mut self, kafka: &mut Kafka, partition: &TopicPartition, offset: i64) -> Result<(), Failure> {
        if self.of(partition).contains(&offset) {
            return Ok(());
        }
        let index = self.of(partition).len();
        store_offset(kafka, &self.group(index), partition, offset)?;
        self.offsets.entry(partition.clone()).or_default().push(offset);
        self.group_count = self.group_count.max(index + 1);
        Ok(())
    }

    /// Adds offsets, and keeps only the `count_max` highest ones of the partition.
    pub(super) fn add_newest(
        &mut self,
        kafka: &mut Kafka,
        partition: &TopicPartition,
        offsets: &BTreeSet<i64>,
        count_max: usize,
    ) -> Result<(), Failure> {
        for &offset in offsets.iter().rev() {
            let stored = self.of(partition);
            if stored.len() < count_max || stored.contains(&offset) {
                self.add(kafka, partition, offset)?;
                continue;
            }
            let oldest = stored.iter().copied().enumerate().min_by_key(|(_, offset)| *offset);
            let Some((index, _)) = oldest.filter(|(_, oldest)| *oldest < offset) else { break };
            store_offset(kafka, &self.group(index), partition, offset)?;
            self.offsets.entry(partition.clone()).or_default()[index] = offset;
        }
        Ok(())
    }

    /// Deletes the last group first, so that an interruption leaves no gap in the series.
    pub(super) fn delete(self, kafka: &mut Kafka) -> Result<(), Failure> {
        for index in (0..self.group_count).rev() {
            kafka.reset_deadline();
            delete_groups(kafka, &[self.group(index)])?.into_values().try_for_each(|deleted| deleted)?;
        }
        Ok(())
    }

    fn group(&self, index: usize) -> String {
        format!("{}/{index}", self.prefix)
    }
}
