//! The table of a topic's or a broker's settings.

use super::matches_search;
use crate::web::format::readable_setting;
use crate::web::paging::{Pager, table};
use crate::web::request::Request;
use kq_base::collections::SharedSort;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::{Setting, Source};
use minijinja::{Value, context};
use regex::Regex;
use std::sync::LazyLock;

const CLEANUP_POLICY: &str = kq_config::declared!(Topic, "cleanup.policy");
const UNCLEAN_LEADER_ELECTION_ENABLE: &str = kq_config::declared!(Topic, "unclean.leader.election.enable");

/// The HTML in Kafka's descriptions. Other text in angle brackets is a placeholder, and stays.
static INLINE_TAG: LazyLock<Regex> = LazyLock::new(|| tags("a|b|i|em|strong|code"));
static BLOCK_TAG: LazyLock<Regex> = LazyLock::new(|| tags("p|br|pre|ul|ol|li"));

fn tags(names: &str) -> Regex {
    Regex::new(&format!("</?(?:{names})(?: [^<>]*)?/?>")).expect("the pattern is valid")
}

/// Returns the selected page of the settings that match the search. The most specific sources come first.
///
/// # Errors
/// If the page number is invalid.
pub(crate) fn page(request: &Request, mut settings: Vec<Setting>) -> Result<(Vec<Value>, Pager), Failure> {
    settings.retain(|setting| matches_search(request, &setting.name));
    settings.shared_sort_by_key(|setting| setting.source.0);
    table(request, settings, row)
}

/// Whether a change of this topic setting can delete records, and therefore needs a confirmation.
pub(crate) fn is_destructive(setting: &str) -> bool {
    setting.contains("retention.") || matches!(setting, CLEANUP_POLICY | UNCLEAN_LEADER_ELECTION_ENABLE)
}

pub(crate) fn row(setting: &Setting) -> Value {
    let about = plain_text(setting.about.as_deref().unwrap_or_default());
    let (summary, details) = split_first_sentence(&about);
    context! {
        summary,
        details,
        name => setting.name,
        value => setting.value,
        readable => setting.value.as_deref().and_then(|value| readable_setting(&setting.name, value)),
        inherited => setting.inherited,
        source => source_name(setting.source),
        is_sensitive => setting.sensitive,
        is_read_only => setting.read_only,
        is_destructive => is_destructive(&setting.name),
    }
}

fn source_name(source: Source) -> &'static str {
    match source.0 {
        1 => "topic",
        2 => "broker",
        3 => "cluster",
        4 => "file",
        5 => "default",
        _ => "unknown",
    }
}

fn plain_text(html: &str) -> String {
    let text = INLINE_TAG.replace_all(html, "");
    let text = BLOCK_TAG.replace_all(&text, " ").split_whitespace().collect::<Vec<_>>().join(" ");
    text.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&amp;", "&")
}

fn split_first_sentence(text: &str) -> (&str, &str) {
    let mut ends = text.match_indices(". ").map(|(at, _)| at + 1);
    match ends.find(|end| text[end + 1..].starts_with(char::is_uppercase)) {
        Some(end) => (&text[..end], &text[end + 1..]),
        None => (text, ""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_is_plain_text_with_its_first_sentence_apart() {
        let text =
            plain_text("A <a href=\"#x\">list</a>, e.g. <code>a&lt;b</code>.<p>Use <id>:<port>.<br/>\n Or not.</p>");
        assert_eq!(split_first_sentence(&text), ("A list, e.g. a<b.", "Use <id>:<port>. Or not."));
        assert_eq!(split_first_sentence("One. "), ("One. ", ""));
    }
}
