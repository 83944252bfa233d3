//! Builds documents from the events of the YAML parser, with aliases and merge keys. Only this file knows the parser.

use super::BYTES_MAX;
use super::node::{DEPTH_MAX, Entry, Node, Value, syntax_error, too_deep};
use crate::resources::declared::Location;
use granit_parser::{Event, Parser, ScalarStyle};
use kq_cli_base::failure::Failure;
use kq_config::excerpt;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;

const TEMPLATE_HINT: &str = "kq expands no templates; pipe in the output of `helm template` with -f -";

/// What a value that an alias repeats counts besides its text. It may become an entry of a map, or an ACL.
const NODE_BYTES: u64 = 32;

/// A node, with the size and depth that it has when its aliases are expanded.
#[derive(Clone)]
struct Expanded {
    node: Node,
    bytes: u64,
    depth: usize,
}

/// A list or table that has not ended yet.
struct Open {
    at: Location,
    anchor: usize,
    children: Vec<Node>,
    bytes: u64,
    depth: usize,
}

/// Returns the documents of a file, and adds the size of what aliases repeat to `bytes_read`.
///
/// # Errors
/// The text is invalid or exceeds a limit.
pub(crate) fn parse(file: &Rc<Path>, text: &str, bytes_read: &mut u64) -> Result<Vec<Node>, Failure> {
    let locate = |line: usize| Location { file: file.clone(), line };
    let mut documents = Vec::new();
    let mut open = Vec::<Open>::new();
    let mut anchors = BTreeMap::<usize, Expanded>::new();
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| {
            let hint = if text.contains("{{") { TEMPLATE_HINT } else { "check the quotes, and indent with spaces" };
            syntax_error("YAML", &error.info(), &locate(error.marker().line())).hint(hint)
        })?;
        let at = locate(span.start.line());
        let (done, anchor) = match event {
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                open.push(Open { at, anchor: anchor_id, children: Vec::new(), bytes: NODE_BYTES, depth: 1 });
                continue;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let Open { at, anchor, children, bytes, depth } = open.pop().expect("the parser pairs its events");
                let is_list = matches!(event, Event::SequenceEnd { .. });
                let value = if is_list { Value::List(children.into()) } else { Value::Table(table(&children)?.into()) };
                (Expanded { node: Node { value, at }, bytes, depth }, anchor)
            }
            Event::Scalar { value, style, anchor_id, .. } => {
                let is_null = matches!(style, ScalarStyle::Plain { .. })
                    && matches!(&*value, "" | "~" | "null" | "Null" | "NULL");
                let bytes = value.len() as u64 + NODE_BYTES;
                let value = if is_null { Value::Null } else { Value::Text(Rc::from(&*value)) };
                (Expanded { node: Node { value, at }, bytes, depth: 0 }, anchor_id)
            }
            Event::Alias { anchor_id, .. } => {
                let target = anchors.get(&anchor_id).ok_or_else(|| at.mistake("the alias is inside its own anchor"))?;
                *bytes_read += target.bytes;
                if *bytes_read > BYTES_MAX {
                    return Err(at.mistake(format!("aliases expand beyond the limit of {} MiB", BYTES_MAX >> 20)));
                }
                (target.clone(), 0)
            }
            _ => continue,
        };
        if open.len() + done.depth > DEPTH_MAX {
            return Err(too_deep(&done.node.at));
        }
        if anchor != 0 {
            anchors.insert(anchor, done.clone());
        }
        match open.last_mut() {
            Some(parent) => {
                parent.bytes += done.bytes;
                parent.depth = parent.depth.max(done.depth + 1);
                parent.children.push(done.node);
            }
            None if matches!(done.node.value, Value::Null) => {}
            None => documents.push(done.node),
        }
    }
    Ok(documents)
}

/// Pairs keys with values. A table's own keys take precedence over those that `<<` merges in.
fn table(children: &[Node]) -> Result<Vec<Entry>, Failure> {
    let mut entries = Vec::new();
    let mut merged = Vec::new();
    let mut names = BTreeSet::new();
    for [key, value] in children.as_chunks().0 {
        let Value::Text(name) = &key.value else {
            return Err(key.at.mistake("expected the name of a field").hint(TEMPLATE_HINT));
        };
        if &**name == "<<" {
            merged.extend(value.items());
        } else if names.insert(name) {
            entries.push((name.clone(), Node { value: value.value.clone(), at: key.at.clone() }));
        } else {
            let failure = key.at.mistake(format!("the field {} appears twice", excerpt(name)));
            return Err(failure.hint("remove one, or separate the resources by a line with ---"));
        }
    }
    for source in merged {
        entries.extend(source.entries()?.iter().filter(|(name, _)| names.insert(name)).cloned());
    }
    Ok(entries)
}
