//! What may go wrong with a copy, judged by the settings of both topics and by a sample of the records.

use super::target::{BYTES_MAX, FUTURE_MS_MAX, PAST_MS_MAX, TIMESTAMP_TYPE, Target};
use super::{Ranges, Side, schemas};
use crate::client::admin::topics::describe::sizes;
use crate::client::connection::TopicPartition;
use crate::client::records::consumer::limits::Limits;
use crate::client::records::consumer::reader::read_ranges;
use crate::client::records::registry::Part;
use crate::failure::Failure;
use crate::time::{format_time, now_ms};
use kq::declared;
use kq::record::Record;
use kq_registry::frame::{Framed, SchemaId};
use std::collections::BTreeSet;

/// The number of offsets that are sampled at the start of each range, and the size of a fetch for them.
const SAMPLE_OFFSETS: i64 = 100;
const SAMPLE_BYTES: i32 = 64 << 10;

/// Other binary data can look like any number of schema IDs.
const SCHEMA_IDS_MAX: usize = 100;

#[derive(Default)]
pub struct Concerns {
    /// Why the target is going to reject records.
    pub obstacles: Vec<String>,
    /// What the user must agree to.
    pub risks: Vec<String>,
}

#[derive(Default)]
pub struct Sample {
    timestamps: Option<(i64, i64)>,
    has_keyless_record: bool,
    schema_ids: BTreeSet<SchemaId>,
}

pub fn check(
    source: &mut Side,
    target: &Side,
    found: &Target,
    ranges: &Ranges,
    sample: &Sample,
    resumes: bool,
) -> Concerns {
    let name = &target.topic;
    let mut concerns = Concerns::default();
    if !found.is_empty && !resumes {
        concerns.risks.push(format!("{name} is not empty, and the copy is added to its records"));
    }
    if found.is_empty && resumes {
        concerns.risks.push(format!("{name} has no records, so it is going to lack those before the resumed offsets"));
    }
    if found.partitions != found.source_partitions {
        concerns.risks.push(format!(
            "{name} has {} partition(s) and the source {}, so records are placed by their keys",
            found.partitions, found.source_partitions
        ));
    }
    concerns.check_acceptance(name, found, sample);
    concerns.check_retention(source, name, found, sample, ranges);
    concerns.risks.extend(schemas::concern(source, target, sample.schema_ids.clone()));
    concerns
}

impl Concerns {
    fn check_acceptance(&mut self, name: &str, found: &Target, sample: &Sample) {
        let settings = &found.settings;
        if settings.has_policy("compact") && sample.has_keyless_record {
            self.obstacles.push(format!("{name} is compacted, so it rejects the source's records without a key"));
        } else if settings.has_policy("compact") && !found.source_settings.has_policy("compact") {
            self.risks.push(format!("{name} is compacted, so it keeps only the last record of each key"));
        }

        let limits = settings.limit(BYTES_MAX).zip(found.source_settings.limit(BYTES_MAX));
        if let Some((limit, of_source)) = limits.filter(|(limit, of_source)| limit < of_source) {
            self.risks.push(format!(
                "{name} may reject records, because its {BYTES_MAX} is {limit} and the source's {of_source}"
            ));
        }

        if settings.get(TIMESTAMP_TYPE) == Some("LogAppendTime") {
            self.risks.push(format!("{name} replaces the timestamps, because it has {TIMESTAMP_TYPE}=LogAppendTime"));
        } else if let Some((oldest, newest)) = sample.timestamps {
            for (setting, time, distance_ms) in
                [(PAST_MS_MAX, oldest, now_ms() - oldest), (FUTURE_MS_MAX, newest, newest - now_ms())]
            {
                if settings.limit(setting).is_some_and(|limit| distance_ms > limit) {
                    self.obstacles.push(format!("the {setting} of {name} rejects a record of {}", format_time(time)));
                }
            }
        }
    }

    fn check_retention(&mut self, source: &mut Side, name: &str, found: &Target, sample: &Sample, ranges: &Ranges) {
        let settings = &found.settings;
        if !settings.has_policy("delete") {
            return;
        }
        let keeps_timestamps = settings.get(TIMESTAMP_TYPE) != Some("LogAppendTime");
        let by_age =
            sample.timestamps.zip(settings.limit(declared!(Topic, "retention.ms"))).filter(|_| keeps_timestamps);
        if let Some(((oldest, _), _)) = by_age.filter(|((oldest, _), limit)| now_ms() - oldest > *limit) {
            let time = format_time(oldest);
            self.risks.push(format!(
                "the retention.ms of {name} may delete records at once, because the oldest is of {time}"
            ));
        }

        let Some(limit) = settings.limit(declared!(Topic, "retention.bytes")) else { return };
        let keys: Vec<TopicPartition> = ranges.keys().map(|partition| source.key(*partition)).collect();
        source.kafka.reset_deadline();
        let largest = sizes(&mut source.kafka, &keys).ok().and_then(|all| all.iter().map(|size| size.bytes).max());
        let merged = found.source_partitions.div_ceil(found.partitions) as i64;
        if largest.is_none_or(|bytes| bytes.saturating_mul(merged) > limit) {
            self.risks
                .push(format!("the retention.bytes of {name} may delete records at once, because it is only {limit}"));
        }
    }
}

impl Sample {
    /// Reads the first records of each range.
    ///
    /// # Errors
    /// The source cannot be read.
    pub fn read(source: &mut Side, ranges: &Ranges) -> Result<Sample, Failure> {
        let first =
            ranges.iter().map(|(index, all)| (source.key(*index), all.start..all.end.min(all.start + SAMPLE_OFFSETS)));
        let first = first.collect();
        let limits = Limits { partition_max_bytes: SAMPLE_BYTES, ..source.limits()? };
        let mut sample = Sample::default();
        read_ranges(&mut source.kafka, &first, limits, &mut |fetched| sample.add(fetched.record))?;
        Ok(sample)
    }

    pub(super) fn add(&mut self, record: &Record<'_>) {
        self.has_keyless_record |= record.key.is_none();
        if record.timestamp >= 0 {
            let (oldest, newest) = self.timestamps.unwrap_or((record.timestamp, record.timestamp));
            self.timestamps = Some((oldest.min(record.timestamp), newest.max(record.timestamp)));
        }
        for (part, bytes) in [(Part::Key, record.key), (Part::Value, record.value)] {
            let framed = bytes.and_then(|bytes| Framed::parse(bytes, part.header_of(record)));
            self.schema_ids.extend(framed.map(|framed| framed.id));
            if self.schema_ids.len() > SCHEMA_IDS_MAX {
                self.schema_ids.pop_last();
            }
        }
    }
}
