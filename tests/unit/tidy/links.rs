//! Every link in a Markdown file leads to a file and a heading that exist, and so does every page that the code names.

use crate::none;
use crate::tree::{File, files, root};
use regex::Regex;
use std::collections::BTreeMap;

/// The lines outside code blocks.
fn prose(file: &File) -> impl Iterator<Item = &str> {
    file.text.split("```").step_by(2).flat_map(str::lines)
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn anchors(page: &File) -> Vec<String> {
    let headings = prose(page).filter_map(|line| line.strip_prefix('#')?.trim_start_matches('#').strip_prefix(' '));
    headings.map(anchor).collect()
}

#[test]
fn every_link_has_a_target() {
    let link = Regex::new(r"\]\(([^)#:\s]*)(?:#([^)\s]+))?\)").expect("a valid pattern");
    let pages: Vec<File> = files().into_iter().filter(|file| file.ending() == "md").collect();
    let path_of = |page: &File| root().join(&page.path).canonicalize().expect("the page");
    let anchors_by_page: BTreeMap<_, _> = pages.iter().map(|page| (path_of(page), anchors(page))).collect();

    let mut wrong = Vec::new();
    for page in &pages {
        let own_path = path_of(page);
        for found in prose(page).flat_map(|line| link.captures_iter(line)) {
            let target = if found[1].is_empty() { own_path.clone() } else { own_path.with_file_name(&found[1]) };
            let exists = target.canonicalize().is_ok_and(|target| match (found.get(2), anchors_by_page.get(&target)) {
                (Some(wanted), Some(anchors)) => anchors.iter().any(|anchor| anchor == wanted.as_str()),
                _ => true,
            });
            if !exists {
                wrong.push(format!("{}: {}", page.path, &found[0]));
            }
        }
    }
    none(&wrong, "link to the page and the heading that have the subject now");
}

#[test]
fn every_named_page_exists() {
    let page = Regex::new(r"\bdocs/[\w.-]+\.md").expect("a valid pattern");
    let mut wrong = Vec::new();
    for file in files() {
        let missing = page.find_iter(&file.text).filter(|name| !root().join(name.as_str()).exists());
        wrong.extend(missing.map(|name| format!("{}: {}", file.path, name.as_str())));
    }
    none(&wrong, "name the page that has the subject now");
}

#[test]
fn an_anchor_keeps_only_words_and_hyphens() {
    assert_eq!(anchor("Unblock a `read_committed` consumer"), "unblock-a-read_committed-consumer");
    assert_eq!(anchor("1. Kafka's page-cache mode?"), "1-kafkas-page-cache-mode");
}
