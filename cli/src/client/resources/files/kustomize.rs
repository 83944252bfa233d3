//! Recognizes the patches of kustomize. One looks like a resource, but lacks the fields that it does not change.

use super::node::Node;
use super::{read_text, yaml};
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

pub(crate) const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
const PATCH_FIELDS: [&str; 3] = ["patches", "patchesStrategicMerge", "patchesJson6902"];
/// The other fields with which a kustomization changes what its resources mean.
const TRANSFORMER_FIELDS: [&str; 5] = ["components", "namePrefix", "nameSuffix", "replacements", "transformers"];

/// Overlays often share a directory of patches, so the subdirectories of this many ancestors of a file are searched too.
const SEARCHED_ANCESTORS: usize = 3;
const SUBDIRECTORIES_MAX: usize = 1_000;

#[derive(Default)]
pub(crate) struct Patches {
    visited: BTreeSet<PathBuf>,
    listed: BTreeSet<PathBuf>,
    /// The resolved path of each patch, and the directory of its kustomization.
    files: BTreeMap<PathBuf, PathBuf>,
}

impl Patches {
    /// Refuses a file that a kustomization near it lists as a patch.
    pub(crate) fn check_file(&mut self, path: &Path) -> Result<(), Failure> {
        let Ok(resolved) = path.canonicalize() else { return Ok(()) };
        for (level, directory) in resolved.ancestors().skip(1).enumerate() {
            self.visit(directory);
            if level < SEARCHED_ANCESTORS && self.listed.insert(directory.to_owned()) {
                let children = directory
                    .read_dir()
                    .into_iter()
                    .flatten()
                    .flatten()
                    .filter(|it| it.file_type().is_ok_and(|it| it.is_dir()));
                children.take(SUBDIRECTORIES_MAX).for_each(|child| self.visit(&child.path()));
            }
        }
        match self.files.get(&resolved) {
            Some(directory) => {
                Err(Failure::usage(format!("{} is a patch of kustomize, not a whole resource", path.display()))
                    .hint(hint(directory)))
            }
            None => Ok(()),
        }
    }

    fn visit(&mut self, directory: &Path) {
        if !self.visited.insert(directory.to_owned()) {
            return;
        }
        let paths = |documents: &[Node], fields: &[&str]| -> Vec<PathBuf> {
            let entries =
                documents.iter().flat_map(|it| fields.iter().filter_map(|field| it.get(field))).flat_map(Node::items);
            entries
                .filter_map(|entry| directory.join(entry.get("path").unwrap_or(entry).text().ok()?).canonicalize().ok())
                .collect()
        };
        for documents in FILE_NAMES.map(|name| documents(&directory.join(name))) {
            let transformers: Vec<Node> =
                paths(&documents, &["transformers"]).iter().flat_map(|path| self::documents(path)).collect();
            let patches = [paths(&documents, &PATCH_FIELDS), paths(&transformers, &["path", "paths"])].concat();
            self.files.extend(patches.into_iter().map(|patch| (patch, directory.to_owned())));
        }
    }
}

/// A file that cannot be read may be unrelated. If it is among the resources, reading those reports it.
fn documents(file: &Path) -> Vec<Node> {
    let text = file.is_file().then(|| read_text(file).ok()).flatten();
    text.and_then(|text| yaml::parse(&Rc::from(file), &text, &mut 0).ok()).unwrap_or_default()
}

/// Refuses a kustomization among the files that changes its resources, because kq would apply them unchanged.
pub(crate) fn check_document(document: &Node) -> Result<(), Failure> {
    let name = document.at.file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_kustomization = FILE_NAMES.contains(&name)
        || document.text_at(&["apiVersion"]).is_some_and(|api| api.starts_with("kustomize.config.k8s.io/"));
    let mut fields =
        PATCH_FIELDS.iter().chain(&TRANSFORMER_FIELDS).filter_map(|field| Some((field, document.get(field)?)));
    match fields.find(|(_, node)| is_kustomization && !node.items().is_empty()) {
        Some((field, node)) => Err(node
            .at
            .mistake(format!("kq does not apply the {field} of kustomize"))
            .hint(hint(&node.at.resolve(".")))),
        None => Ok(()),
    }
}

fn hint(directory: &Path) -> String {
    format!(
        "pipe in the output of `kubectl kustomize {}` with -f -",
        kq_cli_base::shell::quoted(&directory.to_string_lossy())
    )
}
