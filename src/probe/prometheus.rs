//! Instant queries to Prometheus' HTTP API, which Thanos, Mimir and VictoriaMetrics have as well.

use futures::future::BoxFuture;
use serde::Deserialize;

use super::Probe;
use super::api::{Api, refused};
use super::web::Access;
use crate::history::SampleValue;
use crate::secret::Secret;

/// A query whose result is one number.
#[derive(Debug)]
pub struct Query {
    api: Api,
    query: String,
}

/// An answer of the API.
#[derive(Debug, Deserialize)]
struct Answer {
    data: Option<Data>,
    #[serde(default, rename = "errorType")]
    error_type: String,
    #[serde(default)]
    error: String,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum Data {
    Scalar(Value),
    Vector(Vec<Series>),
    Matrix(serde::de::IgnoredAny),
    String(serde::de::IgnoredAny),
}

/// A time, and a figure as text, because JSON has neither NaN nor infinity.
type Value = (f64, String);

#[derive(Debug, Deserialize)]
struct Series {
    value: Option<Value>,
}

impl Query {
    /// Creates a probe for the server with this URL.
    pub fn new(access: &Access, url: Secret, query: String) -> Result<Query, String> {
        Ok(Query { api: Api::new(access, url)?, query })
    }
}

impl Probe for Query {
    fn sample(&self) -> BoxFuture<'_, Result<SampleValue, String>> {
        Box::pin(self.api.sample("query", Some(&self.query), read))
    }
}

/// Reads an answer. `Err`: each further answer will be the same.
fn read(status: u16, body: &[u8]) -> Result<SampleValue, String> {
    let unknown = |why: String| Ok(SampleValue::Unknown(why));
    refused(status)?;
    let Ok(answer) = serde_json::from_slice::<Answer>(body) else {
        return unknown(format!("status {status}, and no answer of the Prometheus API"));
    };
    let value = match answer.data {
        None if answer.error_type == "bad_data" => {
            return Err(format!("Prometheus refused the query: {}", answer.error));
        }
        None => return unknown(format!("Prometheus: {}", answer.error)),
        Some(Data::Scalar((_, value))) => value,
        Some(Data::Vector(series)) => match series.as_slice() {
            [] => return unknown("no data".into()),
            [Series { value: Some((_, value)) }] => value.clone(),
            [_] => return unknown("a histogram instead of a number".into()),
            several => {
                let n = several.len();
                return unknown(format!("{n} series instead of one: aggregate them, as sum(...)"));
            }
        },
        Some(Data::Matrix(_) | Data::String(_)) => {
            return Err("the query has no number as its result: a range or a text".into());
        }
    };
    // Prometheus writes `+Inf`.
    match value.trim_start_matches('+').parse() {
        Ok(value) => Ok(SampleValue::number(value)),
        Err(_) => unknown(format!("`{value}` instead of a number")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vector(result: &str) -> Result<SampleValue, String> {
        let data = format!(r#"{{"resultType":"vector","result":{result}}}"#);
        read(200, format!(r#"{{"status":"success","data":{data}}}"#).as_bytes())
    }

    fn is_unknown(value: Result<SampleValue, String>, word: &str) -> bool {
        matches!(value, Ok(SampleValue::Unknown(why)) if why.contains(word))
    }

    #[test]
    fn one_number_is_a_result_and_all_else_is_not() {
        let series = |value: &str| format!(r#"{{"metric":{{}},"value":[1.5,"{value}"]}}"#);
        assert_eq!(vector(&format!("[{}]", series("0.25"))), Ok(SampleValue::Number(0.25)));
        assert!(is_unknown(vector("[]"), "no data"));
        assert!(is_unknown(vector(&format!("[{}]", series("NaN"))), "NaN"));
        assert!(is_unknown(vector(&format!("[{}]", series("+Inf"))), "inf"));
        assert!(is_unknown(vector(&format!("[{0},{0}]", series("1"))), "2 series"));
        let scalar = br#"{"status":"success","data":{"resultType":"scalar","result":[1,"3"]}}"#;
        assert_eq!(read(200, scalar), Ok(SampleValue::Number(3.0)));
        assert!(is_unknown(read(502, b"<html>"), "status 502"));
        let busy = br#"{"status":"error","errorType":"timeout","error":"query timed out"}"#;
        assert!(is_unknown(read(503, busy), "timed out"));
    }

    #[test]
    fn invalid_query_and_refused_login_are_final() {
        let bad = br#"{"status":"error","errorType":"bad_data","error":"parse error: unclosed ("}"#;
        assert!(read(400, bad).unwrap_err().contains("unclosed"));
        assert!(read(401, b"").unwrap_err().contains("`auth`"));
        let range = br#"{"status":"success","data":{"resultType":"matrix","result":[]}}"#;
        assert!(read(200, range).is_err());
    }
}
