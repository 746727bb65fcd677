//! Derives how far a Prometheus query lags behind the system: from its ranges, those of the recording rules that it
//! reads, and the scrape interval.

use std::collections::BTreeSet;
use std::time::Duration;

use super::api::{Api, Failure};
use super::promql::{self, Selection};
use super::responses::{QueryResult, Rule};
use firedrill_record::history::Timing;

/// The scrape interval of a server that does not report one.
const ASSUMED_INTERVAL: Duration = Duration::from_secs(15);
/// How many recording rules may build on each other. The limit also ends cycles.
const DEPTH_MAX: usize = 4;

/// What a query reads, through all recording rules.
struct Sources {
    /// The metrics that are scraped.
    metrics: BTreeSet<String>,
    /// Their selectors.
    selectors: BTreeSet<String>,
    shortest_range: Duration,
    longest_range: Duration,
    /// The longest time between two evaluations of a recording rule.
    evaluation: Duration,
}

impl Sources {
    fn resolve(query: &str, rules: &[Rule], depth: usize) -> Sources {
        let selection = Selection::parse(query);
        let mut metrics = BTreeSet::new();
        let mut selectors = BTreeSet::new();
        let mut ranges = vec![];
        let mut evaluation = Duration::ZERO;
        for (metric, selector) in
            selection.metrics.iter().zip(&selection.selectors).collect::<BTreeSet<_>>()
        {
            let rule = rules.iter().find(|rule| rule.name == *metric && depth < DEPTH_MAX);
            ranges.push(match rule {
                Some(rule) => {
                    let inner = Sources::resolve(&rule.query, rules, depth + 1);
                    metrics.extend(inner.metrics);
                    selectors.extend(inner.selectors);
                    let interval = Duration::try_from_secs_f64(rule.interval).unwrap_or_default();
                    evaluation = evaluation.max(interval).max(inner.evaluation);
                    (inner.shortest_range, inner.longest_range.saturating_add(interval))
                }
                None => {
                    metrics.insert(metric.clone());
                    selectors.insert(selector.clone());
                    let named = promql::range_in_name(metric);
                    let longest = named.map(|range| range.saturating_add(ASSUMED_INTERVAL));
                    (named.unwrap_or_default(), longest.unwrap_or_default())
                }
            });
        }
        let shortest = ranges.iter().map(|range| range.0).min().unwrap_or_default();
        let longest = ranges.iter().map(|range| range.1).max().unwrap_or_default();
        Sources {
            metrics,
            selectors,
            evaluation,
            shortest_range: selection.shortest_range().max(shortest),
            longest_range: selection.longest_range().saturating_add(longest),
        }
    }

    /// `interval`: the scrape interval, if it is known.
    fn timing(&self, interval: Option<Duration>) -> Timing {
        if self.metrics.is_empty() {
            return Timing::default();
        }
        let scrape = interval.unwrap_or(ASSUMED_INTERVAL);
        // A range begins with its first scrape, which may be up to one interval after its start.
        let min_lag = self.shortest_range.saturating_sub(scrape);
        Timing::new(
            self.longest_range.saturating_add(scrape),
            min_lag,
            interval.unwrap_or_default().max(self.evaluation),
        )
    }
}

/// Derives the timing from the query alone.
pub(super) fn estimate(query: &str) -> Timing {
    Sources::resolve(query, &[], 0).timing(None)
}

/// Derives the timing with the server's rules and configuration. The scrape interval is the longest one of the jobs
/// that have the query's metrics. Also returns the selectors of these metrics if the query has a range.
pub(super) async fn discover(
    api: &Api,
    query: &str,
) -> Result<(Timing, BTreeSet<String>), Failure> {
    if Selection::parse(query).metrics.is_empty() {
        return Ok(Default::default());
    }
    let sources = Sources::resolve(query, &api.rules("record").await?.unwrap_or_default(), 0);
    let jobs = api.config().await?.unwrap_or_default().scrape_configs;
    let mut scraping = vec![];
    if jobs.iter().any(|job| job.scrape_interval != jobs[0].scrape_interval) {
        let names: Vec<&str> = sources.metrics.iter().map(String::as_str).collect();
        let count = format!("count by (job) ({{__name__=~\"{}\"}})", names.join("|"));
        if let Some(QueryResult::Vector(series)) =
            api.optional("query", &[("query", &count)]).await?
        {
            scraping.extend(series.into_iter().filter_map(|mut entry| entry.metric.remove("job")));
        }
    }
    // Relabelling can give a job another name.
    let are_jobs_known = scraping.iter().all(|name| jobs.iter().any(|job| job.job_name == *name));
    let is_relevant = |name| scraping.is_empty() || !are_jobs_known || scraping.contains(name);
    let relevant = jobs.iter().filter(|job| is_relevant(&job.job_name));
    let timing =
        sources.timing(relevant.filter_map(|job| promql::duration(&job.scrape_interval)).max());
    let has_range = !sources.longest_range.is_zero();
    Ok((timing, if has_range { sources.selectors } else { BTreeSet::new() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(timing: Timing) -> [u64; 3] {
        [timing.lag, timing.min_lag, timing.refresh].map(|time| time.as_secs())
    }

    #[test]
    fn lag_is_the_range_and_a_scrape() {
        assert_eq!(seconds(estimate("vector(1)")), [0, 0, 0]);
        assert_eq!(seconds(estimate("up")), [15, 0, 0]);
        assert_eq!(seconds(estimate("rate(a[1m]) / rate(b[1m])")), [75, 45, 0]);
        assert_eq!(seconds(estimate("job:errors:rate1m")), [90, 45, 0]);
    }

    #[test]
    fn recording_rules_add_their_ranges_and_intervals() {
        let rule = |name: &str, query: &str| Rule {
            name: name.into(),
            query: query.into(),
            interval: 10.0,
            ..Rule::default()
        };
        let rules = [rule("errors", "rate(requests[30s])"), rule("cycle", "cycle")];
        let timing_of = |query| {
            seconds(Sources::resolve(query, &rules, 0).timing(Some(Duration::from_secs(5))))
        };
        assert_eq!(timing_of("sum(errors)"), [45, 25, 10]);
        assert_eq!(timing_of("cycle"), [45, 0, 10]);
    }
}
