//! Finds the metrics of a PromQL query, and how far back in time it looks. This needs no complete parser: Prometheus
//! rejects invalid queries itself, and other servers extend the language.

use std::time::Duration;

/// Words that are followed by a list of labels.
const GROUPINGS: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];
/// Other words that are not metrics.
const KEYWORDS: [&str; 7] = ["and", "or", "unless", "bool", "atan2", "inf", "nan"];

/// What a query reads.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    /// The name of each selector's metric; empty if it has only labels.
    pub metrics: Vec<String>,
    /// Each selector with its labels, without a range.
    pub selectors: Vec<String>,
    /// The ranges of selectors: `[1m]`.
    ranges: Vec<Duration>,
    /// The sum of the ranges of subqueries: `[5m:10s]`.
    subqueries: Duration,
    offsets: Vec<Duration>,
}

impl Selection {
    pub fn parse(query: &str) -> Selection {
        let mut selection = Selection::default();
        let text = without_strings(query);
        let mut rest = text.trim_start();
        let mut previous = "";
        while let Some(first) = rest.chars().next() {
            let start = text.len() - rest.len();
            let (token, after) = rest.split_at(token_length(rest, first, previous));
            rest = after.trim_start();
            if let Some(range) = token.strip_prefix('[') {
                selection.add_range(range.trim_end_matches(']'));
            } else if is_offset(previous) {
                selection.offsets.extend(duration(token));
            } else if first == '{' {
                // Only the query has the values of the labels, at the same position.
                let labels = query.get(start..start + token.len()).unwrap_or_default();
                selection.add_labels(labels, previous);
            } else if is_identifier(token) && !is_offset(token) && !continues_call(rest) {
                selection.metrics.push(token.into());
                selection.selectors.push(token.into());
            }
            previous = token;
        }
        selection
    }

    /// Adds labels in braces to the selector of the `previous` token if that is a metric, else as a new selector.
    fn add_labels(&mut self, labels: &str, previous: &str) {
        if !is_identifier(previous) {
            self.metrics.push(String::new());
            self.selectors.push(labels.into());
        } else if let Some(selector) = self.selectors.last_mut() {
            selector.push_str(labels);
        }
    }

    fn add_range(&mut self, range: &str) {
        match range.split_once(':') {
            Some((range, _)) => {
                self.subqueries =
                    self.subqueries.saturating_add(duration(range).unwrap_or_default());
            }
            None => self.ranges.extend(duration(range)),
        }
    }

    /// Returns the age of the oldest data that the query reads. An offset counts only if all selectors have one;
    /// otherwise the query compares the present with the past.
    pub fn longest_range(&self) -> Duration {
        let all_have_offset = self.offsets.len() >= self.metrics.len();
        let offset = if all_have_offset { self.offsets.iter().min() } else { None };
        let parts = self.ranges.iter().max().into_iter().chain(offset);
        parts.fold(self.subqueries, |sum, part| sum.saturating_add(*part))
    }

    /// Returns the time that each selector covers at least.
    pub fn shortest_range(&self) -> Duration {
        let all_have_range = self.ranges.len() >= self.metrics.len();
        if !all_have_range {
            return Duration::ZERO;
        }
        self.ranges.iter().min().copied().unwrap_or_default()
    }
}

/// The length in bytes of the first token of `text`, which starts with the character `first`. A range and a list of
/// labels are one token each.
fn token_length(text: &str, first: char, previous: &str) -> usize {
    let length_through = |end: char| text.find(end).map_or(text.len(), |at| at + 1);
    match first {
        '{' => length_through('}'),
        '[' => length_through(']'),
        '(' if is_one_of(previous, &GROUPINGS) => length_through(')'),
        _ if is_name_char(first) => leading_name(text).len(),
        _ => first.len_utf8(),
    }
}

/// The name or number at the start of `text`. Empty if it starts with something else.
fn leading_name(text: &str) -> &str {
    text.split(|c| !is_name_char(c)).next().unwrap_or_default()
}

fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | ':' | '.')
}

/// Whether a token may name a metric or a function.
fn is_identifier(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && !is_one_of(token, &KEYWORDS)
        && !is_one_of(token, &GROUPINGS)
}

fn is_offset(token: &str) -> bool {
    token.eq_ignore_ascii_case("offset")
}

/// Whether the text after an identifier makes it a function or an aggregation, as in `rate(` and `sum by`.
fn continues_call(rest: &str) -> bool {
    rest.starts_with('(') || is_one_of(leading_name(rest), &["by", "without"])
}

fn is_one_of(word: &str, keywords: &[&str]) -> bool {
    keywords.iter().any(|known| word.eq_ignore_ascii_case(known))
}

/// Replaces quoted text and comments by as many spaces as they have bytes.
fn without_strings(query: &str) -> String {
    let mut text = String::new();
    let mut end = None;
    let mut is_escaped = false;
    for c in query.chars() {
        match (end, c) {
            (None, '"' | '\'' | '`') => end = Some(c),
            (None, '#') => end = Some('\n'),
            (None, _) => {
                text.push(c);
                continue;
            }
            _ if is_escaped => is_escaped = false,
            (Some('"' | '\''), '\\') => is_escaped = true,
            _ => end = end.filter(|end| *end != c),
        }
        text.extend(std::iter::repeat_n(' ', c.len_utf8()));
    }
    text
}

/// Reads a duration as Prometheus writes it: `1h30m`, or a number of seconds.
pub(super) fn duration(text: &str) -> Option<Duration> {
    let seconds = text.trim().parse().ok().and_then(|n| Duration::try_from_secs_f64(n).ok());
    seconds.or_else(|| humantime::parse_duration(text.trim()).ok())
}

/// Returns the range in the name of a recording rule, by the usual convention: `job:errors:rate5m`.
pub(super) fn range_in_name(metric: &str) -> Option<Duration> {
    let (_, operations) = metric.rsplit_once(':')?;
    let ranges = operations.split('_').filter_map(|operation| {
        let range = operation.trim_start_matches(|c: char| c.is_ascii_alphabetic());
        humantime::parse_duration(range).ok()
    });
    ranges.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_and_ranges_are_found() {
        for (query, metrics, shortest, longest) in [
            ("vector(1)", "", 0, 0),
            ("up", "up", 0, 0),
            (r#"sum by (job) (up{path=~"[5m]}"}) # old[1h]"#, "up", 0, 0),
            (r#"{job="a"} or {job="b"}"#, ",", 0, 0),
            (
                "(sum(rate(errors[1m])) or vector(0)) / sum(rate(all{a='b'}[1m30s])) without (x)",
                "errors,all",
                60,
                90,
            ),
            ("rate(a[30s]) / on (pod) group_left (zone) b > bool 1e3", "a,b", 0, 30),
            ("max_over_time(rate(a[1m])[5m:10s])", "a", 60, 360),
            ("rate(a[1m] offset 30s)", "a", 60, 90),
            ("rate(a[1m]) / rate(a[1m] offset 1w)", "a,a", 60, 60),
        ] {
            let selection = Selection::parse(query);
            let ranges = [selection.shortest_range(), selection.longest_range()]
                .map(|range| range.as_secs());
            assert_eq!(
                (selection.metrics.join(",").as_str(), ranges),
                (metrics, [shortest, longest]),
                "{query}"
            );
        }
    }

    #[test]
    fn selectors_keep_their_labels() {
        let selection = Selection::parse(r#"rate(a {path="/é\"}"}[1m]) / {job='b'} + c"#);
        assert_eq!(selection.selectors, [r#"a{path="/é\"}"}"#, "{job='b'}", "c"]);
    }

    #[test]
    fn recording_rule_names_its_range() {
        assert_eq!(range_in_name("job:errors:ratio_rate1m"), Some(Duration::from_secs(60)));
        assert_eq!(range_in_name("job:latency:p99"), None);
        assert_eq!(range_in_name("node_load5m"), None);
    }
}
