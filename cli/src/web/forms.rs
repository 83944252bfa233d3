//! Remembers the forms of rendered pages, so that an error page can show the submitted form again, filled in.
//!
//! Rendering the form's page again would need the brokers, whose loss may be the error, and could change a previewed plan.
//! Patterns are enough to find the tags, because the templates escape every angle bracket and quote in names and records.

use super::recent::Recent;
use super::request::Request;
use super::{lock, token};
use kq_cli_base::failure::Failure;
use minijinja::HtmlEscape;
use regex::{Captures, Regex};
use std::sync::{LazyLock, Mutex};

/// The hidden field of every POST form: the digest of its markup, a dot, and a random id of the rendered page.
pub(super) const FORM_ID: &str = "form-id";
const MARKUP_BYTES_MAX: usize = 32 << 20;

static FORM: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?s)(<form\s[^>]*>)(.*?)</form>"));
static CONTROL: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?s)<input\s[^>]*>|<textarea\s.*?</textarea>|<select\s.*?</select>"));
static OPTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"(<option[^>]*>)([^<]*)"));
static ATTRIBUTE: LazyLock<Regex> = LazyLock::new(|| pattern(r#"\s+([a-z-]+)(?:="([^"]*)")?"#));

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

pub(super) struct Forms {
    /// POST forms by their digest, and GET forms by [`query_key`].
    markup: Mutex<Recent<String>>,
}

impl Default for Forms {
    fn default() -> Forms {
        Forms { markup: Mutex::new(Recent::new(MARKUP_BYTES_MAX)) }
    }
}

impl Forms {
    /// Remembers the forms of a page, and returns the page with a [`FORM_ID`] in each POST form.
    ///
    /// # Errors
    /// If the system has no source of randomness.
    pub(super) fn register(&self, page: &str) -> Result<String, Failure> {
        let page_id = token::random()?;
        let marked = FORM.replace_all(page, |found: &Captures<'_>| {
            let form = &found[0];
            let tag = &found[1];
            if attribute(tag, "method") == Some("post") {
                let digest = token::digest([form]);
                let id = hidden(FORM_ID, &format!("{digest}.{page_id}"));
                self.remember(digest, form);
                return format!("{tag}{id}{}</form>", &found[2]);
            }
            if let Some(action) = attribute(tag, "action") {
                let mut controls = CONTROL.find_iter(form).map(|control| control.as_str());
                let name = controls.find(|control| attribute(control, "name") == Some("name"));
                let name = name.and_then(|control| attribute(control, "value"));
                self.remember(query_key(action, name.unwrap_or_default()), form);
            }
            form.to_owned()
        });
        Ok(marked.into_owned())
    }

    /// The POST form that sent the request, with the request's values.
    pub(super) fn submitted(&self, request: &Request) -> Option<String> {
        let (digest, _) = request.get(FORM_ID)?.split_once('.')?;
        let form = lock(&self.markup).get(digest).cloned()?;
        // A control can belong to a form without being inside it, and a retry must not lose its value.
        let mut outside = String::new();
        for (name, value) in &request.params {
            if name != FORM_ID && !form.contains(&format!("name=\"{}\"", HtmlEscape(name))) {
                outside.push_str(&hidden(name, value));
            }
        }
        Some(fill(&form, request).replace("</form>", &format!("{outside}</form>")))
    }

    /// The GET form that leads to this page, with the request's values.
    pub(super) fn queried(&self, path: &str, request: &Request) -> Option<String> {
        let name = escape(request.get("name").unwrap_or_default());
        let form = lock(&self.markup).get(&query_key(path, &name)).cloned()?;
        Some(fill(&form, request))
    }

    fn remember(&self, key: String, form: &str) {
        lock(&self.markup).insert(key, form.to_owned(), form.len());
    }
}

/// An id in a GET form would appear in URLs, so the form is known by its action and its topic or group.
fn query_key(action: &str, escaped_name: &str) -> String {
    format!("{action}?{escaped_name}")
}

/// Hidden fields keep their values. Passwords and confirmations must be typed again.
fn fill(form: &str, request: &Request) -> String {
    let filled = CONTROL.replace_all(form, |found: &Captures<'_>| {
        let control = &found[0];
        let (tag, content) = control.split_at(control.find('>').map_or(0, |end| end + 1));
        let name = attribute(tag, "name").unwrap_or_default();
        let sent = request.params.iter().filter(|(key, _)| key == name);
        let values: Vec<String> = sent.map(|(_, value)| escape(value)).collect();
        let first = values.first().map_or("", String::as_str);
        if tag.starts_with("<textarea") {
            // Browsers drop a line break that follows the tag, which must not be the value's own.
            return format!("{tag}\n{first}</textarea>");
        }
        if tag.starts_with("<select") {
            let options = OPTION.replace_all(content, |option: &Captures<'_>| {
                let value = attribute(&option[1], "value").unwrap_or(option[2].trim());
                format!("{}{}", with_flag(&option[1], "selected", value == first), &option[2])
            });
            return format!("{tag}{options}");
        }
        match attribute(tag, "type") {
            Some("hidden" | "password" | "submit") => tag.to_owned(),
            Some("checkbox" | "radio") => {
                let value = attribute(tag, "value").unwrap_or("on");
                with_flag(tag, "checked", values.iter().any(|sent| sent == value))
            }
            _ if name == "confirm" => tag.to_owned(),
            _ => format!("{} value=\"{first}\">", open_without(tag, "value")),
        }
    });
    filled.into_owned()
}

/// The escaped value of an attribute.
fn attribute<'t>(tag: &'t str, name: &str) -> Option<&'t str> {
    let found = ATTRIBUTE.captures_iter(tag).find(|found| &found[1] == name)?;
    found.get(2).map(|value| value.as_str())
}

/// The tag without this attribute, and without its closing bracket.
fn open_without(tag: &str, name: &str) -> String {
    let keep = |found: &Captures<'_>| if &found[1] == name { String::new() } else { found[0].to_owned() };
    ATTRIBUTE.replace_all(tag.trim_end_matches('>'), keep).into_owned()
}

fn with_flag(tag: &str, flag: &str, is_set: bool) -> String {
    let open = open_without(tag, flag);
    if is_set { format!("{open} {flag}>") } else { format!("{open}>") }
}

fn hidden(name: &str, value: &str) -> String {
    format!(r#"<input type="hidden" name="{}" value="{}">"#, HtmlEscape(name), HtmlEscape(value))
}

fn escape(text: &str) -> String {
    HtmlEscape(text).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_returns_with_everything_but_its_secrets() {
        let forms = Forms::default();
        let page = concat!(
            r#"<form method="post"><input name="key" value="old" required><input type="password" name="password">"#,
            r#"<input name="confirm"><input type="checkbox" name="a"><input type="checkbox" name="b" checked>"#,
            r#"<select name="s"><option value="x" selected>X</option><option value="y">Y</option></select>"#,
            r#"<textarea name="text">old</textarea></form>"#,
        );
        let marked = forms.register(page).unwrap();
        let id = attribute(CONTROL.find(&marked).unwrap().as_str(), "value").unwrap();
        let request = Request::with_params(&[
            (FORM_ID, id),
            ("key", "\"><b>"),
            ("password", "secret"),
            ("confirm", "orders"),
            ("a", "on"),
            ("s", "y"),
            ("text", "<b>"),
            ("outside", "1"),
        ]);
        let expected = concat!(
            r#"<form method="post"><input name="key" required value="&quot;&gt;&lt;b&gt;">"#,
            r#"<input type="password" name="password"><input name="confirm">"#,
            r#"<input type="checkbox" name="a" checked><input type="checkbox" name="b">"#,
            r#"<select name="s"><option value="x">X</option><option value="y" selected>Y</option></select>"#,
            "<textarea name=\"text\">\n&lt;b&gt;</textarea>",
            r#"<input type="hidden" name="outside" value="1"></form>"#,
        );
        assert_eq!(forms.submitted(&request).unwrap(), expected);
    }
}
