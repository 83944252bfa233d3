//! Removes secrets from broker settings before they enter a bundle.

use crate::plan::HIDDEN;
use kq_cli_base::report::printable;
use kq_config::{Entry, table};

/// The value of a broker setting, unless it may be a secret. A URL may contain a password or an access key.
pub(crate) fn shown_value<'a>(name: &str, value: &'a str) -> &'a str {
    let is_secret =
        table::is_sensitive(name) || [".url", ".urls", ".endpoint"].into_iter().any(|end| name.ends_with(end));
    if is_secret && !value.is_empty() { HIDDEN } else { value }
}

/// One line per entry. An unknown name is hidden too, because it may be a line of a secret that lacks its backslash.
pub(crate) fn without_secrets(entries: &[Entry]) -> String {
    let line = |entry: &Entry| match table::known(&entry.key) {
        Some(_) => format!("{}={}\n", printable(&entry.key), printable(shown_value(&entry.key, &entry.value))),
        None => format!("# line {}: unknown setting {HIDDEN}\n", entry.line),
    };
    entries.iter().map(line).collect::<Vec<_>>().concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_urls_comments_and_unknown_names_are_removed() {
        let file = "# the password is hunter2\nnum.partitions=3\nssl.keystore.key=-----BEGIN\nhunter2\n\
            listener.name.a.plain.sasl.jaas.config=Module \\\n  password=\"hunter2\";\n\
            sasl.oauthbearer.jwks.endpoint.url=https://a:hunter2@b\n";
        assert_eq!(
            without_secrets(&kq_config::parse_properties(file).unwrap()),
            "num.partitions=3\nssl.keystore.key=[hidden]\n# line 4: unknown setting [hidden]\n\
             listener.name.a.plain.sasl.jaas.config=[hidden]\nsasl.oauthbearer.jwks.endpoint.url=[hidden]\n"
        );
    }

    #[test]
    fn an_endpoint_is_hidden() {
        assert_eq!(shown_value("telemetry.otlp.endpoint", "https://c.example/hunter2"), HIDDEN);
    }
}
