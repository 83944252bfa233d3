//! The product names a setting only through the macros of `kq_config::key`, so that the compiler checks the name.
//! Maps and the getters take any string, which is why the compiler cannot enforce this itself.

use crate::none;
use crate::tree::rust;
use kq_config::{client, group_config, table, topic};
use regex::Regex;

const PRODUCT: [&str; 3] = ["src/", "daemon/src/", "cli/src/"];

/// The declarations and the readers of `meta.properties`, which has a `node.id` of its own.
const EXEMPT: [&str; 4] =
    ["src/config/table/", "src/config/mirror.rs", "src/log/checkpoint.rs", "cli/src/fleet/agent/inspect/disk.rs"];

/// The calls that check or declare a name.
const CHECKED: [&str; 4] = ["declared!", "read!", "with_bounds!", "Setting::new"];

/// The getters of broker settings, which must not be given any literal name.
const GETTERS: [&str; 2] = [".value(", "_values.get("];

struct Finder {
    names: Vec<&'static str>,
    dotted_literal: Regex,
}

impl Finder {
    fn new() -> Finder {
        let rows = table::all().chain(topic::all()).chain(group_config::all()).chain(client::all());
        Finder {
            names: rows.map(|row| row.name).collect(),
            dotted_literal: Regex::new(r#""[a-z][a-z0-9]*(\.[a-z0-9]+)+""#).expect("a valid pattern"),
        }
    }

    /// Whether `text` is the name of a setting, with at most one typing error.
    fn resembles_name(&self, text: &str) -> bool {
        self.names.iter().any(|name| name.len().abs_diff(text.len()) <= 1 && strsim::osa_distance(name, text) <= 1)
    }

    fn unchecked<'a>(&self, source: &'a str) -> Vec<&'a str> {
        let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let mut found = Vec::new();
        for literal in self.dotted_literal.find_iter(product) {
            let before = &product[..literal.start()];
            let is_comment = before.rsplit('\n').next().is_some_and(|line| line.trim_start().starts_with("//"));
            let (callee, arguments) = before.rsplit_once('(').unwrap_or_default();
            let is_checked = !arguments.contains(')') && CHECKED.iter().any(|call| callee.ends_with(call));
            if is_comment || is_checked {
                continue;
            }

            let text = literal.as_str().trim_matches('"');
            if GETTERS.iter().any(|getter| before.trim_end().ends_with(getter)) || self.resembles_name(text) {
                found.push(text);
            }
        }
        found
    }
}

#[test]
fn no_setting_is_named_by_an_unchecked_string() {
    let finder = Finder::new();
    let mut wrong = Vec::new();
    for file in rust() {
        let is_under = |starts: &[&str]| starts.iter().any(|start| file.path.starts_with(start));
        let is_test = file.path.ends_with("tests.rs") || file.path.contains("tests/");
        if is_under(&PRODUCT) && !is_under(&EXEMPT) && !is_test {
            wrong.extend(finder.unchecked(&file.text).iter().map(|name| format!("{}: {name}", file.path)));
        }
    }
    none(&wrong, "use read! or declared! from src/config/key.rs");
}

#[test]
fn unchecked_names_are_found() {
    let finder = Finder::new();
    for (source, expected) in [
        (r#"configs.get("retention.ms")"#, "retention.ms"),
        (r#"configs.get("retentoin.ms")"#, "retentoin.ms"),
        (r#"broker.value("no.such.name")"#, "no.such.name"),
        (r#"[declared!(Topic, "flush.ms"), "segment.ms"]"#, "segment.ms"),
        (r#"dir.join("cluster.toml")"#, ""),
        (r#"// "retention.ms""#, ""),
    ] {
        assert_eq!(finder.unchecked(source).join(" "), expected);
    }
}
