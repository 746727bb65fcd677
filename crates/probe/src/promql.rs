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
        let is_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | ':' | '.');
        while let Some(first) = rest.chars().next() {
            let length_through = |end: char| rest.find(end).map_or(rest.len(), |at| at + 1);
            let length = match first {
                '{' => length_through('}'),
                '[' => length_through(']'),
                '(' if is_one_of(previous, &GROUPINGS) => length_through(')'),
                _ if is_name(first) => rest.find(|c| !is_name(c)).unwrap_or(rest.len()),
                _ => first.len_utf8(),
            };
            let start = text.len() - rest.len();
            let original = query.get(start..start + length).unwrap_or_default();
            let (token, after) = rest.split_at(length);
            rest = after.trim_start();
            let next = rest.split(|c| !is_name(c)).next().unwrap_or_default();
            let is_call = rest.starts_with('(') || is_one_of(next, &GROUPINGS[..2]);
            let is_word = |word: &str| word.starts_with(|c: char| c.is_alphabetic() || c == '_');
            let is_metric = |word: &str| {
                is_word(word) && !is_one_of(word, &KEYWORDS) && !is_one_of(word, &GROUPINGS)
            };
            match token.strip_prefix('[').map(|range| range.trim_end_matches(']')) {
                Some(range) => selection.add_range(range),
                None if is_one_of(previous, &["offset"]) => {
                    selection.offsets.extend(duration(token))
                }
                None if first == '{' && is_metric(previous) => {
                    selection
                        .selectors
                        .last_mut()
                        .into_iter()
                        .for_each(|name| name.push_str(original));
                }
                None if first == '{' => {
                    selection.metrics.push(String::new());
                    selection.selectors.push(original.into());
                }
                None if is_metric(token) && !is_call && !is_one_of(token, &["offset"]) => {
                    selection.metrics.push(token.into());
                    selection.selectors.push(token.into());
                }
                None => {}
            }
            previous = token;
        }
        selection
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
