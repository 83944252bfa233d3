//! The parameters of a request, and the confirmation of destructive actions.

use super::lag_history::LagHistory;
use super::overview::Monitor;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::printable;
use kq_cli_base::time::now_ms;
use kq_client::records::consumer::range::Point;
use kq_config::excerpt;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::str::FromStr;
use std::sync::Arc;

/// The parameter that carries the id of a change's result to the next page. The text stays in the server, so that a link
/// cannot choose it.
pub(crate) const NOTICE: &str = "notice";

#[derive(Default)]
pub(crate) struct Request {
    /// The form's fields, then the query's. A name may repeat.
    pub params: Vec<(String, String)>,
    pub monitor: Arc<Monitor>,
    pub lag_history: Arc<LagHistory>,
}

impl Request {
    /// Returns a parameter, unless it is missing or empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.params.iter().find(|(key, _)| key == name)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    /// # Errors
    /// If the parameter is missing or empty.
    pub(crate) fn require(&self, name: &str) -> Result<&str, Failure> {
        self.get(name).ok_or_else(|| Failure::usage(format!("{name} is required")))
    }

    /// The name of something that may be new. Spaces around it are dropped, unless something `exists` with exactly that name.
    ///
    /// # Errors
    /// If the parameter is missing or blank, or `exists` fails.
    pub(crate) fn new_name(
        &self,
        name: &str,
        exists: impl FnOnce(&str) -> Result<bool, Failure>,
    ) -> Result<&str, Failure> {
        let typed = self.require(name)?;
        let trimmed = typed.trim();
        if trimmed == typed || exists(typed)? {
            return Ok(typed);
        }
        if trimmed.is_empty() { Err(Failure::usage(format!("{name} has only spaces"))) } else { Ok(trimmed) }
    }

    /// Parses an optional whole number.
    ///
    /// # Errors
    /// If the parameter is not a number in the range of `T`.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        let invalid = |text: &str| Failure::usage(format!("{name}: {} is not a valid number", excerpt(text)));
        self.get(name).map(|text| text.trim().parse().map_err(|_| invalid(text))).transpose()
    }

    /// A position in a log. If `is_time`, a number is in milliseconds, and otherwise an offset.
    ///
    /// # Errors
    /// If the text is no position.
    pub(crate) fn position(&self, name: &str, is_time: bool) -> Result<Option<Point>, Failure> {
        let parse = |text: &str| match text.parse() {
            _ if is_time => Point::parse_as_time(text, now_ms()),
            Ok(offset) => Ok(Point::At(offset)),
            Err(_) => Point::parse(text, now_ms()),
        };
        self.get(name).map(|text| parse(text.trim()).map_err(Failure::usage)).transpose()
    }

    /// Checks that the user typed `name` into the form of the `confirm` macro.
    ///
    /// # Errors
    /// If the text differs.
    pub(crate) fn confirm(&self, name: &str) -> Result<(), Failure> {
        // The page shows the name's control characters as escapes, which can be typed.
        if self.get("confirm").is_some_and(|typed| printable(typed) == printable(name)) {
            return Ok(());
        }
        Err(Failure::usage("the confirmation does not match, so nothing was changed")
            .hint(format!("type {name} to confirm")))
    }
}

/// Builds a query string, without the question mark.
pub(crate) fn encode(query: &[(&str, &str)]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    let pairs: Vec<String> = query
        .iter()
        .map(|(name, value)| format!("{}={}", utf8_percent_encode(name, ESCAPED), utf8_percent_encode(value, ESCAPED)))
        .collect();
    pairs.join("&")
}

#[cfg(test)]
impl Request {
    pub(crate) fn with_params(params: &[(&str, &str)]) -> Request {
        let params = params.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        Request { params, ..Request::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_needs_the_exact_name() {
        assert!(Request::with_params(&[("confirm", "orders")]).confirm("orders").is_ok());
        assert!(Request::with_params(&[("confirm", "Orders")]).confirm("orders").is_err());
        assert!(Request::with_params(&[]).confirm("").is_err());
    }

    #[test]
    fn only_a_new_name_is_trimmed() {
        let request = Request::with_params(&[("name", " a "), ("blank", " ")]);
        assert_eq!(request.new_name("name", |_| Ok(false)).unwrap(), "a");
        assert_eq!(request.new_name("name", |_| Ok(true)).unwrap(), " a ");
        assert!(request.new_name("blank", |_| Ok(false)).is_err());
    }

    #[test]
    fn a_value_cannot_add_parameters_or_headers() {
        assert_eq!(encode(&[("name", "a&b=é\r\n"), ("page", "2")]), "name=a%26b%3D%C3%A9%0D%0A&page=2");
        assert_eq!(encode(&[("a-b.c_d", "~ +")]), "a-b.c_d=%7E%20%2B");
    }
}
