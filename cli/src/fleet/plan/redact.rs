//! Keeps secrets out of the journal by hiding the values of keys whose names suggest a secret.

use kq_cli_base::pattern::{Regex, compile};
use serde_json::Value;
use std::sync::OnceLock;

/// Replaces a secret value.
pub const HIDDEN: &str = "[hidden]";

/// Hides secrets in every string of a JSON value.
pub(crate) fn redact(value: &mut Value) {
    match value {
        Value::String(text) => *text = redacted(text),
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(fields) => fields.values_mut().for_each(redact),
        _ => {}
    }
}

/// `sasl.password=x` becomes `sasl.password=[hidden]`.
fn redacted(text: &str) -> String {
    // These values contain spaces, so the rest of the text is hidden.
    for name in ["jaas.config=", "jaas.sections=", "ssl.keystore.key=", "ssl.key.pem=", "initial.users="] {
        if let Some((before, _)) = text.split_once(name) {
            return format!("{}{name}{HIDDEN}", redacted(before));
        }
    }
    static SECRET: OnceLock<Regex> = OnceLock::new();
    let secret = SECRET.get_or_init(|| {
        let names = r"(?i)([\w.-]*(?:password|passwd|secret|token|credential|jaas\.config)[\w.-]*\s*[=:]\s*)";
        compile(&format!(r#"{names}("[^"]*"|'[^']*'|\S+)"#)).expect("a valid regular expression")
    });
    static URL_WITH_KEY: OnceLock<Regex> = OnceLock::new();
    let url = URL_WITH_KEY.get_or_init(|| compile(r"(?i)(https?://)\S*[@?]\S+").expect("a valid regular expression"));
    let text = url.replace_all(text, format!("${{1}}{HIDDEN}"));
    secret.replace_all(&text, format!("${{1}}{HIDDEN}")).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn secrets_are_redacted_in_every_position() {
        let mut value =
            json!({ "argv": ["-X", "sasl.password=a,b", "--name", "x"], "why": "Token: \"a b\" was refused" });
        redact(&mut value);
        assert_eq!(value["argv"][1], "sasl.password=[hidden]");
        assert_eq!(value["why"], "Token: [hidden] was refused");
        assert_eq!(value["argv"][3], "x");
        assert_eq!(redacted("ssl.key.pem=-----BEGIN PRIVATE KEY----- abc"), "ssl.key.pem=[hidden]");
        assert_eq!(redacted("https://a/b?key=c or http://d/e"), "https://[hidden] or http://d/e");
        assert_eq!(redacted("the password is not right"), "the password is not right");
    }
}
