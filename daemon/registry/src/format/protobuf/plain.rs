//! Protobuf records without a schema ID, whose definitions come from files.

use super::codec::{print, to_text};
use super::omission::{self, Omission};
use super::{Origin, add_file, builtin, from_json, limits};
use crate::error::excerpt;
use crate::format::json::text::check_keys;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorSet;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use serde_json::value::RawValue;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A longer chain of imports is taken for a cycle.
const IMPORT_DEPTH_MAX: usize = 100;

/// Returns the text of an imported file, or `None` if there is none.
type Import<'a> = &'a mut dyn FnMut(&str) -> Result<Option<String>, String>;

/// A compiled file with its imports.
pub struct ProtoFiles {
    pool: DescriptorPool,
    /// The files that no other file imports. A descriptor set may have several.
    roots: Vec<String>,
    budget: usize,
}

/// One message type.
pub struct PlainMessage(MessageDescriptor);

impl ProtoFiles {
    /// Compiles a `.proto` file.
    ///
    /// # Errors
    /// Names the file and the line of a mistake.
    pub fn from_source(name: &str, text: &str, import: Import<'_>) -> Result<ProtoFiles, String> {
        ProtoFiles::compile(|files| files.add_source(name, text, import, 0))
    }

    /// Reads the output of `protoc --descriptor_set_out --include_imports`.
    ///
    /// # Errors
    /// The bytes are no such set, or it lacks an import.
    pub fn from_descriptor_set(bytes: &[u8]) -> Result<ProtoFiles, String> {
        let set = FileDescriptorSet::decode(bytes).map_err(|error| format!("it is no descriptor set: {error}"))?;
        ProtoFiles::compile(|files| {
            let mut own = set.file.iter().filter(|file| !builtin::is_well_known(file.name()));
            own.try_for_each(|file| files.add(file.name(), &STANDARD.encode(file.encode_to_vec())))
        })
    }

    fn compile(add: impl FnOnce(&mut ProtoFiles) -> Result<(), String>) -> Result<ProtoFiles, String> {
        let mut files =
            ProtoFiles { pool: DescriptorPool::new(), roots: Vec::new(), budget: limits::STORED_ELEMENTS_MAX };
        // The libraries assume a descriptor that a compiler has written, and may panic on others.
        let added = catch_unwind(AssertUnwindSafe(|| add(&mut files)));
        added.unwrap_or_else(|_| Err("the descriptor is malformed".to_owned())).map(|()| files)
    }

    fn add_source(&mut self, name: &str, text: &str, import: Import<'_>, depth: usize) -> Result<(), String> {
        if depth > IMPORT_DEPTH_MAX {
            return Err(format!("{} imports itself", excerpt(name)));
        }
        // `add` explains a file that cannot be parsed, and supplies or misses the imports that have no file.
        for imported in protox_parse::parse(name, text).map(|file| file.dependency).unwrap_or_default() {
            let is_needed = !builtin::is_well_known(&imported) && self.pool.get_file_by_name(&imported).is_none();
            if is_needed && let Some(text) = import(&imported)? {
                self.add_source(&imported, &text, import, depth + 1)?;
            }
        }
        self.add(name, text)
    }

    fn add(&mut self, name: &str, text: &str) -> Result<(), String> {
        let added = add_file(&mut self.pool, name, text, Origin::Stored, &mut self.budget);
        added.map_err(|why| format!("{}: {}", excerpt(name), why.replace("no reference supplies", "no file has")))?;
        for imported in self.pool.get_file_by_name(name).iter().flat_map(|file| file.dependencies()) {
            self.roots.retain(|root| root != imported.name());
        }
        self.roots.push(name.to_owned());
        Ok(())
    }

    /// The message whose full name is or ends with `name`. Without a name, the file must have only one.
    ///
    /// # Errors
    /// Lists the messages if none or several match.
    pub fn message(&self, name: Option<&str>) -> Result<PlainMessage, String> {
        let mut own: Vec<MessageDescriptor> = Vec::new();
        for file in self.roots.iter().filter_map(|root| self.pool.get_file_by_name(root)) {
            own.extend(file.messages());
        }
        let matching = match name.map(|name| (self.pool.get_message_by_name(name), format!(".{name}"))) {
            None => own.clone(),
            Some((Some(exact), _)) => vec![exact],
            Some((None, suffix)) => self.pool.all_messages().filter(|it| it.full_name().ends_with(&suffix)).collect(),
        };
        let names =
            |all: &[MessageDescriptor]| excerpt(all.iter().map(|it| it.full_name()).collect::<Vec<_>>().join(", "));
        match matching.as_slice() {
            [only] => Ok(PlainMessage(only.clone())),
            [] if own.is_empty() => Err("it has no message".to_owned()),
            [] => Err(format!("it has no message {}, but {}", excerpt(name.unwrap_or_default()), names(&own))),
            several => Err(format!("it has several messages: {}", names(several))),
        }
    }
}

impl PlainMessage {
    pub fn name(&self) -> &str {
        self.0.full_name()
    }

    /// Decodes a record to compact JSON.
    ///
    /// # Errors
    /// The bytes are no message of this type.
    pub fn decode(&self, bytes: &[u8]) -> Result<String, String> {
        to_text(self.0.clone(), bytes)
    }

    /// Like [`PlainMessage::decode`], with the data that the JSON does not show.
    ///
    /// # Errors
    /// The bytes are no message of this type.
    pub fn decode_with_omissions(&self, bytes: &[u8]) -> Result<(String, Vec<Omission>), String> {
        let decoded = DynamicMessage::decode(self.0.clone(), bytes).map_err(excerpt)?;
        Ok((print(&decoded, bytes)?, omission::find(&decoded)))
    }

    /// # Errors
    /// Says where the JSON does not fit the message.
    pub fn encode(&self, text: &str) -> Result<Vec<u8>, String> {
        let json: &RawValue = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
        check_keys(text)?;
        Ok(from_json::read(&self.0, json.get(), 0)?.encode_to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = "syntax = 'proto3'; package shop; import 'money.proto'; message Order { Money total = 1; }";
    const MONEY: &str = "syntax = 'proto3'; package shop; message Money { int32 cents = 1; }";

    #[test]
    fn sources_and_a_descriptor_set_give_the_same_bytes() {
        let from_source = ProtoFiles::from_source("order.proto", ORDER, &mut |_| Ok(Some(MONEY.to_owned()))).unwrap();
        let from_set = ProtoFiles::from_descriptor_set(&from_source.pool.encode_to_vec()).unwrap();
        for (files, name) in [(from_source, None), (from_set, Some("Order"))] {
            let message = files.message(name).unwrap();
            let json = r#"{"total":{"cents":7}}"#;
            assert_eq!(message.encode(json).unwrap(), [0x0a, 2, 0x08, 7]);
            assert_eq!(message.decode(&[0x0a, 2, 0x08, 7]).unwrap(), json);
        }
    }

    #[test]
    fn a_descriptor_set_of_unrelated_files_needs_a_name() {
        let mut files = ProtoFiles::from_source("money.proto", MONEY, &mut |_| Ok(None)).unwrap();
        files.add("refund.proto", "syntax = 'proto3'; message Refund {}").unwrap();
        let from_set = ProtoFiles::from_descriptor_set(&files.pool.encode_to_vec()).unwrap();
        assert_eq!(from_set.message(None).err().unwrap(), "it has several messages: shop.Money, Refund");
    }

    #[test]
    fn nested_fields_and_types_that_the_files_lack_are_named() {
        let text = "syntax = 'proto3'; import 'google/protobuf/any.proto'; import 'google/protobuf/empty.proto';
            message Event { message Inner {} Inner inner = 1; google.protobuf.Any any = 2; }";
        let event = ProtoFiles::from_source("event.proto", text, &mut |_| Ok(None)).unwrap().message(None).unwrap();
        let omissions = |bytes: &[u8]| event.decode_with_omissions(bytes).unwrap().1;
        assert_eq!(omissions(&[0x0a, 2, 0x18, 7]), [Omission::Field { message: "Event.Inner".into(), number: 3 }]);
        assert_eq!(omissions(b"\x12\x05\x0a\x03a/B"), [Omission::AnyType("a/B".into())]);

        let empty = r#"{"any":{"@type":"type.googleapis.com/google.protobuf.Empty"}}"#;
        let bytes = event.encode(empty).unwrap();
        assert_eq!(event.decode_with_omissions(&bytes).unwrap(), (empty.to_owned(), Vec::new()));
        assert_eq!(event.encode(&empty.replace("\"}}", "\",\"value\":{}}}")).unwrap(), bytes);
    }

    #[test]
    fn a_missing_import_and_a_cycle_are_named() {
        let error = |imported: Option<&str>| {
            ProtoFiles::from_source("order.proto", ORDER, &mut |_| Ok(imported.map(str::to_owned))).err().unwrap()
        };
        assert_eq!(error(None), "order.proto: no file has the import money.proto");
        assert_eq!(error(Some(ORDER)), "money.proto imports itself");
    }
}
