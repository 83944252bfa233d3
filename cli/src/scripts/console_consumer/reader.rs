//! Finds the topics of `kafka-console-consumer.sh`, and reads one partition or a group's assignment.

use super::options::Options;
use crate::output::Ui;
use crate::scripts::console_shared::partition_counts;
use kq_cli_base::failure::Failure;
use kq_client::connection::Kafka;
use kq_client::records::consumer::fetcher::{Fetched, Fetcher, Next};
use kq_client::records::consumer::group_consumer::GroupConsumer;
use kq_client::records::consumer::limits::{Limits, OutOfRange};
use kq_client::records::consumer::offset_resolver::OffsetResolver;
use kq_client::records::consumer::range::{Point, Range};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// The source of records.
pub(crate) enum Reader {
    /// The partition of `--partition`.
    Partition(Box<Fetcher>),
    /// A group member, and the last known partition count of each subscribed topic.
    Group(Box<GroupConsumer>, BTreeMap<String, usize>),
}

impl Reader {
    /// Looks up the topics. A group member joins during its first poll.
    ///
    /// # Errors
    /// A transient failure if a broker, the topic or the partition is missing.
    pub(crate) fn open(
        kafka: &mut Kafka,
        options: &Options,
        limits: Limits,
        stop: &Arc<AtomicBool>,
    ) -> Result<Reader, Failure> {
        kafka.reset_deadline();
        let topics = partition_counts(kafka, options.topic.as_deref(), &|name| options.selects(name))?;
        if let (Some(topic), Some(index)) = (&options.topic, options.partition) {
            if let Err(code) = kafka.cluster.leader(topic, index) {
                return Err(Failure::from_error_code(code, format!("{topic}-{index}"), None));
            }
            let partition = (topic.clone(), index);
            let from = match options.partition_start() {
                // An offset outside the log is left to `auto.offset.reset`.
                Point::At(offset) => BTreeMap::from([(partition, offset)]),
                point => OffsetResolver::new(kafka, limits.isolation_level).offsets(&[partition], point)?,
            };
            return Ok(Reader::Partition(Box::new(Fetcher::at(from, None, limits))));
        }
        let from = match limits.out_of_range {
            OutOfRange::Reset(point) => point,
            OutOfRange::Nearest | OutOfRange::Fail => Point::End,
        };
        let settings = kafka.settings();
        let group = settings.get(kq_config::declared!(Client, "group.id")).unwrap_or_default();
        let member = GroupConsumer::new(group, settings, limits, Range { from, to: None }, topics.clone(), stop)?;
        Ok(Reader::Group(Box::new(member), topics))
    }

    /// Whether the next poll can fetch records, rather than join the group.
    pub(crate) fn is_fetching(&self) -> bool {
        match self {
            Reader::Partition(_) => true,
            Reader::Group(member, _) => member.has_joined(),
        }
    }

    /// See [`Fetcher::poll`].
    ///
    /// # Errors
    /// A failure that retries cannot resolve.
    pub(crate) fn poll(
        &mut self,
        kafka: &mut Kafka,
        ui: &Ui,
        options: &Options,
        show: &mut dyn FnMut(Fetched<'_>) -> Result<Next, Failure>,
    ) -> Result<Next, Failure> {
        match self {
            Reader::Partition(fetcher) => fetcher.poll(kafka, ui, show),
            Reader::Group(member, topics) => {
                // The subscription stays the same while the lookup fails.
                let mut lookup = |kafka: &mut Kafka| -> Result<BTreeMap<String, usize>, Failure> {
                    if let Ok(current) =
                        partition_counts(kafka, options.topic.as_deref(), &|name| options.selects(name))
                    {
                        *topics = current;
                    }
                    Ok(topics.clone())
                };
                member.poll(kafka, ui, &mut lookup, show)
            }
        }
    }

    /// See [`GroupConsumer::close`].
    ///
    /// # Errors
    /// The final commit failed.
    pub(crate) fn close(&mut self, kafka: &mut Kafka, written: bool) -> Result<(), Failure> {
        match self {
            Reader::Partition(_) => Ok(()),
            Reader::Group(member, _) => member.close(kafka, written),
        }
    }
}
