//! Protobuf's compatibility rules. Messages are matched by name, and fields by number.

use super::{Protobuf, all_messages};
use crate::format::{COMPARISON_STEPS_MAX, INCOMPATIBILITIES_MAX, Incompatibility};
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};
use std::collections::{HashSet, VecDeque};

/// The steps that stand for the memory of each message in a queued pair.
const PAIR_STEPS: usize = 32;

#[derive(Default)]
struct Comparison {
    /// The reader's and the writer's messages that are left to compare.
    queue: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    queued: HashSet<(String, String)>,
    found: Vec<Incompatibility>,
    steps: usize,
}

impl Protobuf {
    pub(in crate::format) fn check_reads(&self, writer: &Protobuf) -> Vec<Incompatibility> {
        let read = self.file.package_name();
        let written = writer.file.package_name();
        if read != written {
            let detail = format!("the reader's package is \"{read}\", and the writer's is \"{written}\"");
            return vec![Incompatibility::new("PACKAGE_CHANGED", "", detail)];
        }
        let mut comparison = Comparison::default();
        for written in all_messages(&writer.file).into_iter().filter(|message| !message.is_map_entry()) {
            match self.file.parent_pool().get_message_by_name(written.full_name()) {
                Some(read) => comparison.add(read, written),
                None => comparison.report("MESSAGE_REMOVED", local_name(&written), "the reader lacks this message"),
            }
        }
        while let Some((read, written)) = comparison.queue.pop_front() {
            if comparison.steps > COMPARISON_STEPS_MAX {
                return vec![Incompatibility::too_complex()];
            }
            comparison.compare_fields(&read, &written);
            comparison.compare_oneofs(&read, &written);
        }
        comparison.found
    }
}

impl Comparison {
    fn add(&mut self, read: MessageDescriptor, written: MessageDescriptor) {
        if self.queued.insert((read.full_name().to_owned(), written.full_name().to_owned())) {
            // Only a message that changes its package can be in many pairs.
            if read.package_name() != written.package_name() {
                self.steps += [&read, &written]
                    .iter()
                    .map(|it| PAIR_STEPS + it.full_name().len() + it.fields().len())
                    .sum::<usize>();
            }
            self.queue.push_back((read, written));
        }
    }

    fn report(&mut self, rule: &'static str, path: &str, detail: &str) {
        if self.found.len() < INCOMPATIBILITIES_MAX {
            self.found.push(Incompatibility::new(rule, path, detail));
        }
    }

    fn report_field(&mut self, rule: &'static str, field: &FieldDescriptor, detail: &str) {
        let path = format!("{}.{}", local_name(field.parent_message()), field.name());
        self.report(rule, &path, &format!("field {} {detail}", field.number()));
    }

    fn compare_fields(&mut self, read: &MessageDescriptor, written: &MessageDescriptor) {
        for field in written.fields().filter(|field| field.is_required() && read.get_field(field.number()).is_none()) {
            self.report_field("REQUIRED_FIELD_REMOVED", &field, "is required by the writer, and the reader lacks it");
        }
        for field in read.fields() {
            let other = written.get_field(field.number());
            if field.is_required() && !other.as_ref().is_some_and(FieldDescriptor::is_required) {
                let detail = "is required by the reader, and the writer may omit it";
                self.report_field("REQUIRED_FIELD_ADDED", &field, detail);
            }
            if let Some(other) = other {
                self.compare_types(&field, &other);
            }
        }
    }

    fn compare_types(&mut self, read: &FieldDescriptor, written: &FieldDescriptor) {
        let is_repeated = |field: &FieldDescriptor| field.cardinality() == Cardinality::Repeated;
        let rule = match (read.kind(), written.kind()) {
            _ if read.is_group() != written.is_group() => "FIELD_KIND_CHANGED",
            // The name of a map's entry follows from the field's name, which may change. So may a type's package.
            (Kind::Message(one), Kind::Message(other))
                if local_name(&one) == local_name(&other) || (one.is_map_entry() && other.is_map_entry()) =>
            {
                return self.add(one, other);
            }
            (Kind::Message(_), Kind::Message(_)) => "FIELD_NAMED_TYPE_CHANGED",
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            (one, other) if encoding(&one) != encoding(&other) => "FIELD_SCALAR_KIND_CHANGED",
            (Kind::String | Kind::Bytes, _) => return,
            // A list of numbers may be packed, and a single field cannot read that.
            _ if is_repeated(read) != is_repeated(written) => "FIELD_NUMERIC_LABEL_CHANGED",
            _ => return,
        };
        let describe = |field: &FieldDescriptor| {
            format!("{}{:?}", if is_repeated(field) { "repeated " } else { "" }, field.kind())
        };
        let detail = format!("is {} in the reader and {} in the writer", describe(read), describe(written));
        self.report_field(rule, read, &detail);
    }

    fn compare_oneofs(&mut self, read: &MessageDescriptor, written: &MessageDescriptor) {
        let names: HashSet<String> =
            read.oneofs().filter(|it| !it.is_synthetic()).map(|it| it.name().to_owned()).collect();
        let is_in_oneof = |field: FieldDescriptor| {
            read.get_field(field.number()).and_then(|it| it.containing_oneof()).is_some_and(|it| !it.is_synthetic())
        };
        for oneof in written.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            // A reader that keeps the oneof, under any name, would take a member that it lacks for no value.
            if names.contains(oneof.name()) || oneof.fields().any(is_in_oneof) {
                for field in oneof.fields().filter(|field| read.get_field(field.number()).is_none()) {
                    let detail = format!("is in the writer's oneof {}, but not in the reader's", oneof.name());
                    self.report_field("ONEOF_FIELD_REMOVED", &field, &detail);
                }
            }
        }
        for oneof in read.oneofs() {
            let mut existing = oneof.fields().filter_map(|field| written.get_field(field.number()));
            let Some(first) = existing.next() else { continue };
            let home = first.containing_oneof();
            if let Some(other) = existing.find(|field| home.is_none() || field.containing_oneof() != home) {
                let detail = format!("shares a oneof with {} in the reader, but the writer may set both", first.name());
                self.report_field("MULTIPLE_FIELDS_MOVED_TO_ONEOF", &other, &detail);
            }
        }
    }
}

/// Scalar types with the same number can read each other.
fn encoding(kind: &Kind) -> u8 {
    match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => 0,
        Kind::Sint32 | Kind::Sint64 => 1,
        Kind::String | Kind::Bytes => 2,
        Kind::Fixed32 | Kind::Sfixed32 => 3,
        Kind::Fixed64 | Kind::Sfixed64 => 4,
        Kind::Float => 5,
        Kind::Double => 6,
        Kind::Message(_) => 7,
    }
}

/// A message's name without its package.
fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}
