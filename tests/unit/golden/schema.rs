//! Compares kq's message declarations with Apache Kafka's schemas: the name, type, versions, nullability, tag and
//! default of every field.

use crate::lines::{Job, Kind, LISTS, with_type};
use kq::api::{self, Api, Row, TABLE, Visitor};
use kq_base::wire::{FieldInfo, Message, StructInfo};

const KAFKA_SCHEMAS: &str = include_str!("schema.txt");
/// Suffix of the title line of a message whose latest version Kafka declares but does not serve.
const UNSTABLE: &str = " latest unstable";

/// A field of ShareFetch v0, which Kafka has removed but still declares.
const REMOVED_FIELD: &str = "      partition_max_bytes int32 0-0 default 0\n";

/// Fields that only the versions in `removed.txt` have.
const KAFKA_3_FIELDS: [&str; 3] = [
    "      max_num_offsets int32 0-0 default 1\n",
    "      old_style_offsets []int64 0-0 default []\n",
    "      commit_timestamp int64 1-1 default -1\n",
];

/// Formats a declaration as in `schema.txt`, without the versions that Kafka 4 removed.
pub struct Describe(pub Kind);

impl<'a> Job<'a> for Describe {
    type Output = String;
    fn run<M: Message<'a>>(self) -> String {
        let kind = self.0.name();
        let (mut first, last) = M::VERSIONS;
        if matches!(self.0, Kind::Request | Kind::Response) {
            first = first.max(kafka_versions(api::find(M::KEY).expect("the API is served")).0);
        }
        let flexible = match M::FLEXIBLE_FROM {
            i16::MAX => "none".to_owned(),
            from => format!("{from}+"),
        };
        let mut out = format!("{kind} {} {} versions {first}-{last} flexible {flexible}\n", M::KEY, M::NAME);
        fields(&mut out, M::INNER.expect("a message is a struct"), 1);
        KAFKA_3_FIELDS.iter().fold(out, |text, field| text.replace(*field, ""))
    }
}

fn fields(out: &mut String, info: &StructInfo, depth: usize) {
    // Skip kq's own tagged fields, which are not in Kafka's schemas.
    for field in (info.fields)().into_iter().filter(|field| !(field.name.starts_with("kq_") && field.tag.is_some())) {
        let name = field.name.trim_start_matches("r#");
        *out += &format!("{}{name} {} {}", "  ".repeat(depth), kafka_type(&field), range(field.versions));
        if let Some(null) = field.nullable {
            *out += &format!(" null {}", range(null));
        }
        if let Some(tag) = field.tag {
            *out += &format!(" tag {tag}");
        }
        *out += &format!(" default {}\n", default(&field));
        if let Some(inner) = field.inner {
            fields(out, inner, depth + 1);
        }
    }
}

fn range((first, last): (i16, i16)) -> String {
    if last == i16::MAX { format!("{first}+") } else { format!("{first}-{last}") }
}

fn compact(text: &str) -> String {
    text.chars().filter(|c| !c.is_whitespace()).collect()
}

/// Maps a Rust type to Kafka's. `Option` is only accepted for nullable fields.
fn kafka_type(field: &FieldInfo) -> String {
    let ty = compact(field.ty);
    let plain = match (field.nullable, ty.strip_prefix("Option<").and_then(|t| t.strip_suffix('>'))) {
        (Some(_), Some(inside)) => inside,
        (Some(_), None) => return format!("{ty}, which cannot be null"),
        (None, _) => &ty,
    };
    let (array, element) = match plain.strip_prefix("Vec<").and_then(|t| t.strip_suffix('>')) {
        Some(element) => ("[]", element),
        None => ("", plain),
    };
    let element = match element {
        "Str<'a>" => "string",
        "Bytes<'a>" => "bytes",
        "Records<'a>" => "records",
        "Uuid" => "uuid",
        "bool" => "bool",
        "i8" => "int8",
        "i16" => "int16",
        "u16" => "uint16",
        "i32" => "int32",
        "u32" => "uint32",
        "i64" => "int64",
        "f64" => "float64",
        _ if field.inner.is_some() => "struct",
        other => other,
    };
    format!("{array}{element}")
}

fn default(field: &FieldInfo) -> String {
    let ty = compact(field.ty);
    match field.default.map(compact).as_deref() {
        None if ty.starts_with("Option<") => "null",
        None if ty.starts_with("Vec<") => "[]",
        None if ty.starts_with("Str<") || ty.starts_with("Bytes<") => "\"\"",
        None if ty == "bool" => "false",
        None if ty == "f64" => "0.0",
        None if field.inner.is_some() => "{}",
        None => "0",
        Some("i16::MAX") => "32767",
        Some("i32::MAX") => "2147483647",
        Some("i32::MIN") => "-2147483648",
        Some("i64::MAX") => "9223372036854775807",
        Some("i64::MIN") => "-9223372036854775808",
        Some("Some(Vec::new())") => "[]",
        Some(text) if text.ends_with("::default())") => "{}",
        Some("Some(Bytes::Borrowed(&[]))") => "\"\"",
        // Kafka's default for records is always null, even where null cannot be encoded.
        Some("Some(Records::Bytes(Vec::new().into()))") => "null",
        Some(text) => {
            let text = text.strip_prefix("Some(").and_then(|t| t.strip_suffix(')')).unwrap_or(text);
            let text = text.strip_prefix("Str::Borrowed(").and_then(|t| t.strip_suffix(')')).unwrap_or(text);
            return text.to_owned();
        }
    }
    .to_owned()
}

/// Splits `schema.txt` into one string per message.
fn kafka_schemas() -> Vec<String> {
    let mut messages: Vec<String> = Vec::new();
    for line in KAFKA_SCHEMAS.lines() {
        match messages.last_mut() {
            Some(message) if line.starts_with(' ') => *message += &format!("{line}\n"),
            _ => messages.push(format!("{line}\n")),
        }
    }
    for message in messages.iter_mut().filter(|message| message.starts_with("request 78 ")) {
        *message = message.replace(REMOVED_FIELD, "");
    }
    messages
}

#[test]
fn every_declaration_is_kafkas() {
    let theirs = kafka_schemas();
    let requests = TABLE.iter().map(|row| (Kind::Request, row.key));
    let responses = TABLE.iter().map(|row| (Kind::Response, row.key));
    let listed = LISTS.iter().flat_map(|(kind, keys)| keys.iter().map(|key| (*kind, *key)));
    let mut wrong = String::new();
    for (kind, key) in requests.chain(responses).chain(listed) {
        let ours = with_type(kind, key, Describe(kind)).expect("the key is declared");
        let head: String = ours.split(' ').take(2).map(|word| format!("{word} ")).collect();
        let Some(kafka) = theirs.iter().find(|message| message.starts_with(&head)) else {
            wrong += &format!("Kafka's schema of {head}is not in schema.txt: {}\n", crate::stale::HINT);
            continue;
        };
        let title = ours.lines().next().unwrap_or_default();
        for (at, line) in ours.lines().enumerate() {
            let want = kafka.lines().nth(at).unwrap_or("(nothing)").trim_end_matches(UNSTABLE);
            if line != want {
                wrong += &format!("{title}\n  declared: {}\n  Kafka's:  {}\n", line.trim(), want.trim());
                break;
            }
        }
        if let Some(missing) = kafka.lines().nth(ours.lines().count()) {
            wrong += &format!("{title}\n  missing: {}\n", missing.trim());
        }
    }
    assert!(
        wrong.is_empty(),
        "declarations in src/api, src/meta/record.rs and src/base/wire differ from Kafka's:\n{wrong}"
    );
}

/// The versions of an API that Kafka 4 serves.
pub fn kafka_versions(row: &Row) -> (i16, i16) {
    let title = format!("request {} {}Request versions ", row.key, row.name);
    let theirs = KAFKA_SCHEMAS.lines().find_map(|line| line.strip_prefix(&title)).expect("schema.txt has every key");
    let range = theirs.split(' ').next().unwrap_or_default();
    let (first, last) = range.split_once('-').expect("a version range");
    let unstable = i16::from(theirs.ends_with(UNSTABLE));
    (first.parse().expect("a number"), last.parse::<i16>().expect("a number") - unstable)
}

#[test]
fn every_version_that_kafka_serves_or_has_removed_is_served() {
    for row in TABLE {
        let (first, last) = kafka_versions(row);
        let first = match row.name {
            // Version 0 keeps offsets in ZooKeeper.
            "OffsetCommit" | "OffsetFetch" => 1,
            // Earlier versions return the old record formats, are for Kafka's own brokers, or were previews.
            "Fetch" | "AlterPartition" => first,
            name if name.starts_with("Share") => first,
            _ => 0,
        };
        assert_eq!(row.served, (first, last), "{}: the supported versions differ from Apache Kafka's", row.name);
    }
}

#[test]
fn the_client_checks_every_field_that_is_not_ignorable() {
    struct Required;
    impl Visitor for Required {
        type Output = &'static [&'static str];
        fn visit<A: Api>(self) -> Self::Output {
            A::REQUIRED_FIELDS
        }
    }
    for line in include_str!("required.txt").lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let row = api::find(words[0].parse().expect("a key")).expect("the API is served");
        let checked = match (row.name, words[1]) {
            _ if !row.is_for_clients() => continue,
            // The client sends no Produce before v3. Kafka's consumer drops `require_stable` too.
            ("Produce", "transactional_id") | ("OffsetFetch", "require_stable") => continue,
            // The client uses other declarations of these than the broker.
            ("ListOffsets", _) => api::list_offsets::ListOffsets::REQUIRED_FIELDS,
            ("OffsetCommit", _) => api::offset_commit::OffsetCommit::REQUIRED_FIELDS,
            _ => api::visit(row.key, Required).expect("the API is served"),
        };
        assert!(checked.contains(&words[1]), "add {} to `required_fields!` of {}", words[1], row.name);
    }
}

#[test]
fn the_schema_file_has_only_declared_keys() {
    for message in kafka_schemas() {
        let mut words = message.split(' ');
        let kind = words.next().unwrap_or_default();
        let key = words.next().and_then(|key| key.parse().ok()).unwrap_or(-1);
        let listed = LISTS.iter().find(|(list, _)| list.name() == kind);
        let known = match kind {
            "header" => true,
            _ => match listed {
                Some((_, keys)) => keys.contains(&key),
                None => TABLE.iter().any(|row| row.key == key),
            },
        };
        assert!(known, "schema.txt has {kind} {key}, which kq does not declare: {}", crate::stale::HINT);
    }
}
