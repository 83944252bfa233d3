//! Checks and edits a file before it is compiled, because the compiler has no limits of its own.

use crate::error::excerpt;
use crate::format::NAME_BYTES_MAX;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
};

/// The depth limit of an option's name and of its value. Both are processed recursively.
const OPTION_DEPTH_MAX: usize = 16;
/// The most [`elements`] of a schema with its references. Each takes kilobytes in the compiler.
pub(super) const NEW_ELEMENTS_MAX: usize = 40_000;
pub(super) const STORED_ELEMENTS_MAX: usize = 150_000;
/// The limit of [`range_steps`].
pub(super) const RANGE_STEPS_MAX: usize = 20_000_000;
/// The steps that stand for the memory of one error of the compiler.
const ERROR_STEPS: usize = 1000;

/// Receives the length of a scope's full name, and the options in it.
type Visit<'a> = dyn FnMut(usize, Option<&mut Vec<UninterpretedOption>>) + 'a;

/// The uninterpreted options of a file, message, field or other element.
macro_rules! options {
    ($element:expr) => {
        $element.options.as_mut().map(|options| &mut options.uninterpreted_option)
    };
}

pub(super) fn check(file: &mut FileDescriptorProto) -> Result<(), String> {
    if !matches!(file.syntax(), "" | "proto2" | "proto3") {
        return Err(format!("the syntax {} is not supported (hint: use proto2 or proto3)", excerpt(file.syntax())));
    }
    let mut longest_name = 0;
    let mut deepest_option = 0;
    walk(file, &mut |name_bytes, options| {
        longest_name = longest_name.max(name_bytes);
        for option in options.into_iter().flatten() {
            deepest_option = deepest_option.max(option.name.len()).max(depth(option.aggregate_value()));
        }
    });
    if longest_name > NAME_BYTES_MAX {
        return Err(format!("a full name is longer than {NAME_BYTES_MAX} bytes"));
    }
    if deepest_option > OPTION_DEPTH_MAX {
        return Err(format!("an option is nested more than {OPTION_DEPTH_MAX} levels deep"));
    }
    Ok(())
}

/// The number of messages, fields and enum values.
pub(super) fn elements(messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) -> usize {
    let in_messages =
        messages.iter().map(|it| 1 + it.field.len() + it.extension.len() + elements(&it.nested_type, &it.enum_type));
    in_messages.chain(enums.iter().map(|it| it.value.len())).sum()
}

/// The compiler compares each field and enum value with each range, and keeps an error for each match.
pub(super) fn range_steps(messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) -> usize {
    let steps = |members: usize, mut ranges: Vec<(i32, i32)>| {
        ranges.sort_unstable();
        let overlap = ranges.windows(2).any(|pair| pair[1].0 <= pair[0].1);
        members * ranges.len() * if overlap { ERROR_STEPS } else { 1 }
    };
    let mut total = 0;
    for one in enums {
        total += steps(one.value.len(), one.reserved_range.iter().map(|it| (it.start(), it.end())).collect());
    }
    for message in messages {
        let reserved = message.reserved_range.iter().map(|it| (it.start(), it.end().saturating_sub(1)));
        total += steps(message.field.len(), reserved.collect()) + message.field.len() * message.extension_range.len();
        total += range_steps(&message.nested_type, &message.enum_type);
    }
    total
}

/// Removes the reserved numbers, which do not affect the encoding.
pub(super) fn remove_reserved(messages: &mut [DescriptorProto], enums: &mut [EnumDescriptorProto]) {
    enums.iter_mut().for_each(|one| one.reserved_range.clear());
    for message in messages {
        message.reserved_range.clear();
        remove_reserved(&mut message.nested_type, &mut message.enum_type);
    }
}

/// Removes the missing imports, and the options that do not affect the encoding.
pub(super) fn remove_unknown(file: &mut FileDescriptorProto, is_missing: impl Fn(&String) -> bool) {
    if file.dependency.iter().any(&is_missing) {
        file.dependency.retain(|import| !is_missing(import));
        file.public_dependency = (0..).take(file.dependency.len()).collect();
        file.weak_dependency.clear();
    }
    let is_needed = |option: &UninterpretedOption| match option.name.as_slice() {
        [name] => ["allow_alias", "map_entry", "packed"].contains(&name.name_part.as_str()),
        _ => false,
    };
    walk(file, &mut |_, options| {
        if let Some(options) = options {
            options.retain(is_needed);
        }
    });
}

/// The nesting of a value in Protobuf's text format, or more than any limit if it has a comment, which could hide one.
fn depth(text: &str) -> usize {
    // The parser has removed the outer braces.
    let mut depth = 1usize;
    let mut deepest = 1;
    let mut quote = None;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match (quote, byte) {
            (Some(_), b'\\') => _ = bytes.next(),
            (Some(opening), _) if byte == opening => quote = None,
            (None, b'"' | b'\'') => quote = Some(byte),
            (None, b'{' | b'<') => depth += 1,
            (None, b'}' | b'>') => depth = depth.saturating_sub(1),
            (None, b'#') => return usize::MAX,
            _ => {}
        }
        deepest = depth.max(deepest);
    }
    deepest
}

fn walk(file: &mut FileDescriptorProto, visit: &mut Visit<'_>) {
    let scope = file.package().len();
    visit(scope, options!(file));
    walk_scope(&mut file.message_type, &mut file.enum_type, &mut file.extension, scope, visit);
    for service in &mut file.service {
        let scope = scope + 1 + service.name().len();
        visit(scope, options!(service));
        service.method.iter_mut().for_each(|method| visit(scope, options!(method)));
    }
}

fn walk_scope(
    messages: &mut [DescriptorProto],
    enums: &mut [EnumDescriptorProto],
    extensions: &mut [FieldDescriptorProto],
    scope: usize,
    visit: &mut Visit<'_>,
) {
    extensions.iter_mut().for_each(|extension| visit(scope, options!(extension)));
    for one in enums {
        visit(scope + 1 + one.name().len(), options!(one));
        one.value.iter_mut().for_each(|value| visit(scope, options!(value)));
    }
    for message in messages {
        let scope = scope + 1 + message.name().len();
        visit(scope, options!(message));
        message.field.iter_mut().for_each(|field| visit(scope, options!(field)));
        message.oneof_decl.iter_mut().for_each(|oneof| visit(scope, options!(oneof)));
        message.extension_range.iter_mut().for_each(|range| visit(scope, options!(range)));
        walk_scope(&mut message.nested_type, &mut message.enum_type, &mut message.extension, scope, visit);
    }
}
