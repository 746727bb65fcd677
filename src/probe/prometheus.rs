//! Instant queries to Prometheus' HTTP API, which Thanos, Mimir and VictoriaMetrics have as well.

use futures::future::BoxFuture;

use super::api::Api;
use super::server::Data;
use super::web::Access;
use super::{Probe, Reading, lag};
use crate::history::{SampleValue, Timing};
use crate::secret::Secret;

/// Parameters of each query. By default, VictoriaMetrics answers with data that is 30 s old. Other servers ignore them.
const FRESH: [(&str, &str); 2] = [("nocache", "1"), ("latency_offset", "1ms")];

const NO_RATIO: &str = "no data; a counter has no series before it has counted anything, so write \
                        a ratio as `(sum(...) or vector(0)) / sum(...)`";

/// A query whose result is a number for each series.
#[derive(Debug)]
pub struct Query {
    api: Api,
    query: String,
}

impl Query {
    /// Creates a probe for the server with this URL.
    pub fn new(access: &Access, url: Secret, query: String) -> Result<Query, String> {
        Ok(Query { api: Api::new(access, url)?, query })
    }
}

impl Probe for Query {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, String>> {
        Box::pin(async {
            match self.api.get("query", &[("query", &self.query), FRESH[0], FRESH[1]]).await {
                Ok(data) => read(&self.query, data),
                Err(failure) => failure.into_reading(),
            }
        })
    }

    fn estimated_timing(&self) -> Timing {
        lag::estimate(&self.query)
    }

    fn timing(&self) -> BoxFuture<'_, Option<Timing>> {
        Box::pin(async { lag::discover(&self.api, &self.query).await.ok() })
    }
}

/// Reads a result. Of several series, it keeps those that decide about any limit: the lowest, the highest, and one
/// without a number. `Err`: each further answer will be the same.
fn read(query: &str, data: Data) -> Result<Reading, String> {
    let all = match data {
        Data::Scalar(value) => vec![Some(value)],
        Data::Vector(series) => series.into_iter().map(|series| series.value).collect(),
        Data::Matrix(_) | Data::String(_) => {
            return Err("the query has no number as its result: a range or a text".into());
        }
    };
    let (mut numbers, mut unknown) = (vec![], None);
    for value in all {
        // Prometheus writes `+Inf`.
        match value.map(|(_, text)| (text.trim_start_matches('+').parse::<f64>(), text)) {
            Some((Ok(number), _)) if !number.is_nan() => numbers.push(number),
            Some((_, text)) => unknown = Some(format!("the value is {text}")),
            None => unknown = Some("a histogram instead of a number".into()),
        }
    }
    numbers.sort_by(f64::total_cmp);
    let extremes = numbers.first().into_iter().chain(numbers.last().filter(|_| numbers.len() > 1));
    let mut values: Vec<_> = extremes.map(|number| SampleValue::number(*number)).collect();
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
    use crate::quantity::Level;

    fn of(query: &str, kind: &str, result: &str) -> Result<Vec<SampleValue>, String> {
        let data = serde_json::from_str(&format!(r#"{{"resultType":"{kind}","result":{result}}}"#));
        read(query, data.unwrap()).map(|reading| reading.values)
    }

    fn vector(values: &[&str]) -> Vec<SampleValue> {
        let series: Vec<_> = values
            .iter()
            .map(|value| format!(r#"{{"metric":{{}},"value":[1.5,"{value}"]}}"#))
            .collect();
        of("up", "vector", &format!("[{}]", series.join(","))).unwrap()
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
        assert_eq!(of("3", "scalar", r#"[1,"3"]"#), Ok(vec![Number(3.0)]));
        assert!(of("up[1m]", "matrix", "[]").is_err());
    }

    #[test]
    fn ratio_without_data_names_the_remedy() {
        assert_eq!(
            of("errors / all", "vector", "[]"),
            Ok(vec![SampleValue::Unknown(NO_RATIO.into())])
        );
    }
}
