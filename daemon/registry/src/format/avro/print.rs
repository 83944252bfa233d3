//! Reprints an Avro schema with the attribute order of the Java library, so that texts from other registries match.

use super::{Avro, Body, Field, Kind, Primitive, Properties, Type, qualify, split_name};
use serde_json::Value;

struct Printer<'a> {
    avro: &'a Avro,
    normalize: bool,
    /// The number of named types that are defined so far. They are numbered in the order of their definitions.
    defined: usize,
    /// The named types that were printed as a name.
    mentioned: Vec<usize>,
}

impl Avro {
    /// The root and each named type that it uses, wherever defined. A flat list keeps long chains off the stack.
    pub(in crate::format) fn meaning(&self) -> String {
        let mut printer = Printer { avro: self, normalize: true, defined: self.named.len(), mentioned: Vec::new() };
        let mut parts = vec![printer.print(&self.root, "")];
        let mut seen = vec![false; self.named.len()];
        while let Some(index) = printer.mentioned.pop() {
            if !std::mem::replace(&mut seen[index], true) {
                parts.push(printer.define(index, ""));
            }
        }
        Value::Array(parts).to_string()
    }

    pub(in crate::format) fn reprint(&self, normalize: bool) -> String {
        Printer { avro: self, normalize, defined: self.imported, mentioned: Vec::new() }
            .print(&self.root, "")
            .to_string()
    }
}

impl Printer<'_> {
    fn print(&mut self, of: &Type, namespace: &str) -> Value {
        let mut object = Properties::new();
        object.insert("type".into(), self.avro.name_of(of).into());
        match &of.kind {
            Kind::Primitive(primitive) if of.properties.is_empty() => return primitive.name().into(),
            Kind::Union(branches) => return branches.iter().map(|branch| self.print(branch, namespace)).collect(),
            Kind::Named(index) if *index < self.defined => {
                self.mentioned.push(*index);
                return self.reference(*index, namespace).into();
            }
            Kind::Named(index) => return self.define(*index, namespace),
            Kind::Primitive(_) => {}
            Kind::Array(items) => object.extend([("items".to_owned(), self.print(items, namespace))]),
            Kind::Map(values) => object.extend([("values".to_owned(), self.print(values, namespace))]),
        }
        self.add_properties(&mut object, &of.properties);
        object.into()
    }

    /// The shortest name that resolves to a type.
    fn reference(&self, index: usize, from: &str) -> String {
        let full_name = &self.avro.named[index].full_name;
        let (namespace, name) = split_name(full_name);
        if namespace == from && Primitive::from_name(name).is_none() {
            name.to_owned()
        } else if namespace.is_empty() && self.avro.by_name.contains_key(&qualify(name, from)) {
            format!(".{name}")
        } else {
            full_name.clone()
        }
    }

    fn define(&mut self, index: usize, outer: &str) -> Value {
        self.defined = self.defined.max(index + 1);
        let avro = self.avro;
        let named = &avro.named[index];
        let (namespace, name) = split_name(&named.full_name);
        let (kind, attribute, value): (&str, &str, Value) = match &named.body {
            Body::Record { fields, is_error } => {
                let fields = fields.iter().map(|field| self.field(field, namespace)).collect();
                (if *is_error { "error" } else { "record" }, "fields", fields)
            }
            Body::Enum { symbols, .. } => ("enum", "symbols", symbols.clone().into()),
            Body::Fixed(size) => ("fixed", "size", (*size).into()),
        };
        let default = if let Body::Enum { default, .. } = &named.body { default.clone() } else { None };
        let mut object = object_of([
            ("type", Some(kind.into())),
            ("name", Some(name.into())),
            ("namespace", (namespace != outer).then(|| namespace.into())),
            ("doc", named.doc.clone()),
            (attribute, Some(value)),
            ("default", default.map(Value::String)),
        ]);
        self.add_properties(&mut object, &named.properties);
        let aliases = named.aliases.iter().map(|alias| match split_name(alias) {
            (space, name) if space == namespace => name.to_owned(),
            ("", name) => format!(".{name}"),
            _ => alias.clone(),
        });
        object.extend(self.aliases(aliases.collect()).map(|aliases| ("aliases".to_owned(), aliases)));
        object.into()
    }

    fn field(&mut self, field: &Field, namespace: &str) -> Value {
        let mut object = object_of([
            ("name", Some(field.name.as_str().into())),
            ("type", Some(self.print(&field.field_type, namespace))),
            ("doc", field.doc.clone()),
            ("default", field.default.clone().map(|default| self.sorted(default))),
            ("order", field.order.clone().map(Value::String)),
            ("aliases", self.aliases(field.aliases.clone())),
        ]);
        self.add_properties(&mut object, &field.properties);
        object.into()
    }

    fn aliases(&self, mut aliases: Vec<String>) -> Option<Value> {
        if self.normalize {
            aliases.sort();
        }
        (!aliases.is_empty()).then(|| aliases.into())
    }

    fn add_properties(&self, object: &mut Properties, properties: &Properties) {
        if let Value::Object(properties) = self.sorted(properties.clone().into()) {
            object.extend(properties);
        }
    }

    fn sorted(&self, mut value: Value) -> Value {
        if self.normalize {
            value.sort_all_objects();
        }
        value
    }
}

fn object_of<const N: usize>(attributes: [(&str, Option<Value>); N]) -> Properties {
    attributes.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}
