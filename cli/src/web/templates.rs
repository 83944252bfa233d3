//! The embedded templates and assets.

use super::{format, pages};
use crate::output::printable_lines;
use kq_cli_base::failure::Failure;
use kq_client::connection::{Settings, host_port};
use minijinja::{AutoEscape, Environment, HtmlEscape, Output, State, Value, context, escape_formatter};

/// Failure code for a bug in the console.
pub(crate) const INTERNAL: &str = "INTERNAL";

const TEMPLATES: &[(&str, &str)] = &[
    ("layout.html", include_str!("templates/layout.html")),
    ("macros.html", include_str!("templates/macros.html")),
    ("broker_table.html", include_str!("templates/broker_table.html")),
    ("brokers.html", include_str!("templates/brokers.html")),
    ("error.html", include_str!("templates/error.html")),
    ("login.html", include_str!("templates/login.html")),
    ("overview.html", include_str!("templates/overview.html")),
];

/// Returns the content type and the content of an asset.
pub(crate) fn asset(path: &str) -> Option<(&'static str, &'static str)> {
    match path {
        "style.css" => Some(("text/css; charset=utf-8", include_str!("assets/style.css"))),
        "console.js" => Some(("text/javascript; charset=utf-8", include_str!("assets/console.js"))),
        "icon.svg" => Some(("image/svg+xml", include_str!("assets/icon.svg"))),
        _ => None,
    }
}

/// Compiles the templates, and sets the variables that are the same on every page.
///
/// # Errors
/// If a template has a syntax error.
pub(crate) fn environment(settings: &Settings, root: &str, read_only: bool) -> Result<Environment<'static>, Failure> {
    let mut environment = Environment::new();
    // The default would depend on the template's file extension.
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_formatter(write_value);
    environment.set_trim_blocks(true);
    environment.set_lstrip_blocks(true);
    environment.add_filter("exact", exact);
    environment.add_filter("number", format::number);
    environment.add_filter("bytes", format::bytes);
    environment.add_filter("duration", format::duration);
    environment.add_filter("time", format::time);
    let profile = settings
        .all
        .get(kq_config::declared!(Client, "bootstrap.servers"))
        .and_then(|origin| origin.from.strip_prefix("profile "));
    let address = settings.seeds.first().map(|(host, port)| host_port(host, *port));
    environment.add_global("cluster", context! { profile, address });
    // The root has no character that needs escaping.
    environment.add_global("root", Value::from_safe_string(root.to_owned()));
    environment.add_global("read_only", read_only);
    for &(name, source) in TEMPLATES.iter().chain(pages::TEMPLATES) {
        environment.add_template(name, source).map_err(template_failure)?;
    }
    Ok(environment)
}

/// Shows control characters as escapes, because any name may contain one that reverses or hides the text around it. A form's
/// value must reach the server unchanged, so it has the filter [`exact`].
fn write_value(out: &mut Output<'_>, state: &State<'_, '_>, value: &Value) -> Result<(), minijinja::Error> {
    match value.as_str() {
        Some(text) if !value.is_safe() => escape_formatter(out, state, &Value::from(printable_lines(text))),
        _ if value.is_none() => Ok(()),
        _ => escape_formatter(out, state, value),
    }
}

/// Escapes only the markup in a value, and keeps its control characters.
fn exact(value: Value) -> Value {
    match value.as_str() {
        Some(text) if !value.is_safe() => Value::from_safe_string(HtmlEscape(text).to_string()),
        _ => value,
    }
}

pub(crate) fn template_failure(error: minijinja::Error) -> Failure {
    internal_failure().because(error)
}

/// The failure for a bug in the console.
pub(crate) fn internal_failure() -> Failure {
    Failure::new(INTERNAL, "cannot render the page").hint("this is a bug in kq; please report it")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The content security policy blocks inline styles and scripts, and `safe` would turn names into markup.
    #[test]
    fn templates_have_no_inline_code_and_escape_everything() {
        for (name, source) in TEMPLATES.iter().chain(pages::TEMPLATES) {
            for forbidden in [" style=", "<style", "<script>", " onclick=", "|safe", "| safe", "autoescape"] {
                assert!(!source.contains(forbidden), "{name} contains {forbidden}");
            }
        }
    }

    #[test]
    fn a_control_character_is_shown_as_an_escape_and_submitted_unchanged() {
        let mut environment = Environment::new();
        environment.set_formatter(write_value);
        environment.add_filter("exact", exact);
        for &(name, source) in TEMPLATES {
            environment.add_template(name, source).unwrap();
        }
        let page = r#"{% import "macros.html" as ui %}{{ ui.badge(name) }}{{ ui.hidden("name", name) }}"#;
        let html = environment.render_named_str("page.html", page, context! { name => "<a\u{202e}" }).unwrap();
        assert!(html.contains(r">&lt;a\u{202e}</span>") && html.contains("value=\"&lt;a\u{202e}\""), "{html}");
    }

    #[test]
    fn a_column_header_reverses_its_order_and_keeps_the_search() {
        let mut environment = Environment::new();
        for &(name, source) in TEMPLATES {
            environment.add_template(name, source).unwrap();
        }
        let page = r#"{% import "macros.html" as ui %}{{ ui.th("Lag", "lag", "num") }}"#;
        let header = |params: Value| environment.render_named_str("page.html", page, context! { params }).unwrap();
        let first = header(context! { q => "a&b", page => "3", notice => "done" });
        assert!(first.contains(r#""?order=desc&amp;q=a%26b&amp;sort=lag""#) && !first.contains("aria-sort"), "{first}");
        let second = header(context! { sort => "lag", order => "desc" });
        assert!(second.contains(r#""?order=asc&amp;sort=lag""#) && second.contains("descending"), "{second}");
    }
}
