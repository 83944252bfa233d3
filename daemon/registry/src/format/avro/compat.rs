//! Avro's schema resolution rules. Logical types are ignored, as in the Java library.

use super::{Avro, Body, Field, Kind, Named, Primitive, Type, split_name};
use crate::format::{COMPARISON_STEPS_MAX, INCOMPATIBILITIES_MAX, Incompatibility};
use std::collections::{HashMap, HashSet, VecDeque};

struct Comparison<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// The pairs of named types that are left to compare. A queue keeps long chains of types off the stack.
    queue: VecDeque<(usize, usize)>,
    queued: HashSet<(usize, usize)>,
    steps: usize,
    found: Vec<Incompatibility>,
}

impl Avro {
    pub(in crate::format) fn check_reads(&self, writer: &Avro) -> Vec<Incompatibility> {
        let queue = VecDeque::new();
        let queued = HashSet::new();
        let mut comparison = Comparison { reader: self, writer, queue, queued, steps: 0, found: Vec::new() };
        comparison.compare(&self.root, &writer.root, "");
        while let Some((read, written)) = comparison.queue.pop_front() {
            comparison.compare_named(&self.named[read], &writer.named[written]);
        }
        if comparison.steps > COMPARISON_STEPS_MAX {
            comparison.found.push(Incompatibility::too_complex());
        }
        comparison.found
    }
}

impl Comparison<'_> {
    fn report(&mut self, rule: &'static str, path: &str, detail: String) {
        if self.found.len() < INCOMPATIBILITIES_MAX {
            self.found.push(Incompatibility::new(rule, path, detail));
        }
    }

    /// Counts work, and returns whether the comparison may go on.
    fn spend(&mut self, steps: usize) -> bool {
        self.steps += steps;
        self.steps <= COMPARISON_STEPS_MAX
    }

    fn compare(&mut self, read: &Type, written: &Type, path: &str) {
        if !self.spend(self.cost(read)) {
            return;
        }
        let reader = self.reader;
        let writer = self.writer;
        let read_name = reader.name_of(read);
        let written_name = writer.name_of(written);
        match (&read.kind, &written.kind) {
            (_, Kind::Union(branches)) => branches.iter().for_each(|branch| self.compare(read, branch, path)),
            (Kind::Union(branches), _) => {
                let ranked = branches.iter().filter_map(|branch| Some((self.rank(branch, written)?, branch)));
                match ranked.min_by_key(|(rank, _)| *rank) {
                    Some((_, branch)) => self.compare(branch, written, path),
                    None => {
                        let detail = format!("the reader's union has no branch for the writer's {written_name}");
                        self.report("MISSING_UNION_BRANCH", path, detail);
                    }
                }
            }
            _ if self.rank(read, written).is_none() => {
                let is_renamed = matches!((&read.kind, &written.kind), (Kind::Named(read), Kind::Named(written))
                    if is_same_kind(&reader.named[*read], &writer.named[*written]));
                let detail = format!("the reader's {read_name} cannot read the writer's {written_name}");
                self.report(if is_renamed { "NAME_MISMATCH" } else { "TYPE_MISMATCH" }, path, detail);
            }
            (Kind::Array(read), Kind::Array(written)) | (Kind::Map(read), Kind::Map(written)) => {
                self.compare(read, written, path);
            }
            (Kind::Named(read), Kind::Named(written)) if self.queued.insert((*read, *written)) => {
                self.queue.push_back((*read, *written));
            }
            _ => {}
        }
    }

    /// The work of matching one type against a reader's type.
    fn cost(&self, read: &Type) -> usize {
        match &read.kind {
            Kind::Union(branches) => branches.iter().map(|branch| self.cost(branch)).sum(),
            Kind::Named(index) => 1 + self.reader.named[*index].aliases.len(),
            _ => 1,
        }
    }

    /// How closely two types match, without their contents: 0 is an exact match, and `None` is no match.
    fn rank(&self, read: &Type, written: &Type) -> Option<u8> {
        use Primitive as P;
        match (&read.kind, &written.kind) {
            (Kind::Primitive(read), Kind::Primitive(written)) => match (read, written) {
                _ if read == written => Some(0),
                (P::Long, P::Int) | (P::Float, P::Int | P::Long) | (P::Double, P::Int | P::Long | P::Float) => Some(1),
                (P::Bytes, P::String) | (P::String, P::Bytes) => Some(1),
                _ => None,
            },
            (Kind::Array(_), Kind::Array(_)) | (Kind::Map(_), Kind::Map(_)) => Some(0),
            (Kind::Named(read), Kind::Named(written)) => {
                let read = &self.reader.named[*read];
                let written = &self.writer.named[*written];
                let matches = [
                    read.full_name == written.full_name,
                    read.aliases.contains(&written.full_name),
                    split_name(&read.full_name).1 == split_name(&written.full_name).1,
                ];
                (0..).zip(matches).find(|(_, is_match)| *is_match && is_same_kind(read, written)).map(|(rank, _)| rank)
            }
            _ => None,
        }
    }

    fn compare_named(&mut self, read: &Named, written: &Named) {
        let name = split_name(&read.full_name).1;
        match (&read.body, &written.body) {
            (Body::Record { fields: read, .. }, Body::Record { fields: written, .. }) => {
                self.compare_fields(name, read, written);
            }
            (Body::Enum { symbols: read, default: None }, Body::Enum { symbols: written, .. }) => {
                self.compare_symbols(name, read, written);
            }
            (Body::Fixed(read), Body::Fixed(written)) if read != written => {
                self.report("FIXED_SIZE_MISMATCH", name, format!("the reader has {read} bytes, the writer {written}"));
            }
            _ => {}
        }
    }

    fn compare_fields(&mut self, record: &str, read: &[Field], written: &[Field]) {
        if !self.spend(written.len()) {
            return;
        }
        let written: HashMap<&str, &Field> = written.iter().map(|field| (field.name.as_str(), field)).collect();
        for field in read {
            if !self.spend(1 + field.aliases.len()) {
                return;
            }
            let path = format!("{record}.{}", field.name);
            match std::iter::once(&field.name).chain(&field.aliases).find_map(|name| written.get(name.as_str())) {
                Some(other) => self.compare(&field.field_type, &other.field_type, &path),
                None => {
                    if self.reader.has_usable_default(field, &mut self.steps) {
                        continue;
                    }
                    let usable = if field.default.is_some() { "valid " } else { "" };
                    let detail = format!("the writer has no such field, and the reader has no {usable}default for it");
                    self.report("READER_FIELD_MISSING_DEFAULT_VALUE", &path, detail);
                }
            }
        }
    }

    fn compare_symbols(&mut self, name: &str, read: &[String], written: &[String]) {
        if !self.spend(read.len() + written.len()) {
            return;
        }
        let known: HashSet<&String> = read.iter().collect();
        let missing: Vec<&str> = written.iter().filter(|it| !known.contains(it)).map(String::as_str).collect();
        if !missing.is_empty() {
            let detail = format!("the reader has no default, and lacks the symbols {}", missing.join(", "));
            self.report("MISSING_ENUM_SYMBOLS", name, detail);
        }
    }
}

fn is_same_kind(one: &Named, other: &Named) -> bool {
    std::mem::discriminant(&one.body) == std::mem::discriminant(&other.body)
}
