//! The samples of one scrape, and their encoding in the Prometheus text format with `prometheus-client`.

use crate::metrics::histogram::Histogram;
use kq_base::monitoring::metrics::{Kind, Metric, Sink};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

/// Families with more series go to the end of the page, because kq reads only the start of a large page.
const EARLY_SERIES_MAX: usize = 256;

/// Metric families, in the order in which they were added.
#[derive(Debug, Default)]
pub(crate) struct Page {
    families: Vec<Family>,
}

/// The series of one metric.
#[derive(Debug)]
pub(crate) struct Family {
    name: &'static str,
    help: &'static str,
    kind: MetricType,
    series: Vec<(Labels, Value)>,
}

/// Label names with their unescaped values.
type Labels = Vec<(&'static str, String)>;

#[derive(Debug)]
enum Value {
    Number(f64),
    Histogram(Box<Histogram>),
}

impl Page {
    /// A page with an empty family for each metric of the core.
    pub(crate) fn for_core() -> Page {
        let mut page = Page::default();
        for metric in kq_base::monitoring::metrics::ALL {
            page.family_of(metric);
        }
        page
    }

    /// Returns a counter's family, adding it if necessary. `name` includes `_total`.
    pub(crate) fn counter(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.family(name, help, MetricType::Counter)
    }

    pub(crate) fn gauge(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.family(name, help, MetricType::Gauge)
    }

    pub(crate) fn histogram(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.family(name, help, MetricType::Histogram)
    }

    /// Adds the families of `other`, which must have different names.
    pub(crate) fn append(&mut self, other: Page) {
        self.families.extend(other.families);
    }

    /// Returns the body of `/metrics`.
    pub(crate) fn encode(mut self) -> String {
        self.families.sort_by_key(|family| family.series.len() > EARLY_SERIES_MAX);
        let mut registry = Registry::default();
        registry.register_collector(Box::new(self));
        let mut out = String::new();
        // Only the writer can fail, and a `String` does not.
        let _ = text::encode_registry(&mut out, &registry);
        out.split_inclusive('\n').map(|line| with_le_last(line).map_or(Cow::Borrowed(line), Cow::Owned)).collect()
    }

    fn family_of(&mut self, metric: &Metric) -> &mut Family {
        match metric.kind {
            Kind::Counter => self.counter(metric.name, metric.help),
            Kind::Gauge => self.gauge(metric.name, metric.help),
        }
    }

    fn family(&mut self, name: &'static str, help: &'static str, kind: MetricType) -> &mut Family {
        let at = self.families.iter().position(|family| family.name == name).unwrap_or(self.families.len());
        if at == self.families.len() {
            self.families.push(Family { name, help, kind, series: Vec::new() });
        }
        &mut self.families[at]
    }
}

impl Family {
    pub(crate) fn add(&mut self, labels: &[(&'static str, &str)], value: f64) {
        self.push(labels, Value::Number(value));
    }

    pub(crate) fn add_histogram(&mut self, labels: &[(&'static str, &str)], histogram: &Histogram) {
        self.push(labels, Value::Histogram(Box::new(*histogram)));
    }

    fn push(&mut self, labels: &[(&'static str, &str)], value: Value) {
        self.series.push((labels.iter().map(|(name, text)| (*name, (*text).to_owned())).collect(), value));
    }
}

impl Sink for Page {
    fn sample(&mut self, metric: &'static Metric, labels: &[(&'static str, &str)], value: f64) {
        self.family_of(metric).add(labels, value);
    }
}

impl Collector for Page {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for family in &self.families {
            let mut metric = encoder.encode_descriptor(family.name, family.help, None, family.kind)?;
            // A topic that is recreated between two slices of a scrape is sampled twice.
            let mut seen = BTreeSet::new();
            for (labels, value) in &family.series {
                if labels.is_empty() {
                    value.encode(&mut metric)?;
                } else if seen.insert(labels) {
                    let escaped: Vec<(&str, String)> =
                        labels.iter().map(|(name, text)| (*name, escape(text))).collect();
                    value.encode(&mut metric.encode_family(&escaped)?)?;
                }
            }
        }
        Ok(())
    }
}

impl Value {
    /// Counters are encoded as gauges are. The library would append `_total` to the samples only, as OpenMetrics does,
    /// whereas the text format has the full name in `# TYPE` too.
    fn encode(&self, encoder: &mut MetricEncoder<'_>) -> fmt::Result {
        match self {
            // Scripts compare whole numbers as text, so they have no decimal point.
            Value::Number(number) if *number == (*number as i64) as f64 => encoder.encode_gauge(&(*number as i64)),
            Value::Number(number) => encoder.encode_gauge(number),
            Value::Histogram(histogram) => {
                let sum = histogram.sum_seconds();
                let buckets = histogram.buckets();
                encoder.encode_histogram::<NoLabelSet>(sum, histogram.count(), &buckets, None)
            }
        }
    }
}

/// The library makes `le` a bucket's first label. Scripts that match the text expect it last, as in 0.1.0.
fn with_le_last(line: &str) -> Option<String> {
    let (name, labels) = line.split_once('{')?;
    let (bound, rest) = labels.strip_prefix("le=")?.split_once(',')?;
    let (others, value) = rest.rsplit_once('}')?;
    Some(format!("{name}{{{others},le={bound}}}{value}"))
}

/// Escapes a label value, which the library leaves to its caller. The format has no escape for other control
/// characters, so they appear as `\u{1b}`. So does the backslash of a literal `\u{`, which keeps two names apart.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            _ if (c.is_control() && c != '\n') || text[at..].starts_with("\\u{") => {
                out.push('\\');
                out.extend(c.escape_unicode());
            }
            '\\' | '"' | '\n' => out.extend(c.escape_default()),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped_and_series_are_unique() {
        let mut page = Page::default();
        for value in [2.0, 3.0] {
            page.counter("a_total", "A.").add(&[("group", "x\"} 1\n\\\u{1b}é"), ("topic", "t")], value);
        }
        page.gauge("b", "B.").add(&[], 0.5);
        let expected = [
            "# HELP a_total A.",
            "# TYPE a_total counter",
            r#"a_total{group="x\"} 1\n\\\\u{1b}é",topic="t"} 2"#,
            "# HELP b B.",
            "# TYPE b gauge",
            "b 0.5",
        ];
        assert_eq!(page.encode().lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn different_names_have_different_labels() {
        let names = ["\u{1b}", r"\u{1b}", r"\u{5c}u{1b}", "\\\u{1b}", "\t", r"\t", "\r", r"\r", "\n", r"\n"];
        assert_eq!(names.map(escape).into_iter().collect::<BTreeSet<_>>().len(), names.len());
        assert_eq!(escape(r"domain\user"), r"domain\\user");
    }

    #[test]
    fn large_families_come_last() {
        let mut page = Page::default();
        (0..=EARLY_SERIES_MAX).for_each(|n| page.gauge("large", "L.").add(&[("n", n.to_string().as_str())], 1.0));
        page.gauge("small", "S.").add(&[], 1.0);
        assert!(page.encode().starts_with("# HELP small S.\n"));
    }

    #[test]
    fn bucket_bounds_are_short_decimals() {
        let mut page = Page::default();
        let mut histogram = Histogram::default();
        histogram.record(150);
        page.histogram("h", "H.").add_histogram(&[], &histogram);
        let text = page.encode();
        for doublings in 0..20u32 {
            let line = format!("h_bucket{{le=\"{}\"}} {}\n", f64::from(100u32 << doublings) / 1e6, doublings.min(1));
            assert!(text.contains(&line), "{line} is missing in\n{text}");
        }
        assert!(text.ends_with("h_bucket{le=\"+Inf\"} 1\n"), "{text}");
    }
}
