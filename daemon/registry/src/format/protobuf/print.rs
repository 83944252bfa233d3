//! Prints a compiled file as text, so that spellings of a schema with the same message indexes give the same text.
//!
//! A record names its message by index. Some clients count the messages of the descriptor, which include map entries,
//! and Java counts the `message` blocks of the text. Printing keeps both: messages keep their positions, and an entry
//! that precedes a message is printed as a block, unless the source has a `map` field for it.

use super::{Protobuf, options};
use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DescriptorPool, DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor,
    ServiceDescriptor, Syntax, Value,
};
use std::collections::{HashSet, VecDeque};

const FIELD_NUMBER_MAX: i32 = 536_870_911;
/// A type name must not start with one of these words.
const KEYWORDS: &str = "bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message \
    oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64";

struct Printer<'a> {
    pool: &'a DescriptorPool,
    package: &'a str,
    /// The names that the pool cannot look up, but that can hide a type.
    names: HashSet<String>,
    explicit_entries: &'a HashSet<String>,
    is_proto3: bool,
    normalize: bool,
    text: String,
    depth: usize,
}

/// A field of a message or of an `extend` block.
struct Field {
    proto: FieldDescriptorProto,
    kind: Kind,
    options: DynamicMessage,
    default: Option<Value>,
    /// The map entry or group that the field's declaration defines.
    defines: Option<MessageDescriptor>,
}

/// A file or message, with the messages in it that are not printed yet.
struct Scope {
    name: String,
    /// `None` stands for a message that a field defines.
    pending: VecDeque<Option<MessageDescriptor>>,
}

impl Protobuf {
    pub(in crate::format) fn reprint(&self, normalize: bool) -> String {
        let file = &self.file;
        let pool = self.file.parent_pool();
        let package = file.package_name();
        let is_proto3 = file.syntax() == Syntax::Proto3;
        let names = names_in(pool);
        let explicit_entries = &self.explicit_entries;
        let mut printer =
            Printer { pool, package, names, explicit_entries, is_proto3, normalize, text: String::new(), depth: 0 };
        printer.line(&format!("syntax = \"proto{}\";", if is_proto3 { 3 } else { 2 }));
        if !package.is_empty() {
            printer.line(&format!("package {package};"));
        }
        let proto = file.file_descriptor_proto();
        let public: HashSet<&i32> = proto.public_dependency.iter().collect();
        let import = |(index, name): (i32, &String)| {
            format!("import {}{};", if public.contains(&index) { "public " } else { "" }, options::quote(name))
        };
        let mut imports: Vec<String> = (0..).zip(&proto.dependency).map(import).collect();
        if normalize {
            imports.sort();
        }
        printer.paragraph(imports);
        printer.options(&file.options(), package);
        let mut extensions: Vec<Field> = file.extensions().map(Field::of_extension).collect();
        let mut scope = Scope::new(package, file.messages(), extensions.iter_mut());
        printer.messages_before_field(&mut scope);
        printer.extensions(&extensions, &mut scope);
        printer.remaining_messages(scope);
        file.enums().for_each(|one| printer.enumeration(&one));
        file.services().for_each(|service| printer.service(&service));
        printer.text
    }
}

impl Field {
    fn of_message(field: FieldDescriptor) -> Field {
        let proto = field.field_descriptor_proto().clone();
        let default = proto.default_value.is_some().then(|| field.default_value());
        Field { proto, kind: field.kind(), options: field.options(), default, defines: None }
    }

    fn of_extension(field: ExtensionDescriptor) -> Field {
        let proto = field.field_descriptor_proto().clone();
        let default = proto.default_value.is_some().then(|| field.default_value());
        Field { proto, kind: field.kind(), options: field.options(), default, defines: None }
    }

    /// Whether the `map` or `group` syntax for this field defines exactly this message.
    fn can_define(&self, message: &MessageDescriptor) -> bool {
        if self.proto.r#type() == Type::Group {
            return message.name().to_ascii_lowercase() == self.proto.name();
        }
        let is_repeated = self.proto.label() == Label::Repeated && self.proto.extendee.is_none();
        is_repeated && message.is_map_entry() && message.name() == camel_case(self.proto.name(), true) + "Entry"
    }

    /// The index of the message that the field defines.
    fn defined_index(&self) -> Option<i32> {
        self.defines.as_ref()?.path().last().copied()
    }

    /// The index of the field's oneof, unless that only marks a proto3 field as optional.
    fn oneof(&self) -> Option<i32> {
        self.proto.oneof_index.filter(|_| !self.proto.proto3_optional())
    }
}

impl Scope {
    fn new<'f>(
        name: &str,
        messages: impl Iterator<Item = MessageDescriptor>,
        fields: impl Iterator<Item = &'f mut Field>,
    ) -> Scope {
        let mut defined = HashSet::new();
        for field in fields {
            let Some(message) = field.kind.as_message().cloned() else { continue };
            let is_here = parent(message.full_name()) == name;
            if is_here && field.can_define(&message) && defined.insert(message.name().to_owned()) {
                field.defines = Some(message);
            }
        }
        let pending = messages.map(|message| (!defined.contains(message.name())).then_some(message)).collect();
        Scope { name: name.to_owned(), pending }
    }
}

impl Printer<'_> {
    fn line(&mut self, line: &str) {
        // A blank line follows each block, unless it is the last in its own block.
        if self.text.ends_with("}\n") && line != "}" {
            self.text.push('\n');
        }
        self.text.extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
    }

    fn blank_line(&mut self) {
        if !self.text.ends_with("{\n") && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }

    fn paragraph(&mut self, lines: Vec<String>) {
        if !lines.is_empty() {
            self.blank_line();
            lines.iter().for_each(|line| self.line(line));
        }
    }

    fn block(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        self.blank_line();
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        if self.text.ends_with("{\n") {
            self.text.pop();
            self.text.push_str("}\n");
        } else {
            self.line("}");
        }
    }

    fn option_list(&self, of: &DynamicMessage, scope: &str) -> Vec<String> {
        options::list(of, |name| self.relative_name(name, scope))
    }

    fn options(&mut self, of: &DynamicMessage, scope: &str) {
        let lines = self.option_list(of, scope).iter().map(|option| format!("option {option};")).collect();
        self.paragraph(lines);
    }

    /// Prints the messages that come before the next one that a field defines.
    fn messages_before_field(&mut self, scope: &mut Scope) {
        while let Some(Some(message)) = scope.pending.front().cloned() {
            scope.pending.pop_front();
            self.message(&format!("message {}", message.name()), &message);
        }
    }

    fn remaining_messages(&mut self, scope: Scope) {
        for message in scope.pending.into_iter().flatten() {
            self.message(&format!("message {}", message.name()), &message);
        }
    }

    /// Prints the messages that must precede a declaration or a block of these fields.
    fn make_room<'f>(&mut self, fields: impl IntoIterator<Item = &'f Field>, scope: &mut Scope) {
        for _ in fields.into_iter().filter(|field| field.defines.is_some()) {
            self.messages_before_field(scope);
            scope.pending.pop_front();
        }
    }

    fn message(&mut self, head: &str, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        let name = message.full_name();
        let declared = proto.field.iter().filter_map(|field| message.get_field_by_name(field.name()));
        let mut fields: Vec<Field> = declared.map(Field::of_message).collect();
        if self.normalize {
            fields.sort_by_key(|field| field.proto.number());
        }
        let mut extensions: Vec<Field> = message.child_extensions().map(Field::of_extension).collect();
        let is_explicit =
            |kind: &Kind| kind.as_message().is_some_and(|it| self.explicit_entries.contains(it.full_name()));
        let defining = fields.iter_mut().chain(&mut extensions).filter(|field| !is_explicit(&field.kind));
        let mut scope = Scope::new(name, message.child_messages(), defining);
        let mut oneofs: Vec<_> = message.oneofs().map(|oneof| (oneof, Vec::<&Field>::new())).collect();
        for field in &fields {
            if let Some((_, members)) = field.oneof().and_then(|index| oneofs.get_mut(usize::try_from(index).ok()?)) {
                members.push(field);
            }
        }
        oneofs.retain(|(_, members)| !members.is_empty());
        if self.normalize {
            oneofs.sort_by_key(|(_, members)| members[0].proto.number());
        }
        let plain = fields.iter().filter(|field| field.oneof().is_none()).map(|field| (None, vec![field]));
        let mut declarations: Vec<_> =
            plain.chain(oneofs.into_iter().map(|(oneof, members)| (Some(oneof), members))).collect();
        // Map entries may trade places, but a record can name a group.
        let is_in_order =
            declarations.iter().flat_map(|it| &it.1).filter_map(|field| field.defined_index()).is_sorted();
        if !is_in_order && fields.iter().any(|field| field.proto.r#type() == Type::Group) {
            for (_, members) in &mut declarations {
                members.sort_by_key(|field| field.defined_index());
            }
            declarations.sort_by_cached_key(|(_, members)| members.iter().find_map(|field| field.defined_index()));
        }
        self.block(head, |printer| {
            printer.options(&message.options(), name);
            let reserved = proto.reserved_range.iter().map(|range| (range.start(), range.end().saturating_sub(1)));
            printer.reserved(reserved.collect(), &proto.reserved_name, FIELD_NUMBER_MAX);
            if !printer.text.ends_with("{\n") && fields.iter().any(|field| field.oneof().is_none()) {
                printer.blank_line();
            }
            for (oneof, members) in &declarations {
                printer.make_room(members.iter().copied(), &mut scope);
                let Some(oneof) = oneof else {
                    printer.field(members[0], name);
                    continue;
                };
                printer.block(&format!("oneof {}", oneof.name()), |printer| {
                    printer.options(&oneof.options(), name);
                    members.iter().for_each(|field| printer.field(field, name));
                });
            }
            let ranges =
                proto.extension_range.iter().map(|it| range(it.start(), it.end().saturating_sub(1), FIELD_NUMBER_MAX));
            printer.paragraph(ranges.map(|range| format!("extensions {range};")).collect());
            printer.extensions(&extensions, &mut scope);
            printer.remaining_messages(scope);
            message.child_enums().for_each(|one| printer.enumeration(&one));
        });
    }

    fn field(&mut self, field: &Field, scope: &str) {
        let proto = &field.proto;
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if proto.proto3_optional() || (!self.is_proto3 && field.oneof().is_none()) => "optional ",
            Label::Optional => "",
        };
        let mut settings = Vec::new();
        if let Some(default) = &field.default {
            let literal = match default {
                Value::String(text) => options::quote(text),
                Value::Bytes(bytes) => options::quote_bytes(bytes),
                Value::F32(number) => format!("{number:?}").to_ascii_lowercase(),
                Value::F64(number) => format!("{number:?}").to_ascii_lowercase(),
                _ => proto.default_value().to_owned(),
            };
            settings.push(format!("default = {literal}"));
        }
        if proto.json_name.as_ref().is_some_and(|name| *name != camel_case(proto.name(), false)) {
            settings.push(format!("json_name = {}", options::quote(proto.json_name())));
        }
        settings.extend(self.option_list(&field.options, scope));
        let name = proto.name();
        let end = format!("= {}{}", proto.number(), brackets(&settings));
        let declaration = match &field.defines {
            Some(group) if proto.r#type() == Type::Group => {
                return self.message(&format!("{label}group {} {end}", group.name()), group);
            }
            Some(entry) => {
                let types: Vec<String> =
                    entry.fields().map(|it| self.type_name(&it.kind(), entry.full_name())).collect();
                format!("map<{}> {name} {end};", types.join(", "))
            }
            // No text has such a group, so this line makes the schema invalid.
            None if proto.r#type() == Type::Group => format!("{label}group {name} {end};"),
            None => format!("{label}{} {name} {end};", self.type_name(&field.kind, scope)),
        };
        self.line(&declaration);
    }

    fn extensions(&mut self, fields: &[Field], scope: &mut Scope) {
        for block in fields.chunk_by(|one, other| one.proto.extendee == other.proto.extendee) {
            self.make_room(block, scope);
            let extendee = self.relative_name(block[0].proto.extendee().trim_start_matches('.'), &scope.name);
            self.block(&format!("extend {extendee}"), |printer| {
                block.iter().for_each(|field| printer.field(field, &scope.name));
            });
        }
    }

    /// The ranges include their ends.
    fn reserved(&mut self, mut ranges: Vec<(i32, i32)>, names: &[String], max: i32) {
        let mut names: Vec<String> = names.iter().map(|name| options::quote(name)).collect();
        if self.normalize {
            ranges.sort_unstable();
            names.sort();
        }
        let ranges: Vec<String> = ranges.into_iter().map(|(start, end)| range(start, end, max)).collect();
        let lists = [ranges, names].into_iter().filter(|list| !list.is_empty());
        self.paragraph(lists.map(|list| format!("reserved {};", list.join(", "))).collect());
    }

    fn enumeration(&mut self, one: &EnumDescriptor) {
        let proto = one.enum_descriptor_proto();
        let scope = parent(one.full_name());
        let mut values: Vec<_> = proto.value.iter().filter_map(|value| one.get_value_by_name(value.name())).collect();
        // The first value is the default.
        if self.normalize && !values.is_empty() {
            values[1..].sort_by_key(|value| value.number());
        }
        self.block(&format!("enum {}", one.name()), |printer| {
            printer.options(&one.options(), scope);
            let reserved = proto.reserved_range.iter().map(|range| (range.start(), range.end()));
            printer.reserved(reserved.collect(), &proto.reserved_name, i32::MAX);
            let lines = values.iter().map(|value| {
                let settings = printer.option_list(&value.options(), scope);
                format!("{} = {}{};", value.name(), value.number(), brackets(&settings))
            });
            let lines = lines.collect();
            printer.paragraph(lines);
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let scope = service.full_name();
        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(&service.options(), scope);
            for method in service.methods() {
                let argument = |is_stream: bool, message: MessageDescriptor| {
                    let name = printer.relative_name(message.full_name(), scope);
                    format!("({}{name})", if is_stream { "stream " } else { "" })
                };
                let input = argument(method.is_client_streaming(), method.input());
                let output = argument(method.is_server_streaming(), method.output());
                let head = format!("rpc {} {input} returns {output}", method.name());
                if printer.option_list(&method.options(), scope).is_empty() {
                    printer.line(&format!("{head};"));
                } else {
                    printer.block(&head, |printer| printer.options(&method.options(), scope));
                }
            }
        });
    }

    fn type_name(&self, kind: &Kind, scope: &str) -> String {
        match kind {
            Kind::Message(message) => self.relative_name(message.full_name(), scope),
            Kind::Enum(one) => self.relative_name(one.full_name(), scope),
            scalar => format!("{scalar:?}"),
        }
    }

    /// The shortest name that resolves to `full_name` in `scope`. A name from another package keeps its package.
    fn relative_name(&self, full_name: &str, scope: &str) -> String {
        let enclosing = std::iter::successors(Some(scope), |scope| (!scope.is_empty()).then(|| parent(scope)));
        let mut inner: Vec<&str> = Vec::new();
        for outer in enclosing {
            let relative = if outer.is_empty() { Some(full_name) } else { strip_scope(full_name, outer) };
            if let Some(relative) = relative.filter(|_| outer.is_empty() || outer.len() >= self.package.len()) {
                let first = relative.split('.').next().unwrap_or_default();
                let is_hidden = inner.iter().any(|scope| self.is_defined(&format!("{scope}.{first}")));
                if !is_hidden && !KEYWORDS.split(' ').any(|keyword| keyword == first) {
                    return relative.to_owned();
                }
            }
            inner.push(outer);
        }
        format!(".{full_name}")
    }

    fn is_defined(&self, full_name: &str) -> bool {
        self.names.contains(full_name)
            || self.pool.get_message_by_name(full_name).is_some()
            || self.pool.get_enum_by_name(full_name).is_some()
            || self.pool.get_extension_by_name(full_name).is_some()
    }
}

/// The packages with their parents, the services and their methods.
fn names_in(pool: &DescriptorPool) -> HashSet<String> {
    let mut names = HashSet::new();
    for file in pool.files() {
        let mut package = file.package_name();
        while !package.is_empty() && names.insert(package.to_owned()) {
            package = parent(package);
        }
    }
    for service in pool.services() {
        names.insert(service.full_name().to_owned());
        names.extend(service.methods().map(|method| method.full_name().to_owned()));
    }
    names
}

fn parent(full_name: &str) -> &str {
    full_name.rsplit_once('.').map_or("", |(parent, _)| parent)
}

fn strip_scope<'a>(full_name: &'a str, scope: &str) -> Option<&'a str> {
    full_name.strip_prefix(scope)?.strip_prefix('.')
}

fn brackets(settings: &[String]) -> String {
    if settings.is_empty() { String::new() } else { format!(" [{}]", settings.join(", ")) }
}

fn range(start: i32, end: i32, max: i32) -> String {
    match end {
        _ if end == start => start.to_string(),
        _ if end >= max => format!("{start} to max"),
        _ => format!("{start} to {end}"),
    }
}

/// A field's JSON name, or with `capitalize` the start of its map entry's name.
fn camel_case(name: &str, mut capitalize: bool) -> String {
    let mut result = String::new();
    for c in name.chars() {
        if c != '_' {
            result.push(if capitalize { c.to_ascii_uppercase() } else { c });
        }
        capitalize = c == '_';
    }
    result
}
