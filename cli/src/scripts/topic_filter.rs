//! The topic patterns of Kafka's tools: a regular expression in which a comma also separates alternatives.

use kq_cli_base::failure::Failure;
use kq_config::java_regex::{Regex, compile_whole};

/// Matches whole topic names.
#[derive(Clone, Debug)]
pub(crate) struct TopicFilter(Regex);

impl TopicFilter {
    /// Spaces and enclosing quotes are ignored. Without a pattern, every topic matches.
    ///
    /// # Errors
    /// The pattern is invalid, or uses look-around or backreferences, which only Java's engine has.
    pub(crate) fn new(pattern: Option<&str>) -> Result<TopicFilter, Failure> {
        let pattern = pattern.unwrap_or(".*").trim().replace(',', "|").replace(' ', "");
        let pattern = pattern.trim_matches(['"', '\'']);
        compile_whole(pattern)
            .map(TopicFilter)
            .map_err(|error| Failure::usage(format!("{pattern} is an invalid regex.")).because(error))
    }

    pub(crate) fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names() {
        let filter = TopicFilter::new(Some(" 'a.*z, b' ")).unwrap();
        assert_eq!(["abz", "b", "abzz1", "bb"].map(|topic| filter.matches(topic)), [true, true, false, false]);
        assert!(TopicFilter::new(Some(r"\Qa.\E\p{Alpha}+")).unwrap().matches("a.b"));
        assert!(TopicFilter::new(None).unwrap().matches("a"));
        assert!(!TopicFilter::new(Some("")).unwrap().matches("a"));
        assert_eq!(TopicFilter::new(Some("a), (b")).unwrap_err().message, "a)|(b is an invalid regex.");
    }
}
