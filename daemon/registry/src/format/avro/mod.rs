//! Avro schemas: the model and its parser, which follows the Java library.

mod compat;
mod decode;
mod encode;
mod logical;
mod print;
#[cfg(test)]
mod tests;
mod text;

use super::{Dependency, NAME_BYTES_MAX, Origin, in_reference};
use crate::error::excerpt;
use serde_json::{Map, Value};
use std::collections::{HashMap, HashSet};
use text::parse_json;

/// The depth limit of a value. Only a recursive type can reach it.
const VALUE_DEPTH_MAX: usize = 200;
/// The most aliases of all named types. Each holds a copy of its namespace.
const TYPE_ALIASES_MAX: usize = 10_000;

type Properties = Map<String, Value>;

pub(crate) struct Avro {
    root: Type,
    named: Vec<Named>,
    by_name: HashMap<String, usize>,
    /// The number of leading entries in `named` that references define.
    imported: usize,
    alias_count: usize,
}

struct Type {
    kind: Kind,
    /// Other attributes, such as `logicalType`. Those of a named type are in [`Named`].
    properties: Properties,
}

enum Kind {
    Primitive(Primitive),
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    Named(usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

struct Named {
    full_name: String,
    /// Full names.
    aliases: Vec<String>,
    doc: Option<Value>,
    properties: Properties,
    body: Body,
}

enum Body {
    Record { fields: Vec<Field>, is_error: bool },
    Enum { symbols: Vec<String>, default: Option<String> },
    Fixed(usize),
}

struct Field {
    name: String,
    field_type: Type,
    doc: Option<Value>,
    default: Option<Value>,
    /// Set unless it is `ascending`.
    order: Option<String>,
    aliases: Vec<String>,
    properties: Properties,
}

impl Primitive {
    fn name(self) -> &'static str {
        match self {
            Primitive::Null => "null",
            Primitive::Boolean => "boolean",
            Primitive::Int => "int",
            Primitive::Long => "long",
            Primitive::Float => "float",
            Primitive::Double => "double",
            Primitive::Bytes => "bytes",
            Primitive::String => "string",
        }
    }

    fn from_name(name: &str) -> Option<Primitive> {
        use Primitive as P;
        [P::Null, P::Boolean, P::Int, P::Long, P::Float, P::Double, P::Bytes, P::String]
            .into_iter()
            .find(|primitive| primitive.name() == name)
    }
}

impl Type {
    fn plain(kind: Kind) -> Type {
        Type { kind, properties: Properties::new() }
    }

    fn is_null(&self) -> bool {
        matches!(self.kind, Kind::Primitive(Primitive::Null))
    }
}

impl Avro {
    pub(super) fn parse(text: &str, dependencies: &[Dependency], origin: Origin) -> Result<Avro, String> {
        let root = Type::plain(Kind::Primitive(Primitive::Null));
        let mut avro = Avro { root, named: Vec::new(), by_name: HashMap::new(), imported: 0, alias_count: 0 };
        for Dependency { name, schema } in dependencies {
            let parsed = parse_json(&schema.text).and_then(|json| avro.parse_type(json, "", Origin::Stored));
            parsed.map_err(|why| in_reference(name, &why))?;
            avro.imported = avro.named.len();
        }
        avro.root = avro.parse_type(parse_json(text)?, "", origin)?;
        Ok(avro)
    }

    /// The name of a type in a union, and in messages.
    fn name_of(&self, of: &Type) -> &str {
        match &of.kind {
            Kind::Primitive(primitive) => primitive.name(),
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Named(index) => &self.named[*index].full_name,
        }
    }

    fn parse_type(&mut self, json: Value, namespace: &str, origin: Origin) -> Result<Type, String> {
        let mut object = match json {
            Value::String(name) => return self.resolve(&name, namespace).map(Type::plain),
            Value::Array(branches) => return self.parse_union(branches, namespace, origin),
            Value::Object(object) => object,
            other => return Err(format!("{other} is not a type")),
        };
        let Some(Value::String(name)) = object.shift_remove("type") else {
            return Err("an object needs the attribute `type` with the name of a type".to_owned());
        };
        let mut inner = |attribute: &str| {
            let json = object.shift_remove(attribute).ok_or_else(|| format!("type {name} needs `{attribute}`"))?;
            self.parse_type(json, namespace, origin).map(Box::new)
        };
        let kind = match name.as_str() {
            "array" => Kind::Array(inner("items")?),
            "map" => Kind::Map(inner("values")?),
            "record" | "error" | "enum" | "fixed" => return self.parse_named(&name, object, namespace, origin),
            _ => self.resolve(&name, namespace)?,
        };
        Ok(if matches!(kind, Kind::Named(_)) { Type::plain(kind) } else { Type { kind, properties: object } })
    }

    fn resolve(&self, name: &str, namespace: &str) -> Result<Kind, String> {
        if let Some(primitive) = Primitive::from_name(name) {
            return Ok(Kind::Primitive(primitive));
        }
        let index = self.by_name.get(&qualify(name, namespace)).or_else(|| self.by_name.get(name));
        index.map(|index| Kind::Named(*index)).ok_or_else(|| {
            format!("unknown type {} (hint: define it before its first use, or add a reference)", excerpt(name))
        })
    }

    fn parse_union(&mut self, branches: Vec<Value>, namespace: &str, origin: Origin) -> Result<Type, String> {
        let branches = branches.into_iter().map(|branch| self.parse_type(branch, namespace, origin));
        let branches = branches.collect::<Result<Vec<_>, _>>()?;
        if branches.iter().any(|branch| matches!(branch.kind, Kind::Union(_))) {
            return Err("a union cannot contain a union".to_owned());
        }
        check_unique("union branch", branches.iter().map(|branch| self.name_of(branch)))?;
        Ok(Type::plain(Kind::Union(branches)))
    }

    fn parse_named(&mut self, kind: &str, mut object: Properties, outer: &str, origin: Origin) -> Result<Type, String> {
        let name = take_string(&mut object, "name")?.ok_or_else(|| format!("type {kind} needs a name"))?;
        let declared = take_string(&mut object, "namespace")?;
        let full_name = qualify(&name, declared.as_deref().unwrap_or(outer));
        let (namespace, simple_name) = split_name(&full_name);
        check_name(simple_name, origin)?;
        if full_name.len() > NAME_BYTES_MAX {
            return Err(format!("the name {} is longer than {NAME_BYTES_MAX} bytes", excerpt(&full_name)));
        }
        if Primitive::from_name(&full_name).is_some() {
            return Err(format!("a named type cannot be called {full_name}"));
        }
        // A schema may repeat a definition of its references.
        let index = self.named.len();
        if self.by_name.insert(full_name.clone(), index).is_some_and(|earlier| earlier >= self.imported) {
            return Err(format!("the type {full_name} is defined twice"));
        }
        let aliases = take_strings(&mut object, "aliases")?.unwrap_or_default();
        self.alias_count += aliases.len();
        if self.alias_count > TYPE_ALIASES_MAX {
            return Err(format!("the types have more than {TYPE_ALIASES_MAX} aliases"));
        }
        let aliases = aliases.iter().map(|alias| qualify(alias, namespace)).collect();
        let doc = object.shift_remove("doc").filter(|doc| !doc.is_null());
        // The entry must exist while the fields are parsed, because they may refer to it.
        let properties = Properties::new();
        self.named.push(Named { full_name: full_name.clone(), aliases, doc, properties, body: Body::Fixed(0) });
        let in_type = |why: String| format!("{full_name}: {why}");
        let body = match kind {
            "enum" => parse_enum(&mut object, origin).map_err(in_type)?,
            "fixed" => {
                let size = object.shift_remove("size").and_then(|size| u32::try_from(size.as_u64()?).ok());
                Body::Fixed(size.ok_or_else(|| in_type("`size` must be a number of bytes".to_owned()))? as usize)
            }
            _ => {
                let Some(Value::Array(fields)) = object.shift_remove("fields") else {
                    return Err(in_type("`fields` must be a list".to_owned()));
                };
                let fields = fields.into_iter().map(|field| self.parse_field(field, &full_name, origin));
                let fields = fields.collect::<Result<Vec<_>, _>>()?;
                check_unique("field", fields.iter().map(|field| field.name.as_str())).map_err(in_type)?;
                Body::Record { fields, is_error: kind == "error" }
            }
        };
        let named = &mut self.named[index];
        named.body = body;
        named.properties = object;
        Ok(Type::plain(Kind::Named(index)))
    }

    /// The default is not checked against the type: connectors have long written unions with the wrong one.
    fn parse_field(&mut self, json: Value, record: &str, origin: Origin) -> Result<Field, String> {
        let (namespace, record) = split_name(record);
        let unnamed = || format!("{record}: a field must be an object with a name");
        let Value::Object(mut object) = json else { return Err(unnamed()) };
        let name = take_string(&mut object, "name").ok().flatten().ok_or_else(unnamed)?;
        let in_field = |why: String| format!("{record}.{}: {why}", excerpt(&name));
        check_name(&name, origin).map_err(in_field)?;
        let json = object.shift_remove("type").ok_or_else(|| in_field("the field has no type".to_owned()))?;
        let field_type = self.parse_type(json, namespace, origin).map_err(in_field)?;
        let order = take_string(&mut object, "order").map_err(in_field)?.map(|order| order.to_ascii_lowercase());
        let order = order.filter(|order| order != "ascending");
        if order.as_ref().is_some_and(|order| order != "descending" && order != "ignore") {
            return Err(in_field("`order` must be ascending, descending or ignore".to_owned()));
        }
        let aliases = take_strings(&mut object, "aliases").map_err(in_field)?.unwrap_or_default();
        let doc = object.shift_remove("doc").filter(|doc| !doc.is_null());
        let default = object.shift_remove("default");
        Ok(Field { name, field_type, doc, default, order, aliases, properties: object })
    }
}

fn parse_enum(object: &mut Properties, origin: Origin) -> Result<Body, String> {
    let symbols = take_strings(object, "symbols")?.ok_or("an enum needs `symbols`")?;
    symbols.iter().try_for_each(|symbol| check_name(symbol, origin))?;
    check_unique("symbol", symbols.iter().map(String::as_str))?;
    let default = take_string(object, "default")?;
    if let Some(default) = default.as_ref().filter(|default| !symbols.contains(default)) {
        return Err(format!("the default {} is not one of the symbols", excerpt(default)));
    }
    Ok(Body::Enum { symbols, default })
}

fn take_string(object: &mut Properties, attribute: &str) -> Result<Option<String>, String> {
    match object.shift_remove(attribute) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => Err(format!("`{attribute}` must be a string")),
    }
}

fn take_strings(object: &mut Properties, attribute: &str) -> Result<Option<Vec<String>>, String> {
    let Some(list) = object.shift_remove(attribute) else { return Ok(None) };
    serde_json::from_value(list).map_err(|_| format!("`{attribute}` must be a list of strings"))
}

fn check_name(name: &str, origin: Origin) -> Result<(), String> {
    let is_valid = name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || c == '_');
    if is_valid || (origin == Origin::Stored && !name.is_empty()) {
        return Ok(());
    }
    Err(format!("the name \"{}\" must have only letters, digits and _, and not start with a digit", excerpt(name)))
}

fn check_unique<'a>(what: &str, mut names: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let mut seen = HashSet::new();
    names.find(|name| !seen.insert(*name)).map_or(Ok(()), |name| Err(format!("duplicate {what} {}", excerpt(name))))
}

/// The full name that `name` stands for in a namespace. A leading dot selects the null namespace.
fn qualify(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_owned()
    } else {
        format!("{namespace}.{name}").trim_start_matches('.').to_owned()
    }
}

/// The namespace and the simple name.
fn split_name(full_name: &str) -> (&str, &str) {
    full_name.rsplit_once('.').unwrap_or(("", full_name))
}

/// Whether JSON must name a value's branch. It need not if there is only one besides null.
fn is_tagged(branches: &[Type]) -> bool {
    branches.len() > 2 || (branches.len() == 2 && !branches.iter().any(Type::is_null))
}

/// Why a value cannot be decoded or encoded.
struct Mismatch {
    /// The fields and indexes that lead to the value, innermost first.
    path: Vec<String>,
    why: String,
}

impl Mismatch {
    fn new(why: impl Into<String>) -> Mismatch {
        Mismatch { path: Vec::new(), why: why.into() }
    }

    fn within(mut self, step: impl ToString) -> Mismatch {
        self.path.push(step.to_string());
        self
    }

    fn describe(mut self) -> String {
        self.path.reverse();
        if self.path.is_empty() { self.why } else { format!("{}: {}", excerpt(self.path.join(".")), self.why) }
    }
}
