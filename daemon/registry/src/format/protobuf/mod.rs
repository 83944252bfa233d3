//! Protobuf schemas, from text or from a FileDescriptorProto in base64. Both compile to the same descriptor.

mod builtin;
mod codec;
mod compat;
mod from_json;
mod limits;
pub(crate) mod omission;
mod options;
pub(crate) mod plain;
mod print;
mod sample;
#[cfg(test)]
mod tests;
mod to_json;

use super::{Dependency, Origin, in_reference};
use crate::error::excerpt;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto, SourceCodeInfo};
use prost_reflect::{
    DescriptorError, DescriptorPool, DynamicMessage, FileDescriptor, Kind, MessageDescriptor, ReflectMessage, Value,
};
use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The file name that Confluent's registry gives a schema.
const FILE_NAME: &str = "default";

pub(crate) struct Protobuf {
    file: FileDescriptor,
    /// The full names of the map entries that are printed as `message` blocks.
    explicit_entries: HashSet<String>,
}

impl Protobuf {
    pub(super) fn parse(text: &str, dependencies: &[Dependency], origin: Origin) -> Result<Protobuf, String> {
        // The libraries assume a descriptor that a compiler has written, and may panic on others.
        let parsed = catch_unwind(AssertUnwindSafe(|| Protobuf::compile(text, dependencies, origin)));
        parsed.unwrap_or_else(|_| Err("the descriptor is malformed".to_owned()))
    }

    fn compile(text: &str, dependencies: &[Dependency], origin: Origin) -> Result<Protobuf, String> {
        let mut pool = DescriptorPool::new();
        let mut budget = if origin == Origin::New { limits::NEW_ELEMENTS_MAX } else { limits::STORED_ELEMENTS_MAX };
        for Dependency { name, schema } in dependencies.iter().filter(|it| !builtin::is_well_known(&it.name)) {
            add_file(&mut pool, name, &schema.text, Origin::Stored, &mut budget)
                .map_err(|why| in_reference(name, &why))?;
        }
        let mut name = FILE_NAME.to_owned();
        while pool.get_file_by_name(&name).is_some() {
            name.push('_');
        }
        let protobuf = add_file(&mut pool.clone(), &name, text, origin, &mut { budget })?;
        if origin == Origin::New {
            // The reprint is stored, and a descriptor can hold what no text can.
            let reprinted = add_file(&mut pool, &name, &protobuf.reprint(false), origin, &mut budget);
            reprinted.map_err(|why| format!("it cannot be written as a .proto file: {why}"))?;
        }
        Ok(protobuf)
    }

    pub(super) fn serialized(&self) -> String {
        STANDARD.encode(self.file.encode_to_vec())
    }
}

/// Compiles a file into the pool, after the built-in files that it imports. Its elements use up `budget`.
fn add_file(
    pool: &mut DescriptorPool,
    name: &str,
    text: &str,
    origin: Origin,
    budget: &mut usize,
) -> Result<Protobuf, String> {
    // Text with any statement has a character that base64 lacks.
    let mut binary = STANDARD.decode(text.trim()).ok();
    let mut file = match &binary {
        Some(bytes) => FileDescriptorProto::decode(bytes.as_slice())
            .map_err(|error| format!("it is neither a .proto file nor a descriptor in base64: {error}"))?,
        None => protox_parse::parse(name, text).map_err(|error| {
            let line = error.span().map(|span| text.bytes().take(span.start).filter(|byte| *byte == b'\n').count());
            // The parser calls an invalid import path an invalid group name.
            let is_import_path = error
                .span()
                .and_then(|span| text.split_at_checked(span.start))
                .is_some_and(|(before, rest)| before.trim_end().ends_with("import") && rest.starts_with(['"', '\'']));
            let is_edition =
                error.span().and_then(|span| text.get(span)) == Some("edition") && !text.contains("syntax");
            match is_import_path {
                _ if is_edition => at_line(line, &"editions are not supported (hint: use proto2 or proto3)"),
                true => at_line(line, &"an import must be a relative path without . or .."),
                false => at_line(line, &error),
            }
        })?,
    };
    // With locations, the compiler takes quadratic time for options and errors.
    let locations = file.source_code_info.take();
    file.name = Some(name.to_owned());
    limits::check(&mut file)?;
    *budget = budget
        .checked_sub(file.extension.len() + limits::elements(&file.message_type, &file.enum_type))
        .ok_or("with its references, it has too many messages, fields and enum values (hint: split it)")?;
    let mut implicit = HashSet::new();
    if binary.is_none() {
        implicit_entries(&file.message_type, file.package(), &mut implicit);
    }
    if limits::range_steps(&file.message_type, &file.enum_type) > limits::RANGE_STEPS_MAX {
        if origin == Origin::New {
            return Err(
                "it has too many reserved or extension ranges (hint: merge adjacent and overlapping ranges)".to_owned()
            );
        }
        limits::remove_reserved(&mut file.message_type, &mut file.enum_type);
        binary = None;
    }
    for import in &file.dependency {
        builtin::add(pool, import);
    }
    let is_missing = |pool: &DescriptorPool, import: &String| pool.get_file_by_name(import).is_none();
    let missing = file.dependency.iter().find(|import| is_missing(pool, import));
    let mut result = match (missing, binary) {
        (Some(import), _) => Err(format!("no reference supplies the import {}", excerpt(import))),
        // The generated type has dropped the custom options, which a dynamic message keeps.
        (None, Some(bytes)) => {
            let mut whole = DynamicMessage::decode(file.descriptor(), bytes.as_slice()).map_err(excerpt)?;
            whole.set_field_by_name("name", Value::String(name.to_owned()));
            whole.clear_field_by_name("source_code_info");
            pool.decode_file_descriptor_proto(whole.encode_to_vec().as_slice()).map_err(|it| describe(&it, None))
        }
        (None, None) => pool.add_file_descriptor_proto(file.clone()).map_err(|it| describe(&it, locations.as_ref())),
    };
    // Other registries accept options that nothing defines, and imports that only such options need.
    if result.is_err() && origin == Origin::Stored {
        limits::remove_unknown(&mut file, |import| is_missing(pool, import));
        result = pool.add_file_descriptor_proto(file).or(result);
    }
    result?;
    let file = pool.get_file_by_name(name).ok_or("the file is missing after its compilation")?;
    let mut explicit_entries = HashSet::new();
    for message in all_messages(&file) {
        check_message(&message)?;
        // Entries after the last other message affect no index.
        let children: Vec<MessageDescriptor> = message.child_messages().collect();
        let counted = children.iter().rev().skip_while(|it| it.is_map_entry());
        let entries = counted.filter(|it| it.is_map_entry() && !implicit.contains(it.full_name()));
        explicit_entries.extend(entries.map(|it| it.full_name().to_owned()));
    }
    Ok(Protobuf { file, explicit_entries })
}

/// Collects the entries that the parser has made for `map` fields. An option in the text is still uninterpreted.
fn implicit_entries(messages: &[DescriptorProto], scope: &str, found: &mut HashSet<String>) {
    for message in messages {
        let name = if scope.is_empty() { message.name().to_owned() } else { format!("{scope}.{}", message.name()) };
        implicit_entries(&message.nested_type, &name, found);
        if message.options.as_ref().is_some_and(|options| options.map_entry()) {
            found.insert(name);
        }
    }
}

fn describe(error: &DescriptorError, locations: Option<&SourceCodeInfo>) -> String {
    let location = locations.and_then(|all| all.location.iter().find(|it| Some(it.path.as_slice()) == error.path()));
    at_line(location.and_then(|location| usize::try_from(*location.span.first()?).ok()), error)
}

/// `line` counts from 0.
fn at_line(line: Option<usize>, error: &dyn std::fmt::Display) -> String {
    line.map_or_else(|| excerpt(error), |line| format!("line {}: {}", line + 1, excerpt(error)))
}

/// The messages of a file, including nested ones.
fn all_messages(file: &FileDescriptor) -> Vec<MessageDescriptor> {
    let mut messages: Vec<MessageDescriptor> = file.messages().collect();
    let mut next = 0;
    while let Some(message) = messages.get(next).cloned() {
        messages.extend(message.child_messages());
        next += 1;
    }
    messages
}

/// Refuses what the compiler accepts in a descriptor, but neither the decoder nor the printer can use.
fn check_message(message: &MessageDescriptor) -> Result<(), String> {
    let is_key =
        |kind: Kind| !matches!(kind, Kind::Message(_) | Kind::Enum(_) | Kind::Float | Kind::Double | Kind::Bytes);
    let has_key_and_value = || {
        message.fields().map(|field| field.number()).eq([1, 2])
            && message.fields().all(|field| !field.is_list() && !field.is_map())
            && is_key(message.map_entry_key_field().kind())
    };
    if message.is_map_entry() && !has_key_and_value() {
        return Err(format!("the map entry {} must have only a key and a value", message.full_name()));
    }
    Ok(())
}
