//! Instant queries to Prometheus' HTTP API, which Thanos, Mimir and VictoriaMetrics have as well.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::api::{Api, Failure};
use super::responses::QueryResult;
use super::{Error, Probe, Reading, lag};
use firedrill_core::secret::Secret;
use firedrill_http::client::Access;
use firedrill_record::history::{SampleValue, Timing};

/// Parameters of each query. By default, VictoriaMetrics answers with data that is 30 s old. Other servers ignore them.
const NO_CACHE_PARAMETERS: [(&str, &str); 2] = [("nocache", "1"), ("latency_offset", "1ms")];

const NO_RATIO: &str = "no data; a counter has no series before it has counted anything, so write \
                        a ratio as `(sum(...) or vector(0)) / sum(...)`";

/// A query whose result is a number for each series.
#[derive(Debug)]
pub struct Query {
    api: Api,
    query: String,
    /// A query that has no result once the metrics in this query's ranges are not scraped any more.
    scrape_query: OnceLock<String>,
    /// The coverage of the last sample before the first fault.
    baseline: Mutex<Coverage>,
    has_faults: AtomicBool,
}

/// How much of the system a result describes.
#[derive(Debug, Clone, Copy, Default)]
struct Coverage {
    series: usize,
    /// `None`: unknown.
    is_scraped: Option<bool>,
}

impl Coverage {
    /// Returns why a result that looks good may hide an outage.
    fn gap(self, baseline: Coverage) -> Option<String> {
        let Coverage { series, is_scraped } = self;
        if series > 0 && baseline.is_scraped == Some(true) && is_scraped == Some(false) {
            return Some(
                "no target of its metrics can be scraped: its range has older data".into(),
            );
        }
        (1..baseline.series).contains(&series).then(|| {
            let baseline = baseline.series;
            format!(
                "only {series} of {baseline} series are left; if that is fine, aggregate them, \
                 as max(...)"
            )
        })
    }
}

impl Query {
    /// Creates a probe for the server with this URL.
    pub fn new(access: &Access, url: Secret, query: String) -> Result<Query, Error> {
        let (scrape_query, baseline, has_faults) = Default::default();
        Ok(Query { api: Api::new(access, url)?, query, scrape_query, baseline, has_faults })
    }

    async fn fetch(&self, query: &str) -> Result<QueryResult, Failure> {
        self.api
            .get("query", &[("query", query), NO_CACHE_PARAMETERS[0], NO_CACHE_PARAMETERS[1]])
            .await
    }

    /// Asks whether a metric is current. After a failed scrape, Prometheus omits the target's series from instant
    /// queries at once, but not from ranges.
    async fn is_scraped(&self) -> Option<bool> {
        Some(series_in(&self.fetch(self.scrape_query.get()?).await.ok()?) > 0)
    }
}

impl Probe for Query {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, Error>> {
        Box::pin(async {
            let is_before_faults = !self.has_faults.load(Ordering::Relaxed);
            let (data, is_scraped) = futures::join!(self.fetch(&self.query), self.is_scraped());
            let data = match data {
                Ok(data) => data,
                Err(failure) => return failure.into_reading(),
            };
            let coverage = Coverage { series: series_in(&data), is_scraped };
            let mut baseline = self.baseline.lock();
            if is_before_faults {
                *baseline =
                    Coverage { is_scraped: is_scraped.max(baseline.is_scraped), ..coverage };
            }
            let mut reading = to_reading(&self.query, data)?;
            reading.values.extend(coverage.gap(*baseline).map(SampleValue::Unknown));
            Ok(reading)
        })
    }

    fn mark_faults_started(&self) {
        self.has_faults.store(true, Ordering::Relaxed);
    }

    fn estimated_timing(&self) -> Timing {
        lag::estimate(&self.query)
    }

    fn timing(&self) -> BoxFuture<'_, Option<Timing>> {
        Box::pin(async {
            let (timing, selectors) = lag::discover(&self.api, &self.query).await.ok()?;
            let counts: Vec<_> =
                selectors.iter().map(|selector| format!("count({selector})")).collect();
            if !counts.is_empty() {
                self.scrape_query.get_or_init(|| counts.join(" or "));
                let is_scraped = self.is_scraped().await;
                self.baseline.lock().is_scraped = is_scraped;
            }
            Some(timing)
        })
    }
}

fn series_in(data: &QueryResult) -> usize {
    match data {
        QueryResult::Vector(series) => series.len(),
        _ => 1,
    }
}

/// Reads a result. Of several series, it keeps those that decide about any limit: the lowest, the highest, and one
/// without a number. `Err`: each further answer will be the same.
fn to_reading(query: &str, data: QueryResult) -> Result<Reading, Error> {
    let all = match data {
        QueryResult::Scalar(value) => vec![Some(value)],
        QueryResult::Vector(series) => series.into_iter().map(|series| series.value).collect(),
        QueryResult::Matrix(_) | QueryResult::String(_) => {
            return Err(Error::NotANumber);
        }
    };
    let mut numbers = vec![];
    let mut unknown = None;
    for value in all {
        // Prometheus writes `+Inf`.
        match value.map(|(_, text)| (text.trim_start_matches('+').parse::<f64>(), text)) {
            Some((Ok(number), _)) if !number.is_nan() => numbers.push(number),
            Some((_, text)) => unknown = Some(format!("the value is {text}")),
            None => unknown = Some("a histogram instead of a number".into()),
        }
    }
    numbers.sort_by(f64::total_cmp);
    if let [lowest, .., highest] = numbers[..] {
        numbers = vec![lowest, highest];
    }
    let mut values: Vec<_> = numbers.into_iter().map(SampleValue::number).collect();
    values.extend(unknown.map(SampleValue::Unknown));
    if values.is_empty() {
        let is_bare_ratio = query.contains('/') && !query.contains("vector(");
        values.push(SampleValue::Unknown(if is_bare_ratio { NO_RATIO } else { "no data" }.into()));
    }
    Ok(Reading { values, age: None })
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Level;

    fn values_of(query: &str, kind: &str, result: &str) -> Result<Vec<SampleValue>, String> {
        let data = serde_json::from_str(&format!(r#"{{"resultType":"{kind}","result":{result}}}"#));
        to_reading(query, data.unwrap()).map(|reading| reading.values).map_err(|e| e.to_string())
    }

    fn vector(values: &[&str]) -> Vec<SampleValue> {
        let series: Vec<_> = values
            .iter()
            .map(|value| format!(r#"{{"metric":{{}},"value":[1.5,"{value}"]}}"#))
            .collect();
        values_of("up", "vector", &format!("[{}]", series.join(","))).unwrap()
    }

    #[test]
    fn result_has_the_series_that_decide() {
        use SampleValue::{Number, Unknown};
        assert_eq!(vector(&["0.25"]), [Number(0.25)]);
        assert_eq!(vector(&[]), [Unknown("no data".into())]);
        assert_eq!(vector(&["+Inf"]), [Number(Level::INFINITY)]);
        assert_eq!(
            vector(&["2", "NaN", "-Inf", "3"]),
            [Number(-Level::INFINITY), Number(3.0), Unknown("the value is NaN".into())]
        );
        assert_eq!(values_of("3", "scalar", r#"[1,"3"]"#), Ok(vec![Number(3.0)]));
        assert!(values_of("up[1m]", "matrix", "[]").is_err());
    }

    #[test]
    fn lost_series_and_failing_scrapes_are_no_result() {
        let coverage = |series, is_scraped| Coverage { series, is_scraped: Some(is_scraped) };
        assert_eq!(coverage(3, true).gap(coverage(2, true)), None);
        assert!(coverage(1, true).gap(coverage(2, true)).unwrap().contains("only 1 of 2 series"));
        assert!(coverage(1, false).gap(coverage(1, true)).unwrap().contains("older data"));
        assert_eq!(coverage(1, false).gap(coverage(1, false)), None, "no error was ever counted");
    }

    #[test]
    fn ratio_without_data_names_the_remedy() {
        assert_eq!(
            values_of("errors / all", "vector", "[]"),
            Ok(vec![SampleValue::Unknown(NO_RATIO.into())])
        );
    }
}
