//! What may go wrong with a copy, judged by the settings of both topics and by a sample of the records.

use super::placement::KeyPlacement;
use super::target::{BYTES_MAX, DIFFERENCE_MS_MAX, FUTURE_MS_MAX, PAST_MS_MAX, TIMESTAMP_TYPE, Target};
use super::{Ranges, Resumption, Side, schemas, size};
use crate::records::consumer::limits::Limits;
use crate::records::consumer::reader::read_ranges;
use crate::records::registry::Part;
use kq_base::record::Record;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::{Loss, LossKind};
use kq_cli_base::time::{format_time, now_ms};
use kq_config::declared;
use kq_registry::frame::{Framed, SchemaId};
use std::collections::BTreeSet;

/// The number of offsets that are sampled at the start of each range, and the size of a fetch for them.
pub(super) const SAMPLE_OFFSETS: i64 = 100;
pub(super) const SAMPLE_BYTES: i32 = 64 << 10;

/// Other binary data can look like any number of schema IDs.
const SCHEMA_IDS_MAX: usize = 100;

#[derive(Default)]
pub struct Concerns {
    /// Why the target is going to reject records.
    pub obstacles: Vec<String>,
    /// What the user must agree to.
    pub risks: Vec<String>,
    /// How the copy would destroy records that the target has.
    pub overwrites: Vec<String>,
    /// Whether one of the risks is that retention deletes copied records.
    pub expects_deletion: bool,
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
    resumed: Option<&Resumption>,
) -> Concerns {
    let name = &target.topic;
    let mut concerns = Concerns::default();
    concerns.risks.extend(earlier_records(name, found, resumed));
    if let Some(partitioner) = found.placement.partitioner() {
        let doubt = match found.placement {
            KeyPlacement::Assumed(_) => "; the source does not show that its producers do the same",
            KeyPlacement::Kept | KeyPlacement::Recognized(_) => ", like those of the source",
        };
        concerns.risks.push(format!(
            "{name} has {} partition(s) and the source {}, so records are placed by their keys, with {}{doubt}",
            found.partitions,
            found.source_partitions,
            partitioner.name()
        ));
    }
    concerns.check_acceptance(name, found, sample);
    let by_age = expiry_risk(name, found, sample.timestamps.map(|(oldest, _)| oldest));
    let by_size = size_risk(name, found, || size::estimate(source, found, ranges));
    concerns.expects_deletion = by_age.is_some() || by_size.is_some();
    // The records that an interrupted copy has left in the target are its own.
    if resumed.is_none() && !found.is_empty() {
        concerns.overwrites.extend(overwrite_risk(name, found).into_iter().chain(by_size.clone()));
    }
    concerns.risks.extend(by_age.into_iter().chain(by_size));
    concerns.risks.extend(schemas::concern(source, target, sample.schema_ids.clone()));
    concerns
}

fn earlier_records(name: &str, found: &Target, resumed: Option<&Resumption>) -> Option<String> {
    let Some(resumed) = resumed else {
        if found.is_empty() {
            return None;
        }
        return Some(format!("{name} is not empty, and the copy is added to its records"));
    };
    let added = resumed.target_end.map_or(0, |end| found.earlier_end() - end);
    if added > 0 {
        Some(format!(
            "{name} has got {added} record(s) since the interruption; if this command has run before, it writes duplicates"
        ))
    } else if found.is_empty() {
        Some(format!("{name} has no records, so it is going to lack those before the resumed offsets"))
    } else {
        None
    }
}

/// What adding records to an existing topic would cost. `oldest` is their earliest timestamp, and `bytes` their size.
///
/// # Errors
/// The topic cannot be described.
pub fn loss_of_adding(target: &mut Side, oldest: Option<i64>, bytes: i64) -> Result<Option<Loss>, Failure> {
    let found = Target::existing(target)?;
    let name = &target.topic;
    let mut details = Vec::from_iter(expiry_risk(name, &found, oldest));
    details.extend(size_risk(name, &found, || Some(found.earlier_bytes? + bytes)));
    details.extend(overwrite_risk(name, &found));
    Ok(Loss::of(LossKind::Records, format!("{name} may not keep all records"), details))
}

fn expiry_risk(name: &str, found: &Target, oldest: Option<i64>) -> Option<String> {
    let settings = &found.settings;
    let applies = settings.has_policy("delete") && settings.get(TIMESTAMP_TYPE) != Some("LogAppendTime");
    let limit = settings.limit(declared!(Topic, "retention.ms")).filter(|_| applies)?;
    let time = format_time(oldest.filter(|oldest| now_ms() - oldest > limit)?);
    Some(format!("the retention.ms of {name} may delete records at once, because the oldest is of {time}"))
}

/// `estimate` gives the size of the target's largest partition after the copy.
fn size_risk(name: &str, found: &Target, estimate: impl FnOnce() -> Option<i64>) -> Option<String> {
    let limit = found.settings.size_limit()?;
    let reason = match estimate() {
        Some(bytes) if bytes <= limit => return None,
        Some(_) => format!("it is only {limit}, and a copy can be larger than its source"),
        None => {
            format!("it is {limit}, and the sizes of the topics cannot be read, which needs DESCRIBE on the cluster")
        }
    };
    Some(format!("the retention.bytes of {name} may delete records at once, because {reason}"))
}

fn overwrite_risk(name: &str, found: &Target) -> Option<String> {
    let replaces = found.settings.has_policy("compact") && !found.is_empty();
    replaces.then(|| format!("{name} is compacted, so the copies replace the values that their keys have there"))
}

impl Concerns {
    pub fn losses(&self, target: &str) -> impl Iterator<Item = Loss> {
        let doubt =
            Loss::of(LossKind::Doubt, format!("the copy to {target} may not be what you expect"), self.risks.clone());
        let records =
            Loss::of(LossKind::Records, format!("the copy destroys records of {target}"), self.overwrites.clone());
        records.into_iter().chain(doubt)
    }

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
                // Kafka 3.6 to 3.9 have both, and go by the older setting while the newer has no limit.
                let setting = if settings.limit(setting).is_some() { setting } else { DIFFERENCE_MS_MAX };
                if settings.limit(setting).is_some_and(|limit| distance_ms > limit) {
                    self.obstacles.push(format!("the {setting} of {name} rejects a record of {}", format_time(time)));
                }
            }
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
